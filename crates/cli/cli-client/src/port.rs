//! The gRPC implementation of the ledger interfaces that imports and statements use.

mod import_lock;
mod payment_facts;

use crate::grpc::{CallFailed, GrpcClient, PermissionDenied};
use anyhow::Error;
use import_lock::ImportLock;
use ledger::{
    Account, AccountId, AccountReply, CreateTransferResult, DescribeLedgerResult, LedgerDescription, RowKind,
    RowNumber, TimestampNs, TransferId, TransferReply,
};
use payments::{
    BalanceReading, EntryPage, EntryRow, HistoryKey, HistoryQuery, IdState, LedgerPort, NewAccount,
    NewTransfer, PortError, StatementPort,
};
use wire::convert::{self, ConvertError};
use wire::v1 as proto;

/// The ledger interface over gRPC. Every id in an import derives from its file, so retrying a call is safe.
pub struct GrpcPort {
    remote: GrpcClient,
    /// Page tokens, indexed by the row numbers that stand in for them.
    page_tokens: Vec<String>,
    /// Set while an import runs.
    import_lock: Option<ImportLock>,
    /// Cleared when the facts of a statement's payments cannot be read.
    reads_facts: bool,
}

impl GrpcPort {
    /// Wraps a connection.
    pub fn new(remote: GrpcClient) -> Self {
        Self {
            remote,
            page_tokens: Vec::new(),
            import_lock: None,
            reads_facts: true,
        }
    }

    /// Returns the connection.
    pub fn into_remote(self) -> GrpcClient {
        self.remote
    }

    /// Returns the connection, after renewing the import lock if that is due.
    fn remote(&mut self) -> &mut GrpcClient {
        if let Some(lock) = &mut self.import_lock {
            lock.renew_if_due(&mut self.remote);
        }
        &mut self.remote
    }

    /// Visits all matches of some leading values, and returns the number of those values, which may be 0.
    fn visit_batch(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        values: &[u128],
        visit: &mut dyn FnMut(payments::StoredTransfer),
    ) -> Result<usize, PortError> {
        let name = match key {
            HistoryKey::Debtor => "debtor",
            HistoryKey::PaymentReference => "user_data_128",
            HistoryKey::FileReference => "user_data_64",
            HistoryKey::Refunded => "refunded",
        };
        let values: Vec<String> = values
            .iter()
            .take(BATCH_VALUES)
            .map(|value| format!("{value:x}"))
            .collect();
        let entry = format!("{name}:{}", values.join(","));
        let request = proto::QueryRequest {
            limit: 0,
            ..history_request(query)
        };
        let page = self.remote().call(request, async |client, request| {
            let mut request =
                request_with_metadata(request, wire::ALL_DEBITS, query.must_be_complete.then_some(1));
            request
                .metadata_mut()
                .insert(wire::FOR_EACH, entry.parse().expect("the entry is ASCII"));
            client.query_transfers(request).await
        });
        let page = page.map_err(port_error)?;
        let answered = page.next_page.parse::<usize>().ok();
        let answered = answered.filter(|count| *count <= values.len());
        let answered = answered
            .ok_or_else(|| port_error(anyhow::anyhow!("the node did not answer a batch of queries")))?;
        for stored in page.transfers.into_iter().filter(|stored| !stored.expired) {
            visit(stored_transfer_from_wire(stored)?);
        }
        Ok(answered)
    }

    /// One page of transfers. An account that is missing or hidden has none.
    fn query_transfers_page(
        &mut self,
        request: proto::QueryRequest,
        must_be_complete: bool,
    ) -> Result<proto::TransferPage, PortError> {
        let page = self.remote().call(request, async |client, request| {
            client
                .query_transfers(request_with_metadata(
                    request,
                    wire::ALL_DEBITS,
                    must_be_complete.then_some(1),
                ))
                .await
        });
        match page {
            Err(error)
                if error
                    .downcast_ref()
                    .is_some_and(|it: &CallFailed| it.status == tonic::Code::NotFound) =>
            {
                Ok(Default::default())
            }
            page => page.map_err(port_error),
        }
    }
}

