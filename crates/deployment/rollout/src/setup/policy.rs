//! Prevents services from starting during an installation, using Debian's `policy-rc.d`. Debian would
//! otherwise start each one at once on its default ports, but only Shanraq may start the cluster's services.

use crate::ClusterError;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The path at which Debian looks for the policy.
pub(super) const POLICY_PATH: &str = "/usr/sbin/policy-rc.d";

/// This line identifies a policy file that a killed Shanraq process left behind.
const MARKER: &str = "# Written by `shanraq cluster`, for as long as it installs programs.";

/// A guard that keeps services from starting until it is dropped or the holder of the installation lock dies.
#[derive(Debug)]
pub(super) struct PolicyGuard(PathBuf);

impl PolicyGuard {
    /// Returns `None` if the administrator has a policy, which then stays in effect.
    pub(super) fn install(file: &Path, lock_path: &Path) -> Result<Option<Self>, ClusterError> {
        if file.exists() && !is_ours(file) {
            return Ok(None);
        }
        let lock_path = lock_path.display();
        let text = format!("#!/bin/sh\n{MARKER}\nflock --shared --nonblock '{lock_path}' true || exit 101\n");
        let policy = Self(file.to_owned());
        fs::write(file, text).map_err(|e| ClusterError::io("write", file, e))?;
        fs::set_permissions(file, Permissions::from_mode(0o755))
            .map_err(|e| ClusterError::io("change the mode of", file, e))?;
        Ok(Some(policy))
    }
}

impl Drop for PolicyGuard {
    fn drop(&mut self) {
        // If removal fails, the leftover file blocks nothing.
        let _ = fs::remove_file(&self.0);
    }
}

/// Whether Shanraq wrote the file.
pub(super) fn is_ours(file: &Path) -> bool {
    fs::read_to_string(file).is_ok_and(|text| text.contains(MARKER))
}

/// Removes the file if Shanraq wrote it. The caller must hold the lock; otherwise the file may be in use.
pub(super) fn remove_if_ours(file: &Path) -> Result<(), ClusterError> {
    if is_ours(file) {
        fs::remove_file(file).map_err(|e| ClusterError::io("remove", file, e))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::process::Command;

    fn exit_code(file: &Path) -> Option<i32> {
        Command::new("sh").arg(file).status().unwrap().code()
    }

    #[test]
    fn policy_left_by_a_killed_installation_blocks_nothing_and_is_removed_by_the_next() {
        let directory = tempfile::tempdir().unwrap();
        let (file, lock_path) = (directory.path().join("policy"), directory.path().join("lock"));
        let lock = File::create(&lock_path).unwrap();
        lock.lock().unwrap();
        std::mem::forget(PolicyGuard::install(&file, &lock_path).unwrap().unwrap());
        assert_eq!(exit_code(&file), Some(101), "an installation is in progress");
        drop(lock);
        assert_eq!(exit_code(&file), Some(0));
        drop(PolicyGuard::install(&file, &lock_path).unwrap().unwrap());
        assert!(!file.exists());
        std::mem::forget(PolicyGuard::install(&file, &lock_path).unwrap().unwrap());
        remove_if_ours(&file).unwrap();
        assert!(!file.exists());
    }

    #[test]
    fn administrators_policy_is_preserved() {
        let directory = tempfile::tempdir().unwrap();
        let (file, lock_path) = (directory.path().join("policy"), directory.path().join("lock"));
        let text = "#!/bin/sh\nexit 101\n";
        fs::write(&file, text).unwrap();
        drop(PolicyGuard::install(&file, &lock_path).unwrap());
        remove_if_ours(&file).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), text);
    }
}
