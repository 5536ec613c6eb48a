//! Finds the span of a query that matches a listed name best.
//!
//! A span is scored as if it were the whole query, so the text around it costs nothing. The exception is a span that
//! is probably a fragment of another name: see [`stands_alone`].

use super::alignment::{Alignment, Pair, Relation};
use super::boundary::stands_alone;
use super::ceiling::Ceiling;
use super::layout::Layout;
use super::name::{Name, Role};
use super::partners::Partners;
use super::score::{Match, Order};
use super::{Positions, positions, range, span};
use std::cell::LazyCell;

/// How many more tokens than the listed name a span may have.
pub(super) const EXTRA_TOKENS_MAX: usize = 5;
/// The longest listed name for which every span is tried.
const EXHAUSTIVE_TOKENS_MAX: usize = 20;
/// How many spans are tried for a longer listed name: those that cover the most with the fewest tokens.
const LONG_NAME_SPANS_MAX: usize = 4;
/// The most tokens that name the other holder of a joint account, including the conjunction.
const CO_HOLDER_TOKENS_MAX: u32 = 4;
/// The characters in one line of a SWIFT field. SEPA's names have two lines' worth, and ISO 20022's four.
const LINE_CHARS: usize = 35;
/// The fewest characters of a name that fills a line, allowing for punctuation and a prefix such as "1/".
pub(super) const FULL_LINE_CHARS: usize = 31;

/// The best match of the whole query or a span of it. `unaligned` names the two sides. A span is tried only if
/// `is_promising` accepts the listed tokens that it could pair. A match that scores below `floor` may be missed.
pub(super) fn best_match<'a>(
    unaligned: &Match<'a>,
    layout: &Layout<'a>,
    pairs: &[Pair],
    floor: Option<f32>,
    is_promising: impl Fn(Positions) -> bool,
) -> Option<(f32, Match<'a>)> {
    let (query, listed) = (unaligned.query, unaligned.listed);
    let partners = Partners::new(query, layout, listed, pairs);
    let ranked = LazyCell::new(|| {
        let mut ranked = pairs.to_vec();
        ranked.sort_by_cached_key(Pair::rank);
        ranked
    });
    let align = |window| Match {
        alignment: Alignment::new(query, listed, &ranked, &partners.unlinked, window),
        ..*unaligned
    };
    let may_beat = |score: f32, window: Positions, reach| {
        floor.is_none_or(|floor| {
            let ceiling = Ceiling {
                listed,
                is_weak: unaligned.is_weak,
                floor: floor.max(score),
            };
            ceiling.allows(pairs.iter().filter(|pair| pair.query & !window == 0), reach)
        })
    };
    let needs_cut = !may_beat(0.0, query.all(), partners.reach_of_any());
    if needs_cut && partners.cut_anchors == 0 {
        return None;
    }
    let mut best =
        (!needs_cut && may_beat(0.0, query.all(), partners.reach_of_whole())).then(|| align(query.all()));
    let mut best_score = best.as_ref().map_or(0.0, Match::score);
    for window in windows(query, listed, &partners, needs_cut, is_promising) {
        if best_score >= 1.0 {
            break;
        }
        if !may_beat(best_score, window, partners.reach_of(window)) {
            continue;
        }
        let found = align(window);
        if span(found.alignment.query) != window {
            continue;
        }
        for mut found in [truncated(&found), Some(found)].into_iter().flatten() {
            if stands_alone(&found) {
                found.scope = span(found.alignment.query) & !co_holder(&found);
            }
            let score = found.score();
            if score > best_score {
                (best_score, best) = (score, Some(found));
            }
        }
    }
    Some((best_score, best?))
}

/// The spans whose first and last token can both be paired. With `needs_cut`, only those that may be cut off matter.
fn windows(
    query: &Name,
    listed: &Name,
    partners: &Partners<'_>,
    needs_cut: bool,
    is_promising: impl Fn(Positions) -> bool,
) -> Vec<Positions> {
    let is_exhaustive = listed.tokens.len() <= EXHAUSTIVE_TOKENS_MAX;
    let wanted_ends = |start| {
        if needs_cut && is_exhaustive {
            partners.cut_ends(start)
        } else {
            Positions::MAX
        }
    };
    let &Partners {
        all: ref partners,
        pairable,
        linked,
        joined,
        ..
    } = partners;
    let mut windows = Vec::new();
    for start in positions(pairable) {
        let limit = query
            .tokens
            .len()
            .min(start + listed.tokens.len() + EXTRA_TOKENS_MAX);
        let (mut covered, mut is_linked) = (0, false);
        let ends = pairable & range(start, limit) & wanted_ends(start);
        if ends == 0 || linked & range(start, limit) == 0 {
            continue;
        }
        for end in positions(pairable & span(ends | 1 << start)) {
            covered |= partners[end];
            is_linked |= linked >> end & 1 == 1;
            if ends >> end & 1 == 0 || !is_linked || !is_promising(covered) {
                continue;
            }
            // Skipping a token whose partners are all taken bounds the work on repetitive text.
            let rivals = partners[start..end]
                .iter()
                .filter(|&&other| other == partners[end])
                .count();
            let has_partner = rivals < partners[end].count_ones() as usize + (joined >> end & 1) as usize;
            if has_partner {
                windows.push((range(start, end + 1), covered));
            }
        }
    }
    if !is_exhaustive {
        windows.sort_by_key(|(window, covered)| window.count_ones() + 2 * covered.count_zeros());
        windows.truncate(LONG_NAME_SPANS_MAX);
    }
    windows.into_iter().map(|(window, _)| window).collect()
}