/// Transfers are read this many at a time, which bounds the importer's memory.
const PAGE_TRANSFERS: u32 = 2_000;

/// This many values keep a request's metadata below the 8 KiB that proxies commonly allow.
const BATCH_VALUES: usize = 200;

fn history_request(query: &HistoryQuery) -> proto::QueryRequest {
    proto::QueryRequest {
        ledger: query.ledger.0,
        user_data_128: Some(query.user_data_128.into()),
        user_data_64: query.user_data_64,
        user_data_32: query.execution_day,
        timestamp_min: query.booked_between.start().0,
        timestamp_max: query.booked_between.end().0,
        limit: PAGE_TRANSFERS,
        order: proto::Order::OldestFirst as i32,
        of: query.debtor.map(|debtor| proto::AccountSides {
            account_id: Some(debtor.0.into()),
            debits: true,
            credits: false,
        }),
        ..proto::QueryRequest::default()
    }
}

/// Wraps a message in a request, adding a gRPC metadata entry if `value` is set.
fn request_with_metadata<T>(message: T, name: &'static str, value: Option<u128>) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if let Some(value) = value {
        request.metadata_mut().insert(
            name,
            value.to_string().parse().expect("digits are valid metadata"),
        );
    }
    request
}

impl LedgerPort for GrpcPort {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        let request = proto::CreateAccountsRequest {
            accounts: accounts.iter().map(new_account_to_wire).collect(),
        };
        let reply = self.remote().call(request, async |client, request| {
            client.create_accounts(request).await
        });
        let results = reply.map_err(port_error)?.results;
        let replies = results.iter().map(convert::account_result_from_wire);
        replies.collect::<Result<_, _>>().map_err(invalid_response)
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        let request = proto::CreateTransfersRequest {
            transfers: transfers.iter().map(new_transfer_to_wire).collect(),
        };
        let holder = self.import_lock.as_ref().and_then(ImportLock::holder_id);
        let reply = self.remote().call(request, async |client, request| {
            client
                .create_transfers(request_with_metadata(request, wire::IMPORT_LOCK, holder))
                .await
        });
        let has_card_number = |error: &Error| {
            error
                .downcast_ref()
                .is_some_and(|it: &CallFailed| it.error_code == CARD_NUMBER)
        };
        let results = match reply {
            // A payment that is sent alone gets an error instead of a result.
            Err(error) if transfers.len() == 1 && has_card_number(&error) => vec![proto::TransferResult {
                result: proto::CreateTransferResult::IdAlreadyFailed.into(),
                reason: proto::CreateTransferResult::IdAlreadyFailed.into(),
                ..Default::default()
            }],
            reply => reply.map_err(port_error)?.results,
        };
        let replies = results.iter().map(convert::result_from_wire);
        replies.collect::<Result<_, _>>().map_err(invalid_response)
    }

    /// Only the node knows which fields are exempt, so it previews each payment that seems to have a card number.
    fn refused_fields(
        &mut self,
        transfers: &[NewTransfer],
    ) -> std::collections::BTreeMap<TransferId, String> {
        let refused_field = |NewTransfer { transfer, metadata }: &NewTransfer| {
            let metadata = metadata
                .as_ref()
                .filter(|it| card_numbers::contains_in_json(it.as_bytes()))?;
            let preview = serde_json::json!({
                "debit_account_id": transfer.debit_account_id.0.to_string(),
                "credit_account_id": transfer.credit_account_id.0.to_string(),
                "amount": transfer.amount.0.to_string(),
                "ledger": transfer.ledger.0,
                "code": transfer.code.0,
                "metadata": serde_json::from_str::<serde_json::Value>(metadata).ok()?,
            });
            let error = self
                .remote()
                .rest
                .query("/v1/transfers/preview", &preview)
                .err()?;
            let problem =
                crate::admin_client::AdminClient::problem(&error).filter(|it| it["code"] == CARD_NUMBER)?;
            let (field, _) = problem["detail"].as_str()?.split_once(" holds a card number")?;
            Some((transfer.id, field.to_owned()))
        };
        transfers.iter().filter_map(refused_field).collect()
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        let request = proto::LookupRequest {
            ids: ids.iter().map(|id| id.0.into()).collect(),
        };
        let page = self.remote().call(request, async |client, request| {
            client.lookup_accounts(request).await
        });
        let found = page.map_err(port_error)?.accounts;
        let accounts = found.iter().map(convert::account_from_wire);
        accounts.collect::<Result<_, _>>().map_err(invalid_response)
    }

    fn overdraft_limits(&mut self, ids: &[AccountId]) -> Result<Vec<(AccountId, ledger::Amount)>, PortError> {
        self.remote().overdraft_limits(ids).map_err(port_error)
    }

    fn number_states(
        &mut self,
        numbers: &[payments::AccountNumber],
    ) -> Result<Vec<payments::NumberState>, PortError> {
        self.remote().number_states(numbers).map_err(port_error)
    }

    fn lookup_transfers(&mut self, ids: &[TransferId]) -> Result<Vec<payments::StoredTransfer>, PortError> {
        let request = proto::LookupRequest {
            ids: ids.iter().map(|id| id.0.into()).collect(),
        };
        let page = self.remote().call(request, async |client, request| {
            client.lookup_transfers(request).await
        });
        let found = page.map_err(port_error)?.transfers;
        found.into_iter().map(stored_transfer_from_wire).collect()
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        use proto::transfer_state::State;
        let ids: Vec<u128> = ids.iter().map(|id| id.0).collect();
        let states = self.remote().transfer_states(&ids).map_err(port_error)?;
        let states = states.iter().map(|state| match state.state() {
            State::Unspecified => IdState::Unused,
            State::Scheduled => IdState::Scheduled(TimestampNs(state.not_before)),
            State::Applied => IdState::Applied(TimestampNs(state.timestamp)),
            State::Failed => {
                let code = u16::try_from(state.reason).ok().filter(|code| *code != 0);
                IdState::Failed(code.and_then(CreateTransferResult::from_code))
            }
        });
        Ok(states.collect())
    }

    fn visit_history(
        &mut self,
        query: &HistoryQuery,
        visit: &mut dyn FnMut(payments::StoredTransfer),
    ) -> Result<(), PortError> {
        let mut request = history_request(query);
        loop {
            let page = self.query_transfers_page(request.clone(), query.must_be_complete)?;
            for stored in page.transfers.into_iter().filter(|stored| !stored.expired) {
                visit(stored_transfer_from_wire(stored)?);
            }
            if page.next_page.is_empty() {
                return Ok(());
            }
            request.page = page.next_page;
        }
    }

    fn visit_histories(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        mut values: &[u128],
        visit: &mut dyn FnMut(payments::StoredTransfer),
    ) -> Result<(), PortError> {
        while let Some(&first) = values.first() {
            let answered = self.visit_batch(query, key, values, visit)?;
            if answered == 0 {
                self.visit_history(&query.with(key, first), visit)?;
            }
            values = &values[answered.max(1)..];
        }
        Ok(())
    }

    fn visit_scheduled(
        &mut self,
        account: Option<AccountId>,
        visit: &mut dyn FnMut(payments::StoredTransfer),
    ) -> Result<(), PortError> {
        let mut request = proto::ScheduledTransfersRequest {
            account_id: account.map(|account| account.0.into()),
            // The node scans its whole schedule for each page.
            limit: ledger::EVENTS_PER_REQUEST_MAX as u32,
            page: String::new(),
        };
        loop {
            let page = self.remote().call(request.clone(), async |client, request| {
                client.scheduled_transfers(request).await
            });
            let page = page.map_err(port_error)?;
            for wire in page
                .transfers
                .into_iter()
                .filter_map(|scheduled| scheduled.transfer)
            {
                visit(payments::StoredTransfer {
                    transfer: convert::event_from_wire(&wire).map_err(invalid_response)?,
                    metadata: Some(wire.metadata_json).filter(|text| !text.is_empty()),
                });
            }
            if page.next_page.is_empty() {
                return Ok(());
            }
            request.page = page.next_page;
        }
    }

    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<payments::StoredTransfer>, PortError> {
        let request = proto::QueryRequest {
            limit: limit as u32,
            order: proto::Order::NewestFirst as i32,
            of: Some(proto::AccountSides {
                account_id: Some(account.0.into()),
                debits: true,
                credits: true,
            }),
            ..proto::QueryRequest::default()
        };
        self.query_transfers_page(request, false)?
            .transfers
            .into_iter()
            .map(stored_transfer_from_wire)
            .collect()
    }

    fn lock(&mut self, keys: &[u16]) -> Result<(), PortError> {
        self.import_lock = Some(ImportLock::acquire(&mut self.remote, keys)?);
        Ok(())
    }

    fn unlock(&mut self) {
        if let Some(lock) = self.import_lock.take() {
            lock.release(&mut self.remote);
        }
    }

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        let described = self
            .remote()
            .list_ledgers()
            .map_err(port_error)?
            .into_iter()
            .filter(|it| it.scale > 0 || !it.currency.is_empty() || !it.name.is_empty());
        described
            .map(convert::description_from_wire)
            .collect::<Result<_, _>>()
            .map_err(invalid_response)
    }

    fn describe_ledger(
        &mut self,
        description: &LedgerDescription,
    ) -> Result<DescribeLedgerResult, PortError> {
        let request = proto::DescribeLedgerRequest {
            description: Some(convert::description_to_wire(description)),
        };
        let reply = self.remote().call(request, async |client, request| {
            client.describe_ledger(request).await
        });
        let code = reply.map_err(port_error)?.result;
        let result = u16::try_from(code).ok().and_then(DescribeLedgerResult::from_code);
        result.ok_or_else(|| PortError::new(format!("the node returned an unknown result: {code}"), false))
    }
}

