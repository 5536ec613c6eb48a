//! Compares the files that the pods have with those of a new release. Performs no I/O.

use super::objects::KEYS;
use crate::ClusterError;
use serde_json::Value;
use topology::{PodFiles, RenderedFile, key_file_text, require_data_keys_kept};

/// Fails if the `desired` Secrets would take a data key from a pod, or give it a password that PostgreSQL does not know.
pub fn require_compatible(
    deployed: &[Value],
    desired: &[Value],
    is_changing_passwords: bool,
) -> Result<(), ClusterError> {
    let entries = deployed.iter().filter_map(|secret| secret["data"].as_object());
    let mut has_same_passwords = true;
    for pod in entries.flat_map(|data| data.keys()) {
        if let Some((own, wanted)) = files_of(deployed, pod).zip(files_of(desired, pod)) {
            let keys = key_file_text(&own).unwrap_or_default();
            require_data_keys_kept(keys, &format!("pod {pod}"), &wanted)?;
            has_same_passwords &= passwords(&own).eq(passwords(&wanted));
        }
    }
    match is_changing_passwords || has_same_passwords {
        true => Ok(()),
        false => Err(ClusterError::Refused(format!(
            "a password in the Secret {KEYS} has changed; restore it, and use rotation.passwords"
        ))),
    }
}

fn files_of(secrets: &[Value], pod: &str) -> Option<Vec<RenderedFile>> {
    let found = secrets.iter().find_map(|it| PodFiles::from_secret(it, pod));
    found.map(|it| it.files)
}

fn passwords(files: &[RenderedFile]) -> impl Iterator<Item = &RenderedFile> {
    files
        .iter()
        .filter(|file| file.path.extension().is_some_and(|it| it == "password"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::helm::adoption::tests::chart_topology;
    use std::path::Path;
    use std::time::SystemTime;
    use topology::{Secrets, chart};

    fn render(secrets_dir: &Path) -> Vec<Value> {
        let mut topology = chart_topology();
        let (secrets, _) = Secrets::open_for(&mut topology, secrets_dir, SystemTime::now()).unwrap();
        chart::pod_secrets(&topology, &secrets)
    }

    #[test]
    fn other_data_keys_are_refused() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let deployed = render(own.path());
        require_compatible(&deployed, &render(own.path()), false).unwrap();
        let error = require_compatible(&deployed, &render(other.path()), true).unwrap_err();
        assert!(error.to_string().starts_with("CLU-0013"), "{error}");
    }

    #[test]
    fn password_changes_only_in_a_rotation() {
        let directory = tempfile::tempdir().unwrap();
        let deployed = render(directory.path());
        std::fs::remove_file(directory.path().join("writer")).unwrap();
        let desired = render(directory.path());
        let result = require_compatible(&deployed, &desired, false);
        assert!(matches!(result, Err(ClusterError::Refused(_))));
        require_compatible(&deployed, &desired, true).unwrap();
    }
}
