//! Tests that `verify` detects each kind of block corruption in a real data directory and reports its height.

use crate::support::{list_files_recursively, request, two_accounts};
use journal::ShardId;
use ledger::{Height, Transfer, TransferFlags};
use node::{Node, NodeOptions, Request, RequestBody, VerifyReport};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use storage::{FileSystem, KeyRing};
use tempfile::TempDir;

const PAGE_BYTES: usize = 4_096;
/// The smallest possible segment. A block with one transfer takes one page; larger ones take a few.
const SEGMENT_BYTES: u64 = 6 * PAGE_BYTES as u64;

/// The location of a block on disk.
#[derive(Clone, Debug)]
struct BlockLocation {
    file: PathBuf,
    offset: usize,
    length: usize,
    height: u64,
}

/// A cleanly shut down data directory, with a copy of its files for resetting it.
struct TestDirectory {
    temp_dir: TempDir,
    original_files: Vec<(PathBuf, Vec<u8>)>,
    blocks: Vec<BlockLocation>,
}

fn options(directory: &Path) -> NodeOptions {
    NodeOptions {
        snapshot_rows: 8,
        index_flush_rows: 16,
        segment_bytes: SEGMENT_BYTES,
        disk_reserve_bytes: 0,
        ..NodeOptions::new(directory)
    }
}

/// A request with `count` transfers. Every third is pending, so that holds are replayed too.
fn transfers(first_id: u128, count: u128) -> Request {
    let transfer = |id: u128| Transfer {
        flags: if id.is_multiple_of(3) {
            TransferFlags::PENDING
        } else {
            TransferFlags::empty()
        },
        ..fixtures::transfer(id, id)
    };
    request(RequestBody::CreateTransfers(fixtures::events(
        (first_id..first_id + count).map(transfer).collect(),
    )))
}

impl TestDirectory {
    async fn new() -> Self {
        let temp_dir = TempDir::new().unwrap();
        let node = Node::open(&options(temp_dir.path()), |_, _| {}).unwrap();
        node.submit_and_wait(request(two_accounts())).await.unwrap();
        for round in 0..21_u128 {
            // Include an occasional block of several pages.
            let count = if round % 7 == 3 { 100 } else { 1 };
            node.submit_and_wait(transfers(1 + round * 1_000, count))
                .await
                .unwrap();
        }
        tokio::task::block_in_place(|| node.stop());
        let blocks = locate_blocks(temp_dir.path());
        let files: std::collections::BTreeSet<_> = blocks.iter().map(|block| &block.file).collect();
        assert!(
            blocks.len() > 20 && files.len() > 3,
            "{} blocks in {} segments",
            blocks.len(),
            files.len()
        );
        assert!(blocks.iter().any(|block| block.length > PAGE_BYTES));
        let original_files = list_files_recursively(temp_dir.path())
            .into_iter()
            .map(|path| (path.clone(), std::fs::read(path).unwrap()))
            .collect();
        Self {
            temp_dir,
            original_files,
            blocks,
        }
    }

    fn restore(&self) {
        for file in list_files_recursively(self.temp_dir.path()) {
            std::fs::remove_file(file).unwrap();
        }
        for (path, bytes) in &self.original_files {
            std::fs::write(path, bytes).unwrap();
            let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
            std::fs::set_permissions(path, mode).unwrap();
        }
    }

    fn modify_file(&self, file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = std::fs::read(file).unwrap();
        change(&mut bytes);
        std::fs::write(file, bytes).unwrap();
    }

    fn verify(&self) -> VerifyReport {
        node::verify(&options(self.temp_dir.path()), |_, _, _| {}).expect("verification runs")
    }

    /// Asserts that the first problem names `height` and all earlier blocks are valid, then restores the
    /// directory.
    fn assert_problem_at(&self, height: u64, scenario: &str) {
        let report = self.verify();
        assert!(!report.is_ok(), "{scenario}: nothing was found");
        let height_text = format!("height {height}");
        let first_problem = &report.problems[0];
        let mentions_height = first_problem
            .split([':', ',', ';'])
            .any(|part| part.trim() == height_text)
            || first_problem.contains("JRN-0005") && first_problem.contains(&format!("{height_text} "))
            || first_problem.contains("JRN-0004")
                && first_problem.contains(&format!("height {},", height - 1));
        assert!(
            mentions_height,
            "{scenario}: {height_text} is not named by {first_problem:?}"
        );
        assert_eq!(report.height, Height(height - 1), "{scenario}");
        self.restore();
        assert!(
            self.verify().is_ok(),
            "{scenario}: the restored directory must verify"
        );
    }
}

