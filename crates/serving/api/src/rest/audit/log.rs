//! Handlers for the transparency log: checkpoints, tiles, proofs and exported blocks.

use crate::error::ApiError;
use crate::rest::handlers::{RestResult, json_response, with_content_type};
use crate::rest::params::{self, uint64};
use crate::service::call::Call;
use crate::service::state::ApiState;
use audit::Trail;
use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use ledger::TransferId;
use schemars::JsonSchema;
use serde::Serialize;
use transparency::encode_hash;

const TEXT: &str = "text/plain; charset=utf-8";
const BINARY: &str = "application/octet-stream";

/// An RFC 6962 proof.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct LogProof {
    /// For an inclusion proof: the log's entry, which is the block's hash, in Base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    entry: Option<String>,
    /// The proof's hashes, in Base64.
    hashes: Vec<String>,
}

pub(in crate::rest) async fn checkpoint(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let signed = state
        .gateway
        .with_trail(call.auth_request(), Trail::current_checkpoint)
        .await?;
    Ok(with_content_type(Body::from(signed.to_string()), TEXT))
}

pub(in crate::rest) async fn tile(
    State(state): State<ApiState>,
    Path(path): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let tile = state
        .gateway
        .with_trail(call.auth_request(), move |trail| trail.tile(&path))
        .await?;
    Ok(with_content_type(
        Body::from(tile.ok_or(ApiError::NotFound("tile"))?),
        BINARY,
    ))
}

fn two_numbers(query: Option<String>, names: [&str; 2]) -> Result<(u64, u64), ApiError> {
    let [first, second] = params::parse_query(query.as_deref(), &names)?;
    Ok((
        uint64(names[0], first.as_deref())?,
        uint64(names[1], second.as_deref())?,
    ))
}

pub(in crate::rest) async fn inclusion_proof(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let (index, size) = two_numbers(query, ["index", "size"])?;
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

pub(in crate::rest) async fn consistency_proof(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let (old_size, size) = two_numbers(query, ["old_size", "size"])?;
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

pub(in crate::rest) async fn export_blocks(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let (first, last) = two_numbers(query, ["first", "last"])?;
    state.gateway.require_all_books(call.auth_request())?;
    let page = state
        .gateway
        .with_trail(call.auth_request(), move |trail| trail.export_blocks(first, last))
        .await?;
    Ok(with_content_type(Body::from(page), BINARY))
}

pub(in crate::rest) async fn prove_transfer(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [size] = params::parse_query(query.as_deref(), &["size"])?;
    let size = size.map(|size| uint64("size", Some(&size))).transpose()?;
    let stored = state
        .gateway
        .stored_transfer(call.auth_request(), TransferId(params::path_id(&id)?))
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
