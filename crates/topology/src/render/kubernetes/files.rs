//! The files of a pod: in a Secret, from which `shanraq cluster place` writes them before its programs start. Kubernetes alone could not: many
//! must belong to who reads them, and be closed to everybody else.

use super::{Part, etcd, question};
use crate::files::{RenderedFile, write_host};
use crate::processes::directories;
use crate::{Host, Secrets, Topology, TopologyError};
use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::PathBuf;

/// What is for a machine: its services, directories and kernel. A pod's etcd has variables.
const OF_MACHINES: [&str; 4] = ["systemd", "tmpfiles", "sysctl", "etcd.yml"];
/// Where the schemas' owner finds its password, below the configuration.
pub(super) const OWNER_PASSWORD: &str = "owner.password";
/// Whom it believes.
pub(super) const AUTHORITIES: &str = "tls/authorities.pem";

/// What `shanraq cluster place` finds for one pod, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PodFiles {
    /// The directory that the files' paths are below.
    pub config: PathBuf,
    /// Directories with their modes, outer ones first.
    pub directories: Vec<(PathBuf, u32)>,
    pub files: Vec<RenderedFile>,
}

impl PodFiles {
    pub(super) fn of(topology: &Topology, host: &Host, rendered: Vec<RenderedFile>) -> Self {
        let is_for_pods = |file: &RenderedFile| !OF_MACHINES.iter().any(|of| file.path.starts_with(of));
        let mut files: Vec<_> = rendered.into_iter().filter(is_for_pods).collect();
        files.extend(question::file(topology, host));
        files.extend(etcd::files(topology, host));
        let needed = directories(topology, host).into_iter();
        Self {
            config: host.directories.config.clone(),
            directories: needed.map(|needed| (needed.path, needed.mode)).collect(),
            files,
        }
    }

    /// Those of a pod, where that Secret has them.
    pub fn in_secret(secret: &Value, pod: &str) -> Option<Self> {
        let text = STANDARD.decode(secret["data"][pod].as_str()?).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// Writes them; what is there already is replaced.
    ///
    /// # Errors
    /// The disk or the system refuses.
    pub fn place(&self) -> Result<(), TopologyError> {
        for (path, mode) in &self.directories {
            let mut builder = fs::DirBuilder::new();
            let made = builder.recursive(true).mode(*mode).create(path);
            made.map_err(|e| TopologyError::io("create", path, e))?;
            // Volumes themselves are Kubernetes' own, and it opens what is on them to the pod's group.
            let found = fs::metadata(path).map_err(|e| TopologyError::io("read", path, e))?;
            if found.uid() == rustix::process::geteuid().as_raw() {
                fs::set_permissions(path, Permissions::from_mode(*mode))
                    .map_err(|e| TopologyError::io("change the mode of", path, e))?;
            }
        }
        write_host(&self.config, &self.files)
    }

    fn to_value(&self) -> Value {
        let text = serde_json::to_vec(self).expect("paths are of plain characters");
        STANDARD.encode(text).into()
    }
}

/// One key a pod.
pub(super) fn secret<'a>(
    labels: &Value,
    name: &str,
    pods: impl Iterator<Item = (&'a str, PodFiles)>,
) -> Value {
    let data: Map<String, Value> = pods
        .map(|(name, files)| (name.to_owned(), files.to_value()))
        .collect();
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name, "labels": labels },
        "data": data,
    })
}

/// What the schemas' owner needs to log in.
pub(super) fn schema_secret(topology: &Topology, labels: &Value, secrets: &Secrets) -> Value {
    let config = topology.hosts[0].directories.config.clone();
    let mut files = vec![super::super::postgres(
        OWNER_PASSWORD,
        0o600,
        format!("{}\n", secrets.owner),
    )];
    if let Some(certificates) = &secrets.certificates {
        files.push(super::super::root(AUTHORITIES, certificates.authorities.clone()));
    }
    let pod = PodFiles {
        config,
        directories: Vec::new(),
        files,
    };
    let name = super::workload::schema_name(topology);
    secret(labels, &name, [(Part::Schema.as_str(), pod)].into_iter())
}

/// Tells whether something has changed.
pub(super) fn hash(object: &Value) -> String {
    let hash = digest::digest(&digest::SHA256, object.to_string().as_bytes());
    hash.as_ref()[..6]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
