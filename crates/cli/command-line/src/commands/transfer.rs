//! `shanraq transfer`: creates and queries transfers on a running node.

use crate::commands::transfer_details::DetailArgs;
use crate::commands::{transfer_get, transfer_list, transfer_replay};
use crate::output;
use crate::time_arg::{DayBound, TimeArg};
use anyhow::{Context, Result, bail};
use api_types::transfers::{NewTransfer, Preview};
use clap::error::ErrorKind;
use clap::{Args, Subcommand};
use cli_client::account_lookup::AccountArg;
use cli_client::amount::AmountArg;
use cli_client::books::{BooksClient, Refund};
use cli_client::grpc::{GrpcClient, RemoteArgs};
use cli_client::id;
use cli_client::ledger_lookup::{LedgerArg, ledger_of_currency};
use cli_client::response::Response;
use ledger::{
    Amount, CancelTransferResult, Code, Control, CreateTransferResult, LedgerId, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use proto::transfer_state::State;
use serde_json::{Value, json};
use std::path::PathBuf;

use wire::{convert, v1 as proto};

/// Create, preview, list, show, refund, cancel and replay transfers.
#[derive(Debug, Args)]
pub struct TransferArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a transfer. Exits with 2 if the ledger rejects it.
    Create(Box<CreateTransferArgs>),
    /// List the transfers of the payments that match all filters, newest payment first.
    List(Box<transfer_list::ListArgs>),
    /// Show what creating a transfer would do, without creating it. Exits with 2 if it would be rejected.
    Preview(Box<CreateTransferArgs>),
    /// Show what a multi-leg transaction would do, without booking it. Exits with 2 if it would be rejected.
    PreviewTransaction {
        /// A JSON file with the body of `POST /v1/transactions`.
        file: PathBuf,
    },
    /// Refund part of a transfer. Exits with 2 if the ledger rejects it.
    Refund {
        /// The transfer to refund.
        #[arg(value_parser = id::parse)]
        transfer: u128,
        /// A unique id for the refund. Running the command again with it books nothing more.
        #[arg(long, value_parser = id::parse)]
        id: u128,
        /// The amount: 12.50EUR, 12.50, or 1250 in minor units.
        #[arg(long, allow_negative_numbers = true)]
        amount: AmountArg,
        /// The argument means the transfer, although a capture, void, adjustment or refund has the same id.
        #[arg(long)]
        prefer_transfer: bool,
        #[command(flatten)]
        details: Box<DetailArgs>,
    },
    /// Refund all of a transfer that has not been refunded yet. Exits with 2 if the ledger rejects it.
    Reverse {
        /// The transfer to reverse.
        #[arg(value_parser = id::parse)]
        transfer: u128,
        /// A unique id for the reversal. Running the command again with it books nothing more.
        #[arg(long, value_parser = id::parse)]
        id: u128,
        /// The argument is the id of a multi-leg transaction. All its transfers are reversed atomically.
        #[arg(long)]
        transaction: bool,
        /// Atomically reverse all legs of the transaction that contains the transfer.
        #[arg(long, conflicts_with = "transaction")]
        whole_transaction: bool,
        /// The argument means the transfer, although a capture, void, adjustment or refund has the same id.
        #[arg(long, conflicts_with = "transaction")]
        prefer_transfer: bool,
        #[command(flatten)]
        details: Box<DetailArgs>,
    },
    /// Show the transfers of all payments with a reference. Exits with 2 if there are none.
    Find {
        /// The whole reference, such as an order number.
        reference: String,
    },
    /// Show transfers. Exits with 2 if any is not found or is still scheduled.
    Get {
        /// Transfer ids.
        #[arg(required = true, value_parser = id::parse)]
        ids: Vec<u128>,
        /// Also show their refunds, or what became of a hold. Exits with 1 if one is not found.
        #[arg(long)]
        details: bool,
        /// Show only their state: scheduled, applied, or failed with a reason. Exits with 2 only if an id is unused.
        #[arg(long, conflicts_with = "details")]
        state: bool,
    },
    /// List scheduled transfers, earliest due first.
    Scheduled {
        /// List only transfers that debit or credit the account with this id or IBAN.
        #[arg(long, default_value = "0")]
        account: AccountArg,
        /// Maximum number of transfers.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=8_190))]
        limit: u32,
    },
    /// Cancel scheduled transfers. Exits with 2 if any can no longer be cancelled.
    Cancel {
        /// Transfer ids.
        #[arg(required = true, value_parser = id::parse)]
        ids: Vec<u128>,
    },
    /// Replay what a restore discarded, from the file written by `shanraq backup restore --discarded`. Exits with 2
    /// if anything is rejected.
    ///
    /// Transfers keep their makers and are not judged again. While approval is on, the list is approved once. Ids are
    /// preserved, so running it again never books anything twice.
    Replay(transfer_replay::ReplayArgs),
}

