//! Builds the chain of a capture, a void or an adjustment from what remains of a payment's holds.

use crate::portions::{Share, divide, spread};
use crate::{Ending, IdUsage, Leg, OwnId, Portion, Refusal, SECOND_NS, posting_totals, spare_ids};
use ledger::envelope::Renewal;
use ledger::{
    Amount, CreateTransferResult, EVENTS_PER_REQUEST_MAX, Side, TimestampNs, Transfer,
    TransferFlags as Flags, TransferId,
};
use std::collections::HashMap;

/// Every read of a payment follows all of its renewals.
const RENEWALS_PER_LEG_MAX: usize = 250;
/// Legs that expire within this time of each other count as expiring together.
const COMMON_EXPIRY_NS: u64 = 5 * SECOND_NS;

/// What a request does with the holds of a payment.
#[derive(Clone, Debug)]
pub enum HoldChange {
    /// Posts a portion. A final capture releases the rest, and any other keeps it.
    Capture { portion: Portion, is_final: bool },
    /// Releases all that is still held.
    Void,
    /// Reserves more, or lets the holds expire this many seconds from now.
    Adjust {
        added: Option<Portion>,
        timeout: Option<u32>,
    },
}

impl HoldChange {
    /// How many ids its chain can use: one for each leg, or two if it can renew holds.
    #[must_use]
    pub fn id_count(&self, leg_count: usize) -> usize {
        if self.is_final() { leg_count } else { 2 * leg_count }
    }

    /// Whether it leaves no hold open.
    #[must_use]
    pub fn is_final(&self) -> bool {
        match self {
            Self::Capture { portion, is_final } => *is_final || matches!(portion, Portion::All),
            Self::Void => true,
            Self::Adjust { .. } => false,
        }
    }

    /// What it posts or adds.
    #[must_use]
    pub fn portion(&self) -> Option<&Portion> {
        match self {
            Self::Capture { portion, .. } => Some(portion),
            Self::Void => None,
            Self::Adjust { added, .. } => added.as_ref(),
        }
    }
}

/// A request to change the holds of a payment.
#[derive(Clone, Copy, Debug)]
pub struct HoldRequest<'a> {
    pub change: &'a HoldChange,
    /// As many as [`HoldChange::id_count`] says.
    pub ids: &'a [OwnId],
    /// The transfers of an earlier attempt that waits for approval.
    pub proposed: &'a [Transfer],
}

/// A linked chain, and the marks of its renewals by index.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Chain {
    pub transfers: Vec<Transfer>,
    pub renewals: Vec<(usize, Renewal)>,
    /// For an increase: the first holds, each with all that its leg has then captured or holds.
    pub new_totals: Vec<Transfer>,
}

impl Chain {
    /// The ids that must still be unused when the chain is applied.
    #[must_use]
    pub fn premises(&self, ids: &[OwnId]) -> Vec<TransferId> {
        let first = ids.first().filter(|it| it.is_unused()).map(|it| it.id);
        first
            .into_iter()
            .chain(spare_ids(ids, self.transfers.len()))
            .collect()
    }

    /// The id that an earlier attempt has used up, with the reason, if the chain must therefore not be submitted. A shorter
    /// chain would escape that id, and an increase would be proposed again.
    #[must_use]
    pub fn earlier_failure(&self, ids: &[OwnId]) -> Option<(TransferId, Option<CreateTransferResult>)> {
        let skipped = match self.new_totals.is_empty() {
            true => self.transfers.len(),
            false => 0,
        };
        ids.iter().skip(skipped).find_map(|it| match it.usage {
            IdUsage::Failed(reason) if ids[0].transfer().is_none() => Some((it.id, reason)),
            _ => None,
        })
    }
}

/// The chain that carries out a request at the ledger's `time`.
///
/// If an earlier attempt was [booked](crate::booked_at), `payment` must have the legs as they were just before that. A request
/// for more than is held gets a chain too, so that the ledger gives the reason for its refusal.
///
/// # Errors
/// [`Refusal::Invalid`] if the request does not fit the payment, or a hold cannot be renewed.
pub fn plan(payment: &[Leg], request: HoldRequest<'_>, time: TimestampNs) -> Result<Chain, Refusal> {
    let booked = Vec::from_iter(request.ids.iter().map_while(OwnId::transfer));
    let earlier = match booked.is_empty() {
        true => request.proposed,
        false => booked.as_slice(),
    };
    let planner = Planner {
        change: request.change,
        legs: payment,
        ids: request.ids,
        earlier,
        now: time,
    };
    planner.chain()
}

