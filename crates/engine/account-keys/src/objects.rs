//! Stores a tree as objects of bounded size.
//!
//! An object is `magic (8) · salt (32) · subtrees · SHA-256 of the name and all that`. One without subtrees is split:
//! the objects with `0` and `1` appended to its name hold the halves of its leaves. The halves are written first, so
//! the tree is complete after every step.

use crate::KeyStore;
use crate::tree::{ALL_LEAVES, Tree};
use aws_lc_rs::digest;
use std::ops::Range;

const MAGIC: &[u8; 8] = b"SHQAKEY1";

pub(crate) type Salt = [u8; 32];

/// The place of a range of a tree's leaves.
pub(crate) struct Object<'a> {
    store: &'a dyn KeyStore,
    name: String,
    leaves: Range<u64>,
}

impl<'a> Object<'a> {
    pub(crate) fn root(store: &'a dyn KeyStore, name: String) -> Self {
        Self {
            store,
            name,
            leaves: ALL_LEAVES,
        }
    }

    fn halves(&self) -> [Self; 2] {
        let middle = self.leaves.start.midpoint(self.leaves.end);
        let half = |suffix: char, leaves: Range<u64>| Self {
            store: self.store,
            name: format!("{}{suffix}", self.name),
            leaves,
        };
        [
            half('0', self.leaves.start..middle),
            half('1', middle..self.leaves.end),
        ]
    }

    fn checksum(&self, bytes: &[u8]) -> digest::Digest {
        let mut context = digest::Context::new(&digest::SHA256);
        context.update(self.name.as_bytes());
        context.update(bytes);
        context.finish()
    }

    fn damaged(&self) -> String {
        format!("object {} is damaged", self.name)
    }

    fn read_content(&self) -> Result<(Salt, Vec<u8>), String> {
        let bytes = self
            .store
            .read(&self.name)?
            .ok_or(format!("object {} is missing", self.name))?;
        let decode = || {
            let (content, stored_checksum) = bytes.split_last_chunk::<32>()?;
            let (salt, subtrees) = content.strip_prefix(MAGIC)?.split_first_chunk::<32>()?;
            (self.checksum(content).as_ref() == stored_checksum).then(|| (*salt, subtrees.to_vec()))
        };
        decode().ok_or_else(|| self.damaged())
    }

    pub(crate) fn read(&self) -> Result<(Salt, Tree), String> {
        // A read can overlap with the zeroing of the object's previous file.
        let (salt, subtrees) = self.read_content().or_else(|_| self.read_content())?;
        let tree = if subtrees.is_empty() {
            let [lower, upper] = self.halves();
            let (_, lower) = lower.read()?;
            let (_, upper) = upper.read()?;
            lower.join(upper)
        } else {
            Tree::decode(self.leaves.clone(), &subtrees).ok_or_else(|| self.damaged())?
        };
        Ok((salt, tree))
    }

    fn content(&self, salt: &Salt, subtrees: &[u8]) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &salt[..], subtrees].concat();
        let checksum = self.checksum(&bytes);
        bytes.extend_from_slice(checksum.as_ref());
        bytes
    }

    /// Writes the object, and reads it back.
    fn write_content(&self, salt: &Salt, subtrees: &[u8]) -> Result<(), String> {
        let bytes = self.content(salt, subtrees);
        self.store.write(&self.name, &bytes)?;
        match self.store.read(&self.name)? == Some(bytes) {
            true => Ok(()),
            false => Err(format!("object {} differs from what was written", self.name)),
        }
    }

    fn encode(&self, tree: &Tree) -> Vec<u8> {
        let mut subtrees = Vec::new();
        tree.encode(self.leaves.clone(), &mut subtrees);
        subtrees
    }

    pub(crate) fn create(&self, salt: &Salt, tree: &Tree) -> Result<(), String> {
        self.store
            .write(&self.name, &self.content(salt, &self.encode(tree)))
    }

    /// Purges the earlier versions of the object and of its halves.
    pub(crate) fn purge(&self) -> Result<(), String> {
        for half in self.halves() {
            // The lower half is written first.
            if self.store.read(&half.name)?.is_none() {
                break;
            }
            half.purge()?;
        }
        self.store.purge(&self.name)
    }

    /// Writes the tree, and purges its earlier versions.
    pub(crate) fn replace(&self, salt: &Salt, tree: &Tree, bytes_max: usize) -> Result<(), String> {
        let mut subtrees = self.encode(tree);
        let [lower, upper] = self.halves();
        // Halves that exist must be overwritten, even those of an interrupted split, or they would keep destroyed keys.
        let needs_halves = subtrees.len() > bytes_max || self.store.read(&lower.name)?.is_some();
        if needs_halves && tree.can_split_at(upper.leaves.start) {
            lower.replace(salt, tree, bytes_max)?;
            upper.replace(salt, tree, bytes_max)?;
            subtrees.clear();
        }
        self.write_content(salt, &subtrees)?;
        self.store.purge(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DirectoryStore;

    #[test]
    fn a_split_tree_reads_back_and_an_interrupted_split_keeps_no_destroyed_key() {
        const BYTES_MAX: usize = 2_000;
        let directory = tempfile::tempdir().unwrap();
        let store = DirectoryStore::new(directory.path().into());
        let (root, salt) = (Object::root(&store, "tree".to_owned()), [1; 32]);
        let mut tree = Tree::new([7; 16]);
        for number in 1..8_u64 {
            tree.puncture(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % ALL_LEAVES.end);
            root.replace(&salt, &tree, BYTES_MAX).unwrap();
            assert!(root.read().unwrap() == (salt, tree.clone()));
        }
        for file in std::fs::read_dir(directory.path()).unwrap() {
            assert!(file.unwrap().metadata().unwrap().len() <= BYTES_MAX as u64 + 72);
        }

        // A crash before the last step leaves a whole root beside its halves.
        root.create(&salt, &tree).unwrap();
        tree.puncture(5);
        root.replace(&salt, &tree, usize::MAX).unwrap();
        let [lower, _] = root.halves();
        assert!(lower.read().unwrap().1.is_punctured(5));
        assert!(root.read().unwrap() == (salt, tree));
    }
}
