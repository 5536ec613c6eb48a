//! The events about accounts: opening, renaming, closing and freezing. They carry ids, and no customer's text.

use crate::action::{FEED, LIST_EVENTS, LOOKUP_ACCOUNTS};
use crate::reads::events::{Event, EventSubject, PLACED};
use crate::{AccountLabel, AuthError, Reads, Request};
use access_state::PROBE_LEDGER;
use controls_state::compliance::{ComplianceAction, Target};
use journal::{Entry, Results};
use ledger::{
    AccountId, CommandBody, CreateAccountResult, EVENTS_PER_REQUEST_MAX, EncryptedMetadata, TimestampNs,
    TransferFlags, TransferId,
};
use node::ReadError;
use records::{Collection, Document};
use state::Command;
use std::collections::BTreeSet;

pub(super) const OPENED: &str = "account.opened";
pub(super) const RENAMED: &str = "account.renamed";
pub(super) const CLOSED: &str = "account.closed";
pub(super) const FROZEN: &str = "account.frozen";

/// The accounts that an event is about.
#[derive(Debug, Default)]
pub struct AccountUpdate {
    pub accounts: Vec<AccountId>,
    /// The customers who were frozen with all of their accounts.
    pub customers: Vec<u128>,
    /// The hold that closed the accounts.
    pub hold: Option<TransferId>,
}

impl AccountUpdate {
    fn of(accounts: impl IntoIterator<Item = AccountId>) -> Self {
        Self {
            accounts: accounts.into_iter().collect(),
            ..Self::default()
        }
    }

    fn is_empty(&self) -> bool {
        self.accounts.is_empty() && self.customers.is_empty()
    }
}

/// The causes that a search considers. It skips a hidden freeze before it counts causes, so that neither a cursor nor `has_more`
/// reveals one.
#[derive(Clone, Copy)]
pub(super) struct AccountScope {
    freezes: Option<ShownFreezes>,
}

/// What a caller may know besides the orders that freeze an account.
#[derive(Clone, Copy)]
struct ShownFreezes {
    of_customers: bool,
    by_cases: bool,
}

/// Something in the journal that may become an event about accounts.
pub(super) enum AccountCause {
    Opened(AccountId),
    Labeled(AccountId, EncryptedMetadata),
    Frozen(Box<AccountUpdate>),
}

impl AccountCause {
    /// The cause at a position of an entry, if there is one.
    pub(super) fn at(entry: &Entry, index: usize, scope: AccountScope) -> Option<Self> {
        match (&entry.command, entry.command.ledger_body(), &entry.results) {
            (_, Some(CommandBody::CreateAccounts(events)), Results::Accounts(results)) => {
                let account = events.events.get(index).filter(|it| it.ledger != PROBE_LEDGER)?;
                (*results.get(index)? == CreateAccountResult::Created).then_some(Self::Opened(account.id))
            }
            (Command::Documents(command), ..) => {
                let document = command.documents.get(index)?;
                (document.collection == Collection::AccountLabels)
                    .then(|| Self::Labeled(AccountId(document.key), document.value.clone()))
            }
            (Command::Controls(command), ..) if index == 0 => match &command.action {
                controls_state::Action::Compliance(action) => Self::freeze(action, scope.freezes?),
                _ => None,
            },
            _ => None,
        }
    }

    fn freeze(action: &ComplianceAction, shown: ShownFreezes) -> Option<Self> {
        let of_customers = |customers| AccountUpdate {
            customers,
            ..AccountUpdate::default()
        };
        let update = match action {
            ComplianceAction::Freeze { account, .. } | ComplianceAction::FreezePartly { account, .. } => {
                AccountUpdate::of([AccountId(*account)])
            }
            ComplianceAction::FreezeCustomer { owner, .. } if shown.of_customers => {
                of_customers(vec![*owner])
            }
            ComplianceAction::ConfirmHit { customers, .. } if shown.of_customers && shown.by_cases => {
                of_customers(customers.clone())
            }
            ComplianceAction::Record(findings) if shown.by_cases => {
                let hits = findings.iter().filter(|it| it.opens_case());
                let holders = hits.filter_map(|it| match it.target {
                    Target::Holder(id) => Some(AccountId(id)),
                    _ => None,
                });
                AccountUpdate::of(BTreeSet::from_iter(holders))
            }
            _ => return None,
        };
        (!update.is_empty()).then(|| Self::Frozen(Box::new(update)))
    }

    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Opened(_) => OPENED,
            Self::Labeled(..) => RENAMED,
            Self::Frozen(_) => FROZEN,
        }
    }
}

