//! Handlers that preview and book a CSV file of journal entries.

use access_state::PROBE_LEDGER;
use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::{FileBody, Input};
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::reference::check_reference;
use api::service::state::ApiState;
use api_types::journal_files::{EntryStatus, JournalFile, JournalFileEntry, JournalFilePosting};
use api_types::values::{Decimal, SignedDecimal};
use aws_lc_rs::digest::{Context, SHA256};
use gateway::{
    AccountQuery, EntryOutcome, Gateway, JournalEntry, PaymentText, Permission, Request, StatedPayment,
    action,
};
use history::Filter;
use ledger::{
    Account, AccountFlags, AccountId, Code, LedgerDescription, LedgerId, Posting, Side, SignedAmount,
};
use payments::accounting_files::{self, FileEntry, FilePosting};
use payments::{LocatedError, PaymentsError, format_minor};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

const FILE_BYTES_MAX: usize = 4 << 20;
/// A text that matches this many accounts is ambiguous, even if most of them are closed.
const CANDIDATES_MAX: u32 = 20;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadBooks, "previewJournalFile", "Check a CSV file of journal entries without booking it. You must be allowed to book them, and to read all books.")
            .with_targets(action::TRANSFERS).long_running()
            .rest(RestBinding::new("POST", "/v1/journal-files/preview").max_body_bytes(FILE_BYTES_MAX).parameters(&["Encoding"]).error_statuses(&[422]))
            .handler(preview),
        Operation::new(Writer, Permission::Post, "bookJournalFile", "Book the new entries of a CSV file, unless its preview refuses one. You must be allowed to read all books.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/journal-files").max_body_bytes(FILE_BYTES_MAX).parameters(&["JournalPreviewed", "Encoding"]).error_statuses(&[422]))
            .handler(book),
    ]
}

async fn preview(state: ApiState, call: Call, input: Input<FileBody>) -> RestResult<JournalFile> {
    let [encoding] = params::parse_query(input.uri.query(), &["encoding"])?;
    let encoding = crate::encoding::parse(encoding.as_deref())?;
    let (entries, file) = Box::pin(read(&state, &call, input, encoding)).await?;
    respond(
        file,
        state
            .gateway
            .writes
            .book_journal(call.auth_request(), &entries, true)
            .await?,
    )
}

async fn book(state: ApiState, call: Call, input: Input<FileBody>) -> RestResult<JournalFile> {
    let [previewed, encoding] = params::parse_query(input.uri.query(), &["previewed", "encoding"])?;
    let encoding = crate::encoding::parse(encoding.as_deref())?;
    let previewed = previewed.as_deref().map(str::to_owned);
    let (entries, file) = Box::pin(read(&state, &call, input, encoding)).await?;
    if previewed.is_some_and(|it| it != file.digest) {
        return Err(ApiError::invalid_parameter(
            "previewed",
            "the file or its accounts have changed; preview it again",
        ));
    }
    respond(
        file,
        state
            .gateway
            .writes
            .book_journal(call.auth_request(), &entries, false)
            .await?,
    )
}

fn respond(mut file: JournalFile, outcomes: Vec<EntryOutcome>) -> RestResult<JournalFile> {
    for (entry, outcome) in file.entries.iter_mut().zip(outcomes) {
        match outcome {
            EntryOutcome::Ready => {}
            EntryOutcome::Booked(id) => {
                (entry.status, entry.transaction_id) = (EntryStatus::Booked, Some(Decimal(id)))
            }
            EntryOutcome::AlreadyBooked(id) => {
                (entry.status, entry.transaction_id) = (EntryStatus::AlreadyBooked, Some(Decimal(id)))
            }
            EntryOutcome::Refused(reason) => {
                (entry.status, entry.reason) = (EntryStatus::Refused, Some(reason))
            }
        }
    }
    json_response(&file)
}

fn invalid(line: u64, column: &str, text: &str) -> ApiError {
    ApiError::from(&PaymentsError::Csv(LocatedError::new(line, column, text)))
}

