//! Tests etcd outages and process freezes against a real etcd cluster.

use crate::common;
use harness::wait::wait_until;

use common::{
    WAIT_TIMEOUT, assert_at_most_one_leader, block_on, confirm, start_with_short_lease, wait_for_leader,
};
use election::{BootTime, ElectionError, Elector, Leadership};
use harness::etcd::Servers;
use std::io::Write as _;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

#[test]
#[ignore = "needs etcd"]
fn killing_the_etcd_leader_never_yields_two_writers_and_one_is_elected() {
    let mut servers = Servers::start(3);
    let electors = ["a", "b", "c"].map(|it| start_with_short_lease(&servers.endpoints(), it));
    let all = electors.each_ref();
    for _ in 0..2 {
        wait_for_leader(&all, |_| true);
        let killed = servers.leader();
        servers.kill(killed);
        // Every sample checks that no two members lead. etcd has a new leader once one serves a read.
        let (leader_sender, leader_receiver) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| leader_sender.send(servers.leader()).unwrap());
            wait_until("etcd to have a leader", || {
                assert_at_most_one_leader(&all);
                leader_receiver.try_recv().is_ok()
            });
        });
        wait_for_leader(&all, |it| confirm(all[it]).is_ok());
        servers.launch(killed);
        servers.wait_healthy(killed);
    }
}

#[test]
#[ignore = "needs etcd"]
fn an_unresponsive_endpoint_does_not_block_requests() {
    let servers = Servers::start(1);
    let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut endpoints = vec![format!("http://{}", unresponsive.local_addr().unwrap())];
    endpoints.extend(servers.endpoints());
    let range = etcd::key_range("/nothing");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        // A client that waited for the first endpoint would block for an hour.
        let client = etcd::Client::new(&endpoints, Duration::from_secs(3_600)).unwrap();
        for _ in 0..3 {
            let read = client.range("read", &range);
            tokio::time::timeout(WAIT_TIMEOUT, read).await.unwrap().unwrap();
        }
        assert_eq!(
            *client.endpoint_changes().borrow(),
            1,
            "the responsive endpoint is now preferred"
        );
    });
}

/// A new etcd member starts as a non-voting learner, which rejects almost every request.
#[test]
#[ignore = "needs etcd"]
fn a_learner_among_the_endpoints_is_skipped_and_never_leads() {
    let mut servers = Servers::start(1);
    servers.add_learner();
    let mut endpoints = servers.endpoints();
    let voter = endpoints[0].clone();
    endpoints.reverse();
    let elector = start_with_short_lease(&endpoints, "a");
    wait_for_leader(&[&elector], |_| true);
    confirm(&elector).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = etcd::Client::new(&endpoints, WAIT_TIMEOUT).unwrap();
        assert_eq!(client.move_leader_from(&voter).await, Ok(false));
    });
}

#[test]
#[ignore = "needs etcd"]
fn there_is_no_writer_without_a_quorum_and_one_again_when_it_returns() {
    let mut servers = Servers::start(3);
    let electors = ["a", "b"].map(|it| start_with_short_lease(&servers.endpoints(), it));
    let all = electors.each_ref();
    let writer = wait_for_leader(&all, |_| true);
    let term = all[writer].term_now();
    servers.kill(0);
    servers.kill(1);
    for elector in all {
        wait_until("every member's leadership to become unknown", || {
            assert_at_most_one_leader(&all);
            elector.leadership() == Leadership::Unknown
        });
    }
    assert_eq!(assert_at_most_one_leader(&all), None);
    let error = confirm(all[writer]).unwrap_err();
    assert_eq!(error, ElectionError::NotLeading);
    assert_eq!(block_on(all[writer].members()).unwrap_err().code(), "ELE-0002");
    servers.launch(0);
    let new_writer = wait_for_leader(&all, |_| true);
    assert!(
        all[new_writer].term_now() > term,
        "a term that ended does not come back"
    );
}

/// A member running in a child process, which is killed on drop.
struct MemberProcess {
    child: Child,
    lines: harness::deadlines::Lines,
}

impl MemberProcess {
    /// Runs this test binary again as a member.
    fn start(endpoints: &[String], member: &str) -> Self {
        // The child is killed when the test's thread exits for any reason.
        let mut child = Command::new("setpriv")
            .args(["--pdeathsig=KILL", "--"])
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", "faults::subprocess_member", "--ignored", "--nocapture"])
            .env(
                "ELECTION_TEST_MEMBER",
                format!("{member} {}", endpoints.join(" ")),
            )
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = harness::deadlines::read_lines(child.stdout.take().unwrap());
        Self { child, lines }
    }

    /// Returns the next sample: when it started, and whether the member was leading.
    fn sample(&mut self) -> (BootTime, bool) {
        loop {
            let line = self.lines.next().expect("the member process has exited");
            let mut words = line.split_whitespace();
            if words.next() == Some("sample") {
                let ns = words.next().unwrap().parse().unwrap();
                return (BootTime(ns), words.next() == Some("leading"));
            }
        }
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, signal).unwrap();
    }
}

impl Drop for MemberProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Not a test: the entry point of [`MemberProcess`]. It repeatedly prints when it checked its leadership and the
/// result.
#[test]
#[ignore = "another test starts it as a child process"]
fn subprocess_member() {
    let Ok(text) = std::env::var("ELECTION_TEST_MEMBER") else {
        return;
    };
    let mut words = text.split(' ').map(str::to_owned);
    let member = words.next().unwrap();
    let elector: Elector = start_with_short_lease(&words.collect::<Vec<_>>(), &member);
    let mut out = std::io::stdout().lock();
    loop {
        let started = BootTime::now();
        let leadership = elector.leadership();
        // Both methods must agree that the term is over.
        let leads = elector.is_leading_now() || matches!(leadership, Leadership::Leading { .. });
        let word = if leads { "leading" } else { "not" };
        if writeln!(out, "sample {} {word}", started.0).is_err() {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
#[ignore = "needs etcd"]
fn a_writer_that_was_frozen_never_leads_again_in_that_term() {
    let servers = Servers::start(3);
    let mut frozen = MemberProcess::start(&servers.endpoints(), "a");
    while !frozen.sample().1 {}
    let b = start_with_short_lease(&servers.endpoints(), "b");
    frozen.signal(rustix::process::Signal::STOP);
    wait_for_leader(&[&b], |_| true);
    let term = b.term_now();
    assert!(term.is_some());
    let taken_over_at = BootTime::now();
    frozen.signal(rustix::process::Signal::CONT);
    // Check samples taken after the other member won, many of them right after the thaw.
    let mut samples_after_takeover = 0;
    while samples_after_takeover < 1_000 {
        let (started, leads) = frozen.sample();
        if started >= taken_over_at {
            // The frozen member may lead again only if the other has lost its term meanwhile.
            let has_term_ended = b.term_now() != term;
            assert!(
                !leads || has_term_ended,
                "leading at {started:?}, after {taken_over_at:?}"
            );
            samples_after_takeover += 1;
        }
    }
    wait_until("a confirmed writer", || confirm(&b).is_ok() || frozen.sample().1);
}
