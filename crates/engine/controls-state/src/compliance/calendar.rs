//! The bank's time zone, and the days that limits count.
//!
//! A command carries the zone's offsets, so that no result depends on a machine's time zone database.

use super::{Caps, Compliance, LimitSubject};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};

const DAY_MINUTES: u32 = 24 * 60;
/// A calendar holds the clock changes from 2025 through 2124. The last offset applies from then on.
const FIRST_CHANGE: Timestamp = Timestamp::constant(1_735_689_600, 0);
const LAST_CHANGE: Timestamp = Timestamp::constant(4_891_363_200, 0);

/// A time zone with its offsets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Calendar {
    name: String,
    /// The minute since the epoch from which each offset applies, and that offset in minutes. Oldest first.
    offsets: Vec<(u32, i16)>,
}

/// One day, in minutes since the epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Day {
    pub(super) start: u32,
    /// The start of the next day.
    pub(super) end: u32,
}

/// What the state knows of the bank's time zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ZoneState {
    /// The setting, or else the default zone when a limit was last set.
    pub(super) calendar: Option<Calendar>,
    pub(super) is_set: bool,
    pub(super) mapping_zone: Option<String>,
}

impl ZoneState {
    pub(super) fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

fn minute_of(time: TimestampNs) -> u32 {
    (time.0 / (60 * crate::SECOND_NS)) as u32
}

impl Day {
    #[inline]
    pub(super) fn utc(time: TimestampNs) -> Self {
        let start = minute_of(time) / DAY_MINUTES * DAY_MINUTES;
        Self {
            start,
            end: start + DAY_MINUTES,
        }
    }

    #[inline]
    pub(super) fn contains(self, time: TimestampNs) -> bool {
        (self.start..self.end).contains(&minute_of(time))
    }
}

impl Calendar {
    /// Copies the offsets of a zone that the caller has loaded.
    #[must_use]
    pub fn new(name: &str, zone: &TimeZone) -> Self {
        let offset_at = |time: Timestamp| (zone.to_offset(time).seconds() / 60) as i16;
        let changes = zone.following(FIRST_CHANGE).map(|change| change.timestamp());
        let changes = changes.take_while(|time| *time < LAST_CHANGE);
        let mut offsets = vec![(0, offset_at(FIRST_CHANGE))];
        offsets.extend(changes.map(|time| ((time.as_second() / 60) as u32, offset_at(time))));
        Self {
            name: name.to_owned(),
            offsets,
        }
    }

    /// The zone's name, such as `Asia/Almaty`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The first minute at which clocks show this date or a later one. They may skip midnight, or show it twice.
    fn start_of(&self, days_since_epoch: i64) -> u32 {
        let midnight = days_since_epoch * i64::from(DAY_MINUTES);
        let earliest = midnight - i64::from(DAY_MINUTES);
        let passed = self
            .offsets
            .partition_point(|(since, _)| i64::from(*since) <= earliest);
        let mut start = i64::from(u32::MAX);
        for &(since, offset) in &self.offsets[passed.saturating_sub(1)..] {
            if start < i64::from(since) {
                break;
            }
            start = (midnight - i64::from(offset)).max(i64::from(since));
        }
        start as u32
    }

    fn day_at(&self, time: TimestampNs) -> Day {
        let utc_date = i64::from(minute_of(time) / DAY_MINUTES);
        (utc_date - 1..=utc_date + 1)
            .map(|date| Day {
                start: self.start_of(date),
                end: self.start_of(date + 1),
            })
            .find(|day| day.contains(time))
            .unwrap_or(Day::utc(time))
    }
}

impl Compliance {
    /// The name of the bank's time zone, if it was set.
    #[must_use]
    pub fn time_zone(&self) -> Option<&str> {
        self.calendar().filter(|_| self.zone.is_set).map(Calendar::name)
    }

    /// The zone of the payment mapping, for the shards that do not hold the mapping.
    #[must_use]
    pub fn mapping_time_zone(&self) -> Option<&str> {
        self.zone.mapping_zone.as_deref()
    }

    /// The calendar of the limits that count local days.
    #[must_use]
    pub fn calendar(&self) -> Option<&Calendar> {
        self.zone.calendar.as_ref()
    }

