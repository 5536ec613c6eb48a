//! Per-request stage timings. Each part of the API records its own stage independently. Recording must not
//! allocate or lock, and this module does not decide what is slow.
//!
//! A request's stages are a fixed-size value stored next to its future. While the future is being polled, the
//! value lives in a thread-local, where any code that waited for something can record it.

pub use api_types::stages::Stage;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use node::WriteTimes;
use std::cell::Cell;
use std::fmt::Write as _;
use std::pin::pin;
use std::time::{Duration, Instant};

/// The response header in which the writer reports its stage timings to the forwarding node.
const STAGES_HEADER: HeaderName = HeaderName::from_static("shanraq-stages");
/// Enough for any request that does not read repeatedly.
const STAGES_MAX: usize = 14;

thread_local! {
    static CURRENT_STAGES: Cell<Option<Stages>> = const { Cell::new(None) };
}

/// The start and duration of a stage, in microseconds. The start is relative to the start of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StageTiming {
    pub stage: Stage,
    pub start_us: u32,
    pub duration_us: u32,
}

/// The stages of one request, in order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stages {
    pub started_at: Instant,
    timings: [StageTiming; STAGES_MAX],
    count: usize,
    /// The height of the block that made the request durable, or 0 if there is none.
    pub height: u64,
}

impl Stages {
    pub fn new(started_at: Instant) -> Self {
        let empty_slot = StageTiming {
            stage: Stage::Admit,
            start_us: 0,
            duration_us: 0,
        };
        Self {
            started_at,
            timings: [empty_slot; STAGES_MAX],
            count: 0,
            height: 0,
        }
    }

    pub(crate) fn timings(&self) -> &[StageTiming] {
        &self.timings[..self.count]
    }

    /// The total duration of all occurrences of a stage.
    pub(crate) fn duration_us(&self, stage: Stage) -> Option<u32> {
        let occurrences = self.timings().iter().filter(|timing| timing.stage == stage);
        occurrences
            .map(|timing| timing.duration_us)
            .reduce(u32::saturating_add)
    }

    /// The longest stage.
    pub(crate) fn longest(&self) -> Option<StageTiming> {
        self.timings()
            .iter()
            .max_by_key(|timing| timing.duration_us)
            .copied()
    }

    fn record(&mut self, stage: Stage, start: Instant, end: Instant) {
        self.push(StageTiming {
            stage,
            start_us: micros(start.saturating_duration_since(self.started_at)),
            duration_us: micros(end.saturating_duration_since(start)),
        });
    }

    fn push(&mut self, timing: StageTiming) {
        if let Some(slot) = self.timings.get_mut(self.count) {
            *slot = timing;
            self.count += 1;
        }
    }

    /// Records a stage that starts where the previous one ended, or with the request, and ends at the given
    /// time.
    pub fn end(&mut self, stage: Stage, end: Instant) {
        let previous = self.timings().last();
        let start_us = previous.map_or(0, |last| last.start_us.saturating_add(last.duration_us));
        let end_us = micros(end.saturating_duration_since(self.started_at));
        self.push(StageTiming {
            stage,
            start_us,
            duration_us: end_us.saturating_sub(start_us),
        });
    }

    fn record_write(&mut self, times: &WriteTimes) {
        self.end(Stage::Decide, times.queued_at);
        let block = times.block;
        let stage_ends = [
            (Stage::Queue, times.dequeued_at),
            (Stage::Apply, times.applied_at),
            (Stage::Block, block.map(|block| block.append_started_at)),
            (
                Stage::Commit,
                block.map(|block| block.durable_at - block.replication_wait),
            ),
            (
                Stage::Copies,
                block
                    .filter(|block| !block.replication_wait.is_zero())
                    .map(|block| block.durable_at),
            ),
        ];
        for (stage, end) in stage_ends {
            if let Some(end) = end {
                self.end(stage, end);
            }
        }
        self.height = block.map_or(0, |block| block.height.0);
    }

    /// Runs `work` and returns its output together with the stages recorded meanwhile.
    pub async fn scope<F: Future>(mut self, work: F) -> (F::Output, Self) {
        let mut work = pin!(work);
        let output = std::future::poll_fn(|context| {
            let outer = CURRENT_STAGES.replace(Some(self));
            let polled = work.as_mut().poll(context);
            self = CURRENT_STAGES.replace(outer).unwrap_or(self);
            polled
        });
        (output.await, self)
    }