impl StatementPort for GrpcPort {
    fn account(&mut self, id: AccountId) -> Result<Option<Account>, PortError> {
        let request = proto::LookupRequest {
            ids: vec![id.0.into()],
        };
        let page = self.remote.call(request, async |client, request| {
            client.lookup_accounts(request).await
        });
        let accounts = page.map_err(port_error)?.accounts;
        let found = accounts.first().map(convert::account_from_wire);
        found.transpose().map_err(invalid_response)
    }

    fn balances_at(&mut self, id: AccountId, at: TimestampNs) -> Result<BalanceReading, PortError> {
        let request = proto::AccountBalanceRequest {
            account_id: Some(id.0.into()),
            at: at.0,
        };
        let reply = self.remote.call(request, async |client, request| {
            client.account_balance(request).await
        });
        let reply = reply.map_err(port_error)?;
        Ok(BalanceReading {
            balances: convert::balances_from_wire(reply.balances.as_ref()),
            timestamp: TimestampNs(reply.timestamp),
        })
    }

    fn entries(
        &mut self,
        id: AccountId,
        from: TimestampNs,
        to: TimestampNs,
        after: Option<RowNumber>,
    ) -> Result<EntryPage, PortError> {
        let page_token = match after {
            None => String::new(),
            Some(RowNumber(number)) => self.page_tokens[number as usize].clone(),
        };
        let request = proto::QueryRequest {
            timestamp_min: from.0,
            timestamp_max: to.0,
            limit: ledger::EVENTS_PER_REQUEST_MAX as u32,
            order: proto::Order::OldestFirst as i32,
            page: page_token,
            of: Some(proto::AccountSides {
                account_id: Some(id.0.into()),
                debits: true,
                credits: true,
            }),
            ..proto::QueryRequest::default()
        };
        let page = self.remote.call(request, async |client, request| {
            client.query_transfers(request).await
        });
        let page = page.map_err(port_error)?;
        let mut rows: Vec<EntryRow> = page
            .transfers
            .into_iter()
            .map(entry_from_wire)
            .collect::<Result<_, _>>()?;
        if self.reads_facts
            && let Err(error) = payment_facts::add_to(&mut rows, id, &self.remote.rest)
        {
            eprintln!("warning: the statement may lack inherited texts and counterparties: {error:#}");
            self.reads_facts = false;
        }
        let next = (!page.next_page.is_empty()).then(|| {
            self.page_tokens.push(page.next_page);
            RowNumber(self.page_tokens.len() as u64 - 1)
        });
        Ok(EntryPage {
            rows,
            next_cursor: next,
        })
    }
}

