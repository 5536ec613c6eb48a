//! Replays the items that have no valid proof, as ordinary requests of the operator.
//!
//! The replay runs later than the original, so it cannot rely on the clock. It sends a scheduled transfer at
//! the position in the list where it was executed, and voids a hold at the position where it expired.

use super::Replay;
use anyhow::{Context, Result};
use backup::notice::Notice;
use backup::replay_list::{ReplayRequest, Survey, transfer_id};
use cli_client::amount::AmountArg;
use cli_client::books::{BooksClient, Refund};
use cli_client::grpc::{CallFailed, GrpcClient};
use ledger::{
    AccountId, ActorId, CancelTransferResult, Code, CreateTransferResult, DescribeLedgerResult, LedgerId,
    Transfer, TransferFlags, TransferId, TransferReply,
};
use node::replay::{DIFFERENT_CHAIN, StepResult, comparison_chain};
use payment_view::StatedPayment;
use std::collections::HashSet;
use std::time::{Duration, Instant};
use wire::v1::transfer_state::State;
use wire::{convert, v1 as proto};

/// How long the node may take to execute a scheduled transfer that is already due.
const EXECUTION_TIMEOUT: Duration = Duration::from_secs(30);
/// A transfer that the list later cancels is scheduled for 2200-01-01, so that it cannot run before the
/// cancellation.
const FAR_FUTURE_NS: u64 = 7_258_118_400_000_000_000;

