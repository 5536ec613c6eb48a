//! Copies directories that a running process may be writing.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Copies a directory with everything in it. Unlike `cp`, it skips what is renamed or removed meanwhile, as every
/// temporary file is.
#[track_caller]
pub fn copy_directory(from: &Path, to: &Path) {
    copy_entries(from, to).expect("the directory is copied");
}

fn copy_entries(from: &Path, to: &Path) -> io::Result<()> {
    let entries = fs::read_dir(from)?;
    fs::create_dir_all(to)?;
    for entry in entries {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let result = match source.is_dir() {
            true => copy_entries(&source, &target),
            false => fs::copy(&source, &target).map(drop),
        };
        match result {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(())
}