#[derive(Debug, Args)]
struct CreateTransferArgs {
    /// A unique transfer id of your choice. It can never be reused.
    #[arg(long, value_parser = id::parse)]
    id: u128,
    /// The id or IBAN of the account to debit. Omit when posting or voiding.
    /// Digits alone are always an id; write :2 for the account number 2.
    #[arg(long, default_value = "0")]
    debit: AccountArg,
    /// The id or IBAN of the account to credit. Omit when posting or voiding.
    /// Digits alone are always an id; write :2 for the account number 2.
    #[arg(long, default_value = "0")]
    credit: AccountArg,
    /// The amount: with its currency (12.50EUR, 100EUR), with all of the currency's decimals (12.50), or as an
    /// integer in minor units (1250). When posting or voiding, the default is the full pending amount.
    #[arg(long, allow_negative_numbers = true)]
    amount: Option<AmountArg>,
    /// The number or currency of both accounts' ledger. Default: that of the account to debit.
    #[arg(long)]
    ledger: Option<LedgerArg>,
    /// A code for the type of transfer. Default: 1, or the pending transfer's when posting or voiding.
    #[arg(long)]
    code: Option<u16>,
    /// A transfer flag, such as pending or post_pending_transfer. May be repeated.
    #[arg(long = "flag")]
    flags: Vec<String>,
    /// The pending transfer to post or void.
    #[arg(long, value_parser = id::parse, default_value_t = 0)]
    pending_id: u128,
    /// Seconds until a pending transfer expires. 0 means never.
    #[arg(long, default_value_t = 0)]
    timeout: u32,
    /// Schedule the transfer for the start of a date, or for a time such as 2026-12-31T09:00:00Z.
    /// It reserves no funds until then.
    #[arg(long, value_name = "MOMENT")]
    not_before: Option<String>,
    /// The day on which it counts in the financial reports, such as 2026-11-30. A pending transfer only shows it.
    #[arg(long, value_name = "DAY", conflicts_with = "not_before")]
    accounting_date: Option<jiff::civil::Date>,
    #[command(flatten)]
    details: DetailArgs,
    /// Searchable text of your own, such as an order number.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    /// A JSON object to store with the transfer, such as '{"channel": "branch"}'.
    #[arg(long, value_name = "JSON")]
    metadata: Option<String>,
}

