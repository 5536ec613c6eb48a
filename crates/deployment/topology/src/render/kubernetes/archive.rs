//! Gives pods the archive's credentials, from a Secret that the operator provides or from their service
//! account's token.
//!
//! The files are mounted rather than copied at start, so that the node sees the kubelet's updates. The paths
//! in the topology's `[archive]` table remain those of the operator's machine.

use crate::{Archive, Kubernetes, ProcessKind, Role, Topology};
use serde_json::{Value, json};
use std::path::Path;

const VOLUME: &str = "archive";
const MOUNT_PATH: &str = "/archive-credentials";
const CREDENTIALS_FILE: &str = "credentials";
const CA_BUNDLE_FILE: &str = "authorities.pem";
const TOKEN_FILE: &str = "token";
/// The audience that Amazon's STS expects. Other stores can be configured to accept it.
const AUDIENCE: &str = "sts.amazonaws.com";

/// The archive settings for the pods of a role. Only nodes that may write use the archive, so other pods get
/// neither settings nor credentials.
pub fn for_role(topology: &Topology, kubernetes: &Kubernetes, role: Role) -> Option<Archive> {
    let archive = topology.archive.clone().filter(|_| role == Role::Node)?;
    let mounted = |file: &str, is_used: bool| is_used.then(|| Path::new(MOUNT_PATH).join(file));
    let has_role = kubernetes.archive_role_arn.is_some();
    Some(Archive {
        credentials_file: mounted(CREDENTIALS_FILE, !has_role),
        role_arn: kubernetes.archive_role_arn.clone(),
        web_identity_token_file: mounted(TOKEN_FILE, has_role),
        authorities: mounted(CA_BUNDLE_FILE, archive.authorities.is_some()),
        ..archive
    })
}

/// Mounts the files that `archive`, a result of [`for_role`], names into the node's container.
pub fn mount(pod: &mut Value, kubernetes: &Kubernetes, archive: &Archive) {
    // With the keys listed, a missing one shows up as a pod event rather than as a file that the node cannot
    // find.
    let keys = [
        (CREDENTIALS_FILE, &archive.credentials_file),
        (CA_BUNDLE_FILE, &archive.authorities),
    ];
    let keys = keys.iter().filter(|(_, path)| path.is_some());
    let items: Vec<Value> = keys.map(|(key, _)| json!({ "key": key, "path": key })).collect();
    let mut sources = Vec::new();
    if !items.is_empty() {
        sources.push(json!({ "secret": { "name": kubernetes.archive_secret, "items": items } }));
    }
    if archive.role_arn.is_some() {
        sources.push(json!({ "serviceAccountToken": { "audience": AUDIENCE, "path": TOKEN_FILE } }));
    }
    let volume = json!({ "name": VOLUME, "projected": { "defaultMode": 0o440, "sources": sources } });
    pod["volumes"]
        .as_array_mut()
        .expect("a pod has volumes")
        .push(volume);
    let mut containers = pod["containers"].as_array_mut().into_iter().flatten();
    let node = containers.find(|container| container["name"] == ProcessKind::Node.as_str());
    let mounts = node.and_then(|node| node["volumeMounts"].as_array_mut());
    // A cluster with `nodes = false` has no such container.
    if let Some(mounts) = mounts {
        mounts.push(json!({ "name": VOLUME, "mountPath": MOUNT_PATH, "readOnly": true }));
    }
}
