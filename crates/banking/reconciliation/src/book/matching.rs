//! Matches statement payments with ledger entries in O(n log n).
//!
//! A pair is matched only if each is the other's only candidate. The matcher never picks among equals.

use super::keys::{KeyKind, Keyed, Keys};
use super::record::{Item, Rule, net};
use super::{BreakKind, Origin, Side, day_number, mentions};
use crate::memory;
use crate::references::compare_keys;
use budget::{Refusal, checkpoint};
use std::collections::BTreeMap;

/// One match can make another unique, so the rules are repeated. Two rounds are typical, and the limit bounds
/// the time for contrived chains.
const ROUNDS_MAX: usize = 8;

/// How many candidates of an item are compared with it. The limit keeps the work linear where thousands have the same amount.
const CANDIDATES_MAX: usize = 16;

/// What became of an item. Numbers are positions in the list of items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A statement payment and the other items of its match.
    Matched(Rule, Box<[usize]>),
    /// One of those other items.
    Taken,
    /// A leftover, and an item on the other side that has the same reference.
    Open(BreakKind, Option<u32>),
}

/// Returns the outcome of each item. The items are statement payments and ledger entries in any order.
/// `outgoing` is the side of money that leaves the bank account.
pub(super) fn run(items: &[&Item], window_days: u32, outgoing: Side) -> Result<Vec<Outcome>, Refusal> {
    let keys = Keys::new(items)?;
    let facts = memory::collect(items.iter().map(|item| Facts::of(item)))?;
    budget::reserve(items.len() * size_of::<Outcome>())?;
    let mut matcher = Matcher {
        items,
        keys: &keys,
        facts,
        outgoing,
        window_days: i64::from(window_days),
        outcomes: vec![None; items.len()],
        match_count: 0,
    };
    for _ in 0..ROUNDS_MAX {
        let before = matcher.match_count;
        matcher.match_references(KeyKind::Uetr)?;
        matcher.match_references(KeyKind::EndToEndId)?;
        matcher.match_batches()?;
        matcher.match_groups()?;
        matcher.match_amounts()?;
        matcher.match_transactions()?;
        if matcher.match_count == before {
            break;
        }
    }
    matcher.classify_leftovers()
}

/// What the rules ask of an item most often.
struct Facts {
    day: i32,
    is_ours: bool,
    /// For each [`KeyKind`], whether a reliable reference field states one. Only those can contradict.
    states: [bool; 3],
}

impl Facts {
    fn of(item: &Item) -> Self {
        let mut states = [false; 3];
        for text in item.references.iter().filter(|_| !item.is_reference_weak) {
            states[KeyKind::of(text) as usize] = true;
        }
        Self {
            day: day_number(item.date) as i32 - i32::from(item.backdated_days),
            is_ours: item.source.origin() == Origin::Ledger,
            states,
        }
    }
}

/// Unmatched items of both origins that share a key, each side sorted by date.
#[derive(Clone, Copy)]
struct Group<'a> {
    key: u32,
    statement: &'a [usize],
    ledger: &'a [usize],
}

impl<'a> Group<'a> {
    /// Each item with the items on the other side.
    fn with_opposites(self) -> impl Iterator<Item = (usize, &'a [usize])> {
        let statement = self.statement.iter().map(move |index| (*index, self.ledger));
        statement.chain(self.ledger.iter().map(move |index| (*index, self.statement)))
    }
}

/// For each item whose reference also occurs on the other side, its kind of break and such an occurrence.
type Links = Vec<Option<(BreakKind, u32)>>;

struct Matcher<'a> {
    items: &'a [&'a Item],
    keys: &'a Keys,
    facts: Vec<Facts>,
    outgoing: Side,
    window_days: i64,
    outcomes: Vec<Option<Outcome>>,
    match_count: usize,
}

