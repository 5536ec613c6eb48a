//! Checks the accounting dates of new transfers, and turns them into the days that [`ledger::DatedTransfer`] reads.

use crate::action::CLOSE_PERIOD;
use crate::{AuthError, Payments, Request, Write, Writes};
use boxed_async::boxed;
use jiff::civil::Date;
use ledger::{AccountingDay, DatedTransfer, TimestampNs, Transfer, TransferFlags, TransferId};
use node::TransferRecord;

const SECOND_NS: u64 = 1_000_000_000;
const DAY_S: u64 = 86_400;
const POINTER: &str = "/accounting_date";

pub(crate) fn invalid_date(detail: impl Into<String>) -> AuthError {
    AuthError::invalid_field(POINTER, detail)
}

/// What policies see of an accounting date: 0 without one or for today, and 1 for yesterday.
#[inline]
pub(crate) fn backdated_days(transfer: &DatedTransfer, now: TimestampNs) -> u16 {
    let Some(day) = transfer.day() else {
        return 0;
    };
    let booked_at = match transfer.timestamp.0 {
        0 => now.0,
        time => time,
    };
    let days = (booked_at / SECOND_NS)
        .saturating_sub(day.last_second().into())
        .div_ceil(DAY_S);
    days.try_into().unwrap_or(u16::MAX)
}

impl Payments {
    /// Gives each transfer the day for its index and its fields.
    pub(crate) fn set_days(&mut self, day_of: impl Fn(usize, &Transfer) -> Option<AccountingDay>) {
        self.stored
            .rewrite_days(|index, it| DatedTransfer::new(it.transfer, day_of(index, &it.transfer)));
    }
}

impl Writes {
    /// The day of a new chain. Of its `first` transfer, only the id, the flags and the user data matter.
    #[boxed]
    pub async fn accounting_day(
        &self,
        request: Request<'_>,
        first: Transfer,
        date: Date,
        is_closing: bool,
    ) -> Result<AccountingDay, AuthError> {
        self.admit(request.caller, request.action)?;
        let undatable =
            TransferFlags::VOID_PENDING_TRANSFER | TransferFlags::SCHEDULED | TransferFlags::IMPORTED;
        if first.flags.intersects(undatable) {
            return Err(invalid_date(
                "must be omitted for a void, and for a scheduled or imported transfer",
            ));
        }
        if AccountingDay::MARKERS.contains(&first.user_data_64) {
            return Err(invalid_date(
                "cannot be combined with a `user_data_64` that marks a date; remove one of the two",
            ));
        }
        let day = AccountingDay::new(self.last_second_of(request, date, first.id).await?, is_closing);
        let in_earlier_form = DatedTransfer::new(first, Some(day)).with_marker();
        if in_earlier_form.day_attribute.is_some() && !self.node.stores_attribute_blocks() {
            return Err(invalid_date(
                "needs rules version 11 on a hold, a capture or a balancing transfer, and together with `user_data_64` \
                 or `user_data_32`; run `shanraq cluster activate`",
            ));
        }
        Ok(day)
    }

    /// Dates the transfers of a batch. Each date comes with its transfer's index.
    #[boxed]
    pub async fn date_batch(
        &self,
        request: Request<'_>,
        payments: &mut Payments,
        dates: &[(u32, Date)],
    ) -> Result<(), AuthError> {
        let mut days = vec![None; payments.events.len()];
        for &(index, date) in dates {
            budget::pause().await;
            let transfer = payments.events[index as usize];
            days[index as usize] = match self.accounting_day(request, transfer, date, false).await {
                Err(AuthError::Invalid { pointer, detail }) => {
                    return Err(AuthError::invalid_field(
                        format!("/transfers/{index}{pointer}"),
                        detail,
                    ));
                }
                day => Some(day?),
            };
        }
        payments.set_days(|index, _| days[index]);
        Ok(())
    }

    /// A retry passes even if the period has been closed or the zone has changed.
    async fn last_second_of(
        &self,
        request: Request<'_>,
        date: Date,
        first: TransferId,
    ) -> Result<u32, AuthError> {
        let zone = self.time_zone()?.zone;
        let first_second =
            |day: Date| u32::try_from(day.to_zoned_datetime(zone.clone()).ok()?.timestamp().as_second()).ok();
        let now = self.node.now().0;
        let has_begun = first_second(date).is_some_and(|second| u64::from(second) * SECOND_NS <= now);
        let next_day = date.tomorrow().ok().and_then(first_second).filter(|_| has_begun);
        let last_second = next_day.ok_or_else(|| invalid_date("must be a day from 1970 until today"))? - 1;
        let calendar = self.reads.accounting_calendar()?;
        let is_closed = calendar.end_of(date).0 + 1 < calendar.compliance().closed_before() + SECOND_NS;
        if !is_closed && calendar.compliance().first_zone().is_none() {
            return Ok(last_second);
        }
        let record = self.transfer_records(request.deadline, &[first]).await?[0];
        if is_closed && record == TransferRecord::Unused {
            return Err(invalid_date(format!("{date} is in a closed period")));
        }
        let repeated = record
            .applied()
            .filter(|it| calendar.stated_day(it) == Some(date));
        Ok(repeated
            .and_then(|it| it.day())
            .map_or(last_second, AccountingDay::last_second))
    }

    /// A new reversal cannot count before its original.
    pub(crate) async fn require_not_before(
        &self,
        request: Request<'_>,
        date: Date,
        original: &DatedTransfer,
        reversal: TransferId,
    ) -> Result<(), AuthError> {
        let day = self
            .await_read(request.deadline, self.reads.dated_books()?.day_of(original))
            .await?;
        if date < day
            && matches!(
                self.transfer_records(request.deadline, &[reversal]).await?[..],
                [TransferRecord::Unused]
            )
        {
            return Err(invalid_date(format!(
                "must not be before {day}, the day of the original"
            )));
        }
        Ok(())
    }

    /// Reports leave closing entries out, so only those who may close the books can mark one.
    pub(crate) fn require_may_mark(&self, request: Request<'_>, write: &Write) -> Result<(), AuthError> {
        let Write::Transfers(payments) = write else {
            return Ok(());
        };
        let has_marker = |it: &Transfer| it.user_data_64 == AccountingDay::CLOSING_MARKER;
        if payments.events.iter().any(has_marker) || payments.day_attributes().any(AccountingDay::is_closing)
        {
            self.admit(request.caller, &CLOSE_PERIOD)
                .or(Err(AuthError::Forbidden(
                    "a closing entry needs the permission close_books",
                )))?;
        }
        Ok(())
    }
}