/// Runs the command. Returns false if the ledger rejected the request or a transfer was not found.
pub fn run(args: &TransferArgs) -> Result<bool> {
    let json = args.remote.json;
    match &args.action {
        Action::Create(create) | Action::Preview(create) => {
            let flags = create.flags()?;
            let amount = create.amount(flags);
            let mut remote = args.remote.connect()?;
            let transfer = create.to_transfer(flags, &amount, &args.remote, &mut remote)?;
            if matches!(args.action, Action::Create(_)) {
                let result = match create.accounting_date {
                    Some(_) => create_in_rest(&args.remote, &transfer, create.text()?)?,
                    None => {
                        let (metadata, reference) = (create.metadata.as_deref(), create.reference.as_deref());
                        create_in_grpc(
                            &mut remote,
                            &transfer,
                            create.details.to_metadata_json(metadata, reference)?,
                        )?
                    }
                };
                return print_created(&mut remote, &transfer, result, json);
            }
            print_preview(
                BooksClient::new(&args.remote)?.preview(&transfer, create.text()?)?,
                json,
            )
        }
        Action::PreviewTransaction { file } => {
            let cannot_read = || format!("cannot read {}", file.display());
            let text = toml_file::read_text(file).with_context(cannot_read)?;
            let body = serde_json::from_str(&text).with_context(cannot_read)?;
            print_preview(BooksClient::new(&args.remote)?.preview_transaction(&body)?, json)
        }
        Action::List(list) => transfer_list::run(&args.remote, list).map(|()| true),
        Action::Refund {
            transfer,
            id,
            amount,
            prefer_transfer,
            details,
        } => refund(
            &args.remote,
            *id,
            Refund::Part(*transfer, amount.clone()),
            *prefer_transfer,
            details,
        ),
        &Action::Reverse {
            transfer,
            id,
            transaction,
            whole_transaction,
            prefer_transfer,
            ref details,
        } => match transaction {
            true => refund(&args.remote, id, Refund::Transaction(transfer), false, details),
            false if whole_transaction => refund(
                &args.remote,
                id,
                Refund::AllLegs(transfer),
                prefer_transfer,
                details,
            ),
            false => reverse_one(&args.remote, id, transfer, prefer_transfer, details),
        },
        Action::Find { reference } => find(&args.remote, reference),
        Action::Get {
            ids, details: true, ..
        } => print_details(&args.remote, ids),
        Action::Get { ids, state: true, .. } => print_states(&mut args.remote.connect()?, ids, json),
        Action::Scheduled { account, limit } => print_scheduled(
            &mut args.remote.connect()?,
            account.id(&args.remote, None)?,
            *limit,
            json,
        ),
        Action::Cancel { ids } => cancel(&mut args.remote.connect()?, ids, json),
        Action::Replay(replay) => transfer_replay::run(&args.remote, replay),
        Action::Get { ids, .. } => transfer_get::run(&args.remote, ids),
    }
}

fn print_details(remote: &RemoteArgs, ids: &[u128]) -> Result<bool> {
    let books = BooksClient::new(remote)?;
    let values = ids.iter().map(|id| books.transfer_details(*id));
    output::print(&values.collect::<Result<Vec<_>>>()?, remote.json).map(|()| true)
}

/// Returns whether the ledger would accept the request.
fn print_preview(preview: Response<Preview>, json: bool) -> Result<bool> {
    let is_accepted = preview.accepted;
    output::print(&[preview.json], json).map(|()| is_accepted)
}

/// Returns the result as it is printed.
fn create_in_rest(remote: &RemoteArgs, transfer: &Transfer, text: NewTransfer) -> Result<Value> {
    let reply = BooksClient::new(remote)?.create(transfer, text)?;
    let mut value = json!({ "result": reply.result, "timestamp": reply.timestamp });
    match (reply.refused_by, reply.reason) {
        (Some(control), _) => value["refused_by"] = json!(control),
        (None, Some(reason)) => value["reason"] = json!(reason),
        (None, None) => {}
    }
    Ok(value)
}

/// Like [`create_in_rest`].
fn create_in_grpc(remote: &mut GrpcClient, transfer: &Transfer, metadata_json: String) -> Result<Value> {
    let request = proto::CreateTransfersRequest {
        transfers: vec![proto::Transfer {
            metadata_json,
            ..convert::event_to_wire(transfer)
        }],
    };
    let reply = remote.call(request, async |client, request| {
        client.create_transfers(request).await
    })?;
    let result = reply.results.first().context("the node returned no result")?;
    let reply = convert::result_from_wire(result)?;
    let name = reply.result.name();
    let mut value = json!({ "result": name, "timestamp": reply.timestamp.to_string() });
    if let Some(reason) = reply.reason {
        value["reason"] = json!(reason.name());
    }
    add_refusing_control(&mut value, result.refused_by);
    Ok(value)
}

