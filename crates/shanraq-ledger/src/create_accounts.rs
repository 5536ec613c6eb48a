//! Validates and creates accounts. The checks run in exactly the order given in `docs/reference/ledger.md`.

use crate::accounts::MetadataTag;
use crate::chain::{Chain, ChainCheck, EventContext, MetadataCursor, Rejection, refuse_if};
use crate::exists::compare_account;
use crate::{
    Account, AccountFlags, AccountId, AccountNumber, AccountReply, Archive, ArchiveFault, Balances,
    CreateAccountResult as Code, EncryptedMetadata, Events, Ledger, Outcome, TimestampNs,
};

impl Ledger {
    pub(crate) fn create_accounts<A: Archive>(
        &mut self,
        archive: &A,
        closed_before: TimestampNs,
        first_timestamp: TimestampNs,
        request: &Events<Account>,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let imported = request
            .events
            .first()
            .is_some_and(|event| event.flags.contains(AccountFlags::IMPORTED));
        let mut chain = Chain::default();
        let mut metadata = MetadataCursor::new(&request.metadata);
        for (index, event) in request.events.iter().enumerate() {
            let now = TimestampNs(first_timestamp.0 + index as u64);
            let linked = event.flags.contains(AccountFlags::LINKED);
            let is_last_event = index + 1 == request.events.len();
            let encrypted_metadata = metadata.advance_to(index);
            let reply = match chain.before_event(self, index, linked, is_last_event, outcome) {
                ChainCheck::Open => Err(Code::LinkedEventChainOpen),
                ChainCheck::Failed => Err(Code::LinkedEventFailed),
                ChainCheck::Pass => {
                    let context = EventContext {
                        account_guesses: [None; 2],
                        now,
                        request_timestamp: first_timestamp,
                        is_import: imported,
                    };
                    match self.create_account(
                        archive,
                        closed_before,
                        context,
                        event,
                        encrypted_metadata,
                        outcome,
                    ) {
                        Ok(reply) => Ok(reply),
                        Err(Rejection::Code(code)) => Err(code),
                        Err(Rejection::Archive(error)) => return Err(error),
                    }
                }
            };
            let reply = reply.unwrap_or_else(|result| AccountReply {
                result,
                timestamp: now,
            });
            let applied = reply.result == Code::Created;
            outcome.accounts.push(reply);
            if let Some(start) = chain.after_event(self, linked, applied, outcome) {
                for (member, reply) in (start..).zip(&mut outcome.accounts[start..index]) {
                    let timestamp = TimestampNs(first_timestamp.0 + member as u64);
                    *reply = AccountReply {
                        result: Code::LinkedEventFailed,
                        timestamp,
                    };
                }
            }
        }
        Ok(())
    }

    fn create_account<A: Archive>(
        &mut self,
        archive: &A,
        closed_before: TimestampNs,
        context: EventContext,
        event: &Account,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<AccountReply, Rejection<Code>> {
        let imported = event.flags.contains(AccountFlags::IMPORTED);
        context.check(imported, event.timestamp)?;
        refuse_if!(
            event.flags.bits() & !AccountFlags::all().bits() != 0,
            Code::ReservedFlag
        );
        refuse_if!(event.id == AccountId(0), Code::IdMustNotBeZero);
        refuse_if!(event.id == AccountId(u128::MAX), Code::IdMustNotBeIntMax);
        if let Some(number) = self.accounts.find(event.id) {
            return Ok(self.check_account_retry(number, event, encrypted_metadata)?);
        }
        check_fields(event)?;
        if imported {
            let regresses = event.timestamp < closed_before
                || self.account_timestamp_regresses(archive, event.timestamp)?;
            refuse_if!(regresses, Code::ImportedEventTimestampMustNotRegress);
        }

        let timestamp = if imported { event.timestamp } else { context.now };
        let account = Account {
            timestamp,
            balances: Balances::default(),
            ..*event
        };
        let closed = event.flags.contains(AccountFlags::CLOSED);
        self.accounts.push(
            account,
            closed,
            encrypted_metadata.map(|encrypted_metadata| MetadataTag::from_ciphertext(encrypted_metadata)),
        );
        self.undo_log.record_account_created();
        if let Some(encrypted_metadata) = encrypted_metadata {
            outcome
                .account_metadata
                .push((outcome.new_accounts.len() as u32, encrypted_metadata.clone()));
        }
        outcome.new_accounts.push(account);
        Ok(AccountReply {
            result: Code::Created,
            timestamp,
        })
    }

    /// Handles an id that already exists: reports an identical retry, or the first field that differs from
    /// the original request.
    fn check_account_retry(
        &self,
        number: AccountNumber,
        event: &Account,
        encrypted_metadata: Option<&EncryptedMetadata>,
    ) -> Result<AccountReply, Code> {
        let account = self.accounts.get(number);
        let tag =
            encrypted_metadata.map(|encrypted_metadata| MetadataTag::from_ciphertext(encrypted_metadata));
        compare_account(event, account, self.accounts.flags_at_creation(number))?;
        refuse_if!(
            tag != self.accounts.metadata_tag(number),
            Code::ExistsWithDifferentMetadata
        );
        Ok(AccountReply {
            result: Code::Exists,
            timestamp: account.timestamp,
        })
    }
}

/// Runs the checks on a new account that do not depend on ledger state.
fn check_fields(event: &Account) -> Result<(), Code> {
    let both_limits =
        AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS.union(AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS);
    refuse_if!(event.flags.contains(both_limits), Code::FlagsAreMutuallyExclusive);
    refuse_if!(
        event.balances.debits_pending.0 != 0,
        Code::DebitsPendingMustBeZero
    );
    refuse_if!(event.balances.debits_posted.0 != 0, Code::DebitsPostedMustBeZero);
    refuse_if!(
        event.balances.credits_pending.0 != 0,
        Code::CreditsPendingMustBeZero
    );
    refuse_if!(
        event.balances.credits_posted.0 != 0,
        Code::CreditsPostedMustBeZero
    );
    refuse_if!(event.ledger.0 == 0, Code::LedgerMustNotBeZero);
    refuse_if!(event.code.0 == 0, Code::CodeMustNotBeZero);
    Ok(())
}
