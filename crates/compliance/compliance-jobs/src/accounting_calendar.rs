//! Converts between calendar days and times for the financial reports.
//!
//! A closed period keeps the zone in which it was closed, and a dated transfer keeps its day. A change of the bank's zone therefore moves
//! only the open period's undated transfers. The first open day begins at the last cut-off, however long that makes it.

use controls_state::Controls;
use controls_state::accounting_dates::day_ending_with;
use controls_state::compliance::{Compliance, Period};
use jiff::civil::{Date, DateTime, date};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp, ToSpan as _};
use ledger::{AccountingDay, DatedTransfer, TimestampNs};
use std::sync::Arc;

const SECOND_NS: u64 = 1_000_000_000;
/// No two zones disagree by more than this.
const ZONE_SPREAD_NS: u64 = 27 * 3_600 * SECOND_NS;

/// The bank's days, in its closed periods and in the open one.
#[derive(Clone)]
pub struct AccountingCalendar {
    controls: Arc<Controls>,
    /// The zone of the open period.
    zone: TimeZone,
}

fn timestamp(nanoseconds: u64) -> Timestamp {
    Timestamp::from_nanosecond(nanoseconds.into()).expect("64 bits of nanoseconds are in range")
}

fn nanoseconds(time: DateTime, zone: &TimeZone) -> u64 {
    let time = zone
        .to_timestamp(time)
        .map_or(i128::MAX, Timestamp::as_nanosecond);
    time.clamp(0, u64::MAX.into()) as u64
}

impl AccountingCalendar {
    /// `zone` is the bank's.
    #[must_use]
    pub fn new(controls: Arc<Controls>, zone: TimeZone) -> Self {
        Self { controls, zone }
    }

    /// The state from which it was made.
    #[must_use]
    pub fn controls(&self) -> &Controls {
        &self.controls
    }

    /// The closed periods, and what they keep.
    #[must_use]
    pub fn compliance(&self) -> &Compliance {
        self.controls.compliance()
    }

    fn first_zone(&self) -> TimeZone {
        let first = self.compliance().first_zone();
        let zone = first.and_then(|it| TimeZone::get(&it.name).ok());
        zone.unwrap_or_else(|| self.zone.clone())
    }

    fn zone_of(&self, period: &Period) -> TimeZone {
        let Some(days) = &period.days else {
            return self.first_zone();
        };
        let offset = Offset::from_seconds(days.utc_offset_s).unwrap_or(Offset::UTC);
        TimeZone::get(&days.time_zone).unwrap_or_else(|_| TimeZone::fixed(offset))
    }

    /// The zone of the period that contains a time.
    #[must_use]
    pub fn zone_at(&self, time: TimestampNs) -> TimeZone {
        let period = self.compliance().period_containing(time.0);
        period.map_or_else(|| self.zone.clone(), |it| self.zone_of(it))
    }

    /// The offset of that zone, in seconds.
    #[must_use]
    pub fn offset_at(&self, time: TimestampNs) -> i32 {
        self.zone_at(time).to_offset(timestamp(time.0)).seconds()
    }

    /// The day that contains a time.
    #[must_use]
    pub fn day_at(&self, time: TimestampNs) -> Date {
        let day = self.zone_at(time).to_datetime(timestamp(time.0)).date();
        // After a move westward, the hours that follow a cut-off would otherwise belong to a closed day.
        let nearby = self
            .compliance()
            .periods_from(time.0.saturating_sub(ZONE_SPREAD_NS));
        let ended = nearby.take_while(|(cutoff, _)| **cutoff <= time.0);
        ended
            .map(|(cutoff, it)| self.zone_of(it).to_datetime(timestamp(*cutoff)).date())
            .fold(day, Date::max)
    }

    /// The time that `time_in` gives for the zone of the first period that it does not overshoot. Later periods cannot affect the result.
    fn locate(&self, time_in: impl Fn(&TimeZone) -> u64) -> u64 {
        let (in_open_period, mut start) = (time_in(&self.zone), 0);
        let nearby = self
            .compliance()
            .periods_from(in_open_period.saturating_sub(2 * ZONE_SPREAD_NS));
        for (&cutoff, period) in nearby {
            match time_in(&self.zone_of(period)) {
                time if time < cutoff => return time.max(start),
                _ => start = cutoff,
            }
        }
        in_open_period.max(start)
    }

