//! The entry point of the fuzzer for REST bodies.

use api::error::ApiError;
use api::events;
use api::rest::{params, requests};
use api::service::page;

/// Fuzzing entry point: parses a body as the routes do. `kind` selects the route and may have any value. Must
/// not panic on any input.
pub fn fuzz_rest_body(kind: u8, bytes: &[u8]) {
    let _: Option<ApiError> = match kind % 9 {
        0 => requests::parse_accounts(bytes).err(),
        1 => requests::parse_transfers(bytes).err(),
        2 => requests::parse_ids(bytes).err(),
        3 => requests::parse_transaction(bytes)
            .map(|parsed| split_transaction(&parsed))
            .err(),
        4 => requests::parse_filter(bytes, page::Kind::Transfers).err(),
        5 => requests::parse_description(ledger::LedgerId(1), bytes)
            .and_then(|update| update.fill_omitted(None))
            .err(),
        7 => requests::parse_transfer(bytes).err(),
        8 => {
            for line in String::from_utf8_lossy(bytes).lines() {
                events::fuzz(line);
                webhook_delivery::sender::fuzz(line);
            }
            None
        }
        _ => params::fuzz(bytes),
    }
    .inspect(|error| {
        let _ = error.to_string();
    });
}

fn split_transaction(parsed: &requests::ParsedTransaction) {
    let _ = ledger::split_in_funding_order(&parsed.head, &parsed.postings, wire::derive_leg_id);
}
