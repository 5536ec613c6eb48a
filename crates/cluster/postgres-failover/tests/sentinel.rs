//! Tests sentinels against a real etcd with a fake PostgreSQL and fake Patronis: each action, and each
//! condition that must prevent it.

use crate::keys;
use harness::wait::wait_until;

use keys::Keys as _;
use postgres_failover::watch::{FailureKind, InactionReason, WatchReport};
use postgres_failover::{AppendStatus, Sentinel, SentinelOptions, UnfitReason};
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const NODES: [&str; 3] = ["h1", "h2", "h3"];

/// A fake Patroni that returns a fixed response until the test changes it.
struct FakePatroni {
    address: String,
    response: Arc<Mutex<String>>,
}

impl FakePatroni {
    fn start(state: &str, role: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let response = Arc::new(Mutex::new(http_response(state, role)));
        let shared_response = response.clone();
        std::thread::spawn(move || {
            for socket in listener.incoming() {
                let Ok(mut socket) = socket else { return };
                let mut request = [0; 1024];
                let _ = socket.read(&mut request);
                let _ = socket.write_all(shared_response.lock().unwrap().as_bytes());
            }
        });
        Self { address, response }
    }

    fn set_state(&self, state: &str, role: &str) {
        *self.response.lock().unwrap() = http_response(state, role);
    }
}

fn http_response(state: &str, role: &str) -> String {
    format!("HTTP/1.0 200 OK\r\n\r\n{{\"state\": \"{state}\", \"role\": \"{role}\", \"timeline\": 1}}")
}

/// An etcd with Patroni's keys for a cluster whose primary, h1, is dead and whose standbys are running.
struct Fixture {
    etcd: harness::etcd::Servers,
    patronis: Vec<FakePatroni>,
}

impl Fixture {
    fn start() -> Self {
        Self::with_etcds(1)
    }

