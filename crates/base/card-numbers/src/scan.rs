//! Finds card numbers in folded text. Each group of digits is examined a bounded number of times.

use crate::context;
use crate::number::{CardNumber, DIGITS_MIN};
use std::ops::Range;

/// The longest gap between two groups, as in `4111 - 1111`.
const GAP_BYTES_MAX: usize = 3;
const GROUPS_MAX: usize = 5;

/// The sizes of the groups in which cards are printed and typed. Where two fit, the longer comes first.
const LAYOUTS: &[&[usize]] = &[
    &[4, 4, 4, 4, 3],
    &[4, 4, 4, 4, 2],
    &[4, 4, 4, 4, 1],
    &[4, 4, 4, 4],
    &[4, 4, 4, 3],
    &[4, 4, 4, 2],
    &[4, 4, 4, 1],
    &[4, 6, 5],
    &[4, 6, 4],
    &[4, 3, 3, 3],
    &[6, 13],
    &[8, 8],
];

pub(crate) fn is_separator(byte: u8) -> bool {
    matches!(byte, b' ' | b'-' | b'.')
}

/// The number of digits at the start of the text.
pub(crate) fn leading_digits(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// The first position, at or after `from`, at which 13 digits or separators follow. It tests each window from
/// its end, and so skips most bytes of ordinary text.
pub(crate) fn next_window(text: &[u8], mut from: usize) -> Option<usize> {
    loop {
        let window = text.get(from..)?.first_chunk::<DIGITS_MIN>()?;
        match window
            .iter()
            .rposition(|byte| !byte.is_ascii_digit() && !is_separator(*byte))
        {
            Some(other) => from += other + 1,
            None => return Some(from),
        }
    }
}

pub(crate) fn contains(text: &[u8]) -> bool {
    cards(text).next().is_some()
}

/// The positions of the card numbers, in order and without overlap.
pub(crate) fn cards(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let (mut position, mut previous_end) = (0, None);
    std::iter::from_fn(move || {
        loop {
            let window = next_window(text, position)?;
            let start = window
                + text[window..]
                    .iter()
                    .take_while(|byte| is_separator(**byte))
                    .count();
            let is_card = |card: &Range<usize>| !context::rules_out(text, card, previous_end);
            if let Some(card) = candidate_at(text, start).filter(is_card) {
                (position, previous_end) = (card.end, Some(card.end));
                return Some(card);
            }
            position = start + leading_digits(&text[start..]);
        }
    })
}

/// The valid number, whatever its context, that begins with the group of digits at `start`.
pub(crate) fn candidate_at(text: &[u8], start: usize) -> Option<Range<usize>> {
    let valid_until = |end: usize| {
        let number = CardNumber::from_ascii(text[start..end].iter().copied());
        number.is_ok().then_some(start..end)
    };
    match leading_digits(&text[start..]) {
        size @ DIGITS_MIN.. => return valid_until(start + size),
        4 | 6 | 8 => {}
        _ => return None,
    }
    let (mut sizes, mut ends, mut position) = ([0; GROUPS_MAX], [0; GROUPS_MAX], start);
    for (size, end) in sizes.iter_mut().zip(&mut ends) {
        *size = leading_digits(&text[position..]);
        *end = position + *size;
        let gap = text[*end..].iter().take(GAP_BYTES_MAX);
        position = *end + gap.take_while(|byte| is_separator(**byte)).count();
    }
    let mut layouts = LAYOUTS.iter().filter(|layout| sizes.starts_with(layout));
    layouts.find_map(|layout| valid_until(ends[layout.len() - 1]))
}
