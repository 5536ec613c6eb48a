//! Durable writes of the monitor's own files.

use anyhow::{Context, Result};
use durable_file::Mode;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

/// Replaces a file atomically. Its directory decides who can read it.
pub(crate) fn replace(path: &Path, text: &str) -> Result<()> {
    durable_file::replace(path, Mode::Exact(0o644), text)
        .with_context(|| format!("cannot write {}", path.display()))
}

pub(crate) fn append(path: &Path, text: &str) -> Result<()> {
    let write = || {
        let mut file = File::options().create(true).append(true).open(path)?;
        file.write_all(text.as_bytes())?;
        file.sync_data()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// The lines of a file that are not empty. A missing file has none.
pub(crate) fn read_lines(path: &Path) -> Result<Vec<String>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        result => result.with_context(|| format!("cannot read {}", path.display()))?,
    };
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    Ok(lines.filter(|line| !line.is_empty()).map(str::to_owned).collect())
}

pub(crate) fn join_lines(lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    lines
        .into_iter()
        .map(|line| format!("{}\n", line.as_ref()))
        .collect()
}
