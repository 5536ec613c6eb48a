//! The gRPC read calls, with protobuf conversion of filters and pages.

use super::details::details_to_wire;
use super::{Service, account_ids, invalid_field, transfer_ids};
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use crate::service::page::{self, Kind as PageKind};
use crate::service::time::check_nanoseconds;
use gateway::{Filtered, Page, VisibleTransfer, VisibleTrialBalance};
use history::{Filter, Order};
use ledger::{AccountId, Code, LedgerId, TimestampNs};
use node::{AccountEntryFilter, AccountView};
use tonic::Request;
use wire::{convert, v1};

impl Service {
    pub(super) async fn read_accounts(
        &self,
        call: Call,
        request: Request<v1::LookupRequest>,
    ) -> Result<v1::AccountPage, ApiError> {
        let ids = account_ids(request.get_ref())?;
        account_page(
            self.state
                .gateway
                .reads
                .lookup_accounts(call.auth_request(), ids)
                .await?,
        )
    }

    pub(super) async fn read_transfers(
        &self,
        call: Call,
        request: Request<v1::LookupRequest>,
    ) -> Result<v1::TransferPage, ApiError> {
        let ids = transfer_ids(request.get_ref())?;
        let reads = &self.state.gateway.reads;
        let found = reads.lookup_transfers(call.auth_request(), ids).await?;
        let references = Vec::from_iter(found.items.iter().map(|it| it.reference.clone()));
        let mut page = transfer_page(found)?;
        for (stored, reference) in page.transfers.iter_mut().zip(references) {
            if let Some(transfer) = &mut stored.transfer {
                transfer.details = details_to_wire(&transfer.metadata_json, reference);
            }
        }
        Ok(page)
    }

    pub(super) async fn read_accounting_dates(
        &self,
        call: Call,
        request: Request<v1::LookupRequest>,
    ) -> Result<v1::AccountingDatesReply, ApiError> {
        let ids = transfer_ids(request.get_ref())?;
        let days = self
            .state
            .gateway
            .reads
            .accounting_dates(call.auth_request(), ids)
            .await?;
        let dates = days.iter().map(|(id, day)| v1::AccountingDate {
            transfer_id: Some(id.0.into()),
            day: day.to_string(),
        });
        Ok(v1::AccountingDatesReply {
            dates: dates.collect(),
        })
    }

    pub(super) async fn find_accounts(
        &self,
        call: Call,
        request: Request<v1::QueryRequest>,
    ) -> Result<v1::AccountPage, ApiError> {
        let query = request.get_ref();
        if query.of.is_some() {
            return Err(invalid_field("of", "applies to transfers only"));
        }
        let filter = filter_from_wire(query, PageKind::Accounts)?;
        account_page(
            self.state
                .gateway
                .reads
                .query_accounts(call.auth_request(), filter)
                .await?,
        )
    }

    pub(super) async fn find_transfers(
        &self,
        call: Call,
        request: Request<v1::QueryRequest>,
    ) -> Result<v1::TransferPage, ApiError> {
        if request.metadata().contains_key(wire::FOR_EACH) {
            return self.find_transfer_batch(call, request).await;
        }
        let query = request.get_ref();
        let filter = filter_from_wire(query, PageKind::Transfers)?;
        let account_filter = match &query.of {
            Some(requested) if !requested.debits && !requested.credits => {
                return Err(invalid_field(
                    "of.debits",
                    history::FilterError::NoSideSelected.to_string(),
                ));
            }
            Some(requested) => Some(AccountEntryFilter {
                account: AccountId(convert::number(requested.account_id)),
                debits: requested.debits,
                credits: requested.credits,
            }),
            None => None,
        };
        if request.metadata().contains_key(wire::ALL_DEBITS) {
            let account_filter = account_filter
                .ok_or_else(|| invalid_field("of", format!("is required with {}", wire::ALL_DEBITS)))?;
            let ledger = LedgerId(query.ledger);
            self.state
                .gateway
                .reads
                .require_all_debits(call.auth_request(), account_filter.account, ledger)
                .await?;
        }
        transfer_page(
            self.state
                .gateway
                .reads
                .query_transfers(call.auth_request(), account_filter, filter)
                .await?,
        )
    }

    pub(super) async fn read_balance(
        &self,
        call: Call,
        request: Request<v1::AccountBalanceRequest>,
    ) -> Result<v1::AccountBalanceReply, ApiError> {
        let request = request.get_ref();
        let account = AccountId(convert::number(request.account_id));
        let at = query_timestamp("at", if request.at == 0 { u64::MAX } else { request.at })?;
        let balance = self
            .state
            .gateway
            .reads
            .balance_at(call.auth_request(), account, at)
            .await?;
        Ok(v1::AccountBalanceReply {
            timestamp: balance.timestamp.0,
            balances: Some(convert::balances_to_wire(&balance.balances)),
        })
    }