    /// The day in which the limit of an account or a user counts a transfer at `time`.
    #[must_use]
    pub fn limit_day(&self, ledger: u32, subject: LimitSubject, time: TimestampNs) -> Day {
        match self.limit_for(ledger, subject) {
            Some((_, caps)) => self.day_of(caps, time, &mut Day::default()),
            None => Day::utc(time),
        }
    }

    /// `local_day` caches the calendar's answer between the transfers of one command.
    #[inline]
    pub(super) fn day_of(&self, caps: &Caps, time: TimestampNs, local_day: &mut Day) -> Day {
        let Some(calendar) = self.calendar().filter(|_| caps.has_local_days) else {
            return Day::utc(time);
        };
        if !local_day.contains(time) {
            *local_day = calendar.day_at(time);
        }
        *local_day
    }
}

#[cfg(test)]
mod tests {
    use super::super::limits::Owner;
    use super::super::{Counter, Counters};
    use super::*;

    /// Greenwich, Kathmandu, Kiritimati and Los Angeles; and Havana and Santiago, whose clocks change at midnight.
    const ZONES: [&str; 6] = [
        "GMT0",
        "NPT-5:45",
        "LINT-14",
        "PST8PDT,M3.2.0,M11.1.0",
        "CST5CDT,M3.2.0/0,M11.1.0/1",
        "CLT4CLST,M9.1.6/24,M4.1.6/24",
    ];
    /// 2027-01-01T00:00:00Z.
    const NEW_YEAR: u32 = 29_979_360;

    fn at(minute: u32) -> TimestampNs {
        TimestampNs(u64::from(minute) * 60 * crate::SECOND_NS)
    }

    fn calendar(rule: &str) -> Calendar {
        Calendar::new(rule, &TimeZone::posix(rule).unwrap())
    }

    /// The minutes of four days in which a payer who keeps trying succeeds. The counter passes through snapshots.
    fn paid_minutes(caps: &Caps, day_at: impl Fn(u32) -> Day) -> Vec<u32> {
        let (mut counter, mut paid) = (Counter::default(), Vec::new());
        for minute in (NEW_YEAR..NEW_YEAR + 4 * DAY_MINUTES).step_by(15) {
            if let Some(next) = counter.plus(at(minute), day_at(minute), 1, caps) {
                let mut counters = Counters::default();
                *counters.get_mut(Owner::User { ledger: 1, actor: 1 }) = next;
                counter = Counters::decode(&counters.encode(), 0).unwrap().user(1, 1);
                assert_eq!(counter, next);
                paid.push(minute);
            }
        }
        paid
    }

    #[test]
    fn days_follow_the_zone_through_daylight_saving() {
        for rule in ZONES {
            let (zone, calendar) = (TimeZone::posix(rule).unwrap(), calendar(rule));
            let date = |minute: u32| {
                zone.to_datetime(Timestamp::from_second(i64::from(minute) * 60).unwrap())
                    .date()
            };
            for minute in (NEW_YEAR..NEW_YEAR + 365 * DAY_MINUTES).step_by(45) {
                let (Day { start, end }, today) = (calendar.day_at(at(minute)), date(minute));
                assert_eq!([date(start), date(end - 1)], [today; 2], "{rule}");
                assert!(date(start - 1) < today && today < date(end), "{rule} {today}");
            }
        }
    }

    #[test]
    fn a_change_of_zone_gives_no_second_allowance() {
        let caps = Caps {
            daily_count: Some(1),
            ..Caps::default()
        };
        let calendars = ZONES.map(calendar);
        for old in &calendars {
            for new in &calendars {
                for change in (NEW_YEAR + DAY_MINUTES..).step_by(60).take(24) {
                    let paid = paid_minutes(&caps, |minute| {
                        let calendar = if minute < change { old } else { new };
                        calendar.day_at(at(minute))
                    });
                    // The first payment is in the middle of its day.
                    assert!(paid[1..].windows(2).all(|pair| pair[1] - pair[0] >= DAY_MINUTES));
                    let last = *paid.last().unwrap();
                    assert!(last > change && new.day_at(at(last)).start == last);
                }
            }
        }
    }

    #[test]
    fn midnight_within_an_hour_does_not_renew_the_hourly_allowance() {
        let caps = Caps {
            hourly_count: Some(1),
            ..Caps::default()
        };
        let kathmandu = calendar("NPT-5:45");
        assert_eq!(
            paid_minutes(&caps, |minute| kathmandu.day_at(at(minute))).len(),
            4 * 24
        );
    }
}
