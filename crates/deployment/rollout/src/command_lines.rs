//! Installs the command lines with which a host's services run the Shanraq binary, ahead of an upgrade.
//!
//! A new binary may reject the command lines that the previous release rendered, whereas that release accepts the new
//! ones. Nothing else in a file changes, because the previous binary may reject a new setting.

use crate::{ClusterError, HostManager, plan};
use topology::{Host, Topology, command_line_file};

/// In the file `$1`, if it exists, replaces the line that starts with `$2` by `$3`.
const REPLACE_LINE: &str = r#"set -eu
[ -f "$1" ] || exit 0
cp -p "$1" "$1.part"
START="$2" LINE="$3" awk 'index($0, ENVIRON["START"]) == 1 { $0 = ENVIRON["LINE"] } { print }' "$1" > "$1.part"
sync "$1.part"
mv -f "$1.part" "$1""#;

/// Restarts nothing: a service uses its new command line from its next start. Idempotent.
pub(crate) fn install(
    topology: &Topology,
    host: &Host,
    manager: &dyn HostManager,
) -> Result<(), ClusterError> {
    for args in replacements(topology, host) {
        manager.run(host, REPLACE_LINE, &args, &[])?;
    }
    manager.reread_units(host)
}

/// The arguments of [`REPLACE_LINE`] for each service.
fn replacements(topology: &Topology, host: &Host) -> Vec<[String; 3]> {
    let program = format!("{} ", topology.programs.shanraq.display());
    let replacement = |kind| {
        let file = command_line_file(topology, host, kind)?;
        let line = file.text.lines().find(|line| line.contains(&program))?;
        let (before_program, _) = line.split_once(&program)?;
        let path = host.directories.config.join(&file.path);
        Some([
            path.display().to_string(),
            format!("{before_program}{program}"),
            line.to_owned(),
        ])
    };
    let services = plan::binary_services(topology, host).into_iter();
    services.filter_map(replacement).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host_manager::run_locally;
    use std::fs;
    use topology::ProcessKind::{Maintenance, Projection, Shipper};

    #[test]
    fn only_the_command_lines_of_installed_services_are_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let config = directory.path();
        let topology: Topology = toml::from_str(&format!(
            "name = 'bank'\nprojection = true\nlogs.to = 'https://localhost:9200'\n[[hosts]]\nname = 'h1'\n\
             address = '127.0.0.1'\nroles = ['etcd', 'postgres', 'node']\ndirectories.config = {config:?}"
        ))
        .unwrap();
        let host = &topology.hosts[0];
        fs::create_dir(config.join("systemd")).unwrap();
        let expected = [Maintenance, Projection, Shipper].map(|kind| {
            let mut file = command_line_file(&topology, host, kind).unwrap();
            file.text += "a line that the topology lacks\n";
            let former = file
                .text
                .replace("shanraq node ", "shanraq ")
                .replace("shanraq monitor ", "shanraq ");
            assert_ne!(former, file.text, "{kind}");
            fs::write(config.join(&file.path), former).unwrap();
            file
        });
        for args in replacements(&topology, host) {
            run_locally(host, REPLACE_LINE, &args, &[]).unwrap();
        }
        for file in expected {
            assert_eq!(fs::read_to_string(config.join(file.path)).unwrap(), file.text);
        }
        assert_eq!(fs::read_dir(config.join("systemd")).unwrap().count(), 2);
    }
}
