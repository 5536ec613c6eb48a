//! Tests that `shanraq rewind` preserves the WAL that a former primary needs, which the new primary no longer
//! has and which `pg_rewind` removes.

use harness::postgres::{Options, Server, Servers, StopMode, binary_path};
use std::path::Path;
use std::thread;
use std::time::Duration;

/// The number of 1 MiB WAL segments to fill.
const SEGMENTS: u32 = 4;

/// Fills WAL segments, so that earlier ones can be recycled.
fn fill_wal(server: &Server, segments: u32) {
    for _ in 0..segments {
        let _ = server.sql("select pg_logical_emit_message(false, 'fill', ''), pg_switch_wal()");
    }
}

/// Runs a slow checkpoint, as under load, so that its redo point and its record are in different segments.
/// However fast they fill, there are fewer segments in between than any server retains.
fn slow_checkpoint(server: &Server) {
    let _ = server.sql("create table pages as select repeat('x', 4000) from generate_series(1, 60)");
    thread::scope(|scope| {
        let _ = scope.spawn(|| server.sql("select pg_backup_start('slow', fast => false)"));
        for _ in 0..8 * SEGMENTS {
            fill_wal(server, 1);
            thread::sleep(Duration::from_millis(50));
        }
    });
}

/// Runs `shanraq rewind` to completion with a shell line in place of `pg_rewind`. In that line, `"$0" "$@"`
/// runs the real one.
fn rewind(binary: &Path, old_primary: &Server, new_primary: &Server, line: &str) {
    let mut rewind = harness::binary::isolated(binary);
    rewind.args(["rewind", "--pg-rewind", "/bin/sh", "--", "-c", line]);
    rewind
        .arg(binary_path("pg_rewind"))
        .arg("-D")
        .arg(&old_primary.data_directory);
    rewind.args(["--source-server", &new_primary.connection_string()]);
    old_primary.run_as_owner(&mut rewind);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_former_primary_keeps_the_wal_from_the_last_common_checkpoints_redo_point() {
    let mut options = Options {
        standbys: 1,
        ..Options::default()
    };
    let no_other_checkpoint = ["checkpoint_timeout = 1h", "max_wal_size = 4GB"];
    options.settings.extend(no_other_checkpoint.map(str::to_owned));
    let mut servers = Servers::start(&options);
    servers.set_setting("synchronous_standby_names", "");
    let binary = servers.directory().join("shanraq");
    let Servers {
        primary: old_primary,
        standbys,
        ..
    } = &mut servers;
    let new_primary = &standbys[0];
    let _ = old_primary.sql("create table rows as select 1 as row");
    slow_checkpoint(old_primary);
    let segments =
        "select pg_walfile_name(redo_lsn), pg_walfile_name(checkpoint_lsn) from pg_control_checkpoint()";
    let segments = old_primary.sql(segments);
    let (redo_segment, checkpoint_segment) = segments.split_once('|').unwrap();
    assert!(redo_segment < checkpoint_segment, "{segments}");
    fill_wal(old_primary, SEGMENTS);
    let end_lsn = old_primary.sql("select pg_current_wal_flush_lsn()");
    new_primary.wait_for(&format!("select pg_last_wal_replay_lsn() >= '{end_lsn}'"), "t");

    // The timelines diverge. The new primary recycles the shared WAL, and keeps only its own for the former
    // primary.
    let _ = new_primary.sql("select pg_promote()");
    let _ = old_primary.sql("insert into rows values (2)");
    old_primary.stop(StopMode::Fast);
    new_primary.set_setting("wal_keep_size", "0");
    let _ = new_primary.sql("insert into rows values (3)");
    let _ = new_primary.sql("checkpoint");
    let _ = new_primary.sql("select pg_create_physical_replication_slot('waits', true)");
    fill_wal(new_primary, SEGMENTS);
    let _ = new_primary.sql("checkpoint");
    let segment_path = |server: &Server| server.data_directory.join("pg_wal").join(redo_segment);
    let has_segment = |server: &Server| segment_path(server).exists();
    assert!(
        has_segment(old_primary) && !has_segment(new_primary),
        "{redo_segment} must exist only on the old primary"
    );

    // A recycled segment that the new primary has preallocated for later.
    let preallocated_segment = new_primary.sql(
        "select max(name) from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$' and name > pg_walfile_name(pg_current_wal_insert_lsn())",
    );
    assert!(!preallocated_segment.is_empty(), "the new primary recycles WAL");

    // Copy the binary, because the servers' user may be unable to reach the build directory.
    std::fs::copy(harness::binary::path(), &binary).unwrap();
    // Patroni sends SIGTERM when it stops, and removes the data directory if the rewind fails. So the rewind
    // must not fail while it waits for the new primary,
    new_primary.freeze();
    rewind(
        &binary,
        old_primary,
        new_primary,
        r#"kill $PPID; exec "$0" "$@" >&2"#,
    );
    new_primary.thaw();
    // nor after it has changed files. The WAL must be in place before `pg_rewind` exits, because its final
    // flush may outlast Patroni's wait.
    let kept_path = segment_path(old_primary);
    let wait_for_segment = format!(
        "for _ in $(seq 600); do test -e {} && exit; sleep 0.1; done; exit 1",
        kept_path.display()
    );
    rewind(
        &binary,
        old_primary,
        new_primary,
        &format!(r#""$0" "$@" && kill $PPID && {{ {wait_for_segment}; }}"#),
    );

    assert!(has_segment(old_primary), "{redo_segment} is kept");
    assert!(
        !old_primary
            .data_directory
            .join("pg_wal")
            .join(&preallocated_segment)
            .exists(),
        "{preallocated_segment} is empty and is not copied"
    );
    old_primary.follow(new_primary);
    old_primary.start();
    old_primary.wait_for("select string_agg(row::text, ' ' order by row) from rows", "1 3");
    new_primary.wait_for("select state from pg_stat_replication", "streaming");

    // If there is nothing to rewind, nothing is removed.
    old_primary.stop(StopMode::Fast);
    rewind(&binary, old_primary, new_primary, r#"exec "$0" "$@""#);
}