/// Everything that decides a chain.
struct Planner<'a> {
    change: &'a HoldChange,
    legs: &'a [Leg],
    ids: &'a [OwnId],
    /// The transfers of an earlier attempt that was booked or waits for approval.
    earlier: &'a [Transfer],
    now: TimestampNs,
}

impl Planner<'_> {
    fn chain(&self) -> Result<Chain, Refusal> {
        let amounts = self.amounts()?;
        let is_affected = |leg: &Leg, amount: u128| {
            amount > 0
                || leg.is_open()
                    && (self.change.is_final() || matches!(self.change, HoldChange::Adjust { .. }))
        };
        let legs = || self.legs.iter().zip(amounts.iter().copied());
        // If nothing is open, the ledger says why.
        let is_settled = !legs().any(|(leg, amount)| is_affected(leg, amount));
        let mut chain = Chain::default();
        if let HoldChange::Adjust { added: Some(_), .. } = self.change {
            chain.new_totals = legs().map(|(leg, added)| new_total(leg, added)).collect();
        }
        let totals = posting_totals(&chain.new_totals);
        for (leg, amount) in legs().filter(|(leg, amount)| is_settled || is_affected(leg, *amount)) {
            let hold = &leg.latest;
            let (posted, added) = match self.change {
                HoldChange::Adjust { .. } => (0, amount),
                _ => (amount, 0),
            };
            // Voiding a hold of 0 could reopen the account that it has closed, which a capture must not do.
            let is_post =
                posted > 0 || hold.amount.0 == 0 && matches!(self.change, HoldChange::Capture { .. });
            let id = self.ids[chain.transfers.len()].id;
            chain
                .transfers
                .push(resolution(hold, id, is_post.then_some(posted)));
            let rest = hold.amount.0.saturating_sub(posted);
            if !self.change.is_final() && leg.is_open() && (rest > 0 || posted == 0) {
                let total = |account, side| {
                    let sum = totals.get(&(hold.ledger, account, side));
                    sum.copied().filter(|_| added > 0).unwrap_or(0)
                };
                let mark = Renewal {
                    original: leg.first.id,
                    added: Amount(added),
                    total: Amount(
                        total(hold.debit_account_id, Side::Debit)
                            .max(total(hold.credit_account_id, Side::Credit)),
                    ),
                };
                let id = self.ids[chain.transfers.len()].id;
                chain.renewals.push((chain.transfers.len(), mark));
                chain
                    .transfers
                    .push(self.renewal(leg, id, rest.checked_add(added))?);
            }
        }
        let hold_count =
            self.legs.iter().map(|it| 1 + it.renewal_count).sum::<usize>() + chain.renewals.len();
        if !chain.renewals.is_empty() && hold_count.max(chain.transfers.len()) > EVENTS_PER_REQUEST_MAX {
            return Err(self.cannot_renew("the payment would have more than 8190 holds"));
        }
        if let Some(last) = chain.transfers.last_mut() {
            last.flags -= Flags::LINKED;
        }
        Ok(chain)
    }

    /// What each leg posts, or for an adjustment what it gains.
    fn amounts(&self) -> Result<Vec<u128>, Refusal> {
        let Some(portion) = self.change.portion() else {
            return Ok(vec![0; self.legs.len()]);
        };
        let first_holds = Vec::from_iter(self.legs.iter().map(|it| it.first));
        let names = Vec::from_iter(first_holds.iter().map(|it| it.id));
        // While the whole payment expires, an expired leg keeps its part. The request then fails, and does not book less or
        // charge another leg. A leg that has expired well before the others is settled.
        let open_legs = self.legs.iter().filter(|it| it.is_open());
        let last_expiry = open_legs.map(Leg::expires_at).max().unwrap_or(0);
        let is_expiring = |leg: &Leg| {
            leg.ending == Some(Ending::Expired)
                && last_expiry.saturating_sub(leg.expires_at()) <= COMMON_EXPIRY_NS
        };
        let remaining = |leg: &Leg| (leg.is_open() || is_expiring(leg)).then_some(leg.latest.amount.0);
        let remaining = Vec::from_iter(self.legs.iter().map(remaining));
        let amounts = match (self.change, portion.shares(&first_holds, &names)?) {
            (_, None) => remaining,
            (HoldChange::Adjust { .. }, Some(shares)) => spread(&shares, &remaining),
            (_, Some(shares)) => self
                .as_posted_earlier(&shares)
                .unwrap_or_else(|| divide(&shares, &remaining)),
        };
        let checked = self.legs.iter().zip(amounts).map(|(leg, amount)| match amount {
            None if self.change.is_final() && leg.is_open() => Err(portion.omission_of(&leg.first)),
            amount => Ok(amount.unwrap_or(0)),
        });
        checked.collect()
    }

    /// The division of an earlier attempt, if that satisfies the shares. Another capture may have changed a leg that it left alone.
    fn as_posted_earlier(&self, shares: &[Share]) -> Option<Vec<Option<u128>>> {
        let posts = self
            .earlier
            .iter()
            .filter(|it| it.flags.contains(Flags::POST_PENDING_TRANSFER));
        let posted: HashMap<TransferId, u128> = posts.map(|it| (it.pending_id, it.amount.0)).collect();
        let mut amounts = vec![None; self.legs.len()];
        for share in shares {
            let mut sum = 0_u128;
            for position in &share.positions {
                let amount = posted.get(&self.legs[*position].latest.id).copied().unwrap_or(0);
                amounts[*position] = Some(amount);
                sum = sum.checked_add(amount)?;
            }
            (sum == share.amount).then_some(())?;
        }
        Some(amounts)
    }

    fn renewal(&self, leg: &Leg, id: TransferId, amount: Option<u128>) -> Result<Transfer, Refusal> {
        let hold = &leg.latest;
        if hold
            .flags
            .intersects(Flags::CLOSING_DEBIT | Flags::CLOSING_CREDIT)
        {
            return Err(self.cannot_renew("the hold closes an account"));
        }
        if leg.renewal_count >= RENEWALS_PER_LEG_MAX {
            return Err(self.cannot_renew("the hold was already captured in part or adjusted 250 times"));
        }
        let timeout = match self.change {
            HoldChange::Adjust {
                timeout: Some(timeout),
                ..
            } => *timeout,
            _ => (self.earlier.iter().find(|it| it.id == id))
                .map_or_else(|| self.seconds_left(hold), |it| it.timeout),
        };
        Ok(Transfer {
            id,
            amount: Amount(amount.ok_or_else(|| self.cannot_renew("the hold would exceed 2^128 - 1"))?),
            flags: Flags::PENDING | Flags::LINKED,
            timeout,
            timestamp: TimestampNs(0),
            ..*hold
        })
    }

    /// The timeout with which a renewal expires closest to when its hold would have.
    fn seconds_left(&self, hold: &Transfer) -> u32 {
        let age = (self.now.0.saturating_sub(hold.timestamp.0) + SECOND_NS / 2) / SECOND_NS;
        let left = hold
            .timeout
            .saturating_sub(u32::try_from(age).unwrap_or(u32::MAX));
        left.max(hold.timeout.min(1))
    }

    fn cannot_renew(&self, reason: &str) -> Refusal {
        match self.change {
            HoldChange::Adjust { .. } => {
                Refusal::invalid_field("", format!("cannot be applied, because {reason}"))
            }
            _ => Refusal::invalid_field("/final", format!("cannot be false, because {reason}")),
        }
    }
}

/// Posts an amount of a hold, or voids it.
fn resolution(hold: &Transfer, id: TransferId, posted: Option<u128>) -> Transfer {
    let kind = match posted {
        None => Flags::VOID_PENDING_TRANSFER,
        Some(_) => Flags::POST_PENDING_TRANSFER,
    };
    Transfer {
        id,
        pending_id: hold.id,
        amount: Amount(posted.unwrap_or(0)),
        flags: kind | Flags::LINKED,
        timeout: 0,
        timestamp: TimestampNs(0),
        ..*hold
    }
}

fn new_total(leg: &Leg, added: u128) -> Transfer {
    let held = if leg.is_open() { leg.latest.amount.0 } else { 0 };
    Transfer {
        amount: Amount(leg.captured().0.saturating_add(held).saturating_add(added)),
        ..leg.first
    }
}
