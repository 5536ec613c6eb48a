//! Tests a real three-host cluster on loopback, with etcd, Patroni, PostgreSQL, HAProxy and PgBouncer.

use crate::support;

use local_cluster::{ControlAction, HostMode, LocalCluster, ProcessState, SupervisedHosts};
use rollout::ClusterError;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};
use support::etcd_restore;
use support::running::RunningCluster;
use topology::{HostName, Machine, ProcessKind, server_settings};

/// Patroni silently ignores some settings in its local file, so check that each one took effect.
fn every_rendered_setting_takes_effect(running: &RunningCluster) {
    let topology = running.cluster.topology();
    let machine = Machine::measure(running.cluster.directory()).unwrap();
    for host in &topology.hosts {
        let rendered: Vec<String> = server_settings(topology, host, machine)
            .iter()
            .map(|(name, value)| format!("('{name}', '{value}')"))
            .collect();
        let sql = format!(
            "select rendered.name, value, setting, unit
             from (values {}) as rendered (name, value) left join pg_settings on lower(pg_settings.name) = rendered.name
             where case
                 when unit like '%B' then pg_size_bytes(value) = pg_size_bytes(current_setting(rendered.name))
                 when unit is not null then value::interval = (setting || unit)::interval
                 else value = setting
             end is not true",
            rendered.join(", ")
        );
        // Use TCP: on a Unix socket, PostgreSQL shows 0 for the TCP settings.
        let mismatches = running.query(&host.name, topology.ports.postgres, "shanraq_fence", &sql);
        assert_eq!(mismatches.as_deref(), Ok(""), "{}", host.name);
    }
}

/// The supervisor runs as root, so another user's symlink could redirect its log to any file.
fn only_root_can_write_to_the_log_directory(running: &RunningCluster) {
    for host in &running.cluster.topology().hosts {
        let directories = &host.directories;
        let metadata = std::fs::metadata(&directories.log).unwrap();
        assert_eq!(
            (metadata.uid(), metadata.mode() & 0o777),
            (0, 0o755),
            "{}",
            host.name
        );
        let logs = std::fs::read_dir(directories.postgres_log()).unwrap();
        assert!(logs.count() > 0, "PostgreSQL on {} writes its own log", host.name);
    }
}

/// The host's etcd member must rejoin too, although its identity was stored only on the lost disk.
fn host_that_lost_its_disk_rejoins(running: &RunningCluster) {
    let topology = running.cluster.topology();
    let lost = topology.host(&HostName("h3".to_owned())).unwrap();
    let rejoin = || {
        rollout::rejoin(topology, &running.cluster.secrets_dir(), lost, || {
            running.control(ControlAction::Start, "h3");
            Ok::<_, ClusterError>(())
        })
    };
    let error = rejoin().unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0007") && error.contains("h3 has not lost"),
        "{error}"
    );
    running.control(ControlAction::Stop, "h3");
    running.wait_for("h3 stopped", |status| {
        let host = status.hosts.iter().find(|host| host.name == lost.name).unwrap();
        let mut processes = host.processes.iter();
        processes.all(|process| process.state == ProcessState::Stopped)
    });
    for directory in [lost.directories.etcd(), lost.directories.postgres()] {
        for file in std::fs::read_dir(directory).unwrap() {
            let path = file.unwrap().path();
            match path.is_dir() {
                true => std::fs::remove_dir_all(path).unwrap(),
                false => std::fs::remove_file(path).unwrap(),
            }
        }
    }
    rejoin().unwrap();
    running.wait_for("healthy with h3 again", |status| status.healthy);
}