/// The entries to book, and the same for the response.
async fn read(
    state: &ApiState,
    call: &Call,
    mut input: Input<FileBody>,
    encoding: Option<text_input::NamedEncoding>,
) -> Result<(Vec<JournalEntry>, JournalFile), ApiError> {
    let bytes = input.read_file(state, call).await?;
    let (gateway, request) = (&*state.gateway, call.auth_request());
    gateway.require_all_books(request)?;
    let parse = move || {
        let text = accounting_files::decode(&bytes, FILE_BYTES_MAX, encoding)
            .map_err(|error| ApiError::from(&error))?;
        accounting_files::read_journal(&text).map_err(|error| ApiError::from(&error))
    };
    let stated = state.plan_workers.run(call.deadline, parse).await?;
    let request = Request {
        action: &action::QUERY_ACCOUNTS,
        ..request
    };
    let mut resolver = Resolver {
        gateway,
        request,
        ledgers: gateway.reads.ledgers(request).await?.into_inner(),
        known: HashMap::new(),
    };
    let (mut entries, mut views, mut digest) = (Vec::new(), Vec::new(), Context::new(&SHA256));
    for entry in stated {
        let (entry, view) = resolver.entry(entry).await?;
        let amounts = Vec::from_iter(view.postings.iter().map(|it| (it.account_id, it.amount)));
        digest.update(
            serde_json::json!([view.number, view.accounting_date, amounts])
                .to_string()
                .as_bytes(),
        );
        entries.push(entry);
        views.push(view);
    }
    let digest = data_encoding::HEXLOWER.encode(digest.finish().as_ref());
    Ok((
        entries,
        JournalFile {
            entries: views,
            digest,
        },
    ))
}

/// Finds the accounts that a file names.
struct Resolver<'a> {
    gateway: &'a Gateway,
    request: Request<'a>,
    ledgers: Vec<LedgerDescription>,
    /// Each account with its name, by the text and currency of its rows.
    known: HashMap<(String, String), (Account, String)>,
}

