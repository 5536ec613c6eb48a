//! What imports need beyond ordinary calls: locks, writes that are conditional on them, and batched queries.

use super::reads::{filter_from_wire, transfer_page};
use super::{Service, invalid_field};
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use crate::service::page::Kind as PageKind;
use gateway::QueryKey;
use ledger::EVENTS_PER_REQUEST_MAX;
use node::LockRequest;
use tonic::Request;
use tonic::metadata::MetadataMap;
use wire::{ALL_DEBITS, FOR_EACH, IMPORT_LOCK, convert, v1};

/// The lock holder named in a write's metadata, if any.
pub(super) fn lock_holder(metadata: &MetadataMap) -> Result<Option<u128>, ApiError> {
    let Some(value) = metadata.get(IMPORT_LOCK) else {
        return Ok(None);
    };
    let holder = value.to_str().ok().and_then(|text| text.parse().ok());
    holder.map(Some).ok_or_else(|| {
        ApiError::invalid_field(ErrorLocation::Header(IMPORT_LOCK), "must be a decimal number")
    })
}

/// The maximum number of transfers in the reply to a batch of queries.
const BATCH_TRANSFERS_MAX: u32 = 2_000;
const BATCH_VALUES_MAX: usize = 256;

/// Parses [`FOR_EACH`]. `None` if it is malformed.
fn batch_values(metadata: &MetadataMap) -> Option<(QueryKey, Vec<u128>)> {
    let (key, values) = metadata.get(FOR_EACH)?.to_str().ok()?.split_once(':')?;
    let must_be_complete = metadata.contains_key(ALL_DEBITS);
    let (key, max) = match key {
        "debtor" => (QueryKey::Debtor { must_be_complete }, u128::MAX),
        "user_data_128" => (QueryKey::UserData128, u128::MAX),
        "user_data_64" => (QueryKey::UserData64, u128::from(u64::MAX)),
        "refunded" => (QueryKey::Refunded, u128::MAX),
        _ => return None,
    };
    let parse = |text: &str| {
        u128::from_str_radix(text, 16)
            .ok()
            .filter(|value| (1..=max).contains(value))
    };
    let values = values.split(',').map(parse).collect::<Option<Vec<_>>>()?;
    (values.len() <= BATCH_VALUES_MAX).then_some((key, values))
}

impl Service {
    pub(super) async fn find_transfer_batch(
        &self,
        call: Call,
        request: Request<v1::QueryRequest>,
    ) -> Result<v1::TransferPage, ApiError> {
        let invalid = |detail: &'static str| ApiError::invalid_field(ErrorLocation::Header(FOR_EACH), detail);
        let (key, values) = batch_values(request.metadata())
            .ok_or_else(|| invalid("must be a key, a colon, and 1 to 256 nonzero hexadecimal values"))?;
        let mut query = request.into_inner();
        if query.limit != 0 || query.of.is_some() || !query.page.is_empty() {
            return Err(invalid("cannot be combined with limit, of or page"));
        }
        query.limit = BATCH_TRANSFERS_MAX;
        let filter = filter_from_wire(&query, PageKind::Transfers)?;
        let (answered, page) = self
            .state
            .gateway
            .reads
            .query_transfer_batch(call.auth_request(), filter, key, &values)
            .await?;
        let mut reply = transfer_page(page)?;
        reply.next_page = answered.to_string();
        Ok(reply)
    }

    pub(super) async fn handle_lock_imports(
        &self,
        call: Call,
        request: Request<v1::LockImportsRequest>,
    ) -> Result<v1::LockImportsReply, ApiError> {
        let (request, gateway) = (request.into_inner(), &self.state.gateway);
        let holder = convert::number(request.holder);
        if holder == 0 {
            return Err(invalid_field("holder", "must not be 0"));
        }
        if request.keys.len() > EVENTS_PER_REQUEST_MAX {
            return Err(invalid_field("keys", "must have at most 8,190 items"));
        }
        let keys = request
            .keys
            .into_iter()
            .map(u16::try_from)
            .collect::<Result<_, _>>();
        let keys = keys.map_err(|_| invalid_field("keys", "must each be below 65,536"))?;
        let held = match request.renew {
            true => {
                gateway
                    .writes
                    .renew_import_locks(call.auth_request(), holder)
                    .await?
            }
            false => {
                gateway
                    .writes
                    .lock_imports(call.auth_request(), LockRequest { holder, keys })
                    .await?
            }
        };
        Ok(v1::LockImportsReply { held })
    }
}
