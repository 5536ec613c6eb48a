//! Creates the databases of added shards in shard 0's PostgreSQL.

use crate::apply::ProgressCallback;
use crate::polling::poll_until;
use crate::schema::{SetupKind, psql, shard_migration_args};
use crate::{ClusterError, HostManager};
use std::time::Duration;
use topology::{Host, Role, Topology};

const AS_POSTGRES: &str = r#"cd / && timeout 60 runuser --user postgres -- "$@""#;
const IS_STANDBY: &str = r#"cd / && runuser --user postgres -- "$@" --command "select pg_is_in_recovery()""#;
/// Outlasts a failover.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The schemas of a shard's database, in the order in which they are migrated.
pub(crate) fn schemas(shard: &Topology) -> Vec<SetupKind> {
    let projection = shard.holds_projection_tables().then_some(SetupKind::Projection);
    std::iter::once(SetupKind::Journal).chain(projection).collect()
}

/// Creates the missing databases and schemas, with the binary on the primary's host.
pub(crate) fn create(
    topology: &Topology,
    manager: &dyn HostManager,
    progress: ProgressCallback<'_>,
) -> Result<(), ClusterError> {
    let is_primary = |host: &&Host| {
        let output = manager.run(host, IS_STANDBY, &psql(topology, host), &[]);
        output.is_ok_and(|it| it.lines().last() == Some("f"))
    };
    for shard in topology.shards().iter().filter(|it| it.borrows_postgres()) {
        poll_until(TIMEOUT, || {
            let Some(primary) = topology.hosts_with(Role::Postgres).find(is_primary) else {
                return Ok(Err("PostgreSQL has no primary".to_owned()));
            };
            for kind in schemas(shard) {
                let mut args = vec![topology.programs.shanraq.display().to_string()];
                args.extend(shard_migration_args(shard, primary, kind));
                manager.run(primary, AS_POSTGRES, &args, &[])?;
            }
            Ok(Ok(()))
        })?;
        progress(&format!("the database {} is ready", shard.database_name()));
    }
    Ok(())
}