/// The location of each block.
fn locate_blocks(directory: &Path) -> Vec<BlockLocation> {
    let keys = KeyRing::read_or_create(&FileSystem, &directory.join("keys")).unwrap();
    let mut found = Vec::new();
    let journal = directory.join("journal");
    journal::walk(&FileSystem, &journal, &keys, ShardId(0), &mut |report| {
        assert!(report.problem.is_none(), "{:?}", report.problem);
        found.push(BlockLocation {
            file: report.file.to_owned(),
            offset: report.offset as usize,
            length: report.disk_bytes as usize,
            height: report.expected_height.0,
        });
        ControlFlow::Continue(())
    })
    .unwrap();
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_bit_in_any_part_of_any_block_is_found() {
    let directory = TestDirectory::new().await;
    for block in &directory.blocks {
        // In the header, at the start of the body, in its middle, and in the last byte on disk.
        for byte in [9, 199, 200, block.length / 2, block.length - 1] {
            directory.modify_file(&block.file, |bytes| bytes[block.offset + byte] ^= 0x10);
            directory.assert_problem_at(block.height, &format!("byte {byte} of block {}", block.height));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_block_is_found() {
    let directory = TestDirectory::new().await;
    for block in &directory.blocks {
        let range = block.offset..block.offset + block.length;
        directory.modify_file(&block.file, |bytes| bytes[range].fill(0));
        directory.assert_problem_at(block.height, &format!("block {} zeroed", block.height));
    }
    // Cut the block out and shift the rest up. Skip the last block of a segment, which has nothing after it.
    for pair in directory
        .blocks
        .windows(2)
        .filter(|pair| pair[0].file == pair[1].file)
    {
        let [block, _] = pair else { unreachable!() };
        let range = block.offset..block.offset + block.length;
        directory.modify_file(&block.file, |bytes| {
            bytes.drain(range);
            bytes.resize(SEGMENT_BYTES as usize, 0);
        });
        directory.assert_problem_at(block.height, &format!("block {} cut out", block.height));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_segment_is_found() {
    let directory = TestDirectory::new().await;
    for block in directory.blocks.iter().filter(|block| block.offset == 0) {
        std::fs::remove_file(&block.file).unwrap();
        directory.assert_problem_at(block.height, &format!("the segment of block {}", block.height));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn swapped_blocks_are_found() {
    let directory = TestDirectory::new().await;
    let blocks = &directory.blocks;
    let mut swap_count = 0;
    for (one, other) in blocks
        .iter()
        .flat_map(|one| blocks.iter().map(move |other| (one, other)))
    {
        if one.height >= other.height || one.length != other.length {
            continue;
        }
        swap_count += 1;
        let read = |location: &BlockLocation| {
            let bytes = std::fs::read(&location.file).unwrap();
            bytes[location.offset..location.offset + location.length].to_vec()
        };
        let (first, second) = (read(one), read(other));
        for (location, bytes) in [(one, second), (other, first)] {
            directory.modify_file(&location.file, |file| {
                file[location.offset..location.offset + location.length].copy_from_slice(&bytes);
            });
        }
        directory.assert_problem_at(
            one.height,
            &format!("blocks {} and {} swapped", one.height, other.height),
        );
    }
    assert!(swap_count > 100, "{swap_count} pairs are too few");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_duplicated_block_is_found() {
    let directory = TestDirectory::new().await;
    for pair in directory.blocks.windows(2) {
        let [block, next] = pair else { unreachable!() };
        if block.file != next.file || block.length != next.length {
            continue;
        }
        // Overwrite the next block.
        directory.modify_file(&block.file, |bytes| {
            bytes.copy_within(block.offset..block.offset + block.length, next.offset);
        });
        directory.assert_problem_at(next.height, &format!("block {} twice", block.height));
    }
    // Append a copy after the last block.
    let last = directory.blocks.last().unwrap();
    let end_offset = last.offset + last.length;
    assert!(
        end_offset + last.length <= SEGMENT_BYTES as usize,
        "the segment has space after the last block"
    );
    directory.modify_file(&last.file, |bytes| {
        bytes.copy_within(last.offset..end_offset, end_offset);
    });
    let report = directory.verify();
    assert!(!report.is_ok());
    assert!(
        report.problems[0].contains(&format!("height {}", last.height + 1)),
        "{:?}",
        report.problems
    );
    assert_eq!(
        report.height,
        Height(last.height),
        "all original blocks are valid"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_block_is_found() {
    let directory = TestDirectory::new().await;
    for block in &directory.blocks {
        for kept_bytes in [0, 1, 200, block.length - 1] {
            directory.modify_file(&block.file, |bytes| bytes.truncate(block.offset + kept_bytes));
            directory.assert_problem_at(
                block.height,
                &format!("block {} cut after {kept_bytes} bytes", block.height),
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_watermark_is_reported_and_the_blocks_are_still_checked() {
    let directory = TestDirectory::new().await;
    let watermark = directory.temp_dir.path().join("journal/durable");
    directory.modify_file(&watermark, |bytes| bytes.fill(0xa5));
    let report = directory.verify();
    assert_eq!(report.problem_count, 1, "{:?}", report.problems);
    assert!(
        report.problems[0].starts_with("JRN-0007"),
        "{:?}",
        report.problems
    );
    assert_eq!(report.blocks, directory.blocks.len() as u64);
    // Apply the remedy that the message recommends.
    std::fs::remove_file(&watermark).unwrap();
    assert!(directory.verify().is_ok());
}
