//! The interface through which limits, freezes and the refund cap decide on a chain that crosses shards.
//!
//! Each control is enforced by exactly one shard. An account's freeze and limits belong to its owner, which checks
//! them when it prepares. Screening, the sender's limits and the refund cap belong to the coordinator, which checks
//! them when it decides. Booking a prepared leg consults nothing.

use crate::Chain;
use crate::message::Leg;
use ledger::{
    AccountId, AccountNumber, ActorId, Amount, Archive, ArchiveFault, Candidate, Control, Guard, Ledger,
    LedgerId, Outcome, RenewedHold, TimestampNs, Transfer,
};

/// The parts of a transfer for which this shard is responsible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scope {
    /// This shard owns the debit account. Otherwise [`Candidate::debit`] must be ignored.
    pub debit: bool,
    /// This shard owns the credit account. Otherwise [`Candidate::credit`] must be ignored.
    pub credit: bool,
    /// This shard owns the transfer's id, and enforces what depends on the sender or the payment.
    pub sender: bool,
}

/// The controls that apply to an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// Only voids and expiries may reach it.
    pub is_frozen: bool,
    /// Its debits count against a limit, or are frozen.
    pub has_limit: bool,
}
crate::codec::struct_codec! { Restrictions { is_frozen, has_limit } }

/// One shard's controls. An implementation must be deterministic.
pub trait Controls {
    /// See [`Guard::closed_before`].
    fn closed_before(&self) -> TimestampNs;

    /// What [`Controls::admit`] enforces on an account.
    fn restrictions(&self, account: AccountId, ledger: LedgerId) -> Restrictions;

    /// Like [`Guard::admit`], within `scope`. The transfer names the real accounts on both sides.
    ///
    /// # Errors
    /// The control that refuses the transfer.
    fn admit(&mut self, actor: ActorId, candidate: Candidate<'_>, scope: Scope) -> Result<(), Control>;

    /// Like [`Controls::admit`], for a hold that continues another.
    ///
    /// # Errors
    /// Same as [`Controls::admit`].
    fn admit_renewal(
        &mut self,
        actor: ActorId,
        candidate: Candidate<'_>,
        _renewed: RenewedHold,
        scope: Scope,
    ) -> Result<(), Control> {
        self.admit(actor, candidate, scope)
    }

    /// See [`Guard::overdraft_limit`].
    fn overdraft_limit(&self, _account: AccountId) -> Amount {
        Amount(0)
    }

    /// The highest overdraft limit that an account has ever had. A promise stays valid when the limit is lowered.
    fn highest_overdraft(&self, _account: AccountId) -> Amount {
        Amount(0)
    }

    /// Makes [`Controls::admit`] refuse nothing for the rest of this step, whose chain was first booked at this time.
    fn admit_as_replayed(&mut self, _first_booked_at: TimestampNs) {}

    /// See [`Guard::frozen_amount`].
    fn frozen_amount(&self, _account: AccountId) -> Amount {
        Amount(0)
    }

    /// See [`Guard::commit`].
    fn commit(&mut self);

    /// See [`Guard::roll_back`].
    fn roll_back(&mut self);

    /// Gives back what a plain or pending transfer counted against its debit account at `admitted_at`, because its
    /// chain was aborted after this shard had prepared it.
    fn release(&mut self, transfer: &Transfer, debit: AccountNumber, admitted_at: TimestampNs);

    /// Lets the coordinator refuse a whole chain without using its ids, in the step that would book it. The code is
    /// passed to the caller in [`crate::Answer::Vetoed`]. It is called before the chain's first [`Controls::admit`].
    ///
    /// # Errors
    /// [`ArchiveFault`] if a transfer cannot be looked up.
    fn veto(
        &mut self,
        ledger: &Ledger,
        archive: &dyn Archive,
        chain: &Chain,
    ) -> Result<Option<u16>, ArchiveFault>;

    /// Reports a chain that the coordinator has booked, with the rows and replies of exactly that chain.
    fn record(&mut self, chain: &Chain, outcome: &Outcome);
}

/// The controls that admit everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoControls;

impl Controls for NoControls {
    fn restrictions(&self, _: AccountId, _: LedgerId) -> Restrictions {
        Restrictions::default()
    }

    fn closed_before(&self) -> TimestampNs {
        TimestampNs(0)
    }

