//! Scores the listed names that share words with a query, in each reading and each part of the query.

use super::alignment::{Alignment, Pair};
use super::chance::ACRONYM_LETTERS_MAX;
use super::context::Context;
use super::explanation::explain;
use super::layout::Layout;
use super::listed_names::EntryId;
use super::name::{Name, Role, TOKENS_MAX, tokenize};
use super::outline::Outline;
use super::score::{CONTRADICTION, Match};
use super::shortlist::Shortlist;
use super::spans::{EXTRA_TOKENS_MAX, best_match};
use super::terms::{Link, QUERY_PARTS_MAX};
use super::words::{Reading, readings, without_codes, without_uuids};
use super::{Hit, Index, Positions};
use crate::TextKind;
use std::cell::LazyCell;
use std::collections::BTreeMap;

/// How many tokens consecutive parts of a long query share. A listed name of this length is always within one part.
const OVERLAP: usize = 16;
/// How many they share when a longer listed name may continue beyond a part.
const OVERLAP_MAX: usize = 32;
/// How many words of such a name the end of the part must have.
const CONTINUED_WORDS_MIN: u32 = 6;
/// How many candidates are scored between two checks for cancellation.
const CANDIDATES_PER_CHECK: usize = 64;
/// The least score of a bank's name that is spelled differently, or that resembles a party which is no bank.
const LOOK_ALIKE_BANK_SCORE_MIN: f32 = 0.9;

pub(super) struct Search<'a> {
    pub index: &'a Index,
    pub kind: TextKind,
    pub threshold: f32,
    /// Without it, no candidate is pruned by an upper bound of its score.
    pub shortlist: Option<&'a Shortlist>,
    pub is_cancelled: &'a dyn Fn() -> bool,
}

impl Search<'_> {
    /// The best hit of each entry, or `None` if the search was cancelled.
    pub fn run(&self, text: &str) -> Option<BTreeMap<EntryId, Hit>> {
        let (mut best, context) = (BTreeMap::new(), Context::new(text, self.kind));
        let text = match self.kind {
            TextKind::FreeText => without_uuids(text),
            _ => text.into(),
        };
        for (reading, words) in readings(&without_codes(&text)) {
            let (mut tokens, mut start) = (tokenize(&words), 0);
            while start + TOKENS_MAX < tokens.len() {
                let part = Name::new(tokens[start..][..TOKENS_MAX].to_vec());
                start += TOKENS_MAX - self.search_part(&part, reading, &context, &mut best)?;
            }
            tokens.drain(..start);
            self.search_part(&Name::new(tokens), reading, &context, &mut best)?;
        }
        Some(best)
    }

    fn links(&self, query: &Name, outline: &Outline) -> Vec<Link> {
        let (index, mut links) = (self.index, Vec::new());
        match self.shortlist {
            Some(shortlist) => links = shortlist.links(index, query, outline),
            None => query
                .segments(QUERY_PARTS_MAX)
                .for_each(|segment| index.terms.add_links(&index.names, query, &segment, &mut links)),
        }
        links.sort_by_key(|link| link.name);
        links
    }

    /// Returns how many tokens the next part must share with this one.
    fn search_part(
        &self,
        query: &Name,
        reading: Reading,
        context: &Context<'_>,
        best: &mut BTreeMap<EntryId, Hit>,
    ) -> Option<usize> {
        let (index, query_outline) = (self.index, Outline::new(query));
        let (mut overlap, mut pairs) = (OVERLAP, Vec::new());
        let layout = LazyCell::new(|| Layout::new(query));
        // The letters between the digits of a code spell many acronyms.
        let is_split_at_digits =
            reading == Reading::Separated && query.with_role(|it| it == Role::Number) != 0;
        let links = self.links(query, &query_outline);
        for (count, links) in links.chunk_by(|left, right| left.name == right.name).enumerate() {
            if count % CANDIDATES_PER_CHECK == 0 && (self.is_cancelled)() {
                return None;
            }
            let id = links[0].name as usize;
            let (listed, outline) = (&index.names[id], &index.outlines[id]);
            let linked = links.iter().fold(0, |set, link| set | link.pair.listed);
            if self.threshold > 1.0 - CONTRADICTION && !query_outline.may_match(outline, linked) {
                continue;
            }
            if is_split_at_digits
                && matches!(&listed.name.tokens[..], [it] if it.spelling.text.len() <= ACRONYM_LETTERS_MAX)
            {
                continue;
            }
            let known_score = best.get(&listed.entry).map_or(0.0, |hit| hit.score);
            if known_score >= 1.0 {
                continue;
            }
            pairs.clear();
            pairs.extend(links.iter().map(|link| link.pair));
            overlap = overlap.max(overlap_for(&listed.name, &pairs));
            let unaligned = Match {
                query,
                listed: &listed.name,
                kind: self.kind,
                is_weak: listed.is_weak,
                is_entity: listed.is_entity,
                alignment: Alignment::default(),
                scope: query.all(),
                cut_off: None,
            };
            let is_promising = |covered| query_outline.is_enough(outline, covered);
            let floor = self.shortlist.map(|_| self.threshold.max(known_score));
            let Some((score, found)) = best_match(&unaligned, &layout, &pairs, floor, is_promising) else {
                continue;
            };
            // A threshold that is not a number lets every match through, rather than none.
            let is_too_low = |score| score < self.threshold || score <= known_score;
            let is_look_alike = || found.is_respelled(reading) || !index.lists_bank(listed.entry);
            if is_too_low(score)
                || self.kind == TextKind::Bank && score < LOOK_ALIKE_BANK_SCORE_MIN && is_look_alike()
            {
                continue;
            }
            let mention = index.mention(
                context,
                listed.entry,
                listed.position,
                score,
                explain(&found, reading),
            );
            let hit = mention.judge_match(&found);
            if !is_too_low(hit.score) {
                best.insert(listed.entry, hit);
            }
        }
        Some(overlap)
    }
}

