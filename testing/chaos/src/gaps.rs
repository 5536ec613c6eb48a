//! Measures availability gaps: how long clients went without a response. Does no I/O.

use crate::history::ClientTime;
use std::collections::BTreeSet;
use std::time::Duration;

/// The kind of request that received a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestKind {
    /// A write, either acknowledged or rejected by a ledger rule.
    Write,
    /// A linearizable read.
    Linearizable,
    /// A read with bounded staleness.
    Bounded,
    /// A read with unbounded staleness.
    Any,
}

/// Records that a client received a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponseMark {
    pub kind: RequestKind,
    pub client: u16,
    /// When the response arrived.
    pub received_at: ClientTime,
}

/// The longest periods without a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gap {
    /// The longest period in which no client received a response.
    pub service_wide: Duration,
    /// The longest period in which any single client received none.
    pub worst_client: Duration,
}

/// The longest gap that overlaps the interval from `from` to `to`. Gaps are bounded by responses or by the
/// ends of the interval: if responses never resume, the gap extends to `to`.
#[must_use]
pub fn longest_gap(marks: &[ResponseMark], kind: RequestKind, from: ClientTime, to: ClientTime) -> Gap {
    let matching: Vec<&ResponseMark> = marks.iter().filter(|mark| mark.kind == kind).collect();
    let clients: BTreeSet<u16> = matching.iter().map(|mark| mark.client).collect();
    let gap_of_client = |client| {
        let client_marks = matching.iter().filter(|mark| mark.client == client);
        longest_between(client_marks.map(|mark| mark.received_at), from, to)
    };
    Gap {
        service_wide: longest_between(matching.iter().map(|mark| mark.received_at), from, to),
        worst_client: clients.into_iter().map(gap_of_client).max().unwrap_or_default(),
    }
}

/// The total length of the periods longer than `threshold` in which no client had a write acknowledged.
#[must_use]
pub fn write_downtime(
    marks: &[ResponseMark],
    from: ClientTime,
    to: ClientTime,
    threshold: Duration,
) -> Duration {
    let writes = marks.iter().filter(|mark| mark.kind == RequestKind::Write);
    let mut times: Vec<u64> = writes
        .map(|mark| mark.received_at.0.max(from.0).min(to.0))
        .collect();
    times.extend([from.0, to.0]);
    times.sort_unstable();
    let gaps = times
        .windows(2)
        .map(|pair| Duration::from_nanos(pair[1] - pair[0]));
    gaps.filter(|gap| *gap > threshold).sum()
}

fn longest_between(
    responses: impl Iterator<Item = ClientTime>,
    from: ClientTime,
    to: ClientTime,
) -> Duration {
    let mut times: Vec<u64> = responses.map(|time| time.0).collect();
    times.sort_unstable();
    let first_inside = times.partition_point(|at| *at <= from.0);
    let begin = first_inside.checked_sub(1).map_or(from.0, |index| times[index]);
    let first_after = times.partition_point(|at| *at < to.0);
    let end = times.get(first_after).copied().unwrap_or(to.0);
    let inside = times[first_inside..first_after.max(first_inside)].iter().copied();
    let (mut previous, mut longest) = (begin, 0);
    for at in inside.chain([end]) {
        longest = longest.max(at.saturating_sub(previous));
        previous = at;
    }
    Duration::from_nanos(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downtime_adds_up_every_long_gap_within_the_round() {
        let mark = |at| ResponseMark {
            kind: RequestKind::Write,
            client: 0,
            received_at: ClientTime(at),
        };
        let marks = [0, 105, 130, 135, 175].map(mark);
        let downtime = write_downtime(&marks, ClientTime(100), ClientTime(200), Duration::from_nanos(10));
        assert_eq!(downtime.as_nanos(), 25 + 40 + 25);
    }

    fn gap(responses: &[(u16, u64)], from: u64, to: u64) -> Gap {
        let mark = |&(client, at)| ResponseMark {
            kind: RequestKind::Write,
            client,
            received_at: ClientTime(at),
        };
        let marks: Vec<ResponseMark> = responses.iter().map(mark).collect();
        longest_gap(&marks, RequestKind::Write, ClientTime(from), ClientTime(to))
    }

    fn ns(ns: u64) -> Duration {
        Duration::from_nanos(ns)
    }

    #[test]
    fn a_gap_may_extend_beyond_the_interval() {
        let responses = [(0, 10), (0, 20), (0, 70), (0, 80), (0, 120)];
        assert_eq!(gap(&responses, 30, 75).service_wide, ns(50));
        assert_eq!(gap(&responses, 75, 90).service_wide, ns(40));
        assert_eq!(gap(&responses, 12, 15).service_wide, ns(10));
    }

    #[test]
    fn a_client_gap_may_exceed_the_service_gap() {
        let responses = [(0, 10), (1, 40), (1, 70), (0, 100), (1, 101)];
        let gap = gap(&responses, 20, 95);
        assert_eq!((gap.service_wide, gap.worst_client), (ns(30), ns(90)));
    }

    #[test]
    fn a_gap_that_never_ends_lasts_until_the_end_of_the_interval() {
        assert_eq!(gap(&[(0, 10)], 20, 95).service_wide, ns(85));
        assert_eq!(gap(&[], 20, 95).service_wide, ns(75));
    }

    #[test]
    fn responses_of_another_kind_do_not_end_a_gap() {
        let read = ResponseMark {
            kind: RequestKind::Any,
            client: 0,
            received_at: ClientTime(50),
        };
        assert_eq!(
            longest_gap(&[read], RequestKind::Write, ClientTime(0), ClientTime(100)).service_wide,
            ns(100)
        );
        assert_eq!(
            longest_gap(&[read], RequestKind::Any, ClientTime(0), ClientTime(100)).service_wide,
            ns(50)
        );
    }
}
