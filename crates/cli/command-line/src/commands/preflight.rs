//! `shanraq cluster preflight` and `shanraq node journal preflight`: check a PostgreSQL that the operator runs.

use anyhow::{Context, Result, bail, ensure};
use backup::restore_target::{DurabilityArgs, JournalLocation};
use clap::{Args, ValueEnum};
use connect::postgres::{self, ConnectOptions, TargetSession};
use journal_postgres::Login;
use rollout::ExternalDatabases;
use runtime::tls_config::TlsArgs;
use std::path::PathBuf;
use topology::{Secrets, Topology};

/// The limits of the login, the database and the server. A negative one is unlimited.
const CONNECTION_LIMITS_SQL: &str = "select rolconnlimit, datconnlimit, current_setting('max_connections')::int \
    - current_setting('superuser_reserved_connections')::int - coalesce(current_setting('reserved_connections', true)::int, 0) \
    from pg_roles, pg_database where rolname = session_user and datname = current_database()";

/// Check the server, databases and logins of `[postgres.external]`.
#[derive(Debug, Args)]
pub struct ClusterPreflightArgs {
    /// The topology file, with `secrets` next to it.
    #[arg(long, default_value = "cluster.toml")]
    topology: PathBuf,
    /// If the check passes, create or migrate the schemas.
    #[arg(long)]
    migrate: bool,
}

/// Check that a server and a login are fit for a journal. Changes nothing.
#[derive(Debug, Args)]
pub struct JournalPreflightArgs {
    /// `postgresql://user@host:port/database`.
    #[arg(long)]
    url: String,
    /// A file with that user's password on its first line.
    #[arg(long)]
    password_file: Option<PathBuf>,
    /// What the login is used for.
    #[arg(long, value_enum, default_value = "writer")]
    login: LoginChoice,
    #[command(flatten)]
    durability: DurabilityArgs,
    /// The connections that the login must allow.
    #[arg(long, hide = true, default_value_t = 0)]
    login_connections: i32,
    /// The connections that the database must allow.
    #[arg(long, hide = true, default_value_t = 0)]
    database_connections: i32,
    /// The connections that the server must allow.
    #[arg(long, hide = true, default_value_t = 0)]
    server_connections: i32,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum LoginChoice {
    Owner,
    Writer,
    Projector,
}

pub fn run_for_cluster(args: &ClusterPreflightArgs) -> Result<()> {
    let topology = Topology::read(&args.topology)?;
    let secrets_dir = Secrets::directory_for(&args.topology);
    let databases =
        ExternalDatabases::of(&topology, &secrets_dir).context("--topology: has no [postgres.external]")?;
    databases.preflight()?;
    println!("the preflight check passed");
    if args.migrate {
        databases.migrate()?.lines().for_each(|line| println!("{line}"));
    }
    Ok(())
}

pub fn run_for_journal(args: &JournalPreflightArgs, tls: &TlsArgs) -> Result<()> {
    let location = args
        .durability
        .parse_location(&args.url, args.password_file.as_deref())?;
    let JournalLocation::Postgres(mut options) = location else {
        bail!("--url: must start with postgresql://");
    };
    options.connect = tls.apply_to(options.connect.clone())?;
    let login = match args.login {
        LoginChoice::Owner => Login::Owner,
        LoginChoice::Writer => Login::Writer,
        LoginChoice::Projector => Login::Projector,
    };
    let mut problems = journal_postgres::preflight(&options, login)?;
    problems.extend(server::build_runtime()?.block_on(connection_problems(&options.connect, args))?);
    ensure!(
        problems.is_empty(),
        "{}: {}",
        options.connect.target(),
        problems.join("; ")
    );
    println!("the preflight check passed");
    Ok(())
}

async fn connection_problems(options: &ConnectOptions, args: &JournalPreflightArgs) -> Result<Vec<String>> {
    let needs = [
        ("the role's CONNECTION LIMIT", args.login_connections),
        ("the database's CONNECTION LIMIT", args.database_connections),
        (
            "max_connections without the reserved ones",
            args.server_connections,
        ),
    ];
    let timeout = options.connect_timeout();
    let mut failure = anyhow::anyhow!("no host is configured");
    for host in &options.hosts {
        let (client, connection) = match postgres::open(options, host, timeout, TargetSession::Writable).await
        {
            Ok(session) => session,
            Err(error) => {
                failure = error.into();
                continue;
            }
        };
        tokio::spawn(connection);
        let row = tokio::time::timeout(timeout, client.query_one(CONNECTION_LIMITS_SQL, &[])).await??;
        let mut problems = Vec::new();
        for (column, (name, needed)) in needs.into_iter().enumerate() {
            let limit: i32 = row.try_get(column)?;
            if (0..needed).contains(&limit) {
                problems.push(format!("{name} is {limit}, but must be at least {needed}"));
            }
        }
        return Ok(problems);
    }
    Err(failure.context("cannot read the connection limits"))
}
