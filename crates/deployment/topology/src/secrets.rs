//! Creates and loads a cluster's secrets: its passwords and the ledger's data keys.
//!
//! Each secret is generated once and stored in its own file with mode 0600. Secrets must never appear on a
//! command line or in a log.

use crate::{Certificates, EtcdPasswords, TlsMode, Topology, TopologyError};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use durable_file::Mode;
use std::fmt;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use storage::{FileSystem, KeyError, KeyRing, generate_access_key, split_access_key};

/// The directory of the cluster's CA.
pub(crate) const CA_DIRECTORY: &str = "pki";
/// The file with the password of etcd's root user.
pub const ETCD_PASSWORD_FILE: &str = "etcd";
/// The file with Patroni's etcd password.
const PATRONI_ETCD_PASSWORD_FILE: &str = "etcd-patroni";
/// The file with the API key of the ledger's first administrator, in the format that the CLI reads.
const ADMINISTRATOR_KEY_FILE: &str = "administrator";
/// Marks a cluster whose deposed regions rejoin by themselves unless the topology says otherwise.
const REJOIN_MARKER_FILE: &str = "automatic-rejoin";

/// The passwords of the PostgreSQL roles and of Patroni's REST API, and the keys that encrypt blocks.
#[derive(Clone, PartialEq, Eq)]
pub struct Secrets {
    /// PostgreSQL's superuser; used by Patroni over the local socket only.
    pub superuser: String,
    /// Streams WAL to standbys.
    pub replication: String,
    /// Rewinds a former primary.
    pub rewind: String,
    /// Inspects servers before a promotion, and points standbys at the candidate.
    pub fence: String,
    /// Owns the schema; migrations only.
    pub owner: String,
    /// Appends to the journal.
    pub writer: String,
    /// Reads the journal and the projection.
    pub reader: String,
    /// Updates the tables of the SQL projection.
    pub projector: String,
    /// Protects the state-changing endpoints of Patroni's REST API.
    pub patroni_rest: String,
    /// The contents of the ledger's key file. It must be identical on all nodes, or they could not read each
    /// other's blocks.
    pub ledger_keys: String,
    /// The API key of the ledger's first administrator. `None` for a cluster that an earlier release created without one.
    pub administrator_key: Option<String>,
    /// The CA bundle that verifies an external PostgreSQL.
    pub postgres_ca: Option<String>,
    /// The default of `link.automatic_rejoin`.
    pub enables_rejoin: bool,
    /// The services' certificates. `None` without TLS.
    pub certificates: Option<Certificates>,
    /// The passwords of etcd users without a certificate. `None` if etcd authentication is disabled.
    pub etcd: Option<EtcdPasswords>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secrets(..)")
    }
}

impl Secrets {
    /// The secrets directory that belongs to a topology file.
    #[must_use]
    pub fn directory_for(topology_file: &Path) -> PathBuf {
        topology_file.with_file_name("secrets")
    }

    /// Loads the secrets from a directory and generates missing ones. Also returns the names of the generated
    /// secrets, because an existing cluster would not know them.
    ///
    /// # Errors
    /// The directory cannot be written, a file is corrupt or accessible to other users, or an existing
    /// cluster has lost its key file.
    pub fn open(directory: &Path) -> Result<(Self, Vec<&'static str>), TopologyError> {
        make_directory(directory)?;
        let mut created = Vec::new();
        let mut tracked_path = |name| {
            let path = directory.join(name);
            if !path.exists() {
                created.push(name);
            }
            path
        };
        // The keys are created before the passwords, which mark a cluster as existing.
        let key_file = tracked_path("ledger-keys");
        if directory.join("superuser").exists() && !key_file.exists() {
            return Err(TopologyError::DataKeysMissing { path: key_file });
        }
        let ledger_keys = load_or_generate_ledger_keys(&key_file)?;
        let mut password = |name| load_or_generate_password(&tracked_path(name));
        let secrets = Self {
            superuser: password("superuser")?,
            replication: password("replication")?,
            rewind: password("rewind")?,
            fence: password("fence")?,
            owner: password("owner")?,
            writer: password("writer")?,
            reader: password("reader")?,
            projector: password("projector")?,
            patroni_rest: password("rest")?,
            ledger_keys,
            administrator_key: match directory.join(ADMINISTRATOR_KEY_FILE).exists() {
                true => Some(load_or_generate_admin_key(
                    &directory.join(ADMINISTRATOR_KEY_FILE),
                )?),
                false => None,
            },
            postgres_ca: None,
            enables_rejoin: directory.join(REJOIN_MARKER_FILE).exists(),
            certificates: None,
            etcd: None,
        };
        Ok((secrets, created))
    }

