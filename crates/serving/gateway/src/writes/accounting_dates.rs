//! Gives new transfers their accounting date. `controls_state::accounting_dates` describes its stored form.

use crate::action::CLOSE_PERIOD;
use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use controls_state::accounting_dates::{CLOSING_MARKER, DATE_MARKER, stated_second};
use jiff::civil::Date;
use ledger::{TimestampNs, TransactionHead, Transfer, TransferId};
use node::TransferRecord;

const SECOND_NS: u64 = 1_000_000_000;
const DAY_S: u64 = 86_400;

/// What policies see of an accounting date: 0 without one or for today, and 1 for yesterday.
#[inline]
pub(crate) fn backdated_days(transfer: &Transfer, now: TimestampNs) -> u16 {
    let Some(last_second) = stated_second(transfer) else {
        return 0;
    };
    let booked_at = match transfer.timestamp.0 {
        0 => now.0,
        time => time,
    };
    let days = (booked_at / SECOND_NS)
        .saturating_sub(last_second.into())
        .div_ceil(DAY_S);
    days.try_into().unwrap_or(u16::MAX)
}

impl Writes {
    /// Gives a new transaction its accounting date.
    #[boxed]
    pub async fn set_accounting_date(
        &self,
        request: Request<'_>,
        head: &mut TransactionHead,
        date: Date,
        is_closing: bool,
    ) -> Result<(), AuthError> {
        head.user_data_32 = self
            .stored_date(request, date, TransferId(self.leg_id(head.id, 0)))
            .await?;
        head.user_data_64 = if is_closing { CLOSING_MARKER } else { DATE_MARKER };
        Ok(())
    }

    /// The `user_data_32` of a chain that begins with this id. A retry passes even if the period has been closed or the zone has changed.
    pub(crate) async fn stored_date(
        &self,
        request: Request<'_>,
        date: Date,
        first: TransferId,
    ) -> Result<u32, AuthError> {
        self.admit(request.caller, request.action)?;
        let invalid = |detail: String| AuthError::invalid_field("/accounting_date", detail);
        let zone = self.time_zone()?.zone;
        let first_second =
            |day: Date| u32::try_from(day.to_zoned_datetime(zone.clone()).ok()?.timestamp().as_second()).ok();
        let now = self.node.now().0;
        let has_begun = first_second(date).is_some_and(|second| u64::from(second) * SECOND_NS <= now);
        let next_day = date.tomorrow().ok().and_then(first_second).filter(|_| has_begun);
        let last_second =
            next_day.ok_or_else(|| invalid("must be a day from 1970 until today".to_owned()))? - 1;
        let calendar = self.reads.accounting_calendar()?;
        let is_closed = calendar.end_of(date).0 + 1 < calendar.compliance().closed_before() + SECOND_NS;
        if !is_closed && calendar.compliance().first_zone().is_none() {
            return Ok(last_second);
        }
        match self.transfer_records(request.deadline, &[first]).await?.pop() {
            Some(TransferRecord::Applied(stored, _)) if calendar.stated_day(&stored) == Some(date) => {
                Ok(stored.user_data_32)
            }
            Some(TransferRecord::Unused) if is_closed => {
                Err(invalid(format!("{date} is in a closed period")))
            }
            _ => Ok(last_second),
        }
    }

    /// A new reversal cannot count before its original.
    pub(crate) async fn require_not_before(
        &self,
        request: Request<'_>,
        date: Date,
        original: &Transfer,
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
            return Err(AuthError::invalid_field(
                "/accounting_date",
                format!("must not be before {day}, the day of the original"),
            ));
        }
        Ok(())
    }

    /// Reports leave closing entries out, so only those who may close the books can mark one.
    pub(crate) fn require_may_mark(
        &self,
        request: Request<'_>,
        transfers: &[Transfer],
    ) -> Result<(), AuthError> {
        if !transfers.iter().any(|it| it.user_data_64 == CLOSING_MARKER) {
            return Ok(());
        }
        self.admit(request.caller, &CLOSE_PERIOD)
            .or(Err(AuthError::Forbidden(
                "a closing entry needs the permission close_books",
            )))?;
        Ok(())
    }
}
