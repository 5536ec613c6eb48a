//! Packs the files of each pod into a Secret, from which `shanraq cluster place` installs them before the
//! services start. A Secret mount alone is not enough: many files must be owned by their reader and
//! inaccessible to others.

use super::{etcd, readiness_probe};
use crate::files::{RenderedFile, write_host};
use crate::processes::required_directories;
use crate::{Host, Machine, POSTGRES_CA_FILE, Role, Secrets, Topology, TopologyError, postgres_version};
use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Files that only machines need: units, directories and kernel settings. In a pod, etcd uses environment
/// variables.
const MACHINE_ONLY: [&str; 5] = ["systemd", "tmpfiles", "sysctl", "etcd.yml", "global-etcd.yml"];
/// Holds `programs.postgres_directory`. It is not a field of [`PodFiles`], because older images reject unknown fields.
const POSTGRES_DIRECTORY_FILE: &str = "postgres_directory";
/// A larger CA bundle is stored once per Secret, which holds only 1 MiB. A cloud's bundle can have 170 kB.
const INLINE_CA_BYTES_MAX: usize = 16 << 10;
/// Begins the text of a file whose content is the Secret's entry of the same name. The content's digest follows.
const SHARED_FILE_MARK: &str = "shared entry ";

/// The input of `shanraq cluster place` for one pod, stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PodFiles {
    /// The directory that the file paths are relative to.
    pub config: PathBuf,
    /// Directories with their modes, parents first.
    pub directories: Vec<(PathBuf, u32)>,
    pub files: Vec<RenderedFile>,
}

impl PodFiles {
    pub(super) fn render(topology: &Topology, host: &Host, secrets: &Secrets) -> Self {
        // Validation requires memory and disk sizes for every pod, so the measured values are unused.
        let measured = Machine {
            memory_bytes: 0,
            disk_bytes: 0,
        };
        let rendered = crate::render(topology, host, measured, secrets);
        let is_for_pods =
            |file: &RenderedFile| !MACHINE_ONLY.iter().any(|prefix| file.path.starts_with(prefix));
        let mut files: Vec<_> = rendered.into_iter().filter(is_for_pods).collect();
        files.extend(readiness_probe::file(topology, host));
        files.extend(etcd::files(topology, host));
        // etcd's pods share the image, and a wrong one would upgrade etcd irreversibly before PostgreSQL refuses it.
        if host.has(Role::Postgres) || host.has(Role::Etcd) || host.has(Role::GlobalEtcd) {
            let programs = topology.programs.postgres_directory.display().to_string();
            files.push(super::super::root_file(POSTGRES_DIRECTORY_FILE, programs));
        }
        let required = required_directories(topology, host).into_iter();
        Self {
            config: host.directories.config.clone(),
            directories: required.map(|needed| (needed.path, needed.mode)).collect(),
            files,
        }
    }

    /// Extracts a pod's files from a Secret, if it contains them.
    pub fn from_secret(secret: &Value, pod: &str) -> Option<Self> {
        let text = STANDARD.decode(secret["data"][pod].as_str()?).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// A short digest of a pod's entry in a Secret, by which a rollout recognizes the files that a pod has installed.
    #[must_use]
    pub fn digest(entry: &[u8]) -> String {
        short_digest(entry)
    }

    /// Fills in the files that the pods share, from the directory in which their Secret is mounted.
    ///
    /// # Errors
    /// An entry cannot be read.
    pub fn read_shared_files(&mut self, secret: &Path) -> Result<(), TopologyError> {
        for file in self
            .files
            .iter_mut()
            .filter(|it| it.text.starts_with(SHARED_FILE_MARK))
        {
            let path = secret.join(&file.path);
            file.text = fs::read_to_string(&path).map_err(|e| TopologyError::io("read", &path, e))?;
        }
        Ok(())
    }

    /// Replaces a large CA bundle by a reference, and returns it.
    fn take_shared_ca(&mut self) -> Option<String> {
        let is_shared = |it: &&mut RenderedFile| {
            it.path == Path::new(POSTGRES_CA_FILE) && it.text.len() > INLINE_CA_BYTES_MAX
        };
        let file = self.files.iter_mut().find(is_shared)?;
        let reference = format!("{SHARED_FILE_MARK}{}", short_digest(file.text.as_bytes()));
        Some(std::mem::replace(&mut file.text, reference))
    }

    /// Checks that this image has the topology's PostgreSQL, and that the pod's volume holds no other major version.
    ///
    /// # Errors
    /// The pod must not start.
    pub fn check_image(&self) -> Result<(), TopologyError> {
        let mut files = self.files.iter();
        let Some(file) = files.find(|file| file.path == Path::new(POSTGRES_DIRECTORY_FILE)) else {
            return Ok(());
        };
        let programs = Path::new(&file.text);
        for (directory, _) in &self.directories {
            postgres_version::require_same_as_data(programs, directory)?;
        }
        postgres_version::require_in_image(programs)
    }

    /// Creates the directories and writes the files, replacing existing ones.
    ///
    /// # Errors
    /// An I/O operation fails.
    pub fn install(&self) -> Result<(), TopologyError> {
        for (path, mode) in &self.directories {
            durable_file::create_directories(path, *mode)
                .map_err(|e| TopologyError::io("create", path, e))?;
            // Kubernetes owns the volume roots, and it makes their contents group-accessible, so reset the
            // mode where we can.
            let metadata = fs::metadata(path).map_err(|e| TopologyError::io("read", path, e))?;
            if metadata.uid() == rustix::process::geteuid().as_raw() {
                fs::set_permissions(path, Permissions::from_mode(*mode))
                    .map_err(|e| TopologyError::io("change the mode of", path, e))?;
            }
        }
        write_host(&self.config, &self.files)
    }

    fn to_base64(&self) -> Value {
        let text = serde_json::to_vec(self).expect("paths are valid UTF-8");
        STANDARD.encode(text).into()
    }
}

/// A Secret with one key per pod, and one per file that they share.
pub(super) fn secret<'a>(name: &str, pods: impl Iterator<Item = (&'a str, PodFiles)>) -> Value {
    let mut data = Map::new();
    for (pod, mut files) in pods {
        if let Some(bundle) = files.take_shared_ca() {
            data.insert(POSTGRES_CA_FILE.to_owned(), STANDARD.encode(bundle).into());
        }
        data.insert(pod.to_owned(), files.to_base64());
    }
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name },
        "data": data,
    })
}

fn short_digest(bytes: &[u8]) -> String {
    let hash = digest::digest(&digest::SHA256, bytes);
    HEXLOWER.encode(&hash.as_ref()[..6])
}
