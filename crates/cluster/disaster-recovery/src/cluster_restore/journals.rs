//! Reads how far a cluster's journals are filled, while no node writes. Each path is a topology file.

use super::postgres_url;
use anyhow::Result;
use backup::lost_history::VisibleBlocks;
use backup::restore_target::read_keys;
use journal::{BlockHash, BlockReader as _, ShardId};
use journal_postgres::{Durability, PostgresError, PostgresJournal, PostgresOptions, connect_options};
use ledger::Height;
use std::path::Path;
use storage::KeyRing;
use topology::{Host, KEYS_FILE, Role, Secrets, Topology};

/// The number of the last shard that a restore has filled.
pub fn last_filled_shard(file: &Path) -> Result<u8> {
    let topology = Topology::read(file)?;
    let home = topology.full_regions().next().map(|region| topology.site(region));
    for shard in home.unwrap_or(topology).shards().iter().skip(1).rev() {
        if finished_head(file, shard, &keys_of(file)?)?.is_some() {
            return Ok(shard.own_shard());
        }
    }
    Ok(0)
}

pub(super) fn keys_of(file: &Path) -> Result<KeyRing> {
    read_keys(&Secrets::directory_for(file).join(KEYS_FILE))
}

/// The hash of a shard's last block on the primary. `None` if its journal is empty, or its import is unfinished.
pub(super) fn finished_head(file: &Path, shard: &Topology, keys: &KeyRing) -> Result<Option<BlockHash>> {
    let secrets = Secrets::directory_for(file);
    let site = shard.database_site();
    let servers: Vec<&Host> = site.hosts_with(Role::Postgres).collect();
    let url = postgres_url(shard, &secrets, "shanraq_writer", &servers);
    let options = PostgresOptions {
        connect: connect_options(&url, Some(&secrets.join("writer")))?,
        // Nothing is written.
        durability: Durability::Local,
        shard: ShardId(shard.own_shard().into()),
        compresses: false,
        archives: None,
    };
    let journal = match PostgresJournal::open(options, keys.clone()) {
        Err(PostgresError::ImportIncomplete) => return Ok(None),
        opened => opened?,
    };
    let blocks = VisibleBlocks::new(journal.postgres_reader())?;
    Ok(match blocks.head() {
        Height(0) => None,
        height => Some(blocks.read(height)?.hash),
    })
}
