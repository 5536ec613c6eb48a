//! Tests the fence against real PostgreSQL servers and etcd. It must remember which candidates passed, and
//! pass none that lacks the leader key.

use crate::keys;

use harness::postgres::{Options, SUPERUSER, Server, Servers, StopMode, binary_path};
use keys::{Keys as _, runtime};
use postgres_failover::fence::{FenceOptions, FenceReport, FenceServer, run};
use postgres_failover::{SentinelError, ServerName};
use std::process::{Child, Command};

const PASS_RECORD_KEY: &str = "/shanraq/c/fence";
const LEADER_KEY: &str = "/service/c/leader";

struct Fixture {
    etcd: harness::etcd::Servers,
    servers: Servers,
}

impl Fixture {
    /// Starts a primary, pg1, and three standbys, any one of which can acknowledge a commit.
    fn start() -> Self {
        let options = Options {
            standbys: 3,
            ..Options::default()
        };
        let fixture = Self {
            etcd: harness::etcd::Servers::start(1),
            servers: Servers::start(&options),
        };
        fixture
            .etcd
            .put("/service/c/config", r#"{"synchronous_mode":"quorum"}"#);
        fixture.etcd.put(
            "/service/c/sync",
            r#"{"leader":"pg1","quorum":2,"sync_standby":"pg2,pg3,pg4"}"#,
        );
        fixture
    }

    /// Moves the leader key as Patroni does: the key is deleted before another member takes it.
    fn elect(&self, name: &str) {
        self.etcd.remove(LEADER_KEY);
        self.etcd.put(LEADER_KEY, name);
    }

    fn pass_record(&self) -> String {
        String::from_utf8(self.etcd.get(PASS_RECORD_KEY).unwrap().value).unwrap()
    }

    /// No attempt may pass. On a busy machine, one can time out before it has asked the servers.
    fn assert_waits_for(&self, candidate: &str, server: &str) {
        harness::wait::wait_until(&format!("{candidate} waits for {server}"), || {
            match self.run_fence(candidate, 5).unwrap_err() {
                SentinelError::TimedOut { reason, .. } => reason.contains(server),
                error => panic!("{error}"),
            }
        });
    }

    fn run_fence(&self, candidate: &str, give_up_s: u32) -> Result<FenceReport, SentinelError> {
        let all_servers = std::iter::once(&self.servers.primary).chain(&self.servers.standbys);
        let server = |server: &Server| FenceServer {
            name: server.name.as_str().into(),
            host: [127, 0, 0, 1].into(),
            port: server.port,
            passfile: self.servers.directory().join("pgpass"),
        };
        let options = FenceOptions {
            region_copies: None,
            scope: "c".to_owned(),
            name: candidate.into(),
            etcd: self.etcd.endpoints(),
            psql: binary_path("psql"),
            user: SUPERUSER.to_owned(),
            password_file: self.servers.password_file(),
            replication_user: SUPERUSER.to_owned(),
            patience_ms: 100,
            grace_ms: 60_000,
            give_up_s,
            tls: None,
            servers: all_servers.map(server).collect(),
        };
        runtime().block_on(run(&options, &mut |what| eprintln!("{candidate} waits: {what}")))
    }
}

/// A promoted server may acknowledge commits before `/sync` names it. If it dies then, `/sync` still names
/// its predecessor.
#[test]
#[ignore = "needs PostgreSQL"]
fn a_candidate_that_passed_under_this_electorate_counts_as_a_former_primary() {
    let mut fixture = Fixture::start();
    fixture.servers.primary.stop(StopMode::Immediate);
    fixture.elect("pg2");
    let report = fixture.run_fence("pg2", 120).unwrap();
    let repointed: Vec<ServerName> = report.repointed.into_iter().collect();
    assert_eq!(repointed, ["pg3".into(), "pg4".into()]);
    assert!(
        fixture.pass_record().ends_with(r#""passed":["pg2"]}"#),
        "{}",
        fixture.pass_record()
    );

    let [pg2, pg3, pg4] = &mut fixture.servers.standbys[..] else {
        unreachable!("three standbys were started")
    };
    pg2.stop(StopMode::Immediate);
    pg4.stop(StopMode::Immediate);
    // The first primary returns as a standby, so its own commits are accounted for.
    fixture.servers.primary.follow(pg3);
    fixture.servers.primary.start();
    fixture.elect("pg3");
    fixture.assert_waits_for("pg3", "pg2");

    fixture.etcd.remove(PASS_RECORD_KEY);
    fixture
        .run_fence("pg3", 120)
        .expect("only the record blocked the promotion");
    assert!(
        fixture.pass_record().ends_with(r#""passed":["pg3"]}"#),
        "{}",
        fixture.pass_record()
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_candidate_that_is_slow_to_accept_sessions_passes() {
    let mut fixture = Fixture::start();
    fixture.servers.primary.stop(StopMode::Immediate);
    fixture.servers.standbys[0].set_setting("pre_auth_delay", "2s");
    fixture.elect("pg2");
    let report = fixture.run_fence("pg2", 120).unwrap();
    assert_eq!(report.repointed.len(), 2);
}

/// A primary that no standby reaches has no voters left. Any one standby may hold the commits that it
/// acknowledged earlier.
#[test]
#[ignore = "needs PostgreSQL"]
fn without_votes_the_promotion_waits_until_all_standbys_follow() {
    let mut fixture = Fixture::start();
    let no_voters = r#"{"leader":"pg1","quorum":0,"sync_standby":""}"#;
    fixture.etcd.put("/service/c/sync", no_voters);
    let _ = fixture.servers.primary.sql("create table rows (n int)");
    let [pg2, pg3, pg4] = &mut fixture.servers.standbys[..] else {
        unreachable!("three standbys were started")
    };
    for standby in [&*pg2, &*pg3] {
        standby.wait_for("select count(*) from pg_class where relname = 'rows'", "1");
        standby.set_setting("primary_conninfo", "");
        standby.wait_for("select count(*) from pg_stat_wal_receiver", "0");
    }
    let _ = fixture
        .servers
        .primary
        .sql("insert into rows select generate_series(1, 100)");
    pg4.wait_for("select count(*) from rows", "100");
    let timed_out = |error: &SentinelError| matches!(error, SentinelError::TimedOut { .. });
    let strict = r#"{"synchronous_mode":"quorum","synchronous_mode_strict":true}"#;
    fixture.etcd.put("/service/c/config", strict);
    pg4.freeze();
    fixture.elect("pg2");
    // pg4 may have the only copy.
    fixture.assert_waits_for("pg2", "pg4");
    fixture.servers.standbys[2].thaw();

    let non_strict = r#"{"synchronous_mode":"quorum"}"#;
    fixture.etcd.put("/service/c/config", non_strict);
    let error = fixture.run_fence("pg2", 5).unwrap_err();
    assert!(
        timed_out(&error),
        "a commit may not have been replicated: {error}"
    );
    fixture.etcd.put("/service/c/config", strict);
    // The old primary is alive and still writing, but no standby streams from it.
    fixture.run_fence("pg2", 120).unwrap();
    let pg2 = &fixture.servers.standbys[0];
    let _ = pg2.sql("select pg_promote()");
    assert_eq!(pg2.sql("select count(*) from rows"), "100");
}

/// Patroni removes a voter whose connection breaks, without waiting for the others to catch up with it. After
/// a failover, the standbys' control files still name the previous timeline for minutes.
#[test]
#[ignore = "needs PostgreSQL"]
fn wal_that_only_a_non_voter_has_is_fetched_before_the_promotion() {
    let mut fixture = Fixture::start();
    fixture.servers.primary.stop(StopMode::Immediate);
    let [pg2, pg3, pg4] = &mut fixture.servers.standbys[..] else {
        unreachable!("three standbys were started")
    };
    let _ = pg2.sql("select pg_promote()");
    for standby in [&*pg3, &*pg4] {
        standby.follow(pg2);
        let _ = standby.sql("select pg_reload_conf()");
        pg2.wait_for(
            &format!(
                "select count(*) from pg_stat_replication where application_name = '{}'",
                standby.name
            ),
            "1",
        );
    }
    pg2.set_setting("synchronous_standby_names", "ANY 1 (pg3,pg4)");
    let _ = pg2.sql("create table rows (n int)");
    pg4.wait_for("select count(*) from pg_class where relname = 'rows'", "1");
    pg4.set_setting("primary_conninfo", "");
    pg4.wait_for("select count(*) from pg_stat_wal_receiver", "0");
    let _ = pg2.sql("insert into rows select generate_series(1, 100)");
    pg2.stop(StopMode::Immediate);
    pg3.wait_for("select count(*) from pg_stat_wal_receiver", "0");
    assert_eq!(pg3.sql("select timeline_id from pg_control_checkpoint()"), "1");

    let one_vote = r#"{"leader":"pg2","quorum":0,"sync_standby":"pg4"}"#;
    fixture.etcd.put("/service/c/sync", one_vote);
    fixture.elect("pg4");
    fixture.run_fence("pg4", 120).unwrap();
    let pg4 = &fixture.servers.standbys[2];
    let _ = pg4.sql("select pg_promote()");
    assert_eq!(pg4.sql("select count(*) from rows"), "100");
}

/// A long-running reporting query that holds its own snapshot.
struct ReportQuery(Child);

impl ReportQuery {
    fn start(server: &Server, name: &str) -> Self {
        let report = Command::new(binary_path("psql"))
            .args(["-X", "-h", "127.0.0.1", "-p", &server.port.to_string()])
            .args(["-U", "reporter", "-d", "postgres", "-c"])
            .arg("begin isolation level repeatable read; select count(*) from rows; select pg_sleep(3600)")
            .env("PGPASSWORD", "report")
            .env("PGAPPNAME", name)
            .spawn()
            .unwrap();
        server.wait_for(&count_running_sql(name), "1");
        Self(report)
    }
}

impl Drop for ReportQuery {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn count_running_sql(name: &str) -> String {
    format!(
        "select count(*) from pg_stat_activity where wait_event = 'PgSleep' and application_name = '{name}'"
    )
}

/// The candidate must replay all its WAL before promotion, and another standby must do so before it can
/// follow. This test needs both.
#[test]
#[ignore = "needs PostgreSQL"]
fn blocking_reports_are_terminated_and_other_reports_keep_running() {
    let mut fixture = Fixture::start();
    let primary = &fixture.servers.primary;
    let _ = primary.sql("create role reporter login password 'report'");
    let _ = primary
        .sql("create table rows as select generate_series(1, 100) n; grant select on rows to reporter");
    let [candidate, voter, unblocked] = &fixture.servers.standbys[..] else {
        unreachable!("three standbys were started")
    };
    let mut reports = Vec::new();
    for standby in [candidate, voter, unblocked] {
        standby.wait_for("select count(*) from pg_class where relname = 'rows'", "1");
        standby.set_setting("max_standby_streaming_delay", "-1");
    }
    for standby in [candidate, voter] {
        reports.push(ReportQuery::start(standby, "old"));
    }
    // Keep the last row, so that vacuum does not truncate the table, which would take a lock.
    let _ = primary.sql("delete from rows where n < 100");
    let _ = primary.sql("vacuum rows");
    for standby in [candidate, voter] {
        let conflict = "select wait_event from pg_stat_activity where backend_type = 'startup'";
        standby.wait_for(conflict, "RecoveryConflictSnapshot");
    }
    unblocked.wait_for("select count(*) from rows", "1");
    // These queries start after the delete, so no WAL record conflicts with them.
    for standby in [voter, unblocked] {
        reports.push(ReportQuery::start(standby, "new"));
    }

    fixture.servers.primary.stop(StopMode::Immediate);
    fixture.elect("pg2");
    fixture.run_fence("pg2", 120).unwrap();
    let [candidate, voter, unblocked] = &fixture.servers.standbys[..] else {
        unreachable!("three standbys were started")
    };
    for standby in [candidate, voter] {
        assert_eq!(standby.sql(&count_running_sql("old")), "0", "{}", standby.name);
    }
    for standby in [voter, unblocked] {
        assert_eq!(standby.sql(&count_running_sql("new")), "1", "{}", standby.name);
    }
    let _ = candidate.sql("select pg_promote()");
    assert_eq!(candidate.sql("select count(*) from rows"), "1");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_candidate_without_the_leader_key_is_refused_immediately() {
    let fixture = Fixture::start();
    fixture.elect("pg3");
    let error = fixture.run_fence("pg2", 120).unwrap_err();
    assert!(matches!(error, SentinelError::Superseded { .. }), "{error}");
}
