//! Five weeks of peak load per slot, and lookups of the same local time on earlier days.
//!
//! A slot is the number of forecast steps since the Unix epoch.

use crate::policy::{DAY, WEEK};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::collections::VecDeque;

const WEEKS_COMPARED: usize = 4;
pub(super) const KEPT_SECONDS: i64 = (WEEKS_COMPARED as i64 + 1) * WEEK;

#[derive(Debug, Clone, Copy)]
struct Slot {
    peak: Option<f64>,
    utc_offset_seconds: i32,
}

/// The load at one slot's local time on earlier days.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Seasonal {
    pub yesterday: Option<f64>,
    pub last_week: Option<f64>,
    /// The mean of the last seven days.
    pub daily: Option<f64>,
    /// The median of the last four weeks, which ignores one holiday. In the first week it is `daily`.
    pub weekly: Option<f64>,
}

#[derive(Debug, Clone)]
pub(super) struct Seasons {
    pub step: i64,
    /// The start of slot 0, in Unix seconds.
    pub phase: i64,
    pub zone: TimeZone,
    first: i64,
    slots: VecDeque<Slot>,
}

impl Seasons {
    pub fn new(step: i64, zone: TimeZone) -> Self {
        Self {
            step,
            phase: 0,
            zone,
            first: 0,
            slots: VecDeque::new(),
        }
    }

    fn slot(&self, slot: i64) -> Option<&Slot> {
        self.slots.get(usize::try_from(slot - self.first).ok()?)
    }

    /// In Unix seconds.
    pub fn start(&self, slot: i64) -> i64 {
        self.phase + slot * self.step
    }

    pub fn peak(&self, slot: i64) -> Option<f64> {
        self.slot(slot)?.peak
    }

    /// The last value before `slot`, or else the first one.
    pub fn peak_before(&self, slot: i64) -> Option<f64> {
        let earlier = usize::try_from(slot - self.first).unwrap_or(0);
        let mut before = self.slots.iter().take(earlier.max(1)).rev();
        before.find_map(|slot| slot.peak)
    }

    fn utc_offset_seconds(&self, slot: i64) -> i32 {
        Timestamp::from_second(self.start(slot)).map_or(0, |time| self.zone.to_offset(time).seconds())
    }

    /// `slot` must be the newest one, or at most [`KEPT_SECONDS`] after it.
    pub fn record(&mut self, slot: i64, value: f64) {
        if self.slots.is_empty() {
            self.first = slot;
        }
        for new in self.first + self.slots.len() as i64..=slot {
            let utc_offset_seconds = self.utc_offset_seconds(new);
            self.slots.push_back(Slot {
                peak: None,
                utc_offset_seconds,
            });
        }
        if let Some(newest) = self.slots.back_mut() {
            newest.peak = Some(newest.peak.map_or(value, |peak| peak.max(value)));
        }
        while self.slots.len() as i64 * self.step > KEPT_SECONDS {
            self.slots.pop_front();
            self.first += 1;
        }
    }

    pub fn seasonal(&self, slot: i64) -> Seasonal {
        let offset = self.utc_offset_seconds(slot);
        let slots_per_day = DAY / self.step;
        let days_ago = |days: i64| {
            let earlier = slot - days * slots_per_day;
            let found = self.slot(earlier)?;
            match i64::from(offset - found.utc_offset_seconds) {
                0 => found.peak,
                clock_change => self.peak(earlier + clock_change / self.step),
            }
        };
        let daily = mean((1..=7).filter_map(days_ago));
        let mut weeks = [0.0; WEEKS_COMPARED];
        let mut count = 0;
        for value in (1..=WEEKS_COMPARED as i64).filter_map(|weeks| days_ago(7 * weeks)) {
            weeks[count] = value;
            count += 1;
        }
        weeks[..count].sort_unstable_by(f64::total_cmp);
        let median = (count > 0).then(|| f64::midpoint(weeks[(count - 1) / 2], weeks[count / 2]));
        Seasonal {
            yesterday: days_ago(1),
            last_week: days_ago(7),
            daily,
            weekly: median.or(daily),
        }
    }
}

pub(super) fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    (count > 0.0).then(|| sum / count)
}
