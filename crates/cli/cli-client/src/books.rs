//! The ledger operations that exist only in the REST API: labels, search, holds, previews and refunds.

use crate::admin_client::AdminClient;
use crate::amount::AmountArg;
use crate::grpc::RemoteArgs;
use crate::response::Response;
use anyhow::{Context, Result};
use api_types::accounts::{
    AccountDescription, AccountPage, AccountsDescribed, BalanceSeries, DescribeAccount, DescribeAccounts,
    SearchAccounts, StoredAccount,
};
use api_types::ledgers::{Ledger, LedgerList};
use api_types::payments::{PaymentDetails, PaymentPage, QueryPayments};
use api_types::queries::Lookup;
use api_types::transfers::{
    Booking, CreateRefund, CreateReversal, CreateTransfers, NewTransfer, Preview, StoredTransfer,
    TransferPage, TransferResult, TransferResults,
};
use api_types::values::{AccountName, Alias, Decimal, Id, List, Metadata, MinorUnits};
use ledger::{Transfer, TransferFlags};
use payments::InitialLabel;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{HashMap, HashSet};
use wire::flags;
use wire::v1::LedgerDescription;

/// The most accounts that one request may label.
const LABELS_PER_REQUEST_MAX: usize = 1_000;

/// A client for these operations. Results that are only printed are the node's JSON objects, with the currency and
/// scale of their ledger.
pub struct BooksClient {
    pub(crate) client: AdminClient,
}

/// What to refund.
#[derive(Clone, Debug)]
pub enum Refund {
    /// Part of the transfer with this id.
    Part(u128, AmountArg),
    /// What remains of the transfer with this id.
    Transfer(u128),
    /// What remains of the transaction with this id.
    Transaction(u128),
    /// What remains of all legs of the transaction that contains the transfer with this id.
    AllLegs(u128),
}

/// Why the ledger refused a refund.
#[derive(Debug, Serialize)]
pub struct RefundRefusal {
    pub result: String,
    pub detail: String,
    pub new_id_required: bool,
}

impl RefundRefusal {
    /// `None` unless the error says that the ledger refused the refund, or does not have the transfer.
    fn from_error(error: &anyhow::Error) -> Option<Self> {
        #[derive(Deserialize)]
        struct Problem {
            code: String,
            detail: String,
            result: Option<String>,
            new_id_required: Option<bool>,
        }
        let problem = Problem::deserialize(AdminClient::problem(error)?).ok()?;
        let not_found = (problem.code == "API-0016").then(|| "not_found".to_owned());
        Some(Self {
            result: problem.result.or(not_found)?,
            detail: problem.detail,
            new_id_required: problem.new_id_required == Some(true),
        })
    }
}

/// The ledgers that have a currency, as far as the caller may read them.
#[derive(Default)]
pub struct Currencies(HashMap<u32, Ledger>);

impl Currencies {
    pub fn get(&self, ledger: u32) -> Option<&Ledger> {
        self.0.get(&ledger)
    }

    /// Copies an object, and adds its ledger's `currency` and `scale` if they are known.
    pub fn annotate(&self, object: &Value, ledger: u32) -> Value {
        let mut object = object.clone();
        if let Some(ledger) = self.get(ledger) {
            object["currency"] = ledger.currency.as_str().into();
            object["scale"] = ledger.scale.into();
        }
        object
    }
}

impl BooksClient {
    /// Creates an authenticated client. Does not connect yet.
    pub fn new(remote: &RemoteArgs) -> Result<Self> {
        AdminClient::new(remote).map(|client| Self { client })
    }

    /// Empty if the node does not list the ledgers, which a caller may lack the permission for.
    pub fn currencies(&self) -> Result<Currencies> {
        let Ok(list) = self.client.get("/v1/ledgers") else {
            return Ok(Currencies::default());
        };
        let ledgers = Response::<LedgerList>::decode(list)?.body.ledgers;
        let described = ledgers.into_iter().filter(|it| !it.currency.is_empty());
        Ok(Currencies(described.map(|it| (it.ledger, it)).collect()))
    }

    /// Replaces an account's name, its aliases or both, and keeps the other. Returns the new label.
    pub fn describe_account(
        &self,
        id: u128,
        name: Option<String>,
        aliases: Option<Vec<String>>,
    ) -> Result<DescribeAccount> {
        let path = format!("/v1/accounts/{id}");
        let (name, aliases) = match (name, aliases) {
            (Some(name), Some(aliases)) => (name, aliases),
            (name, aliases) => {
                let stored: StoredAccount = self.client.get_as(&path)?.body;
                (
                    name.or(stored.name).unwrap_or_default(),
                    aliases.unwrap_or(stored.aliases),
                )
            }
        };
        let label = DescribeAccount {
            name: Some(AccountName(name)),
            aliases: Some(List(aliases.into_iter().map(Alias).collect())),
        };
        self.client
            .put_as::<AccountsDescribed>(&format!("{path}/label"), &label)?;
        Ok(label)
    }

