//! The gRPC calls for scheduled transfers and transfer states.

use super::details::details_to_wire;
use super::reads::metadata_string;
use super::{Service, invalid_field, transfer_ids};
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use crate::service::page::{self, LIMIT_DEFAULT};
use crate::service::state::check_count;
use gateway::VisibleScheduledTransfer;
use ledger::{AccountId, TransferId};
use node::{ScheduledQuery, TransferState};
use tonic::Request;
use wire::convert;
use wire::v1::{self, transfer_state};

impl Service {
    pub(super) async fn handle_cancel_transfers(
        &self,
        call: Call,
        request: Request<v1::CancelTransfersRequest>,
    ) -> Result<v1::CancelTransfersReply, ApiError> {
        let ids = request.into_inner().ids;
        check_count(ids.len(), || ErrorLocation::Field("ids".to_owned()))?;
        let ids = ids.into_iter().map(|id| TransferId(id.into())).collect();
        let results = self
            .state
            .gateway
            .writes
            .cancel_transfers(call.auth_request(), ids)
            .await?;
        Ok(v1::CancelTransfersReply {
            results: results.iter().map(|result| i32::from(result.code())).collect(),
        })
    }

    pub(super) async fn read_transfer_states(
        &self,
        call: Call,
        request: Request<v1::LookupRequest>,
    ) -> Result<v1::TransferStatesReply, ApiError> {
        let ids = transfer_ids(request.get_ref())?;
        let states = self
            .state
            .gateway
            .reads
            .transfer_states(call.auth_request(), &ids)
            .await?
            .into_inner();
        let states = ids
            .into_iter()
            .zip(states)
            .map(|(id, state)| state_to_wire(id, &state));
        Ok(v1::TransferStatesReply {
            states: states.collect(),
        })
    }

    pub(super) async fn find_scheduled(
        &self,
        call: Call,
        request: Request<v1::ScheduledTransfersRequest>,
    ) -> Result<v1::ScheduledTransferPage, ApiError> {
        let request = request.get_ref();
        let limit = match request.limit {
            0 => LIMIT_DEFAULT,
            limit => limit,
        };
        check_count(limit as usize, || ErrorLocation::Field("limit".to_owned()))?;
        let after = match request.page.as_str() {
            "" => None,
            token => {
                Some(page::parse_scheduled_token(token).map_err(|detail| invalid_field("page", detail))?)
            }
        };
        let query = ScheduledQuery {
            account: AccountId(convert::number(request.account_id)),
            after,
            limit: limit as usize,
        };
        let page = self
            .state
            .gateway
            .reads
            .scheduled_transfers(call.auth_request(), query)
            .await?
            .into_inner();
        let transfers = page.items.into_iter().map(scheduled_to_wire);
        Ok(v1::ScheduledTransferPage {
            transfers: transfers.collect::<Result<_, _>>()?,
            next_page: page.next.map(page::format_scheduled_token).unwrap_or_default(),
        })
    }
}

fn scheduled_to_wire(visible: VisibleScheduledTransfer) -> Result<v1::ScheduledTransfer, ApiError> {
    let scheduled = visible.scheduled;
    let metadata_json = metadata_string(scheduled.metadata)?;
    Ok(v1::ScheduledTransfer {
        transfer: Some(v1::Transfer {
            details: details_to_wire(&metadata_json, scheduled.reference),
            metadata_json,
            ..convert::event_to_wire(&scheduled.transfer)
        }),
        accepted: scheduled.accepted_at.0,
        author: visible.author.unwrap_or_default(),
    })
}

fn state_to_wire(id: TransferId, state: &TransferState) -> v1::TransferState {
    let mut wire = v1::TransferState {
        id: Some(id.0.into()),
        ..v1::TransferState::default()
    };
    let state = match state {
        TransferState::Unused => transfer_state::State::Unspecified,
        TransferState::Scheduled { not_before } => {
            wire.not_before = not_before.0;
            transfer_state::State::Scheduled
        }
        TransferState::Applied { timestamp } => {
            wire.timestamp = timestamp.0;
            transfer_state::State::Applied
        }
        TransferState::Failed { reason, refused_by } => {
            wire.refused_by = refused_by.map_or(0, |control| control as i32);
            wire.reason = reason.map_or(0, |reason| i32::from(reason.code()));
            transfer_state::State::Failed
        }
    };
    wire.set_state(state);
    wire
}