    fn with_etcds(count: usize) -> Self {
        let patronis = vec![
            FakePatroni::start("crashed", "primary"),
            FakePatroni::start("running", "replica"),
            FakePatroni::start("running", "replica"),
        ];
        let fixture = Self {
            etcd: harness::etcd::Servers::start(count),
            patronis,
        };
        // Nothing listens on this port.
        let closed_port = "127.0.0.1:1";
        for (name, patroni) in NODES.iter().zip(&fixture.patronis) {
            let member = format!(
                r#"{{"conn_url":"postgres://{closed_port}/postgres","api_url":"http://{}/patroni"}}"#,
                patroni.address
            );
            fixture.etcd.put(&format!("/service/c/members/{name}"), &member);
        }
        fixture.etcd.put(
            "/service/c/sync",
            r#"{"leader":"h1","quorum":1,"sync_standby":"h2,h3"}"#,
        );
        fixture
            .etcd
            .put("/service/c/config", r#"{"synchronous_mode":"quorum","ttl":20}"#);
        fixture.etcd.put("/service/c/leader", "h1");
        fixture
    }

    fn options(&self, name: &str) -> SentinelOptions {
        let nodes = NODES.iter().map(|name| (*name).into()).collect();
        SentinelOptions::new("c", name.into(), nodes, self.etcd.endpoints())
    }

    fn start_sentinel(&self, name: &str) -> Sentinel {
        Sentinel::start(self.options(name), || None).unwrap()
    }
}

/// Waits until a sentinel that has seen the failure for a full second reports `reason` as its reason for not
/// acting.
fn wait_for_reason(sentinels: &[Sentinel], reason: InactionReason) {
    let matches_reason = |report: WatchReport| {
        let has_lasted_a_second = report
            .current_failure
            .is_some_and(|(_, time)| time >= Duration::from_secs(1));
        has_lasted_a_second && report.inaction_reason == Some(reason)
    };
    wait_until(&format!("{reason:?}"), || {
        sentinels.iter().any(|it| matches_reason(it.report()))
    });
}

/// The total number of keys that the sentinels have removed.
fn keys_removed(sentinels: &[Sentinel]) -> u64 {
    sentinels.iter().map(|it| it.report().keys_removed).sum()
}

/// etcd shows a removal before the sentinel that made it has received the response.
fn wait_for_report_of_removal(sentinels: &[Sentinel]) {
    wait_until("the report of the removal", || keys_removed(sentinels) > 0);
}

#[test]
#[ignore = "needs etcd"]
fn two_sentinels_remove_a_dead_primarys_key_once_and_then_cool_down() {
    let fixture = Fixture::start();
    let sentinels = [fixture.start_sentinel("h2"), fixture.start_sentinel("h3")];
    wait_until("the key's removal", || {
        fixture.etcd.get("/service/c/leader").is_none()
    });
    wait_for_report_of_removal(&sentinels);
    let cooldown_key = fixture
        .etcd
        .get("/shanraq/c/sentinel/damping")
        .expect("the cooldown key lives for 30 s");
    assert_ne!(cooldown_key.lease, 0);
    // The next leader is dead too.
    fixture.etcd.put("/service/c/leader", "h1");
    wait_for_reason(&sentinels, InactionReason::Cooldown);
    assert_eq!(keys_removed(&sentinels), 1);
    assert!(fixture.etcd.get("/service/c/leader").is_some());
}

#[test]
#[ignore = "needs etcd"]
fn etcds_leader_is_moved_off_the_host_of_a_healthy_primary() {
    let fixture = Fixture::with_etcds(3);
    let initial_leader = fixture.etcd.leader();
    let mut options = fixture.options("h1");
    options.local_etcd = Some(fixture.etcd.endpoints()[initial_leader].clone());
    let sentinel = Sentinel::start(options, || Some(Instant::now())).unwrap();
    wait_until("another member to lead", || {
        fixture.etcd.leader() != initial_leader
    });
    wait_until("the report of the move", || {
        sentinel.report().etcd_leader_moves == 1
    });
    assert!(
        fixture.etcd.get("/service/c/leader").is_some(),
        "Patroni's leader stays"
    );
}

/// The primary responds and Patroni considers it healthy; only the writer sees the problem.
#[test]
#[ignore = "needs etcd"]
fn a_primary_that_accepts_no_blocks_is_switched_over_at_most_once_per_cooldown() {
    let fixture = Fixture::start();
    fixture.patronis[0].set_state("running", "primary");
    // Patroni accepts a request only with names spelled as in the member keys, whatever their case elsewhere.
    let member = fixture.etcd.get("/service/c/members/h2").unwrap().value;
    fixture.etcd.remove("/service/c/members/h2");
    fixture
        .etcd
        .put("/service/c/members/H2", std::str::from_utf8(&member).unwrap());
    fixture.etcd.put("/service/c/leader", "H1");
    // A switchover scheduled for later does not block this one.
    let scheduled_switchover = r#"{"leader":"H1","scheduled_at":"2999-12-31T23:00:00+00:00"}"#;
    fixture.etcd.put("/service/c/failover", scheduled_switchover);
    let writer = Sentinel::start(fixture.options("h3"), || AppendStatus {
        last_acknowledged_at: Some(Instant::now()),
        unfit_reason: Some(UnfitReason::DiskFull),
    });
    let writer = writer.unwrap();
    let request = || fixture.etcd.get("/service/c/failover").unwrap().value;
    wait_until("the switchover request", || {
        request() != scheduled_switchover.as_bytes()
    });
    assert_eq!(request(), br#"{"leader":"H1","member":"H2"}"#);
    wait_until("the report of the switchover", || {
        writer.report().switchovers == 1
    });
    assert!(
        fixture.etcd.get("/service/c/leader").is_some(),
        "the leader key is left for Patroni to move"
    );
    fixture.etcd.put("/service/c/failover", "{}");
    wait_until("the cooldown", || {
        writer.report().inaction_reason == Some(InactionReason::Cooldown)
    });
    assert_eq!(fixture.etcd.get("/service/c/failover").unwrap().value, b"{}");
}

/// The primary responds and Patroni considers it healthy, but its link to the standbys is down and Patroni
/// has removed them as voters.
#[test]
#[ignore = "needs etcd"]
fn a_primary_that_no_standby_reaches_is_replaced_when_all_of_them_run() {
    let fixture = Fixture::start();
    fixture.patronis[0].set_state("running", "primary");
    fixture.patronis[2].set_state("starting", "replica");
    let no_voters = r#"{"leader":"h1","quorum":0,"sync_standby":""}"#;
    fixture.etcd.put("/service/c/sync", no_voters);
    let sentinel = fixture.start_sentinel("h2");
    let request = || fixture.etcd.get("/service/c/failover");
    // Without strict mode, commits continue without a standby, so nothing needs to be done.
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(request(), None);
    let strict = r#"{"synchronous_mode":"quorum","synchronous_mode_strict":true,"ttl":20}"#;
    fixture.etcd.put("/service/c/config", strict);
    wait_until("the stopped standby to block the switchover", || {
        sentinel.report().inaction_reason == Some(InactionReason::NoQuorum)
    });
    assert_eq!(request(), None);
    fixture.patronis[2].set_state("running", "replica");
    wait_until("the switchover request", || request().is_some());
    // The request names no leader, because Patroni would otherwise not promote a non-voter.
    assert_eq!(request().unwrap().value, br#"{"member":"h2"}"#);
    wait_until("the report of the switchover", || {
        sentinel.report().switchovers == 1
    });
}

#[test]
#[ignore = "needs etcd"]
fn a_primary_with_a_streaming_standby_is_kept_even_without_voters() {
    let fixture = Fixture::start();
    *fixture.patronis[0].response.lock().unwrap() = concat!(
        "HTTP/1.0 200 OK\r\n\r\n",
        r#"{"state": "running", "role": "primary", "replication": [{"application_name": "h3", "state": "catchup"}]}"#
    )
    .to_owned();
    let strict = r#"{"synchronous_mode":"quorum","synchronous_mode_strict":true,"ttl":20}"#;
    fixture.etcd.put("/service/c/config", strict);
    let no_voters = r#"{"leader":"h1","quorum":0,"sync_standby":""}"#;
    fixture.etcd.put("/service/c/sync", no_voters);
    let sentinel = fixture.start_sentinel("h2");
    std::thread::sleep(Duration::from_secs(7));
    assert_eq!(fixture.etcd.get("/service/c/failover"), None);
    assert_eq!(sentinel.report().switchovers, 0);
    fixture.patronis[0].set_state("running", "primary");
    wait_until("the switchover request", || {
        fixture.etcd.get("/service/c/failover").is_some()
    });
}

#[test]
#[ignore = "needs etcd"]
fn one_sentinel_alone_does_nothing() {
    let fixture = Fixture::start();
    let sentinels = [fixture.start_sentinel("h2")];
    wait_for_reason(&sentinels, InactionReason::TooFewObservers);
    assert!(fixture.etcd.get("/service/c/leader").is_some());
}

#[test]
#[ignore = "needs etcd"]
fn each_blocking_state_in_etcd_stops_the_sentinels_until_it_is_cleared() {
    let fixture = Fixture::start();
    let config = "/service/c/config";
    fixture.etcd.put("/shanraq/c/sentinel/off", "maintenance");
    let sentinels = [fixture.start_sentinel("h2"), fixture.start_sentinel("h3")];
    wait_for_reason(&sentinels, InactionReason::Disabled);
    fixture
        .etcd
        .put(config, r#"{"synchronous_mode":"Quorum","pause":"on"}"#);
    fixture.etcd.remove("/shanraq/c/sentinel/off");
    wait_for_reason(&sentinels, InactionReason::Paused);
    // Patroni leaves this behind when the mode is switched off.
    fixture
        .etcd
        .put("/service/c/failsafe", r#"{"h1":"http://127.0.0.1:1/patroni"}"#);
    fixture
        .etcd
        .put(config, r#"{"synchronous_mode":"quorum","failsafe_mode":1}"#);
    wait_for_reason(&sentinels, InactionReason::Failsafe);
    fixture.etcd.put(
        "/service/c/sync",
        r#"{"leader":"h3","quorum":1,"sync_standby":"h1,h2"}"#,
    );
    fixture
        .etcd
        .put(config, r#"{"synchronous_mode":"quorum","failsafe_mode":"off"}"#);
    wait_for_reason(&sentinels, InactionReason::SyncLeaderMismatch);
    fixture.etcd.put("/service/c/failover", r#"{"leader":"h1"}"#);
    fixture.etcd.put(
        "/service/c/sync",
        r#"{"leader":"h1","quorum":1,"sync_standby":"h2,h3"}"#,
    );
    wait_for_reason(&sentinels, InactionReason::ManualFailover);
    fixture.patronis[2].set_state("starting", "replica");
    // Patroni leaves this value behind permanently.
    fixture.etcd.put("/service/c/failover", "{}");
    wait_for_reason(&sentinels, InactionReason::NoQuorum);
    assert!(fixture.etcd.get("/service/c/leader").is_some());
    fixture.patronis[2].set_state("running", "replica");
    wait_until("the key's removal", || {
        fixture.etcd.get("/service/c/leader").is_none()
    });
}

#[test]
#[ignore = "needs etcd"]
fn a_node_that_sees_acknowledged_appends_vetoes() {
    let fixture = Fixture::start();
    let writer = Sentinel::start(fixture.options("h1"), || Some(Instant::now())).unwrap();
    // Use a window long enough for the veto to arrive first, even on a busy machine.
    let with_long_window = |name| {
        let mut options = fixture.options(name);
        options.window_ms = 6000;
        Sentinel::start(options, || None).unwrap()
    };
    let sentinels = [with_long_window("h2"), with_long_window("h3")];
    wait_for_reason(&sentinels, InactionReason::Vetoed);
    assert!(fixture.etcd.get("/service/c/leader").is_some());
    assert_eq!(writer.report().current_failure, None);
}

/// When the primary dies, the writer's last acknowledged append is always less than one window old.
#[test]
#[ignore = "needs etcd"]
fn an_append_that_was_acknowledged_before_the_primary_died_vetoes_nothing() {
    let fixture = Fixture::start();
    let last_acknowledged_at = Instant::now();
    let start = |name| {
        let mut options = fixture.options(name);
        options.window_ms = 6000;
        Sentinel::start(options, move || Some(last_acknowledged_at)).unwrap()
    };
    let sentinels = ["h1", "h2", "h3"].map(start);
    wait_until("the key's removal", || {
        assert_eq!(fixture.etcd.get("/shanraq/c/sentinel/veto"), None);
        fixture.etcd.get("/service/c/leader").is_none()
    });
    wait_for_report_of_removal(&sentinels);
}

/// A fake postmaster: a frozen process in the data directory that exits on the immediate shutdown signal.
struct FakePostmaster(std::process::Child);

impl FakePostmaster {
    fn start(data_dir: &Path) -> Self {
        let child = Command::new("sleep")
            .arg("600")
            .current_dir(data_dir)
            .spawn()
            .unwrap();
        std::fs::write(data_dir.join("postmaster.pid"), format!("{}\n", child.id())).unwrap();
        let stop = Command::new("kill")
            .args(["-STOP", &child.id().to_string()])
            .status();
        assert!(stop.unwrap().success());
        Self(child)
    }
}

impl Drop for FakePostmaster {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs etcd"]
fn a_primary_that_accepts_no_sessions_is_stopped_on_its_host_and_keeps_its_key() {
    let fixture = Fixture::start();
    fixture.patronis[0].set_state("running", "primary");
    let data_dir = tempfile::tempdir().unwrap();
    let mut postmaster = FakePostmaster::start(data_dir.path());
    let mut options = fixture.options("h1");
    options.local_postgres = Some(data_dir.path().to_owned());
    let sentinels = [
        Sentinel::start(options, || None).unwrap(),
        fixture.start_sentinel("h2"),
    ];
    wait_until("PostgreSQL to exit", || {
        postmaster.0.try_wait().unwrap().is_some()
    });
    wait_until("the report of the stop", || {
        sentinels[0].report().servers_stopped > 0
    });
    wait_for_reason(&sentinels, InactionReason::NotPrimaryHost);
    let observed = sentinels[1].report().current_failure;
    assert!(
        matches!(observed, None | Some((FailureKind::Refusing, _))),
        "{observed:?}"
    );
    assert!(fixture.etcd.get("/service/c/leader").is_some());
    assert_eq!(sentinels[1].report().servers_stopped, 0);
}

#[test]
#[ignore = "needs etcd"]
fn an_isolated_node_stops_the_primary_through_the_socket_and_another_user_cannot() {
    let fixture = Fixture::start();
    fixture.patronis[0].set_state("running", "primary");
    let data_dir = tempfile::tempdir().unwrap();
    let mut postmaster = FakePostmaster::start(data_dir.path());
    let (socket, uid) = (data_dir.path().join("socket"), rustix::process::getuid().as_raw());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let serve = |uid| {
        let _context = runtime.enter();
        postgres_failover::watch::serve_postmaster_socket(&socket, data_dir.path().to_owned(), uid).unwrap();
    };
    serve(uid + 1);
    let mut other_user = std::os::unix::net::UnixStream::connect(&socket).unwrap();
    assert!(
        other_user
            .write_all(b"s")
            .and_then(|()| other_user.read_exact(&mut [0; 4]))
            .is_err()
    );
    assert!(postmaster.0.try_wait().unwrap().is_none());

    serve(uid);
    let mut options = fixture.options("h1");
    options.local_postgres = Some(data_dir.path().join("unreadable"));
    options.postmaster_socket = Some(socket.clone());
    let sentinels = [
        Sentinel::start(options, || None).unwrap(),
        fixture.start_sentinel("h2"),
    ];
    wait_until("PostgreSQL to exit", || {
        postmaster.0.try_wait().unwrap().is_some()
    });
    wait_until("the report of the stop", || {
        sentinels[0].report().servers_stopped > 0
    });
}

/// Patroni polls once a second on its own. A no-op change to its configuration wakes it sooner.
#[test]
#[ignore = "needs etcd"]
fn patroni_is_woken_when_the_primary_on_its_host_exits() {
    const CONFIG: &str = "/service/c/config";
    let fixture = Fixture::start();
    let data_dir = tempfile::tempdir().unwrap();
    let mut postmaster = FakePostmaster::start(data_dir.path());
    let mut options = fixture.options("h1");
    options.local_postgres = Some(data_dir.path().to_owned());
    let sentinel = Sentinel::start(options, || None).unwrap();
    wait_until("a probe", || sentinel.report().current_failure.is_some());
    let config = || fixture.etcd.get(CONFIG).unwrap().value;
    let initial_config = config();
    postmaster.0.kill().unwrap();
    postmaster.0.wait().unwrap();
    wait_until("the wake-up", || config() != initial_config);
    assert_eq!(config().trim_ascii_end(), initial_config);
}