    /// Reports the timings to the node that forwarded the request.
    pub(crate) fn write_header(&self, elapsed: Duration, headers: &mut HeaderMap) {
        let mut text = String::with_capacity(192);
        let _ = write!(text, "{} {}", micros(elapsed), self.height);
        for timing in self.timings() {
            let _ = write!(
                text,
                " {}={}+{}",
                timing.stage.name(),
                timing.start_us,
                timing.duration_us
            );
        }
        let text = HeaderValue::try_from(text).expect("the value is printable ASCII");
        headers.insert(STAGES_HEADER, text);
    }
}

/// The stage timings that another node reported for a forwarded request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RemoteStages {
    pub duration_us: u32,
    pub stages: Stages,
}

impl RemoteStages {
    /// Removes the header from a response and parses it. Stages that this version does not know are skipped.
    pub fn take(headers: &mut HeaderMap) -> Option<Self> {
        let value = headers.remove(STAGES_HEADER)?;
        let mut parts = value.to_str().ok()?.split(' ');
        let duration_us = parts.next()?.parse().ok()?;
        let mut stages = Stages::new(Instant::now());
        stages.height = parts.next()?.parse().ok()?;
        for part in parts {
            let (name, times) = part.split_once('=')?;
            let (start_text, duration_text) = times.split_once('+')?;
            let (start_us, duration_us) = (start_text.parse().ok()?, duration_text.parse().ok()?);
            if let Some(stage) = Stage::from_name(name) {
                stages.push(StageTiming {
                    stage,
                    start_us,
                    duration_us,
                });
            }
        }
        Some(Self { duration_us, stages })
    }
}

fn update_current(update: impl FnOnce(&mut Stages)) {
    if let Some(mut stages) = CURRENT_STAGES.get() {
        update(&mut stages);
        CURRENT_STAGES.set(Some(stages));
    }
}

/// Records a stage of the current request that lasted from the given time until now.
pub fn record(stage: Stage, start: Instant) {
    update_current(|stages| stages.record(stage, start, Instant::now()));
}

/// Records a stage of the current request from the end of the previous stage until now.
pub(crate) fn record_until_now(stage: Stage) {
    update_current(|stages| stages.end(stage, Instant::now()));
}

/// Records the stages of a completed write for the current request.
pub(crate) fn record_write(times: &WriteTimes) {
    update_current(|stages| stages.record_write(times));
}

fn micros(duration: Duration) -> u32 {
    u32::try_from(duration.as_micros()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_requests_record_their_stages_separately() {
        let work = |stage| async move {
            for _ in 0..3 {
                record_until_now(stage);
                tokio::task::yield_now().await;
            }
        };
        let (one, other) = (Stages::new(Instant::now()), Stages::new(Instant::now()));
        let ((_, one), (_, other)) =
            tokio::join!(one.scope(work(Stage::Read)), other.scope(work(Stage::Queue)));
        let stage_list = |recorded: &Stages| {
            recorded
                .timings()
                .iter()
                .map(|timing| timing.stage)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            (stage_list(&one), stage_list(&other)),
            (vec![Stage::Read; 3], vec![Stage::Queue; 3])
        );
        record_until_now(Stage::Read);
        assert!(
            CURRENT_STAGES.get().is_none(),
            "nothing is recorded outside a request"
        );
    }

    #[test]
    fn the_header_round_trips_and_unknown_stages_are_skipped() {
        let mut stages = Stages::new(Instant::now());
        let timing = |stage, start_us, duration_us| StageTiming {
            stage,
            start_us,
            duration_us,
        };
        stages.push(timing(Stage::Queue, 3, 40));
        stages.push(timing(Stage::Commit, 43, 2_000));
        stages.height = 7;
        let mut headers = HeaderMap::new();
        stages.write_header(Duration::from_micros(2_100), &mut headers);
        let with_unknown_stage = format!("{} what-comes=1+2", headers[STAGES_HEADER].to_str().unwrap());
        headers.insert(STAGES_HEADER, HeaderValue::try_from(with_unknown_stage).unwrap());
        let remote = RemoteStages::take(&mut headers).unwrap();
        assert_eq!((remote.duration_us, remote.stages.height), (2_100, 7));
        assert_eq!(remote.stages.timings(), stages.timings());
        assert!(headers.is_empty(), "the header must not reach clients");
        headers.insert(STAGES_HEADER, HeaderValue::from_static("nonsense"));
        assert!(RemoteStages::take(&mut headers).is_none());
    }
}
