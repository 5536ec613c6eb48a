//! BICs and account numbers: the form in which they are compared, and how publishers mention them in remarks.

use crate::countries::is_country_code;
use crate::matcher::Uses;
use std::borrow::Cow;

/// The length of a BIC without its branch code.
pub(crate) const BIC_CHARS: usize = 8;
/// The most groups in which an IBAN is printed.
const IBAN_GROUPS_MAX: usize = 9;
/// A shorter number after the word "account" is more likely a year or a count.
const MENTIONED_ACCOUNT_CHARS_MIN: usize = 6;
const BIC_LABELS: [&str; 3] = ["swift", "bic", "swiftbic"];
/// What may stand between a label and its values.
const FILLERS: [&str; 8] = ["code", "codes", "no", "number", "and", "-", "/", ""];

/// The lengths of the addresses of digital currency wallets.
const WALLET_CHARS: std::ops::RangeInclusive<usize> = 26..=110;

/// Upper-case letters and digits, without leading zeros, the label `IBAN` or a BIC's head office code `XXX`.
pub(crate) fn canonical(text: &str) -> Cow<'_, str> {
    if is_code(text) && !text.starts_with('0') && !text.starts_with("IBAN") && !text.ends_with("XXX") {
        return text.into();
    }
    let mut key = match text.is_ascii() {
        true => text.to_ascii_uppercase(),
        false => any_ascii::any_ascii(text).to_ascii_uppercase(),
    };
    key.retain(|it| it.is_ascii_alphanumeric());
    if !is_bic(&key) {
        let kept = key.trim_start_matches("IBAN").trim_start_matches('0').len();
        key.drain(..key.len() - kept);
    } else if &key[BIC_CHARS..] == "XXX" {
        key.truncate(BIC_CHARS);
    }
    key.into()
}

/// The canonical form of a listed value, if it can be a BIC or an account number.
pub(crate) fn parse(text: &str) -> Option<String> {
    // A spreadsheet turns a long number into one such as 4.07028E+19.
    Some(canonical(text).into_owned()).filter(|key| (is_bic(key) || has_digit(key)) && !text.contains("E+"))
}

fn is_code(text: &str) -> bool {
    text.bytes().fold(true, |all, it| {
        all & (it.is_ascii_uppercase() | it.is_ascii_digit())
    })
}

pub(crate) fn is_bic(text: &str) -> bool {
    matches!(text.len(), 8 | 11) && is_code(text) && text.as_bytes()[4..6].iter().all(u8::is_ascii_uppercase)
}

pub(crate) fn has_digit(text: &str) -> bool {
    text.bytes().any(|it| it.is_ascii_digit())
}

pub(crate) fn is_iban(text: &str) -> bool {
    let has_shape = (15..=34).contains(&text.len())
        && matches!(
            text.as_bytes(),
            [b'A'..=b'Z', b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', ..]
        );
    let digits = text
        .chars()
        .skip(4)
        .chain(text.chars().take(4))
        .filter_map(|it| it.to_digit(36));
    has_shape
        && digits.fold(0, |rest, digit| {
            (rest * if digit < 10 { 10 } else { 100 } + digit) % 97
        }) == 1
}

/// Whether a publisher's type of document, such as `SWIFT/BIC`, is a BIC or an account.
pub(crate) fn is_label(text: &str) -> bool {
    text.trim()
        .to_ascii_lowercase()
        .starts_with("digital currency address")
        || has_word(text, &BIC_LABELS)
        || has_word(text, &["iban", "account"])
}

/// Whether the text has one of the words, which may be written with dots, as in "S.W.I.F.T.".
fn has_word(text: &str, words: &[&str]) -> bool {
    let is_wanted = |word: &str| words.iter().any(|it| it.eq_ignore_ascii_case(word));
    text.split(|it: char| !it.is_alphabetic() && it != '.')
        .any(|part| part.split('.').any(is_wanted) || part.contains('.') && is_wanted(&part.replace('.', "")))
}

/// The words that have the shape of a BIC and a country's code in it, and are no known words.
pub(crate) fn bics_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric()).filter(|word| {
        is_bic(word)
            && !has_digit(&word[..4])
            && is_country_code(&word[4..6])
            && !Uses::of(&word.to_ascii_lowercase()).has(Uses::ANY)
    })
}

