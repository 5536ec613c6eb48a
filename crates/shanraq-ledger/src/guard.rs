//! The interface through which controls outside the ledger, such as limits and freezes, refuse a transfer in the same
//! step that would apply it.
//!
//! A refused transfer consumes its id. Its result and its reason are both `id_already_failed`, so that no client
//! receives a result code that it does not know. [`crate::Row::refused_by`] names the control.

use crate::{AccountId, AccountNumber, Amount, Balances, TimestampNs, Transfer, TransferId};

/// The kind of control that refused a transfer. The numbers are part of the wire and disk formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Control {
    /// A limit on the count or the sum of transfers.
    Limit = 1,
    /// A freeze or a sanctions hit. The payer must not learn which.
    Compliance = 2,
    /// The transfer's text holds a card number. The ledger never sees such a transfer, so its id stays unused.
    CardNumber = 3,
    /// A party's IBAN or BIC is not valid. The id stays unused, as for a card number.
    InvalidParty = 4,
}

impl Control {
    /// All controls in numeric order.
    pub const ALL: &'static [Self] = &[
        Self::Limit,
        Self::Compliance,
        Self::CardNumber,
        Self::InvalidParty,
    ];

    /// The name in the APIs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::Compliance => "compliance",
            Self::CardNumber => "card_number",
            Self::InvalidParty => "invalid_party",
        }
    }
}

/// The step of a payment at which a [`Guard`] is consulted. Voids and expiries always pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// A request moves or reserves money now.
    Immediate,
    /// A request adds the transfer to the schedule.
    Scheduling,
    /// A scheduled transfer is due.
    Due,
    /// A request posts a pending transfer.
    Posting,
}

/// A transfer that has passed all of the ledger's own checks.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    /// What the transfer is about to do.
    pub stage: Stage,
    /// The transfer, with its accounts, ledger and amount resolved.
    pub transfer: &'a Transfer,
    /// The debited account.
    pub debit: AccountNumber,
    /// The credited account.
    pub credit: AccountNumber,
    /// The ledger's time, also for an imported transfer.
    pub now: TimestampNs,
}

/// The hold that a [`crate::envelope::Renewal`] continues. The previous transfer of its chain has just resolved that hold.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RenewedHold {
    /// The hold's id.
    pub id: TransferId,
    /// Whether the renewal reserves more than the previous transfer has released.
    pub is_increased: bool,
}

/// Controls that the ledger consults. Like the ledger, an implementation must be deterministic.
pub trait Guard {
    /// Imported events with an earlier timestamp are refused, because their period is closed.
    fn closed_before(&self) -> TimestampNs;

    /// Decides on a transfer. If it is admitted, the ledger applies it.
    ///
    /// # Errors
    /// The control that refuses the transfer. The guard must then be unchanged.
    fn admit(&mut self, candidate: Candidate<'_>) -> Result<(), Control>;

    /// Like [`Guard::admit`], for a hold that continues another.
    ///
    /// # Errors
    /// Same as [`Guard::admit`].
    #[inline]
    fn admit_renewal(&mut self, candidate: Candidate<'_>, _renewed: RenewedHold) -> Result<(), Control> {
        self.admit(candidate)
    }

    /// By how much a new debit may take the debits of an account with `DEBITS_MUST_NOT_EXCEED_CREDITS` above its posted credits.
    #[inline]
    fn overdraft_limit(&self, _account: AccountId) -> Amount {
        Amount(0)
    }

    /// What a new debit must leave of an account's posted credits, beyond its posted and pending debits. A debit that leaves
    /// less is refused by [`Control::Compliance`]. 0 refuses nothing.
    #[inline]
    fn frozen_amount(&self, _account: AccountId) -> Amount {
        Amount(0)
    }

    /// Reports that a post or a void has resolved a hold, and how much it posted. A rollback must undo this too.
    #[inline]
    fn hold_resolved(&mut self, _hold: TransferId, _posted: Amount) {}

    /// Makes the admitted transfers permanent.
    fn commit(&mut self);

    /// Forgets the transfers that were admitted since the last commit, because their linked chain failed.
    fn roll_back(&mut self);
}

impl Balances {
    /// Whether a new debit would take some of a [`Guard::frozen_amount`].
    #[inline]
    #[must_use]
    pub fn would_touch(&self, frozen: Amount, debit: Amount) -> bool {
        let claims = [self.debits_posted, self.debits_pending, debit, frozen];
        frozen.0 > 0
            && claims
                .iter()
                .try_fold(self.credits_posted.0, |rest, it| rest.checked_sub(it.0))
                .is_none()
    }
}

/// The guard that admits everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoGuard;

impl Guard for NoGuard {
    #[inline]
    fn closed_before(&self) -> TimestampNs {
        TimestampNs(0)
    }

    #[inline]
    fn admit(&mut self, _: Candidate<'_>) -> Result<(), Control> {
        Ok(())
    }

    #[inline]
    fn commit(&mut self) {}

    #[inline]
    fn roll_back(&mut self) {}
}

/// The guard that admits everything, and takes each account's [`Guard::overdraft_limit`] from a function.
#[derive(Clone, Copy, Debug)]
pub struct OverdraftsOnly<F>(pub F);

impl<F: Fn(AccountId) -> Amount> Guard for OverdraftsOnly<F> {
    fn closed_before(&self) -> TimestampNs {
        TimestampNs(0)
    }

    fn admit(&mut self, _: Candidate<'_>) -> Result<(), Control> {
        Ok(())
    }

    fn overdraft_limit(&self, account: AccountId) -> Amount {
        self.0(account)
    }

    fn commit(&mut self) {}

    fn roll_back(&mut self) {}
}
