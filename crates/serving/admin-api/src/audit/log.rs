//! Handlers for the transparency log: checkpoints, tiles, proofs and exported blocks.

use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RequiredShard, RestBinding};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params::{self, uint64};
use api::rest::reply::{RestResult, Untyped, json_response, with_content_type};
use api::service::call::Call;
use api::service::state::ApiState;
use audit::Trail;
use axum::body::Body;
use gateway::Permission;
use ledger::TransferId;
use schemars::JsonSchema;
use serde::Serialize;
use transparency::encode_hash;

const TEXT: &str = "text/plain; charset=utf-8";
const BINARY: &str = "application/octet-stream";

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadAudit, "getCheckpoint", "Get a signed and cosigned checkpoint that covers every block so far.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/audit/log/checkpoint").returns_plain_text().error_statuses(&[422]))
            .untyped_handler(ResponseKind::File, checkpoint),
        Operation::new(Writer, Permission::ReadAudit, "getTile", "Get a tile or an entry bundle of the log, as C2SP tlog-tiles defines them.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/audit/log/tile/{*path}").parameters(&["TilePath"]).error_statuses(&[404, 422]))
            .untyped_handler(ResponseKind::File, tile),
        Operation::new(Writer, Permission::ReadAudit, "getInclusionProof", "Prove that a block's hash is in the log.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/audit/log/inclusion").parameters(&["LogIndex", "LogSize"]).error_statuses(&[422]))
            .handler(inclusion_proof),
        Operation::new(Writer, Permission::ReadAudit, "getConsistencyProof", "Prove that the log at one size extends the log at a smaller size.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/audit/log/consistency").parameters(&["OldLogSize", "LogSize"]).error_statuses(&[422]))
            .handler(consistency_proof),
        Operation::new(Writer, Permission::ReadAudit, "exportBlocks", "Download the next blocks of an export. You must be allowed to read all books.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/audit/blocks").parameters(&["FirstBlock", "LastBlock"]).error_statuses(&[422]))
            .untyped_handler(ResponseKind::File, export_blocks),
        Operation::new(Writer, Permission::ReadAudit, "proveTransfer", "Download the proof of a transfer. You must be allowed to read all books.")
            .on_shard(RequiredShard::OwnerOfTransfer)
            .rest(RestBinding::new("GET", "/v1/transfers/{id}/proof").returns_plain_text().parameters(&["TransferId", "ProofSize"]).error_statuses(&[404, 422]))
            .untyped_handler(ResponseKind::File, prove_transfer),
    ]
}

/// An RFC 6962 proof.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LogProof {
    /// For an inclusion proof: the log's entry, which is the block's hash, in Base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    entry: Option<String>,
    /// The proof's hashes, in Base64.
    hashes: Vec<String>,
}

async fn checkpoint(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    params::parse_query(input.uri.query(), &[])?;
    let signed = state
        .gateway
        .with_trail(call.auth_request(), Trail::current_checkpoint)
        .await?;
    Ok(with_content_type(Body::from(signed.to_string()), TEXT))
}

async fn tile(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    params::parse_query(input.uri.query(), &[])?;
    let tile = state
        .gateway
        .with_trail(call.auth_request(), move |trail| trail.tile(&input.path_value))
        .await?;
    Ok(with_content_type(
        Body::from(tile.ok_or(ApiError::NotFound("tile"))?),
        BINARY,
    ))
}

fn two_numbers(query: Option<&str>, names: [&str; 2]) -> Result<(u64, u64), ApiError> {
    let [first, second] = params::parse_query(query, &names)?;
    Ok((
        uint64(names[0], first.as_deref())?,
        uint64(names[1], second.as_deref())?,
    ))
}

async fn inclusion_proof(state: ApiState, call: Call, input: Input) -> RestResult<LogProof> {
    let (index, size) = two_numbers(input.uri.query(), ["index", "size"])?;
    let (entry, path) = state
        .gateway
        .with_trail(call.auth_request(), move |trail| {
            trail.inclusion_proof(index, size)
        })
        .await?;
    json_response(&LogProof {
        entry: Some(encode_hash(&entry)),
        hashes: path.iter().map(encode_hash).collect(),
    })
}

async fn consistency_proof(state: ApiState, call: Call, input: Input) -> RestResult<LogProof> {
    let (old_size, size) = two_numbers(input.uri.query(), ["old_size", "size"])?;
    let path = state
        .gateway
        .with_trail(call.auth_request(), move |trail| {
            trail.consistency_proof(old_size, size)
        })
        .await?;
    json_response(&LogProof {
        entry: None,
        hashes: path.iter().map(encode_hash).collect(),
    })
}

async fn export_blocks(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    let (first, last) = two_numbers(input.uri.query(), ["first", "last"])?;
    state.gateway.require_all_books(call.auth_request())?;
    let page = state
        .gateway
        .with_trail(call.auth_request(), move |trail| trail.export_blocks(first, last))
        .await?;
    Ok(with_content_type(Body::from(page), BINARY))
}

async fn prove_transfer(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    let [size] = params::parse_query(input.uri.query(), &["size"])?;
    let size = size.map(|size| uint64("size", Some(&size))).transpose()?;
    let stored = state
        .gateway
        .reads
        .transfer_to_prove(
            call.auth_request(),
            TransferId(params::path_id(&input.path_value)?),
        )
        .await?;
    let stored = stored.ok_or(ApiError::NotFound(
        "proof of an unknown, scheduled or refused transfer",
    ))?;
    let proof = state
        .gateway
        .with_trail(call.auth_request(), move |trail| {
            trail.prove_transfer(&stored, size)
        })
        .await?;
    Ok(with_content_type(Body::from(proof.to_string()), TEXT))
}
