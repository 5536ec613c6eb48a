//! Finds whom a payment's accounts stand for: a customer, or the customer of another bank behind one of the bank's own.
//!
//! Text counts only for the bank's own accounts, so a customer cannot escape a rule by stating another number. No number
//! is kept, only its keyed hash.
//!
//! A customer's own account at another bank is recognized only in incoming payments, because that bank states the payer's name.

use crate::bank_accounts::{Holder, holder_of, may_be_derived, opening_number};
use crate::compute;
use crate::screener::compact;
use aml::{Currency, Customers, OutsideParties, Payment, Rules};
use boxed_async::boxed;
use foldhash::{HashMap, HashSet};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, Transfer, TransferId};
use node::{Node, ReadError, Withheld};
use payment_model::{AccountKind, AccountRef};
use payment_view::{Ancestry, Completeness, Member, Party, Role, StatedPayment};
use records::Collection;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Beyond this many, accounts are looked up again.
const KNOWN_ACCOUNTS_MAX: usize = 1_500_000;

/// A payment with the parties for whom its accounts stand.
pub(super) struct Observed {
    pub payment: Payment,
    pub outside: OutsideParties,
    pub customers: Customers,
}

/// A payment from or to another bank.
struct Crossing {
    /// The payment's position in its page.
    position: usize,
    /// The side of the outside party, and the bank's account on that side.
    role: Role,
    account: AccountId,
    /// The payee of an incoming payment, if it matters whether the payer is the same person.
    payee: Option<AccountId>,
}

impl Crossing {
    /// Whether the stated payer has the name of the payee's account. An unreadable name matches nobody.
    fn is_from_own_account(&self, node: &Node, payer_name: impl FnOnce() -> Option<String>) -> bool {
        let holder = self.payee.and_then(|id| account_name(node, id));
        holder.is_some_and(|holder| payer_name().is_some_and(|payer| is_same_name(&holder, &payer)))
    }
}

/// Turns an owner into a subject of the rules, and back. It is secret, so nobody can give an account the id of a subject.
#[derive(Clone, Copy)]
pub(super) struct CustomerMask(u128);

impl CustomerMask {
    pub fn of(node: &Node) -> Self {
        Self(node.account_number_hasher()(AccountId(0)))
    }

    pub fn apply(self, number: u128) -> u128 {
        number ^ self.0
    }
}

pub(super) struct PartyReader {
    pub owners_are_customers: bool,
    pub mask: CustomerMask,
    /// The known currency of each ledger, as of the latest page.
    pub currencies: BTreeMap<u32, Currency>,
    exempt_accounts: HashSet<u128>,
    /// The accounts that may stand for outside parties, each with the number under which a file opened it.
    intermediaries: HashMap<u128, Option<String>>,
    /// The owner of each account that was looked up, or 0 if it belongs to no customer.
    owners: HashMap<u128, u128>,
}

impl PartyReader {
    pub fn new(node: &Node, rules: &Rules) -> Self {
        let exempt_accounts = rules.exempt_accounts.iter().flatten().map(|id| id.0);
        Self {
            owners_are_customers: node.controls().compliance().owners_are_customers(),
            mask: CustomerMask::of(node),
            currencies: BTreeMap::new(),
            intermediaries: exempt_accounts.clone().map(|id| (id, None)).collect(),
            exempt_accounts: exempt_accounts.collect(),
            owners: HashMap::default(),
        }
    }

