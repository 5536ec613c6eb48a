//! Renders ledger data as JSON. Batch results and rows with metadata have their own types here, which allocate
//! no names and pass metadata on verbatim. Clients read them with the owned types of `api_types`.

use crate::error::ApiError;
use crate::service::page::{self, Kind};
use crate::service::settings::SettingsStatus;
use api_types::accounts::{Balance, NetBalance, Side, Totals};
use api_types::ledgers::{Ledger, TrialBalance, TrialBalanceLine};
use api_types::payments::PaymentFacts;
use api_types::problems::ActiveProblem;
use api_types::transactions::{Posting, TransactionTotals, TransactionUpdate};
use api_types::transfers::TransferKind;
use api_types::values::{Decimal, SignedDecimal, Uint64};
use gateway::{Filtered, LabeledAccount, Page, ResultNotes, VisibleTransfer, VisibleTrialBalance};
use ledger::{AccountFlags, AccountReply, Balances, LedgerDescription, TransferReply};
use node::{BalanceAt, NodeStatus, Withheld, WriterLocation};
use schemars::JsonSchema;
use serde::ser::{Serialize, SerializeSeq, Serializer};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, HashMap};
use wire::flags;

pub fn decimal64(number: u64) -> Decimal {
    Decimal(u128::from(number))
}

fn normal_side(flags: AccountFlags) -> Side {
    match flags.normal_side() {
        ledger::Side::Debit => Side::Debit,
        ledger::Side::Credit => Side::Credit,
    }
}

pub(crate) fn net_balance(totals: &Balances, flags: AccountFlags) -> NetBalance {
    NetBalance {
        balance: SignedDecimal(totals.balance(flags.normal_side())),
        available: SignedDecimal(totals.available(flags.normal_side())),
    }
}

pub(crate) struct FlagNames<I>(pub I);

impl<I: Iterator<Item = &'static str> + Clone> Serialize for FlagNames<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut names = serializer.serialize_seq(None)?;
        for name in self.0.clone() {
            names.serialize_element(name)?;
        }
        names.end()
    }
}

fn totals(balances: &Balances) -> Totals {
    Totals {
        debits_pending: Decimal(balances.debits_pending.0),
        debits_posted: Decimal(balances.debits_posted.0),
        credits_pending: Decimal(balances.credits_pending.0),
        credits_posted: Decimal(balances.credits_posted.0),
    }
}

/// The results of a request's events.
#[derive(serde::Serialize)]
pub(crate) struct Results {
    pub results: Vec<EventResult>,
}

/// The result of one event.
#[derive(serde::Serialize)]
pub(crate) struct EventResult {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<Decimal>,
    result: &'static str,
    timestamp: Decimal,
    #[serde(skip_serializing_if = "Option::is_none")]
    debit_account: Option<Totals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    credit_account: Option<Totals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_by: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_field: Option<String>,
}

impl EventResult {
    pub(crate) fn with_refused_field(mut self, field: Option<String>) -> Self {
        self.refused_field = field;
        self
    }
}

/// `id` is given only if the client did not choose it.
pub(crate) fn account_result(reply: &AccountReply, id: Option<u128>) -> EventResult {
    EventResult {
        id: id.map(Decimal),
        result: reply.result.name(),
        timestamp: decimal64(reply.timestamp.0),
        debit_account: None,
        credit_account: None,
        reason: None,
        refused_by: None,
        refused_field: None,
    }
}

/// Like [`account_result`], for a transfer.
pub(crate) fn transfer_result(
    (reply, notes): (&TransferReply, ResultNotes),
    id: Option<u128>,
) -> EventResult {
    use ledger::CreateTransferResult::{Created, Exists};
    let is_applied = matches!(reply.result, Created | Exists);
    EventResult {
        id: id.map(Decimal),
        result: reply.result.name(),
        timestamp: decimal64(reply.timestamp.0),
        debit_account: (is_applied && !notes.hides_debit).then(|| totals(&reply.debit)),
        credit_account: (is_applied && !notes.hides_credit).then(|| totals(&reply.credit)),
        reason: reply.reason.map(|reason| reason.name()),
        refused_by: notes.refused_by.map(ledger::Control::name),
        refused_field: None,
    }
}

/// The result of a transaction.
#[derive(serde::Serialize)]
pub(crate) struct TransactionResult {
    pub result: &'static str,
    pub id: Decimal,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_state: Option<String>,
    pub transfers: Vec<EventResult>,
}

