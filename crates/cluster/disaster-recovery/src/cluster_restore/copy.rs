//! Fills a new cluster from the PostgreSQL servers of a running one, instead of from the archive. All shards of a
//! cluster must share its servers. Each path is a topology file with `secrets` next to it.

use super::journals::{finished_head, keys_of};
use super::{
    ClusterRestoreOptions, current_exe_command, durability_args, postgres_url, prepare_shard, run_step,
};
use anyhow::{Result, ensure};
use std::path::Path;
use topology::{Host, KEYS_FILE, Role, Secrets, Topology};

/// Prepares the target, and copies and compares the journals while the source's nodes write.
pub fn copy_ahead(source: &Path, target: &Path) -> Result<()> {
    let options = ClusterRestoreOptions::to_end(target);
    for shard in Topology::read(target)?.shards() {
        prepare_shard(&options, &shard, &Secrets::directory_for(target), &|_| ())?;
    }
    migrate(source, target, &["--ahead"])?;
    migrate(source, target, &["--ahead", "--compare=new"])
}

/// Copies the last blocks, and releases the target for its nodes. The source's nodes must be unable to write.
pub fn finish(source: &Path, target: &Path) -> Result<()> {
    migrate(source, target, &["--compare=new"])
}

fn migrate(source: &Path, target: &Path, options: &[&str]) -> Result<()> {
    let cluster = Topology::read(target)?;
    let keys = keys_of(target)?;
    // Shard 0 is finished last, so that no node starts on an incomplete ledger.
    for from in Topology::read(source)?.shards().iter().rev() {
        let to = cluster.shard(from.own_shard())?;
        // An interrupted run may have finished this shard.
        if let Some(hash) = finished_head(target, &to, &keys)? {
            ensure!(
                finished_head(source, from, &keys)? == Some(hash),
                "the finished copy of shard {} differs from its source; start again with an empty cluster",
                from.own_shard()
            );
            continue;
        }
        let mut command = current_exe_command()?;
        command
            .args(["node", "migrate"])
            .args(options)
            .args(durability_args(&cluster));
        command.arg(format!("--shard={}", from.own_shard()));
        command
            .arg("--key-file")
            .arg(Secrets::directory_for(target).join(KEYS_FILE));
        for (option, shard, file) in [("--from", from, source), ("--to", &to, target)] {
            let secrets = Secrets::directory_for(file);
            let whole = Topology::read(file)?;
            let servers: Vec<&Host> = whole.hosts_with(Role::Postgres).collect();
            command
                .arg(option)
                .arg(postgres_url(shard, &secrets, "shanraq_writer", &servers));
            command
                .arg(format!("{option}-password-file"))
                .arg(secrets.join("writer"));
        }
        run_step(&mut command)?;
    }
    Ok(())
}
