//! The planner's files: the history of the load, the log of decisions, and the last decision, which carries the
//! month's spending across a restart. A line that cannot be read is skipped.

use crate::files;
use anyhow::Result;
use autoscale::{Decision, History, Policy, Rule, Sample};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const LOAD_FILE: &str = "load.csv";
const LOAD_HEADER: &str = "timestamp,value,capacity";
const LOG_FILE: &str = "decisions.jsonl";
const LAST_FILE: &str = "last-decision.json";
/// The load file has the peak of each interval of this length.
const SLOT_S: i64 = 300;
/// The forecast uses five weeks.
const SLOTS_MAX: usize = 5 * 7 * 288;
const ENTRIES_MAX: usize = 10_000;
const SAVE_INTERVAL: SignedDuration = SignedDuration::from_secs(60);

/// An entry of the decision log.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Entry {
    Decision(Box<Decision>),
    /// What became of a reader.
    Outcome {
        at: Timestamp,
        text: String,
    },
}

/// The peak load of an interval, and the lowest capacity in it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Slot {
    pub time: Timestamp,
    pub load: f64,
    pub capacity: f64,
}

pub(super) struct Journal {
    directory: PathBuf,
    /// Oldest first. The last one is still open, unless it was read from the file.
    slots: Vec<Slot>,
    saved_slot: Option<Timestamp>,
    entries: Arc<Vec<Entry>>,
    previous: Option<Decision>,
    saved_at: Timestamp,
}

impl Journal {
    pub(super) fn open(directory: &Path) -> Result<Self> {
        let read = |name| files::read_lines(&directory.join(name));
        let mut slots: Vec<Slot> = read(LOAD_FILE)?
            .iter()
            .filter_map(|line| parse_slot(line))
            .collect();
        slots.sort_by_key(|slot| slot.time);
        let entries = read(LOG_FILE)?
            .into_iter()
            .filter_map(|line| serde_json::from_str(&line).ok());
        Ok(Self {
            directory: directory.to_owned(),
            saved_slot: slots.last().map(|slot| slot.time),
            slots,
            entries: Arc::new(entries.collect()),
            previous: serde_json::from_str(&read(LAST_FILE)?.concat()).ok(),
            saved_at: Timestamp::MIN,
        })
    }

    pub(super) fn restore(&self, history: &mut History, policy: &Policy) {
        let recent = &self.slots[self.slots.len().saturating_sub(SLOTS_MAX)..];
        let sample = |slot: &Slot| Sample {
            time: slot.time,
            value: slot.load,
        };
        history.backfill(&recent.iter().map(sample).collect::<Vec<_>>());
        if let Some(last) = &self.previous {
            history.restore_spending(last.observation.now, last.cost.spent_this_month, policy);
        }
    }

    pub(super) fn entries(&self) -> Arc<Vec<Entry>> {
        self.entries.clone()
    }

    pub(super) fn last_day(&self) -> Vec<Slot> {
        let end = self.slots.last().map_or(0, |slot| slot.time.as_second());
        let first = self
            .slots
            .partition_point(|slot| slot.time.as_second() <= end - 86_400);
        self.slots[first..].to_vec()
    }

    /// Records one cycle. Its decision is logged if it changes the readers, or if something new prevents that.
    pub(super) fn record(
        &mut self,
        mut entries: Vec<Entry>,
        decision: &Decision,
        policy: &Policy,
    ) -> Result<()> {
        let previous = self.previous.replace(decision.clone());
        let is_blocked = matches!(
            decision.rule,
            Rule::Budget | Rule::Maximum | Rule::MissingData | Rule::PaidPeriod
        );
        let is_news = |it: Decision| it.flags != decision.flags || is_blocked && it.rule != decision.rule;
        if decision.is_change() || previous.is_none_or(is_news) {
            entries.push(Entry::Decision(Box::new(decision.clone())));
        }
        let results = [self.log(entries), self.record_load(decision, policy)];
        let now = decision.observation.now;
        if now.duration_since(self.saved_at).abs() >= SAVE_INTERVAL {
            files::replace(&self.directory.join(LAST_FILE), &serde_json::to_string(decision)?)?;
            self.saved_at = now;
        }
        results.into_iter().collect()
    }

