//! Gives pods the archive's credentials, from a Secret that the operator provides or from their service
//! account's token.
//!
//! The chart mounts the files instead of copying them at start, so that the node sees the kubelet's updates. The paths
//! in the topology's `[archive]` table remain those of the operator's machine.

use crate::{Archive, Drills, Kubernetes, Role, Topology};
use std::path::Path;

const MOUNT_PATH: &str = "/archive-credentials";
const CREDENTIALS_FILE: &str = "credentials";
const CA_BUNDLE_FILE: &str = "authorities.pem";
const SECOND_CREDENTIALS_FILE: &str = "second-credentials";
const SECOND_CA_BUNDLE_FILE: &str = "second-authorities.pem";
const TOKEN_FILE: &str = "token";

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
        second.ca_file = mounted(SECOND_CA_BUNDLE_FILE, second.ca_file.is_some());
        second.role_arn = None;
        second.web_identity_token_file = None;
    }
    let role_arn = kubernetes.archive_role_arn.clone().filter(|_| role == Role::Node);
    Some(Archive {
        credentials_file: mounted(CREDENTIALS_FILE, role_arn.is_none()),
        web_identity_token_file: mounted(TOKEN_FILE, role_arn.is_some()),
        role_arn,
        ca_file: mounted(CA_BUNDLE_FILE, archive.ca_file.is_some()),
        ..archive
    })
}