    /// The last nanosecond of a day.
    #[must_use]
    pub fn end_of(&self, day: Date) -> TimestampNs {
        let midnight = day.tomorrow().unwrap_or(day).into();
        TimestampNs(self.locate(|zone| nanoseconds(midnight, zone).saturating_sub(1)))
    }

    /// The last nanosecond before a day.
    #[must_use]
    pub fn before(&self, day: Date) -> TimestampNs {
        self.end_of(day.yesterday().unwrap_or(day))
    }

    /// The last nanosecond before the fiscal year that contains `time`, in a report that ends at `report_end`.
    ///
    /// A sealed period keeps its year ends, so a change of the first month makes one year shorter or longer. A period that was closed
    /// under earlier rules had no fiscal year, and takes that of the report.
    #[must_use]
    pub fn before_fiscal_year(&self, time: TimestampNs, report_end: TimestampNs) -> TimestampNs {
        let first_month_at = |time: u64| {
            let period = self.compliance().period_containing(time);
            let is_unsealed = period.is_some_and(|it| it.days.is_none());
            let settings_at = if is_unsealed { report_end.0 } else { time };
            self.compliance().accounting_at(settings_at).first_month
        };
        let mut first = self.day_at(time).first_of_month();
        loop {
            let end = self.before(first);
            if end.0 == 0
                || [end.0, end.0 + 1]
                    .map(first_month_at)
                    .contains(&first.month().unsigned_abs())
            {
                return end;
            }
            first = first.saturating_sub(1.month());
        }
    }

    /// The end of the stated second in a zone, for a transfer that was booked at this time.
    fn stated_end(&self, second: u32, booked_at: TimestampNs, zone: &TimeZone) -> u64 {
        let end = (u64::from(second) + 1) * SECOND_NS;
        let local = match self.compliance().first_zone() {
            Some(first) if booked_at.0 > first.until => {
                let day = day_ending_with(second, zone.to_offset(timestamp(end)).seconds());
                day.map(|day| DateTime::from(date(1970, 1, 2)) + SignedDuration::from_hours(24 * day))
            }
            Some(first) if zone.iana_name() != Some(first.name.as_str()) => {
                let last_second = self.first_zone().to_datetime(timestamp(end - SECOND_NS));
                Some(last_second + SignedDuration::from_secs(1))
            }
            _ => None,
        };
        local.map_or(end, |it| nanoseconds(it, zone))
    }

    /// The time that a stored day stands for.
    fn stated_time(&self, day: AccountingDay, booked_at: TimestampNs) -> TimestampNs {
        let second = day.last_second();
        TimestampNs(self.locate(|zone| self.stated_end(second, booked_at, zone).saturating_sub(SECOND_NS)))
    }

    /// The accounting date that a transfer states.
    #[must_use]
    pub fn stated_day(&self, transfer: &DatedTransfer) -> Option<Date> {
        Some(self.day_at(self.stated_time(transfer.day()?, transfer.timestamp)))
    }

    /// When a transfer counts in the reports: on its accounting date if that was open when it was first booked.
    ///
    /// Any client can write the fields of a date, so it is this rule that keeps a closed period unchanged.
    #[must_use]
    pub fn accounting_time(&self, transfer: &DatedTransfer, booked_at: TimestampNs) -> TimestampNs {
        let Some(stated) = transfer.day().map(|it| self.stated_time(it, booked_at)) else {
            return booked_at;
        };
        match self.compliance().period_containing(stated.0) {
            Some(period) if period.closed.at <= booked_at.0 => booked_at,
            _ => booked_at.min(stated),
        }
    }

    /// A time before which a transfer cannot count, in any zone.
    #[must_use]
    pub fn earliest_time(transfer: &DatedTransfer, booked_at: TimestampNs) -> u64 {
        let stated = transfer
            .day()
            .map_or(u64::MAX, |it| u64::from(it.last_second()) * SECOND_NS);
        booked_at.0.min(stated.saturating_sub(2 * ZONE_SPREAD_NS))
    }
}