/// Prints a result with the booked amount, or the requested amount if nothing was booked.
fn print_created(remote: &mut GrpcClient, transfer: &Transfer, mut value: Value, json: bool) -> Result<bool> {
    let result = value["result"].as_str().and_then(CreateTransferResult::from_name);
    if result.is_some_and(CreateTransferResult::is_conflict) {
        value["detail"] = json!("a different transfer is already booked under this id; look it up");
    }
    let is_booked = matches!(
        result,
        Some(CreateTransferResult::Created | CreateTransferResult::Exists)
    );
    // The result is printed even if these follow-up queries fail.
    if let Ok((amount, ledger)) = amount_and_ledger(remote, transfer, is_booked) {
        value["amount"] = json!(amount.to_string());
        output::add_currency(
            &mut value,
            ledger,
            &remote.ledger_descriptions().unwrap_or_default(),
        );
    }
    output::print(&[value], json)?;
    Ok(is_booked)
}

/// Adds `refused_by` in place of the reason, which only repeats the result.
fn add_refusing_control(value: &mut Value, number: i32) {
    if let (Some(control), Some(fields)) = (
        Control::ALL.iter().find(|it| **it as i32 == number),
        value.as_object_mut(),
    ) {
        fields.shift_remove("reason");
        fields.insert("refused_by".to_owned(), control.name().into());
    }
}

fn refund(
    remote: &RemoteArgs,
    id: u128,
    refund: Refund,
    prefers_transfer: bool,
    details: &DetailArgs,
) -> Result<bool> {
    let result =
        BooksClient::new(remote)?.refund(id, refund, prefers_transfer, details.to_details()?, None)?;
    let is_booked = result.is_ok();
    let value = result.map_or_else(|refusal| json!(refusal), |booking| booking.json);
    output::print(&[value], remote.json).map(|()| is_booked)
}

/// Reverses one transfer, and warns if it has other legs.
fn reverse_one(
    remote: &RemoteArgs,
    id: u128,
    transfer: u128,
    prefers_transfer: bool,
    details: &DetailArgs,
) -> Result<bool> {
    let is_booked = refund(remote, id, Refund::Transfer(transfer), prefers_transfer, details)?;
    if is_booked
        && let Ok(stored) = BooksClient::new(remote).and_then(|books| books.transfer(transfer))
        && stored.id.0 == transfer
        && stored.leg_ids.len() > 1
    {
        eprintln!(
            "warning: this reversed only one of {} legs; --whole-transaction reverses all that remains",
            stored.leg_ids.len()
        );
    }
    Ok(is_booked)
}

fn find(remote: &RemoteArgs, reference: &str) -> Result<bool> {
    let transfers = BooksClient::new(remote)?.find_transfers(reference)?;
    if transfers.is_empty() {
        eprintln!("shanraq: no payment has this reference");
    }
    output::print(&transfers, remote.json).map(|()| !transfers.is_empty())
}

fn amount_and_ledger(remote: &mut GrpcClient, transfer: &Transfer, is_booked: bool) -> Result<(Amount, u32)> {
    if !is_booked || transfer.flags.contains(TransferFlags::SCHEDULED) {
        return Ok((transfer.amount, transfer.ledger.0));
    }
    let stored = remote.lookup_transfers(&[transfer.id.0])?;
    let stored = stored.first().and_then(|it| it.transfer.as_ref());
    let stored = convert::transfer_from_wire(stored.context("the transfer was not found")?)?;
    Ok((stored.amount, stored.ledger.0))
}

fn wire_ids(ids: &[u128]) -> Vec<proto::Uint128> {
    ids.iter().map(|id| (*id).into()).collect()
}

/// The name of a result code on the wire, if this version knows it.
pub fn result_name(code: i32) -> Option<&'static str> {
    let code = u16::try_from(code).ok()?;
    CreateTransferResult::from_code(code).map(CreateTransferResult::name)
}

