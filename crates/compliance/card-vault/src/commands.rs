//! `shanraq cards`: arguments and output. No command takes or prints a card number.

use crate::config::Config;
use crate::database::{self, Pool};
use crate::vault::{Operation, Vault, is_token};
use crate::{api_keys, audit, http};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use metrics::Collector;
use runtime::tasks::TaskRunner;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_postgres::Client;

/// Run the card vault, which exchanges card numbers for tokens.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create the vault's tables and its key file. Only checks them if they exist.
    Init(ConfigArgs),
    /// Serve the vault's REST API until SIGTERM or SIGINT.
    Serve(ConfigArgs),
    /// Create, list and revoke the vault's API keys.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Print the vault's audit log, oldest row first.
    Audit {
        #[command(flatten)]
        args: ConfigArgs,
        /// Print only the rows after this id.
        #[arg(long, value_name = "ID", default_value_t = 0)]
        after: i64,
        /// Print only the rows of this token.
        #[arg(long)]
        token: Option<String>,
    },
}

/// The subcommands of `shanraq cards key`.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Create an API key and print it. It cannot be shown again.
    Create {
        #[command(flatten)]
        args: ConfigArgs,
        /// Who or what uses the key.
        #[arg(long)]
        name: String,
        /// What the key may do. Can be repeated.
        #[arg(
            long = "permission",
            value_name = "PERMISSION",
            required = true,
            value_delimiter = ','
        )]
        permissions: Vec<Operation>,
    },
    /// List the API keys, including revoked ones.
    List(ConfigArgs),
    /// Revoke an API key. Every later request with it is refused.
    Revoke {
        #[command(flatten)]
        args: ConfigArgs,
        /// The key's id, as `shanraq cards key list` shows it.
        id: String,
    },
}

/// The options of every subcommand.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    /// The vault's configuration file (TOML).
    #[arg(long, env = "SHANRAQ_CARDS_CONFIG", value_name = "FILE")]
    config: PathBuf,
    /// Print one JSON object per line.
    #[arg(long)]
    json: bool,
}

impl ConfigArgs {
    async fn open(&self) -> Result<(Config, Client)> {
        let config = Config::read(&self.config)?;
        let client = database::open(&config.connect_options()?).await?;
        Ok((config, client))
    }

    fn print(&self, json: &Value, text: &str) {
        match self.json {
            true => println!("{json}"),
            false => println!("{text}"),
        }
    }

    /// Prints a JSON object as it is, or these of its fields separated by tabs.
    fn print_row(&self, row: &str, fields: &[&str]) -> Result<()> {
        let row: Value = serde_json::from_str(row)?;
        let cells = fields.iter().map(|field| match &row[field] {
            Value::Null => "-".to_owned(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        });
        self.print(&row, &cells.collect::<Vec<_>>().join("\t"));
        Ok(())
    }

    fn print_header(&self, fields: &[&str]) {
        if !self.json {
            println!("{}", fields.join("\t"));
        }
    }
}

/// Runs a command on a runtime of its own. `serve` returns after SIGTERM or SIGINT.
///
/// # Errors
/// The configuration is invalid, or the database or the key file cannot be used.
pub fn run(command: Command) -> Result<()> {
    key_providers::install();
    tokio::runtime::Runtime::new()?.block_on(async {
        match command {
            Command::Init(args) => initialize(&args).await,
            Command::Serve(args) => serve(&args).await,
            Command::Key(command) => manage_keys(command).await,
            Command::Audit { args, after, token } => print_audit_log(&args, after, token.as_deref()).await,
        }
    })
}

async fn initialize(args: &ConfigArgs) -> Result<()> {
    let config = Config::read(&args.config)?;
    let is_new = database::initialize(&config.connect_options()?, &config.key_file).await?;
    let key_file = config.key_file.display();
    let text = match is_new {
        true => format!("created the vault; back up {key_file}, because no card can be read without it"),
        false => format!("the vault exists, and {key_file} matches it"),
    };
    args.print(&json!({ "created": is_new }), &text);
    Ok(())
}

async fn serve(args: &ConfigArgs) -> Result<()> {
    let config = Config::read(&args.config)?;
    let (tls, options) = (config.load_tls()?, config.connect_options()?);
    runtime::log::start(&config.log, "cards")?;
    let keys = database::load_keys(&mut database::open(&options).await?, &config.key_file).await?;
    let vault = Vault::new(Pool::new(options), keys, config.detokenize_per_hour);
    let listener = TcpListener::bind(config.listen).await;
    let listener = listener.with_context(|| format!("listen: cannot bind {}", config.listen))?;
    let (address, stop) = (listener.local_addr()?, runtime::signals::stop_signal()?);
    tls.start_reloading()?;
    let mut tasks = TaskRunner::default();
    let probe = key_probe::start(config.key_file.clone(), None, &mut tasks)?;
    let collectors: Vec<Arc<dyn Collector>> = vec![probe, tasks.statuses()];
    tracing::info!(%address, tls = tls.serves_tls(), "the card vault is ready");
    args.print(&json!({ "address": address }), &format!("listening on {address}"));
    http::serve(vault, collectors, listener, tls.api_listener(), stop).await;
    Ok(())
}

async fn manage_keys(command: KeyCommand) -> Result<()> {
    match command {
        KeyCommand::Create {
            args,
            name,
            permissions,
        } => {
            let (config, mut client) = args.open().await?;
            let keys = database::load_keys(&mut client, &config.key_file).await?;
            let (id, key) = api_keys::create(&mut client, &keys, &name, &permissions).await?;
            args.print(&json!({ "id": id, "key": key }), &key);
        }
        KeyCommand::List(args) => {
            let rows = api_keys::list(&args.open().await?.1).await?;
            let fields = ["id", "name", "permissions", "created_at", "revoked_at"];
            args.print_header(&fields);
            rows.iter().try_for_each(|row| args.print_row(row, &fields))?;
        }
        KeyCommand::Revoke { args, id } => {
            api_keys::revoke(&mut args.open().await?.1, &id).await?;
            args.print(&json!({ "revoked": id }), &format!("revoked {id}"));
        }
    }
    Ok(())
}

async fn print_audit_log(args: &ConfigArgs, mut after: i64, token: Option<&str>) -> Result<()> {
    ensure!(
        token.is_none_or(is_token),
        "--token: must be `tok_`, 24 letters and 4 digits"
    );
    let (_, client) = args.open().await?;
    let fields = [
        "id", "at", "action", "outcome", "api_key", "source", "token", "reason",
    ];
    args.print_header(&fields);
    loop {
        let rows = audit::page(&client, after, token).await?;
        rows.iter()
            .try_for_each(|(_, row)| args.print_row(row, &fields))?;
        let Some((last, _)) = rows.last() else {
            return Ok(());
        };
        after = *last;
    }
}
