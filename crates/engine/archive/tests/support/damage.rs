//! Random damage to an archive in a directory, and a model of which blocks survive it.

use journal::{BlockReader, BlockScan, EncryptedBlockScan, JournalError};
use ledger::Height;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The content of every file, by path.
pub type Snapshot = BTreeMap<PathBuf, Vec<u8>>;

/// All files below a directory, in order. An upload that is in progress, or whose process was killed, is staged
/// under a name with `#`. It is not an object yet, so it is left out.
pub fn list_files(root: &Path) -> Vec<PathBuf> {
    let (mut pending, mut files) = (vec![root.to_owned()], Vec::new());
    while let Some(path) = pending.pop() {
        match fs::read_dir(&path) {
            Ok(entries) => pending.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_) if path.to_string_lossy().contains('#') => {}
            Err(_) => files.push(path),
        }
    }
    files.sort();
    files
}

pub fn is_in_folder(file: &Path, folder: &str) -> bool {
    file.components().any(|part| part.as_os_str() == folder)
}

pub fn snapshot(root: &Path) -> Snapshot {
    let read = |file: PathBuf| (file.clone(), fs::read(file).unwrap());
    list_files(root).into_iter().map(read).collect()
}

/// Damages one to four objects, and describes what it did. `foreign` holds the objects of another ledger.
pub fn damage_randomly(root: &Path, foreign: &Snapshot, random: &mut StdRng) -> Vec<String> {
    let mut descriptions = Vec::new();
    for _ in 0..random.random_range(1..=4) {
        let files = list_files(root);
        if files.is_empty() {
            break;
        }
        let [file, other] = [0, 1].map(|_| &files[random.random_range(0..files.len())]);
        let mut bytes = fs::read(file).unwrap();
        let kind = ["remove", "truncate", "flip", "swap", "foreign", "stray"][random.random_range(0..6)];
        match kind {
            "remove" => fs::remove_file(file).unwrap(),
            "truncate" => fs::write(file, &bytes[..random.random_range(0..bytes.len().max(1))]).unwrap(),
            "flip" if !bytes.is_empty() => {
                let at = random.random_range(0..bytes.len());
                bytes[at] ^= 1 << random.random_range(0..8);
                fs::write(file, bytes).unwrap();
            }
            "swap" => {
                fs::write(file, fs::read(other).unwrap()).unwrap();
                fs::write(other, bytes).unwrap();
            }
            "foreign" => {
                let same_name = foreign
                    .iter()
                    .find(|(path, _)| path.file_name() == file.file_name());
                let (_, content) = same_name.or_else(|| foreign.iter().next()).unwrap();
                fs::write(file, content).unwrap();
            }
            _ => add_stray(file, &bytes, random),
        }
        descriptions.push(format!("{kind} {}", file.strip_prefix(root).unwrap().display()));
    }
    descriptions
}

/// Adds a stray file of the kind that desktops, file servers and users leave next to an object.
fn add_stray(beside: &Path, bytes: &[u8], random: &mut StdRng) {
    let name = beside.file_name().unwrap().to_str().unwrap();
    let strays = [
        "Thumbs.db".to_owned(),
        format!("._{name}"),
        format!("{name}.bak"),
        format!("{name} (1)"),
        format!("@eaDir/{name}"),
    ];
    let stray = beside.with_file_name(&strays[random.random_range(0..strays.len())]);
    fs::create_dir_all(stray.parent().unwrap()).unwrap();
    fs::write(stray, &bytes[..bytes.len() / 2]).unwrap();
}

/// Counts the leading blocks that are still in an object that held them in `undamaged`, at the same offset.
pub fn count_intact_prefix(blocks: &dyn BlockReader, undamaged: &Snapshot, current: &Snapshot) -> u64 {
    let survives = |block: &[u8]| {
        undamaged.iter().any(|(path, before)| {
            let at = before.windows(block.len()).position(|bytes| bytes == block);
            at.zip(current.get(path))
                .is_some_and(|(at, after)| after.get(at..at + block.len()) == Some(block))
        })
    };
    blocks
        .scan_encrypted(Height(1))
        .take_while(|block| survives(&block.as_ref().unwrap().bytes))
        .count() as u64
}

/// A journal as it was at an earlier height, so that a test can archive it in steps.
pub struct JournalPrefix<'a>(pub &'a dyn BlockReader, pub u64);

impl BlockReader for JournalPrefix<'_> {
    fn head(&self) -> Height {
        Height(self.1)
    }

    fn read(&self, height: Height) -> Result<journal::Block, JournalError> {
        self.0.read(height)
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        Box::new(
            self.0
                .scan(from)
                .take((self.1 + 1).saturating_sub(from.0) as usize),
        )
    }

    fn scan_encrypted(&self, from: Height) -> EncryptedBlockScan<'_> {
        Box::new(
            self.0
                .scan_encrypted(from)
                .take((self.1 + 1).saturating_sub(from.0) as usize),
        )
    }
}
