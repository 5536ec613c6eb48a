//! Finds the accounts that account numbers name.

use crate::action::{CREATE_ACCOUNTS, CREATE_TRANSFERS};
use crate::reads::search::search_index;
use crate::{AccountLabel, AuthError, Filtered, Reads, Request};
use api_types::account_numbers::PayeeRoute;
use api_types::values::Decimal;
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs};
use node::{Node, ReadError, run_query};
use payment_model::{AccountNumber, AccountRef, Agent, NumberState};
use records::Collection;
use std::collections::{BTreeMap, BTreeSet};

/// Two accounts that carry the same number in one currency.
#[derive(Clone, Debug)]
pub struct Twin {
    pub number: AccountNumber,
    /// The account that payment files use.
    pub holder: AccountId,
    pub other: AccountId,
}

/// Every account with its number in the directory, and with each alias that is an IBAN.
fn claimed_numbers(node: &Node) -> Result<Vec<(AccountId, AccountRef)>, ReadError> {
    let (records, mut claims) = (node.records(), BTreeSet::new());
    for (id, document) in records.documents_after(Collection::AccountLabels, TimestampNs(0)) {
        let label = AccountLabel::decrypt(node, AccountId(id), document)?;
        claims.extend(label.ibans().map(|iban| (AccountId(id), iban)));
    }
    for entry in records.numbers() {
        let number = node
            .account_number(entry.account)?
            .and_then(|it| AccountRef::parse(&it).ok());
        claims.extend(number.map(|number| (entry.account, number)));
    }
    Ok(claims.into_iter().collect())
}

/// An account that carries a requested number, although its id does not derive from it.
struct Claim {
    /// The number's position in the request.
    position: usize,
    currency: String,
    derived: AccountId,
    account: AccountId,
    /// Whether the directory lists it. Otherwise the number is only an alias, and the account can have any currency.
    is_listed: bool,
}

impl Reads {
    pub(crate) async fn currency_by_ledger(
        &self,
        request: Request<'_>,
    ) -> Result<BTreeMap<u32, String>, AuthError> {
        let ledgers = self
            .await_read(request.deadline, self.node.ledger_descriptions())
            .await?;
        let described = ledgers.into_iter().filter(|it| !it.currency.is_empty());
        Ok(described.map(|it| (it.ledger.0, it.currency)).collect())
    }

    /// The id that this text names as a number, in each currency. The accounts need not exist.
    pub(crate) async fn accounts_with_number(
        &self,
        request: Request<'_>,
        text: &str,
    ) -> Result<Vec<AccountId>, AuthError> {
        let Ok(account) = AccountRef::parse(text) else {
            return Ok(Vec::new());
        };
        let currencies = self.currency_by_ledger(request).await?;
        Ok(currencies
            .values()
            .filter_map(|it| self.account_with_number(&account, it))
            .collect())
    }

    /// The id that a number names in a currency, or `None` if its account was erased. The account need not exist.
    pub(crate) fn account_with_number(&self, number: &AccountRef, currency: &str) -> Option<AccountId> {
        let derived = AccountNumber::new(number, currency).derived_id();
        match self
            .node
            .records()
            .number_holder(self.node.account_number_hasher()(derived))
        {
            Some(holder) => (!self.node.is_erased(holder)).then_some(holder),
            None => Some(derived),
        }
    }

    /// Where a payment to this number goes. The number of a hidden account is the bank's own too.
    #[boxed]
    pub async fn payee_route(
        &self,
        request: Request<'_>,
        number: &AccountNumber,
        bic: Option<String>,
    ) -> Result<Filtered<PayeeRoute>, AuthError> {
        let filter = self.read_filter(request, None)?;
        // Only a caller who could misroute a payment learns that a hidden account has the number.
        let may_pay = self
            .authorizer
            .permissions(&self.node.access(), request.caller, &CREATE_TRANSFERS, None)
            .is_ok();
        if !may_pay {
            self.visible_mapping(request)?;
        }
        let mapping = self
            .parsed_mapping()?
            .transpose()
            .map_err(|_| AuthError::Internal)?;
        let holders = self
            .accounts_with_number(request, &number.account.to_string())
            .await?;
        let holders = self.account_facts(request.deadline, &holders).await?;
        let claims = self.claims_to(request, vec![number.clone()]).await?;
        let hash = self.node.account_number_hasher()(number.derived_id());
        let own = holders.iter().any(Option::is_some)
            || !claims.is_empty()
            || self.node.controls().recovery().is_waiting(hash)
            || mapping.as_ref().is_some_and(|it| it.is_own(&number.account));
        let clearing = mapping.filter(|_| !own).and_then(|mapping| {
            let agent = Agent {
                bic,
                ..Agent::default()
            };
            let currency = mapping.currency(&number.currency)?;
            let account = mapping
                .clearing_account(&agent, Some(&number.account), currency)
                .ok()?;
            Some(account.id())
        });
        let mut clearing_account_id = None;
        if let Some(id) = clearing {
            let facts = self.account_facts(request.deadline, &[id]).await?;
            if facts[0].is_some_and(|it| filter.shows_facts(id, it)) {
                request.note(SubjectKind::Account, [id.0]);
                clearing_account_id = Some(Decimal(id.0));
            }
        }
        Ok(Filtered(PayeeRoute {
            own,
            clearing_account_id,
        }))
    }