/// Stored metadata as raw JSON.
pub(crate) fn raw_metadata(json: Option<Vec<u8>>) -> Result<Option<Box<RawValue>>, ApiError> {
    let to_raw_json = |json| RawValue::from_string(String::from_utf8(json).ok()?).ok();
    json.map(|json| {
        to_raw_json(wire::metadata::repaired(json)).ok_or_else(|| {
            tracing::error!("stored metadata is not JSON");
            ApiError::Internal
        })
    })
    .transpose()
}

/// An account as JSON.
pub fn account(
    LabeledAccount {
        view,
        label,
        number,
        overdraft_limit,
    }: LabeledAccount,
) -> Result<impl Serialize, ApiError> {
    #[derive(serde::Serialize)]
    struct Account<F: Serialize> {
        id: Decimal,
        #[serde(flatten)]
        totals: Totals,
        #[serde(flatten)]
        net: NetBalance,
        #[serde(skip_serializing_if = "Option::is_none")]
        overdraft_limit: Option<Decimal>,
        #[serde(skip_serializing_if = "Option::is_none")]
        available_with_overdraft: Option<SignedDecimal>,
        normal_side: Side,
        #[serde(flatten)]
        label: gateway::AccountLabel,
        #[serde(skip_serializing_if = "Option::is_none")]
        account_number: Option<String>,
        user_data_128: Decimal,
        user_data_64: Decimal,
        user_data_32: u32,
        ledger: u32,
        code: u16,
        flags: F,
        timestamp: Decimal,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata: Option<Box<RawValue>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata_withheld: Option<&'static str>,
    }
    let account = &view.account;
    let overdraft_limit = Some(overdraft_limit).filter(|it| *it > 0);
    Ok(Account {
        id: Decimal(account.id.0),
        totals: totals(&account.balances),
        net: net_balance(&account.balances, account.flags),
        overdraft_limit: overdraft_limit.map(Decimal),
        available_with_overdraft: overdraft_limit
            .map(|it| SignedDecimal(account.balances.available_with_overdraft(ledger::Amount(it)))),
        normal_side: normal_side(account.flags),
        label,
        account_number: number,
        user_data_128: Decimal(account.user_data_128),
        user_data_64: decimal64(account.user_data_64),
        user_data_32: account.user_data_32,
        ledger: account.ledger.0,
        code: account.code.0,
        flags: FlagNames(flags::names_of(account.flags.bits(), flags::account_names())),
        timestamp: decimal64(account.timestamp.0),
        metadata: raw_metadata(view.metadata)?,
        metadata_withheld: view.withheld.map(Withheld::name),
    })
}

/// Takes the facts of its payment out of a row.
pub fn take_payment_facts(view: &mut VisibleTransfer) -> PaymentFacts {
    let facts = *view.facts.take().unwrap_or_default();
    PaymentFacts {
        transaction_id: view.transaction_id.map(Decimal),
        refund_of: facts.refund_of.map(|id| Decimal(id.0)),
        renewal_of: facts.renewal_of.map(|id| Decimal(id.0)),
        reference: view.reference.take().or(facts.inherited_reference),
        description: facts.description,
        details: facts.details,
        inherited_metadata: Some(facts.inherited_metadata).filter(|it| !it.is_empty()),
        incomplete: facts.is_incomplete,
        pooled: facts.is_pooled,
        closing_entry: view.dated().is_closing_entry(),
        accounting_date: view.accounting_date.map(|day| day.to_string()),
    }
}

/// A history row as JSON.
pub fn transfer(mut view: VisibleTransfer) -> Result<impl Serialize, ApiError> {
    #[derive(serde::Serialize)]
    struct Transfer<F: Serialize> {
        kind: TransferKind,
        id: Decimal,
        debit_account_id: Decimal,
        credit_account_id: Decimal,
        amount: Decimal,
        pending_id: Decimal,
        user_data_128: Decimal,
        user_data_64: Decimal,
        user_data_32: u32,
        timeout: u32,
        ledger: u32,
        code: u16,
        flags: F,
        timestamp: Decimal,
        #[serde(skip_serializing_if = "Option::is_none")]
        debit_account: Option<Totals>,
        #[serde(skip_serializing_if = "Option::is_none")]
        credit_account: Option<Totals>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata: Option<Box<RawValue>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata_withheld: Option<&'static str>,
        #[serde(flatten)]
        facts: PaymentFacts,
    }
    let facts = take_payment_facts(&mut view);
    let transfer = &view.transfer;
    Ok(Transfer {
        facts,
        kind: if view.is_expiry {
            TransferKind::Expiry
        } else {
            TransferKind::Transfer
        },
        id: Decimal(transfer.id.0),
        debit_account_id: Decimal(transfer.debit_account_id.0),
        credit_account_id: Decimal(transfer.credit_account_id.0),
        amount: Decimal(transfer.amount.0),
        pending_id: Decimal(transfer.pending_id.0),
        user_data_128: Decimal(transfer.user_data_128),
        user_data_64: decimal64(transfer.user_data_64),
        user_data_32: transfer.user_data_32,
        timeout: transfer.timeout,
        ledger: transfer.ledger.0,
        code: transfer.code.0,
        flags: FlagNames(flags::names_of(transfer.flags.bits(), flags::transfer_names())),
        timestamp: decimal64(transfer.timestamp.0),
        debit_account: view.debit_balances.as_ref().map(totals),
        credit_account: view.credit_balances.as_ref().map(totals),
        metadata: raw_metadata(view.metadata)?,
        metadata_withheld: view.withheld.map(Withheld::name),
    })
}

