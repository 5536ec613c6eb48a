//! Decides whether a span of a query is a name of its own, or a fragment of a different name.
//!
//! Without a delimiter, a town after a name looks like one more surname. A span gets the benefit of that doubt,
//! except in the cases here, each of which would flag many unrelated parties.

use super::alignment::Relation;
use super::chance::ACRONYM_LETTERS_MAX;
use super::mention::DISTINCTIVE_LETTERS_MIN;
use super::name::{Role, Token};
use super::places::{starts_with_place, starts_with_street};
use super::score::Match;
use super::vocabulary::Uses;
use super::words::Script;
use super::{Positions, ends, range, span};
use crate::TextKind;

/// How many tokens on each side of a span can continue its name.
const REACH: usize = 3;

/// Whether the text around the paired span can be ignored.
pub(super) fn stands_alone(found: &Match<'_>) -> bool {
    let (query, paired) = (found.query, found.alignment.query);
    let (start, end) = (paired.trailing_zeros() as usize, paired.ilog2() as usize + 1);
    let is_attached = |position: &usize| !query.is_delimited_at(*position);
    let before = (0..=start).rev().take(REACH).take_while(is_attached).count();
    // A town or a street ends a name as a comma does, unless it is a part of a company's name.
    let mut after = (end..).take(REACH).take_while(is_attached).count();
    let following = &query.tokens[end..end + after];
    let is_corporate = |token: &Token| matches!(token.role, Role::Generic | Role::LegalForm(_));
    if (starts_with_place(following) || starts_with_street(following)) && !following.iter().any(is_corporate)
    {
        after = 0;
    }
    let attached = range(start - before, end + after) & !span(paired);
    let counts = |token: &&Token| {
        token.weight > 0.3 || matches!(token.role, Role::Initial | Role::Number | Role::LegalForm(_))
    };
    if query.at(paired).filter(counts).count() < 2 {
        return is_named_in_prose(found) || word_stands_alone(found, start, attached);
    }
    if attached == 0 {
        return true;
    }
    // Transliteration loses so much that parts of unrelated names in these scripts resemble listed names.
    let is_lossy = |set| {
        query
            .at(set)
            .any(|token| token.spelling.script != Script::Alphabet)
    };
    if is_lossy(paired) && is_lossy(attached) {
        return is_verbatim(found) && end - start > 2;
    }
    let is_stretched = found
        .alignment
        .pairs
        .iter()
        .any(|pair| pair.listed.count_ones() > 1 && matches!(pair.relation, Relation::Spelling(41..)));
    !is_stretched && !replaces_word(found, attached)
}

/// Whether the span has the whole listed name, letter for letter.
fn is_verbatim(found: &Match<'_>) -> bool {
    found.missing() == 0
        && found
            .alignment
            .pairs
            .iter()
            .all(|pair| pair.relation == Relation::Spelling(0))
}

/// Whether free text has an organization's whole name in a word that means nothing else. Its neighbors continue no name there.
fn is_named_in_prose(found: &Match<'_>) -> bool {
    let ([pair], [listed]) = (&found.alignment.pairs[..], &found.listed.tokens[..]) else {
        return false;
    };
    if found.kind != TextKind::FreeText || !found.is_entity || found.is_weak || !pair.query.is_power_of_two()
    {
        return false;
    }
    let (word, letters) = (found.query.first_at(pair.query), usize::from(pair.letters));
    let is_unknown = |it: &Token| {
        it.role == Role::Word && it.spelling.script == Script::Alphabet && !it.uses.has(Uses::ORDINARY)
    };
    match pair.relation {
        Relation::Spelling(0) if word.written.is_ascii() => {
            // Capitals tell an acronym from a rare personal name, and an acronym has no accents.
            let is_acronym = !word.written.contains(char::is_lowercase)
                && !word.is_everyday()
                && !word.uses.has(Uses::COMMON)
                && !word.uses.has(Uses::PLACE);
            letters > ACRONYM_LETTERS_MAX && (is_unknown(word) || is_acronym)
        }
        Relation::Spelling(_) => letters >= DISTINCTIVE_LETTERS_MIN && is_unknown(word) && is_unknown(listed),
        _ => false,
    }
}

/// One word needs more evidence, or a ship named "Maria" would match everybody of that name, and "Berlin Industries"
/// every address in that city.
fn word_stands_alone(found: &Match<'_>, start: usize, attached: Positions) -> bool {
    let query = found.query;
    let is_leading = start == 0 || query.tokens[start - 1].role == Role::Payment;
    let is_certain = is_verbatim(found) && !found.is_weak;
    if attached == 0 {
        return is_leading || is_certain;
    }
    let weight = found.paired_weight();
    let is_compound = found.listed.tokens.len() > 1;
    if found.listed.is_organization {
        // Many ships have a given name, so they need a digit in the name, or a street and its number after it.
        let has_digit = |token: &Token| {
            token
                .written
                .contains(|character: char| character.is_ascii_digit())
        };
        let is_marked = query.tokens[start..]
            .iter()
            .take(3)
            .enumerate()
            .take_while(|(offset, token)| *offset == 0 || token.place.delimiter.is_none())
            .any(|(_, token)| has_digit(token));
        is_certain
            && (is_compound
                || weight >= 1.0 && query.is_delimited_at(start) && (found.is_entity || is_marked))
    } else {
        is_certain && is_compound && weight > 1.0
    }
}

/// Whether the `attached` text takes the place of a listed word that the span lacks.
fn replaces_word(found: &Match<'_>, attached: Positions) -> bool {
    let (query, listed, paired) = (found.query, found.listed, found.alignment.query);
    // "Quellmar Oil Norvia Ltd" is another registered name than "Quellmar Oil Ltd".
    let is_legal_form = |token: &Token| matches!(token.role, Role::LegalForm(_));
    let following = attached & !range(0, paired.ilog2() as usize);
    if listed.at(found.missing()).any(is_legal_form) && query.at(following).any(is_legal_form) {
        return true;
    }
    let missing_ends = found.missing() & ends(listed.required);
    if found.missing() & listed.required == 0 {
        return false;
    }
    let resumes = |token: &Token| {
        listed
            .at(found.missing())
            .any(|other| other.role != Role::Particle && other.spelling.text == token.spelling.text)
    };
    if query.at(attached).any(resumes) {
        return true;
    }
    if missing_ends == 0 {
        return false;
    }
    let lacks_first = missing_ends.trailing_zeros() == listed.required.trailing_zeros();
    let neighbor = attached & if lacks_first { paired >> 1 } else { paired << 1 };
    if listed.is_organization {
        return query.at(neighbor).any(|token| token.role == Role::Generic);
    }
    // Another personal name beside a part of the listed one makes it somebody else's.
    let is_name = |it: &Token| {
        it.role == Role::Word
            && it.uses.has(Uses::PERSONAL_NAME)
            && !it.uses.has(Uses::PLACE)
            && !it.is_everyday()
    };
    if found.neighbors().into_iter().flatten().any(is_name) {
        return true;
    }
    let may_have_two = listed.family != 0 || listed.may_have_two_surnames;
    let is_no_name = query.at(neighbor).all(|it| {
        it.uses.has(Uses::EVERYDAY)
            && matches!(it.role, Role::Word | Role::Generic)
            && !it.uses.has(Uses::PERSONAL_NAME)
    });
    neighbor != 0 && !((may_have_two || is_no_name) && found.is_short_name())
}
