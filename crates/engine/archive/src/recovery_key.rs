//! The recovery key, which decrypts the recovery bundle, and its printable form.
//!
//! The key can be split with Shamir's secret sharing, so that a threshold of the key holders can reconstruct
//! it. This module is pure apart from randomness.

use aws_lc_rs::digest::{SHA256, digest};
use blahaj::{Share, Sharks};
use data_encoding::BASE32_NOPAD;
use std::collections::BTreeSet;

pub(crate) const KEY_BYTES: usize = 32;
/// The threshold, the share's index, and the share itself.
const SHARE_BYTES: usize = 2 + KEY_BYTES;
const CHECKSUM_BYTES: usize = 4;
/// The number of characters per printed group.
const GROUP_CHARS: usize = 5;
/// The search for matching shares stops after this many subsets, which covers any 13 shares.
const SUBSETS_MAX: usize = 8_192;

/// 256 random bits.
#[derive(Clone, PartialEq, Eq)]
pub struct RecoveryKey([u8; KEY_BYTES]);

impl RecoveryKey {
    /// Generates a random key.
    ///
    /// # Panics
    /// Panics if the system's random generator fails.
    #[must_use]
    pub fn generate() -> Self {
        let mut bytes = [0; KEY_BYTES];
        aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
        Self(bytes)
    }

    pub(crate) fn bytes(&self) -> [u8; KEY_BYTES] {
        self.0
    }

    /// Splits the key into `holders` printable shares. Any `threshold` of them reconstruct the key, and fewer
    /// reveal nothing about it. `threshold` must be between 1 and `holders`.
    #[must_use]
    pub fn split(&self, holders: u8, threshold: u8) -> Vec<String> {
        let shares = Sharks(threshold).dealer(&self.0).take(holders.into());
        shares
            .map(|share| format_share(threshold, &Vec::from(&share)))
            .collect()
    }
}

/// The key shares that were entered, with their line numbers. Some may belong to other recovery keys.
pub struct KeyShares(Vec<(usize, Vec<u8>)>);

impl KeyShares {
    /// Parses one share per line, in any case and order, with or without spaces and dashes. Repeated shares
    /// are ignored.
    ///
    /// # Errors
    /// Returns a message that names the mistyped line, or says how many shares are needed.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut shares: Vec<(usize, Vec<u8>)> = Vec::new();
        let lines = (1..).zip(text.lines().map(str::trim));
        for (line_number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            let share = parse_share(line)
                .ok_or_else(|| format!("line {line_number}: not a valid key share; check for typos"))?;
            if shares.iter().all(|(_, known)| *known != share) {
                shares.push((line_number, share));
            }
        }
        let threshold = shares
            .iter()
            .map(|(_, share)| share[0])
            .min()
            .ok_or("the input contains no recovery key")?;
        let shares = Self(shares);
        if shares.candidate_keys().is_empty() {
            let share_count = shares.0.iter().filter(|(_, share)| share[0] == threshold).count();
            return Err(
                match share_count == shares.0.len() && share_count < threshold.into() {
                    true => format!(
                        "too few distinct key shares: found {share_count}, but {threshold} are needed"
                    ),
                    false => "the shares belong to different recovery keys, and no key has enough of them"
                        .to_owned(),
                },
            );
        }
        Ok(shares)
    }

    /// Returns the distinct keys that subsets of the shares produce, each with the line numbers of the
    /// contributing shares.
    pub(crate) fn candidate_keys(&self) -> Vec<(RecoveryKey, BTreeSet<usize>)> {
        let mut keys: Vec<(RecoveryKey, BTreeSet<usize>)> = Vec::new();
        // Each entry is a subset that is being extended, as indexes in ascending order.
        let mut subsets: Vec<Vec<usize>> = (0..self.0.len()).rev().map(|first| vec![first]).collect();
        for _ in 0..SUBSETS_MAX {
            let Some(subset) = subsets.pop() else {
                break;
            };
            let threshold = self.0[subset[0]].1[0];
            if subset.len() < threshold.into() {
                let is_compatible = |share: &[u8]| {
                    share[0] == threshold && subset.iter().all(|at| self.0[*at].1[1] != share[1])
                };
                let extensions = (subset[subset.len() - 1] + 1..self.0.len())
                    .rev()
                    .filter(|at| is_compatible(&self.0[*at].1));
                subsets.extend(extensions.map(|at| [&subset[..], &[at]].concat()));
                continue;
            }
            let shares: Vec<Share> = subset
                .iter()
                .filter_map(|at| Share::try_from(&self.0[*at].1[1..]).ok())
                .collect();
            let Some(key) = Sharks(threshold)
                .recover(&shares)
                .ok()
                .and_then(|key| key.try_into().ok())
                .map(RecoveryKey)
            else {
                continue;
            };
            let line_numbers = subset.iter().map(|at| self.0[*at].0);
            match keys.iter_mut().find(|(known, _)| *known == key) {
                Some((_, lines)) => lines.extend(line_numbers),
                None => keys.push((key, line_numbers.collect())),
            }
        }
        // Mixing shares of different keys gives a different wrong key for each subset, so the key with the
        // most shares is the likeliest.
        keys.sort_by_key(|(_, lines)| std::cmp::Reverse(lines.len()));
        keys
    }

    /// The line numbers of all distinct shares.
    pub(crate) fn line_numbers(&self) -> BTreeSet<usize> {
        self.0.iter().map(|(number, _)| *number).collect()
    }
}

