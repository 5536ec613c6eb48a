//! SHA-256's compression function (FIPS 180-4, section 6.2.2) for eight blocks. No branch or address depends on the data.
//!
//! It uses 256-bit registers, because 512-bit ones lower the clock rate of some CPUs.

use crate::lanes::{Block, LANES, Lanes, States};
use std::arch::x86_64::{
    __m256i, _mm256_add_epi32 as add, _mm256_extract_epi32 as extract, _mm256_permute2x128_si256,
    _mm256_ror_epi32 as rotate, _mm256_set1_epi32, _mm256_setr_epi32, _mm256_srli_epi32 as shift,
    _mm256_ternarylogic_epi32 as logic, _mm256_unpackhi_epi32, _mm256_unpacklo_epi32,
};

// The truth tables of three functions of three bits.
const XOR: i32 = 0x96;
const CHOOSE: i32 = 0xca;
const MAJORITY: i32 = 0xe8;

const ROUND_CONSTANTS: [u32; 64] = [
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
];

#[allow(unsafe_code, reason = "the compiler cannot see a check of CPU features")]
pub(crate) fn detect() -> Option<Lanes> {
    (is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512vl")).then(|| Lanes {
        // SAFETY: `compress` is safe code that needs only the features which were just detected.
        compress: |states, blocks| unsafe { compress(states, blocks) },
        busy_lanes_min: if is_x86_feature_detected!("sha") { 6 } else { 2 },
    })
}

#[target_feature(enable = "avx512f,avx512vl")]
#[inline]
fn vector(word: impl Fn(usize) -> u32) -> __m256i {
    let at = |lane| word(lane).cast_signed();
    _mm256_setr_epi32(at(0), at(1), at(2), at(3), at(4), at(5), at(6), at(7))
}

/// Reads half of each block, and transposes it so that each vector has the same word of every block.
#[target_feature(enable = "avx512f,avx512vl")]
#[inline]
fn read_words<const FIRST: usize>(blocks: &[Block; LANES], words: &mut [__m256i; 64]) {
    let row = |lane: usize| vector(|index| u32::from_be_bytes(blocks[lane].as_chunks().0[FIRST + index]));
    let interleave = |[a, b, c, d]: [__m256i; 4]| {
        [
            _mm256_unpacklo_epi32(a, c),
            _mm256_unpackhi_epi32(a, c),
            _mm256_unpacklo_epi32(b, d),
            _mm256_unpackhi_epi32(b, d),
        ]
    };
    let low = interleave(interleave([row(0), row(1), row(2), row(3)]));
    let high = interleave(interleave([row(4), row(5), row(6), row(7)]));
    for index in 0..4 {
        words[FIRST + index] = _mm256_permute2x128_si256::<0x20>(low[index], high[index]);
        words[FIRST + index + 4] = _mm256_permute2x128_si256::<0x31>(low[index], high[index]);
    }
}

#[target_feature(enable = "avx512f,avx512vl")]
fn compress(states: &mut States, blocks: &[Block; LANES]) {
    let mut schedule = [_mm256_set1_epi32(0); 64];
    read_words::<0>(blocks, &mut schedule);
    read_words::<8>(blocks, &mut schedule);
    for round in 16..64 {
        let (early, late) = (schedule[round - 15], schedule[round - 2]);
        let sigma0 = logic::<XOR>(rotate::<7>(early), rotate::<18>(early), shift::<3>(early));
        let sigma1 = logic::<XOR>(rotate::<17>(late), rotate::<19>(late), shift::<10>(late));
        schedule[round] = add(
            add(add(schedule[round - 16], schedule[round - 7]), sigma0),
            sigma1,
        );
    }
    let mut before = [_mm256_set1_epi32(0); 8];
    for (loaded, words) in before.iter_mut().zip(&*states) {
        *loaded = vector(|lane| words[lane]);
    }
    let mut working = before;
    // Eight unrolled rounds rename the registers instead of moving them.
    for (words, constants) in schedule
        .as_chunks::<8>()
        .0
        .iter()
        .zip(ROUND_CONSTANTS.as_chunks::<8>().0)
    {
        for (word, constant) in words.iter().zip(constants) {
            let [a, b, c, d, e, f, g, h] = working;
            let sum0 = logic::<XOR>(rotate::<2>(a), rotate::<13>(a), rotate::<22>(a));
            let sum1 = logic::<XOR>(rotate::<6>(e), rotate::<11>(e), rotate::<25>(e));
            let input = add(add(*word, _mm256_set1_epi32(constant.cast_signed())), h);
            let t1 = add(add(input, logic::<CHOOSE>(e, f, g)), sum1);
            let t2 = add(sum0, logic::<MAJORITY>(a, b, c));
            working = [add(t1, t2), a, b, c, add(d, t1), e, f, g];
        }
    }
    for (index, words) in states.iter_mut().enumerate() {
        let sum = add(before[index], working[index]);
        *words = [
            extract::<0>(sum),
            extract::<1>(sum),
            extract::<2>(sum),
            extract::<3>(sum),
            extract::<4>(sum),
            extract::<5>(sum),
            extract::<6>(sum),
            extract::<7>(sum),
        ]
        .map(i32::cast_unsigned);
    }
}