    /// Labels those of the accounts that exist and have neither a name nor an alias, so that later edits are
    /// kept.
    pub fn set_initial_labels(&self, labels: &[InitialLabel]) -> Result<()> {
        for labels in labels.chunks(LABELS_PER_REQUEST_MAX) {
            let ids = labels.iter().map(|label| Id(label.account.0)).collect();
            let stored: AccountPage = self.client.query_as("/v1/accounts/lookup", &Lookup { ids })?.body;
            let unlabeled: HashSet<u128> = stored
                .accounts
                .iter()
                .filter(|it| it.name.as_deref().is_none_or(str::is_empty) && it.aliases.is_empty())
                .map(|account| account.id.0)
                .collect();
            let accounts: Vec<_> = labels
                .iter()
                .filter(|label| unlabeled.contains(&label.account.0))
                .map(|label| AccountDescription {
                    id: Id(label.account.0),
                    name: Some(AccountName(label.name.clone())),
                    aliases: Some(List(label.alias.iter().cloned().map(Alias).collect())),
                })
                .collect();
            if !accounts.is_empty() {
                self.client
                    .post_as::<AccountsDescribed>("/v1/accounts/labels", &DescribeAccounts { accounts })?;
            }
        }
        Ok(())
    }

    /// The best matches.
    pub fn search(&self, query: &str, ledger: Option<u32>, limit: u32) -> Result<Response<AccountPage>> {
        let body = SearchAccounts {
            query: query.into(),
            ledger,
            limit: Some(limit),
            exact: None,
        };
        self.client.query_as("/v1/accounts/search", &body)
    }

    /// All open holds of an account, newest first.
    pub fn holds(&self, id: u128) -> Result<Vec<Value>> {
        let path = format!("/v1/accounts/{id}/holds?limit=1000");
        let page = self.client.get_all::<TransferPage>(&path)?;
        let currencies = self.currencies()?;
        let holds = page.json_items().iter().zip(&page.transfers);
        Ok(holds
            .map(|(json, hold)| currencies.annotate(json, hold.ledger))
            .collect())
    }

    /// An account's balance at evenly spaced times. `period` is in nanoseconds since 1970.
    pub fn balance_series(&self, id: u128, period: [Option<u64>; 2], points: u32) -> Result<Vec<Value>> {
        let bounds = ["from", "to"].into_iter().zip(period);
        let bounds: String = bounds
            .filter_map(|(name, at)| Some(format!("&{name}={}", at?)))
            .collect();
        let path = format!("/v1/accounts/{id}/balances?points={points}{bounds}");
        let mut points = self.client.get_as::<BalanceSeries>(&path)?.json_items().to_vec();
        // The balances are shown even if the account is not readable.
        let ledger = match self.client.get(&format!("/v1/accounts/{id}")) {
            Ok(account) => Some(Response::<StoredAccount>::decode(account)?.ledger),
            Err(_) => None,
        };
        let currencies = self.currencies()?;
        for point in &mut points {
            point["ledger"] = ledger.into();
            if let Some(ledger) = ledger {
                *point = currencies.annotate(point, ledger);
            }
        }
        Ok(points)
    }

    /// One transfer, with the ids of its transaction's legs.
    pub fn transfer(&self, id: u128) -> Result<Response<StoredTransfer>> {
        self.client.get_as(&format!("/v1/transfers/{id}"))
    }

    /// A transfer with its refunds, or with what became of the hold.
    pub fn transfer_details(&self, id: u128) -> Result<Value> {
        let transfer = self.transfer(id)?;
        Ok(self.currencies()?.annotate(&transfer.json, transfer.ledger))
    }

    /// The transfers of all payments with a reference, newest payment first. Each has its `payment_state`.
    pub fn find_transfers(&self, reference: &str) -> Result<Vec<Value>> {
        let mut query = QueryPayments {
            reference: Some(reference.to_owned()),
            limit: Some(100),
            ..QueryPayments::default()
        };
        let currencies = self.currencies()?;
        let (mut found, mut seen) = (Vec::new(), HashSet::new());
        loop {
            let page: PaymentPage<Value> = self.client.query_as("/v1/payments/query", &query)?.body;
            for payment in page.payments {
                for json in payment.legs.into_iter().chain(payment.follow_ups) {
                    let transfer = Response::<StoredTransfer>::decode(json)?;
                    // A payment can appear on several pages, and an expiry has no id of its own.
                    if seen.insert((transfer.id, transfer.pending_id)) {
                        let mut value = currencies.annotate(&transfer.json, transfer.ledger);
                        value["payment_state"] = payment.state.name().into();
                        found.push(value);
                    }
                }
            }
            query.page = page.next_page;
            if query.page.is_none() {
                return Ok(found);
            }
        }
    }

