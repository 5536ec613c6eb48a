//! Caches tool installations under `target`, each in its own directory, so that each version is installed
//! only once.

use crate::process::target_folder;
use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the directory `name` under `target`. Calls `install` first unless the directory already holds
/// `version`.
pub fn install_once(name: &str, version: &str, install: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let folder = target_folder().join(name);
    // Steps that run at the same time may need the same tools.
    fs::create_dir_all(target_folder())?;
    let lock = fs::File::create(target_folder().join(format!("{}.lock", name.replace('/', "-"))))?;
    lock.lock()?;
    let version_file = folder.join("installed.txt");
    if fs::read_to_string(&version_file).ok().as_deref() != Some(version) {
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        install(&folder)?;
        // Written last, so that an interrupted installation is repeated.
        fs::write(&version_file, version)?;
    }
    Ok(folder)
}
