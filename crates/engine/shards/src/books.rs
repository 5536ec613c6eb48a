//! The protocol's own entries in the ledger: mirror accounts, internal accounts, voids and consumed ids.
//!
//! A mirror has the id and ledger of another shard's account, and no limits. It lets a shard store a transfer with
//! its real counterparty, and still balance alone. A mirror is created only for an account that is known to exist.

use crate::Fault;
use crate::machine::{Shards, Step};
use crate::message::{Cause, Objection};
use ledger::{
    Account, AccountFlags, AccountId, ActorId, Amount, Archive, Candidate, Code, Command, CommandBody,
    Control, CreateAccountResult, CreateTransferResult, Events, Guard, Ledger, LedgerId, NoGuard, Outcome,
    OverdraftsOnly, TimestampNs, Transfer, TransferFlags, TransferId, TransferReply,
};
use std::collections::BTreeMap;

/// The code of the protocol's accounts and transfers, which the ledger requires to be set.
pub(crate) const INTERNAL_CODE: Code = Code(u16::MAX);

/// The ledger of the accounts against which [`Step::consume_id`] fails. They never hold money.
const FAILURE_LEDGER: LedgerId = LedgerId(u32::MAX);

/// The kinds of internal ids. The numbers are part of the disk format.
#[derive(Clone, Copy)]
enum Internal {
    Transfer = 0,
    /// The other side of reservations, and the stand-in for other shards' accounts in a preview.
    Transit = 1,
    Closed = 2,
    WithoutCredits = 3,
    WithoutDebits = 4,
}

impl Shards {
    /// The suffix is the shard (16 bits), the kind (8) and a number (64).
    fn internal_id(&self, kind: Internal, number: u64) -> u128 {
        let suffix = (u128::from(self.shard.0) << 72) | ((kind as u128) << 64) | u128::from(number);
        self.placement.internal().id(suffix)
    }

    /// The ledgers in which this shard knows of a client's account, in ascending order. A mirror or a transit account
    /// implies one, whereas the accounts for consuming ids do not.
    #[must_use]
    pub fn ledgers_with_accounts(&self, ledger: &Ledger) -> Vec<LedgerId> {
        use Internal::{Closed, Transit, WithoutCredits, WithoutDebits};
        let failure_accounts = [Transit, Closed, WithoutCredits, WithoutDebits]
            .into_iter()
            .filter_map(|kind| ledger.account(AccountId(self.internal_id(kind, FAILURE_LEDGER.0.into()))))
            .count();
        let counts = ledger.account_counts().iter();
        counts
            .filter(|&(&id, &count)| id != FAILURE_LEDGER || count as usize > failure_accounts)
            .map(|(id, _)| *id)
            .collect()
    }
}