/// Prints the state of each id. Returns false if any id is unused.
fn print_states(remote: &mut GrpcClient, ids: &[u128], json: bool) -> Result<bool> {
    let states = remote.transfer_states(ids)?;
    let to_json = |wire: &proto::TransferState| {
        let mut value = json!({ "id": convert::number(wire.id).to_string() });
        value["state"] = json!(match wire.state() {
            State::Unspecified => "unused",
            State::Scheduled => "scheduled",
            State::Applied => "applied",
            State::Failed => "failed",
        });
        if let Some(reason) = result_name(wire.reason) {
            value["reason"] = json!(reason);
        }
        add_refusing_control(&mut value, wire.refused_by);
        for (name, timestamp) in [("not_before", wire.not_before), ("timestamp", wire.timestamp)] {
            if timestamp != 0 {
                value[name] = json!(timestamp.to_string());
            }
        }
        value
    };
    let values: Vec<Value> = states.iter().map(to_json).collect();
    output::print(&values, json)?;
    Ok(states.iter().all(|it| it.state() != State::Unspecified))
}

/// Prints the earliest scheduled transfers, up to the limit.
fn print_scheduled(remote: &mut GrpcClient, account: u128, limit: u32, json: bool) -> Result<bool> {
    let request = proto::ScheduledTransfersRequest {
        account_id: Some(account.into()),
        limit,
        page: String::new(),
    };
    let page = remote.call(request, async |client, request| {
        client.scheduled_transfers(request).await
    })?;
    let descriptions = remote.ledger_descriptions()?;
    let to_json = |entry: proto::ScheduledTransfer| {
        let wire = entry
            .transfer
            .context("the node returned a schedule entry without a transfer")?;
        let transfer = convert::event_from_wire(&wire)?;
        let mut value = json!({
            "id": transfer.id.to_string(),
            "debit_account_id": transfer.debit_account_id.to_string(),
            "credit_account_id": transfer.credit_account_id.to_string(),
            "amount": transfer.amount.to_string(),
            "ledger": transfer.ledger.0,
            "code": transfer.code.0,
            "flags": output::flag_names(transfer.flags.iter_names()),
            "not_before": wire.not_before.to_string(),
            "accepted": entry.accepted.to_string(),
        });
        if !entry.author.is_empty() {
            value["author"] = entry.author.into();
        }
        output::add_currency(&mut value, transfer.ledger.0, &descriptions);
        Ok(value)
    };
    let values: Vec<Value> = page.transfers.into_iter().map(to_json).collect::<Result<_>>()?;
    output::print(&values, json)?;
    if !page.next_page.is_empty() {
        eprintln!("shanraq: more transfers are scheduled; use a larger --limit");
    }
    Ok(true)
}

/// Cancels scheduled transfers. Returns true if all of them are now cancelled.
fn cancel(remote: &mut GrpcClient, ids: &[u128], json: bool) -> Result<bool> {
    let request = proto::CancelTransfersRequest { ids: wire_ids(ids) };
    let reply = remote.call(request, async |client, request| {
        client.cancel_transfers(request).await
    })?;
    let results = reply.results.iter().map(|code| {
        let known = u16::try_from(*code)
            .ok()
            .and_then(CancelTransferResult::from_code);
        known.context("the node returned a result that this version does not know")
    });
    let results: Vec<CancelTransferResult> = results.collect::<Result<_>>()?;
    let values = ids.iter().zip(&results);
    let values = values.map(|(id, result)| json!({ "id": id.to_string(), "result": result.name() }));
    output::print(&values.collect::<Vec<_>>(), json)?;
    let is_cancelled = |result: &CancelTransferResult| {
        matches!(
            result,
            CancelTransferResult::Cancelled | CancelTransferResult::AlreadyCancelled
        )
    };
    Ok(results.iter().all(is_cancelled))
}