const CARD_NUMBER: &str = "API-0070";

fn port_error(error: Error) -> PortError {
    let is_denied = error.is::<PermissionDenied>();
    PortError {
        is_denied,
        is_lock_lost: error
            .downcast_ref()
            .is_some_and(|failed: &CallFailed| failed.error_code == wire::LOCK_LOST),
        ..PortError::new(format!("{error:#}"), !is_denied)
    }
}

fn invalid_response(error: ConvertError) -> PortError {
    PortError::new(format!("the node returned an invalid response: {error}"), false)
}

fn new_account_to_wire(new_account: &NewAccount) -> proto::Account {
    proto::Account {
        metadata_json: new_account.metadata.clone().unwrap_or_default(),
        ..convert::account_to_wire(&new_account.account)
    }
}

fn new_transfer_to_wire(new_transfer: &NewTransfer) -> proto::Transfer {
    proto::Transfer {
        metadata_json: new_transfer.metadata.clone().unwrap_or_default(),
        ..convert::event_to_wire(&new_transfer.transfer)
    }
}

fn stored_transfer_from_wire(stored: proto::StoredTransfer) -> Result<payments::StoredTransfer, PortError> {
    let wire = stored.transfer.unwrap_or_default();
    Ok(payments::StoredTransfer {
        transfer: convert::transfer_from_wire(&wire).map_err(invalid_response)?,
        metadata: Some(wire.metadata_json).filter(|text| !text.is_empty()),
    })
}

