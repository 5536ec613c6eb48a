//! Applies the flags of `shanraq up` that configure the node and its ledgers.

use super::UpArgs;
use anyhow::{Context, Result, ensure};
use backup::data_directory::{absolute_path, has_entries};
use cli_client::admin_client::AdminClient;
use connect::Tls;
use runtime::log_config::LogConfig;
use serde_json::json;
use server::config::Config;
use server::parquet::ParquetConfig;
use std::net::SocketAddr;
use std::path::Path;

pub(super) fn configuration(args: &UpArgs) -> Result<Config> {
    let mut config = match &args.config {
        Some(file) => Config::read(file)?,
        None => Config {
            log: LogConfig {
                level: "warn".to_owned(),
                ..LogConfig::default()
            },
            ..Config::default()
        },
    };
    // With a journal elsewhere, an empty directory would not prove that the demo goes into a new ledger.
    ensure!(
        config.journal.postgres.is_none() && config.cluster.is_none() && config.shard.is_none(),
        "--config: `up` runs a standalone node with a local journal; use `shanraq serve`"
    );
    ensure!(
        !config.loaded_tls.serves_tls() && config.access.administrator.is_none(),
        "--config: `up` supports neither TLS nor access.administrator; use `shanraq serve`"
    );
    if let Some(directory) = &args.dir {
        config.node.directory.clone_from(directory);
    }
    match args.listen {
        Some(listen) => config.server.listen = listen,
        None if args.once => config.server.listen.set_port(0),
        None => {}
    }
    if let Some(directory) = &args.archive {
        add_archive(&mut config, &absolute_path(directory)).context("--archive")?;
    }
    if let Some(directory) = &args.parquet {
        ensure!(
            config.parquet.is_none(),
            "--parquet: the configuration file already has a [parquet] table"
        );
        config.parquet = Some(ParquetConfig::in_directory(directory));
    }
    args.key_store.apply_to(&mut config);
    config.check()?;
    if let Some(directory) = &args.parquet {
        prepare_directory(&config, directory).context("--parquet")?;
    }
    Ok(config)
}

fn add_archive(config: &mut Config, directory: &Path) -> Result<()> {
    ensure!(
        config.archive.is_none(),
        "the configuration file already has an archive"
    );
    ensure!(
        !directory.starts_with(absolute_path(&config.node.directory)),
        "must be outside the data directory"
    );
    prepare_directory(config, directory)?;
    let url = format!("file://{}", directory.display());
    config.archive = Some(serde_json::from_value(json!({ "url": url }))?);
    Ok(())
}

fn prepare_directory(config: &Config, directory: &Path) -> Result<()> {
    // For an existing ledger, a missing directory may be a disk that is not mounted.
    if !has_entries(&config.node.directory)? {
        std::fs::create_dir_all(directory)?;
    }
    ensure!(
        directory.is_dir(),
        "{} does not exist; create or mount it",
        directory.display()
    );
    Ok(())
}

pub(super) fn parse_currency(code: &str) -> Result<payments::IsoCurrency, String> {
    payments::iso_currency(&code.to_uppercase())
        .ok_or_else(|| "must be an ISO 4217 code, such as EUR".to_owned())
}

/// Describes one ledger for each currency, under its ISO 4217 number.
pub(super) fn describe_ledgers(address: SocketAddr, currencies: &[payments::IsoCurrency]) -> Result<()> {
    let client = AdminClient::for_address(cli_client::grpc::parse_address(&address.to_string())?, Tls::Off);
    for currency in currencies {
        let description = json!({ "name": "", "currency": currency.code, "scale": currency.minor_units });
        let response = client.put(&format!("/v1/ledgers/{}", currency.number), &description)?;
        ensure!(
            response["result"] == "described",
            "{} was refused: {}",
            currency.code,
            response["result"]
        );
    }
    Ok(())
}
