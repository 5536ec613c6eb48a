//! Support for archives in a local directory: listings that tolerate foreign files, and file ownership.

use crate::store::ListedObject;
use jiff::Timestamp;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use std::collections::BTreeMap;
use std::fs::{self, DirEntry};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// The mount in which this process has last seen the files of each archive directory. All of its stores share it.
static MOUNTS: Mutex<BTreeMap<PathBuf, u64>> = Mutex::new(BTreeMap::new());

/// The archive's directory, and the prefix of a shard's objects in it.
pub(crate) struct LocalDirectory(PathBuf, String);

impl LocalDirectory {
    pub(crate) fn from_url(url: &str, prefix: &str) -> Option<Self> {
        url.strip_prefix("file://")
            .map(|path| Self(path.into(), prefix.to_owned()))
    }

    /// Fails if the directory has disappeared, or if only its empty mount point is left. It is never created, because its disk may
    /// be unmounted.
    pub(crate) fn require_exists(&self) -> io::Result<()> {
        let fail = |problem| {
            Err(io::Error::other(format!(
                "directory {} {problem}",
                self.0.display()
            )))
        };
        if !self.0.is_dir() {
            return fail("does not exist");
        }
        let mount = statx(CWD, &self.0, AtFlags::empty(), StatxFlags::MNT_ID)?.stx_mnt_id;
        let mounts = || MOUNTS.lock().unwrap_or_else(PoisonError::into_inner);
        let known = mounts().get(&self.0).copied();
        if known == Some(mount) {
            return Ok(());
        }
        // A volume that is mounted again can have another id, but it has its files.
        if fs::read_dir(&self.0)?.next().is_some() {
            mounts().insert(self.0.clone(), mount);
        } else if known.is_some() {
            return fail("is an empty mount point; mount its volume again");
        }
        Ok(())
    }

    /// The entries of a folder whose names are valid UTF-8, ordered by name. A missing folder is empty.
    fn entries(&self, folder: &str) -> io::Result<Vec<(String, DirEntry)>> {
        let entries = match fs::read_dir(self.0.join(&self.1).join(folder)) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return self.require_exists().map(|()| Vec::new());
            }
            entries => entries?,
        };
        let mut named_entries = Vec::new();
        for entry in entries {
            let entry = entry?;
            named_entries.extend(entry.file_name().into_string().ok().map(|name| (name, entry)));
        }
        named_entries.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Ok(named_entries)
    }

    pub(crate) fn folders(&self, folder: &str) -> io::Result<Vec<String>> {
        let entries = self.entries(folder)?.into_iter();
        Ok(entries
            .filter(|(_, entry)| entry.path().is_dir())
            .map(|(name, _)| name)
            .collect())
    }

    /// The files of a folder whose names are greater than `after`.
    pub(crate) fn files(&self, folder: &str, after: &str) -> io::Result<Vec<ListedObject>> {
        let mut files = Vec::new();
        for (name, entry) in self.entries(folder)? {
            // A write in progress has the suffix `#1`.
            if name.as_str() <= after || name.contains('#') {
                continue;
            }
            match fs::metadata(entry.path()) {
                Ok(metadata) if metadata.is_file() => files.push(ListedObject {
                    name,
                    bytes: metadata.len(),
                    written_at: Timestamp::from_second(metadata.mtime()).unwrap_or(Timestamp::MAX),
                }),
                Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(error),
                // A folder, a dangling link, or a file that was just removed.
                _ => {}
            }
        }
        Ok(files)
    }

    /// Transfers the files and folders that root created for an object to the owner of their parent folder.
    /// Otherwise a node that runs as a service user could not continue a timeline that root started with
    /// `restore`.
    pub(crate) fn inherit_owner(&self, name: &str) -> io::Result<()> {
        let name = format!("{}{name}", self.1);
        if fs::symlink_metadata(self.0.join(&name))?.uid() != 0 {
            return Ok(());
        }
        let root_metadata = fs::metadata(&self.0)?;
        let (mut path, mut owner) = (self.0.clone(), (root_metadata.uid(), root_metadata.gid()));
        for part in name.split('/') {
            path.push(part);
            let metadata = fs::symlink_metadata(&path)?;
            if metadata.is_symlink() {
                break;
            }
            if metadata.uid() != 0 {
                owner = (metadata.uid(), metadata.gid());
            } else if owner.0 != 0 {
                match lchown(&path, Some(owner.0), Some(owner.1)) {
                    // Some network mounts show every file as root's and allow no change.
                    Err(error) if error.kind() == ErrorKind::PermissionDenied => break,
                    result => result?,
                }
            }
        }
        Ok(())
    }
}
