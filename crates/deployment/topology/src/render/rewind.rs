//! Renders the wrapper that Patroni runs instead of `pg_rewind`.

use super::HEADER;
use crate::Topology;

/// The script's path, relative to the configuration directory.
pub const FILE: &str = "rewind.sh";

/// The script forwards Patroni's arguments to `shanraq rewind`.
pub fn script(topology: &Topology) -> String {
    format!(
        "#!/bin/sh
# {HEADER}
exec {shanraq} rewind --pg-rewind {pg_rewind} -- \"$@\"
",
        shanraq = topology.programs.shanraq.display(),
        pg_rewind = topology.programs.postgres_directory.join("pg_rewind").display(),
    )
}
