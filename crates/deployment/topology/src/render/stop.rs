//! Renders the script that Patroni runs before it stops PostgreSQL.

use super::HEADER;
use crate::{Host, Topology};

/// The script's path, relative to the configuration directory.
pub const FILE: &str = "stop.sh";

/// The script stops the server itself, to speed up a switchover. When Patroni stops a running server, it
/// notices the exit a second late and waits another second before releasing leadership; if the server is
/// already gone, it does neither. A server that hangs on an unresponsive standby is left to Patroni.
pub fn script(topology: &Topology, host: &Host) -> String {
    format!(
        "#!/bin/sh
# {HEADER}
data={data}
server=$(head -n 1 $data/postmaster.pid) || exit
{pg_ctl} stop --silent --mode fast --wait --timeout 2 --pgdata $data || exit
# It takes a moment to end after that.
looks=0
while kill -0 \"$server\" 2>/dev/null && [ $looks -lt 50 ]; do
    looks=$((looks + 1))
    sleep 0.02
done
",
        data = host.directories.postgres().display(),
        pg_ctl = topology.programs.postgres_directory.join("pg_ctl").display(),
    )
}