/// Sums the transfers' debits and credits by account and side, in order of first appearance.
///
/// A capture shows only its posts, an adjustment only its new holds, and a void what it released.
fn postings(legs: &[VisibleTransfer]) -> Result<Vec<Posting>, ApiError> {
    let mut posting_indexes = HashMap::new();
    let mut postings: Vec<Posting> = Vec::new();
    let rank = |leg: &VisibleTransfer| {
        let is_void = leg
            .transfer
            .flags
            .contains(ledger::TransferFlags::VOID_PENDING_TRANSFER);
        (
            is_void,
            leg.facts.as_ref().is_some_and(|it| it.renewal_of.is_some()),
        )
    };
    let shown = legs.iter().map(rank).min();
    for VisibleTransfer { transfer, .. } in legs.iter().filter(|it| Some(rank(it)) == shown) {
        let sides = [
            (Side::Debit, transfer.debit_account_id),
            (Side::Credit, transfer.credit_account_id),
        ];
        for (side, account) in sides {
            let index = *posting_indexes.entry((side, account)).or_insert_with(|| {
                postings.push(Posting {
                    account_id: Decimal(account.0),
                    ledger: transfer.ledger.0,
                    side,
                    amount: Decimal(0),
                });
                postings.len() - 1
            });
            let amount = &mut postings[index].amount.0;
            // Each side of a ledger fitted in 128 bits when the transaction was split.
            *amount = amount.checked_add(transfer.amount.0).ok_or(ApiError::Internal)?;
        }
    }
    Ok(postings)
}

fn transaction_totals(totals: BTreeMap<ledger::LedgerId, gateway::LedgerTotals>) -> Vec<TransactionTotals> {
    let views = totals.into_iter().map(|(ledger, sums)| TransactionTotals {
        ledger: ledger.0,
        held: Decimal(sums.held),
        captured: Decimal(sums.captured),
        refunded: Decimal(sums.refunded),
        refundable: Decimal(sums.captured - sums.refunded),
    });
    views.collect()
}

pub(crate) fn transaction_update(order: gateway::OrderUpdate) -> Result<TransactionUpdate, ApiError> {
    let first_leg = &order.legs[0];
    Ok(TransactionUpdate {
        id: Decimal(order.id),
        code: first_leg.transfer.code.0,
        state: order.summary.state.to_owned(),
        totals: transaction_totals(order.summary.totals),
        postings: postings(&order.legs)?,
        reference: first_leg.reference.clone(),
        metadata: raw_metadata(first_leg.metadata.clone())?
            .map(|it| api_types::values::Metadata(it.get().to_owned())),
    })
}

