//! Where the credentials for an S3 store come from: a file, the environment, or a web identity token.
//!
//! The instance metadata service is never queried. Every process on a machine could use those credentials, so
//! the operator must configure a source.

use super::ArchiveLocation;
use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, StaticCredentialProvider};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// Appears in the store's audit log.
const SESSION_NAME: &str = "shanraq";

/// The source of credentials that the settings and the environment select.
pub(super) enum CredentialSource {
    /// An access key from a file or from the environment.
    AccessKey(AwsCredentialProvider),
    WebIdentity(WebIdentity),
}

/// A role that is assumed with the token in a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct WebIdentity {
    role_arn: String,
    token_file: PathBuf,
    sts_endpoint: Option<String>,
}

impl CredentialSource {
    /// Settings take precedence over the environment. There, an access key takes precedence over a role, as
    /// in Amazon's tools.
    pub(super) fn choose(
        location: &ArchiveLocation,
        env_var: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let env_var = |name: &str| env_var(&name.to_uppercase()).filter(|value| !value.is_empty());
        if let Some(file) = &location.credentials_file {
            return Ok(Self::AccessKey(Arc::new(CredentialsFile::open(file)?)));
        }
        let role_arn = location.role_arn.clone().or_else(|| env_var("aws_role_arn"));
        let token_file = location.web_identity_token_file.clone();
        let token_file = token_file.or_else(|| env_var("aws_web_identity_token_file").map(PathBuf::from));
        let settings_name_role = location.role_arn.is_some() || location.web_identity_token_file.is_some();
        let has_role = role_arn.is_some() || token_file.is_some();
        if !settings_name_role && (!has_role || env_var("aws_access_key_id").is_some()) {
            let key = build_access_key(env_var)
                .map_err(|reason| format!("{reason}: set credentials_file, or role_arn for web identity"))?;
            return Ok(Self::AccessKey(Arc::new(StaticCredentialProvider::new(key))));
        }
        let role_arn = role_arn.ok_or("role_arn is missing: set it, or AWS_ROLE_ARN")?;
        let token_file =
            token_file.ok_or("web_identity_token_file is missing: set it, or AWS_WEB_IDENTITY_TOKEN_FILE")?;
        // A token that is meant for another store must not go to Amazon by default.
        if location.endpoint.is_some() && location.sts_endpoint.is_none() {
            return Err("sts_endpoint: must be set when web identity is used with `endpoint`".to_owned());
        }
        Ok(Self::WebIdentity(WebIdentity {
            role_arn,
            token_file,
            sts_endpoint: location.sts_endpoint.clone(),
        }))
    }
}

impl WebIdentity {
    /// Returns the library's provider, which reads the token again and renews the credentials five minutes
    /// before they expire.
    ///
    /// The library exposes it only as part of a store. `sts` builds that store, with the connection settings
    /// for the STS.
    pub(super) fn provider(self, sts: AmazonS3Builder) -> object_store::Result<AwsCredentialProvider> {
        let mut sts = sts
            .with_config(AmazonS3ConfigKey::RoleArn, self.role_arn)
            .with_config(
                AmazonS3ConfigKey::WebIdentityTokenFile,
                self.token_file.to_string_lossy(),
            )
            .with_config(AmazonS3ConfigKey::RoleSessionName, SESSION_NAME);
        if let Some(endpoint) = self.sts_endpoint {
            sts = sts.with_config(AmazonS3ConfigKey::StsEndpoint, endpoint);
        }
        Ok(sts.build()?.credentials().clone())
    }
}

/// A file that is re-read for every request. That costs little compared with the request, and needs no
/// reliable modification time.
struct CredentialsFile {
    path: PathBuf,
    last_read: Mutex<LastRead>,
}

struct LastRead {
    /// Stays in use while the file is unusable, as it can be while it is replaced.
    key: Arc<AwsCredential>,
    /// The problem that was logged last, so that each is logged once.
    problem: Option<String>,
}

impl CredentialsFile {
    fn open(path: &Path) -> Result<Self, String> {
        let key = Arc::new(read_credentials_file(path)?);
        Ok(Self {
            path: path.to_owned(),
            last_read: Mutex::new(LastRead { key, problem: None }),
        })
    }

    fn current_credentials(&self) -> Arc<AwsCredential> {
        let mut last_read = self
            .last_read
            .lock()
            .expect("the credentials lock is not poisoned");
        match read_credentials_file(&self.path) {
            Ok(key) => (last_read.key, last_read.problem) = (Arc::new(key), None),
            Err(problem) if last_read.problem.as_ref() == Some(&problem) => {}
            Err(problem) => {
                tracing::warn!(
                    problem,
                    "the archive's credentials file is unusable; the previous credentials stay in use"
                );
                last_read.problem = Some(problem);
            }
        }
        last_read.key.clone()
    }
}

impl std::fmt::Debug for CredentialsFile {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_tuple("CredentialsFile")
            .field(&self.path)
            .finish()
    }
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        Ok(self.current_credentials())
    }
}