    /// Like [`Secrets::open`], but also loads the services' certificates, and sets `topology.tls` from them
    /// if the file omits it. Certificates that expire soon or whose services have moved are reissued.
    ///
    /// # Errors
    /// As [`Secrets::open`].
    pub fn open_for(
        topology: &mut Topology,
        directory: &Path,
        now: SystemTime,
    ) -> Result<(Self, Vec<&'static str>), TopologyError> {
        let is_new_cluster = !directory.join("superuser").exists();
        make_directory(directory)?;
        let postgres_ca = topology
            .postgres
            .is_some()
            .then(|| read_postgres_ca(directory))
            .transpose()?;
        let ca_directory = directory.join(CA_DIRECTORY);
        let has_certificates = ca_directory.exists();
        let default_mode = match has_certificates || is_new_cluster && !topology.is_loopback() {
            true => TlsMode::On,
            false => TlsMode::Off,
        };
        let tls = *topology.tls.get_or_insert(default_mode);
        // Create the CA and the administrator key before the passwords, which mark a cluster as existing. An
        // interrupted first run must not leave a cluster without them.
        let certificates = match tls {
            TlsMode::Off => None,
            TlsMode::Both | TlsMode::On => Some(Certificates::open(topology, &ca_directory, now)?),
        };
        if is_new_cluster {
            load_or_generate_admin_key(&directory.join(ADMINISTRATOR_KEY_FILE))?;
            write_secret(&directory.join(REJOIN_MARKER_FILE), "on")?;
        }
        let (mut secrets, mut created) = Self::open(directory)?;
        secrets.certificates = certificates;
        secrets.postgres_ca = postgres_ca;
        // Existing clusters get these passwords too; a rollout then sets them in etcd.
        secrets.etcd = match tls {
            TlsMode::On => Some(EtcdPasswords {
                root: load_or_generate_password(&directory.join(ETCD_PASSWORD_FILE))?,
                patroni: load_or_generate_password(&directory.join(PATRONI_ETCD_PASSWORD_FILE))?,
            }),
            TlsMode::Off | TlsMode::Both => None,
        };
        created.extend(is_new_cluster.then_some(ADMINISTRATOR_KEY_FILE));
        created.extend((tls != TlsMode::Off && !has_certificates).then_some(CA_DIRECTORY));
        Ok((secrets, created))
    }
}

fn read_postgres_ca(directory: &Path) -> Result<String, TopologyError> {
    let path = directory.join(crate::POSTGRES_CA_FILE);
    fs::read_to_string(&path).map_err(|e| TopologyError::io("read", &path, e))
}

fn make_directory(directory: &Path) -> Result<(), TopologyError> {
    durable_file::create_directories(directory, 0o700).map_err(|e| TopologyError::io("create", directory, e))
}

fn load_or_generate_admin_key(path: &Path) -> Result<String, TopologyError> {
    let key = load_or_generate(path, generate_access_key)?;
    match split_access_key(&key) {
        Some(_) => Ok(key),
        None => Err(TopologyError::damaged(
            path,
            "the file does not contain a valid API key".to_owned(),
        )),
    }
}

/// Creates and validates the key file with the code that nodes use, so that a problem shows here and not at a
/// node's start.
fn load_or_generate_ledger_keys(path: &Path) -> Result<String, TopologyError> {
    KeyRing::read_or_create(&FileSystem, path).map_err(|error| match error {
        KeyError::Provider { .. } | KeyError::Setting { .. } => TopologyError::KeyProvider(error),
        _ => TopologyError::damaged(path, error.to_string()),
    })?;
    fs::read_to_string(path).map_err(|e| TopologyError::io("read", path, e))
}