impl Step<'_> {
    pub(crate) fn next_internal_id(&mut self) -> TransferId {
        self.state.internal_ids += 1;
        TransferId(
            self.state
                .internal_id(Internal::Transfer, self.state.internal_ids),
        )
    }

    pub(crate) fn transit_account(&self, ledger: LedgerId) -> AccountId {
        AccountId(self.state.internal_id(Internal::Transit, ledger.0.into()))
    }

    /// Adds the rows and accounts of a ledger command to those of the entry.
    pub(crate) fn absorb(&mut self, outcome: &Outcome) {
        let entry = &mut self.effects.outcome;
        let offset = entry.rows.len() as u32;
        let metadata = outcome.row_metadata.iter();
        entry
            .row_metadata
            .extend(metadata.map(|(index, sealed)| (offset + index, sealed.clone())));
        entry.rows.extend(&outcome.rows);
        entry.new_accounts.extend(&outcome.new_accounts);
    }

    /// Like [`Self::absorb`], but moves the rows instead of copying them if they are the entry's first.
    fn absorb_rows_of(&mut self, outcome: &mut Outcome) {
        if self.effects.outcome.rows.is_empty() {
            self.effects.outcome.rows = std::mem::take(&mut outcome.rows);
            self.effects.outcome.row_metadata = std::mem::take(&mut outcome.row_metadata);
        }
        self.absorb(outcome);
    }

    fn run_ledger(&mut self, guard: &mut impl Guard, body: CommandBody) -> Result<Outcome, Fault> {
        let outcome = run(self.ledger, self.archive, guard, ActorId(0), body)?;
        self.absorb(&outcome);
        Ok(outcome)
    }

    /// Creates those of the accounts that the ledger does not have yet.
    pub(crate) fn open_accounts(
        &mut self,
        accounts: impl IntoIterator<Item = (AccountId, LedgerId)>,
        flags: AccountFlags,
    ) -> Result<(), Fault> {
        let is_missing = |(id, _): &(AccountId, LedgerId)| self.ledger.account(*id).is_none();
        let missing: BTreeMap<_, _> = accounts.into_iter().filter(is_missing).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let account = |(id, ledger)| Account {
            id,
            ledger,
            flags,
            code: INTERNAL_CODE,
            ..Account::default()
        };
        let body = CommandBody::CreateAccounts(without_metadata(missing.into_iter().map(account).collect()));
        let replies = self.run_ledger(&mut NoGuard, body)?.accounts;
        let is_created = replies.iter().all(|it| it.result == CreateAccountResult::Created);
        is_created.then_some(()).ok_or(Fault::AccountRejected)
    }

    /// Books transfers that cannot fail, without consulting the controls.
    pub(crate) fn book(&mut self, transfers: Events<Transfer>) -> Result<Vec<TransferReply>, Fault> {
        if transfers.events.is_empty() {
            return Ok(Vec::new());
        }
        let ids: Vec<_> = transfers.events.iter().map(|transfer| transfer.id).collect();
        let mut guard = OverdraftsOnly(|account| self.controls.highest_overdraft(account));
        let body = CommandBody::CreateTransfers(transfers);
        let mut outcome = run(self.ledger, self.archive, &mut guard, ActorId(0), body)?;
        self.absorb_rows_of(&mut outcome);
        match first_failure(&outcome.transfers) {
            None => Ok(outcome.transfers),
            Some((index, result)) => Err(Fault::UnexpectedResult {
                id: ids[index],
                result,
            }),
        }
    }

    /// Voids reservations, or copies of holds that have expired on their home shard.
    pub(crate) fn void(&mut self, holds: &[TransferId]) -> Result<(), Fault> {
        let voids = holds.iter().map(|hold| Transfer {
            id: self.next_internal_id(),
            pending_id: *hold,
            flags: TransferFlags::VOID_PENDING_TRANSFER,
            ..Transfer::default()
        });
        let voids = without_metadata(voids.collect());
        self.book(voids).map(drop)
    }

    /// Consumes an id if the failure on another shard would have consumed it. The ledger stores only the id and the
    /// reason, so a transfer between internal accounts that fails for the same reason leaves the same row.
    pub(crate) fn consume_id(&mut self, id: TransferId, cause: Cause) -> Result<(), Fault> {
        use CreateTransferResult as Code;
        use Internal::{Closed, Transit, WithoutCredits, WithoutDebits};
        let (debit, credit, amount, expected) = match cause {
            Cause::Rejected(code @ Code::DebitAccountAlreadyClosed) => (Closed, Transit, 1, code),
            Cause::Rejected(code @ Code::CreditAccountAlreadyClosed) => (Transit, Closed, 1, code),
            Cause::Rejected(code @ Code::ExceedsCredits) => (WithoutCredits, Transit, 1, code),
            Cause::Rejected(code @ Code::ExceedsDebits) => (Transit, WithoutDebits, 1, code),
            Cause::Refused(_) => (WithoutCredits, Transit, 0, Code::IdAlreadyFailed),
            Cause::Rejected(_) | Cause::Busy | Cause::Invalid => return Ok(()),
        };
        let transfer = Transfer {
            id,
            debit_account_id: self.failure_account(debit)?,
            credit_account_id: self.failure_account(credit)?,
            amount: Amount(amount),
            ledger: FAILURE_LEDGER,
            code: INTERNAL_CODE,
            ..Transfer::default()
        };
        let mut guard = Refuse(match cause {
            Cause::Refused(control) => control,
            _ => Control::Compliance,
        });
        let body = CommandBody::CreateTransfers(without_metadata(vec![transfer]));
        match self.run_ledger(&mut guard, body)?.transfers[0].result {
            result if result == expected => Ok(()),
            result => Err(Fault::UnexpectedResult { id, result }),
        }
    }

    fn failure_account(&mut self, kind: Internal) -> Result<AccountId, Fault> {
        let flags = match kind {
            Internal::Closed => AccountFlags::CLOSED,
            Internal::WithoutCredits => AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
            Internal::WithoutDebits => AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS,
            Internal::Transit | Internal::Transfer => AccountFlags::empty(),
        };
        let id = AccountId(self.state.internal_id(kind, FAILURE_LEDGER.0.into()));
        self.open_accounts([(id, FAILURE_LEDGER)], flags)?;
        Ok(id)
    }
}

/// Applies a ledger command at the next free timestamp.
pub(crate) fn run(
    ledger: &mut Ledger,
    archive: &dyn Archive,
    guard: &mut impl Guard,
    actor: ActorId,
    body: CommandBody,
) -> Result<Outcome, Fault> {
    let mut outcome = Outcome::default();
    let now = ledger.last_timestamp();
    ledger.apply_guarded(&archive, guard, now, &Command { actor, body }, &mut outcome)?;
    Ok(outcome)
}

pub(crate) fn without_metadata<E>(events: Vec<E>) -> Events<E> {
    Events {
        events,
        metadata: Vec::new(),
    }
}

/// The position and result of the event that broke a chain.
pub(crate) fn first_failure(replies: &[TransferReply]) -> Option<(usize, CreateTransferResult)> {
    use CreateTransferResult::{Created, LinkedEventFailed};
    let mut results = replies.iter().map(|reply| reply.result).enumerate();
    results.find(|(_, result)| !matches!(result, Created | LinkedEventFailed))
}

/// The objection that follows from a preview. Its index counts the previewed events.
pub(crate) fn objection_of(replies: &[TransferReply], refused_by: Option<Control>) -> Option<Objection> {
    first_failure(replies).map(|(index, result)| Objection {
        index: index as u32,
        cause: refused_by.map_or(Cause::Rejected(result), Cause::Refused),
    })
}

/// The guard that refuses everything.
struct Refuse(Control);

impl Guard for Refuse {
    fn closed_before(&self) -> TimestampNs {
        TimestampNs(0)
    }

    fn admit(&mut self, _: Candidate<'_>) -> Result<(), Control> {
        Err(self.0)
    }

    fn commit(&mut self) {}

    fn roll_back(&mut self) {}
}