/// The event about the accounts that a hold has closed, if it has closed any.
fn closing_by(event: &Event) -> Option<Event> {
    let EventSubject::Transfer(row) = &event.subject else {
        return None;
    };
    let hold = &row.transfer;
    let sides = [
        (TransferFlags::CLOSING_DEBIT, hold.debit_account_id),
        (TransferFlags::CLOSING_CREDIT, hold.credit_account_id),
    ];
    let closed = sides.into_iter().filter(|(flag, _)| hold.flags.contains(*flag));
    let update = AccountUpdate {
        hold: Some(hold.id),
        ..AccountUpdate::of(closed.map(|(_, id)| id))
    };
    (event.kind == PLACED && !update.accounts.is_empty()).then(|| Event {
        kind: CLOSED,
        timestamp: event.timestamp,
        origin: event.origin,
        cursor: event.cursor.before_row_event(),
        subject: EventSubject::Accounts(Box::new(update)),
    })
}

/// Adds the event about closed accounts before that of each hold which closed some.
pub(super) fn with_closings(events: Vec<Event>) -> Vec<Event> {
    let pairs = events.into_iter().flat_map(|it| [closing_by(&it), Some(it)]);
    pairs.flatten().collect()
}

impl Reads {
    /// What a cause tells the caller, before [`Self::hide_accounts`].
    pub(super) fn account_subject(
        &self,
        cause: AccountCause,
        timestamp: TimestampNs,
    ) -> Result<Option<EventSubject>, AuthError> {
        let update = match cause {
            AccountCause::Opened(id) => Some(Box::new(AccountUpdate::of([id]))),
            AccountCause::Labeled(id, value) => self
                .changes_name(id, &Document { timestamp, value })?
                .then(|| Box::new(AccountUpdate::of([id]))),
            AccountCause::Frozen(update) => Some(update),
        };
        Ok(update.map(EventSubject::Accounts))
    }

    /// The names of an erased account are all empty, so none of them is a change.
    fn changes_name(&self, id: AccountId, written: &Document) -> Result<bool, ReadError> {
        // A consumer would never come back for a name that is only missing during an outage.
        self.node.key_set()?;
        let name = |label: &Document| AccountLabel::decrypt(&self.node, id, label).map(|it| it.name);
        let records = self.node.records();
        if let Some(replaced) = records.version_replaced_at(written.timestamp) {
            return Ok(name(&replaced.to_document())? != name(written)?);
        }
        // The label is the account's first, unless it repeated the stored one.
        let earliest = records.earlier_versions(Collection::AccountLabels, id.0).last();
        let current = records.document(Collection::AccountLabels, id.0);
        let first_at = earliest
            .map(|it| it.written_at)
            .or(current.map(|it| it.timestamp));
        let is_applied = written.timestamp <= records.changed_at();
        let is_repeat = is_applied && first_at.is_some_and(|at| at < written.timestamp);
        Ok(!is_repeat && !name(written)?.is_empty())
    }

    /// Even a freeze by order is only for those who may list freezes. Others would know that a freeze without an event has a case.
    pub(super) fn account_scope(&self, request: Request<'_>) -> AccountScope {
        let may = |name: &str| self.admits_named(request.caller, name);
        let shows_freezes = may("listFreezes") && self.require_all_books(request).is_ok();
        AccountScope {
            freezes: shows_freezes.then(|| ShownFreezes {
                of_customers: may("listFrozenCustomers"),
                by_cases: self.shows_cases(request.caller),
            }),
        }
    }

    /// Removes the accounts that the caller may not look up or follow, and the events that are then about nothing.
    pub(super) async fn hide_accounts(
        &self,
        request: Request<'_>,
        events: &mut Vec<Event>,
    ) -> Result<(), AuthError> {
        let mut ids = BTreeSet::new();
        for event in events.iter() {
            if let EventSubject::Accounts(update) = &event.subject {
                ids.extend(update.accounts.iter().copied());
            }
        }
        let shown = self.followed_accounts(request, ids).await?;
        events.retain_mut(|event| match &mut event.subject {
            EventSubject::Accounts(update) => {
                update.accounts.retain(|id| shown.contains(id));
                !update.is_empty()
            }
            _ => true,
        });
        Ok(())
    }

    async fn followed_accounts(
        &self,
        request: Request<'_>,
        ids: BTreeSet<AccountId>,
    ) -> Result<BTreeSet<AccountId>, AuthError> {
        let lookup = Request {
            action: &LOOKUP_ACCOUNTS,
            ..request
        };
        let mut filters = Vec::new();
        for via in [&LIST_EVENTS, &FEED] {
            match self.read_filter(lookup, Some(via)) {
                Ok(filter) => filters.push(filter),
                Err(AuthError::NotAllowed(_)) => return Ok(BTreeSet::new()),
                Err(error) => return Err(error),
            }
        }
        if filters.iter().all(|it| it.shows_all_records()) {
            return Ok(ids);
        }
        let (ids, mut shown) = (Vec::from_iter(ids), BTreeSet::new());
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let facts = self.account_facts(request.deadline, ids).await?;
            for (&id, facts) in ids.iter().zip(facts) {
                if facts.is_some_and(|facts| filters.iter().all(|it| it.shows_facts(id, facts))) {
                    shown.insert(id);
                }
            }
        }
        Ok(shown)
    }
}
