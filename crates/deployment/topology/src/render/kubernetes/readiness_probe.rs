//! Renders a pod's readiness probe as a `curl` configuration, because the kubelet cannot present a client
//! certificate.

use super::super::tls::{ServiceTls, scheme};
use crate::files::{FileOwner, RenderedFile};
use crate::{DurabilityMode, Host, Role, Topology};
use std::fmt::Write;

/// Relative to the configuration directory.
const FILE: &str = "question.curl";

/// The probe for a pod's main service. Returns `None` for a node, whose health endpoint needs no certificate.
///
/// Readiness decides when the next pod may be stopped: etcd is ready once it has a quorum, and a standby once
/// it is part of the commit quorum. Stopping another server before that would block writes.
pub fn file(topology: &Topology, host: &Host) -> Option<RenderedFile> {
    let ports = &topology.ports;
    let (port, path, identity_role) = match host.roles[..] {
        [Role::Etcd] => (ports.etcd_client, "health", pki::Role::Etcd),
        [Role::GlobalEtcd] => (ports.global_etcd_client, "health", pki::Role::Etcd),
        // The partner region has no commit quorum. Its standbys are ready once they stream.
        [Role::Postgres] if topology.has_regions() => (ports.patroni, "readiness", pki::Role::Patroni),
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
    if let Some(tls) = ServiceTls::new(topology, host, identity_role) {
        let files = [
            ("cacert", tls.ca_bundle()),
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