    pub(super) async fn read_trial_balance(
        &self,
        call: Call,
        request: Request<v1::TrialBalanceRequest>,
    ) -> Result<v1::TrialBalanceReply, ApiError> {
        let ledger = LedgerId(request.get_ref().ledger);
        let trial = self
            .state
            .gateway
            .reads
            .trial_balance(call.auth_request(), ledger)
            .await?;
        let VisibleTrialBalance {
            trial_balance: trial,
            is_restricted,
        } = trial.into_inner();
        let line_to_wire = |line_to_wire: &node::TrialBalanceLine| v1::TrialBalanceLine {
            code: u32::from(line_to_wire.code.0),
            accounts: line_to_wire.account_count,
            balances: Some(convert::balances_to_wire(&line_to_wire.balances)),
        };
        Ok(v1::TrialBalanceReply {
            description: Some(convert::description_to_wire(&trial.description)),
            height: trial.height.0,
            timestamp: trial.timestamp.0,
            totals: Some(convert::balances_to_wire(&trial.totals)),
            accounts: trial.account_count,
            restricted: is_restricted,
            by_code: trial.by_code.iter().map(line_to_wire).collect(),
        })
    }

    pub(super) async fn read_ledgers(
        &self,
        call: Call,
        _: Request<v1::ListLedgersRequest>,
    ) -> Result<v1::ListLedgersReply, ApiError> {
        let ledgers = self.state.gateway.reads.ledgers(call.auth_request()).await?;
        Ok(v1::ListLedgersReply {
            ledgers: ledgers.iter().map(convert::description_to_wire).collect(),
        })
    }
}

/// Validates the timestamp of a history query.
fn query_timestamp(field_name: &str, number: u64) -> Result<TimestampNs, ApiError> {
    check_nanoseconds(number).map_err(|detail| invalid_field(field_name, detail))
}

pub(super) fn filter_from_wire(query: &v1::QueryRequest, kind: PageKind) -> Result<Filter, ApiError> {
    let code = u16::try_from(query.code).map_err(|_| invalid_field("code", "must be at most 65535"))?;
    let order = match v1::Order::try_from(query.order) {
        Ok(v1::Order::Unspecified | v1::Order::NewestFirst) => Order::NewestFirst,
        Ok(v1::Order::OldestFirst) => Order::OldestFirst,
        Err(_) => {
            return Err(invalid_field(
                "order",
                "must be ORDER_NEWEST_FIRST or ORDER_OLDEST_FIRST",
            ));
        }
    };
    let continuation = match query.page.as_str() {
        "" => None,
        token => Some(page::parse_continuation(token, kind).map_err(|detail| invalid_field("page", detail))?),
    };
    let mut filter = Filter {
        account: None,
        user_data_128: convert::number(query.user_data_128),
        user_data_64: query.user_data_64,
        user_data_32: query.user_data_32,
        ledger: LedgerId(query.ledger),
        code: Code(code),
        timestamp_min: query_timestamp("timestamp_min", query.timestamp_min)?,
        timestamp_max: query_timestamp("timestamp_max", query.timestamp_max)?,
        limit: query.limit,
        order,
        after: None,
    };
    continuation
        .into_iter()
        .for_each(|token| token.apply_to(&mut filter));
    filter.validate().map_err(|error| {
        let name = if error == history::FilterError::LimitOutOfRange {
            "limit"
        } else {
            "timestamp_min"
        };
        ApiError::invalid_field(ErrorLocation::Field(name.to_owned()), error.to_string())
    })?;
    Ok(filter)
}

/// Stored metadata as a string, which is empty if there is no metadata.
pub(super) fn metadata_string(json: Option<Vec<u8>>) -> Result<String, ApiError> {
    String::from_utf8(wire::metadata::repaired(json.unwrap_or_default())).map_err(|_| {
        tracing::error!("stored metadata is not UTF-8");
        ApiError::Internal
    })
}

fn account_page(page: Filtered<Page<AccountView>>) -> Result<v1::AccountPage, ApiError> {
    let page = page.into_inner();
    let next_page = page.next.map_or(String::new(), |after| {
        page::format_token(PageKind::Accounts, after)
    });
    let accounts = page.items.into_iter().map(|view| {
        let metadata_json = metadata_string(view.metadata)?;
        Ok(v1::Account {
            metadata_json,
            ..convert::account_to_wire(&view.account)
        })
    });
    Ok(v1::AccountPage {
        accounts: accounts.collect::<Result<_, ApiError>>()?,
        next_page,
    })
}

pub(super) fn transfer_page(page: Filtered<Page<VisibleTransfer>>) -> Result<v1::TransferPage, ApiError> {
    let page = page.into_inner();
    let next_page = page.next.map_or(String::new(), |after| {
        page::format_token(PageKind::Transfers, after)
    });
    let transfers = page.items.into_iter().map(stored_transfer_to_wire);
    Ok(v1::TransferPage {
        transfers: transfers.collect::<Result<_, ApiError>>()?,
        next_page,
    })
}

/// Converts a history row to protobuf.
pub(super) fn stored_transfer_to_wire(row: VisibleTransfer) -> Result<v1::StoredTransfer, ApiError> {
    let metadata_json = metadata_string(row.metadata)?;
    Ok(v1::StoredTransfer {
        transfer: Some(v1::Transfer {
            metadata_json,
            ..convert::transfer_to_wire(&row.transfer)
        }),
        expired: row.is_expiry,
        debit_balances: row.debit_balances.as_ref().map(convert::balances_to_wire),
        credit_balances: row.credit_balances.as_ref().map(convert::balances_to_wire),
    })
}
