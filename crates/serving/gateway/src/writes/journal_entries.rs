//! Books an accountant's journal entries, each at most once. They pass the controls of transactions, as one request.
//!
//! An entry's transaction id derives from its number alone, so no correction of the file can book it again. A refusal by the ledger
//! uses up an id, so each number has several.

use crate::action::{CREATE_TRANSACTION, LOOKUP_TRANSFERS};
use crate::{AuthError, PaymentText, Payments, Request, Writes};
use boxed_async::boxed;
use jiff::civil::Date;
use ledger::{
    ActorId, Code, CreateTransferResult, DatedTransfer, Events, Posting, TransactionHead, Transfer,
    TransferFlags, TransferId,
};
use node::TransferRecord;
use payment_rules::posting_totals;
use std::collections::HashMap;

const ATTEMPTS_MAX: u32 = 8;
/// The transfer code, as in the console's forms.
const CODE: Code = Code(1);

/// An entry whose accounts are known.
#[derive(Debug)]
pub struct JournalEntry {
    pub number: String,
    pub date: Date,
    pub postings: Vec<Posting>,
    pub text: PaymentText,
}

/// What is known of an entry. The number is the id of its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryOutcome {
    /// Nothing prevents it, but it was not sent.
    Ready,
    Booked(u128),
    AlreadyBooked(u128),
    /// With a sentence or the name of a result.
    Refused(String),
}

/// An entry that is ready.
struct Chain {
    /// Among the entries.
    position: usize,
    id: u128,
    payments: Payments,
}

/// Released journals depend on this derivation. The top bit is clear, so shard 0 owns the id whatever shards are added.
fn transaction_id(number: &str, attempt: u32) -> u128 {
    let key = format!(
        "\0journal entry {}",
        payment_model::canonical_entry_number(number)
    );
    wire::derive_id(ActorId(0), key.as_bytes(), attempt) >> 1
}

impl Writes {
    /// Checks the entries, and books the new ones unless this is a preview or any entry would be refused.
    #[boxed]
    pub async fn book_journal(
        &self,
        request: Request<'_>,
        entries: &[JournalEntry],
        is_preview: bool,
    ) -> Result<Vec<EntryOutcome>, AuthError> {
        self.require_all_books(request)?;
        let (mut outcomes, mut chains) = (Vec::new(), Vec::new());
        for (position, entry) in entries.iter().enumerate() {
            budget::pause().await;
            outcomes.push(
                match self.plan_entry(request, position, entry, &mut chains).await {
                    Err(AuthError::Invalid { pointer, detail }) if pointer == "/accounting_date" => {
                        EntryOutcome::Refused(format!("date: {detail}"))
                    }
                    outcome => outcome?,
                },
            );
        }
        let mut parts = chains.iter().map(|it| it.payments.clone());
        let Some(mut all) = parts.next() else {
            return Ok(outcomes);
        };
        parts.for_each(|it| all.append(it));
        let owners = Vec::from_iter(
            chains
                .iter()
                .flat_map(|it| std::iter::repeat_n(it, it.payments.events.len())),
        );
        let refusal = |result: CreateTransferResult, control: Option<ledger::Control>| {
            EntryOutcome::Refused(control.map_or(result.name(), |it| it.name()).to_owned())
        };

        let waiting = self.waiting_in_other_requests(&all.stored);
        for chain in &chains {
            if let Some(proposal) = waiting.get(&chain.payments.events[0].id) {
                outcomes[chain.position] = EntryOutcome::Refused(format!(
                    "another file with this number waits as proposal {proposal}; withdraw that, or wait for its decision"
                ));
            }
        }

        // As one chain, each entry sees the balances that those before it leave.
        let mut linked = all.clone();
        linked
            .stored
            .events
            .iter_mut()
            .rev()
            .skip(1)
            .for_each(|it| it.flags |= TransferFlags::LINKED);
        let booked_by = if is_preview {
            &CREATE_TRANSACTION
        } else {
            request.action
        };
        let preview = self.preview(request, booked_by, linked).await?;
        let (index, reply) = preview.deciding_reply;
        if !matches!(
            reply.result,
            CreateTransferResult::Created | CreateTransferResult::Exists
        ) {
            outcomes[owners[index].position] = refusal(reply.result, preview.refused_by);
        }
        if is_preview || outcomes.iter().any(|it| matches!(it, EntryOutcome::Refused(_))) {
            return Ok(outcomes);
        }

        let booking = Request {
            action: &CREATE_TRANSACTION,
            ..request
        };
        let results = self.create_transfers(booking, all, None, None).await?;
        for (chain, (reply, notes)) in owners.iter().zip(results.iter()) {
            if outcomes[chain.position] != EntryOutcome::Ready {
                continue;
            }
            outcomes[chain.position] = match reply.result {
                CreateTransferResult::LinkedEventFailed => continue,
                CreateTransferResult::Created => EntryOutcome::Booked(chain.id),
                // Another upload has overtaken this one.
                CreateTransferResult::Exists => {
                    let compared = self
                        .compare_entry(request, chain.id, &entries[chain.position])
                        .await;
                    compared.or(Err(AuthError::ResponseLost))?
                }
                other => refusal(other, notes.refused_by),
            };
        }
        Ok(outcomes)
    }

