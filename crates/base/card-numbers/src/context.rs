//! Recognizes valid numbers that are part of something else. Each rule reads a bounded distance, or only the
//! adjacent group of digits.

use crate::iban;
use crate::scan::{candidate_at, is_separator, leading_digits};
use std::ops::Range;

/// The shortest run of hexadecimal digits that counts as a hash or an id.
const HASH_CHARACTERS_MIN: usize = 24;
/// The longest phone number (E.164).
const PHONE_DIGITS_MAX: usize = 15;
/// The longest cardholder name on track 1 (ISO/IEC 7813).
const TRACK_NAME_MAX: usize = 26;
const UUID_LAYOUT: &[u8; 36] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";

/// Whether the number at `card` is part of something else. `previous_end` is the end of the last card found.
pub(crate) fn rules_out(text: &[u8], card: &Range<usize>, previous_end: Option<usize>) -> bool {
    let (before, number, after) = (&text[..card.start], &text[card.clone()], &text[card.end..]);
    let is_other_number = match leading_digits(number) == number.len() {
        true => is_in_amount(before, after) || is_in_hash(text, card),
        false => is_in_uuid(text, card.start) || has_more_groups(text, card, previous_end),
    };
    is_other_number || is_phone_number(before, number) || iban::covers(text, card.start)
}

/// The end of the magnetic stripe data that follows a number ending at `end`, if there is any: a separator,
/// on track 1 a name, then the expiry date as YYMM, the service code and the issuer's digits.
pub(crate) fn track_end(text: &[u8], end: usize) -> Option<usize> {
    let name_bytes = match &text[end..] {
        [b'=' | b'D' | b'd', ..] => 0,
        [b'^', name @ ..] => {
            1 + name
                .iter()
                .take(TRACK_NAME_MAX + 1)
                .position(|byte| *byte == b'^')?
        }
        _ => return None,
    };
    let data = end + 1 + name_bytes;
    let digits = leading_digits(&text[data..]);
    (digits >= 7 && is_month(&text[data + 2..data + 4])).then_some(data + digits)
}

fn is_month(digits: &[u8]) -> bool {
    matches!(digits, [b'0', b'1'..=b'9'] | [b'1', b'0'..=b'2'])
}

fn trailing_digits(text: &[u8]) -> usize {
    text.iter().rev().take_while(|byte| byte.is_ascii_digit()).count()
}

/// A plus sign after a letter or digit is a form-encoded space or a field separator, not a dialling prefix.
fn is_phone_number(before: &[u8], number: &[u8]) -> bool {
    let has_plus = before.strip_suffix(b"+");
    has_plus.is_some_and(|rest| !rest.last().is_some_and(u8::is_ascii_alphanumeric))
        && number.iter().filter(|byte| byte.is_ascii_digit()).count() <= PHONE_DIGITS_MAX
}

/// Whether the number is one side of a decimal mark. A further mark or a slash makes it a list or a date, as
/// in `17,4111111111111111,Doe` and `4111111111111111,12/28`.
fn is_in_amount(before: &[u8], after: &[u8]) -> bool {
    let continues =
        |rest: &[u8]| matches!(rest, [b'.' | b',' | b'/', next, ..] if next.is_ascii_alphanumeric());
    let is_fraction = match before {
        [integer @ .., mark @ (b'.' | b',')] => {
            let digits = trailing_digits(integer);
            let is_list = continues(after)
                || integer[..integer.len() - digits].last().is_some_and(|earlier| {
                    let groups_thousands = digits == 3 && earlier != mark;
                    matches!(earlier, b'.' | b',' | b'/') && !groups_thousands
                });
            (1..=PHONE_DIGITS_MAX).contains(&digits) && !is_list
        }
        _ => false,
    };
    let is_integer = match after {
        [mark @ (b'.' | b','), fraction @ ..] => {
            let (digits, digits_max) = (leading_digits(fraction), if *mark == b'.' { 9 } else { 2 });
            (1..=digits_max).contains(&digits) && !continues(&fraction[digits..])
        }
        _ => false,
    };
    is_fraction || is_integer
}

fn is_in_hash(text: &[u8], card: &Range<usize>) -> bool {
    fn count_hex<'a>(bytes: impl Iterator<Item = &'a u8>) -> usize {
        bytes
            .take(HASH_CHARACTERS_MIN)
            .take_while(|byte| byte.is_ascii_hexdigit())
            .count()
    }
    let (left, right) = (
        count_hex(text[..card.start].iter().rev()),
        count_hex(text[card.end..].iter()),
    );
    // A chip's copy of track 2 is hexadecimal too: the number, `D`, digits, and perhaps an `F` as padding.
    let is_track = track_end(text, card.end).is_some_and(|end| {
        let padding = usize::from(matches!(text.get(end), Some(b'F' | b'f')));
        left == 0 && count_hex(text[end + padding..].iter()) == 0
    });
    left + card.len() + right >= HASH_CHARACTERS_MIN && !is_track
}

fn is_in_uuid(text: &[u8], position: usize) -> bool {
    let fits = |(expected, byte): (&u8, &u8)| match expected {
        b'-' => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    let nearby = &text[position.saturating_sub(UUID_LAYOUT.len() - 1)..];
    let windows = nearby.windows(UUID_LAYOUT.len());
    windows
        .take(UUID_LAYOUT.len().min(position + 1))
        .any(|window| UUID_LAYOUT.iter().zip(window).all(fits))
}

/// Whether a number in groups of four is part of a longer one. An adjacent group does not count if it is a
/// year or an expiry date, or belongs to an IBAN or another card.
fn has_more_groups(text: &[u8], card: &Range<usize>, previous_end: Option<usize>) -> bool {
    let number = &text[card.clone()];
    if leading_digits(number) != 4 {
        return false;
    }
    let gap = &number[4..4 + number[4..].iter().take_while(|byte| is_separator(**byte)).count()];
    let extends_left = text[..card.start].strip_suffix(gap).is_some_and(|before| {
        trailing_digits(before) == 4
            && !before[before.len() - 4..].starts_with(b"20")
            && previous_end != Some(before.len())
            && !iban::covers(text, before.len() - 1)
    });
    let extends_right = text[card.end..].strip_prefix(gap).is_some_and(|after| {
        trailing_digits(number) == 4
            && leading_digits(after) == 4
            && !is_month(&after[..2])
            && !after.starts_with(b"20")
            && !(matches!(after[0], b'2' | b'3') && is_month(&after[2..4]))
            && candidate_at(text, card.end + gap.len()).is_none()
    });
    extends_left || extends_right
}
