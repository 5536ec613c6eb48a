//! etcd in a pod: its settings as environment variables (one setting that pods need is not accepted in a
//! file) and its pre-stop hook.
//!
//! By default, members check a peer's source address against its certificate. A pod's source address changes
//! at every start, and a reverse lookup would make etcd wait for DNS, so that check is disabled. Peers must
//! still present a certificate of the cluster.

use super::super::tls::{ServiceTls, scheme};
use super::super::{HEADER, etcd};
use crate::address::host_port;
use crate::files::{FileOwner, RenderedFile};
use crate::{Host, Role, Topology};
use serde_json::{Value, json};
use std::fmt::Write;

/// Relative to the configuration directory.
const ENV_FILE: &str = "etcd.env";
const PRE_STOP_SCRIPT: &str = "leave.sh";

/// The environment file and the pre-stop script. The variables repeat the whole configuration file, because
/// etcd reads one or the other.
pub fn files(topology: &Topology, host: &Host) -> Vec<RenderedFile> {
    if !host.has(Role::Etcd) && !host.has(Role::GlobalEtcd) {
        return Vec::new();
    }
    let global = topology.global_etcd().filter(|_| host.has(Role::GlobalEtcd));
    let topology = global.as_ref().unwrap_or(topology);
    let file = |path: &str, text| RenderedFile {
        path: path.into(),
        owner: FileOwner::Etcd,
        mode: 0o600,
        text,
    };
    vec![
        file(ENV_FILE, env_file_text(&json!(etcd::settings(topology, host)))),
        file(PRE_STOP_SCRIPT, pre_stop_script(topology, host)),
    ]
}

/// A script that transfers etcd's leadership before shutdown. Lease requests go through the leader; while it
/// stops, Patroni may fail to renew its leader key and demote the primary. The script uses `etcdctl` because,
/// with authentication enabled, etcd's gateway rejects member certificates.
fn pre_stop_script(topology: &Topology, host: &Host) -> String {
    let port = topology.ports.etcd_client;
    let others = topology
        .hosts_with(Role::Etcd)
        .filter(|other| other.name != host.name);
    let others: Vec<String> = others
        .map(|other| format!("'{}'", host_port(other, port)))
        .collect();
    let tls = ServiceTls::new(topology, host, pki::Role::Etcd).map(|tls| {
        let (authorities, certificate, key) = (tls.ca_bundle(), tls.certificate(), tls.key());
        format!(" --cacert {authorities} --cert {certificate} --key {key}")
    });
    format!(
        r#"# {HEADER}
ask() {{ ETCDCTL_API=3 etcdctl --dial-timeout 2s --command-timeout 2s{tls} "$@"; }}
for other in {others}; do
    id=$(ask --endpoints "{scheme}://$other" endpoint status | cut -d , -f 2)
    # Who does not lead is refused.
    if [ -n "$id" ] && ask --endpoints {scheme}://{name}:{port} move-leader $id; then
        exec sleep 1
    fi
done
"#,
        name = host.name,
        scheme = scheme(topology),
        tls = tls.unwrap_or_default(),
        others = others.join(" "),
    )
}

/// The command that starts etcd with those variables, and kills it when the pod stops. While etcd shuts down
/// gracefully, its gateway answers with an error that Patroni does not retry, and Patroni then demotes the primary.
/// After a closed connection, it asks another member.
pub fn start_command(host: &Host, program: &str) -> Vec<String> {
    let file = host.directories.config.join(ENV_FILE);
    let script = format!(
        "set -ea; . {}; trap 'kill -KILL $!' TERM; {program} & wait $!",
        file.display()
    );
    vec!["/bin/sh".to_owned(), "-c".to_owned(), script]
}

fn env_file_text(settings: &Value) -> String {
    let mut text = format!("# {HEADER}\n");
    write_variables(&mut text, "", settings);
    text + "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=\"true\"\n"
}

fn write_variables(text: &mut String, prefix: &str, settings: &Value) {
    for (name, value) in settings.as_object().into_iter().flatten() {
        match name.as_str() {
            "client-transport-security" => write_variables(text, "", value),
            "peer-transport-security" => write_variables(text, "PEER_", value),
            _ => {
                let name = name.to_ascii_uppercase().replace('-', "_");
                let _ = writeln!(text, "ETCD_{prefix}{name}=\"{}\"", variable_value(value));
            }
        }
    }
}

fn variable_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(variable_value).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