    /// The proposal of each transfer that waits in a different request. Its approval would book the version that a file is meant to correct.
    fn waiting_in_other_requests(&self, request: &Events<Transfer>) -> HashMap<TransferId, u64> {
        let (controls, now) = (self.node.controls(), self.node.clock().trusted_now());
        let in_one_form =
            |it: &Events<Transfer>| Vec::from_iter(it.all_dated().map(DatedTransfer::without_marker));
        let (requested, mut waiting) = (in_one_form(request), HashMap::new());
        for proposal in controls
            .proposals()
            .filter(|it| it.is_open(now) && !it.is_review())
        {
            let proposed = proposal.request.content.transfers().map(in_one_form);
            if let Some(proposed) = proposed.filter(|it| *it != requested) {
                let dated = proposed
                    .iter()
                    .filter(|it| it.day().is_some() && !it.is_closing_entry());
                waiting.extend(dated.map(|it| (it.id, proposal.id)));
            }
        }
        waiting
    }

    /// Adds the entry to `chains` if it is ready.
    async fn plan_entry(
        &self,
        request: Request<'_>,
        position: usize,
        entry: &JournalEntry,
        chains: &mut Vec<Chain>,
    ) -> Result<EntryOutcome, AuthError> {
        let ids = Vec::from_iter((0..ATTEMPTS_MAX).map(|attempt| transaction_id(&entry.number, attempt)));
        let first_legs = Vec::from_iter(ids.iter().map(|id| TransferId(self.leg_id(*id, 0))));
        let records = self.transfer_records(request.deadline, &first_legs).await?;
        if let Some(attempt) = records
            .iter()
            .position(|it| matches!(it, TransferRecord::Applied(..)))
        {
            return self.compare_entry(request, ids[attempt], entry).await;
        }
        for id in ids {
            let first = Transfer {
                id: TransferId(self.leg_id(id, 0)),
                ..Transfer::default()
            };
            let text = PaymentText {
                accounting_day: Some(self.accounting_day(request, first, entry.date, false).await?),
                ..entry.text.clone()
            };
            let legs = match self.legs_of(id, entry) {
                Ok(legs) => legs,
                Err(error) => return Ok(EntryOutcome::Refused(error.to_string())),
            };
            let leg_ids = Vec::from_iter(legs.iter().map(|it| it.id));
            let records = self.transfer_records(request.deadline, &leg_ids).await?;
            if matches!(records[0], TransferRecord::Applied(..)) {
                return self.compare_entry(request, id, entry).await;
            }
            if !records
                .iter()
                .any(|it| matches!(it, TransferRecord::Failed { .. }))
            {
                let payments = self.build_transaction(Some(id), legs, &text)?;
                if let Err(error) = payments.require_no_card_number() {
                    return Ok(EntryOutcome::Refused(error.to_string()));
                }
                chains.push(Chain {
                    position,
                    id,
                    payments,
                });
                return Ok(EntryOutcome::Ready);
            }
        }
        Ok(EntryOutcome::Refused(format!(
            "the ledger has refused this entry {ATTEMPTS_MAX} times; give it a new number"
        )))
    }

    fn legs_of(&self, id: u128, entry: &JournalEntry) -> Result<Vec<Transfer>, ledger::TransactionError> {
        let head = TransactionHead {
            id,
            code: CODE,
            ..TransactionHead::default()
        };
        ledger::split_in_funding_order(&head, &entry.postings, |id, index| self.leg_id(id, index))
    }

    /// Compares an entry with the transaction that has its number. Its description and the order of its rows may differ.
    async fn compare_entry(
        &self,
        request: Request<'_>,
        id: u128,
        entry: &JournalEntry,
    ) -> Result<EntryOutcome, AuthError> {
        let lookup = Request {
            action: &LOOKUP_TRANSFERS,
            ..request
        };
        let stored = self
            .reads
            .whole_chain(lookup, TransferId(self.leg_id(id, 0)))
            .await?;
        let booked = posting_totals(&Vec::from_iter(stored.iter().map(|it| it.transfer)));
        let is_same = self
            .legs_of(id, entry)
            .is_ok_and(|legs| posting_totals(&legs) == booked)
            && self.reads.accounting_calendar()?.stated_day(&stored[0]) == Some(entry.date);
        Ok(match is_same {
            true => EntryOutcome::AlreadyBooked(id),
            false => EntryOutcome::Refused(format!(
                "this number is already booked with another date or other postings, as transaction {id}; a new entry needs a new number"
            )),
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_id_of_an_entry_never_changes() {
        assert_eq!(
            super::transaction_id("je-001", 0),
            92048482141302147260473091638942775851
        );
    }
}
