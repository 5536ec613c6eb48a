//! Pairs the entries of camt.054 notifications with those of statements.
//!
//! A notice is never matched or added to a balance. Its payments only replace a statement entry of the same amount, so nothing can
//! count twice, whichever arrives first.

use super::intake::shorten;
use super::record::{Digest, Item, Notice, Stated, net};
use super::{Counterparty, Origin, Side};
use crate::memory;
use crate::references::comparison_key;
use crate::statement::join_words;
use budget::{Refusal, checkpoint};
use jiff::civil::Date;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key<'a> {
    BankReference(&'a str),
    Batch(&'a str),
    Day(Date),
}

#[derive(Default)]
struct Candidates {
    notices: Vec<usize>,
    items: Vec<usize>,
}

fn keys(item: &Item) -> impl Iterator<Item = (Key<'_>, i128)> {
    let (reference, amount) = (
        item.bank_reference.as_deref().map(Key::BankReference),
        item.signed(),
    );
    reference
        .into_iter()
        .chain(item.members.first().map(Key::Batch))
        .chain([Key::Day(item.date)])
        .map(move |key| (key, amount))
}

/// An end-to-end id or a UETR, with the amount and the day.
type PaymentKey = (String, i128, Date);

fn payment_keys(item: &Item) -> impl Iterator<Item = PaymentKey> {
    let references = item.references.iter().filter(move |_| !item.is_reference_weak);
    references.map(move |text| (comparison_key(text), item.signed(), item.date))
}

fn bank_references_agree(one: &Item, other: &Item) -> bool {
    let references = one.bank_reference.as_ref().zip(other.bank_reference.as_ref());
    references.is_none_or(|(one, other)| one == other)
}

/// The digests of notices, indexed so that checking a notification takes no longer for those that came before it.
#[derive(Default)]
pub(super) struct NoticeIndex {
    by_notification: BTreeMap<(Digest, Date), BTreeSet<Digest>>,
    /// Only the payments that name a party, because no other can be redirected.
    by_payment: BTreeMap<NamedPayment, Vec<Digest>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NamedPayment {
    key: PaymentKey,
    bank_reference: Option<Box<str>>,
    party: Counterparty,
}

impl NoticeIndex {
    pub(super) fn insert(&mut self, digest: &Digest, notice: &Notice) -> Result<(), Refusal> {
        self.listed_with(notice).insert(digest.clone());
        for payment in notice.payments.iter().filter(|it| !it.counterparty.is_unknown()) {
            checkpoint()?;
            for key in payment_keys(payment) {
                let named = NamedPayment {
                    key,
                    bank_reference: payment.bank_reference.clone(),
                    party: payment.counterparty.clone(),
                };
                let digests = self.by_payment.entry(named).or_default();
                if digests.last() != Some(digest) {
                    memory::push(digests, digest.clone())?;
                }
            }
        }
        checkpoint()
    }

    /// The notices of the same notification and day.
    pub(super) fn listed_with(&mut self, notice: &Notice) -> &mut BTreeSet<Digest> {
        self.by_notification
            .entry((notice.notification.clone(), notice.entry.date))
            .or_default()
    }

    /// The notices that a notification corrects: those with its id and one of its days that it changes or drops, and those whose payment it redirects.
    pub(super) fn corrected_by(&self, new: &[(Digest, Arc<Notice>)]) -> Result<BTreeSet<Digest>, Refusal> {
        let digests: BTreeSet<&Digest> = new.iter().map(|(digest, _)| digest).collect();
        let is_dropped = |digest: &&Digest| !digests.contains(*digest);
        let days: BTreeMap<Date, &Digest> = new
            .iter()
            .map(|(_, it)| (it.entry.date, &it.notification))
            .collect();
        let listed = days
            .into_iter()
            .filter_map(|(day, identity)| self.by_notification.get(&(identity.clone(), day)));
        let mut corrected = BTreeSet::from_iter(listed.flatten().filter(is_dropped).cloned());
        let mut payments: BTreeMap<PaymentKey, &Item> = BTreeMap::new();
        for payment in new.iter().flat_map(|(_, it)| &it.payments) {
            checkpoint()?;
            payments.extend(payment_keys(payment).map(|key| (key, payment)));
        }
        for (key, payment) in payments.iter().filter(|(_, it)| !it.counterparty.is_unknown()) {
            // A missing bank reference agrees with any other.
            for bank_reference in [None, payment.bank_reference.clone()] {
                let first = NamedPayment {
                    key: key.clone(),
                    bank_reference,
                    party: Counterparty::default(),
                };
                let agrees = |old: &NamedPayment| {
                    old.key == *key
                        && (payment.bank_reference.is_none() || old.bank_reference == first.bank_reference)
                };
                for (old, digests) in self.by_payment.range(&first..).take_while(|(old, _)| agrees(old)) {
                    checkpoint()?;
                    if old.party.is_same(&payment.counterparty) == Some(false) {
                        corrected.extend(digests.iter().filter(is_dropped).cloned());
                    }
                }
            }
        }
        Ok(corrected)
    }
}

/// Maps the position of each statement entry that the notices describe to its payments. `is_news` takes the positions of an item and a
/// notice, and says whether no earlier import has compared them.
pub(super) fn describe(
    notices: &[&Notice],
    items: &[&Item],
    is_news: impl Fn(usize, usize) -> bool,
) -> Result<BTreeMap<usize, Vec<Item>>, Refusal> {
    let mut payments: BTreeMap<PaymentKey, Vec<(usize, &Item)>> = BTreeMap::new();
    for (index, notice) in notices.iter().enumerate() {
        for payment in &notice.payments {
            checkpoint()?;
            for key in payment_keys(payment) {
                payments.entry(key).or_default().push((index, payment));
            }
        }
    }
    let mut entries: BTreeMap<PaymentKey, Vec<usize>> = BTreeMap::new();
    for (index, item) in items.iter().enumerate() {
        checkpoint()?;
        if item.source.origin() == Origin::Statement {
            for key in payment_keys(item).filter(|key| payments.contains_key(key)) {
                entries.entry(key).or_default().push(index);
            }
        }
    }
    let (mut described, mut used) = (BTreeMap::new(), BTreeSet::<usize>::new());
    for (key, indexes) in &entries {
        checkpoint()?;
        used.extend(payments[key].iter().map(|(notice, _)| *notice));
        let mut named = payments[key]
            .iter()
            .filter(|(_, it)| !it.counterparty.is_unknown());
        if let (&[index], Some(&(notice, payment))) = (&indexes[..], named.next())
            && named.all(|(_, it)| it.is_same_party(payment) != Some(false))
            && is_news(index, notice)
            && payment.counterparty != items[index].counterparty
        {
            described.insert(index, vec![combine(items[index], payment)]);
        }
    }
    for (index, found) in pair(notices, items, used)? {
        if found.iter().any(|notice| is_news(index, *notice)) {
            described.insert(
                index,
                payments_of(found.iter().map(|it| notices[*it]), items[index])?,
            );
        }
    }
    Ok(described)
}

/// Maps the position of each item that lacks an end-to-end id to the positions of the unused notices that describe it.
fn pair<'a>(
    notices: &[&'a Notice],
    items: &[&'a Item],
    mut used: BTreeSet<usize>,
) -> Result<BTreeMap<usize, Vec<usize>>, Refusal> {
    let mut groups: BTreeMap<_, Candidates> = BTreeMap::new();
    for (index, notice) in notices
        .iter()
        .enumerate()
        .filter(|(index, _)| !used.contains(index))
    {
        for key in keys(&notice.entry) {
            checkpoint()?;
            groups.entry(key).or_default().notices.push(index);
        }
    }
    for (index, item) in items
        .iter()
        .enumerate()
        .filter(|(_, item)| item.source.origin() == Origin::Statement)
    {
        checkpoint()?;
        for key in keys(item) {
            groups.entry(key).and_modify(|group| group.items.push(index));
        }
    }
    let mut pairs = BTreeMap::new();
    for mut group in groups.into_values() {
        checkpoint()?;
        let &[notice] = &group.notices[..] else { continue };
        // An entry with another end-to-end id is no rival.
        if !notices[notice].payments.iter().all(lacks_details) {
            group.items.retain(|index| lacks_details(items[*index]));
        }
        let &[index] = &group.items[..] else { continue };
        let item = items[index];
        if bank_references_agree(item, &notices[notice].entry) && used.insert(notice) && lacks_details(item) {
            pairs.entry(index).or_insert_with(|| vec![notice]);
        }
    }
    pair_lump_sums(notices, items, &mut used, &mut pairs)?;
    Ok(pairs)
}

pub(super) fn lacks_details(item: &Item) -> bool {
    item.references.is_empty() || item.is_reference_weak
}

/// The notices that a bank may book as one entry. Narrower sets sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NoticeSet<'a> {
    key: Key<'a>,
    spans_notifications: bool,
    notification: &'a str,
    side: Side,
}

/// Pairs several unused notices with the only entry that has their sum and names no counterparty.
fn pair_lump_sums<'a>(
    notices: &[&'a Notice],
    items: &[&'a Item],
    used: &mut BTreeSet<usize>,
    pairs: &mut BTreeMap<usize, Vec<usize>>,
) -> Result<(), Refusal> {
    let mut lumps: BTreeMap<(Key<'a>, i128), Vec<usize>> = BTreeMap::new();
    for (index, &item) in items.iter().enumerate() {
        checkpoint()?;
        if item.source.origin() == Origin::Statement
            && lacks_details(item)
            && item.counterparty.is_unknown()
            && !item.had_counterparty
        {
            for key in keys(item) {
                lumps.entry(key).or_default().push(index);
            }
        }
    }
    let mut sets: BTreeMap<NoticeSet<'a>, Vec<usize>> = BTreeMap::new();
    for (index, &notice) in notices.iter().enumerate() {
        for (spans_notifications, notification) in [(false, notice.notification.as_str()), (true, "")] {
            for (key, _) in keys(&notice.entry) {
                checkpoint()?;
                let set = NoticeSet {
                    key,
                    spans_notifications,
                    notification,
                    side: notice.entry.side,
                };
                sets.entry(set).or_default().push(index);
            }
        }
    }
    for (set, mut members) in sets {
        checkpoint()?;
        members.retain(|index| !used.contains(index));
        let sum = net(members.iter().map(|index| &notices[*index].entry));
        if let Some(sum) = sum
            && let Some(&[lump]) = lumps.get(&(set.key, sum)).map(Vec::as_slice)
            && members.len() > 1
            && let Entry::Vacant(slot) = pairs.entry(lump)
        {
            used.extend(&members);
            slot.insert(members);
        }
    }
    Ok(())
}

/// The notices' payments as parts of a statement's entry. A single payment keeps what only the statement says.
fn payments_of<'a>(notices: impl Iterator<Item = &'a Notice>, entry: &Item) -> Result<Vec<Item>, Refusal> {
    let mut payments: Vec<Item> = memory::collect(notices.flat_map(|it| &it.payments).cloned())?;
    for payment in &mut payments {
        (payment.source, payment.date, payment.is_manual) = (entry.source, entry.date, entry.is_manual);
        payment.stated = Some(Box::new(Stated {
            is_split: true,
            ..*Stated::of(entry)
        }));
    }
    if let [only] = &mut payments[..] {
        *only = combine(entry, only);
    }
    Ok(payments)
}

/// A statement's entry with what a notification adds about the same payment.
fn combine(entry: &Item, notified: &Item) -> Item {
    let mut item = entry.clone();
    item.stated = Some(Stated::of(entry));
    if lacks_details(entry) && !(notified.references.is_empty() && notified.members.is_empty()) {
        item.references.clone_from(&notified.references);
        item.members.clone_from(&notified.members);
        item.is_reference_weak = notified.is_reference_weak;
    }
    if entry.counterparty.is_unknown() {
        item.counterparty = notified.counterparty.clone();
    } else if !notified.counterparty.is_unknown() {
        item.notified_party = Some(Box::new(notified.counterparty.clone()));
    }
    if !entry.description.contains(&*notified.description) {
        let mut texts = [&*entry.description, &*notified.description];
        // The text that names the party comes first, where it is not cut.
        if entry.counterparty.is_unknown() {
            texts.reverse();
        }
        item.description = shorten(&join_words(texts)).into();
    }
    item
}
