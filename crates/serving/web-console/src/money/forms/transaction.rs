//! The form for a transaction with several postings.

use super::draft::WHOLE_FORM;
use super::{Change, Check, Draft, MoneyForm, Plan};
use crate::money::directory::ledger_name;
use crate::money::transfer::postings_table;
use crate::money::transfers::{own_facts, text_lines};
use crate::ui;
use crate::visitor::Visitor;
use api_types::accounts::Side;
use api_types::payments::PaymentFacts;
use api_types::transactions::{CreateTransaction, Posting};
use api_types::values::{Decimal, Id};
use maud::{Html, html};

const ROWS_MIN: usize = 3;
const ROWS_MAX: usize = 40;

fn row_count(draft: &Draft) -> usize {
    let rows = draft.get("rows").parse().unwrap_or(ROWS_MIN);
    rows.saturating_add(usize::from(draft.get("step") == "more"))
        .clamp(ROWS_MIN, ROWS_MAX)
}

fn field_names(row: usize) -> [String; 3] {
    ["account", "debit", "credit"].map(|name| format!("{name}{row}"))
}

/// The posting in one row. An empty row has none, and no error.
async fn posting(draft: &mut Draft, row: usize) -> Option<Posting> {
    let [account, debit, credit] = field_names(row);
    let (side, amount) = match [&account, &debit, &credit].map(|name| draft.get(name).is_empty()) {
        [true, true, true] => return None,
        [_, false, true] => (Side::Debit, debit),
        [_, true, false] => (Side::Credit, credit),
        _ => return draft.reject(&debit, t!(draft.v, "posting-error-side")),
    };
    let account = draft.account(&account, draft.get("ledger").parse().ok()).await?;
    let amount = Decimal(draft.amount(&amount, account.ledger)?);
    Some(Posting {
        account_id: account.id,
        ledger: account.ledger,
        side,
        amount,
    })
}

fn is_balanced(postings: &[Posting]) -> bool {
    let total = |ledger: u32, side: Side| {
        let mut matching = postings
            .iter()
            .filter(|posting| posting.ledger == ledger && posting.side == side);
        matching.try_fold(0_u128, |sum, posting| sum.checked_add(posting.amount.0))
    };
    let mut ledgers = postings.iter().map(|posting| posting.ledger);
    !postings.is_empty() && ledgers.all(|ledger| total(ledger, Side::Debit) == total(ledger, Side::Credit))
}

pub(super) fn date_field(draft: &Draft, hint: String) -> ui::Field {
    let field = draft.field("accounting_date", t!(draft.v, "financial-date"));
    field.kind("date").hint(hint)
}

/// The accounting date that was entered, if any.
pub(super) fn date_line(draft: &Draft) -> Html {
    html! { @if let Some(date) = draft.params.given("accounting_date") { p { (t!(draft.v, "financial-date")) ": " (date) } } }
}

pub(super) fn summary(draft: &Draft, postings: &[Posting], facts: &PaymentFacts) -> Html {
    html! {
        (postings_table(&draft.v, &draft.directory, postings))
        (text_lines(&draft.v, facts, &None))
        (date_line(draft))
        @if draft.params.given("closing_entry").is_some() { p { (t!(draft.v, "financial-closing-entry-yes")) } }
    }
}

/// A journal entry also accepts account codes, within an optional currency.
pub(super) struct Transaction<const IS_JOURNAL_ENTRY: bool>;

impl<const IS_JOURNAL_ENTRY: bool> MoneyForm for Transaction<IS_JOURNAL_ENTRY> {
    type Subject = ();

    const OPERATION: &'static str = "createTransaction";

    fn title(v: &Visitor) -> String {
        t!(
            v,
            if IS_JOURNAL_ENTRY {
                "financial-journal-entry"
            } else {
                "new-transaction"
            }
        )
    }

    fn prefill(draft: &mut Draft, _: &()) {
        draft.params.set("rows", ROWS_MIN.to_string());
    }

    fn fields(draft: &Draft, _: &()) -> Html {
        let (v, rows) = (&draft.v, row_count(draft));
        html! {
            @if IS_JOURNAL_ENTRY {
                p { (t!(v, "journal-hint")) }
                @let ledgers = draft.directory.ledgers.iter().map(|it| (it.ledger.to_string(), ledger_name(it)));
                (draft.field("ledger", t!(v, "financial-currency")).options([(String::new(), t!(v, "payments-any"))].into_iter().chain(ledgers)))
            } @else {
                p { (t!(v, "transaction-hint")) }
            }
            (ui::hidden("rows", &rows.to_string()))
            @for row in 1..=rows {
                @let [account, debit, credit] = field_names(row);
                fieldset.posting {
                    legend.visually-hidden { (t!(v, "posting-number", number = row)) }
                    (draft.account_field(&account, draft.field(&account, t!(v, "account"))))
                    (draft.field(&debit, t!(v, "debit")).amount())
                    (draft.field(&credit, t!(v, "credit")).amount())
                }
            }
            (draft.description_field())
            (draft.reference_field())
            (date_field(draft, t!(v, "financial-date-hint")))
            @if v.can("closePeriod") {
                @let kinds = [("", t!(v, "financial-closing-entry-no")), ("true", t!(v, "financial-closing-entry-yes"))];
                (draft.field("closing_entry", t!(v, "financial-closing-entry")).options(kinds))
            }
            (draft.code_field())
        }
    }

    async fn plan(draft: &mut Draft, _: &()) -> Option<Plan> {
        draft.accepts_codes = IS_JOURNAL_ENTRY;
        let mut postings = Vec::new();
        for row in 1..=row_count(draft) {
            postings.extend(posting(draft, row).await);
        }
        if draft.is_valid() && !is_balanced(&postings) {
            return draft.reject(WHOLE_FORM, t!(draft.v, "transaction-error-unbalanced"));
        }
        let (metadata, reference) = (draft.metadata(), draft.reference());
        let facts = own_facts(&metadata, reference.clone());
        let transaction = CreateTransaction {
            id: Some(Id(draft.id())),
            code: Some(draft.code()?),
            postings: postings.iter().map(Into::into).collect(),
            metadata,
            reference,
            accounting_date: draft.params.given("accounting_date").map(str::to_owned),
            closing_entry: draft.params.given("closing_entry").map(|_| true),
            ..CreateTransaction::default()
        };
        Some(Plan {
            summary: summary(draft, &postings, &facts),
            check: Check::Transaction(Box::new(transaction.clone())),
            requests: vec![Change::Transaction(transaction)],
            result: format!("transactions/{}", draft.get("id")),
            done: "booked",
        })
    }
}