/// Reads a file in the format of Amazon's tools. Symbolic links are followed each time, because Kubernetes
/// updates a Secret by replacing one.
fn read_credentials_file(path: &Path) -> Result<AwsCredential, String> {
    let file_error = |reason: &dyn std::fmt::Display| format!("{}: {reason}", path.display());
    let metadata = std::fs::metadata(path).map_err(|error| file_error(&error))?;
    if !is_private(metadata.uid(), metadata.mode()) {
        return Err(file_error(
            &"the file is accessible to other users; run chmod 600",
        ));
    }
    let text = toml_file::read_to_string(path).map_err(|error| file_error(&error))?;
    let lookup = |key_name: &str| {
        let mut pairs = text.lines().filter_map(|line| line.split_once('='));
        let (_, value) = pairs.rfind(|(name, _)| name.trim().eq_ignore_ascii_case(key_name))?;
        Some(value.trim().trim_matches(['"', '\'']).to_owned()).filter(|value| !value.is_empty())
    };
    build_access_key(lookup).map_err(|reason| file_error(&reason))
}

/// A file owned by root may be group-readable, because that is how Kubernetes gives a Secret to a non-root
/// pod.
fn is_private(owner: u32, mode: u32) -> bool {
    let forbidden = if owner == 0 { 0o037 } else { 0o077 };
    mode & forbidden == 0
}

fn build_access_key(lookup: impl Fn(&str) -> Option<String>) -> Result<AwsCredential, String> {
    let required = |name: &str| lookup(name).ok_or_else(|| format!("{name} is missing"));
    let key = AwsCredential {
        key_id: required("aws_access_key_id")?,
        secret_key: required("aws_secret_access_key")?,
        token: lookup("aws_session_token"),
    };
    // These are sent in headers, and the library panics on a character that a header cannot hold.
    for (name, text) in [
        ("aws_access_key_id", Some(&key.key_id)),
        ("aws_session_token", key.token.as_ref()),
    ] {
        if text.is_some_and(|text| text.chars().any(char::is_control)) {
            return Err(format!("{name} contains a control character"));
        }
    }
    Ok(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    /// Updates a volume as the kubelet does: it writes a new directory and replaces the link `..data`.
    fn publish_secret(volume: &Path, version: &str, text: &str) {
        let file = volume.join(version).join("credentials");
        fs::create_dir(volume.join(version)).unwrap();
        fs::write(&file, text).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o400)).unwrap();
        symlink(version, volume.join("..new")).unwrap();
        fs::rename(volume.join("..new"), volume.join("..data")).unwrap();
    }

    #[test]
    fn an_updated_secret_volume_takes_effect_unless_it_is_unusable() {
        let volume = tempfile::tempdir().unwrap();
        let (volume, path) = (volume.path(), volume.path().join("credentials"));
        let key = |id: &str| format!("aws_access_key_id = {id}\naws_secret_access_key = sesame\n");
        publish_secret(volume, "..1", &key("first"));
        symlink("..data/credentials", &path).unwrap();
        let file = CredentialsFile::open(&path).unwrap();
        assert_eq!(file.current_credentials().key_id, "first");
        publish_secret(volume, "..2", &(key("second") + "aws_session_token = YQ==\n"));
        let second = file.current_credentials();
        assert_eq!(
            (&*second.key_id, second.token.as_deref()),
            ("second", Some("YQ=="))
        );
        for (version, unusable) in [
            ("..3", "aws_access_key_id = half".to_owned()),
            ("..4", key("a\u{7}b")),
        ] {
            publish_secret(volume, version, &unusable);
            assert_eq!(file.current_credentials(), second);
        }
        publish_secret(volume, "..5", &key("third"));
        assert_eq!(file.current_credentials().key_id, "third");
        assert!(!format!("{file:?}").contains("sesame"));
    }

    #[test]
    fn only_a_root_owned_file_may_be_group_readable() {
        for (owner, mode, expected) in [
            (1_000, 0o600, true),
            (1_000, 0o640, false),
            (0, 0o440, true),
            (0, 0o660, false),
            (0, 0o644, false),
        ] {
            assert_eq!(is_private(owner, mode), expected, "{owner} {mode:o}");
        }
    }

    #[test]
    fn settings_come_before_the_environment_and_keys_before_a_role() {
        let key = [("AWS_ACCESS_KEY_ID", "me"), ("AWS_SECRET_ACCESS_KEY", "it")];
        let role = [
            ("AWS_ROLE_ARN", "inherited"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token"),
        ];
        let both = [key, role].concat();
        let default_location = ArchiveLocation::from_url("s3://bank");
        let with_role = ArchiveLocation {
            role_arn: Some("named".to_owned()),
            ..default_location.clone()
        };
        let other_store = ArchiveLocation {
            endpoint: Some("https://127.0.0.1:9000".to_owned()),
            ..default_location.clone()
        };
        for (location, environment, expected) in [
            (&default_location, &both[..], "keys"),
            (&default_location, &role, "inherited /token"),
            (&with_role, &both, "named /token"),
            (&default_location, &[], "aws_access_key_id is missing"),
            (&default_location, &role[1..], "role_arn is missing"),
            (&with_role, &key, "web_identity_token_file is missing"),
            (&other_store, &role, "sts_endpoint: must be set"),
        ] {
            let env_var = |name: &str| Some(environment.iter().find(|it| it.0 == name)?.1.to_owned());
            let chosen = match CredentialSource::choose(location, env_var) {
                Ok(CredentialSource::AccessKey(_)) => "keys".to_owned(),
                Ok(CredentialSource::WebIdentity(role)) => {
                    format!("{} {}", role.role_arn, role.token_file.display())
                }
                Err(reason) => reason,
            };
            assert!(chosen.starts_with(expected), "{expected}: {chosen}");
        }
    }
}
