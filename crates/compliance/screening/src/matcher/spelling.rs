//! The distance between two spellings of a word, and the keys under which similar spellings meet in the index.

use super::words::Script;
use smallvec::SmallVec;
use smol_str::SmolStr;

/// One symbol for each sound of a word.
pub(super) type Sounds = SmallVec<u8, 23>;

/// A distance in hundredths of one arbitrary typing error.
pub(super) type Distance = u16;

pub(super) const ONE_EDIT: Distance = 100;
/// The distance of two different spellings with the same sound.
pub(super) const SAME_SOUND: Distance = 20;
const TRANSPOSITION: Distance = 65;
/// Longer words match only if they are equal.
pub(super) const LETTERS_MAX: usize = 48;

/// Letter groups that romanization systems use for one sound. `S` stands for "sh", `C` for "ch" and `c` for "ts".
const SOUNDS: &[(&str, &str)] = &[
    ("shch", "S"),
    ("tsch", "C"),
    ("dsch", "j"),
    ("sch", "S"),
    ("tch", "C"),
    ("dzh", "j"),
    ("sh", "S"),
    ("ch", "C"),
    ("cz", "C"),
    ("zh", "j"),
    ("dj", "j"),
    ("kh", "h"),
    ("gh", "g"),
    ("ph", "f"),
    ("th", "t"),
    ("dh", "d"),
    ("bh", "b"),
    ("ck", "k"),
    ("ts", "c"),
    ("tz", "c"),
    ("ce", "se"),
    ("ci", "si"),
    ("cy", "si"),
    ("ou", "u"),
    ("oo", "u"),
    ("ee", "i"),
    ("c", "k"),
    ("q", "k"),
    ("x", "ks"),
    ("w", "v"),
    ("y", "i"),
];

/// For each letter, the bits of the letters that may follow it in one of the [`SOUNDS`].
const CONTINUATIONS: [u32; 256] = {
    let (mut table, mut row) = ([0; 256], 0);
    while row < SOUNDS.len() {
        let group = SOUNDS[row].0.as_bytes();
        table[group[0] as usize] |= if group.len() > 1 {
            letter_bit(group[1])
        } else {
            u32::MAX
        };
        row += 1;
    }
    table[b'j' as usize] |= letter_bit(0);
    table
};

pub(super) const fn letter_bit(letter: u8) -> u32 {
    1 << (letter % 32)
}

/// For each sound, the symbol of its family of similar consonants, or 0 if a skeleton omits it.
const FAMILIES: [u8; 256] = {
    let (mut table, mut sound) = ([0; 256], 0);
    while sound < 128 {
        table[sound as usize] = match sound {
            b'a' | b'e' | b'i' | b'o' | b'u' | b'v' | b'h' => 0,
            b'g' | b'j' => b'k',
            b'S' | b'C' | b'c' | b'z' => b's',
            b'd' => b't',
            b'b' | b'f' => b'p',
            other => other,
        };
        sound += 1;
    }
    table
};

/// Sounds that languages and romanizations exchange, with the cost of doing so.
const SIMILAR_SOUNDS: &[(&[u8; 2], u8)] = &[
    (b"ei", 30),
    (b"ou", 30),
    (b"ae", 40),
    (b"ij", 30),
    (b"uv", 40),
    (b"SC", 15),
    (b"Ch", 35),
    (b"Ck", 35),
    (b"Cj", 45),
    (b"Cc", 50),
    (b"Ss", 50),
    (b"sz", 30),
    (b"cz", 35),
    (b"cs", 40),
    (b"gk", 45),
    (b"gj", 45),
    (b"gh", 60),
    (b"hk", 55),
    (b"dt", 55),
    (b"dz", 60),
    (b"st", 75),
    (b"bp", 55),
    (b"fv", 40),
    (b"bv", 60),
    (b"fp", 60),
    (b"jz", 65),
];

