//! The index of the blocks with unbooked text, and its file in the data directory.
//!
//! A missing entry could let an erasure destroy protected text, so a file that cannot be verified is ignored.

use super::Node;
use crate::metadata::MetadataCipher;
use ledger::{AccountId, Height};
use shards::codec::{self, struct_codec};
use std::collections::BTreeSet;
use storage::{DataKey, FileSystem, KeyRing, Storage};

const FILE_NAME: &str = "unbooked-index";
/// Raise the version when the encoding or the choice of entries changes, so that older files are ignored.
const KEY_CONTEXT: &[u8] = b"unbooked index 1";

/// The blocks with unbooked text.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct UnbookedIndex {
    /// When privacy was enabled.
    pub since_ns: u64,
    /// The first block that has not been read, or 0 before the first use.
    pub next_height: u64,
    /// The hash of the last block read.
    pub last_hash: Vec<u8>,
    pub blocks: BTreeSet<(AccountId, u64)>,
}
struct_codec! { UnbookedIndex { since_ns, next_height, last_hash, blocks } }

/// Uses a subkey, so that no text from a client can pass for an index.
fn cipher(key: &DataKey) -> MetadataCipher {
    MetadataCipher::new(KeyRing::new(key.derive(KEY_CONTEXT)), None)
}

impl Node {
    /// The saved index, if it is authentic, starts at `since_ns` and ends at a final block of this journal. Blocking.
    pub(super) fn load_unbooked_index(&self, since_ns: u64) -> Option<UnbookedIndex> {
        let encrypted = FileSystem.read(&self.paths().directory.join(FILE_NAME)).ok()?;
        let keys = self.inner.keys.trusted_keys();
        let bytes = keys
            .iter()
            .find_map(|key| cipher(key).decrypt(&encrypted).ok()?.ok())?;
        let index: UnbookedIndex = codec::decode(&bytes).ok()?;
        let last_height = index.next_height.checked_sub(1)?;
        let head = self.inner.shared.durable_height.borrow().0;
        if index.since_ns != since_ns || last_height > head {
            return None;
        }
        let block = self.final_block(Height(last_height)).ok()??;
        (index.last_hash == block.hash.0).then_some(index)
    }

    /// Replaces the file. A failure only makes the next start read more blocks. Blocking.
    pub(super) fn save_unbooked_index(&self, index: &UnbookedIndex) {
        let encrypted = cipher(&self.inner.keys.current()).encrypt(&codec::encode(index));
        if let Err(error) = FileSystem.replace(&self.paths().directory.join(FILE_NAME), &encrypted) {
            tracing::warn!(%error, "cannot save the index of unbooked text");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeOptions;

    #[tokio::test]
    async fn a_saved_index_is_used_only_if_the_journal_agrees() {
        let directory = tempfile::tempdir().unwrap();
        let options = NodeOptions {
            disk_reserve_bytes: 0,
            ..NodeOptions::new(directory.path())
        };
        let node = Node::open(&options, |_, _| {}).unwrap();
        let mut durable = node.inner.shared.durable_height.subscribe();
        durable.wait_for(|height| height.0 >= 1).await.unwrap();
        assert_eq!(node.load_unbooked_index(7), None);

        let mut index = UnbookedIndex {
            since_ns: 7,
            next_height: 1,
            last_hash: Vec::new(),
            blocks: BTreeSet::from([(AccountId(3), 1)]),
        };
        node.extend_unbooked_index(&mut index, 1, true).unwrap();
        assert_eq!(node.load_unbooked_index(7).as_ref(), Some(&index));
        assert_eq!(node.load_unbooked_index(8), None);

        let path = directory.path().join(FILE_NAME);
        let mut damaged = FileSystem.read(&path).unwrap();
        *damaged.last_mut().unwrap() ^= 1;
        FileSystem.replace(&path, &damaged).unwrap();
        assert_eq!(node.load_unbooked_index(7), None);

        index.next_height = 1_000;
        node.save_unbooked_index(&index);
        assert_eq!(node.load_unbooked_index(7), None);

        index.next_height = 2;
        index.last_hash[0] ^= 1;
        node.save_unbooked_index(&index);
        assert_eq!(node.load_unbooked_index(7), None);
    }
}
