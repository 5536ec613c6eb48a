//! The forms for a transaction with several postings, and for its reversal.

use super::draft::WHOLE_FORM;
use super::follow_up::suggest_prefixed;
use super::{Change, Check, Draft, MoneyForm, Plan};
use crate::money::transfer::postings_table;
use crate::money::transfers::description;
use crate::ui;
use crate::visitor::Visitor;
use api_types::accounts::Side;
use api_types::transactions::{CreateTransaction, Posting, StoredTransaction};
use api_types::transfers::{CreateReversal, StoredTransfer};
use api_types::values::{Decimal, Id, Metadata};
use maud::{Markup, html};
use serde_json::Value;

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
    let account = draft.account(&account, None).await?;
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

fn summary(
    draft: &Draft,
    postings: &[Posting],
    metadata: &Option<Value>,
    withheld: &Option<String>,
) -> Markup {
    html! {
        (postings_table(&draft.v, &draft.directory, postings))
        p { (description(&draft.v, metadata, withheld)) }
    }
}

pub(super) struct Transaction;

impl MoneyForm for Transaction {
    type Subject = ();

    const OPERATION: &'static str = "createTransaction";

    fn title(v: &Visitor) -> String {
        t!(v, "new-transaction")
    }

    fn prefill(draft: &mut Draft, _: &()) {
        draft.params.set("rows", ROWS_MIN.to_string());
    }

    fn fields(draft: &Draft, _: &()) -> Markup {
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

    async fn plan(draft: &mut Draft, _: &()) -> Option<Plan> {
        let mut postings = Vec::new();
        for row in 1..=row_count(draft) {
            postings.extend(posting(draft, row).await);
        }
        if draft.is_valid() && !is_balanced(&postings) {
            return draft.reject(WHOLE_FORM, t!(draft.v, "transaction-error-unbalanced"));
        }
        let metadata = draft.metadata();
        let transaction = CreateTransaction {
            id: Some(Id(draft.id())),
            code: draft.code()?,
            postings,
            metadata,
            ..CreateTransaction::default()
        };
        Some(Plan {
            summary: summary(draft, &transaction.postings, &transaction.metadata, &None),
            check: Check::Transaction(transaction.clone()),
            requests: vec![Change::Transaction(transaction)],
            result: format!("transactions/{}", draft.get("id")),
            done: "booked",
        })
    }
}

pub(super) struct Reversal;

/// The postings that would refund what remains of each of the subject's transfers.
async fn opposite_postings(draft: &mut Draft, original: &StoredTransaction) -> Option<Vec<Posting>> {
    let mut postings = Vec::new();
    for StoredTransfer { id, .. } in original.transfers.iter().rev() {
        let leg: StoredTransfer = match draft.v.get_as(&format!("/v1/transfers/{id}")).await {
            Ok(leg) => leg,
            Err(problem) => return draft.reject(WHOLE_FORM, problem.message(draft.v.language)),
        };
        if let Some(refunds) = leg.refunds.filter(|it| it.refundable.0 > 0) {
            for (side, account_id) in [
                (Side::Debit, leg.credit_account_id),
                (Side::Credit, leg.debit_account_id),
            ] {
                postings.push(Posting {
                    account_id,
                    ledger: leg.ledger,
                    side,
                    amount: refunds.refundable,
                });
            }
        }
    }
    Some(merge(postings))
}

/// Adds up the postings to the same side of the same account.
fn merge(postings: Vec<Posting>) -> Vec<Posting> {
    let mut merged: Vec<Posting> = Vec::new();
    for posting in postings {
        let is_same =
            |other: &&mut Posting| other.account_id == posting.account_id && other.side == posting.side;
        match merged.iter_mut().find(is_same) {
            Some(other) => other.amount.0 = other.amount.0.saturating_add(posting.amount.0),
            None => merged.push(posting),
        }
    }
    merged
}

impl MoneyForm for Reversal {
    type Subject = StoredTransaction;

    const OPERATION: &'static str = "reverseTransaction";

    fn title(v: &Visitor) -> String {
        t!(v, "reversal")
    }

    fn prefill(draft: &mut Draft, original: &StoredTransaction) {
        suggest_prefixed(draft, &t!(draft.v, "reversal"), &original.metadata);
    }

    fn fields(draft: &Draft, original: &StoredTransaction) -> Markup {
        html! {
            p { (t!(draft.v, "reversal-hint")) }
            (summary(draft, &original.postings, &original.metadata, &original.metadata_withheld))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft, original: &StoredTransaction) -> Option<Plan> {
        let (postings, metadata) = (opposite_postings(draft, original).await?, draft.metadata());
        // Without postings, this is a repeat or will be refused. Otherwise the amounts must be the previewed ones.
        if !postings.is_empty() {
            let amounts: Vec<_> = postings
                .iter()
                .map(|posting| posting.amount.to_string())
                .collect();
            draft.preview_again_if_changed(amounts.join(" "));
        }
        let reversal = CreateReversal {
            id: Id(draft.id()),
            whole_transaction: None,
            metadata: metadata.as_ref().map(|json| Metadata(json.to_string())),
        };
        Some(Plan {
            summary: summary(draft, &postings, &metadata, &None),
            check: match postings.is_empty() {
                true => Check::Refused("exceeds_refundable_amount"),
                false => Check::Transaction(CreateTransaction {
                    code: original.code,
                    postings,
                    metadata,
                    ..CreateTransaction::default()
                }),
            },
            requests: vec![Change::ReverseTransaction(original.id.0, reversal)],
            result: format!("transactions/{}", draft.get("id")),
            done: "booked",
        })
    }
}
