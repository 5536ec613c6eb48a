//! `shanraq cluster region rejoin`: arguments and output.

use anyhow::Result;
use backup::lost_history::LeaveOutArgs;
use clap::Args;
use disaster_recovery::region::RegionControl;
use disaster_recovery::region::rejoin::{self, RejoinOptions, SalvagedWrites};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

/// Bring a deposed region back as the partner, or copy an edge again.
///
/// First the writes that were lost with the region are saved to a file, for `shanraq transfer replay`. Then its
/// data is moved to a directory named `deposed-TIME` on each host, and copied from the home. All hosts of the region
/// must be running; dedicated hosts are reached over `ssh` as root. After an automatic rejoin, this only writes the file.
#[derive(Debug, Args)]
pub struct RejoinArgs {
    /// The region.
    region: String,
    /// The new file for the lost writes. Default: `lost-writes-GENERATION.jsonl`.
    #[arg(long, value_name = "FILE")]
    salvage_to: Option<PathBuf>,
    /// Continue although no server of the region can be read, as when it was rebuilt.
    #[arg(long, conflicts_with = "salvage_to")]
    without_salvage: bool,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
    /// Copy a region that is not deposed, as when it has fallen too far behind to catch up.
    #[arg(long)]
    recopy: bool,
    /// Seconds to wait for the copy. After that the command fails, but the copy continues.
    #[arg(long, default_value_t = 3_600)]
    within_seconds: u64,
}

fn open_cipher(
    keys: storage::KeyRing,
    key_file: &std::path::Path,
    privacy: Option<&topology::Privacy>,
) -> Result<node::MetadataCipher> {
    let store = match privacy {
        Some(named) => Some(key_providers::open_key_store(
            &named.key_store,
            named.vault_settings(),
        )?),
        None => super::key_store::KeyStoreArgs { key_store: None }
            .or_beside(key_file)
            .open()?,
    };
    let cipher = node::MetadataCipher::new(keys, store);
    cipher.account_keys().load_published()?;
    Ok(cipher)
}

pub fn run(control: &RegionControl, args: &RejoinArgs, json: bool) -> Result<()> {
    let name = &args.region;
    let options = RejoinOptions {
        region: name,
        salvage_to: args.salvage_to.as_deref(),
        without_salvage: args.without_salvage,
        leave_out: &args.leave_out.leave_out,
        recopy: args.recopy,
        copy_timeout: Duration::from_secs(args.within_seconds),
        open_cipher,
    };
    let salvaged = rejoin::run(control, &options)?;
    match (json, salvaged) {
        (true, salvaged) => {
            let (file, transfers) = salvaged.map(|it| (it.file, it.transfers)).unzip();
            println!(
                "{}",
                json!({ "region": name, "salvage_file": file, "salvaged_transfers": transfers })
            );
        }
        (false, Some(SalvagedWrites { file, transfers })) => println!(
            "{name} has rejoined. {transfers} lost transfers are in {file}; review them, then run `shanraq transfer replay {file}`",
            file = file.display()
        ),
        (false, None) => println!("{name} has rejoined"),
    }
    Ok(())
}
