//! Describes a match in sentences for a compliance officer.

use super::Positions;
use super::alignment::{Pair, Relation};
use super::name::Name;
use super::score::{Match, Order};
use super::spelling::{ONE_EDIT, SAME_SOUND};
use super::words::Reading;

/// How many characters of a name one sentence quotes.
const QUOTED_CHARS_MAX: usize = 120;

pub(super) fn explain(found: &Match<'_>, reading: Reading) -> Vec<String> {
    let mut sentences: Vec<String> = found
        .alignment
        .pairs
        .iter()
        .map(|pair| describe(found, pair))
        .collect();
    if found.extra() != 0 {
        sentences.push(format!(
            "Only the screened name contains {}.",
            quote(found.query, found.extra())
        ));
    }
    let ignored = found.query.all() & !found.scope;
    if ignored != 0 {
        sentences.push(format!(
            "The other text, {}, does not affect the score.",
            quote(found.query, ignored)
        ));
    }
    if let Some(lost @ 1..) = found.cut_off {
        sentences.push(format!(
            "The screened name may have been cut off before {}.",
            quote(found.listed, lost)
        ));
    }
    if found.missing() != 0 {
        sentences.push(format!(
            "Only the listed name contains {}.",
            quote(found.listed, found.missing())
        ));
    }
    let remarks = [
        (
            found.order() != Order::Same,
            "The words are in a different order.",
        ),
        (found.has_conflict(), "Each name has a word that the other lacks."),
        (
            found.is_too_partial(),
            "The shared words are too few to identify the party.",
        ),
        (
            found.is_weak,
            "The publisher marks the listed name as a weak alias.",
        ),
        (
            reading == Reading::Lookalike,
            "Cyrillic or Greek letters were read as the Latin letters that they resemble.",
        ),
        (
            reading == Reading::Reversed,
            "The screened name was read backwards.",
        ),
        (
            reading == Reading::Separated,
            "Words that run together were read apart.",
        ),
    ];
    sentences.extend(
        remarks
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, remark)| remark.to_owned()),
    );
    sentences
}

fn describe(found: &Match<'_>, pair: &Pair) -> String {
    let (query, listed) = (quote(found.query, pair.query), quote(found.listed, pair.listed));
    let is_joined = pair.query.count_ones() + pair.listed.count_ones() > 2;
    let relation = match pair.relation {
        Relation::Spelling(0) if query.to_lowercase() == listed.to_lowercase() => "is the same as",
        Relation::Spelling(0) if is_joined => "has the same letters as",
        Relation::Spelling(0) => "is, in plain Latin letters, the same as",
        Relation::Spelling(..=SAME_SOUND) => "sounds the same as",
        Relation::Spelling(..=ONE_EDIT) => "is a close spelling of",
        Relation::Spelling(_) => "is a distant spelling of",
        Relation::Equivalent => "is a known variant of",
        Relation::Truncated => "is the beginning of",
        Relation::TextAfter => "starts with",
        Relation::TextBefore => "ends with",
        Relation::Initial => "has the same initial as",
        Relation::SameLegalForm => "is a legal form equivalent to",
        Relation::OtherLegalForm => "is a different legal form from",
        Relation::OtherNumber => "is a different number from",
    };
    let spacing = if is_joined { ", with different spacing" } else { "" };
    format!("{query} {relation} the listed {listed}{spacing}.")
}

fn quote(name: &Name, set: Positions) -> String {
    let text = name
        .at(set)
        .map(|token| &*token.written)
        .collect::<Vec<_>>()
        .join(" ");
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("\"{}…\"", &text[..end]),
        None => format!("\"{text}\""),
    }
}
