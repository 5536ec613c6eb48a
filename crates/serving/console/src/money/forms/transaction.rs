//! The forms for a transaction with several postings, and for its reversal.

use super::draft::WHOLE_FORM;
use super::follow_up::suggest_prefixed;
use super::{Check, Draft, MoneyForm, Plan};
use crate::json::Json as _;
use crate::money::transfer::postings_table;
use crate::money::transfers::description;
use crate::ui;
use crate::visitor::Visitor;
use axum::http::Method;
use maud::{Markup, html};
use serde_json::{Value, json};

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
async fn posting(draft: &mut Draft, row: usize) -> Option<Value> {
    let [account, debit, credit] = field_names(row);
    let (side, amount) = match [&account, &debit, &credit].map(|name| draft.get(name).is_empty()) {
        [true, true, true] => return None,
        [_, false, true] => ("debit", debit),
        [_, true, false] => ("credit", credit),
        _ => return draft.reject(&debit, t!(draft.v, "posting-error-side")),
    };
    let account = draft.account(&account, None).await?;
    let amount = draft.amount(&amount, &account)?.to_string();
    Some(json!({ "account_id": account["id"], "ledger": account["ledger"], "side": side, "amount": amount }))
}

fn is_balanced(postings: &[Value]) -> bool {
    let total = |ledger: &Value, side: &str| {
        let mut matching = postings
            .iter()
            .filter(|posting| posting["ledger"] == *ledger && posting["side"] == side);
        matching.try_fold(0_u128, |sum, posting| sum.checked_add(posting.number("amount")))
    };
    let mut ledgers = postings.iter().map(|posting| &posting["ledger"]);
    !postings.is_empty() && ledgers.all(|ledger| total(ledger, "debit") == total(ledger, "credit"))
}

fn summary(draft: &Draft, transaction: &Value) -> Markup {
    html! {
        (postings_table(&draft.v, &draft.directory, transaction.list("postings")))
        p { (description(&draft.v, transaction)) }
    }
}

pub(super) struct Transaction;

impl MoneyForm for Transaction {
    const OPERATION: &'static str = "createTransaction";

    fn title(v: &Visitor) -> String {
        t!(v, "new-transaction")
    }

    fn prefill(draft: &mut Draft) {
        draft.params.set("rows", ROWS_MIN.to_string());
    }

    fn fields(draft: &Draft) -> Markup {
        let (v, rows) = (&draft.v, row_count(draft));
        html! {
            p { (t!(v, "transaction-hint")) }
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
            (draft.code_field())
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let mut postings = Vec::new();
        for row in 1..=row_count(draft) {
            postings.extend(posting(draft, row).await);
        }
        if draft.is_valid() && !is_balanced(&postings) {
            return draft.reject(WHOLE_FORM, t!(draft.v, "transaction-error-unbalanced"));
        }
        let metadata = draft.metadata();
        let mut transaction = json!({ "code": draft.code()?, "id": draft.get("id"), "postings": postings });
        if !metadata.is_null() {
            transaction["metadata"] = metadata;
        }
        Some(Plan {
            summary: summary(draft, &transaction),
            check: Check::Transaction(transaction.clone()),
            requests: vec![(Method::POST, "/v1/transactions".to_owned(), transaction)],
            result: format!("transactions/{}", draft.get("id")),
            done: "booked",
        })
    }
}

pub(super) struct Reversal;

/// The postings that would refund what remains of each of the subject's transfers.
async fn opposite_postings(draft: &mut Draft) -> Option<Vec<Value>> {
    let mut postings = Vec::new();
    let ids: Vec<u128> = draft
        .subject
        .list("transfers")
        .iter()
        .map(|leg| leg.number("id"))
        .collect();
    for id in ids.into_iter().rev() {
        let leg = match draft.v.get(&format!("/v1/transfers/{id}")).await {
            Ok(leg) => leg,
            Err(problem) => return draft.reject(WHOLE_FORM, problem.message(draft.v.language)),
        };
        let remaining = leg["refunds"].number("refundable");
        if remaining > 0 {
            for (side, account) in [("debit", "credit_account_id"), ("credit", "debit_account_id")] {
                postings.push(json!({
                    "account_id": leg[account], "ledger": leg["ledger"], "side": side, "amount": remaining.to_string(),
                }));
            }
        }
    }
    Some(merge(postings))
}

/// Adds up the postings to the same side of the same account.
fn merge(postings: Vec<Value>) -> Vec<Value> {
    let mut merged: Vec<Value> = Vec::new();
    for posting in postings {
        let is_same = |other: &&mut Value| {
            ["account_id", "side"]
                .iter()
                .all(|field| other[field] == posting[field])
        };
        match merged.iter_mut().find(is_same) {
            Some(other) => {
                other["amount"] = other
                    .number("amount")
                    .saturating_add(posting.number("amount"))
                    .to_string()
                    .into()
            }
            None => merged.push(posting),
        }
    }
    merged
}

impl MoneyForm for Reversal {
    const OPERATION: &'static str = "reverseTransaction";
    const SUBJECT: Option<&'static str> = Some("transactions");

    fn title(v: &Visitor) -> String {
        t!(v, "reversal")
    }

    fn prefill(draft: &mut Draft) {
        suggest_prefixed(draft, &t!(draft.v, "reversal"));
    }

    fn fields(draft: &Draft) -> Markup {
        html! {
            p { (t!(draft.v, "reversal-hint")) }
            (summary(draft, &draft.subject))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let (postings, metadata) = (opposite_postings(draft).await?, draft.metadata());
        // Without postings, this is a repeat or will be refused. Otherwise the amounts must be the previewed ones.
        if !postings.is_empty() {
            let amounts: Vec<_> = postings.iter().map(|posting| posting.text("amount")).collect();
            draft.preview_again_if_changed(amounts.join(" "));
        }
        let opposite = json!({ "code": draft.subject["code"], "postings": postings, "metadata": metadata });
        let path = format!("/v1/transactions/{}/reversal", draft.subject.text("id"));
        Some(Plan {
            summary: summary(draft, &opposite),
            check: match postings.is_empty() {
                true => Check::Refused("exceeds_refundable_amount"),
                false => Check::Transaction(opposite),
            },
            requests: vec![(
                Method::POST,
                path,
                json!({ "id": draft.get("id"), "metadata": metadata }),
            )],
            result: format!("transactions/{}", draft.get("id")),
            done: "booked",
        })
    }
}