const SUBSTITUTIONS: [[u8; 128]; 128] = {
    let mut costs = [[ONE_EDIT as u8; 128]; 128];
    let mut cell = 0;
    while cell < 128 * 128 {
        let (left, right) = (cell / 128, cell % 128);
        if left == right {
            costs[left][right] = 0;
        } else if is_vowel(left as u8) && is_vowel(right as u8) {
            costs[left][right] = 60;
        }
        cell += 1;
    }
    let mut row = 0;
    while row < SIMILAR_SOUNDS.len() {
        let (&[left, right], cost) = SIMILAR_SOUNDS[row];
        costs[left as usize][right as usize] = cost;
        costs[right as usize][left as usize] = cost;
        row += 1;
    }
    costs
};

const fn is_vowel(sound: u8) -> bool {
    matches!(sound, b'a' | b'e' | b'i' | b'o' | b'u')
}

/// Whether a spelling is one word, and how closely it must match if it is several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Joining {
    Single,
    /// It may differ slightly from a single word.
    Loose,
    /// It matches only the same letters.
    Exact,
}

/// A word, or several words written together, in lower-case ASCII.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Spelling {
    pub text: SmolStr,
    /// The text with one symbol per sound, and without doubled letters.
    sounds: Sounds,
    pub script: Script,
}

impl Spelling {
    pub fn new(text: &str, script: Script) -> Self {
        let (mut sounds, mut last) = (Sounds::new(), 0);
        let mut rest = text.as_bytes();
        while let Some(&first) = rest.first() {
            let next = rest.get(1).copied().unwrap_or(0);
            let (length, sound) = match rest {
                _ if CONTINUATIONS[usize::from(first)] & letter_bit(next) == 0 => (1, &rest[..1]),
                // At the start of a word, "x" is the "sh" of pinyin.
                [b'x', b'i' | b'u', ..] if sounds.is_empty() => (1, &b"S"[..]),
                b"j" if script == Script::Alphabet => (1, &b"i"[..]),
                _ => SOUNDS
                    .iter()
                    .find(|(group, _)| {
                        group.as_bytes()[0] == first && rest.iter().take(group.len()).eq(group.as_bytes())
                    })
                    .map_or((1, &rest[..1]), |(group, sound)| (group.len(), sound.as_bytes())),
            };
            for &symbol in sound {
                if last != symbol || symbol.is_ascii_digit() {
                    sounds.push(symbol);
                }
                last = symbol;
            }
            rest = &rest[length..];
        }
        // Russian "Е" at the start of a word is written "E" or "Ye".
        if sounds.starts_with(b"ie") && sounds.len() > 4 {
            sounds.remove(0);
        }
        Self {
            text: text.into(),
            sounds,
            script,
        }
    }

    /// The sounds, with "e" as "i" and "o" as "u". Most spellings of one name share this form.
    pub fn broad_sounds(&self) -> Sounds {
        self.rewrite(|_, sound| {
            (
                sound + u8::from(sound == b'e') * (b'i' - b'e') + u8::from(sound == b'o') * (b'u' - b'o'),
                true,
            )
        })
    }

    /// The sounds, without the distinctions on which romanizations of Korean disagree.
    fn korean_sounds(&self) -> Sounds {
        let merge = |&sound| match sound {
            b'C' => b'j',
            b'S' => b's',
            b'g' => b'k',
            b'd' => b't',
            b'b' => b'p',
            b'r' => b'l',
            b'o' => b'u',
            other => other,
        };
        self.sounds.iter().map(merge).collect()
    }

    /// The sounds that a consonantal script and its romanizations have in common.
    pub fn consonants(&self) -> Sounds {
        self.rewrite(|_, sound| (sound, (FAMILIES[usize::from(sound)] != 0) | (sound == b'h')))
    }

    /// The consonants, with each family of similar consonants as one symbol.
    fn skeleton(&self) -> Sounds {
        self.rewrite(|last, sound| {
            let family = FAMILIES[usize::from(sound)];
            (family, (family != 0) & (family != last))
        })
    }

    /// Maps and filters the sounds without a branch. `rule` gets the last symbol that was kept and a sound, and returns
    /// a symbol and whether to keep it.
    fn rewrite(&self, rule: impl Fn(u8, u8) -> (u8, bool)) -> Sounds {
        let mut sounds = Sounds::from(self.sounds.as_slice());
        let (symbols, mut length, mut last) = (&mut sounds[..], 0, 0);
        for &sound in &self.sounds {
            let (symbol, is_kept) = rule(last, sound);
            symbols[length] = symbol;
            length += usize::from(is_kept);
            last = std::hint::select_unpredictable(is_kept, symbol, last);
        }
        sounds.truncate(length);
        sounds
    }

