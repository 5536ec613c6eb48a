//! `shanraq node journal`: migrates and maintains the journal's PostgreSQL database.

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use journal_postgres::{ConnectOptions, Maintainer, MaintenanceReport, SCHEMA_VERSION, connect_options};
use runtime::log_config::LogFormat;
use runtime::tls_config::TlsArgs;
use serde_json::json;
use server::config::Config;
use server::maintenance;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Manage a journal in PostgreSQL, or accept the loss of its last blocks.
#[derive(Debug, Args)]
pub struct JournalArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    tls: TlsArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Continue on a journal that has lost its last blocks, in a data directory or in PostgreSQL.
    ///
    /// A node refuses to lead on such a journal. Stop all nodes first. The restrictions that the archive holds stay in force,
    /// as after a restore. If the archive holds all lost blocks, `shanraq backup restore` loses nothing.
    AcceptLoss(super::journal_loss::AcceptLossArgs),
    Preflight(super::preflight::JournalPreflightArgs),
    /// Migrate the database schema to this binary's version. Does nothing if it is up to date.
    Migrate {
        /// `postgresql://user@host:port/database` for a user who may create roles and schemas.
        #[arg(long, conflicts_with = "config")]
        url: Option<String>,
        /// A file with that user's password on its first line.
        #[arg(long, requires = "url")]
        password_file: Option<PathBuf>,
        /// Connect through the Unix socket in this directory as `postgres`, without a password, instead of
        /// --url.
        #[arg(long, conflicts_with_all = ["url", "config"])]
        socket: Option<String>,
        /// The socket's port.
        #[arg(long, default_value_t = 5432)]
        port: u16,
        /// With --socket: use this shard's database in the shared layout, and create it if it is missing.
        #[arg(long, requires = "socket", conflicts_with_all = ["url", "config"])]
        shard: Option<u8>,
        /// Use the server and user from `[journal.postgres]` in this configuration file, instead of --url.
        #[arg(long, required_unless_present_any = ["url", "socket"])]
        config: Option<PathBuf>,
        /// The number of blocks in each partition. Only for a new schema. Default: 1,000,000.
        #[arg(long, value_name = "BLOCKS", value_parser = clap::value_parser!(u64).range(2..=1_000_000_000))]
        partition_heights: Option<u64>,
    },
    /// Create upcoming partitions, freeze full ones and report the transaction id age.
    ///
    /// Does nothing on a standby, so it can run next to every server. Exits with 2 if the transaction id age
    /// has reached twice the server's `autovacuum_freeze_max_age`, which means that something is blocking
    /// vacuum.
    Maintain {
        /// `postgresql://user@host:port/database` for a member of `shanraq_owner`.
        #[arg(long, conflicts_with = "socket")]
        url: Option<String>,
        /// A file with that user's password on its first line.
        #[arg(long, requires = "url")]
        password_file: Option<PathBuf>,
        /// Connect through the Unix socket in this directory as `postgres`, without a password, instead of
        /// --url.
        #[arg(long, required_unless_present = "url")]
        socket: Option<String>,
        /// The socket's port.
        #[arg(long, default_value_t = 5432)]
        port: u16,
        /// If the ledger is still unused, first preallocate WAL segments, so that no commit waits for a new
        /// one.
        #[arg(long, requires = "every")]
        preallocate_wal: bool,
        /// Let nodes with `archive.prune_after` drop partitions, but none with a block younger than this, such as 90d.
        #[arg(long, value_name = "AGE", value_parser = parse_age)]
        allow_pruning_after: Option<Duration>,
        /// Keep running, with this many seconds between runs.
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
        every: Option<u64>,
        /// The number of shards in the shared layout. Maintains all their databases, and creates the missing ones.
        #[arg(long, requires = "every", value_parser = clap::value_parser!(u8).range(1..))]
        shards: Option<u8>,
        /// Print the result as one JSON object.
        #[arg(long)]
        json: bool,
        /// Log format when running with `--every`.
        #[arg(long, value_enum, default_value = "text", requires = "every")]
        log_format: LogFormat,
        /// Let this user's node watch and stop the server, through `postmaster.sock` next to PostgreSQL's socket.
        #[arg(long, requires_all = ["every", "socket", "data_directory"])]
        node_user: Option<String>,
        /// With --node-user: the server's data directory.
        #[arg(long, requires = "node_user")]
        data_directory: Option<PathBuf>,
    },
}