fn format_share(threshold: u8, share: &[u8]) -> String {
    let mut bytes = vec![threshold];
    bytes.extend_from_slice(share);
    let checksum = digest(&SHA256, &bytes);
    bytes.extend_from_slice(&checksum.as_ref()[..CHECKSUM_BYTES]);
    let letters = BASE32_NOPAD.encode(&bytes);
    let groups: Vec<&str> = (0..letters.len())
        .step_by(GROUP_CHARS)
        .map(|at| &letters[at..letters.len().min(at + GROUP_CHARS)])
        .collect();
    groups.join("-")
}

fn parse_share(line: &str) -> Option<Vec<u8>> {
    let letters: String = line
        .chars()
        .filter(|letter| !letter.is_whitespace() && !"-–—_".contains(*letter))
        .map(|letter| match letter.to_ascii_uppercase() {
            // The Base32 alphabet does not contain these digits.
            '0' => 'O',
            '1' => 'I',
            '8' => 'B',
            letter => letter,
        })
        .collect();
    let mut bytes = BASE32_NOPAD.decode(letters.as_bytes()).ok()?;
    let checksum = bytes.split_off(bytes.len().checked_sub(CHECKSUM_BYTES)?);
    let is_valid = bytes.len() == SHARE_BYTES
        && bytes[0] > 0
        && digest(&SHA256, &bytes).as_ref()[..CHECKSUM_BYTES] == checksum;
    is_valid.then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threshold_of_shares_recovers_the_key_in_any_spelling() {
        let key = RecoveryKey::generate();
        let lines = key.split(5, 3);
        for subset in [[0, 1, 2], [4, 2, 0], [3, 1, 4]] {
            let typed = subset.map(|at| lines[at].to_lowercase().replace('-', " ").replace('o', "0"));
            let text = format!(
                "\u{2028}# from the safe\r\n\r\n{}\r\n{}\r\n",
                typed.join("\r\n"),
                typed[0]
            );
            let shares = KeyShares::parse(text.trim_start_matches('\u{2028}')).unwrap();
            assert!(shares.candidate_keys()[0].0 == key);
        }
        let single_share = key.split(1, 1);
        assert!(KeyShares::parse(&single_share[0]).unwrap().candidate_keys()[0].0 == key);
    }

    #[test]
    fn shares_of_another_key_do_not_hide_the_right_one() {
        let key = RecoveryKey::generate();
        let (new, old) = (key.split(5, 3), RecoveryKey::generate().split(5, 3));
        let text = [&old[0], &new[0], &new[1], &old[3], &new[4]]
            .map(String::as_str)
            .join("\n");
        let keys = KeyShares::parse(&text).unwrap().candidate_keys();
        let (_, lines) = keys.iter().find(|(found, _)| *found == key).unwrap();
        assert_eq!(*lines, BTreeSet::from([2, 3, 5]));
    }

    #[test]
    fn invalid_shares_are_reported() {
        let (lines, others) = (
            RecoveryKey::generate().split(3, 2),
            RecoveryKey::generate().split(3, 3),
        );
        let parse_error = |lines: &[&String]| {
            let text: Vec<&str> = lines.iter().map(|line| line.as_str()).collect();
            KeyShares::parse(&text.join("\n")).err().unwrap()
        };
        assert!(parse_error(&[]).contains("no recovery key"));
        assert!(parse_error(&[&lines[0], &lines[0]]).contains("found 1, but 2"));
        assert!(parse_error(&[&lines[0], &others[1]]).contains("different recovery keys"));
        let mut mistyped = lines[1].clone();
        let last = if mistyped.pop() == Some('A') { 'C' } else { 'A' };
        mistyped.push(last);
        assert_eq!(
            parse_error(&[&lines[0], &mistyped]),
            "line 2: not a valid key share; check for typos"
        );
    }
}
