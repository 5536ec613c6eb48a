//! Scores an alignment: `1 - cost × scale - penalty`.
//!
//! Every difference between the names has a cost. The scale falls as the weight of the paired tokens rises, so a
//! distinctive name tolerates more differences than a common one. A penalty applies regardless of the weight.
//! `ceiling` bounds this score from above, and must follow any change that lowers a cost.

use super::alignment::{Alignment, Pair, Relation};
use super::lexicon::is_lineage_particle;
use super::name::{Name, Role, Token};
use super::spelling::Distance;
use super::vocabulary::Uses;
use super::words::{Reading, Script};
use super::{Positions, ends, positions, span};
use crate::TextKind;

/// The penalty for names that contradict each other, or that share too little to be compared.
pub(super) const CONTRADICTION: f32 = 0.3;
/// The paired weight at which the scale is 1. A common given name and an uncommon family name have about this much.
pub(super) const TYPICAL_WEIGHT: f32 = 1.75;
/// The most that any amount of text costs around a name that does not stand alone.
pub(super) const SURROUNDING_TEXT: f32 = 0.1;
/// The most that the words cost which a person's short name omits. Two common names alone cannot afford it.
pub(super) const SHORT_NAME: f32 = 0.14;
/// The same for a joint account, whose name rarely has room for middle names.
pub(super) const JOINT_SHORT_NAME: f32 = 0.08;
/// The cost of all that the limit of a field cut off.
pub(super) const CUT_OFF: f32 = 0.05;
pub(super) const WEAK_ALIAS: f32 = 0.13;
/// The cost of each unit by which the paired weight of an inexact match is below 1.
pub(super) const LOW_WEIGHT: f32 = 0.2;
pub(super) const SCALE_MIN: f32 = 0.65;
pub(super) const SCALE_MAX: f32 = 2.0;
pub(super) const TRUNCATED: f32 = 0.15;
pub(super) const ATTACHED_TEXT: f32 = 0.1;
pub(super) const EQUIVALENT: f32 = 0.06;
pub(super) const INITIAL: f32 = 0.08;
pub(super) const ORGANIZATION_INITIAL: f32 = 0.15;
/// What a person's first or last name costs more than another missing word.
pub(super) const MISSING_END: f32 = 0.04;
pub(super) const EXTRA_WORD: f32 = 0.09;

/// How the order of the paired words differs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Same,
    /// The words at the end of one name start the other, as in "Family, Given".
    Rotated,
    Shuffled,
}

/// A query and a listed name with their alignment.
pub(super) struct Match<'a> {
    pub query: &'a Name,
    pub listed: &'a Name,
    /// What the text of the query is.
    pub kind: TextKind,
    pub is_weak: bool,
    /// Whether the list says that the entry is an entity, as opposed to the name suggesting it.
    pub is_entity: bool,
    pub alignment: Alignment,
    /// The query's tokens that are scored. The others are surrounding text, or another holder's name.
    pub scope: Positions,
    /// The listed tokens that were lost, if the query's name reached the limit of its field.
    pub cut_off: Option<Positions>,
}