/// Runs the command. Returns false if the transaction id age is too high.
pub fn run(args: &JournalArgs) -> Result<bool> {
    match &args.action {
        Action::AcceptLoss(loss) => super::journal_loss::run(loss).map(|()| true),
        Action::Preflight(preflight) => {
            super::preflight::run_for_journal(preflight, &args.tls).map(|()| true)
        }
        Action::Migrate {
            url,
            password_file,
            socket,
            port,
            shard,
            config,
            partition_heights,
        } => {
            let connect = match (url, socket) {
                (Some(url), _) => args.connect_options(url, password_file.as_deref())?,
                (None, Some(socket)) => ConnectOptions::new(socket, *port, "postgres"),
                (None, None) => connect_options_from_config(config.as_deref())?,
            };
            let connect = maintenance::ensure_database(&connect, shard.unwrap_or(0))?;
            migrate(&connect, partition_heights.and_then(NonZeroU64::new)).map(|()| true)
        }
        Action::Maintain {
            url,
            password_file,
            socket,
            port,
            preallocate_wal,
            allow_pruning_after,
            every,
            shards,
            json,
            log_format,
            node_user,
            data_directory,
        } => {
            let postmaster = match (node_user, data_directory, socket) {
                (Some(user), Some(data_directory), Some(socket)) => Some(maintenance::PostmasterAccess {
                    socket: Path::new(socket).join(topology::POSTMASTER_SOCKET),
                    data_directory: data_directory.clone(),
                    node_uid: topology::host::lookup_user(user).context("--node-user")?.id,
                }),
                _ => None,
            };
            let connect = match url {
                Some(url) => args.connect_options(url, password_file.as_deref())?,
                None => {
                    let socket = socket.as_deref().context("--url or --socket is required")?;
                    ConnectOptions::new(socket, *port, "postgres")
                }
            };
            match every {
                Some(seconds) => maintenance::run(
                    &connect,
                    shards.unwrap_or(1),
                    Duration::from_secs(*seconds),
                    *preallocate_wal,
                    *allow_pruning_after,
                    *log_format,
                    postmaster,
                )
                .map(|never| match never {}),
                None => {
                    let mut maintainer = Maintainer::open(&connect)?;
                    if let Some(age) = allow_pruning_after {
                        maintainer.allow_pruning(*age)?;
                    }
                    let shard = maintainer.longest_shard()?;
                    let report = maintainer.maintain(shard)?;
                    print_report(report.as_ref(), *json);
                    Ok(report.is_none_or(|report| !report.is_xid_age_high()))
                }
            }
        }
    }
}

impl JournalArgs {
    fn connect_options(&self, url: &str, password_file: Option<&Path>) -> Result<ConnectOptions> {
        self.tls.apply_to(connect_options(url, password_file)?)
    }
}

fn connect_options_from_config(path: Option<&Path>) -> Result<ConnectOptions> {
    let path = path.context("--url or --config is required")?;
    let postgres = Config::read(path)?.journal.postgres;
    let postgres = postgres.with_context(|| format!("{}: has no [journal.postgres]", path.display()))?;
    Ok(postgres.options()?.connect)
}

fn parse_age(text: &str) -> Result<Duration, String> {
    topology::Interval::try_from(text.to_owned()).map(|age| Duration::from_secs(age.0))
}

fn migrate(connect: &ConnectOptions, partition_heights: Option<NonZeroU64>) -> Result<()> {
    let previous_version = journal_postgres::migrate(connect, partition_heights)?;
    match previous_version {
        SCHEMA_VERSION => println!("the schema is already at version {previous_version}"),
        previous_version => {
            println!("migrated the schema from version {previous_version} to {SCHEMA_VERSION}")
        }
    }
    Ok(())
}

fn print_report(report: Option<&MaintenanceReport>, json: bool) {
    let Some(report) = report else {
        return match json {
            true => println!("{}", json!({ "standby": true })),
            false => println!("this server is a standby: there is nothing to do"),
        };
    };
    let (partitions_until, frozen, xid_age) = (
        report.partitions_until.0,
        report.frozen_partitions,
        report.xid_age,
    );
    match json {
        true => println!(
            "{}",
            json!({
                "standby": false,
                "partitions_until": partitions_until.to_string(),
                "frozen": frozen,
                "xid_age": xid_age,
                "xid_age_high": report.xid_age_warning_threshold,
            })
        ),
        false => println!(
            "partitions exist up to height {partitions_until}; {frozen} frozen in this run; transaction id age {xid_age}"
        ),
    }
}
