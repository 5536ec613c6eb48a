//! Renders pgBackRest's configuration and the PostgreSQL settings that it needs.

use super::HEADER;
use crate::pgbackrest::{PgBackRest, Repository};
use crate::{Host, Topology};
use std::fmt::Write;

/// The configuration file. pgBackRest also reads `conf.d` next to it, where the operator places the secrets.
pub const FILE: &str = "pgbackrest/pgbackrest.conf";

/// The script for point-in-time recovery of a host's server.
pub const RESTORE_SCRIPT_FILE: &str = "pgbackrest/restore.sh";

const PROGRAM: &str = "/usr/bin/pgbackrest";

pub fn config(topology: &Topology, host: &Host, backup: &PgBackRest) -> String {
    let directories = &host.directories;
    format!(
        "# {HEADER}
# The repository's pass phrase and the store's credentials are in conf.d, beside this file.
[global]
{repository}repo1-cipher-type=aes-256-cbc
repo1-retention-full={kept}
compress-type=lz4
start-fast=y
lock-path={lock}
log-level-console=warn
log-level-file=off

[{stanza}]
pg1-path={data}
pg1-port={port}
pg1-socket-path={socket}
",
        repository = repository_settings(backup),
        kept = backup.full_backups,
        lock = directories.run.join("pgbackrest").display(),
        stanza = topology.name,
        data = directories.postgres().display(),
        port = topology.ports.postgres,
        socket = directories.run.display(),
    )
}

/// The recovery script. It completes recovery before Patroni starts, because Patroni would mistake the server
/// for a standby and end recovery.
pub fn restore_script(topology: &Topology, host: &Host) -> String {
    let programs = &topology.programs.postgres_directory;
    format!(
        "#!/bin/sh
# {HEADER}
# Puts this host's PostgreSQL back to a moment, such as '2026-01-31 14:03:07+00'. For user postgres, while Patroni is stopped.
# After the moment a timeline may be named: by itself it is the newest, which an earlier restore may have begun.
set -eu
{program} --delta --link-all --type=time --target=\"$1\" --target-timeline=\"${{2:-latest}}\" --target-action=promote restore
# Another host's addresses may have come back with it.
server() {{ {ctl} --pgdata={data} --wait --timeout=86400 --silent --options='-c listen_addresses=' \"$1\"; }}
server start
is_recovering() {{ {psql} -X -A -t -h {socket} -p {port} -d postgres -c 'select pg_is_in_recovery()'; }}
while [ \"$(is_recovering)\" = t ]; do sleep 0.2; done
# A server that did not come to that moment has ended, and its log says why.
server stop
",
        program = base_command(topology, host),
        ctl = programs.join("pg_ctl").display(),
        psql = programs.join("psql").display(),
        data = host.directories.postgres().display(),
        socket = host.directories.run.display(),
        port = topology.ports.postgres,
    )
}

/// The pgBackRest command, with its configuration path and stanza.
fn base_command(topology: &Topology, host: &Host) -> String {
    let directory = host.directories.config.join("pgbackrest");
    format!(
        "{PROGRAM} --config-path={} --stanza={}",
        directory.display(),
        topology.name
    )
}

fn repository_settings(backup: &PgBackRest) -> String {
    let (bucket, path) = match backup.repository() {
        Repository::Directory(path) => return format!("repo1-type=posix\nrepo1-path={path}\n"),
        Repository::Bucket { bucket, path } => (bucket, path),
    };
    let region = backup.region.as_deref().unwrap_or("us-east-1");
    let mut text =
        format!("repo1-type=s3\nrepo1-path={path}\nrepo1-s3-bucket={bucket}\nrepo1-s3-region={region}\n");
    let _ = match backup.endpoint_host_and_port() {
        // Few S3-compatible stores support virtual-hosted-style bucket URLs.
        Some((host, port)) => writeln!(
            text,
            "repo1-s3-endpoint={host}\nrepo1-storage-port={port}\nrepo1-s3-uri-style=path"
        ),
        None => writeln!(text, "repo1-s3-endpoint=s3.{region}.amazonaws.com"),
    };
    if let Some(ca_file) = &backup.ca_file {
        let _ = writeln!(text, "repo1-storage-ca-file={}", ca_file.display());
    }
    text
}

/// WAL archiving settings. A server archives while it is the primary, and a partial segment is archived after
/// at most a minute.
pub fn archiving_settings(topology: &Topology, host: &Host) -> Vec<(&'static str, String)> {
    if topology.pgbackrest.is_none() {
        return Vec::new();
    }
    vec![
        ("archive_mode", "on".to_owned()),
        (
            "archive_command",
            format!("{} archive-push %p", base_command(topology, host)),
        ),
        ("archive_timeout", "60s".to_owned()),
    ]
}