impl Matcher<'_> {
    fn is_unmatched(&self, index: usize) -> bool {
        self.outcomes[index].is_none() && !self.items[index].is_manual
    }

    /// The unmatched items whose references are unknown to the other side.
    fn unlinked(&self, links: &Links) -> impl Iterator<Item = usize> {
        (0..self.items.len()).filter(|index| self.is_unmatched(*index) && links[*index].is_none())
    }

    /// The unmatched items under each of their references of the wanted kinds.
    fn by_reference(&self, is_wanted: impl Fn(KeyKind) -> bool) -> Result<Vec<Keyed>, Refusal> {
        let all = self.keys.references.iter().copied();
        memory::collect(all.filter(|it| is_wanted(self.keys.kind(it.key)) && self.is_unmatched(it.index())))
    }

    /// The unlinked items under the lowest bits of their amounts.
    fn by_amount(&self, links: &Links) -> Result<Vec<Keyed>, Refusal> {
        memory::collect(
            self.unlinked(links)
                .map(|index| Keyed::new(self.items[index].amount as u32, index)),
        )
    }

    fn side_and_amount(&self, index: usize) -> (Side, u128) {
        (self.items[index].side, self.items[index].amount)
    }

    /// Visits the items that share their key and whatever `extra` returns, in the order of those.
    fn visit_groups<E: Ord>(
        &mut self,
        mut keyed: Vec<Keyed>,
        extra: impl Fn(&Self, usize) -> E,
        mut visit: impl FnMut(&mut Self, Group<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        keyed.sort_unstable();
        let mut indexes = Vec::new();
        for same_key in keyed.chunk_by(|a, b| a.key == b.key) {
            indexes.clear();
            memory::extend(&mut indexes, same_key.iter().map(|it| it.index()))?;
            indexes.sort_by_key(|&it| (extra(self, it), self.facts[it].is_ours, self.facts[it].day));
            let mut rest = &indexes[..];
            while let Some(shared) = rest.first().map(|it| extra(self, *it)) {
                let members;
                (members, rest) =
                    rest.split_at(rest.iter().take_while(|it| extra(self, **it) == shared).count());
                let (statement, ledger) =
                    members.split_at(members.partition_point(|it| !self.facts[*it].is_ours));
                if !statement.is_empty() && !ledger.is_empty() {
                    checkpoint()?;
                    let key = same_key[0].key;
                    visit(
                        self,
                        Group {
                            key,
                            statement,
                            ledger,
                        },
                    )?;
                }
            }
        }
        Ok(())
    }

    fn within_window<'g>(&self, index: usize, others: &'g [usize]) -> &'g [usize] {
        let day_of = |index: usize| i64::from(self.facts[index].day);
        let day = day_of(index);
        let start = others.partition_point(|other| day_of(*other) < day - self.window_days);
        let end = others.partition_point(|other| day_of(*other) <= day + self.window_days);
        &others[start..end]
    }

    /// Whether both items have a reference of the same type, and none of that type in common.
    fn contradict(&self, one: usize, other: usize, kind: KeyKind) -> bool {
        let references = |index: usize| self.items[index].references.iter();
        let is_shared = |text: &str| references(other).any(|it| compare_keys(text, it).is_eq());
        [one, other]
            .iter()
            .all(|index| self.facts[*index].states[kind as usize])
            && !references(one).any(|text| is_shared(text) && KeyKind::of(text) == kind)
    }

    fn is_same_party(&self, one: usize, other: usize) -> Option<bool> {
        self.items[one].is_same_party(self.items[other])
    }

    fn parties_differ(&self, one: usize, other: usize) -> bool {
        self.items[one].side == self.items[other].side && self.is_same_party(one, other) == Some(false)
    }

    /// The only one of `others` that is within the item's date window and names no other party.
    fn only_candidate(&self, index: usize, others: &[usize]) -> Option<usize> {
        let near = self.within_window(index, others);
        if near.len() > CANDIDATES_MAX {
            return None;
        }
        let mut candidates = near
            .iter()
            .copied()
            .filter(|other| !self.parties_differ(index, *other));
        let first = candidates.next()?;
        candidates.next().is_none().then_some(first)
    }

    /// The pairs in which each item is the other's only candidate.
    fn unique_pairs(&self, group: Group<'_>) -> Result<Vec<(usize, usize)>, Refusal> {
        let pair = |theirs: &usize| {
            let ours = self.only_candidate(*theirs, group.ledger)?;
            self.only_candidate(ours, group.statement)
                .map(|_| (*theirs, ours))
        };
        let mut pairs = Vec::new();
        for theirs in group.statement {
            checkpoint()?;
            pairs.extend(pair(theirs));
        }
        Ok(pairs)
    }

    /// Records a match, unless another reference has just matched one of its items.
    fn settle(&mut self, theirs: usize, rule: Rule, ours: Vec<usize>) {
        if ours
            .iter()
            .chain([&theirs])
            .any(|index| self.outcomes[*index].is_some())
        {
            return;
        }
        for index in &ours {
            self.outcomes[*index] = Some(Outcome::Taken);
        }
        self.outcomes[theirs] = Some(Outcome::Matched(rule, ours.into()));
        self.match_count += 1;
    }

    fn match_references(&mut self, kind: KeyKind) -> Result<(), Refusal> {
        let keyed = self.by_reference(|it| it == kind)?;
        self.visit_groups(keyed, Self::side_and_amount, |matcher, group| {
            let pairs = match (group.statement, group.ledger) {
                ([theirs], [ours]) => vec![(*theirs, *ours)],
                // A standing order repeats its reference and amount, so the dates must decide.
                _ => matcher.unique_pairs(group)?,
            };
            for (theirs, ours) in pairs {
                if !matcher.differ_despite(group.key, theirs, ours) {
                    matcher.settle(theirs, Rule::Reference, vec![ours]);
                }
            }
            Ok(())
        })
    }

    /// Whether two items that share a key are different payments nevertheless. A shared UETR outranks the end-to-end ids.
    fn differ_despite(&self, key: u32, one: usize, other: usize) -> bool {
        self.parties_differ(one, other)
            || self.contradict(one, other, KeyKind::Uetr)
            || (self.keys.kind(key) != KeyKind::Uetr && self.contradict(one, other, KeyKind::EndToEndId))
    }

    fn net_of(&self, indexes: &[usize]) -> Option<i128> {
        net(indexes.iter().map(|index| self.items[*index]))
    }

    /// Matches an item with all items of the other origin that have its reference, such as a payment and its fee, if they net to it.
    fn match_groups(&mut self) -> Result<(), Refusal> {
        let keyed = self.by_reference(|kind| kind != KeyKind::Batch)?;
        self.visit_groups(keyed, |_, _| (), Self::match_group)
    }

    fn match_group(&mut self, group: Group<'_>) -> Result<(), Refusal> {
        for (whole, others) in group.with_opposites() {
            checkpoint()?;
            let is_ours = self.items[whole].source.origin() == Origin::Ledger;
            let rivals = self.within_window(whole, if is_ours { group.ledger } else { group.statement });
            let parts = self.within_window(whole, others);
            if rivals.len() > 1
                || parts.len() < 2
                || self.net_of(parts) != Some(self.items[whole].signed())
                || parts
                    .iter()
                    .any(|part| self.differ_despite(group.key, whole, *part))
            {
                continue;
            }
            let mut others = parts.to_vec();
            let theirs = if is_ours {
                std::mem::replace(&mut others[0], whole)
            } else {
                whole
            };
            self.settle(theirs, Rule::Batch, others);
        }
        Ok(())
    }

    /// Matches the legs of a transaction by their net amount, as if they were one transfer.
    fn match_transactions(&mut self) -> Result<(), Refusal> {
        let items = self.items;
        let is_leg = |index: &usize| items[*index].transaction.is_some();
        if !(0..items.len()).any(|index| self.is_unmatched(index) && is_leg(&index)) {
            return Ok(());
        }
        let links = self.links()?;
        let mut legs = memory::collect(self.unlinked(&links).filter(is_leg))?;
        legs.sort_by_key(|index| &items[*index].transaction);
        // A transaction is listed under its first leg. Any other item stands for itself.
        let (mut transactions, mut is_further_leg) = (BTreeMap::new(), vec![false; items.len()]);
        for legs in legs
            .chunk_by(|a, b| items[*a].transaction == items[*b].transaction)
            .filter(|legs| legs.len() > 1)
        {
            checkpoint()?;
            transactions.insert(legs[0], (legs, self.net_of(legs)));
            for leg in &legs[1..] {
                is_further_leg[*leg] = true;
            }
        }
        let amount = |matcher: &Self, first: usize| {
            transactions
                .get(&first)
                .map_or_else(|| matcher.net_of(&[first]), |(_, net)| *net)
        };
        let firsts = self.unlinked(&links).filter(|index| !is_further_leg[*index]);
        let keyed = memory::collect(firsts.filter_map(|it| Some(Keyed::new(amount(self, it)? as u32, it))))?;
        self.visit_groups(keyed, amount, |matcher, group| {
            for (theirs, first) in matcher.unique_pairs(group)? {
                if let Some((legs, _)) = transactions.get(&first)
                    && !legs
                        .iter()
                        .any(|leg| matcher.are_different_payments(theirs, *leg))
                {
                    matcher.settle(theirs, Rule::Batch, legs.to_vec());
                }
            }
            Ok(())
        })
    }

    /// Matches a batch entry with all transfers that have its members' references, if their sum is its amount.
    fn match_batches(&mut self) -> Result<(), Refusal> {
        let members = self.keys.members.iter().copied();
        let mut keyed = memory::collect(members.filter(|it| self.is_unmatched(it.index())))?;
        if keyed.is_empty() {
            return Ok(());
        }
        let mut members_left = vec![0_u32; self.items.len()];
        for batch in keyed
            .iter()
            .map(|it| it.index())
            .chain(self.keys.incomplete.iter().copied())
        {
            members_left[batch] += 1;
        }
        let references = self.by_reference(|_| true)?.into_iter();
        memory::extend(&mut keyed, references.filter(|it| self.facts[it.index()].is_ours))?;
        // Each transfer under the position of a batch entry that alone claims one of its references.
        let mut claimed = Vec::new();
        let side = |matcher: &Self, index: usize| matcher.items[index].side;
        self.visit_groups(keyed, side, |_, group| {
            let &[batch] = group.statement else { return Ok(()) };
            members_left[batch] -= 1;
            memory::extend(
                &mut claimed,
                group.ledger.iter().map(|ours| Keyed::new(batch as u32, *ours)),
            )
        })?;
        claimed.sort_unstable();
        claimed.dedup();
        for transfers in claimed.chunk_by(|a, b| a.key == b.key) {
            let batch = transfers[0].key as usize;
            let ours = memory::collect(transfers.iter().map(|it| it.index()))?;
            let sum = ours
                .iter()
                .try_fold(0u128, |sum, index| sum.checked_add(self.items[*index].amount));
            let is_redirected = ours.iter().all(|index| self.parties_differ(batch, *index));
            if sum == Some(self.items[batch].amount) && members_left[batch] == 0 && !is_redirected {
                self.settle(batch, Rule::Batch, ours);
            }
        }
        Ok(())
    }

    fn match_amounts(&mut self) -> Result<(), Refusal> {
        let links = self.links()?;
        self.visit_groups(
            self.by_amount(&links)?,
            Self::side_and_amount,
            |matcher, group| {
                for (theirs, ours) in matcher.unique_pairs(group)? {
                    if !matcher.are_different_payments(theirs, ours) {
                        matcher.settle(theirs, Rule::Amount, vec![ours]);
                    }
                }
                Ok(())
            },
        )
    }

    fn are_different_payments(&self, one: usize, other: usize) -> bool {
        let is_strict = self.items[one].side == self.outgoing && self.is_same_party(one, other) != Some(true);
        self.parties_differ(one, other)
            || self.contradict(one, other, KeyKind::Uetr)
            || self.contradict(one, other, KeyKind::EndToEndId)
            || mentions::names_another_payment(self.items[one], self.items[other], is_strict)
            || mentions::names_another_payment(self.items[other], self.items[one], is_strict)
    }

    fn links(&mut self) -> Result<Links, Refusal> {
        let mut links = vec![None; self.items.len()];
        for (kind, has_same_amount) in [(BreakKind::AmountMismatch, false), (BreakKind::Ambiguous, true)] {
            let extra = |matcher: &Self, index: usize| {
                let item = matcher.items[index];
                (item.side, has_same_amount.then_some(item.amount))
            };
            self.visit_groups(self.by_reference(|_| true)?, extra, |matcher, group| {
                for (index, others) in group.with_opposites() {
                    checkpoint()?;
                    let other = *matcher.within_window(index, others).first().unwrap_or(&others[0]);
                    let kind = match matcher.parties_differ(index, other) {
                        true => BreakKind::missing(matcher.items[index].source.origin()),
                        false => kind,
                    };
                    links[index] = Some((kind, other as u32));
                }
                Ok(())
            })?;
        }
        Ok(links)
    }

    fn classify_leftovers(mut self) -> Result<Vec<Outcome>, Refusal> {
        let links = self.links()?;
        self.visit_groups(
            self.by_amount(&links)?,
            Self::side_and_amount,
            |matcher, group| {
                for (index, others) in group.with_opposites() {
                    checkpoint()?;
                    let mut candidates = matcher.within_window(index, others).iter().take(CANDIDATES_MAX);
                    if candidates.any(|other| !matcher.are_different_payments(index, *other)) {
                        matcher.outcomes[index] = Some(Outcome::Open(BreakKind::Ambiguous, None));
                    }
                }
                Ok(())
            },
        )?;
        let leftover = |index: usize| match links[index] {
            Some((kind, other)) => Outcome::Open(kind, Some(other)),
            None => Outcome::Open(BreakKind::missing(self.items[index].source.origin()), None),
        };
        let outcomes = self.outcomes.into_iter().enumerate();
        Ok(outcomes
            .map(|(index, outcome)| outcome.unwrap_or_else(|| leftover(index)))
            .collect())
    }
}
