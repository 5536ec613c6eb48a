//! Lists or cancels the scheduled transfers of a disabled user. They still run unless they are cancelled.

use crate::output;
use anyhow::{Context, Result, ensure};
use cli_client::admin_client::AdminClient;
use ledger::EVENTS_PER_REQUEST_MAX;
use serde_json::{Value, json};

/// Lists the user's scheduled transfers, and cancels them if asked to. Returns false if one could not be
/// cancelled.
pub fn list_or_cancel(client: &AdminClient, name: &str, cancel: bool, json: bool) -> Result<bool> {
    let (mut transfers, is_restricted) = match scheduled_by(client, name) {
        Ok(found) => found,
        Err(error) if cancel => {
            return Err(error.context(format!(
                "{name} is disabled, but their scheduled transfers were not cancelled"
            )));
        }
        Err(error) => {
            eprintln!(
                "shanraq: any transfers that {name} scheduled will still run; the schedule cannot be read: {error}"
            );
            if json {
                println!("{}", json!({ "result": "done" }));
            }
            return Ok(true);
        }
    };
    if cancel {
        for page in transfers.chunks_mut(EVENTS_PER_REQUEST_MAX) {
            let ids: Vec<&Value> = page.iter().map(|transfer| &transfer["id"]).collect();
            let reply = client.post("/v1/transfers/cancel", &json!({ "ids": ids }));
            let reply = reply.with_context(|| {
                format!("{name} is disabled, but not all of their scheduled transfers were cancelled")
            })?;
            for (index, transfer) in page.iter_mut().enumerate() {
                transfer["result"] = reply["results"][index]["result"].clone();
            }
        }
    }
    match json {
        true => println!("{}", json!({ "result": "done", "scheduled": transfers })),
        false => output::print(&transfers, false)?,
    }
    if !cancel && !transfers.is_empty() {
        let count = transfers.len();
        eprintln!(
            "shanraq: {count} scheduled transfers of {name} will still run; use --cancel-scheduled to cancel them"
        );
    }
    if is_restricted {
        let warning = format!(
            "policies can hide scheduled transfers from you, so {name} may have more, which will still run"
        );
        ensure!(!cancel, warning);
        eprintln!("shanraq: {warning}");
    }
    let is_cancelled = |transfer: &Value| {
        matches!(
            transfer["result"].as_str(),
            Some("cancelled" | "already_cancelled")
        )
    };
    Ok(!cancel || transfers.iter().all(is_cancelled))
}

/// The readable scheduled transfers of one author, and whether there may be hidden ones.
fn scheduled_by(client: &AdminClient, name: &str) -> Result<(Vec<Value>, bool)> {
    const SHOWN_FIELDS: [&str; 7] = [
        "id",
        "ledger",
        "code",
        "debit_account_id",
        "credit_account_id",
        "amount",
        "not_before",
    ];
    let (mut transfers, mut page_parameter) = (Vec::new(), String::new());
    loop {
        let page = client.get(&format!(
            "/v1/transfers/scheduled?limit={EVENTS_PER_REQUEST_MAX}{page_parameter}"
        ))?;
        let page_transfers = page["transfers"].as_array().context("the node sent no list")?;
        let authored = page_transfers
            .iter()
            .filter(|transfer| transfer["author"] == name);
        transfers.extend(authored.map(|transfer| {
            SHOWN_FIELDS
                .into_iter()
                .map(|field| (field, transfer[field].clone()))
                .collect::<Value>()
        }));
        match page["next_page"].as_str() {
            Some(token) => page_parameter = format!("&page={token}"),
            None => return Ok((transfers, page["restricted"] == true)),
        }
    }
}