    /// The key under which a word is found by its beginning, if that is long enough to be searched for.
    pub fn prefix_key(&self) -> Option<u32> {
        Some(hash(3, self.text.as_bytes().get(..5)?))
    }

    /// The index keys. Two words are compared only if they share one, which they do if their skeletons are equal,
    /// or if their letters, their sounds or their long skeletons differ by one edit. The [`exact_key`] comes first.
    pub fn keys(&self, joining: Joining) -> Vec<u32> {
        let mut keys = Vec::with_capacity(LETTERS_MAX);
        let mut add = |kind: u8, form: &[u8], with_deletions: bool| {
            keys.push(hash(kind, form));
            if with_deletions && form.len() <= LETTERS_MAX {
                let mut prefix = hash(kind, &[]);
                for gap in 0..form.len() {
                    keys.push(extend_hash(prefix, &form[gap + 1..]));
                    prefix = extend_hash(prefix, &form[gap..=gap]);
                }
            }
        };
        let is_single = joining == Joining::Single;
        add(0, self.text.as_bytes(), is_single && self.text.len() >= 3);
        if joining != Joining::Exact {
            add(0, &self.broad_sounds(), is_single && self.sounds.len() >= 5);
            let skeleton = self.skeleton();
            // Joined words are numerous, and a short skeleton would make too many of them candidates.
            if is_single || skeleton.len() >= 5 {
                add(1, &skeleton, skeleton.len() >= 6);
            }
            let consonants = self.consonants();
            if consonants.len() >= 3 {
                add(2, &consonants, is_single && consonants.len() >= 5);
            }
        }
        keys
    }

    /// The distance to `other`, or `None` if they are different words. One beyond `wanted` may be wrong or missing.
    pub fn distance(&self, other: &Self, wanted: Distance) -> Option<Distance> {
        if self.text == other.text {
            return Some(0);
        }
        let shorter = self.text.len().min(other.text.len());
        let longer = self.text.len().max(other.text.len());
        if longer > LETTERS_MAX || shorter < 2 {
            return None;
        }
        let typo = || typing_error(self.text.as_bytes(), other.text.as_bytes());
        match (self.script, other.script) {
            // A similar syllable is a different character, and so a different name.
            (Script::Han, _) | (_, Script::Han) => typo().filter(|_| shorter >= 7),
            (Script::Hangul, Script::Hangul) => None,
            (Script::Hangul, _) | (_, Script::Hangul) => {
                (self.korean_sounds() == other.korean_sounds()).then_some(SAME_SOUND)
            }
            (Script::Consonantal, Script::Consonantal) if self.sounds == other.sounds => Some(2 * SAME_SOUND),
            (Script::Consonantal, Script::Consonantal) => {
                typo().filter(|&cost| longer >= 5 || cost < ONE_EDIT)
            }
            (Script::Consonantal, _) => unvocalized_distance(&self.sounds, &other.sounds),
            (_, Script::Consonantal) => unvocalized_distance(&other.sounds, &self.sounds),
            _ => {
                let limit = match shorter {
                    ..=2 => 50,
                    3..=4 => 100,
                    5..=7 => 140,
                    _ => 170,
                };
                let by_sound = sound_distance(&self.sounds, &other.sounds, wanted.min(limit) - SAME_SOUND);
                by_sound
                    .map(|cost| cost + SAME_SOUND)
                    .into_iter()
                    .chain(typo().filter(|_| longer > 2))
                    .min()
            }
        }
    }
}

/// The one of [`Spelling::keys`] that stands for the unchanged letters.
pub(super) fn exact_key(text: &str) -> u32 {
    hash(0, text.as_bytes())
}

/// FNV-1a. A collision only adds a candidate, which is then compared in full.
fn hash(kind: u8, bytes: &[u8]) -> u32 {
    extend_hash(extend_hash(0x811c_9dc5, &[kind]), bytes)
}

