//! Finds the customers of other banks behind exempt accounts and the clearing accounts of payment files.
//!
//! Text is read only for the payments of those accounts, in batches. Any other account is always its own party, so a
//! customer cannot escape a rule by stating another number. No number is kept, only its keyed hash.

use crate::bank_accounts::{is_clearing_account, may_be_derived};
use crate::compute;
use aml::{OutsideParties, Payment, Rules};
use boxed_async::boxed;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TransferId};
use node::{AccountView, Node, ReadError, Withheld};
use payment_view::{Ancestry, Completeness, Member, Party};
use payments::account_names::identification;
use payments::{AccountKind, AccountRef};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Beyond this many, accounts are looked up again.
const KNOWN_ACCOUNTS_MAX: usize = 1_500_000;

pub(super) struct PartyReader {
    /// The accounts that may stand for outside parties, each with the number under which a file opened it.
    intermediaries: BTreeMap<u128, Option<String>>,
    known_accounts: HashSet<u128>,
}

impl PartyReader {
    pub fn new(rules: &Rules) -> Self {
        Self {
            intermediaries: rules
                .exempt_accounts
                .iter()
                .flatten()
                .map(|id| (id.0, None))
                .collect(),
            known_accounts: HashSet::new(),
        }
    }

    /// The outside parties of one page of payments, by transfer id.
    #[boxed]
    pub async fn read(
        &mut self,
        node: &Node,
        page: &[Payment],
    ) -> Result<HashMap<u128, OutsideParties>, ReadError> {
        self.look_up_new_accounts(node, page).await?;
        let (mut ids, mut own_numbers) = (Vec::new(), BTreeMap::new());
        for payment in page {
            let [payer, payee] =
                [payment.payer, payment.payee].map(|id| self.intermediaries.get_key_value(&id));
            if let Some((id, number)) = payer.xor(payee) {
                ids.push(TransferId(payment.id));
                own_numbers
                    .entry(AccountId(*id))
                    .or_insert_with(|| number.clone());
            }
        }
        if ids.is_empty() {
            return Ok(HashMap::new());
        }
        for (id, number) in &mut own_numbers {
            *number = node.account_number(*id)?.or(number.take());
        }
        let mut views = Vec::new();
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            views.extend(node.transfers(ids.to_vec()).await?);
        }
        let heirs: Vec<Member> = views
            .iter()
            .filter(|it| it.metadata.is_none() || it.row.transfer.pending_id.0 != 0)
            .map(Member::from)
            .collect();
        let ancestry = Box::pin(Ancestry::load(node, heirs, Completeness::Required)).await?;
        if views
            .iter()
            .chain(ancestry.ancestors())
            .any(|it| it.withheld == Some(Withheld::KeyUnavailable))
        {
            // This fails while the key store is down, so that the page is read again.
            node.key_set()?;
        }
        let hasher = node.account_number_hasher();
        compute(move || {
            let hash = |account: AccountId, party: &Party| {
                let (own, stated) = (own_numbers.get(&account)?, party.account_number.as_deref()?);
                outside_id(stated, party.bank.as_deref(), own.as_deref()).map(&hasher)
            };
            let mut found = HashMap::with_capacity(views.len());
            for view in &views {
                let (transfer, holders) = (&view.row.transfer, [Party::default(), Party::default()]);
                let facts = ancestry.facts(
                    view.into(),
                    view.metadata.as_deref(),
                    view.withheld.is_some(),
                    holders,
                );
                let parties = OutsideParties {
                    payer: hash(transfer.debit_account_id, &facts.debtor),
                    payee: hash(transfer.credit_account_id, &facts.creditor),
                };
                found.insert(transfer.id.0, parties);
            }
            found
        })
        .await
    }

    async fn look_up_new_accounts(&mut self, node: &Node, page: &[Payment]) -> Result<(), ReadError> {
        if self.known_accounts.len() > KNOWN_ACCOUNTS_MAX {
            self.known_accounts.clear();
        }
        let ids: BTreeSet<AccountId> = page
            .iter()
            .flat_map(|it| [it.payer, it.payee])
            .filter(|id| may_be_derived(*id) && !self.known_accounts.contains(id))
            .map(AccountId)
            .collect();
        for ids in Vec::from_iter(ids).chunks(EVENTS_PER_REQUEST_MAX) {
            for view in node.accounts(ids.to_vec()).await? {
                self.classify(&view);
            }
        }
        Ok(())
    }

    fn classify(&mut self, view: &AccountView) {
        let id = view.account.id;
        if view.withheld != Some(Withheld::KeyUnavailable) {
            self.known_accounts.insert(id.0);
        }
        let Some(metadata) = view.metadata.as_deref() else {
            return;
        };
        let fields: serde_json::Value = serde_json::from_slice(metadata).unwrap_or_default();
        let currency = fields["currency"].as_str().unwrap_or_default();
        if let Some(number) = identification(id, currency, metadata) {
            self.intermediaries
                .entry(id.0)
                .and_modify(|it| *it = Some(number.to_string()));
        } else if is_clearing_account(view) {
            self.intermediaries.insert(id.0, None);
        }
    }
}

/// An unkeyed id for the stated account, unless that is the intermediary's `own` number.
fn outside_id(stated: &str, bank: Option<&str>, own: Option<&str>) -> Option<AccountId> {
    let normalize = |text: &str| text.replace(|it: char| !it.is_alphanumeric(), "").to_uppercase();
    let id = normalize(stated);
    if id.is_empty() || own.is_some_and(|own| normalize(own) == id) {
        return None;
    }
    // Only an IBAN is unique without its bank.
    let bank = bank
        .filter(|_| payments::parse_iban(&id).is_err())
        .map(normalize)
        .unwrap_or_default();
    let scheme = bank.strip_suffix("XXX").unwrap_or(&bank).to_owned();
    // Without a currency, the hash equals none in the directory of account numbers.
    Some(payments::account_id(
        AccountKind::Own,
        &AccountRef::Other { scheme, id },
        "",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outside_account_has_one_id_however_it_is_written() {
        let id = |stated, bank| outside_id(stated, bank, Some("KZ16"));
        assert_eq!(
            id("de89 3704 0044 0532 0130 00", None),
            id("DE89370400440532013000", Some("COBADEFF"))
        );
        assert_eq!(id("47-11", Some("COBADEFFXXX")), id("4711", Some("COBADEFF")));
        assert_ne!(id("4711", Some("DEUTDEFF")), id("4711", Some("COBADEFF")));
        assert_eq!(id("kz 16", None), None);
    }
}