/// A transaction as JSON.
pub fn transaction(id: u128, details: Filtered<gateway::Payment>) -> Result<impl Serialize, ApiError> {
    #[derive(serde::Serialize)]
    struct Transaction<T> {
        id: Decimal,
        timestamp: Decimal,
        code: u16,
        user_data_128: Decimal,
        user_data_64: Decimal,
        user_data_32: u32,
        state: api_types::payments::PaymentState,
        totals: Vec<TransactionTotals>,
        postings: Vec<Posting>,
        transfers: Vec<T>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata: Option<Box<RawValue>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata_withheld: Option<&'static str>,
    }
    let gateway::PaymentSummary { state, totals } = details.summary();
    let totals = transaction_totals(totals);
    let mut legs = Vec::from_iter(details.into_inner().legs.into_iter().map(|it| it.transfer));
    let postings = postings(&legs)?;
    // The transaction's metadata is stored with its first transfer, and shown only once.
    let transaction_metadata = raw_metadata(legs[0].metadata.take())?;
    for facts in legs
        .iter_mut()
        .filter_map(|leg| leg.facts.as_mut())
        .filter(|_| transaction_metadata.is_some())
    {
        facts.inherited_metadata.clear();
    }
    let (first_leg, withheld) = (legs[0].transfer, legs[0].withheld.take());
    Ok(Transaction {
        id: Decimal(id),
        timestamp: decimal64(first_leg.timestamp.0),
        code: first_leg.code.0,
        user_data_128: Decimal(first_leg.user_data_128),
        user_data_64: decimal64(first_leg.user_data_64),
        user_data_32: first_leg.user_data_32,
        state,
        totals,
        postings,
        transfers: legs.into_iter().map(transfer).collect::<Result<_, _>>()?,
        metadata: transaction_metadata,
        metadata_withheld: withheld.map(Withheld::name),
    })
}

