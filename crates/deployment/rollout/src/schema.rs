//! The command lines that set passwords and migrate schemas on a PostgreSQL primary.

use std::net::SocketAddr;
use std::path::Path;
use topology::{Host, OPERATOR_CERT_DIR, TlsMode, Topology};

/// A part of the database setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetupKind {
    /// The passwords of the roles that log in to the ledger's database.
    Passwords,
    /// The journal's schema, which nodes need.
    Journal,
    /// The projection's schema, in the same database.
    Projection,
}

impl SetupKind {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Passwords => "passwords",
            Self::Journal => "journal",
            Self::Projection => "projection",
        }
    }
}

/// The `psql` command for a host's PostgreSQL, which stops at the first error. User `postgres` on that host
/// needs no password.
pub fn psql(topology: &Topology, host: &Host) -> Vec<String> {
    let program = topology.programs.postgres_directory.join("psql");
    let mut args = vec![program.display().to_string()];
    args.extend(
        [
            "-XqAt",
            "--set=ON_ERROR_STOP=1",
            "--username=postgres",
            "--dbname=postgres",
        ]
        .map(str::to_owned),
    );
    args.push(format!("--host={}", host.directories.run.display()));
    args.push(format!("--port={}", topology.ports.postgres));
    args
}

/// The `shanraq` arguments that migrate a schema on the primary.
pub fn migration_args(
    topology: &Topology,
    primary: &Host,
    secrets_dir: &Path,
    kind: SetupKind,
) -> Vec<String> {
    let server = socket_address(primary, topology.ports.postgres);
    let mut arguments = vec![
        "node".to_owned(),
        kind.as_str().to_owned(),
        "migrate".to_owned(),
        "--url".to_owned(),
        format!("postgresql://shanraq_owner@{server}/{}", topology.database_name()),
        "--password-file".to_owned(),
        secrets_dir.join("owner").to_string_lossy().into_owned(),
    ];
    if topology.tls != Some(TlsMode::Off) {
        let authorities = secrets_dir.join(OPERATOR_CERT_DIR).join("authorities.pem");
        arguments.extend(["--ca-file".to_owned(), authorities.to_string_lossy().into_owned()]);
    }
    arguments
}

/// The `shanraq` arguments with which the user `postgres` on the primary creates and migrates the database of an added
/// shard in the shared layout.
pub fn shard_migration_args(shard: &Topology, primary: &Host, kind: SetupKind) -> Vec<String> {
    vec![
        "node".to_owned(),
        kind.as_str().to_owned(),
        "migrate".to_owned(),
        format!("--socket={}", primary.directories.run.display()),
        format!("--port={}", shard.ports.postgres),
        format!("--shard={}", shard.own_shard()),
    ]
}

/// The socket address of a port on a host of a local cluster.
pub fn socket_address(host: &Host, port: u16) -> SocketAddr {
    let ip = host
        .address
        .ip()
        .expect("`LocalCluster::open` checked that hosts have IP addresses");
    SocketAddr::new(ip, port)
}
