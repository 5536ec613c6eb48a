//! How words are used, according to public data. `NOTICE` names the sources of the table.

use foldhash::HashMap;
use smol_str::SmolStr;
use std::sync::LazyLock;

/// The letters of the table in the order of their bits: given name, surname, everyday word and place. A capital means a common one.
/// The last two letters mark any other word that is frequent in English books, and a fairly common given name.
const FLAGS: &str = "gswpGSWPnf";

/// What a word is known as. An unknown word has no use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Uses(u16);

/// The words lie within the table, which saves a cache miss.
static TABLE: LazyLock<HashMap<SmolStr, Uses>> = LazyLock::new(|| {
    let rows = include_str!("../../data/words.txt")
        .lines()
        .filter_map(|line| line.split_once(' '));
    let parse = |flags: &str| {
        Uses(
            flags
                .chars()
                .filter_map(|it| FLAGS.find(it))
                .fold(0, |set, bit| set | 1 << bit),
        )
    };
    rows.map(|(word, flags)| (word.into(), parse(flags))).collect()
});

impl Uses {
    pub const PERSONAL_NAME: Self = Self(0b0011_0011);
    pub const COMMON_NAME: Self = Self(0b0011_0000);
    pub const COMMON_GIVEN_NAME: Self = Self(0b10_0001_0000);
    pub const EVERYDAY: Self = Self(0b0100_0100);
    pub const COMMON_WORD: Self = Self(0b0100_0000);
    pub const PLACE: Self = Self(0b1000_1000);
    pub const LARGE_PLACE: Self = Self(0b1000_0000);
    pub const COMMON: Self = Self(0b1111_0000);
    pub const ORDINARY: Self = Self(0b1111_1111);
    /// This includes well-known listed parties.
    pub const ANY: Self = Self(u16::MAX);
    pub const GIVEN_NAME: Self = Self(0b0001_0001);

    /// The uses of a word in lower-case ASCII.
    pub fn of(word: &str) -> Self {
        TABLE.get(word).copied().unwrap_or_default()
    }

    pub fn has(self, any_of: Self) -> bool {
        self.0 & any_of.0 != 0
    }

    /// The words that have one of these uses.
    pub fn words(self) -> impl Iterator<Item = &'static str> {
        TABLE
            .iter()
            .filter(move |(_, uses)| uses.has(self))
            .map(|(word, _)| word.as_str())
    }
}
