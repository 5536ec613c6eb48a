//! A steady load: clients write or read continuously while another process disrupts the cluster. This module
//! records their responses and checks the final balance. It must not know which faults are injected or where
//! the services run.

use crate::gaps::{RequestKind, ResponseMark, longest_gap};
use crate::history::{ClientTime, check, ensure_none};
use crate::load::{Recorder, submit};
use crate::state_reader::{StateReader, transfers_of};
use anyhow::{Result, ensure};
use client::{Client, Freshness, Secret};
use ledger::{Account, AccountId, Amount, Code, LedgerId, Transfer, TransferId};
use serde_json::{Value, json};
use std::io::BufRead;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The think time between a response and the same client's next request.
const THINK_TIME: Duration = Duration::from_millis(20);
/// Readers think longer, so that many of them do not saturate a small machine.
const READER_THINK_TIME: Duration = Duration::from_millis(200);
/// A cluster that is still starting takes a while to accept the first accounts.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);

/// The target, credentials and number of clients.
#[derive(clap::Args)]
pub struct SteadyArgs {
    /// The cluster's URL, starting with http:// or https://.
    #[arg(long)]
    pub address: String,
    /// CA bundle for verifying the server.
    #[arg(long)]
    pub ca_file: Option<PathBuf>,
    /// File containing the API key.
    #[arg(long)]
    pub key_file: Option<PathBuf>,
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub clients: u16,
    /// Look up an account on any node instead of writing.
    #[arg(long)]
    pub read: bool,
    /// Book this many thousands of transfers first, as fast as possible.
    #[arg(long, default_value_t = 0, conflicts_with = "read")]
    pub backlog_thousands: u32,
}

/// The responses of all clients.
#[derive(Default)]
struct Shared {
    recorder: Recorder,
    /// The errors of calls on which the client library gave up, since the last report. These calls were retried until they
    /// succeeded.
    errors: Mutex<Vec<String>>,
}

impl Shared {
    fn errors(&self) -> MutexGuard<'_, Vec<String>> {
        self.errors.lock().expect("clients do not panic")
    }

    /// Statistics for the interval from `from` to `to`, as JSON.
    fn take_stats(&self, kind: RequestKind, from: ClientTime, to: ClientTime) -> Value {
        let marks = &self.recorder.lock().marks;
        let gap = longest_gap(marks, kind, from, to);
        json!({
            "answered": marks.iter().filter(|mark| mark.received_at > from && mark.received_at <= to).count(),
            "failed": std::mem::take(&mut *self.errors()),
            "pause_ms": gap.service_wide.as_millis() as u64,
            "longest_of_a_client_ms": gap.worst_client.as_millis() as u64,
        })
    }
}

/// For each line of `input`, reports one JSON line of statistics since the previous line. Stops at the
/// end of the input.
///
/// # Errors
/// If the accounts cannot be created, or the ledger does not contain each acknowledged transfer exactly once.
pub async fn run(args: &SteadyArgs, input: impl BufRead, mut report: impl FnMut(&Value)) -> Result<()> {
    let client = connect(args).await?;
    // An id prefix that no earlier run has used.
    let run_id = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let account = move |number: u128| AccountId(u128::from(run_id) << 64 | number);
    let ledger = LedgerId(978);
    // The backlog has the second pair to itself, because it is too long for the history checker.
    let accounts = [1, 2, 3, 4].map(|number| Account {
        id: account(number),
        ledger,
        code: Code(1),
        ..Account::default()
    });
    let started = Instant::now();
    // The first administrator may not exist yet either.
    while !args.read
        && let Err(error) = client.submit_accounts(accounts.to_vec()).await
    {
        ensure!(
            started.elapsed() < STARTUP_TIMEOUT,
            "cannot create the accounts: {error}"
        );
        tokio::time::sleep(THINK_TIME).await;
    }
    let transfer = move |client: u16, payer: u128, count: u64| Transfer {
        id: TransferId(u128::from(run_id) << 64 | u128::from(client) << 48 | u128::from(count)),
        debit_account_id: account(payer),
        credit_account_id: account(payer + 1),
        amount: Amount(1),
        ledger,
        code: Code(1),
        ..Transfer::default()
    };
    let backlog = u64::from(args.backlog_thousands) * 1000;
    let patient_client = client.with_timeout(STARTUP_TIMEOUT);
    for first in (0..backlog).step_by(1000) {
        let transfers = (first..first + 1000).map(|count| transfer(u16::MAX, 3, count));
        patient_client.submit_transfers(transfers.collect()).await?;
    }
    let shared = Arc::new(Shared::default());
    let recorder = &shared.recorder;
    let mut clients = Vec::new();
    for number in 0..args.clients {
        let (client, shared) = (connect(args).await?, shared.clone());
        if args.read {
            clients.push(tokio::spawn(read_account_repeatedly(client, shared, number)));
            continue;
        }
        let transfer = move |count| transfer(number, 1, count);
        clients.push(tokio::spawn(write_transfers(client, shared, number, transfer)));
    }
    let kind = match args.read {
        true => RequestKind::Any,
        false => RequestKind::Write,
    };
    let mut from = ClientTime(0);
    for line in input.lines() {
        line?;
        let now = recorder.now();
        report(&shared.take_stats(kind, from, now));
        from = now;
    }
    recorder.stop();
    for client in clients {
        client.await?;
    }
    let response_count = recorder.lock().marks.len();
    if args.read {
        report(&json!({ "read": response_count }));
        return Ok(());
    }
    let posted = patient_client.balance(account(4), None).await?.credits_posted.0;
    ensure!(
        posted == u128::from(backlog),
        "the backlog had {backlog} transfers, but the ledger has {posted}"
    );
    let (reader, calls) = (StateReader(patient_client), recorder.calls_from(0));
    let observed = reader
        .read(vec![transfers_of(account(1))], &[account(1), account(2)])
        .await?;
    ensure_none(&check(&calls, &observed), &calls)?;
    let booked = observed.rows.len();
    ensure!(
        booked == response_count,
        "{response_count} transfers were answered, but the ledger has {booked}"
    );
    report(&json!({ "booked": booked as u64 + backlog }));
    Ok(())
}

async fn connect(args: &SteadyArgs) -> Result<Client> {
    let key = args.key_file.as_deref().map(Secret::from_file).transpose()?;
    crate::state_reader::connect(&args.address, args.ca_file.as_deref(), key).await
}

async fn write_transfers(
    client: Client,
    shared: Arc<Shared>,
    number: u16,
    transfer: impl Fn(u64) -> Transfer,
) {
    let mut count = 0;
    while !shared.recorder.is_stopped() {
        // Retry the same transfer until it gets a response, so that every applied transfer is counted.
        match submit(&client, &shared.recorder, number, &vec![transfer(count)].into())
            .await
            .1
        {
            None => count += 1,
            Some(error) => shared.errors().push(error.to_string()),
        }
        tokio::time::sleep(THINK_TIME).await;
    }
}

async fn read_account_repeatedly(reader: Client, shared: Arc<Shared>, client: u16) {
    let reader = reader.with_freshness(Freshness::Any);
    while !shared.recorder.is_stopped() {
        match reader.lookup_accounts(&[AccountId(1)]).await {
            Ok(_) => {
                let (kind, received_at) = (RequestKind::Any, shared.recorder.now());
                shared.recorder.lock().marks.push(ResponseMark {
                    kind,
                    client,
                    received_at,
                });
            }
            Err(error) => shared.errors().push(error.to_string()),
        }
        tokio::time::sleep(READER_THINK_TIME).await;
    }
}