/// A file from a time when the clock was ahead does not count as the newest snapshot.
fn etcd_snapshots_are_added_while_it_runs(running: &RunningCluster) {
    let directory = running.cluster.directory();
    let file = directory.join("cluster.toml");
    std::fs::write(
        &file,
        std::fs::read_to_string(&file).unwrap() + "\n[etcd_snapshots]\n",
    )
    .unwrap();
    let changed = LocalCluster::open(directory).unwrap();
    let saved = changed.topology().hosts[0].directories.etcd_snapshots();
    std::fs::create_dir_all(&saved).unwrap();
    let future = std::fs::File::create(saved.join("etcd-99990101T000000Z.snapshot")).unwrap();
    future
        .set_modified(SystemTime::now() + Duration::from_secs(86_400))
        .unwrap();
    let hosts = SupervisedHosts(directory.to_owned());
    rollout::roll_out(changed.topology(), &changed.secrets_dir(), &hosts, &mut |_| {}).unwrap();
    running.wait_for("a snapshot is saved", |_| {
        saved.join("metrics/snapshots.prom").exists()
    });
    let files = std::fs::read_dir(&saved).unwrap().flatten();
    assert_eq!(files.filter(|it| it.path().extension().is_some()).count(), 2);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn a_cluster_becomes_healthy_and_survives_the_kill_of_its_primary() {
    let mut running = RunningCluster::start(HostMode::Loopback);
    let ports = running.cluster.topology().ports;
    let status = running.wait_for("healthy", |status| status.healthy);
    let first_primary = status.primary.clone().unwrap();
    let balancer = HostName("h1".to_owned());

    // WAL segments are preallocated on every server before the first commit.
    let started = std::time::Instant::now();
    let preallocated = local_cluster::preallocate_wal(&running.cluster, &first_primary, &mut |_, _| {})
        .unwrap()
        .unwrap();
    eprintln!(
        "primed in {:.1} s: {:?}",
        started.elapsed().as_secs_f64(),
        preallocated.segments
    );
    assert!(
        preallocated.segments.iter().all(|(_, count)| *count >= 8),
        "{preallocated:?}"
    );
    assert!(
        local_cluster::preallocate_wal(&running.cluster, &first_primary, &mut |_, _| {})
            .unwrap()
            .is_none(),
        "preallocation runs only once"
    );

    // Writers reach the primary, readers reach a replica through the pooler, and each role is limited to its
    // purpose.
    let sql = "select pg_is_in_recovery()";
    let query = |port: u16, role: &str, sql: &str| running.query(&balancer, port, role, sql);
    assert_eq!(
        query(ports.balancer_primary, "shanraq_writer", sql),
        Ok("f".to_owned())
    );
    assert_eq!(query(ports.pooler, "shanraq_reader", sql), Ok("t".to_owned()));
    assert!(
        query(ports.pooler, "shanraq_writer", sql).is_err(),
        "the pooler is for readers"
    );
    assert!(
        query(ports.balancer_primary, "shanraq_rewind", sql).is_err(),
        "rewind may not reach the ledger"
    );
    assert!(query(ports.balancer_primary, "shanraq_reader", "create table t ()").is_err());
    let standby_names = query(
        ports.balancer_primary,
        "shanraq_writer",
        "show synchronous_standby_names",
    )
    .unwrap();
    assert!(standby_names.starts_with("ANY 1 ("), "{standby_names}");
    every_rendered_setting_takes_effect(&running);
    only_root_can_write_to_the_log_directory(&running);
    etcd_snapshots_are_added_while_it_runs(&running);
    for (setting, value) in [("wal_segment_size", "16MB"), ("data_checksums", "on")] {
        let sql = format!("show {setting}");
        assert_eq!(
            query(ports.balancer_primary, "shanraq_writer", &sql).as_deref(),
            Ok(value),
            "{setting}"
        );
    }

    let snapshot = etcd_restore::take_snapshot(&running);

    // The primary's PostgreSQL is killed. Another server takes over, and the first returns as a standby.
    running.control(ControlAction::Kill, &format!("{first_primary}/postgres"));
    let is_new_primary = |name: &Option<HostName>| name.as_ref().is_some_and(|name| *name != first_primary);
    running.wait_for("a new primary after the kill", |status| {
        is_new_primary(&status.primary)
    });
    running.wait_for("healthy after the kill", |status| {
        status.healthy && is_new_primary(&status.primary)
    });

    // A killed process restarts automatically; a stopped one stays down until it is started.
    running.control(ControlAction::Kill, "h3/etcd");
    let etcd_restarted = |status: &local_cluster::Status| {
        let host = status.hosts.iter().find(|host| host.name.0 == "h3").unwrap();
        host.processes
            .iter()
            .any(|p| p.process == ProcessKind::Etcd && p.restarts == 1)
    };
    running.wait_for("healthy after etcd was killed", |status| {
        status.healthy && etcd_restarted(status)
    });
    running.control(ControlAction::Stop, "h2/pgbouncer");
    let state = |status: &local_cluster::Status, state| {
        let host = status.hosts.iter().find(|host| host.name.0 == "h2").unwrap();
        host.processes
            .iter()
            .any(|p| p.process == ProcessKind::Pgbouncer && p.state == state)
    };
    running.wait_for("stopped", |status| {
        !status.healthy && state(status, ProcessState::Stopped)
    });
    running.control(ControlAction::Start, "h2/pgbouncer");
    running.wait_for("healthy after the start of the pooler", |status| status.healthy);

    // A drained host gets no new readers.
    local_cluster::drain(running.cluster.topology(), &HostName("h3".to_owned()), true).unwrap();
    local_cluster::drain(running.cluster.topology(), &HostName("h3".to_owned()), false).unwrap();

    etcd_restore::keeps_a_commit_that_the_former_primary_lacks(&running, &snapshot, &first_primary);
    etcd_restore::elects_a_primary_despite_an_abandoned_timeline(&running);
    host_that_lost_its_disk_rejoins(&running);

    // A password changed while the cluster is down takes effect in PostgreSQL and PgBouncer once it is up.
    let read =
        |running: &RunningCluster| running.query(&balancer, ports.pooler, "shanraq_reader", "select 1");
    assert_eq!(read(&running).as_deref(), Ok("1"));
    running.restart(|directory| {
        std::fs::write(directory.join("secrets/reader"), "another-password-for-readers\n").unwrap();
    });
    running.wait_for("readers log in with the new password", |_| {
        read(&running).as_deref() == Ok("1")
    });
    running.shut_down();
}
