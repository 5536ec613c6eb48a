//! The audit trail's tiles in a base backup.
//!
//! The files only grow, so they are stored in parts that later backups share. A node signs what it derives from them, so
//! a seal made with a data key authenticates them. They may reach beyond the backup's block: the audit trail drops the
//! rows that are not in its chain.

use super::remove_directory;
use anyhow::{Context as _, Result};
use aws_lc_rs::digest::{Context, SHA256};
use std::io;
use std::path::Path;
use std::sync::Arc;
use storage::{DataKey, FileSystem, KeyId, KeyRing, NONCE_BYTES, Storage as _, StorageFile};

/// The tiles in a data directory.
pub(super) const DIRECTORY: &str = "transparency-log";
/// Their parts in a backup, named `<level>.<offset>`.
const PARTS_DIRECTORY: &str = "tiles";
/// The id of a data key, and a tag.
const SEAL_FILE: &str = "tiles.seal";
const PART_BYTES: u64 = 16 << 20;

/// A read-only range of a file.
struct Part {
    file: Arc<dyn StorageFile>,
    offset: u64,
    bytes: u64,
}

impl StorageFile for Part {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, self.offset + offset)
    }

    fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn set_length(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

fn hash_part(hash: &mut Context, name: &str, content: &[u8]) {
    hash.update(format!("{name}/{}/", content.len()).as_bytes());
    hash.update(content);
}

/// Each content has its own key, so the nonce is constant.
fn seal_key(key: &DataKey, hash: Context) -> DataKey {
    key.derive(&[b"audit tiles ".as_slice(), hash.finish().as_ref()].concat())
}

/// Adds the tiles of a data directory, if it has any, to its checkpoint.
pub(crate) fn add_to(checkpoint: &mut node::Checkpoint, directory: &Path, keys: &KeyRing) -> Result<()> {
    let folder = directory.join(DIRECTORY);
    if !folder.exists() {
        return Ok(());
    }
    let mut hash = Context::new(&SHA256);
    for level in FileSystem
        .list(&folder)?
        .iter()
        .filter(|it| it.parse::<u8>().is_ok())
    {
        let file = storage::ReadOnlyFileSystem.open(&folder.join(level))?;
        let length = file.length()?;
        for offset in (0..length).step_by(PART_BYTES as usize) {
            let part = Part {
                file: file.clone(),
                offset,
                bytes: PART_BYTES.min(length - offset),
            };
            let mut content = vec![0; part.bytes as usize];
            part.read_exact_at(&mut content, 0)?;
            let name = format!("{level}.{offset:020}");
            hash_part(&mut hash, &name, &content);
            let part: Arc<dyn StorageFile> = Arc::new(part);
            checkpoint.files.push((format!("{PARTS_DIRECTORY}/{name}"), part));
        }
    }
    let key = keys.current();
    let tag = seal_key(&key, hash).encrypt([0; NONCE_BYTES], &[], &mut []);
    let seal: Arc<dyn StorageFile> = Arc::new(tempfile::tempfile_in(directory)?);
    seal.write_all_at(&[&key.id().0.to_le_bytes()[..], &tag[..]].concat(), 0)?;
    checkpoint.files.push((SEAL_FILE.to_owned(), seal));
    Ok(())
}

/// Joins and authenticates the parts of a downloaded backup, if it has any.
pub(super) fn assemble(staged: &Path, keys: &KeyRing) -> Result<()> {
    let (parts, folder) = (staged.join(PARTS_DIRECTORY), staged.join(DIRECTORY));
    remove_directory(&folder)?;
    if !parts.exists() {
        return Ok(());
    }
    FileSystem.create_directory(&folder)?;
    let mut hash = Context::new(&SHA256);
    for name in FileSystem.list(&parts)? {
        let content = FileSystem.read(&parts.join(&name))?;
        hash_part(&mut hash, &name, &content);
        let path = folder.join(&name).with_extension("");
        let file = FileSystem.open(&path).or_else(|_| FileSystem.create(&path))?;
        file.write_all_at(&content, file.length()?)?;
        FileSystem.remove(&parts.join(&name))?;
    }
    let seal = FileSystem.read(&staged.join(SEAL_FILE))?;
    let (key_id, tag) = seal.split_first_chunk::<4>().context("the seal is truncated")?;
    let key = keys.get(KeyId(u32::from_le_bytes(*key_id)))?;
    Ok(seal_key(&key, hash).decrypt([0; NONCE_BYTES], &[], &mut [], tag.try_into()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn tiles_are_joined_again_unless_a_part_was_changed() {
        let keys = KeyRing::new(DataKey::new(KeyId(1), [7; 32]));
        let [source, staged] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let tiles = [vec![1_u8; PART_BYTES as usize], vec![2; 48]].concat();
        fs::create_dir(source.path().join(DIRECTORY)).unwrap();
        fs::write(source.path().join(DIRECTORY).join("0"), &tiles).unwrap();
        let mut checkpoint = node::Checkpoint {
            height: ledger::Height(1),
            hash: [0; 32],
            snapshot_height: ledger::Height(1),
            files: Vec::new(),
        };
        add_to(&mut checkpoint, source.path(), &keys).unwrap();
        fs::create_dir(staged.path().join(PARTS_DIRECTORY)).unwrap();
        for is_changed in [true, false] {
            for (name, file) in &checkpoint.files {
                let mut content = vec![0; file.length().unwrap() as usize];
                file.read_exact_at(&mut content, 0).unwrap();
                content[0] ^= u8::from(is_changed && name != SEAL_FILE);
                fs::write(staged.path().join(name), content).unwrap();
            }
            assert_eq!(assemble(staged.path(), &keys).is_err(), is_changed);
        }
        assert!(fs::read(staged.path().join(DIRECTORY).join("0")).unwrap() == tiles);
    }
}