impl Replay<'_> {
    pub(super) fn send(
        &mut self,
        remote: &mut GrpcClient,
        request: ReplayRequest,
        list: &Survey,
    ) -> Result<()> {
        for ledger in request.ledgers {
            self.describe_ledger(remote, ledger)?;
        }
        if !request.accounts.is_empty() {
            self.create_accounts(remote, request.accounts)?;
        }
        let transfers = self.repeatable(&request.transfers, list);
        let transfers = self.defer_scheduled(transfers, list);
        self.create_transfers(remote, transfers)?;
        self.mark_ids_failed(remote, &request.failed_ids)?;
        let cancelled_ids = self.without_conflicts("cancelling transfer", request.cancelled_ids);
        if !cancelled_ids.is_empty() {
            self.cancel(remote, &cancelled_ids)?;
        }
        self.execute_scheduled(remote, &request.executed)?;
        let expired_ids = self.without_conflicts("releasing the expired hold", request.expired_ids);
        self.void_expired_holds(remote, &expired_ids)
    }

    /// Reports the chains that an ordinary request cannot repeat, and returns the rest.
    fn repeatable(&mut self, transfers: &[proto::Transfer], list: &Survey) -> Vec<proto::Transfer> {
        let mut rest = Vec::new();
        for chain in transfers.split_inclusive(|it| !is_linked(it)) {
            // A renewal follows its dated post, and its advice is the one that helps.
            let mut reasons = chain
                .iter()
                .filter_map(|it| list.needing_proof.get(&transfer_id(it)));
            let Some(&reason) = reasons.next_back() else {
                rest.extend_from_slice(chain);
                continue;
            };
            self.conflicts.add_withheld(chain, reason);
            for transfer in chain {
                self.count_result("transfer", &transfer_id(transfer).to_string(), reason);
            }
        }
        rest
    }

    /// Reports the ids that may now belong to other transfers, and returns the rest.
    fn without_conflicts(&mut self, kind: &str, mut ids: Vec<u128>) -> Vec<u128> {
        ids.retain(|id| {
            let obstacle = self.conflicts.transfer_obstacle(*id);
            if let Some(reason) = &obstacle {
                self.count_result(kind, &id.to_string(), reason);
            }
            obstacle.is_none()
        });
        ids
    }

    /// Sends refunds one by one, so that they count against the refund cap again.
    pub(super) fn refund(&mut self, books: &BooksClient, refunds: &[proto::Transfer]) -> Result<()> {
        for wire in refunds {
            let refund = convert::event_from_wire(wire)?;
            // The reversal of a transaction has an empty transfer for each one that was already refunded.
            if refund.amount.0 == 0 {
                continue;
            }
            if let Some(reason) = self.conflicts.refund_obstacle(wire) {
                self.count_result("refund", &refund.id.to_string(), &reason);
                continue;
            }
            let part = Refund::Part(refund.user_data_128, AmountArg::Minor(refund.amount.0));
            let metadata = Some(wire.metadata_json.as_str()).filter(|json| !json.is_empty());
            let response = books
                .refund(refund.id.0, part, true, Default::default(), metadata)
                .with_context(|| match has_invalid_party(wire) {
                    true => correction_advice(wire),
                    false => format!("refund {}", refund.id),
                })?;
            let result = match &response {
                Ok(booking) if booking.repeated => "exists",
                Ok(_) => "created",
                Err(problem) => problem.result.as_str(),
            };
            self.count_result("refund", &refund.id.to_string(), result);
        }
        Ok(())
    }

    /// Holds back the scheduled transfers that the list later executes, and returns the transfers to send
    /// now.
    fn defer_scheduled(&mut self, transfers: Vec<proto::Transfer>, list: &Survey) -> Vec<proto::Transfer> {
        let (mut send_now, mut previous_is_linked) = (Vec::new(), false);
        for mut transfer in transfers {
            let id = transfer_id(&transfer);
            let is_linked = is_linked(&transfer);
            if transfer.not_before != 0 && list.cancelled_ids.contains(&id) {
                transfer.not_before = FAR_FUTURE_NS;
            }
            if transfer.not_before != 0 && list.executed_ids.contains(&id) && !previous_is_linked {
                self.deferred.insert(id, transfer);
            } else {
                send_now.push(transfer);
            }
            previous_is_linked = is_linked;
        }
        send_now
    }

    /// Marks the ids of rejected transfers as failed, so that a late retry cannot book something that was
    /// reported as failed.
    fn mark_ids_failed(&mut self, remote: &mut GrpcClient, ids: &[u128]) -> Result<()> {
        let missing_account = |index| {
            AccountId(wire::derive_id(
                ActorId(0),
                b"an account that does not exist",
                index,
            ))
        };
        let failing_transfer = |id: &u128| {
            convert::event_to_wire(&Transfer {
                id: TransferId(*id),
                debit_account_id: missing_account(0),
                credit_account_id: missing_account(1),
                ledger: LedgerId(1),
                code: Code(1),
                ..Transfer::default()
            })
        };
        for (id, reply) in ids
            .iter()
            .zip(submit(remote, ids.iter().map(failing_transfer).collect())?)
        {
            match reply.result {
                CreateTransferResult::IdAlreadyFailed => self.report.already_present += 1,
                result if result.burns_id() => self.report.applied += 1,
                _ => {
                    self.report.differences += 1;
                    self.notify(Notice::Mismatch(format!(
                        "transfer {id}: originally rejected, but now exists"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Lets scheduled transfers run, and compares their results with the original ones.
    fn execute_scheduled(&mut self, remote: &mut GrpcClient, executed: &[(u128, String)]) -> Result<()> {
        if executed.is_empty() {
            return Ok(());
        }
        let refused = executed
            .iter()
            .filter(|(id, result)| result != CREATED && self.deferred.remove(id).is_some());
        let refused: Vec<u128> = refused.map(|(id, _)| *id).collect();
        self.mark_ids_failed(remote, &refused)?;
        let ids: Vec<u128> = executed.iter().map(|(id, _)| *id).collect();
        let deferred: Vec<_> = ids.iter().filter_map(|id| self.deferred.remove(id)).collect();
        self.create_transfers(remote, deferred)?;
        let deadline = Instant::now() + EXECUTION_TIMEOUT;
        let mut states = remote.transfer_states(&ids)?;
        while states.iter().any(|it| it.state() == State::Scheduled) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
            states = remote.transfer_states(&ids)?;
        }
        for ((id, original_result), state) in executed.iter().zip(&states) {
            let result = match state.state() {
                // Its line was deleted from the list, or its refusal has been reported.
                State::Unspecified => continue,
                State::Scheduled => "still scheduled",
                State::Applied => CREATED,
                State::Failed => u16::try_from(state.reason)
                    .ok()
                    .and_then(CreateTransferResult::from_code)
                    .map_or("failed", CreateTransferResult::name),
            };
            if (result == CREATED) != (original_result == CREATED) || state.state() == State::Scheduled {
                self.report.differences += 1;
                self.notify(Notice::Mismatch(format!(
                    "scheduled transfer {id}: the result was {}, and is now {result}",
                    original_result.escape_debug()
                )));
            }
        }
        Ok(())
    }

    /// Voids holds that had expired by this point, because the replay has restarted their timeouts.
    fn void_expired_holds(&mut self, remote: &mut GrpcClient, holds: &[u128]) -> Result<()> {
        if holds.is_empty() {
            return Ok(());
        }
        let states = remote.transfer_states(holds)?;
        let applied_holds = holds
            .iter()
            .zip(&states)
            .filter(|(_, it)| it.state() == State::Applied);
        let holds: Vec<u128> = applied_holds.map(|(id, _)| *id).collect();
        let void = |hold: &u128| {
            let name = format!("void of expired hold {hold}");
            convert::event_to_wire(&Transfer {
                id: TransferId(wire::derive_id(ActorId(0), name.as_bytes(), 0)),
                pending_id: TransferId(*hold),
                flags: TransferFlags::VOID_PENDING_TRANSFER,
                ..Transfer::default()
            })
        };
        for (hold, reply) in holds
            .iter()
            .zip(submit(remote, holds.iter().map(void).collect())?)
        {
            let result = match reply.reason.unwrap_or(reply.result) {
                CreateTransferResult::PendingTransferExpired
                | CreateTransferResult::PendingTransferAlreadyVoided => EXISTS,
                result => result.name(),
            };
            self.count_result("releasing the expired hold", &hold.to_string(), result);
        }
        Ok(())
    }

    fn describe_ledger(&mut self, remote: &mut GrpcClient, ledger: proto::LedgerDescription) -> Result<()> {
        let id = ledger.ledger.to_string();
        let request = proto::DescribeLedgerRequest {
            description: Some(ledger),
        };
        let reply = remote.call(request, async |client, request| {
            client.describe_ledger(request).await
        })?;
        let result = u16::try_from(reply.result)
            .ok()
            .and_then(DescribeLedgerResult::from_code);
        self.count_result("ledger", &id, result.context(UNKNOWN_RESULT)?.name());
        Ok(())
    }

    fn create_accounts(&mut self, remote: &mut GrpcClient, accounts: Vec<proto::Account>) -> Result<()> {
        let events: Vec<_> = accounts
            .iter()
            .map(convert::account_from_wire)
            .collect::<Result<_, _>>()?;
        let results = submit_accounts(remote, accounts.clone())?;
        let mut outcomes = Vec::new();
        for (event, result) in events.iter().zip(results) {
            outcomes.push(Outcome {
                id: event.id.0,
                is_linked: event.flags.contains(ledger::AccountFlags::LINKED),
                result,
            });
        }
        let ids: Vec<_> = undecided_ids(&outcomes).map(Into::into).collect();
        let mut stored = HashSet::new();
        if !ids.is_empty() {
            let page = remote.call(proto::LookupRequest { ids }, async |client, request| {
                client.lookup_accounts(request).await
            })?;
            for account in &page.accounts {
                stored.insert(convert::account_from_wire(account)?.id.0);
            }
        }
        for (outcome, account) in outcomes.iter_mut().zip(&accounts) {
            if stored.contains(&outcome.id) {
                let chain = comparison_chain(account, |it| {
                    it.flags &= !u32::from(ledger::AccountFlags::LINKED.bits())
                });
                outcome.result = submit_accounts(remote, chain)?.first().context(UNKNOWN_RESULT)?;
            }
        }
        self.conflicts
            .add_accounts(refuse_conflicting_chains(&mut outcomes));
        self.count_outcomes("account", &outcomes);
        Ok(())
    }

    /// Sends the chains that build on no conflict. A capture or void is sent only once the result of its hold is known.
    fn create_transfers(&mut self, remote: &mut GrpcClient, transfers: Vec<proto::Transfer>) -> Result<()> {
        let (mut batch, mut batch_ids) = (Vec::new(), HashSet::new());
        for chain in transfers.split_inclusive(|it| !is_linked(it)) {
            if chain
                .iter()
                .flat_map(convert::event_from_wire)
                .any(|it| batch_ids.contains(&it.pending_id.0))
            {
                self.submit_chains(remote, std::mem::take(&mut batch))?;
                batch_ids.clear();
            }
            if let Some(reason) = self.conflicts.chain_obstacle(chain) {
                self.conflicts.add_withheld(chain, &reason);
                for transfer in chain {
                    self.count_result("transfer", &transfer_id(transfer).to_string(), &reason);
                }
            } else if let Some(mistyped) = chain.iter().find(|it| has_invalid_party(it)) {
                // Alone, it gets an error and stops the replay. Later payments that need its money would use up their ids.
                self.submit_chains(remote, std::mem::take(&mut batch))?;
                batch_ids.clear();
                match self.submit_chains(remote, chain.to_vec()) {
                    Err(error) if is_invalid_request(&error) => {
                        return Err(error.context(correction_advice(mistyped)));
                    }
                    result => result?,
                }
            } else {
                batch_ids.extend(chain.iter().map(transfer_id));
                batch.extend_from_slice(chain);
            }
        }
        self.submit_chains(remote, batch)
    }

    fn submit_chains(&mut self, remote: &mut GrpcClient, transfers: Vec<proto::Transfer>) -> Result<()> {
        let events: Vec<_> = transfers
            .iter()
            .map(convert::event_from_wire)
            .collect::<Result<_, _>>()?;
        let mut outcomes = Vec::new();
        for (event, reply) in events.iter().zip(submit(remote, transfers.clone())?) {
            outcomes.push(Outcome {
                id: event.id.0,
                is_linked: event.flags.contains(TransferFlags::LINKED),
                result: match reply.reason {
                    // An earlier replay has already applied the cancellation that follows in the list.
                    Some(CreateTransferResult::ScheduledTransferCancelled) => EXISTS,
                    _ => reply.result.name(),
                },
            });
        }
        let ids: Vec<_> = undecided_ids(&outcomes).collect();
        let mut stored = HashSet::new();
        if !ids.is_empty() {
            for transfer in remote
                .lookup_transfers(&ids)?
                .iter()
                .filter_map(|it| it.transfer.as_ref())
            {
                stored.insert(convert::transfer_from_wire(transfer)?.id.0);
            }
        }
        for (outcome, transfer) in outcomes.iter_mut().zip(&transfers) {
            if stored.contains(&outcome.id) {
                let chain = comparison_chain(transfer, |it| {
                    it.flags &= !u32::from(TransferFlags::LINKED.bits())
                });
                outcome.result = submit(remote, chain)?
                    .first()
                    .context(UNKNOWN_RESULT)?
                    .result
                    .name();
            }
        }
        self.conflicts
            .add_transfers(refuse_conflicting_chains(&mut outcomes));
        self.count_outcomes("transfer", &outcomes);
        Ok(())
    }

    fn count_outcomes(&mut self, kind: &str, outcomes: &[Outcome]) {
        for outcome in outcomes {
            self.count_result(kind, &outcome.id.to_string(), outcome.result);
        }
    }

    fn cancel(&mut self, remote: &mut GrpcClient, ids: &[u128]) -> Result<()> {
        let request = proto::CancelTransfersRequest {
            ids: ids.iter().map(|id| (*id).into()).collect(),
        };
        let reply = remote.call(request, async |client, request| {
            client.cancel_transfers(request).await
        })?;
        for (id, code) in ids.iter().zip(&reply.results) {
            let result = u16::try_from(*code)
                .ok()
                .and_then(CancelTransferResult::from_code);
            self.count_result(
                "cancelling transfer",
                &id.to_string(),
                result.context(UNKNOWN_RESULT)?.name(),
            );
        }
        Ok(())
    }
}

fn is_linked(transfer: &proto::Transfer) -> bool {
    transfer.flags & u32::from(TransferFlags::LINKED.bits()) != 0
}

/// The node decides whether that matters. It accepts an imported transfer, and whatever it has stored already.
fn has_invalid_party(transfer: &proto::Transfer) -> bool {
    let json = wire::reference::split(&transfer.metadata_json).json;
    !json.is_empty()
        && !StatedPayment::read(json.to_owned())
            .invalid_identifiers()
            .is_empty()
}

fn is_invalid_request(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<CallFailed>()
        .is_some_and(|it| it.error_code == "API-0001")
}

fn correction_advice(transfer: &proto::Transfer) -> String {
    format!(
        "the replay stopped at transfer {}, which has an invalid IBAN or BIC; \
         correct or remove that value in the list, and run the replay again",
        transfer_id(transfer)
    )
}

/// The result of one event of a request.
struct Outcome {
    id: u128,
    is_linked: bool,
    result: &'static str,
}

/// When a chain already exists, only one event reports that. The others report a linked failure, and must be looked up.
fn undecided_ids(outcomes: &[Outcome]) -> impl Iterator<Item = u128> {
    outcomes
        .iter()
        .filter(|it| it.result == LINKED_EVENT_FAILED)
        .map(|it| it.id)
}

/// Marks every event of a chain that has a conflict as refused, and returns their ids.
fn refuse_conflicting_chains(outcomes: &mut [Outcome]) -> Vec<u128> {
    let mut ids = Vec::new();
    let chains = outcomes.split_inclusive_mut(|it| !it.is_linked);
    for outcome in chains
        .filter(|chain| chain.iter().any(|it| StepResult::is_conflict(it.result)))
        .flatten()
    {
        if outcome.result == EXISTS {
            outcome.result = DIFFERENT_CHAIN;
        }
        ids.push(outcome.id);
    }
    ids
}

fn submit_accounts(remote: &mut GrpcClient, accounts: Vec<proto::Account>) -> Result<Vec<&'static str>> {
    let reply = remote.call(
        proto::CreateAccountsRequest { accounts },
        async |client, request| client.create_accounts(request).await,
    )?;
    reply
        .results
        .iter()
        .map(|result| Ok(convert::account_result_from_wire(result)?.result.name()))
        .collect()
}

fn submit(remote: &mut GrpcClient, transfers: Vec<proto::Transfer>) -> Result<Vec<TransferReply>> {
    if transfers.is_empty() {
        return Ok(Vec::new());
    }
    let request = proto::CreateTransfersRequest { transfers };
    let reply = remote.call(request, async |client, request| {
        client.create_transfers(request).await
    })?;
    reply
        .results
        .iter()
        .map(|result| Ok(convert::result_from_wire(result)?))
        .collect()
}

const CREATED: &str = CreateTransferResult::Created.name();
const EXISTS: &str = CreateTransferResult::Exists.name();
const LINKED_EVENT_FAILED: &str = CreateTransferResult::LinkedEventFailed.name();
const UNKNOWN_RESULT: &str = "the node returned a result that this version does not know";
