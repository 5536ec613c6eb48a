//! `shanraq transfer get`: shows transfers as they are stored.

use crate::output;
use anyhow::Result;
use cli_client::admin_client::AdminClient;
use cli_client::books::BooksClient;
use cli_client::grpc::{Descriptions, GrpcClient, RemoteArgs};
use gateway::StatedPayment;
use serde_json::{Value, json};
use wire::convert;
use wire::v1::transfer_state::State;

/// Returns false if a transfer is missing or still scheduled.
pub fn run(node: &RemoteArgs, ids: &[u128]) -> Result<bool> {
    let mut remote = node.connect()?;
    // Read the schedule first, so that a transfer applied in between is not missed. The key may lack
    // permission to read it.
    let states = remote.transfer_states(ids).unwrap_or_default();
    let descriptions = remote.ledger_descriptions()?;
    let mut values = look_up(&mut remote, &descriptions, ids)?;
    let (mut scheduled, mut missing) = (Vec::new(), Vec::new());
    for id in ids.iter().copied() {
        if values.iter().any(|value| value["id"] == id.to_string()) {
            continue;
        }
        let state = states.iter().find(|state| convert::number(state.id) == id);
        if state.is_some_and(|state| state.state() == State::Scheduled) {
            scheduled.push(id);
        } else if let Some(legs) = legs_of(node, id)? {
            for mut value in look_up(&mut remote, &descriptions, &legs)? {
                value["transaction_id"] = json!(id.to_string());
                values.push(value);
            }
        } else {
            missing.push(id);
        }
    }
    output::print(&values, node.json)?;
    for id in &scheduled {
        eprintln!(
            "shanraq: transfer {id} is scheduled and has not been applied yet; `shanraq transfer get --state` shows when it is due"
        );
    }
    Ok(output::report_missing("transfer", &missing, &values) && scheduled.is_empty())
}

/// Each transfer has the details that it states itself.
fn look_up(remote: &mut GrpcClient, descriptions: &Descriptions, ids: &[u128]) -> Result<Vec<Value>> {
    let transfers = remote.lookup_transfers(ids)?;
    let mut values = Vec::new();
    for stored in transfers {
        let mut value = output::transfer_to_json(&stored, descriptions)?;
        let metadata = stored.transfer.map(|it| it.metadata_json).unwrap_or_default();
        if let Value::Object(details) = json!(StatedPayment::read(metadata).details()) {
            for (name, detail) in details {
                value[name] = detail;
            }
        }
        values.push(value);
    }
    Ok(values)
}

/// The transfers of a capture or of another transaction. Only REST accepts such an id.
fn legs_of(node: &RemoteArgs, id: u128) -> Result<Option<Vec<u128>>> {
    let is_missing = |problem: &Value| problem["status"] == 403 || problem["status"] == 404;
    match BooksClient::new(node)?.transfer(id) {
        Ok(leg) if leg.leg_ids.is_empty() => Ok(Some(vec![leg.id.0])),
        Ok(leg) => Ok(Some(leg.leg_ids.iter().map(|it| it.0).collect())),
        Err(error) if AdminClient::problem(&error).is_some_and(is_missing) => Ok(None),
        Err(error) => Err(error),
    }
}
