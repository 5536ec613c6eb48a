//! `shanraq node projection`: configures and runs the process that copies accounts and transfers into SQL tables.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use journal_postgres::connect_options;
use runtime::tls_config::TlsArgs;
use serde_json::json;
use server::projection_service::{self, ProjectionConfig};
use sql_projection::{ConnectOptions, Position, SCHEMA_VERSION};
use std::io::IsTerminal;
use std::num::NonZeroU64;
use std::path::PathBuf;

/// Project accounts and transfers from the journal into PostgreSQL tables.
#[derive(Debug, Args)]
pub struct ProjectionArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    tls: TlsArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Migrate the tables' schema to this binary's version. Does nothing if it is up to date.
    Migrate {
        /// `postgresql://user@host:port/database` for a user who may create roles and schemas.
        #[arg(long, required_unless_present = "socket")]
        url: Option<String>,
        /// A file with that user's password on its first line.
        #[arg(long, requires = "url")]
        password_file: Option<PathBuf>,
        /// Connect through the Unix socket in this directory as `postgres`, without a password, instead of
        /// --url.
        #[arg(long, conflicts_with = "url")]
        socket: Option<String>,
        /// The socket's port.
        #[arg(long, default_value_t = 5432)]
        port: u16,
        /// With --socket: use this shard's database in the shared layout, and create it if it is missing.
        #[arg(long, requires = "socket", conflicts_with_all = ["url"])]
        shard: Option<u8>,
        /// Time span of each transfer partition, in seconds. Only for a new schema. Default: 30 days.
        #[arg(long)]
        partition_s: Option<NonZeroU64>,
    },
    /// Keep the tables up to date until SIGTERM or SIGINT. With a data directory as the source, its node must
    /// be stopped, and the command exits once it has caught up.
    Run {
        /// Configuration file (TOML).
        #[arg(long)]
        config: PathBuf,
        /// Once running, print one JSON object with the metrics address on stdout.
        #[arg(long)]
        json: bool,
    },
    /// Empty the tables and refill them from the journal. Readers block at first, then see partial data until
    /// it finishes.
    Rebuild {
        /// Configuration file (TOML).
        #[arg(long)]
        config: PathBuf,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Show the tables' position and their lag behind the journal.
    Status {
        /// Configuration file (TOML).
        #[arg(long)]
        config: PathBuf,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
}

/// Runs the command. Returns false if the user declined the confirmation.
pub fn run(args: &ProjectionArgs) -> Result<bool> {
    match &args.action {
        Action::Migrate {
            url,
            password_file,
            socket,
            port,
            shard,
            partition_s,
        } => {
            let server = match (url, socket) {
                (Some(url), _) => args
                    .tls
                    .apply_to(connect_options(url, password_file.as_deref())?)?,
                (None, socket) => {
                    let socket = socket.as_deref().context("--url or --socket is required")?;
                    ConnectOptions::new(socket, *port, "postgres")
                }
            };
            let server = server::maintenance::ensure_database(&server, shard.unwrap_or(0))?;
            migrate(&server, *partition_s).map(|()| true)
        }
        Action::Run { config, json } => {
            projection_service::run(&ProjectionConfig::read(config)?, *json).map(|()| true)
        }
        Action::Rebuild { config, yes } => rebuild(&ProjectionConfig::read(config)?, *yes),
        Action::Status { config, json } => {
            print_status(&ProjectionConfig::read(config)?, *json).map(|()| true)
        }
    }
}

fn migrate(server: &ConnectOptions, partition_s: Option<NonZeroU64>) -> Result<()> {
    match sql_projection::migrate(server, partition_s)? {
        SCHEMA_VERSION => println!("the schema is already at version {SCHEMA_VERSION}"),
        old_version => println!("migrated the schema from version {old_version} to {SCHEMA_VERSION}"),
    }
    Ok(())
}

fn rebuild(config: &ProjectionConfig, yes: bool) -> Result<bool> {
    let target = config.target.options()?;
    let position = sql_projection::position(&target)?;
    let current_state = format_position(&position);
    if config.journal.postgres.is_some()
        && let Some(setting) = journal_postgres::unsafe_setting(&config.postgres_options_and_keys()?.0)?
    {
        eprintln!(
            "rows written now may exist on only one server until the ledger's writer corrects this setting: {setting}"
        );
    }
    if !yes {
        let location = format!("{} on {}", config.target.database, config.target.hosts.join(", "));
        eprint!("{location}: {current_state}. Empty the tables and rebuild them? [y/N] ");
        if !std::io::stdin().is_terminal() {
            eprintln!();
            bail!("cannot ask for confirmation without a terminal; use --yes");
        }
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer)?;
        if !answer.trim().eq_ignore_ascii_case("y") {
            return Ok(false);
        }
    }
    let style = ProgressStyle::with_template("projecting {bar:40} {human_pos}/{human_len} blocks {eta}")?;
    let bar = ProgressBar::new(0).with_style(style);
    sql_projection::rebuild(
        || config.open_source(),
        &target,
        &config.projector_options(),
        |height, head| {
            bar.set_length(head.0);
            bar.set_position(height.0);
        },
    )?;
    bar.finish_and_clear();
    println!(
        "rebuilt: {}",
        format_position(&sql_projection::position(&target)?)
    );
    Ok(true)
}

fn format_position(position: &Position) -> String {
    format!(
        "height {}, {} accounts, {} transfers",
        position.height, position.accounts, position.transfers
    )
}

fn print_status(config: &ProjectionConfig, json: bool) -> Result<()> {
    config.check_region()?;
    let position = sql_projection::position(&config.target.options()?)?;
    let mut source = config.open_source()?;
    let mut head = source.refresh()?.max(position.height);
    if !sql_projection::check_lineage(&mut *source, &position)? {
        eprintln!("the journal has not confirmed the tables' last block yet, so the lag may be wrong");
    }
    if head == position.height {
        let newest_blocks = source.newest_final_blocks(head)?;
        head = newest_blocks.last().map_or(head, |block| block.height);
    }
    let lag = head.0 - position.height.0;
    if json {
        let status = json!({
            "height": position.height.0.to_string(),
            "hash": storage::hex(&position.hash.0),
            "journal_height": head.0.to_string(),
            "lag_blocks": lag,
            "last_event_timestamp": position.timestamp.0.to_string(),
            "accounts": position.accounts,
            "transfers": position.transfers,
        });
        println!("{}", serde_json::to_string_pretty(&status)?);
    } else {
        println!("tables     {}", format_position(&position));
        println!("journal    height {head}");
        println!("lag        {lag} blocks");
    }
    Ok(())
}
