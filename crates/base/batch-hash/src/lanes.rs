//! Pads messages as FIPS 180-4 says, and feeds them to a compression function that takes one block of each.

use crate::{Digest, Message};
use std::sync::LazyLock;

pub(crate) const LANES: usize = 8;
const BLOCK_BYTES: usize = 64;
const LENGTH_BYTES: usize = 8;

pub(crate) type Block = [u8; BLOCK_BYTES];
/// The eight words of the state, each for every lane.
pub(crate) type States = [[u32; LANES]; 8];

/// The state after a prefix of whole blocks.
#[derive(Clone, Copy)]
pub(crate) struct Start {
    state: [u32; 8],
    bytes: usize,
}

impl Start {
    pub const EMPTY: Self = Self {
        state: [
            0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
        ],
        bytes: 0,
    };
}

#[derive(Clone, Copy)]
pub(crate) struct Lanes {
    pub compress: fn(&mut States, &[Block; LANES]),
    /// With fewer lanes in use on average, the library is faster.
    pub busy_lanes_min: usize,
}

fn block_count([head, tail]: &Message<'_>) -> usize {
    (head.len() + tail.len() + 1 + LENGTH_BYTES).div_ceil(BLOCK_BYTES)
}

/// Writes one block of the padded message.
fn fill(block: &mut Block, start: Start, message @ &[head, tail]: &Message<'_>, index: usize) {
    let (offset, length) = (index * BLOCK_BYTES, head.len() + tail.len());
    let head_left = head.get(offset..).unwrap_or_default();
    let tail_left = tail.get(offset.saturating_sub(head.len())..).unwrap_or_default();
    let next_part = if head_left.is_empty() {
        tail_left
    } else {
        head_left
    };
    if let Some(whole) = next_part.first_chunk() {
        *block = *whole;
        return;
    }
    *block = [0; BLOCK_BYTES];
    let mut filled = 0;
    for part in [head_left, tail_left].into_iter().filter(|it| !it.is_empty()) {
        let count = part.len().min(BLOCK_BYTES - filled);
        block[filled..][..count].copy_from_slice(&part[..count]);
        filled += count;
    }
    if index == length / BLOCK_BYTES {
        block[filled] = 0x80;
    }
    if index + 1 == block_count(message) {
        let bits = 8 * (start.bytes + length) as u64;
        block[BLOCK_BYTES - LENGTH_BYTES..].copy_from_slice(&bits.to_be_bytes());
    }
}

impl Lanes {
    /// `None` if the CPU lacks the instructions. The first call runs a self-test, because hashes are stored for good.
    pub fn get() -> Option<Self> {
        static DETECTED: LazyLock<Option<Lanes>> = LazyLock::new(|| {
            #[cfg(target_arch = "x86_64")]
            let detected = crate::avx512::detect();
            #[cfg(not(target_arch = "x86_64"))]
            let detected: Option<Lanes> = None;
            let bytes: [u8; 200] = std::array::from_fn(|index| index as u8);
            let messages: [Message<'_>; LANES] = std::array::from_fn(|lane| [&bytes[lane * 25..], &[]]);
            let expected = messages.each_ref().map(crate::sha256);
            detected.inspect(|it| assert_eq!(it.hash(Start::EMPTY, &messages), expected, "SHA-256 self-test"))
        });
        *DETECTED
    }

    pub fn if_faster_for(messages: &[Message<'_>]) -> Option<Self> {
        let blocks = messages.iter().map(block_count);
        let steps = blocks.clone().max()?;
        Self::get().filter(|it| blocks.sum::<usize>() >= it.busy_lanes_min * steps)
    }

    pub fn start_after(self, block: &Block) -> Start {
        let mut states = Start::EMPTY.state.map(|word| [word; LANES]);
        (self.compress)(&mut states, &[*block; LANES]);
        Start {
            state: states.map(|it| it[0]),
            bytes: BLOCK_BYTES,
        }
    }

    /// Takes at most [`LANES`] messages. A lane whose message has ended computes on, and its result is ignored.
    pub fn hash(self, start: Start, messages: &[Message<'_>]) -> [Digest; LANES] {
        let mut states = start.state.map(|word| [word; LANES]);
        let (mut blocks, mut digests) = ([[0; BLOCK_BYTES]; LANES], [Digest::default(); LANES]);
        let counts: [usize; LANES] = std::array::from_fn(|lane| messages.get(lane).map_or(0, block_count));
        for index in 0..counts.into_iter().max().unwrap_or(0) {
            for lane in (0..LANES).filter(|lane| index < counts[*lane]) {
                fill(&mut blocks[lane], start, &messages[lane], index);
            }
            (self.compress)(&mut states, &blocks);
            for lane in (0..LANES).filter(|lane| index + 1 == counts[*lane]) {
                for (bytes, words) in digests[lane].as_chunks_mut().0.iter_mut().zip(&states) {
                    *bytes = words[lane].to_be_bytes();
                }
            }
        }
        digests
    }
}
