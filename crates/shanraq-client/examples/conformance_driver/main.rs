//! Connects this client to the conformance suite. `clients/conformance/README.md` describes the protocol.

mod accounts;
mod rest;

use serde_json::{Value, json};
use shanraq_client::ledger::{
    Account, AccountFlags, AccountId, Amount, Code, CreateAccountResult, CreateTransferResult, LedgerId,
    Posting, Side, TransactionHead, TransactionOutcome, Transfer, TransferFlags, TransferId,
};
use shanraq_client::money::NewTransaction;
use shanraq_client::tls::{Credentials, KeyPairPaths, TlsPaths};
use shanraq_client::{Client, Error, Options, Query, Secret, Sides, Tls};
use std::path::PathBuf;
use std::time::Duration;
use std::{env, io};

type Failure = Box<dyn std::error::Error>;

fn main() -> Result<(), Failure> {
    let runtime = tokio::runtime::Runtime::new()?;
    let address = env::var("SHANRAQ_ADDRESS")?;
    let client = match env::var_os("SHANRAQ_KEY_FILE") {
        Some(file) => runtime.block_on(Client::connect_with_key_file(&address, options()?, file.as_ref()))?,
        None => runtime.block_on(Client::connect_with(&address, options()?))?,
    };
    for line in io::stdin().lines() {
        let request = serde_json::from_str(&line?)?;
        let response = runtime.block_on(execute(&client, &request));
        println!("{}", response.unwrap_or_else(|error| failed(&error)));
    }
    Ok(())
}

/// The client has no timeout per attempt. It detects a stalled connection with keep-alive pings.
fn options() -> Result<Options, Failure> {
    let path = |name| env::var_os(name).map(PathBuf::from);
    let key_pair = path("SHANRAQ_CERTIFICATE").zip(path("SHANRAQ_CERTIFICATE_KEY"));
    let paths = TlsPaths {
        authorities: path("SHANRAQ_CA_FILE"),
        own: key_pair.map(|(certificate, key)| KeyPairPaths { certificate, key }),
        ..TlsPaths::default()
    };
    Ok(Options {
        timeout: Duration::from_millis(env::var("CONFORMANCE_DEADLINE_MS")?.parse()?),
        tls: match paths.authorities {
            Some(_) => Tls::On(Credentials::read(paths)?),
            None => Tls::Off,
        },
        key: env::var("SHANRAQ_KEY").ok().map(Secret::new),
        ..Options::default()
    })
}

async fn execute(client: &Client, request: &Value) -> Result<Value, Error> {
    match request["op"].as_str().expect("a request has an op") {
        "transactions" => {
            let calls = items(&request["transactions"]).map(|it| transaction(client, it));
            Ok(json!({"outcomes": futures::future::join_all(calls).await}))
        }
        "create_accounts" => create_accounts(client, request).await,
        "open_account" => Ok(accounts::open(client, request).await),
        "correct_customer" | "correct_account" => Ok(rest::outcome(accounts::correct(client, request).await)),
        "customer_totals" => Ok(rest::outcome(accounts::totals(client, request).await)),
        "statement" => Ok(rest::outcome(accounts::statement(client, request).await)),
        "transfers" => {
            let calls = items(&request["transfers"]).map(|it| transfer(client, it, TransferFlags::empty()));
            Ok(json!({"outcomes": futures::future::try_join_all(calls).await?}))
        }
        "hold" => transfer(client, &request["transfer"], TransferFlags::PENDING).await,
        "capture" => transfer(client, request, TransferFlags::POST_PENDING_TRANSFER).await,
        "void" => transfer(client, request, TransferFlags::VOID_PENDING_TRANSFER).await,
        "transaction" => Ok(transaction(client, request).await),
        "balance" if fits_grpc(request) => {
            let account = AccountId(number(&request["account_id"]));
            let totals = client.balance(account, None).await?;
            let (credits, debits) = (totals.credits_posted.0, totals.debits_posted.0);
            let sign = if credits < debits { "-" } else { "" };
            Ok(json!({"outcome": "done", "balance": format!("{sign}{}", credits.abs_diff(debits))}))
        }
        "list" => list(client, request).await,
        "new_ids" => {
            let placement = client.placement().await?;
            let new_id = |_| match request.get("beside") {
                Some(sibling) => placement.new_ordered_id_beside(number(sibling)).to_string(),
                None => placement.new_ordered_id().to_string(),
            };
            Ok(json!({"ids": (0..number::<u32>(&request["count"])).map(new_id).collect::<Vec<_>>()}))
        }
        "cancel" => {
            let ids: Vec<_> = items(&request["ids"]).map(|id| TransferId(number(id))).collect();
            let results = client.cancel_transfers(&ids).await?;
            let names: Vec<_> = results.iter().map(|it| it.name()).collect();
            Ok(json!({"outcome": "done", "results": names}))
        }
        _ => Ok(rest::outcome(rest::execute(client, request).await)),
    }
}

