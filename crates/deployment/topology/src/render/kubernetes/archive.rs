//! Gives pods the archive's credentials, from a Secret that the operator provides or from their service
//! account's token.
//!
//! The files are mounted rather than copied at start, so that the node sees the kubelet's updates. The paths
//! in the topology's `[archive]` table remain those of the operator's machine.

use crate::{Archive, Drills, Kubernetes, ProcessKind, Role, Topology};
use serde_json::{Value, json};
use std::path::Path;

const VOLUME: &str = "archive";
const MOUNT_PATH: &str = "/archive-credentials";
const CREDENTIALS_FILE: &str = "credentials";
const CA_BUNDLE_FILE: &str = "authorities.pem";
const SECOND_CREDENTIALS_FILE: &str = "second-credentials";
const SECOND_CA_BUNDLE_FILE: &str = "second-authorities.pem";
const TOKEN_FILE: &str = "token";
/// The audience that Amazon's STS expects. Other stores can be configured to accept it.
const AUDIENCE: &str = "sts.amazonaws.com";

/// The archive settings for the pods of a role. Only nodes that may write get credentials that can write.
pub fn for_role(topology: &Topology, kubernetes: &Kubernetes, role: Role) -> Option<Archive> {
    let mut archive = topology.archive.clone()?;
    match role {
        Role::Node => {}
        Role::Reader | Role::Projection if kubernetes.archive_reader_secret.is_some() => {
            archive.drill = Some(Drills::Off);
        }
        // Its maintenance needs only the age.
        Role::Postgres if archive.prune_after.is_some() => {}
        _ => return None,
    }
    let mounted = |file: &str, is_used: bool| is_used.then(|| Path::new(MOUNT_PATH).join(file));
    if let Some(second) = &mut archive.second {
        second.credentials_file = mounted(SECOND_CREDENTIALS_FILE, true);
        second.authorities = mounted(SECOND_CA_BUNDLE_FILE, second.authorities.is_some());
        second.role_arn = None;
        second.web_identity_token_file = None;
    }
    let role_arn = kubernetes.archive_role_arn.clone().filter(|_| role == Role::Node);
    Some(Archive {
        credentials_file: mounted(CREDENTIALS_FILE, role_arn.is_none()),
        web_identity_token_file: mounted(TOKEN_FILE, role_arn.is_some()),
        role_arn,
        authorities: mounted(CA_BUNDLE_FILE, archive.authorities.is_some()),
        ..archive
    })
}

/// Mounts the files that `archive`, a result of [`for_role`], names into the containers that use them.
pub fn mount(pod: &mut Value, kubernetes: &Kubernetes, role: Role, archive: &Archive) {
    let secret = match role {
        Role::Node => &kubernetes.archive_secret,
        Role::Reader | Role::Projection => &kubernetes.archive_reader_secret,
        _ => return,
    };
    // With the keys listed, a missing one shows up as a pod event rather than as a file that the node cannot
    // find.
    let items: Vec<Value> = std::iter::once(archive)
        .chain(archive.second.as_deref())
        .flat_map(|it| [&it.credentials_file, &it.authorities])
        .filter_map(|path| path.as_deref()?.file_name()?.to_str())
        .map(|key| json!({ "key": key, "path": key }))
        .collect();
    let mut sources = Vec::new();
    if !items.is_empty() {
        sources.push(json!({ "secret": { "name": secret, "items": items } }));
    }
    if archive.role_arn.is_some() {
        sources.push(json!({ "serviceAccountToken": { "audience": AUDIENCE, "path": TOKEN_FILE } }));
    }
    let volume = json!({ "name": VOLUME, "projected": { "defaultMode": 0o440, "sources": sources } });
    pod["volumes"]
        .as_array_mut()
        .expect("a pod has volumes")
        .push(volume);
    for container in pod["containers"].as_array_mut().into_iter().flatten() {
        let uses_archive = container["name"] == ProcessKind::Node.as_str()
            || (container["name"] == ProcessKind::Projection.as_str() && archive.second.is_some());
        if uses_archive && let Some(mounts) = container["volumeMounts"].as_array_mut() {
            mounts.push(json!({ "name": VOLUME, "mountPath": MOUNT_PATH, "readOnly": true }));
        }
    }
}