impl Match<'_> {
    pub fn score(&self) -> f32 {
        let weight = self.paired_weight();
        let spelling: f32 = self.alignment.pairs.iter().map(|pair| self.pair_cost(pair)).sum();
        let mut cost = spelling + self.missing_cost() + self.extra_cost() + self.order_cost();
        if cost > 0.0 {
            cost += LOW_WEIGHT * (1.0 - weight).max(0.0);
        }
        if self.cut_off.is_some() {
            cost += CUT_OFF;
        }
        if self.is_weak {
            cost += WEAK_ALIAS;
        }
        let scale = (TYPICAL_WEIGHT / weight).clamp(SCALE_MIN, SCALE_MAX);
        let penalty = if self.has_conflict() || self.is_too_partial() {
            CONTRADICTION
        } else {
            0.0
        };
        ((1.0 - cost * scale - penalty).max(0.0) * 1000.0).round() / 1000.0
    }

    pub fn missing(&self) -> Positions {
        self.listed.all() & !self.alignment.listed & !self.cut_off.unwrap_or(0)
    }

    pub fn extra(&self) -> Positions {
        self.scope & !self.alignment.query
    }

    /// Whether each name has a word that the other lacks.
    pub fn has_conflict(&self) -> bool {
        let significant = |name: &Name, unpaired: Positions| {
            let is_long_number = |token: &Token| token.role == Role::Number && token.weight > 0.5;
            (name.required | name.with_role(|role| role == Role::Initial)) & unpaired != 0
                || name.is_organization && name.at(unpaired).any(is_long_number)
        };
        if !significant(self.listed, self.missing()) || !significant(self.query, self.extra()) {
            return false;
        }
        // Text around a person's first and last name does not contradict the middle names that it omits.
        let lacks_only_middle = self.missing() & ends(self.listed.required) == 0 && !self.is_organization();
        let is_displaced = |token: &Token| {
            self.query
                .at(self.extra())
                .any(|other| other.spelling.text == token.spelling.text)
        };
        !lacks_only_middle
            || self
                .listed
                .at(self.missing() & self.listed.required)
                .any(is_displaced)
            || significant(self.query, self.extra() & span(self.alignment.query))
    }

    /// Whether the names differ by whole words, and what they share cannot identify anybody.
    pub fn is_too_partial(&self) -> bool {
        if self.is_by_chance() {
            return true;
        }
        if self.cut_off.is_none()
            && matches!(self.alignment.pairs[..], [pair] if pair.relation == Relation::Truncated)
        {
            return true;
        }
        // Many words contain a shorter one, so the rest of the name must confirm it.
        let is_embedded = |pair: &Pair| matches!(pair.relation, Relation::TextAfter | Relation::TextBefore);
        if self.alignment.pairs.iter().any(is_embedded)
            && (self.alignment.listed.count_ones() < 2
                || self.missing() & ends(self.listed.required) != 0
                    && (self.listed.family == 0 && !self.listed.may_have_two_surnames
                        || !self.is_short_name()))
        {
            return true;
        }
        let (lacks_words, adds_words) = (
            self.missing() & self.listed.required != 0,
            self.extra() & self.query.required != 0,
        );
        if !lacks_words && !adds_words {
            return false;
        }
        let paired = || self.listed.at(self.alignment.listed);
        let words = || paired().filter(|token| token.role == Role::Word && token.weight > 0.3);
        if !self.is_organization() {
            // Two Chinese or Korean syllables next to a third are usually only a given name.
            let syllables = |set| {
                self.query
                    .at(set)
                    .filter(|token| matches!(token.spelling.script, Script::Han | Script::Hangul))
                    .count()
            };
            if syllables(self.extra()) > 0 && (1..3).contains(&syllables(self.alignment.query)) {
                return true;
            }
            let initials = paired().filter(|token| token.role == Role::Initial).count();
            return words().count() + initials.min(1) < 2 || self.is_weak;
        }
        let only_generic_differs = self.query.at(self.extra()).all(|token| token.role != Role::Word);
        let is_distinctive = self.is_entity && words().any(|token| token.weight > 1.0);
        let is_identified = paired().count() > 1 || only_generic_differs || is_distinctive;
        !is_identified || self.is_weak || lacks_words && words().count() == 0
    }

    /// Whether the match rests on a distinctive word that is spelled differently, and none is equal or cut short.
    pub fn is_respelled(&self, reading: Reading) -> bool {
        let letters = |name: &Name, set| -> String { name.at(set).map(|it| &*it.spelling.text).collect() };
        let differs = |pair: &Pair| match pair.relation {
            Relation::Spelling(0) => false,
            // The "Indus" of "IndusInd" is not "Industrial" cut short.
            _ if reading == Reading::Separated => true,
            Relation::Spelling(_) => {
                !letters(self.listed, pair.listed).starts_with(&letters(self.query, pair.query))
            }
            _ => false,
        };
        let is_distinctive =
            |pair: &&Pair| pair.query & self.query.words != 0 || pair.listed & self.listed.words != 0;
        let mut distinctive = self.alignment.pairs.iter().filter(is_distinctive).peekable();
        distinctive.peek().is_some() && distinctive.all(differs)
    }

    pub fn order(&self) -> Order {
        // A repeated word could be paired with either occurrence, so it says nothing about the order.
        let is_unique = |token: &Token| {
            self.listed
                .tokens
                .iter()
                .filter(|other| other.spelling.text == token.spelling.text)
                .count()
                == 1
        };
        match self.order_of(|_| true) {
            Order::Shuffled => self.order_of(is_unique),
            order => order,
        }
    }

    fn order_of(&self, counts: impl Fn(&Token) -> bool) -> Order {
        let is_counted = |pair: &&Pair| self.listed.at(pair.listed & self.listed.required).any(&counts);
        let words = self.alignment.pairs.iter().filter(is_counted);
        let listed = || words.clone().map(|pair| pair.listed);
        match listed()
            .zip(listed().skip(1))
            .filter(|(before, after)| before > after)
            .count()
        {
            0 => Order::Same,
            1 if listed().next_back() < listed().next() => Order::Rotated,
            _ => Order::Shuffled,
        }
    }

    fn is_organization(&self) -> bool {
        // A word such as "Bank" in the text around a person's name does not make the name an organization's.
        let is_corporate = |token: &Token| matches!(token.role, Role::Generic | Role::LegalForm(_));
        self.listed.is_organization
            || self.listed.required.count_ones() == 1 && self.query.at(self.scope).any(is_corporate)
    }

    pub fn paired_weight(&self) -> f32 {
        let weight = |pair: &Pair| {
            let total = |name: &Name, set| name.at(set).map(|token| token.weight).sum::<f32>();
            let (query, listed) = (total(self.query, pair.query), total(self.listed, pair.listed));
            let is_joined = pair.query.count_ones() + pair.listed.count_ones() > 2;
            match pair.relation {
                Relation::OtherLegalForm | Relation::OtherNumber => 0.0,
                Relation::Initial | Relation::Truncated => query.min(listed),
                _ if is_joined || pair.relation == Relation::Spelling(0) => listed,
                _ => listed.min(query + 0.2),
            }
        };
        self.alignment.pairs.iter().map(weight).sum()
    }

    fn pair_cost(&self, pair: &Pair) -> f32 {
        let is_code = pair.query & self.query.required == 0 && pair.listed == self.listed.all();
        if is_code && pair.relation == Relation::Spelling(0) {
            return 0.0;
        }
        let joins = pair.query.count_ones() + pair.listed.count_ones() - 2;
        let script = |name: &Name, set| name.at(set).next().map(|token| token.spelling.script);
        let is_ambiguous = |script| matches!(script, Some(Script::Han | Script::Consonantal));
        let scripts = (script(self.query, pair.query), script(self.listed, pair.listed));
        let transliteration =
            if scripts.0 != scripts.1 && (is_ambiguous(scripts.0) || is_ambiguous(scripts.1)) {
                0.01
            } else {
                0.0
            };
        let difference = match pair.relation {
            Relation::Spelling(distance) => spelling_cost(self.listed, pair, distance),
            Relation::Truncated if self.cut_off.is_some() => 0.0,
            Relation::Truncated => TRUNCATED,
            // Text that is attached to a short name must not add up with the missing words.
            Relation::TextAfter | Relation::TextBefore
                if self.missing() != 0
                    && !self.is_organization()
                    && !self.query.at(pair.query).any(|it| it.uses.has(Uses::ANY)) =>
            {
                0.01
            }
            Relation::TextAfter | Relation::TextBefore => ATTACHED_TEXT,
            Relation::Equivalent => EQUIVALENT,
            Relation::Initial if self.is_organization() => ORGANIZATION_INITIAL,
            Relation::Initial => INITIAL,
            Relation::SameLegalForm => 0.01,
            Relation::OtherLegalForm => 0.07,
            Relation::OtherNumber => 0.12,
        };
        difference + transliteration + 0.01 * joins as f32
    }

    /// The cost of the listed tokens that the query lacks.
    fn missing_cost(&self) -> f32 {
        let is_organization = self.is_organization();
        let cost = |token| missing_token_cost(self.listed, token, is_organization);
        // People omit their middle names far more often than their first or last one.
        let missing_ends = if is_organization {
            0
        } else {
            self.missing() & ends(self.listed.required)
        };
        let total = self.listed.at(self.missing()).map(cost).sum::<f32>()
            + MISSING_END * missing_ends.count_ones() as f32;
        let is_joint = self.scope != span(self.scope);
        if !is_organization && self.is_short_name() {
            total.min(if is_joint { JOINT_SHORT_NAME } else { SHORT_NAME })
        } else {
            total
        }
    }

    /// Whether the query has a person's first given name and first family name.
    pub fn is_short_name(&self) -> bool {
        is_short_name(self.listed, self.alignment.listed)
    }

    /// The cost of the query's tokens that the listed name lacks.
    fn extra_cost(&self) -> f32 {
        let is_organization = self.is_organization();
        let is_legal_form = |role| matches!(role, Role::LegalForm(_));
        // An unpaired legal form two tokens after the name still ends that name.
        let lacks_legal_form = self.listed.with_role(is_legal_form) & self.missing() != 0;
        let legal_form = if lacks_legal_form {
            self.query.with_role(is_legal_form) & self.alignment.query << 2
        } else {
            0
        };
        let inside = self.extra() & span(self.alignment.query | legal_form);
        let cost = |token: &Token, is_inside: bool| match token.role {
            // A word between an organization's name and its legal form makes it another registered name.
            Role::Word | Role::Number if is_organization && is_inside => 0.3,
            Role::Word => EXTRA_WORD,
            Role::Generic => 0.08,
            Role::Initial | Role::Number => 0.03,
            Role::Title | Role::Particle | Role::Payment | Role::LegalForm(_) => 0.015,
        };
        let total = |set, is_inside| {
            self.query
                .at(set)
                .map(|token| cost(token, is_inside))
                .sum::<f32>()
        };
        total(inside, true) + total(self.extra() & !inside, false).min(SURROUNDING_TEXT)
    }

    fn order_cost(&self) -> f32 {
        let has_lineage = |name: &Name, set| {
            name.at(set)
                .any(|token| is_lineage_particle(&token.spelling.text))
        };
        let is_syllabic = || {
            self.listed
                .tokens
                .iter()
                .all(|token| token.spelling.text.len() <= 5)
        };
        match self.order() {
            Order::Same => 0.0,
            Order::Rotated => 0.015,
            // "A son of B" is not "B son of A".
            Order::Shuffled
                if has_lineage(self.query, self.scope) && has_lineage(self.listed, self.listed.all()) =>
            {
                0.35
            }
            Order::Shuffled if is_syllabic() => 0.14,
            Order::Shuffled => 0.05,
        }
    }
}