fn fits_grpc(request: &Value) -> bool {
    let has_rest_field = ["pending", "reference", "currency"]
        .iter()
        .any(|name| request.get(name).is_some());
    !rest::is_needed(request) && !has_rest_field
}

async fn create_accounts(client: &Client, request: &Value) -> Result<Value, Error> {
    let flag = |name: &Value| {
        let name = name.as_str().expect("a flag is a string").to_uppercase();
        AccountFlags::from_name(&name).expect("the flag exists")
    };
    let accounts = items(&request["accounts"]).map(|account| Account {
        id: AccountId(number(&account["id"])),
        ledger: LedgerId(number(&account["ledger"])),
        code: Code(number(&account["code"])),
        flags: items(&account["flags"]).map(flag).collect(),
        ..Account::default()
    });
    let replies = client.submit_accounts(accounts.collect()).await?;
    let mut results = replies.iter().map(|reply| reply.result);
    let refusal =
        results.find(|it| !matches!(it, CreateAccountResult::Created | CreateAccountResult::Exists));
    Ok(answered(refusal.map(CreateAccountResult::name)))
}

fn new_transfer(fields: &Value) -> Transfer {
    Transfer {
        id: TransferId(number(&fields["id"])),
        debit_account_id: AccountId(number(&fields["debit_account_id"])),
        credit_account_id: AccountId(number(&fields["credit_account_id"])),
        amount: Amount(number(&fields["amount"])),
        pending_id: TransferId(number(&fields["pending_id"])),
        ledger: LedgerId(number(&fields["ledger"])),
        code: Code(number(&fields["code"])),
        ..Transfer::default()
    }
}

/// Books a transfer, hold, capture or void. Fails only if no id can be issued.
async fn transfer(client: &Client, fields: &Value, flags: TransferFlags) -> Result<Value, Error> {
    let mut transfer = Transfer {
        flags,
        ..new_transfer(fields)
    };
    if fields["id"].is_null() {
        transfer.id = TransferId(client.new_id_beside(transfer.debit_account_id.0).await?);
    }
    if flags == TransferFlags::POST_PENDING_TRANSFER && fields["amount"].is_null() {
        transfer.amount = Amount::ALL;
    }
    let mut outcome = if rest::is_needed(fields) {
        let booked = client.book(&transfer, &rest::details(fields)).await;
        rest::outcome(booked.map(|_| json!({})))
    } else {
        match submit(client, transfer, fields).await {
            Ok(CreateTransferResult::Created | CreateTransferResult::Exists) => answered(None),
            Ok(refusal) => answered(Some(refusal.name())),
            Err(error) => failed(&error),
        }
    };
    outcome["id"] = transfer.id.to_string().into();
    Ok(outcome)
}

