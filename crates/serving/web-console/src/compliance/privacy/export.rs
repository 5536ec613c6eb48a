//! A person's data as one JSON file.
//!
//! The file is assembled before the response starts, so that a failure shows a page instead of leaving a shorter file.
//! Accounts and transfers are copied as text: parsing would reorder the keys of metadata and round its numbers.

use super::selection_url;
use crate::compliance::complaint;
use crate::layout::PageResult;
use crate::params::Params;
use crate::problem::Problem;
use crate::visitor::Visitor;
use axum::body::to_bytes;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse as _;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

pub(in crate::compliance) const PATH: &str = "/console/data-requests/export";
const API: &str = "/v1/persons/export";
const TRANSFERS_MAX: usize = 100_000;
/// The limit for all pages together.
const MEBIBYTES_MAX: usize = 64;

/// A page of the API. The whole file has the same fields, except `next_page`.
#[derive(Deserialize, Serialize)]
struct Export {
    exported: String,
    accounts: Vec<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier_names: Vec<Box<RawValue>>,
    transfers: Vec<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unbooked_transfers: Vec<Box<RawValue>>,
    #[serde(skip_serializing)]
    next_page: Option<String>,
}

/// The fields of an account or a transfer that decide whether an export is complete.
#[derive(Deserialize)]
struct Row {
    id: String,
    metadata_withheld: Option<String>,
}

pub(super) fn hint(v: &Visitor) -> String {
    t!(
        v,
        "person-export-hint",
        transfers = v.count(TRANSFERS_MAX),
        mebibytes = v.count(MEBIBYTES_MAX)
    )
}

pub(in crate::compliance) async fn download(v: Visitor, query: Params) -> PageResult {
    let mut bytes_left = MEBIBYTES_MAX << 20;
    let mut export = read_page(&v, &query, "", &mut bytes_left).await?;
    let account_ids = readable_ids(&export.accounts)?;
    while let Some(token) = export.next_page.take() {
        let page = read_page(&v, &query, &token, &mut bytes_left).await?;
        // A token is a position among the accounts, so a new account could skip or repeat transfers.
        if readable_ids(&page.accounts)? != account_ids {
            return Err(complaint("export_changed"));
        }
        export.transfers.extend(page.transfers);
        export.unbooked_transfers.extend(page.unbooked_transfers);
        export.next_page = page.next_page;
        if export.transfers.len() > TRANSFERS_MAX {
            return Err(complaint("export_too_large"));
        }
    }
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (
            header::CONTENT_DISPOSITION,
            "attachment; filename=\"personal-data.json\"",
        ),
    ];
    Ok((headers, serde_json::to_vec(&export).map_err(malformed)?).into_response())
}

async fn read_page(
    v: &Visitor,
    query: &Params,
    token: &str,
    bytes_left: &mut usize,
) -> Result<Export, Problem> {
    let response = v.download(&selection_url(API, query, token)).await?;
    if v.is_stale() {
        return Err(complaint("export_stale"));
    }
    let bytes = to_bytes(response.into_body(), *bytes_left).await;
    let bytes = bytes.map_err(|_| complaint("export_too_large"))?;
    *bytes_left -= bytes.len();
    let page: Export = serde_json::from_slice(&bytes).map_err(malformed)?;
    readable_ids(&page.transfers)?;
    readable_ids(&page.unbooked_transfers)?;
    Ok(page)
}

/// The rows' ids. Fails if a row lacks text that was not erased.
fn readable_ids(rows: &[Box<RawValue>]) -> Result<Vec<String>, Problem> {
    let id = |row: &RawValue| {
        let row: Row = serde_json::from_str(row.get()).map_err(malformed)?;
        match row.metadata_withheld.as_deref() {
            None | Some("erased") => Ok(row.id),
            Some(_) => Err(complaint("export_keys_unavailable")),
        }
    };
    rows.iter().map(|row| id(row)).collect()
}

fn malformed(_: serde_json::Error) -> Problem {
    Problem::from_status(StatusCode::BAD_GATEWAY)
}