impl CreateTransferArgs {
    fn flags(&self) -> Result<TransferFlags> {
        let mut flags = match self.not_before {
            Some(_) => TransferFlags::SCHEDULED,
            None => TransferFlags::empty(),
        };
        for name in &self.flags {
            match TransferFlags::from_name(&name.to_ascii_uppercase()) {
                Some(flag) => flags |= flag,
                None => {
                    let valid_flags = output::flag_names(TransferFlags::all().iter_names()).join(", ");
                    bail!("--flag: {name:?} is not a transfer flag; valid flags: {valid_flags}")
                }
            }
        }
        Ok(flags)
    }

    /// Returns `--amount`. Posting and voiding default to the full amount; otherwise omitting it is a usage
    /// error.
    fn amount(&self, flags: TransferFlags) -> AmountArg {
        match &self.amount {
            Some(amount) => amount.clone(),
            None if flags.contains(TransferFlags::POST_PENDING_TRANSFER) => AmountArg::Minor(u128::MAX),
            None if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => AmountArg::Minor(0),
            None => clap::Error::raw(
                ErrorKind::MissingRequiredArgument,
                "--amount is required, with its currency (12.50EUR) or in minor units (1250 for 12.50)\n",
            )
            .exit(),
        }
    }

    /// Converts to minor units with the scale of `--ledger`, or of the pending transfer's ledger.
    fn minor_units(&self, amount: &AmountArg, ledger: u32, remote: &mut GrpcClient) -> Result<u128> {
        if let AmountArg::Minor(minor) = amount {
            return Ok(*minor);
        }
        let ledger = match ledger {
            0 => {
                let pending = remote.lookup_transfers(&[self.pending_id])?;
                let pending = pending.first().and_then(|it| it.transfer.as_ref());
                pending
                    .map(|it| it.ledger)
                    .context("--ledger: is required for an amount with decimals")?
            }
            ledger => ledger,
        };
        amount
            .to_minor(ledger, remote.ledger_descriptions()?.get(&ledger))
            .context("--amount")
    }

    /// The details, the reference, the date and the metadata, as a REST request has them.
    fn text(&self) -> Result<NewTransfer> {
        let metadata = self.metadata.as_deref().map(serde_json::from_str::<Value>);
        Ok(NewTransfer {
            details: self.details.to_details()?,
            reference: self.reference.clone(),
            accounting_date: self.accounting_date.map(|day| day.to_string()),
            metadata: metadata.transpose().context("--metadata")?,
            ..NewTransfer::default()
        })
    }

    /// Returns 0 for a post or a void that states none.
    fn ledger(&self, amount: &AmountArg, node: &RemoteArgs, remote: &mut GrpcClient) -> Result<u32> {
        match &self.ledger {
            Some(ledger) => ledger.number(node),
            None if self.pending_id != 0 => Ok(0),
            None => match (self.debit.ledger(remote, amount.currency()), amount.currency()) {
                // A key that may book need not be allowed to read accounts.
                (Err(_), Some(currency)) => ledger_of_currency(node, currency),
                (found, _) => found.context("--debit: cannot find the account's ledger; give --ledger"),
            },
        }
    }

    fn to_transfer(
        &self,
        flags: TransferFlags,
        amount: &AmountArg,
        node: &RemoteArgs,
        remote: &mut GrpcClient,
    ) -> Result<Transfer> {
        let ledger = self.ledger(amount, node, remote)?;
        let amount = self.minor_units(amount, ledger, remote)?;
        let start_of = |text: &str| text.parse::<TimeArg>()?.nanoseconds(DayBound::Start, node);
        let not_before = self.not_before.as_deref().map(start_of).transpose();
        Ok(Transfer {
            timestamp: TimestampNs(not_before.context("--not-before")?.unwrap_or_default()),
            id: TransferId(self.id),
            debit_account_id: self.debit.id_in_ledger(remote, ledger).context("--debit")?,
            credit_account_id: self.credit.id_in_ledger(remote, ledger).context("--credit")?,
            amount: Amount(amount),
            pending_id: TransferId(self.pending_id),
            timeout: self.timeout,
            ledger: LedgerId(ledger),
            code: Code(self.code.unwrap_or(if self.pending_id == 0 { 1 } else { 0 })),
            flags,
            ..Transfer::default()
        })
    }
}
