//! Import locks: the call that acquires them, and the metadata entry that makes a write conditional on them.

use super::{Service, invalid_field};
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use ledger::EVENTS_PER_REQUEST_MAX;
use node::LockRequest;
use tonic::Request;
use tonic::metadata::MetadataMap;
use wire::{IMPORT_LOCK, convert, v1};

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

impl Service {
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
            true => gateway.renew_import_locks(call.auth_request(), holder).await?,
            false => {
                gateway
                    .lock_imports(call.auth_request(), LockRequest { holder, keys })
                    .await?
            }
        };
        Ok(v1::LockImportsReply { held })
    }
}