/// The long words of digits and mixed-case or lower-case letters, which are the addresses of wallets.
pub(crate) fn wallets_in(remark: &str) -> impl Iterator<Item = &str> {
    let words = remark.split(|it: char| it.is_whitespace() || ":;,()".contains(it));
    words.map(|word| word.trim_end_matches('.')).filter(|word| {
        WALLET_CHARS.contains(&word.len())
            && word.bytes().all(|it| it.is_ascii_alphanumeric())
            && has_digit(word)
            && !is_code(word)
    })
}

/// The valid IBANs in a remark, and the BICs and account numbers that follow a label.
pub(crate) fn mentioned_in(remark: &str) -> Vec<String> {
    let words = remark.split(|it: char| it.is_whitespace() || ":#()".contains(it));
    // Punctuation stays at the end of a word, where it ends a number that is written in groups.
    let words: Vec<&str> = words
        .flat_map(|it| it.split_inclusive([',', ';']))
        .filter(|it| !it.is_empty())
        .collect();
    let (mut found, mut is_after_label) = (Vec::new(), false);
    for (position, word) in words.iter().enumerate() {
        let runs = joined_groups(&words[position..]);
        // The first group has at least four characters, unlike the label in "ID 1027739051009".
        found.extend(runs.iter().filter(|run| word.len() >= 4 && is_iban(run)).cloned());
        let plain = word.trim_end_matches(['.', ',']).to_ascii_lowercase();
        if is_label(word) {
            is_after_label = true;
        } else if is_after_label && !FILLERS.contains(&plain.as_str()) {
            let bic = runs.iter().find(|run| is_bic(run));
            let groups = words[position..]
                .iter()
                .take(runs.len())
                .take_while(|it| has_digit(it))
                .count();
            let number = runs[..groups]
                .last()
                .filter(|run| run.len() >= MENTIONED_ACCOUNT_CHARS_MIN);
            found.extend(bic.or(number).cloned());
            is_after_label = bic.is_some() && !word.ends_with([';', '.']);
        }
    }
    for bic in enumerated_bics(remark) {
        if !found.iter().any(|it| it == bic) {
            found.push(bic.to_owned());
        }
    }
    found
}

/// The BICs of a list after a label, whose items may be numbered and described. Each item must start with its BIC,
/// because a name in capitals often has the shape of one.
fn enumerated_bics(remark: &str) -> Vec<&str> {
    #[derive(Clone, Copy, PartialEq)]
    enum State {
        Outside,
        BeforeBic,
        AfterBic,
    }
    let (mut found, mut state, mut is_open) = (Vec::new(), State::Outside, false);
    let words = remark.split(|it: char| it.is_whitespace() || it == ':');
    for word in words.flat_map(|it| it.split_inclusive([',', ';'])) {
        if has_word(word, &BIC_LABELS) {
            (state, is_open) = (State::BeforeBic, false);
            continue;
        }
        if state == State::Outside {
            continue;
        }
        let is_aside = is_open || word.starts_with('(');
        is_open = (is_open || word.contains('(')) && !word.contains(')');
        let plain = word
            .trim_matches(|it: char| !it.is_alphanumeric())
            .to_ascii_lowercase();
        let is_numeral = plain
            .bytes()
            .all(|it| it.is_ascii_digit() || b"ivx".contains(&it));
        let is_item_number =
            word.ends_with([')', '.']) && (plain.len() == 1 || plain.len() <= 3 && is_numeral);
        let count = found.len();
        if state == State::BeforeBic {
            found.extend(bics_in(word));
        }
        if found.len() > count {
            state = State::AfterBic;
        } else if is_item_number || !is_aside && (plain == "or" || FILLERS.contains(&plain.as_str())) {
            state = State::BeforeBic;
        } else if state == State::BeforeBic && !is_aside {
            state = State::Outside;
            continue;
        }
        if !is_open && word.ends_with([',', ';']) {
            state = State::BeforeBic;
        } else if !is_open && word.ends_with('.') && !is_item_number {
            state = State::Outside;
        }
    }
    found
}

/// The first word, the first two words joined, and so on, while they consist of capitals and digits.
fn joined_groups(words: &[&str]) -> Vec<String> {
    let (mut runs, mut run) = (Vec::new(), String::new());
    for word in words.iter().take(IBAN_GROUPS_MAX) {
        let group = word.replace(['-', '/', '.', ',', ';'], "");
        if !is_code(&group) {
            break;
        }
        run.push_str(&group);
        runs.push(run.clone());
        if word.ends_with(['.', ',', ';']) {
            break;
        }
    }
    runs
}