/// `{"accounts": […], "next_page": …}`
#[derive(serde::Serialize)]
pub struct AccountPage<A> {
    accounts: Vec<A>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_more: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

/// A page of accounts with its continuation token.
pub(crate) fn account_page(
    page: Filtered<Page<LabeledAccount>>,
) -> Result<AccountPage<impl Serialize>, ApiError> {
    let page = page.into_inner();
    let next_page = page.next.map(|after| page::format_token(Kind::Accounts, after));
    Ok(AccountPage {
        accounts: page.items.into_iter().map(account).collect::<Result<_, _>>()?,
        has_more: None,
        next_page,
    })
}

/// `{"transfers": […], "next_page": …}`
#[derive(serde::Serialize)]
pub struct TransferPage<T> {
    transfers: Vec<T>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scheduled: Vec<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

/// A page of transfers with its continuation token.
pub fn transfer_page(
    page: Filtered<Page<VisibleTransfer>>,
) -> Result<TransferPage<impl Serialize>, ApiError> {
    let page = page.into_inner();
    let next_page = page.next.map(|after| page::format_token(Kind::Transfers, after));
    Ok(TransferPage {
        transfers: page.items.into_iter().map(transfer).collect::<Result<_, _>>()?,
        scheduled: Vec::new(),
        next_page,
    })
}

pub fn balance(account_id: u128, balance_at: &Filtered<BalanceAt>) -> Balance {
    Balance {
        account_id: Decimal(account_id),
        timestamp: decimal64(balance_at.timestamp.0),
        totals: totals(&balance_at.balances),
        net: net_balance(&balance_at.balances, balance_at.flags),
        normal_side: normal_side(balance_at.flags),
    }
}

pub fn ledger(description: LedgerDescription) -> Ledger {
    Ledger {
        ledger: description.ledger.0,
        name: description.name,
        currency: description.currency,
        scale: description.scale,
    }
}

pub fn trial_balance(visible: Filtered<VisibleTrialBalance>) -> TrialBalance {
    let VisibleTrialBalance {
        trial_balance: trial,
        is_restricted,
    } = visible.into_inner();
    let line_view = |line_view: &node::TrialBalanceLine| TrialBalanceLine {
        code: line_view.code.0,
        accounts: decimal64(line_view.account_count),
        totals: totals(&line_view.balances),
    };
    TrialBalance {
        height: decimal64(trial.height.0),
        timestamp: decimal64(trial.timestamp.0),
        accounts: decimal64(trial.account_count),
        totals: totals(&trial.totals),
        by_code: trial.by_code.iter().map(line_view).collect(),
        ledger: ledger(trial.description),
        restricted: is_restricted,
    }
}

/// The node's readiness and progress.
#[derive(serde::Serialize, JsonSchema)]
#[schemars(rename = "Ready")]
pub struct Readiness {
    /// Whether the node accepts writes.
    ready: bool,
    /// The last block applied on this node.
    #[schemars(with = "Uint64")]
    height: Decimal,
    /// The last block in the history index.
    #[schemars(with = "Uint64")]
    indexed: Decimal,
    /// The writer's term.
    #[schemars(with = "Uint64")]
    epoch: Decimal,
}

impl From<&NodeStatus> for Readiness {
    fn from(status: &NodeStatus) -> Self {
        Self {
            ready: status.writable,
            height: decimal64(status.height.0),
            indexed: decimal64(status.indexed_height.0),
            epoch: decimal64(status.epoch),
        }
    }
}

/// The node's status.
#[derive(serde::Serialize, JsonSchema)]
#[schemars(rename = "NodeStatus")]
pub struct StatusView<'a> {
    /// This member's name; null outside a cluster.
    name: Option<&'a str>,
    /// The node's current role.
    #[schemars(extend("enum" = ["writer", "follower"]))]
    role: &'static str,
    /// The writer that this node knows of; null if there is none, or outside a cluster.
    writer: Option<&'a str>,
    /// The writer's term.
    #[schemars(with = "Uint64")]
    epoch: Decimal,
    /// The last block applied on this node.
    #[schemars(with = "Uint64")]
    height: Decimal,
    /// The last block in the history index.
    #[schemars(with = "Uint64")]
    indexed: Decimal,
    /// Why the node accepts no writes. Empty if it does.
    reason: String,
    /// The node's process id.
    #[schemars(with = "i64")]
    process_id: u32,
    /// The active rules version.
    #[schemars(skip_serializing_if = "an_earlier_release_omits_it")]
    rules_version: u32,
    /// The latest rules version that this binary supports.
    #[schemars(skip_serializing_if = "an_earlier_release_omits_it")]
    rules_known: u32,
    /// The live settings that the node applies, or null if it uses none.
    settings: Option<AppliedSettings>,
    /// The node's active problems.
    #[schemars(skip_serializing_if = "an_earlier_release_omits_it")]
    problems: Vec<ActiveProblem>,
    /// The node's memory budget.
    #[schemars(skip_serializing_if = "an_earlier_release_omits_it")]
    memory: MemoryView,
}

/// The node's memory budget.
#[derive(serde::Serialize, JsonSchema)]
#[schemars(inline)]
struct MemoryView {
    /// The memory that the process may use.
    #[schemars(with = "Uint64")]
    limit_bytes: Decimal,
    /// The size of all live allocations.
    #[schemars(with = "Uint64")]
    allocated_bytes: Decimal,
    /// What requests have reserved.
    #[schemars(with = "Uint64")]
    reserved_bytes: Decimal,
    /// How full the memory for accounts, holds and scheduled transfers is. At 100, new ones are refused.
    #[schemars(with = "u32")]
    state_percent: u64,
}

impl From<&budget::Budget> for MemoryView {
    fn from(budget: &budget::Budget) -> Self {
        Self {
            limit_bytes: decimal64(budget.shares.limit),
            allocated_bytes: decimal64(budget::heap::total_bytes()),
            reserved_bytes: decimal64(budget.pools().map(budget::Pool::used_bytes).sum()),
            state_percent: budget.state_percent(),
        }
    }
}

/// The live settings that the node applies, or null if it uses none.
#[derive(serde::Serialize, JsonSchema)]
#[schemars(inline)]
struct AppliedSettings {
    /// The version of the settings in etcd, or null if there is none.
    #[schemars(with = "Option<Uint64>")]
    version: Option<Decimal>,
    /// The source of the settings.
    #[schemars(extend("enum" = ["etcd", "copy", "file"]))]
    origin: &'static str,
    /// Why newer settings were not applied, or null if there is no problem.
    problem: Option<String>,
}

impl From<SettingsStatus> for AppliedSettings {
    fn from(settings: SettingsStatus) -> Self {
        Self {
            version: settings.version.map(decimal64),
            origin: settings.origin,
            problem: settings.problem,
        }
    }
}

impl<'a> StatusView<'a> {
    pub fn new(
        status: &NodeStatus,
        name: Option<&'a str>,
        writer: &'a WriterLocation,
        settings: Option<SettingsStatus>,
        problems: Vec<node::problems::Problem>,
    ) -> Self {
        let (role, writer) = match writer {
            WriterLocation::Local => ("writer", name),
            WriterLocation::Remote(writer) => ("follower", Some(writer.name.as_str())),
            WriterLocation::NoWriter => ("follower", None),
        };
        Self {
            name,
            role,
            writer,
            epoch: decimal64(status.epoch),
            height: decimal64(status.height.0),
            indexed: decimal64(status.indexed_height.0),
            reason: status.unwritable_reason.clone(),
            process_id: std::process::id(),
            memory: budget::Budget::of_process().into(),
            rules_version: status.rules_version,
            rules_known: ledger::RULES_VERSION,
            settings: settings.map(AppliedSettings::from),
            problems: problems
                .into_iter()
                .map(|it| ActiveProblem {
                    code: it.kind.code.to_owned(),
                    title: it.kind.title.to_owned(),
                    remedy: it.kind.remedy.to_owned(),
                    cause: it.cause,
                })
                .collect(),
        }
    }
}