    fn log(&mut self, new: Vec<Entry>) -> Result<()> {
        if new.is_empty() {
            return Ok(());
        }
        let to_lines = |entries: &[Entry]| {
            let lines = entries.iter().map(serde_json::to_string);
            anyhow::Ok(files::join_lines(lines.collect::<Result<Vec<_>, _>>()?))
        };
        let (path, entries) = (self.directory.join(LOG_FILE), Arc::make_mut(&mut self.entries));
        entries.extend_from_slice(&new);
        if entries.len() <= 2 * ENTRIES_MAX {
            return files::append(&path, &to_lines(&new)?);
        }
        entries.drain(..entries.len() - ENTRIES_MAX);
        files::replace(&path, &to_lines(entries)?)
    }

    fn record_load(&mut self, decision: &Decision, policy: &Policy) -> Result<()> {
        let observation = &decision.observation;
        let Some(load) = observation.load else {
            return Ok(());
        };
        let time = Timestamp::from_second(observation.now.as_second() / SLOT_S * SLOT_S)?;
        let capacity =
            f64::from(observation.base_nodes + observation.readers_serving) * policy.reads_per_node;
        if let Some(open) = self.slots.last_mut().filter(|slot| slot.time >= time) {
            (open.load, open.capacity) = (open.load.max(load), open.capacity.min(capacity));
            return Ok(());
        }
        let closed = self
            .slots
            .last()
            .copied()
            .filter(|slot| Some(slot.time) > self.saved_slot);
        self.slots.push(Slot { time, load, capacity });
        let Some(Slot { time, load, capacity }) = closed else {
            return Ok(());
        };
        let path = self.directory.join(LOAD_FILE);
        let header = (!path.exists()).then(|| LOAD_HEADER.to_owned());
        self.saved_slot = Some(time);
        files::append(
            &path,
            &files::join_lines(header.into_iter().chain([format!("{time},{load},{capacity}")])),
        )
    }
}

fn parse_slot(line: &str) -> Option<Slot> {
    let mut cells = line.split(',');
    Some(Slot {
        time: cells.next()?.parse().ok()?,
        load: cells.next()?.parse().ok()?,
        capacity: cells.next()?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use autoscale::{CsvOptions, Observation};

    #[test]
    fn load_decisions_and_spending_survive_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let policy = Policy {
            hourly_price: 3.6,
            ..Policy::new(100.0)
        };
        let observe = |minute: i64| Observation {
            now: Timestamp::from_second(1_799_971_200 + 60 * minute).unwrap(),
            load: Some(150.0 + minute as f64),
            base_nodes: 1,
            readers_running: 1,
            readers_serving: 1,
            ..Observation::default()
        };
        let (mut journal, mut history) = (Journal::open(directory.path()).unwrap(), History::new(&policy));
        for minute in 0..=10 {
            journal
                .record(Vec::new(), &history.step(&observe(minute), &policy), &policy)
                .unwrap();
        }

        let (journal, mut history) = (Journal::open(directory.path()).unwrap(), History::new(&policy));
        journal.restore(&mut history, &policy);
        let spent = history.step(&observe(11), &policy).cost.spent_this_month;
        assert!((spent - 0.66).abs() < 1e-6, "{spent}");
        assert_eq!(journal.entries().len(), 1);
        let file = std::fs::read(directory.path().join(LOAD_FILE)).unwrap();
        let samples = autoscale::read_csv(&file, &CsvOptions::default()).unwrap();
        assert_eq!(
            samples.iter().map(|it| it.value).collect::<Vec<_>>(),
            [154.0, 159.0]
        );
    }
}