async fn submit(client: &Client, transfer: Transfer, fields: &Value) -> Result<CreateTransferResult, Error> {
    let metadata = Vec::from_iter(fields.get("metadata").map(|json| (0, json.to_string())));
    let replies = match fields["reference"].as_str() {
        Some(reference) => {
            client
                .submit_transfers_with_reference(vec![transfer], reference, metadata)
                .await?
        }
        None if metadata.is_empty() => vec![client.transfer(transfer).await?],
        None => {
            client
                .submit_transfers_with_metadata(vec![transfer], metadata)
                .await?
        }
    };
    Ok(replies[0].result)
}

fn new_transaction(request: &Value) -> NewTransaction {
    let head = TransactionHead {
        id: number(&request["id"]),
        code: Code(number(&request["code"])),
        user_data_128: 0,
        user_data_64: 0,
        user_data_32: 0,
    };
    let postings = items(&request["postings"]).map(|posting| Posting {
        account: AccountId(number(&posting["account_id"])),
        ledger: LedgerId(number(&posting["ledger"])),
        side: if posting["side"] == "debit" {
            Side::Debit
        } else {
            Side::Credit
        },
        amount: Amount(number(&posting["amount"])),
    });
    NewTransaction {
        head,
        postings: postings.collect(),
        hold_timeout_s: (request["pending"] == true).then(|| number(&request["timeout"])),
        details: rest::details(request),
    }
}

async fn transaction(client: &Client, request: &Value) -> Value {
    if !fits_grpc(request) {
        return rest::outcome(rest::transaction(client, request).await);
    }
    let NewTransaction { head, postings, .. } = new_transaction(request);
    match client.transaction(&head, &postings).await {
        Ok(TransactionOutcome::Committed | TransactionOutcome::AlreadyCommitted) => answered(None),
        Ok(TransactionOutcome::Refused { result, .. }) => answered(Some(result.name())),
        Err(error) => failed(&error),
    }
}

async fn list(client: &Client, request: &Value) -> Result<Value, Error> {
    let mut query = Query {
        of: Some(Sides {
            account: AccountId(number(&request["account_id"])),
            debits: true,
            credits: true,
        }),
        limit: number(&request["page_size"]),
        oldest_first: true,
        ..Query::default()
    };
    let (mut ids, mut amounts) = (Vec::new(), Vec::new());
    loop {
        let page = client.query_transfers(&query).await?;
        for record in page.items {
            ids.push(record.transfer.id.0.to_string());
            amounts.push(record.transfer.amount.0.to_string());
        }
        query.page = page.next_page;
        if query.page.is_none() {
            return Ok(json!({"outcome": "done", "ids": ids, "amounts": amounts}));
        }
    }
}

fn answered(refusal: Option<&str>) -> Value {
    match refusal {
        Some(result) => {
            let code = CreateTransferResult::from_name(result);
            let is_conflict = code.is_some_and(CreateTransferResult::is_conflict);
            let is_used_up =
                code.is_some_and(|it| it.burns_id() || it == CreateTransferResult::IdAlreadyFailed);
            json!({"outcome": "not_done", "result": result, "conflict": is_conflict, "new_id_required": is_used_up})
        }
        None => json!({"outcome": "done"}),
    }
}

fn failed(error: &Error) -> Value {
    let outcome = match error {
        Error::Unknown | Error::Protocol(_) => "unknown",
        Error::NotDone(_) | Error::Invalid(_) | Error::Endpoint(_) | Error::NotFound(_) => "not_done",
    };
    json!({"outcome": outcome, "error": error.to_string()})
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Reads an integer or a decimal string. An absent field is 0.
fn number<T: TryFrom<u128>>(value: &Value) -> T {
    let number = match value {
        Value::Null => Some(0),
        Value::String(text) => text.parse().ok(),
        other => other.as_u64().map(u128::from),
    };
    let number = number.and_then(|number| T::try_from(number).ok());
    number.unwrap_or_else(|| panic!("{value} is not a number in range"))
}