    /// What a payment file must do with each of these numbers.
    #[boxed]
    pub async fn number_states(
        &self,
        request: Request<'_>,
        numbers: Vec<AccountNumber>,
    ) -> Result<Filtered<Vec<NumberState>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        // Only a caller who could open a twin learns that a hidden account has the number.
        let may_open = self
            .authorizer
            .permissions(&self.node.access(), request.caller, &CREATE_ACCOUNTS, None)
            .is_ok();
        let currencies = self.currency_by_ledger(request).await?;
        let (controls, hash) = (self.node.controls(), self.node.account_number_hasher());
        let may_wait = may_open && controls.recovery().waiting().len() > 0;
        let unclaimed_state = |number: &AccountNumber| match may_wait
            && controls.recovery().is_waiting(hash(number.derived_id()))
        {
            true => NumberState::Reserved,
            false => NumberState::Derived,
        };
        let mut states: Vec<NumberState> = numbers.iter().map(unclaimed_state).collect();
        let claims = self.claims_to(request, numbers).await?;
        let ids: Vec<AccountId> = claims.iter().flat_map(|it| [it.account, it.derived]).collect();
        let facts = self.account_facts(request.deadline, &ids).await?;
        let mut shown = Vec::new();
        for (claim, pair) in claims.iter().zip(facts.chunks(2)) {
            let (account, derived_exists) = (pair[0], pair[1].is_some());
            let is_shown = account.is_some_and(|it| filter.shows_facts(claim.account, it));
            let has_currency = account.is_some_and(|it| currencies.get(&it.ledger) == Some(&claim.currency));
            let is_binding = claim.is_listed || has_currency && !derived_exists;
            if claim.is_listed && is_shown {
                states[claim.position] = NumberState::Assigned(claim.account);
                shown.push(claim.account.0);
            } else if is_binding && (is_shown || may_open) {
                states[claim.position] = NumberState::Reserved;
            }
        }
        request.note(SubjectKind::Account, shown.iter().copied());
        Ok(Filtered(states))
    }

    async fn claims_to(
        &self,
        request: Request<'_>,
        numbers: Vec<AccountNumber>,
    ) -> Result<Vec<Claim>, AuthError> {
        let search = search_index(
            self.search_index.clone(),
            self.node.clone(),
            move |index, node, records| {
                let (hash, mut claims) = (node.account_number_hasher(), Vec::new());
                for (position, number) in numbers.iter().enumerate() {
                    let derived = number.derived_id();
                    let holder = records.number_holder(hash(derived));
                    let accounts =
                        holder.map_or_else(|| index.find_iban(records, &number.account), |it| vec![it]);
                    if !accounts.contains(&derived) {
                        claims.extend(accounts.into_iter().map(|account| Claim {
                            position,
                            currency: number.currency.clone(),
                            derived,
                            account,
                            is_listed: holder.is_some(),
                        }));
                    }
                }
                Ok(claims)
            },
        );
        self.await_read(request.deadline, search).await
    }

    /// All twins of which the caller may read both accounts.
    #[boxed]
    pub async fn twin_accounts(&self, request: Request<'_>) -> Result<Filtered<Vec<Twin>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let currencies = self.currency_by_ledger(request).await?;
        let node = self.node.clone();
        let claims = self
            .await_read(request.deadline, run_query(move || claimed_numbers(&node)))
            .await?;
        let (records, hash) = (self.node.records(), self.node.account_number_hasher());
        let mut twins = Vec::new();
        for claims in claims.chunks(EVENTS_PER_REQUEST_MAX / 2) {
            let ids: Vec<AccountId> = claims.iter().map(|(id, _)| *id).collect();
            let facts = self.account_facts(request.deadline, &ids).await?;
            let mut candidates = Vec::new();
            for ((id, account), facts) in claims.iter().zip(facts) {
                let Some(currency) = facts.and_then(|it| currencies.get(&it.ledger)) else {
                    continue;
                };
                let number = AccountNumber::new(account, currency);
                let derived = number.derived_id();
                let holder = records.number_holder(hash(derived)).unwrap_or(derived);
                let other = if *id == holder { derived } else { *id };
                if other != holder && !self.node.is_erased(holder) {
                    candidates.push(Twin {
                        number,
                        holder,
                        other,
                    });
                }
            }
            let ids: Vec<AccountId> = candidates.iter().flat_map(|it| [it.holder, it.other]).collect();
            let facts = self.account_facts(request.deadline, &ids).await?;
            for (twin, pair) in candidates.into_iter().zip(facts.chunks(2)) {
                if pair[0].is_some_and(|it| filter.shows_facts(twin.holder, it))
                    && pair[1].is_some_and(|it| filter.shows_facts(twin.other, it))
                {
                    twins.push(twin);
                }
            }
            tokio::task::yield_now().await;
        }
        twins.sort_by_key(|it| (it.holder, it.other));
        twins.dedup_by_key(|it| (it.holder, it.other));
        request.note(
            SubjectKind::Account,
            twins.iter().flat_map(|it| [it.holder.0, it.other.0]),
        );
        Ok(Filtered(twins))
    }
}
