//! Recognizes IBANs (ISO 13616) and RF creditor references (ISO 11649), which share their check digits.

use crate::scan::is_separator;

/// How far back an IBAN can begin: 34 characters, and the gaps between its groups.
const LOOK_BACK_BYTES: usize = 52;
const REFERENCE_CHARACTERS_MAX: usize = 25;

/// The countries, by the length of their IBANs.
const COUNTRIES: &[(usize, &str)] = &[
    (15, "NO"),
    (16, "BE"),
    (18, "DK FI FK FO GL NL SD"),
    (19, "MK SI"),
    (20, "AT BA EE KZ LT LU MN XK"),
    (21, "CH HR LI LV"),
    (22, "BG BH CR DE GB GE IE ME RS VA"),
    (23, "AE GI IL IQ OM SO TL"),
    (24, "AD CZ ES MD PK RO SA SE SK TN VG"),
    (25, "AO CV LY MZ PT ST"),
    (26, "DZ IR IS TR"),
    (27, "BI CM DJ FR GR IT MC MG MR SM"),
    (28, "AL AZ BF BJ BY CI CY DO GT HN HU LB MA ML NI PL SN SV"),
    (29, "BR EG PS QA UA"),
    (30, "JO KW MU YE"),
    (31, "MT SC"),
    (32, "LC"),
    (33, "RU"),
];

/// Whether the byte at `position` belongs to a valid IBAN or creditor reference, printed in groups or not.
pub(crate) fn covers(text: &[u8], position: usize) -> bool {
    (position.saturating_sub(LOOK_BACK_BYTES)..=position)
        .any(|start| valid_length(&text[start..]).is_some_and(|length| start + length > position))
}

/// The length in bytes of the IBAN or reference at the start of the text.
fn valid_length(text: &[u8]) -> Option<usize> {
    let (head, _) = text.split_first_chunk::<4>()?;
    if !head[..2].iter().all(u8::is_ascii_alphabetic) || !head[2..].iter().all(u8::is_ascii_digit) {
        return None;
    }
    let is_code = |code: &str| code.as_bytes().eq_ignore_ascii_case(&head[..2]);
    let lengths = match COUNTRIES.iter().find(|(_, codes)| codes.split(' ').any(is_code)) {
        Some((length, _)) => *length..=*length,
        None if is_code("RF") => 5..=REFERENCE_CHARACTERS_MAX,
        None => return None,
    };
    let (mut remainder, mut characters, mut found) = (0, head.len(), None);
    for (index, byte) in text.iter().enumerate().take(LOOK_BACK_BYTES).skip(head.len()) {
        if is_separator(*byte) {
            continue;
        }
        if !byte.is_ascii_alphanumeric() || characters == *lengths.end() {
            break;
        }
        (remainder, characters) = (append(remainder, byte), characters + 1);
        let ends_number = !text.get(index + 1).is_some_and(u8::is_ascii_digit);
        if lengths.contains(&characters) && ends_number && head.iter().fold(remainder, append) == 1 {
            found = Some(index + 1);
        }
    }
    found
}

/// One step of ISO 7064 MOD 97-10, in which the letters count from 10 to 35.
fn append(remainder: u32, byte: &u8) -> u32 {
    let value = char::from(*byte)
        .to_digit(36)
        .expect("the byte is a letter or a digit");
    (remainder * if value < 10 { 10 } else { 100 } + value) % 97
}