fn entry_from_wire(stored: proto::StoredTransfer) -> Result<EntryRow, PortError> {
    let wire = stored.transfer.unwrap_or_default();
    let transfer = convert::transfer_from_wire(&wire).map_err(invalid_response)?;
    Ok(EntryRow {
        pooled_in: None,
        // The API pages by token and has no row numbers, but a row's timestamp is equally unique.
        number: RowNumber(transfer.timestamp.0),
        kind: if stored.expired {
            RowKind::Expired
        } else {
            RowKind::Applied
        },
        metadata: Some(wire.metadata_json).filter(|text| !text.is_empty()),
        transfer,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{Amount, EVENTS_PER_REQUEST_MAX, LedgerId, Transfer, TransferFlags, TransferId};
    use payments::METADATA_BYTES_PER_CALL_MAX;
    use prost::Message;

    #[test]
    fn the_largest_import_call_fits_the_request_size_limit() {
        let transfer = Transfer {
            id: TransferId(u128::MAX - 1),
            debit_account_id: AccountId(u128::MAX - 1),
            credit_account_id: AccountId(u128::MAX - 1),
            amount: Amount(u128::MAX),
            pending_id: TransferId(u128::MAX - 1),
            user_data_128: u128::MAX,
            user_data_64: u64::MAX,
            user_data_32: u32::MAX,
            timeout: u32::MAX,
            ledger: LedgerId(u32::MAX),
            code: ledger::Code(u16::MAX),
            flags: TransferFlags::all(),
            timestamp: TimestampNs(u64::MAX),
        };
        let metadata = "x".repeat(METADATA_BYTES_PER_CALL_MAX / EVENTS_PER_REQUEST_MAX);
        let new_transfer = NewTransfer {
            transfer,
            metadata: Some(metadata),
        };
        let request = proto::CreateTransfersRequest {
            transfers: vec![new_transfer_to_wire(&new_transfer); EVENTS_PER_REQUEST_MAX],
        };
        let max_bytes = wire::REQUEST_BYTES_MAX;
        assert!(
            request.encoded_len() < max_bytes,
            "{} bytes",
            request.encoded_len()
        );
    }
}
