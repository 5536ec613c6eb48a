//! How PostgreSQL stops when Patroni has it stop.

use super::HEADER;
use crate::{Host, Topology};

/// The script.
pub const FILE: &str = "stop.sh";

/// Patroni runs it before it stops the server itself. The end of a server that runs it sees a second late, and waits another one before it gives
/// the primary's place away; where there is none any more it does neither. One that waits for a silent standby is left to it.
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