pub(super) fn spelling_cost(listed: &Name, pair: &Pair, distance: Distance) -> f32 {
    let per_edit = match pair.letters {
        _ if pair.listed & listed.required == 0 => 0.08,
        ..=3 => 0.16,
        4 => 0.14,
        5..=7 => 0.12,
        _ => 0.11,
    };
    per_edit * f32::from(distance) / 100.0
}

pub(super) fn missing_token_cost(listed: &Name, token: &Token, is_organization: bool) -> f32 {
    let is_single_word = listed.required.is_power_of_two();
    match token.role {
        Role::Word if is_organization => 0.12 + 0.14 * token.weight,
        Role::Word if token.is_patronymic => 0.03,
        Role::Word => 0.04 + 0.04 * token.weight,
        Role::Generic | Role::Payment => 0.08,
        Role::Number => 0.15,
        Role::Initial | Role::Title if is_organization => 0.1,
        Role::Initial | Role::Title if is_single_word => 0.12,
        Role::Initial => 0.03,
        Role::Title | Role::Particle | Role::LegalForm(_) => 0.015,
    }
}

/// Whether the `paired` tokens include a person's first given name and first family name.
pub(super) fn is_short_name(listed: &Name, paired: Positions) -> bool {
    let required = listed.required;
    let is_paired = |position: usize| paired >> position & 1 == 1;
    let has_family_name = match positions(required & listed.family).next() {
        Some(first) => is_paired(first),
        None => positions(required)
            .skip(required.count_ones().max(3) as usize - 2)
            .any(is_paired),
    };
    has_family_name && positions(required).next().is_some_and(is_paired)
}
