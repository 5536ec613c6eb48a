//! Locates Patroni, the only dependency that Debian does not provide. It is installed from PyPI into a
//! virtual environment, with every file pinned by hash.
//!
//! The environment is under `/var/lib/shanraq/tools` because user `postgres` must be able to read it (root's
//! cache directory is private), it must survive `cargo clean`, and all clusters on the machine share it. Its
//! name contains a hash of the pins, so an environment built from other pins is never used. The pins are in
//! this crate, not with the installer, because every host's configuration contains the path.

use aws_lc_rs::digest;
use data_encoding::HEXLOWER;
use std::path::PathBuf;

/// Patroni and its dependencies, with the SHA-256 of each file.
pub const PATRONI_REQUIREMENTS: &str = include_str!("../tools/patroni.txt");

/// The directory for tools that Debian does not provide.
pub fn directory() -> PathBuf {
    PathBuf::from("/var/lib/shanraq/tools")
}

/// The virtual environment for this version's pins.
pub fn virtualenv_dir() -> PathBuf {
    let hash = digest::digest(&digest::SHA256, PATRONI_REQUIREMENTS.as_bytes());
    let name = HEXLOWER.encode(&hash.as_ref()[..6]);
    directory().join(format!("patroni-{name}"))
}

pub fn patroni_path() -> PathBuf {
    virtualenv_dir().join("bin").join("patroni")
}
