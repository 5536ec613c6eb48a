//! Tests long-running report queries on a standby, with the settings that a cluster's servers get.

use harness::postgres::{Options, SUPERUSER, Servers, binary_path};
use std::io::Write as _;
use std::process::{Command, Stdio};
use topology::{Machine, server_settings};

use crate::support;

/// The settings that decide whether a query survives when the primary vacuums rows that it reads.
const FEEDBACK_SETTINGS: [&str; 2] = ["hot_standby_feedback", "wal_receiver_status_interval"];

#[test]
#[ignore = "needs PostgreSQL"]
fn report_on_a_standby_survives_vacuum_on_the_primary() {
    let topology = support::three_hosts();
    let machine = Machine {
        memory_bytes: 4 << 30,
        disk_bytes: 64 << 30,
    };
    let rendered = server_settings(&topology, &topology.hosts[0], machine);
    let mut options = Options {
        standbys: 1,
        ..Options::default()
    };
    let feedback = rendered
        .iter()
        .filter(|(name, _)| FEEDBACK_SETTINGS.contains(name));
    options
        .settings
        .extend(feedback.map(|(name, value)| format!("{name} = '{value}'")));
    // Cancel a conflicting query at once, instead of after 30 s.
    options.settings.push("max_standby_streaming_delay = 0".into());
    let servers = Servers::start(&options);
    let (primary, standby) = (&servers.primary, &servers.standbys[0]);
    let _ = primary.sql("create table rows as select generate_series(1, 100) n");
    standby.wait_for("select count(*) from pg_class where relname = 'rows'", "1");
    primary.wait_for("select backend_xmin is not null from pg_stat_replication", "t");

    let mut report = Command::new(binary_path("psql"))
        .args([
            "-X",
            "-A",
            "-t",
            "-q",
            "-h",
            "127.0.0.1",
            "-p",
            &standby.port.to_string(),
        ])
        .args(["-U", SUPERUSER, "-d", "postgres"])
        .env(
            "PGPASSWORD",
            std::fs::read_to_string(servers.password_file()).unwrap().trim(),
        )
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = report.stdin.take().unwrap();
    let count_sql = "select count(*) from rows;";
    writeln!(input, "begin isolation level repeatable read; {count_sql}").unwrap();
    standby.wait_for(
        "select count(*) from pg_stat_activity where state = 'idle in transaction'",
        "1",
    );

    let _ = primary.sql("delete from rows where n > 1");
    let _ = primary.sql("vacuum rows");
    let position = primary.sql("select pg_current_wal_flush_lsn()");
    standby.wait_for(&format!("select pg_last_wal_replay_lsn() >= '{position}'"), "t");
    assert_eq!(standby.sql(count_sql), "1");
    writeln!(input, "{count_sql}").unwrap();
    drop(input);
    let output = report.wait_with_output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "100\n100\n");
}