    /// Adds the parties to one page of payments. `texts` has the metadata of some, by transfer id.
    #[boxed]
    pub async fn read(
        &mut self,
        node: &Node,
        page: &[Transfer],
        mut texts: HashMap<u128, Arc<StatedPayment>>,
    ) -> Result<Vec<Observed>, ReadError> {
        let ledgers = node.ledger_descriptions().await?;
        self.currencies = ledgers
            .iter()
            .filter_map(|it| Some((it.ledger.0, Currency::new(&it.currency, it.scale.into())?)))
            .collect();
        let unreadable = self.look_up_new_accounts(node, page).await?;
        let mut observed: Vec<Observed> = page.iter().map(|it| self.with_customers(it)).collect();
        for id in unreadable {
            self.owners.remove(&id);
        }
        let (mut stated, mut stored, mut own_numbers) = (Vec::new(), HashMap::default(), HashMap::default());
        for crossing in (0..)
            .zip(page)
            .filter_map(|(position, it)| self.crossing(position, it))
        {
            own_numbers.entry(crossing.account).or_insert(None);
            let id = page[crossing.position].id;
            match texts.remove(&id.0) {
                Some(text) => stated.push((crossing, text)),
                None => drop(stored.insert(id, crossing)),
            }
        }
        for (id, number) in &mut own_numbers {
            *number = node
                .account_number(*id)?
                .or_else(|| self.intermediaries[&id.0].clone());
        }
        let (stored, node) = (stored_parties(node, stored).await?, node.clone());
        compute(move || {
            let stated = stated
                .into_iter()
                .filter(|(crossing, text)| {
                    !crossing.is_from_own_account(&node, || text.party(Role::Debtor).name)
                })
                .map(|(crossing, text)| (text.account_of(crossing.role), crossing));
            let stored = stored
                .into_iter()
                .filter(|(party, crossing)| !crossing.is_from_own_account(&node, || party.name.clone()));
            let (accounts, crossings): (Vec<_>, Vec<_>) = stated
                .chain(stored)
                .filter_map(|(party, crossing)| {
                    let own = own_numbers[&crossing.account].as_deref();
                    Some((
                        outside_account(&party.account_number?, party.bank.as_deref(), own)?,
                        crossing,
                    ))
                })
                .unzip();
            // Without a currency, a hash equals none in the directory of account numbers.
            let ids = node.hash_account_numbers(&payment_model::account_ids(AccountKind::Own, &accounts, ""));
            for (crossing, id) in crossings.into_iter().zip(ids) {
                let outside = &mut observed[crossing.position].outside;
                match crossing.role {
                    Role::Debtor => outside.payer = Some(id),
                    Role::Creditor => outside.payee = Some(id),
                }
            }
            observed
        })
        .await
    }

    fn with_customers(&self, transfer: &Transfer) -> Observed {
        let (payer, payee) = (transfer.debit_account_id.0, transfer.credit_account_id.0);
        let customer = |id| {
            self.owners
                .get(&id)
                .filter(|it| **it != 0)
                .map(|it| self.mask.apply(*it))
        };
        Observed {
            payment: Payment {
                id: transfer.id.0,
                payer,
                payee,
                ledger: transfer.ledger.0,
                amount: transfer.amount.0,
                timestamp_ns: transfer.timestamp.0,
            },
            outside: OutsideParties::default(),
            customers: Customers {
                payer: customer(payer),
                payee: customer(payee),
            },
        }
    }

    fn crossing(&self, position: usize, transfer: &Transfer) -> Option<Crossing> {
        // Without an outside payer, a payment counts for the clearing account, so that one must be exempt.
        let currency = self.currencies.get(&transfer.ledger.0);
        let may_be_own = currency.is_none_or(|it| transfer.amount.0 >= it.own_account_minimum())
            && self.exempt_accounts.contains(&transfer.debit_account_id.0);
        let side = |role, account: AccountId| {
            self.intermediaries.contains_key(&account.0).then_some(Crossing {
                position,
                role,
                account,
                payee: may_be_own.then_some(transfer.credit_account_id),
            })
        };
        side(Role::Debtor, transfer.debit_account_id).xor(side(Role::Creditor, transfer.credit_account_id))
    }

    /// Returns the accounts whose metadata could not be read. They count for their owner, and must be looked up again.
    async fn look_up_new_accounts(&mut self, node: &Node, page: &[Transfer]) -> Result<Vec<u128>, ReadError> {
        if self.owners.len() > KNOWN_ACCOUNTS_MAX {
            self.owners.clear();
        }
        let ids: HashSet<AccountId> = page
            .iter()
            .flat_map(|it| [it.debit_account_id, it.credit_account_id])
            .filter(|id| {
                (self.owners_are_customers || may_be_derived(id.0)) && !self.owners.contains_key(&id.0)
            })
            .collect();
        let mut unreadable = Vec::new();
        for ids in Vec::from_iter(ids).chunks(EVENTS_PER_REQUEST_MAX) {
            for view in node.accounts(ids.to_vec()).await? {
                let id = view.account.id.0;
                unreadable.extend((view.withheld == Some(Withheld::KeyUnavailable)).then_some(id));
                let owner = match holder_of(
                    &view,
                    self.intermediaries.contains_key(&id),
                    self.owners_are_customers,
                ) {
                    Holder::Customer(owner) => owner,
                    Holder::Unknown => 0,
                    Holder::Bank => {
                        self.intermediaries.insert(id, opening_number(&view));
                        0
                    }
                };
                self.owners.insert(id, owner);
            }
        }
        Ok(unreadable)
    }
}