    fn admit(&mut self, _: ActorId, _: Candidate<'_>, _: Scope) -> Result<(), Control> {
        Ok(())
    }

    fn commit(&mut self) {}

    fn roll_back(&mut self) {}

    fn release(&mut self, _: &Transfer, _: AccountNumber, _: TimestampNs) {}

    fn veto(&mut self, _: &Ledger, _: &dyn Archive, _: &Chain) -> Result<Option<u16>, ArchiveFault> {
        Ok(None)
    }

    fn record(&mut self, _: &Chain, _: &Outcome) {}
}

/// The guard with which the coordinator runs the whole chain.
pub(crate) struct CoordinatorGuard<'a> {
    pub(crate) controls: &'a mut dyn Controls,
    pub(crate) actor: ActorId,
    pub(crate) owns: &'a dyn Fn(AccountId) -> bool,
}

impl CoordinatorGuard<'_> {
    fn scope(&self, transfer: &Transfer) -> Scope {
        Scope {
            debit: (self.owns)(transfer.debit_account_id),
            credit: (self.owns)(transfer.credit_account_id),
            sender: true,
        }
    }
}

impl Guard for CoordinatorGuard<'_> {
    fn overdraft_limit(&self, account: AccountId) -> Amount {
        self.controls.overdraft_limit(account)
    }

    fn frozen_amount(&self, account: AccountId) -> Amount {
        if (self.owns)(account) {
            self.controls.frozen_amount(account)
        } else {
            Amount(0)
        }
    }

    fn closed_before(&self) -> TimestampNs {
        self.controls.closed_before()
    }

    fn admit(&mut self, candidate: Candidate<'_>) -> Result<(), Control> {
        let scope = self.scope(candidate.transfer);
        self.controls.admit(self.actor, candidate, scope)
    }

    fn admit_renewal(&mut self, candidate: Candidate<'_>, renewed: RenewedHold) -> Result<(), Control> {
        let scope = self.scope(candidate.transfer);
        self.controls.admit_renewal(self.actor, candidate, renewed, scope)
    }

    fn commit(&mut self) {
        self.controls.commit();
    }

    fn roll_back(&mut self) {
        self.controls.roll_back();
    }
}

/// The guard with which a participant previews its legs. What it admits survives the preview's rollback, so the
/// participant must commit or roll back the controls itself.
pub(crate) struct ParticipantGuard<'a> {
    pub(crate) controls: &'a mut dyn Controls,
    pub(crate) actor: ActorId,
    pub(crate) owns: &'a dyn Fn(AccountId) -> bool,
    /// The legs that the ledger has not reached yet.
    pub(crate) legs: std::slice::Iter<'a, Leg>,
}

impl ParticipantGuard<'_> {
    fn admit_leg(&mut self, candidate: Candidate<'_>, renewed: Option<RenewedHold>) -> Result<(), Control> {
        let leg = self.legs.find(|leg| leg.transfer.id == candidate.transfer.id);
        let real = leg.expect("the ledger admits the legs in order").transfer;
        let transfer = Transfer {
            debit_account_id: real.debit_account_id,
            credit_account_id: real.credit_account_id,
            ..*candidate.transfer
        };
        let scope = Scope {
            debit: (self.owns)(real.debit_account_id),
            credit: (self.owns)(real.credit_account_id),
            sender: false,
        };
        let candidate = Candidate {
            transfer: &transfer,
            ..candidate
        };
        match renewed {
            Some(renewed) => self.controls.admit_renewal(self.actor, candidate, renewed, scope),
            None => self.controls.admit(self.actor, candidate, scope),
        }
    }
}

impl Guard for ParticipantGuard<'_> {
    fn overdraft_limit(&self, account: AccountId) -> Amount {
        self.controls.overdraft_limit(account)
    }

    fn frozen_amount(&self, account: AccountId) -> Amount {
        if (self.owns)(account) {
            self.controls.frozen_amount(account)
        } else {
            Amount(0)
        }
    }

    fn closed_before(&self) -> TimestampNs {
        self.controls.closed_before()
    }

    fn admit(&mut self, candidate: Candidate<'_>) -> Result<(), Control> {
        self.admit_leg(candidate, None)
    }

    fn admit_renewal(&mut self, candidate: Candidate<'_>, renewed: RenewedHold) -> Result<(), Control> {
        self.admit_leg(candidate, Some(renewed))
    }

    fn commit(&mut self) {}

    fn roll_back(&mut self) {}
}
