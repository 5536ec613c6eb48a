//! Recovery codes for users who have lost their second factor. The codes are shown once, stored as keyed
//! hashes, and valid for one login each.

use crate::{MacKey, Seed, StoredValueError, stored_format};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};

const CODE_COUNT: usize = 10;
/// Characters per code, displayed in two groups.
const CODE_LENGTH: usize = 10;
/// Excludes look-alike characters. With 32 symbols, each character carries 5 bits.
const ALPHABET: &[u8; 32] = b"abcdefghjkmnpqrstuvwxyz234567890";
const PURPOSE: &str = "recovery code";

/// A user's unused recovery codes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecoveryCodes {
    /// The number of the data key that the hashes were computed with.
    data_key: u32,
    /// The MAC of each unused code, in hexadecimal.
    hashes: Vec<String>,
}

/// Newly generated recovery codes.
#[derive(Debug)]
pub struct NewRecoveryCodes {
    /// The plaintext codes, to be displayed exactly once.
    pub plaintext: Vec<String>,
    /// The hashes to store.
    pub stored: RecoveryCodes,
}

impl RecoveryCodes {
    /// Generates ten codes for this user. They replace any previous codes.
    #[must_use]
    pub fn generate(user: &str, key: &MacKey, seed: &Seed) -> NewRecoveryCodes {
        let plaintext: Vec<String> = (0..CODE_COUNT).map(|index| derive_code(seed, index)).collect();
        let hash = |code: &String| HEXLOWER.encode(key.sign(PURPOSE, &[user, &normalize(code)]).as_ref());
        let stored = Self {
            data_key: key.number,
            hashes: plaintext.iter().map(hash).collect(),
        };
        NewRecoveryCodes { plaintext, stored }
    }

    /// Parses the output of [`Self::to_text`].
    ///
    /// # Errors
    /// [`StoredValueError`].
    pub fn from_text(stored: &str) -> Result<Self, StoredValueError> {
        stored_format::read("recovery codes", stored)
    }

    /// Serializes the hashes for storage.
    #[must_use]
    pub fn to_text(&self) -> String {
        stored_format::write(self)
    }

    /// The number of unused codes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.hashes.len()
    }

    /// The number of the key that [`Self::redeem`] needs.
    #[must_use]
    pub fn data_key(&self) -> u32 {
        self.data_key
    }

    /// Uses up a code and returns the remaining ones, which must be stored before the login succeeds. Returns
    /// `None` if the code is wrong or already used.
    #[must_use]
    pub fn redeem(&self, user: &str, code: &str, key: &MacKey) -> Option<Self> {
        let code = normalize(code);
        let matches_code = |hash: &String| {
            let hash = HEXLOWER.decode(hash.as_bytes()).unwrap_or_default();
            key.verify(PURPOSE, &[user, &code], &hash)
        };
        let used_index = self.hashes.iter().position(matches_code)?;
        let mut remaining = self.clone();
        remaining.hashes.remove(used_index);
        Some(remaining)
    }
}

fn derive_code(seed: &Seed, index: usize) -> String {
    let bytes: [u8; CODE_LENGTH] = seed.derive_bytes(&format!("{PURPOSE} {index}"));
    let letters: String = bytes
        .iter()
        .map(|byte| char::from(ALPHABET[usize::from(byte % 32)]))
        .collect();
    let (first, second) = letters.split_at(CODE_LENGTH / 2);
    format!("{first}-{second}")
}

/// Drops separators and case, which vary when users type a code.
fn normalize(code: &str) -> String {
    let letters = code.chars().filter(|it| it.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_works_once_and_only_for_its_user() {
        let key = MacKey::new(3, &[5; 32]);
        let generated = RecoveryCodes::generate("anna", &key, &Seed::from_bytes([9; 32]));
        assert_eq!(
            (
                generated.plaintext.len(),
                generated.stored.remaining(),
                generated.stored.data_key()
            ),
            (CODE_COUNT, CODE_COUNT, 3)
        );
        let typed = generated.plaintext[4].to_uppercase().replace('-', " ");
        let remaining = generated
            .stored
            .redeem("anna", &typed, &key)
            .expect("the code is valid");
        assert_eq!(remaining.remaining(), CODE_COUNT - 1);
        assert_eq!(
            remaining.redeem("anna", &typed, &key),
            None,
            "the code is already used"
        );
        assert!(remaining.redeem("anna", &generated.plaintext[5], &key).is_some());
        assert_eq!(
            remaining.redeem("bert", &generated.plaintext[5], &key),
            None,
            "the code is another user's"
        );
        assert_eq!(
            remaining.redeem("anna", &generated.plaintext[5], &MacKey::new(3, &[6; 32])),
            None
        );
        assert_eq!(remaining.redeem("anna", "", &key), None);
        let reparsed = RecoveryCodes::from_text(&remaining.to_text()).expect("the stored form parses");
        assert_eq!(reparsed, remaining);
        assert!(
            remaining
                .to_text()
                .starts_with(r#"{"v":"1","data_key":3,"hashes":[""#)
        );
    }
}