/// Whether a name of this many tokens can move the start of the next part, although it is no hit in this one.
pub(super) fn may_extend_overlap(tokens: usize) -> bool {
    tokens + EXTRA_TOKENS_MAX > OVERLAP
}

fn overlap_for(listed: &Name, pairs: &[Pair]) -> usize {
    if !may_extend_overlap(listed.tokens.len()) {
        return 0;
    }
    let at_end = pairs
        .iter()
        .filter(|pair| pair.query >> (TOKENS_MAX - OVERLAP) != 0);
    let continued = match at_end.fold(0, |set, pair| set | pair.listed).count_ones() {
        CONTINUED_WORDS_MIN.. => OVERLAP_MAX.min(listed.tokens.len() + EXTRA_TOKENS_MAX),
        _ => 0,
    };
    continued.max(overlap_for_long_name(listed, pairs))
}

/// The overlap with which the next part starts where a name does that is too long for [`OVERLAP_MAX`], or else 0.
fn overlap_for_long_name(listed: &Name, pairs: &[Pair]) -> usize {
    let length = listed.tokens.len();
    if length + EXTRA_TOKENS_MAX <= OVERLAP_MAX {
        return 0;
    }
    // The listed tokens that are in their place if the name starts at each position.
    let mut in_place: [Positions; TOKENS_MAX] = [0; TOKENS_MAX];
    for pair in pairs {
        if let Some(start) = pair
            .query
            .trailing_zeros()
            .checked_sub(pair.listed.trailing_zeros())
        {
            in_place[start as usize] |= pair.listed;
        }
    }
    let slack = (TOKENS_MAX - length) / 2;
    (slack + 1..TOKENS_MAX)
        .find(|&start| in_place[start].count_ones() > listed.required.count_ones() / 3)
        .map_or(0, |start| TOKENS_MAX - start + slack)
}
