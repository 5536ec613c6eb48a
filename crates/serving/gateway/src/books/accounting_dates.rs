//! Accounting dates, which only the financial reports use. A dated transfer has a marker in `user_data_64`, and the
//! last second of its day in `user_data_32`.
//!
//! Any client can write those fields, so it is [`accounting_time`] that keeps a closed period unchanged.

use crate::{AuthError, Gateway, Request};
use api_types::transactions::{ACCOUNTING_DATE_MARKER, stated_accounting_time};
use boxed_async::boxed;
use controls::compliance::Compliance;
use history::{Filter, Order};
use jiff::civil::Date;
use ledger::{
    EVENTS_PER_REQUEST_MAX, LedgerId, RowKind, TimestampNs, TransactionHead, Transfer, TransferFlags,
    TransferId,
};
use node::{ReadError, TransferRecord};

const SECOND_NS: u64 = 1_000_000_000;

/// When a transfer counts in the reports: at its accounting date if that was open when it was booked.
pub(super) fn accounting_time(compliance: &Compliance, transfer: &Transfer) -> TimestampNs {
    let stated = stated_accounting_time(transfer.user_data_64.into(), transfer.user_data_32);
    // An import chooses its own timestamp, and a capture inherits the fields of its hold.
    let Some(stated) = stated.filter(|_| TransferFlags::LINKED.contains(transfer.flags)) else {
        return transfer.timestamp;
    };
    match compliance.period_containing(stated) {
        Some(period) if period.closed.at <= transfer.timestamp.0 => transfer.timestamp,
        _ => transfer.timestamp.min(TimestampNs(stated)),
    }
}

impl Gateway {
    /// Gives a new transaction its accounting date. A retry passes even if the period has been closed since.
    #[boxed]
    pub async fn set_accounting_date(
        &self,
        request: Request<'_>,
        head: &mut TransactionHead,
        date: Date,
    ) -> Result<(), AuthError> {
        let invalid = |detail: &str| AuthError::invalid_field("/accounting_date", detail);
        let zone = self.time_zone()?.zone;
        let first_second =
            |day: Date| u32::try_from(day.to_zoned(zone.clone()).ok()?.timestamp().as_second()).ok();
        let now = self.node.clock().trusted_now().0;
        let has_begun = first_second(date).is_some_and(|second| u64::from(second) * SECOND_NS <= now);
        let next_day = date.tomorrow().ok().and_then(first_second).filter(|_| has_begun);
        let last_second = next_day.ok_or_else(|| invalid("must be a day from 1970 until today"))? - 1;
        let closed_before = self.controls(request)?.compliance().closed_before();
        if u64::from(last_second) * SECOND_NS < closed_before {
            let first_leg = [TransferId(self.leg_id(head.id, 0))];
            if self.transfer_records(request.deadline, &first_leg).await? == [TransferRecord::Unused] {
                return Err(invalid("is in a closed period"));
            }
        }
        head.user_data_64 = ACCOUNTING_DATE_MARKER;
        head.user_data_32 = last_second;
        Ok(())
    }

    /// The transfers that were booked after `cut`, but count at or before it. They have not passed the read filter.
    pub(super) async fn backdated_across(
        &self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<Vec<Transfer>, ReadError> {
        let closed_at = self
            .node
            .controls()
            .compliance()
            .period_containing(cut.0)
            .map(|it| it.closed.at);
        let mut query = Filter {
            ledger,
            user_data_64: ACCOUNTING_DATE_MARKER,
            timestamp_min: TimestampNs(cut.0 + 1),
            timestamp_max: TimestampNs(closed_at.unwrap_or_default()),
            limit: EVENTS_PER_REQUEST_MAX as u32,
            order: Order::OldestFirst,
            ..Filter::default()
        };
        let mut backdated = Vec::new();
        loop {
            let page = self.node.all_rows(query).await?;
            let controls = self.node.controls();
            for (row, _) in page.items {
                if row.kind == RowKind::Applied
                    && accounting_time(controls.compliance(), &row.transfer) <= cut
                {
                    backdated.push(row.transfer);
                }
            }
            query.after = page.next_cursor;
            if query.after.is_none() {
                return Ok(backdated);
            }
        }
    }
}