fn extend_hash(hash: u32, bytes: &[u8]) -> u32 {
    bytes.iter().fold(hash, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    })
}

/// The cost of the one insertion, deletion, substitution or transposition by which two words differ.
pub(super) fn typing_error(left: &[u8], right: &[u8]) -> Option<Distance> {
    // One error changes the length by at most 1, and leaves one end of a longer word intact.
    let has_other_ends = left.len() > 2 && left.first() != right.first() && left.last() != right.last();
    if left.len().abs_diff(right.len()) > 1 || has_other_ends {
        return None;
    }
    let prefix = left.iter().zip(right).take_while(|(a, b)| a == b).count();
    let (left, right) = (&left[prefix..], &right[prefix..]);
    let suffix = left
        .iter()
        .rev()
        .zip(right.iter().rev())
        .take_while(|(a, b)| a == b)
        .count();
    match (&left[..left.len() - suffix], &right[..right.len() - suffix]) {
        ([] | [_], [] | [_]) => Some(ONE_EDIT),
        ([a, b], [c, d]) if a == d && b == c => Some(TRANSPOSITION),
        _ => None,
    }
}

fn sound_distance(left: &[u8], right: &[u8], limit: Distance) -> Option<Distance> {
    let gap = |sound| match sound {
        b'e' | b'h' | b'i' => 55,
        b'a' | b'o' | b'u' => 70,
        _ => ONE_EDIT,
    };
    if left.len().abs_diff(right.len()) * 55 > limit.into() {
        return None;
    }
    edit_distance(left, right, limit, substitution, gap, gap)
}

/// Compares a word from a consonantal script with one whose vowels are written.
fn unvocalized_distance(bare: &[u8], full: &[u8]) -> Option<Distance> {
    let substitute = |bare, full| match (bare, full) {
        (b'v', b'o' | b'u') | (b'i', b'e') => 0,
        (b'a', b'e' | b'i' | b'o' | b'u') => 10,
        (b'b', b'p' | b'v') | (b'p', b'f') | (b'k' | b'j', b'g') | (b'S', b's') | (b't', b's') => 25,
        _ => substitution(bare, full),
    };
    let bare_gap = |sound| match sound {
        b'a' => 15,
        b'h' | b'i' | b'v' => 45,
        _ => ONE_EDIT,
    };
    let full_gap = |sound| match sound {
        b'h' => 45,
        _ if is_vowel(sound) => 5,
        _ => ONE_EDIT,
    };
    let limit = if bare.len() >= 5 { ONE_EDIT } else { 40 };
    edit_distance(bare, full, limit, substitute, bare_gap, full_gap).map(|cost| cost + SAME_SOUND)
}

fn substitution(left: u8, right: u8) -> Distance {
    SUBSTITUTIONS[usize::from(left & 0x7f)][usize::from(right & 0x7f)].into()
}

/// The weighted Levenshtein distance, if it is at most `limit`.
fn edit_distance(
    left: &[u8],
    right: &[u8],
    limit: Distance,
    substitute: impl Fn(u8, u8) -> Distance,
    left_gap: impl Fn(u8) -> Distance,
    right_gap: impl Fn(u8) -> Distance,
) -> Option<Distance> {
    // The letter "x" is two sounds.
    let mut row = [0; 2 * LETTERS_MAX + 1];
    for (column, &sound) in right.iter().enumerate() {
        row[column + 1] = row[column] + right_gap(sound);
    }
    for &left_sound in left {
        let deletion = left_gap(left_sound);
        let mut diagonal = row[0];
        row[0] += deletion;
        let (mut previous, mut lowest) = (row[0], row[0]);
        for (cell, &right_sound) in row[1..].iter_mut().zip(right) {
            let replaced = diagonal + substitute(left_sound, right_sound);
            diagonal = *cell;
            *cell = replaced
                .min(*cell + deletion)
                .min(previous + right_gap(right_sound));
            previous = *cell;
            lowest = lowest.min(previous);
        }
        if lowest > limit {
            return None;
        }
    }
    Some(row[right.len()]).filter(|&distance| distance <= limit)
}