/// The unpaired tokens that name the other holder in "Ann and Bob Smith" or "Smith, Bob & Ann".
fn co_holder(found: &Match<'_>) -> Positions {
    if found.listed.is_organization {
        return 0;
    }
    let tokens = &found.query.tokens;
    let gaps = found.alignment.pairs.windows(2).filter_map(|pairs| {
        let (start, end) = (
            pairs[0].query.ilog2() as usize + 1,
            pairs[1].query.trailing_zeros() as usize,
        );
        let is_joint = if pairs[0].listed < pairs[1].listed {
            tokens[start].is_conjunction() || tokens[start].follows_conjunction_sign()
        } else {
            tokens[end - 1].is_conjunction() || tokens[end].follows_conjunction_sign()
        };
        let names_somebody = tokens[start..end].iter().any(|token| !token.is_conjunction());
        (is_joint && names_somebody).then(|| range(start, end))
    });
    gaps.filter(|gap| gap.count_ones() <= CO_HOLDER_TOKENS_MAX).sum()
}

/// Reads the span as a listed name whose end was cut off, if it can be one.
fn truncated<'a>(found: &Match<'a>) -> Option<Match<'a>> {
    let (query, listed) = (found.query, found.listed);
    let last = found.alignment.pairs.last()?;
    let (mut end, next) = (last.query.ilog2() as usize + 1, last.listed.ilog2() as usize + 1);
    // In "Family, Given", the end of a person's name is followed by its start.
    let wrapped = if listed.is_organization { 0 } else { next };
    let rest = (next..listed.tokens.len())
        .chain(0..wrapped)
        .take_while(|position| found.missing() >> position & 1 == 1);
    let mut cut = Match {
        alignment: found.alignment.clone(),
        ..*found
    };
    let mut fragment = None;
    if last.relation != Relation::Truncated {
        fragment = fragment_at(query, end, listed, rest.clone().next()?);
    }
    if let Some(pair) = fragment {
        end += pair.query.count_ones() as usize;
        cut.alignment.add_if_free(pair);
    }
    let lost = rest.map(|position| 1 << position).sum::<Positions>() & cut.missing();
    if fills_field(&cut, end)
        && cut.missing() & listed.required & !lost == 0
        && cut.order() != Order::Shuffled
    {
        return Some(Match {
            cut_off: Some(lost),
            ..cut
        });
    }
    fragment
        .filter(|pair| pair.letters >= 3 && found.paired_weight() >= 1.0)
        .map(|_| cut)
}

/// Pairs the query's tokens from `start` with the listed token at `position`, if they spell only its beginning.
fn fragment_at(query: &Name, start: usize, listed: &Name, position: usize) -> Option<Pair> {
    let whole = &*listed.tokens[position].spelling.text;
    let (mut rest, mut end) = (whole, start);
    while let Some(shorter) = query
        .tokens
        .get(end)
        .and_then(|token| rest.strip_prefix(&*token.spelling.text))
    {
        (rest, end) = (shorter, end + 1);
    }
    (end > start && !rest.is_empty()).then(|| Pair {
        query: range(start, end),
        listed: 1 << position,
        relation: Relation::Truncated,
        letters: (whole.len() - rest.len()).min(255) as u8,
    })
}

/// Whether the paired span, which ends before the token `end`, may have reached the limit of a field.
fn fills_field(found: &Match<'_>, end: usize) -> bool {
    let (query, paired) = (found.query, found.alignment.query);
    if query.at(paired).all(|token| token.role != Role::Word) && !query.is_delimited_at(end) {
        // Many unrelated names start with "Joint Stock Company Scientific Research".
        return false;
    }
    let is_particle = query.tokens[end - 1].role == Role::Particle
        && found
            .alignment
            .pairs
            .last()
            .is_some_and(|pair| pair.relation != Relation::Truncated);
    may_fill_field(query, paired.trailing_zeros() as usize, end, is_particle)
}

/// Whether the place of the tokens from `start` to `end` fits the limit of a field. `is_particle` describes the last.
pub(super) fn may_fill_field(query: &Name, start: usize, end: usize, is_particle: bool) -> bool {
    let offset = query.tokens[end - 1].place.end;
    let width = offset - query.tokens[start].place.start;
    let ends_line = matches!((offset + 1) % LINE_CHARS, 0 | 1) && query.is_delimited_at(end);
    // Text can follow a cut name without a delimiter only where a line ends. A particle belongs to the next word.
    let may_end_here = query.is_delimited_at(end) || matches!(width % LINE_CHARS, 0 | 33..) && !is_particle;
    width >= FULL_LINE_CHARS && may_end_here || ends_line && width >= 20
}
