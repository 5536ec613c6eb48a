//! Caches tool installations outside the checkout, each in its own directory, so that a machine installs each version
//! only once.

use crate::process::{cargo, is_root, run, workspace_root};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};

/// The directory of the installed tools. Root's is not in its home directory, because the user `postgres` runs some of
/// them.
pub fn tools_folder() -> PathBuf {
    let cache = match std::env::var_os("XTASK_CACHE_DIR").filter(|folder| !folder.is_empty()) {
        Some(folder) => workspace_root().join(folder),
        None if is_root() => PathBuf::from("/var/cache/shanraq-xtask"),
        None => std::env::home_dir()
            .expect("the user has a home directory")
            .join(".cache/shanraq-xtask"),
    };
    cache.join("tools")
}

/// Returns the directory `name` in [`tools_folder`]. Calls `install` first unless the directory already holds `version`.
pub fn install_once(name: &str, version: &str, install: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let folder = tools_folder().join(name);
    // Steps that run at the same time may need the same tools.
    fs::create_dir_all(tools_folder())
        .with_context(|| format!("cannot create {}; set XTASK_CACHE_DIR", tools_folder().display()))?;
    let lock = fs::File::create(tools_folder().join(format!("{}.lock", name.replace('/', "-"))))?;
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

/// Builds a crate's program of the same name from source, as quickly as possible, and returns its path.
pub fn cargo_install(name: &str, version: &str) -> Result<PathBuf> {
    let folder = install_once(name, version, |folder| {
        let mut install = cargo(&[
            "install",
            "--quiet",
            "--locked",
            "--debug",
            name,
            "--version",
            version,
            "--root",
        ]);
        // A temporary target directory does not wait for the workspace's build.
        install
            .env_remove("CARGO_TARGET_DIR")
            .env("CARGO_PROFILE_DEV_DEBUG", "false");
        run(install.env("CARGO_INCREMENTAL", "0").arg(folder))
    })?;
    Ok(folder.join("bin").join(name))
}