impl Resolver<'_> {
    async fn entry(&mut self, entry: FileEntry) -> Result<(JournalEntry, JournalFileEntry), ApiError> {
        let line = entry.postings[0].line;
        check_reference(&entry.number).map_err(|detail| invalid(line, "entry", detail))?;
        let (mut postings, mut views) = (Vec::new(), Vec::new());
        let mut totals = BTreeMap::<LedgerId, [u128; 2]>::new();
        for row in &entry.postings {
            budget::pause().await;
            let (account, name) = self.account(row).await?;
            let LedgerDescription { currency, scale, .. } =
                self.description(account.ledger, row.line)?.clone();
            let is_credit = row.side == Side::Credit;
            let amount = row.amount.to_minor(scale).map_err(|_| {
                let text = format!(
                    "{} does not fit {currency}, which has {scale} decimals",
                    row.amount.to_text()
                );
                invalid(row.line, if is_credit { "credit" } else { "debit" }, &text)
            })?;
            let total = &mut totals.entry(account.ledger).or_default()[usize::from(is_credit)];
            *total = total.saturating_add(amount.0);
            postings.push(Posting {
                account: account.id,
                ledger: account.ledger,
                side: row.side,
                amount,
            });
            views.push(JournalFilePosting {
                account_id: Decimal(account.id.0),
                code: account.code.0.into(),
                name,
                currency,
                scale,
                amount: SignedDecimal(SignedAmount {
                    is_negative: is_credit,
                    magnitude: amount.0,
                }),
            });
        }
        if let Some((ledger, sums)) = totals
            .into_iter()
            .find(|(_, [debits, credits])| debits != credits)
        {
            let LedgerDescription { currency, scale, .. } = self.description(ledger, line)?;
            let [debits, credits] = sums.map(|it| format_minor(it, *scale));
            return Err(invalid(
                line,
                "entry",
                &format!(
                    "{:?} has debits of {debits} and credits of {credits} {currency}",
                    entry.number
                ),
            ));
        }
        let text = PaymentText {
            metadata: (!entry.description.is_empty())
                .then(|| serde_json::json!({ "remittance": entry.description }).to_string())
                .map(|json| Arc::new(StatedPayment::read(json))),
            reference: Some(entry.number.clone()),
            accounting_day: None,
        };
        let view = JournalFileEntry {
            number: entry.number.clone(),
            accounting_date: entry.date.to_string(),
            description: entry.description,
            status: EntryStatus::Ready,
            reason: None,
            transaction_id: None,
            postings: views,
        };
        Ok((
            JournalEntry {
                number: entry.number,
                date: entry.date,
                postings,
                text,
            },
            view,
        ))
    }

    /// Without a description, an amount's decimals would be a guess.
    fn description(&self, ledger: LedgerId, line: u64) -> Result<&LedgerDescription, ApiError> {
        let found = self
            .ledgers
            .iter()
            .find(|it| it.ledger == ledger && !(it.name.is_empty() && it.currency.is_empty()));
        found.ok_or_else(|| {
            invalid(
                line,
                "account",
                &format!(
                    "ledger {} has no description; see `shanraq ledger describe`",
                    ledger.0
                ),
            )
        })
    }

    async fn account(&mut self, row: &FilePosting) -> Result<(Account, String), ApiError> {
        let key = (row.account.clone(), row.currency.clone());
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }
        let ledgers = match row.currency.as_str() {
            "" => vec![LedgerId(0)],
            currency => self
                .ledgers
                .iter()
                .filter(|it| it.currency.eq_ignore_ascii_case(currency))
                .map(|it| it.ledger)
                .collect(),
        };
        if ledgers.is_empty() {
            return Err(invalid(
                row.line,
                "currency",
                &format!("no ledger holds {:?}", row.currency),
            ));
        }
        let mut found = BTreeMap::new();
        for ledger in ledgers {
            for it in self.candidates(&row.account, ledger).await? {
                let name = Some(it.label.name).filter(|name| !name.is_empty()).or(it.number);
                found.insert(it.view.account.id, (it.view.account, name.unwrap_or_default()));
            }
        }
        if (2..CANDIDATES_MAX as usize).contains(&found.len()) {
            let is_replaced = |it: &Account| {
                it.flags.contains(AccountFlags::CLOSED) && row.account.parse() == Ok(it.code.0)
            };
            found.retain(|_, (it, _)| !is_replaced(it) && it.ledger != PROBE_LEDGER);
        }
        let advice = match (found.pop_first(), found.is_empty()) {
            (Some((_, only)), true) => return Ok(self.known.entry(key).or_insert(only).clone()),
            (Some(_), false) => {
                "matches several accounts; add the currency, or give the account's number, its name or # and its id"
            }
            (None, _) => "is not the code, number, name or #id of an open account",
        };
        Err(invalid(
            row.line,
            "account",
            &format!("{:?} {advice}", row.account),
        ))
    }

    /// An id needs its `#`, so that a mistyped code never selects an account by id.
    async fn candidates(
        &self,
        text: &str,
        ledger: LedgerId,
    ) -> Result<Vec<gateway::LabeledAccount>, ApiError> {
        let query = AccountQuery {
            text: text.to_owned(),
            id: text
                .strip_prefix('#')
                .and_then(|id| params::parse_id("account", id).ok())
                .map(AccountId),
            is_exact: true,
            ledger: ledger.0,
            limit: CANDIDATES_MAX as usize,
        };
        let mut found = self
            .gateway
            .reads
            .search_accounts(self.request, query)
            .await?
            .accounts
            .into_inner()
            .items;
        if let Ok(code @ 1..) = text.parse::<u16>() {
            let filter = Filter {
                ledger,
                code: Code(code),
                limit: CANDIDATES_MAX,
                ..Filter::default()
            };
            let with_code = self.gateway.reads.query_accounts(self.request, filter).await?;
            found.extend(self.gateway.reads.with_labels(with_code)?.into_inner().items);
        }
        Ok(found)
    }
}