/// Reads the outside parties from the history, with what their payments inherit.
async fn stored_parties(
    node: &Node,
    mut crossings: HashMap<TransferId, Crossing>,
) -> Result<Vec<(Party, Crossing)>, ReadError> {
    let (ids, mut views) = (Vec::from_iter(crossings.keys().copied()), Vec::new());
    for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
        views.extend(node.transfers(ids.to_vec()).await?);
    }
    // A refund has its original's id as its user data.
    let may_follow_up = |it: &Transfer| it.pending_id.0 != 0 || it.user_data_128 != 0;
    let heirs = views
        .iter()
        .filter(|it| it.metadata.is_none() || may_follow_up(&it.row.transfer));
    let heirs = heirs.map(Member::from).collect();
    let ancestry = Ancestry::load(node, heirs, Completeness::Required).await?;
    if views
        .iter()
        .chain(ancestry.ancestors())
        .any(|it| it.withheld == Some(Withheld::KeyUnavailable))
    {
        // This fails while the key store is down, so that the page is read again.
        node.key_set()?;
    }
    compute(move || {
        let parties = views.into_iter().filter_map(|view| {
            let crossing = crossings.remove(&view.row.transfer.id)?;
            Some((ancestry.party_of(view, crossing.role), crossing))
        });
        parties.collect()
    })
    .await
}

fn account_name(node: &Node, account: AccountId) -> Option<String> {
    let records = node.records();
    let label = records.document(Collection::AccountLabels, account.0)?;
    let (json, _) = node.read_text([account; 2], Some(&label.value[..])).ok()?;
    let label: serde_json::Value = serde_json::from_slice(&json?).ok()?;
    label["name"].as_str().map(str::to_owned)
}

/// Ignores case, punctuation and the order of words.
fn is_same_name(first: &str, second: &str) -> bool {
    let [first, second] = [first, second].map(|name| {
        let words = name.split(|it: char| !it.is_alphanumeric());
        let mut words: Vec<String> = words.filter(|it| !it.is_empty()).map(str::to_uppercase).collect();
        words.sort_unstable();
        words
    });
    !first.is_empty() && first == second
}

/// The canonical form of the stated account, unless that is the intermediary's `own` number.
fn outside_account(stated: &str, bank: Option<&str>, own: Option<&str>) -> Option<AccountRef> {
    let id = compact(stated);
    if id.is_empty() || own.is_some_and(|own| compact(own) == id) {
        return None;
    }
    // Only an IBAN is unique without its bank.
    let bank = bank
        .filter(|_| payment_model::parse_iban(&id).is_err())
        .map(compact)
        .unwrap_or_default();
    let scheme = bank.strip_suffix("XXX").unwrap_or(&bank).to_owned();
    Some(AccountRef::Other { scheme, id })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_the_same_only_with_the_same_words() {
        assert!(is_same_name("Sara Saver", "SAVER, Sara"));
        assert!(!is_same_name("Sara Saver", "Sara Saver Trading"));
        assert!(!is_same_name("", "-"));
    }

    #[test]
    fn an_outside_account_has_one_id_however_it_is_written() {
        let id = |stated, bank| outside_account(stated, bank, Some("KZ16"));
        assert_eq!(
            id("de89 3704 0044 0532 0130 00", None),
            id("DE89370400440532013000", Some("COBADEFF"))
        );
        assert_eq!(id("47-11", Some("COBADEFFXXX")), id("4711", Some("COBADEFF")));
        assert_ne!(id("4711", Some("DEUTDEFF")), id("4711", Some("COBADEFF")));
        assert_eq!(id("kz 16", None), None);
    }
}
