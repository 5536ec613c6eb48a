//! Shared test helpers: electors on a real etcd cluster, and waits with a deadline.
#![allow(dead_code, reason = "each test binary uses only some of the helpers")]

use election::{
    BootTime, ElectionError, ElectionOptions, Elector, Leadership, LiveMember, Member, MemberName,
    TermRevision,
};
use harness::wait::wait_until;
use std::future::Future;
use std::time::Duration;

/// The time limit for any wait, far above the expected duration.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

pub fn name(text: &str) -> MemberName {
    MemberName::new(text).unwrap()
}

pub fn options(endpoints: &[String], member: &str) -> ElectionOptions {
    let member = Member {
        name: name(member),
        grpc_address: format!("{member}:7400"),
        rest_address: format!("{member}:7401"),
        members_address: None,
        may_write: true,
        instance: String::new(),
    };
    let mut options = ElectionOptions::new(endpoints, "test", member).unwrap();
    // Long enough that a busy machine does not cause a loss of leadership mid-test.
    options.lease_ttl_s = 10;
    options.handover_wait_s = 10;
    options
}

pub fn start(endpoints: &[String], member: &str) -> Elector {
    Elector::start(options(endpoints, member)).unwrap()
}

/// Starts an elector with a lease short enough for a test to wait for its expiry.
pub fn start_with_short_lease(endpoints: &[String], member: &str) -> Elector {
    let mut options = options(endpoints, member);
    options.lease_ttl_s = 2;
    Elector::start(options).unwrap()
}

/// Runs a future on its own runtime, like a caller that does not share the elector's.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(work)
}

pub fn resign(elector: &Elector, to: Option<&str>) -> Result<(), ElectionError> {
    block_on(elector.resign(to.map(name)))
}

/// Confirms leadership, retrying etcd timeouts because they say nothing about who leads.
pub fn confirm(elector: &Elector) -> Result<TermRevision, ElectionError> {
    let mut result = None;
    wait_until("a response from etcd", || {
        result = Some(block_on(elector.confirm_leadership()));
        !matches!(result, Some(Err(ElectionError::Unreachable { .. })))
    });
    result.unwrap()
}

/// Waits until `count` members are live, and returns them sorted by name.
pub fn wait_for_members(elector: &Elector, count: usize) -> Vec<LiveMember> {
    let mut members = Vec::new();
    wait_until("all members to join", || {
        members = block_on(elector.members()).unwrap_or_default();
        members.len() == count
    });
    members.sort_by(|x, y| x.member.name.cmp(&y.member.name));
    members
}

/// The name of the writer that `elector` follows, if any.
pub fn writer_of(elector: &Elector) -> Option<String> {
    match elector.leadership() {
        Leadership::Following { writer: Some(member) } => Some(member.name.to_string()),
        _ => None,
    }
}

/// Asserts that no two electors lead at once. Each is sampled in two rounds; the same term in both rounds
/// proves that it led at the instant between them.
pub fn assert_at_most_one_leader(electors: &[&Elector]) -> Option<usize> {
    let first: Vec<_> = electors.iter().map(|it| it.term_now()).collect();
    let now = BootTime::now();
    let second: Vec<_> = electors.iter().map(|it| it.term_now()).collect();
    let leads = |i: &usize| first[*i].is_some() && first[*i] == second[*i];
    let leaders: Vec<_> = (0..electors.len()).filter(leads).collect();
    assert!(leaders.len() <= 1, "{leaders:?} all lead at {now:?}: {first:?}");
    leaders.first().copied()
}

/// Polls until an elector that satisfies `is_wanted` leads, and returns its index.
pub fn wait_for_leader(electors: &[&Elector], is_wanted: impl Fn(usize) -> bool) -> usize {
    let mut found = None;
    wait_until("a writer", || {
        found = assert_at_most_one_leader(electors).filter(|it| is_wanted(*it));
        found.is_some()
    });
    found.unwrap()
}