    /// What the ledger would answer to a transfer. `text` has its details, its reference, its date and its metadata.
    pub fn preview(&self, transfer: &Transfer, text: NewTransfer) -> Result<Response<Preview>> {
        self.client
            .query_as("/v1/transfers/preview", &Self::new_transfer(transfer, text))
    }

    /// Creates a transfer. Unlike gRPC, this takes an accounting date. `text` is as for [`Self::preview`].
    pub fn create(&self, transfer: &Transfer, text: NewTransfer) -> Result<TransferResult> {
        let body = CreateTransfers {
            transfers: vec![Self::new_transfer(transfer, text)],
        };
        let response: Response<TransferResults> = self.client.post_as("/v1/transfers", &body)?;
        response
            .results
            .first()
            .cloned()
            .context("the node returned no result")
    }

    fn new_transfer(transfer: &Transfer, text: NewTransfer) -> NewTransfer {
        let is_scheduled = transfer.flags.contains(TransferFlags::SCHEDULED);
        let flags = flags::names_of(transfer.flags.bits(), flags::transfer_names());
        NewTransfer {
            id: Some(Id(transfer.id.0)),
            debit_account_id: Some(Id(transfer.debit_account_id.0)),
            credit_account_id: Some(Id(transfer.credit_account_id.0)),
            amount: MinorUnits(transfer.amount.0),
            pending_id: Some(Id(transfer.pending_id.0)),
            timeout: Some(transfer.timeout),
            ledger: Some(transfer.ledger.0),
            code: Some(transfer.code.0),
            flags: flags.map(String::from).collect(),
            not_before: is_scheduled.then_some(Decimal(transfer.timestamp.0.into())),
            ..text
        }
    }

    /// What the ledger would answer to a transaction, given in its REST form. The node validates it.
    pub fn preview_transaction(&self, transaction: &Value) -> Result<Response<Preview>> {
        self.client.query_as("/v1/transactions/preview", transaction)
    }

    /// Books a refund with the id `id`. `prefers_transfer` chooses the transfer if a capture has the original's id too.
    pub fn refund(
        &self,
        id: u128,
        refund: Refund,
        prefers_transfer: bool,
        details: PaymentDetails,
        metadata_json: Option<&str>,
    ) -> Result<Result<Response<Booking>, RefundRefusal>> {
        let id = Some(Id(id));
        let metadata = metadata_json.map(|json| Metadata(json.to_owned()));
        let query = if prefers_transfer { "?kind=transfer" } else { "" };
        let booking = match refund {
            Refund::Part(original, amount) => {
                let amount = MinorUnits(self.minor_units(original, amount)?);
                let path = format!("/v1/transfers/{original}/refunds{query}");
                self.client.post_as(
                    &path,
                    &CreateRefund {
                        id,
                        amount,
                        metadata,
                        details,
                    },
                )
            }
            Refund::Transfer(original) | Refund::AllLegs(original) => self.client.post_as(
                &format!("/v1/transfers/{original}/reversal{query}"),
                &CreateReversal {
                    accounting_date: None,
                    id,
                    whole_transaction: matches!(refund, Refund::AllLegs(_)).then_some(true),
                    metadata,
                    details,
                },
            ),
            Refund::Transaction(original) => self.client.post_as(
                &format!("/v1/transactions/{original}/reversal"),
                &CreateReversal {
                    accounting_date: None,
                    id,
                    whole_transaction: None,
                    metadata,
                    details,
                },
            ),
        };
        match booking {
            Ok(booking) => Ok(Ok(booking)),
            Err(error) => RefundRefusal::from_error(&error).map(Err).ok_or(error),
        }
    }

    /// Converts an amount with the scale of the transfer's ledger.
    fn minor_units(&self, transfer: u128, amount: AmountArg) -> Result<u128> {
        if let AmountArg::Minor(minor) = amount {
            return Ok(minor);
        }
        let ledger = self.transfer(transfer)?.ledger;
        let description = self.currencies()?.get(ledger).map(|it| LedgerDescription {
            currency: it.currency.clone(),
            scale: it.scale.into(),
            ..LedgerDescription::default()
        });
        amount.to_minor(ledger, description.as_ref()).context("--amount")
    }
}
