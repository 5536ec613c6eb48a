//! How a pod is asked whether it serves: as `curl` reads it, since Kubernetes itself has no certificate to show.

use super::super::tls::{TlsOf, scheme};
use crate::files::{FileOwner, RenderedFile};
use crate::{DurabilityMode, Host, Role, Topology};
use std::fmt::Write;

/// Below the configuration directory.
pub const FILE: &str = "question.curl";

/// The question for the program that the pod is there for; none for a node, which answers everybody.
///
/// Where another pod may go follows from the answer: etcd answers once it has a quorum, and a standby once commits count on it. Before that, writes
/// would wait for the primary that has just gone.
pub fn file(topology: &Topology, host: &Host) -> Option<RenderedFile> {
    let ports = &topology.ports;
    let (port, path, part) = match host.roles[..] {
        [Role::Etcd] => (ports.etcd_client, "health", pki::Role::Etcd),
        [Role::Postgres] => match topology.durability.mode {
            DurabilityMode::Quorum => (ports.patroni, "read-only-quorum", pki::Role::Patroni),
            DurabilityMode::Local => (ports.patroni, "readiness", pki::Role::Patroni),
        },
        _ => return None,
    };
    // Kubernetes writes a pod's own name into its `/etc/hosts`.
    let (scheme, name) = (scheme(topology), &host.name);
    let mut text = format!(
        "url = \"{scheme}://{name}:{port}/{path}\"
output = /dev/null
fail
silent
show-error
max-time = 4
"
    );
    if let Some(tls) = TlsOf::new(topology, host, part) {
        let files = [
            ("cacert", tls.authorities()),
            ("cert", tls.certificate()),
            ("key", tls.key()),
        ];
        for (option, file) in files {
            let _ = writeln!(text, "{option} = {file}");
        }
    }
    Some(RenderedFile {
        path: FILE.into(),
        owner: FileOwner::Postgres,
        mode: 0o600,
        text,
    })
}