fn load_or_generate_password(path: &Path) -> Result<String, TopologyError> {
    load_or_generate(path, generate_password)
}

fn load_or_generate(path: &Path, generate: fn() -> String) -> Result<String, TopologyError> {
    match fs::metadata(path) {
        Ok(metadata) => {
            let mode = metadata.permissions().mode() & 0o777;
            if mode & 0o077 != 0 {
                let problem = format!("the file mode is {mode:o} but must be 600");
                return Err(TopologyError::damaged(path, problem));
            }
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => write_secret(path, &generate())?,
        Err(error) => return Err(TopologyError::io("read", path, error)),
    }
    let text = fs::read_to_string(path).map_err(|e| TopologyError::io("read", path, e))?;
    let text = text.trim_end();
    if !is_valid_password(text) {
        let problem = "a password needs at least 16 characters: letters, digits, - and _".to_owned();
        return Err(TopologyError::damaged(path, problem));
    }
    Ok(text.to_owned())
}

/// Whether a password is long enough, and needs no quoting in any rendered file.
pub fn is_valid_password(text: &str) -> bool {
    text.len() >= 16
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// A password of 256 random bits.
#[must_use]
pub fn generate_password() -> String {
    let mut bytes = [0_u8; 32];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system random number generator is available");
    URL_SAFE_NO_PAD.encode(bytes)
}

fn write_secret(path: &Path, text: &str) -> Result<(), TopologyError> {
    durable_file::replace(path, Mode::PRIVATE, format!("{text}\n"))
        .map_err(|e| TopologyError::io("write", path, e))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_generated_once_and_reused() {
        let directory = tempfile::tempdir().unwrap();
        let (first, created) = Secrets::open(&directory.path().join("secrets")).unwrap();
        assert!(
            created.contains(&"writer") && created.contains(&"ledger-keys"),
            "{created:?}"
        );
        let (second, created) = Secrets::open(&directory.path().join("secrets")).unwrap();
        assert_eq!(created, [""; 0]);
        assert_eq!(first, second);
        assert_ne!(first.writer, first.reader);
    }

    #[test]
    fn password_file_readable_by_others_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        Secrets::open(directory.path()).unwrap();
        let file = directory.path().join("writer");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
        let error = Secrets::open(directory.path()).unwrap_err().to_string();
        assert!(error.contains("writer") && error.contains("644"), "{error}");
    }

    #[test]
    fn corrupt_data_keys_are_rejected_and_never_regenerated() {
        let directory = tempfile::tempdir().unwrap();
        let original = Secrets::open(directory.path()).unwrap().0.ledger_keys;
        let file = directory.path().join("ledger-keys");
        let changed = original.replacen("1 ", "2 ", 1);
        fs::write(&file, &changed).unwrap();
        let error = Secrets::open(directory.path()).unwrap_err().to_string();
        assert!(
            error.contains("ledger-keys") && error.contains("check"),
            "{error}"
        );
        assert_eq!(fs::read_to_string(&file).unwrap(), changed);
    }

    #[test]
    fn missing_data_keys_of_an_existing_cluster_are_never_regenerated() {
        let directory = tempfile::tempdir().unwrap();
        Secrets::open(directory.path()).unwrap();
        let file = directory.path().join("ledger-keys");
        fs::remove_file(&file).unwrap();
        let error = Secrets::open(directory.path()).unwrap_err().to_string();
        assert!(error.starts_with("CLU-0014"), "{error}");
        assert!(!file.exists());
    }

    #[test]
    fn corrupt_password_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        Secrets::open(directory.path()).unwrap();
        fs::write(directory.path().join("reader"), "short\n").unwrap();
        let error = Secrets::open(directory.path()).unwrap_err().to_string();
        assert!(
            error.starts_with("CLU-0011") && error.contains("reader"),
            "{error}"
        );
    }
}
