//! `shanraq tools bench`. It reads the server's configuration here, so that an edit in the server does not rebuild the benchmarks.

use anyhow::Result;
use bench::BenchArgs;
use server::config::{Config, DurabilityConfig};

/// Runs the command.
pub fn run(mut args: BenchArgs) -> Result<bool> {
    args.durability = describe_durability(&args)?;
    bench::run(&args)
}

/// Describes the durability guarantee behind each response.
fn describe_durability(args: &BenchArgs) -> Result<String> {
    if args.address.is_some() {
        return Ok("depends on the configuration of the server at --address".to_owned());
    }
    let config = args.config.as_deref().map(Config::read).transpose()?;
    Ok(match config.and_then(|config| config.journal.postgres) {
        None => "written and fdatasync'ed to the local journal before the response".to_owned(),
        Some(postgres) => match postgres.durability {
            DurabilityConfig::Local => "committed on one PostgreSQL server before the response".to_owned(),
            DurabilityConfig::Provider => {
                "committed on the provider's replicated storage before the response".to_owned()
            }
            DurabilityConfig::Standbys => format!(
                "committed in PostgreSQL and flushed by {} of {} standbys before the response",
                postgres.flushed,
                postgres.standbys.len()
            ),
        },
    })
}
