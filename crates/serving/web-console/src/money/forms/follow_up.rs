//! The forms that act on an earlier transfer: capture, void, refund, reversal and cancellation.
//!
//! No form copies the earlier description. It is inherited when read, so that policies and erasure still apply to it.

use super::draft::WHOLE_FORM;
use super::payment::{new_transfer, put_transfer, summary};
use super::subject::Scheduled;
use super::transaction::{date_field, date_line};
use super::whole_transaction::{reversal_date_field, reversal_fields, reversal_plan};
use super::{Change, Check, Draft, MoneyForm, Plan};
use crate::money::chain::{TransferInChain, refundable};
use crate::money::transfer::party_facts;
use crate::money::transfers::{Payment, own_facts};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::payments::PaymentFacts;
use api_types::queries::Lookup;
use api_types::transfers::{CreateRefund, CreateReversal, HoldState, NewTransfer, StoredTransfer};
use api_types::values::{Decimal, Id, Metadata, MinorUnits};
use maud::{Html, html};
use serde_json::Value;

/// The transfer that the form acts on, with the amount that is still at stake.
fn subject_facts(draft: &Draft, subject: &StoredTransfer, label: String, amount: u128) -> Html {
    let mut facts = party_facts(&draft.v, &draft.directory, &subject.into());
    facts.push((label, draft.directory.money(&draft.v, subject.ledger, amount)));
    ui::facts(&facts)
}

/// Warns that the form leaves the other legs of the subject's transaction as they are.
fn one_leg_notice(draft: &Draft, subject: &StoredTransfer) -> Html {
    let is_leg =
        !subject.leg_ids.is_empty() || subject.facts.transaction_id.is_some() || subject.has_flag("linked");
    html! { @if is_leg { (ui::notice(Tone::Warn, t!(draft.v, "transaction-one-leg"))) } }
}

/// The facts of the subject, with the description that was entered, if any.
fn follow_up_facts(subject: &StoredTransfer, metadata: &Option<Value>) -> PaymentFacts {
    let mut facts = subject.facts.clone();
    facts.description = own_facts(metadata, None).description.or(facts.description);
    facts
}

fn amount_field(draft: &Draft, hint: String) -> ui::Field {
    draft
        .field("amount", t!(draft.v, "amount"))
        .amount()
        .hint(hint)
        .required()
}

/// Whether a hold was captured, released or has expired.
fn is_resolved(hold: &StoredTransfer) -> bool {
    hold.hold
        .as_ref()
        .is_some_and(|hold| hold.state != HoldState::Open)
}

/// The plan that captures or voids the subject.
fn resolve_hold(
    draft: &Draft,
    hold: &StoredTransfer,
    flag: &str,
    amount: u128,
    metadata: Option<Value>,
    done: &'static str,
) -> Plan {
    let transfer = NewTransfer {
        pending_id: Some(hold.id.into()),
        amount: MinorUnits(amount),
        flags: vec![flag.to_owned()],
        accounting_date: draft.params.given("accounting_date").map(str::to_owned),
        metadata: metadata.clone(),
        ..NewTransfer::default()
    };
    let shown = Payment {
        amount,
        facts: follow_up_facts(hold, &metadata),
        metadata,
        ..hold.into()
    };
    let summary = html! { (one_leg_notice(draft, hold)) (summary(draft, &shown, None)) (date_line(draft)) };
    put_transfer(draft, transfer, summary, done)
}

pub(super) struct Capture;

impl MoneyForm for Capture {
    type Subject = StoredTransfer;

    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "capture-hold")
    }

    fn is_finished(hold: &StoredTransfer) -> bool {
        is_resolved(hold)
    }

    fn prefill(draft: &mut Draft, hold: &StoredTransfer) {
        let held = match draft.directory.scale(hold.ledger) {
            // A lone group separator would be refused as ambiguous.
            0 => hold.amount.to_string(),
            scale => draft.v.amount(hold.amount.0, scale),
        };
        draft.params.set("amount", held);
    }

    fn fields(draft: &Draft, hold: &StoredTransfer) -> Html {
        html! {
            (subject_facts(draft, hold, t!(draft.v, "hold-open"), hold.amount.0))
            (amount_field(draft, t!(draft.v, "capture-hint")))
            (draft.description_field())
            (date_field(draft, t!(draft.v, "financial-date-hint")))
        }
    }

    async fn plan(draft: &mut Draft, hold: &StoredTransfer) -> Option<Plan> {
        let metadata = draft.metadata();
        let amount = draft.amount("amount", hold.ledger)?;
        Some(resolve_hold(
            draft,
            hold,
            "post_pending_transfer",
            amount,
            metadata,
            "booked",
        ))
    }
}

pub(super) struct Void;

impl MoneyForm for Void {
    type Subject = StoredTransfer;

    const OPERATION: &'static str = "putTransfer";
    const HAS_FIELDS: bool = false;

    fn title(v: &Visitor) -> String {
        t!(v, "void-hold")
    }

    fn is_finished(hold: &StoredTransfer) -> bool {
        is_resolved(hold)
    }

    async fn plan(draft: &mut Draft, hold: &StoredTransfer) -> Option<Plan> {
        Some(resolve_hold(
            draft,
            hold,
            "void_pending_transfer",
            hold.amount.0,
            None,
            "released",
        ))
    }
}

fn is_fully_refunded(transfer: &StoredTransfer) -> bool {
    transfer.refunds.as_ref().is_some_and(|it| it.refundable.0 == 0)
}

/// The plan that refunds `amount` of the subject, or all that remains.
fn refund(draft: &mut Draft, original: &StoredTransfer, amount: Option<u128>) -> Plan {
    let remaining = refundable(original);
    let metadata = draft.metadata();
    let mut facts = follow_up_facts(original, &metadata);
    std::mem::swap(&mut facts.details.debtor, &mut facts.details.creditor);
    // The API previews only ordinary transfers, so the preview is of the transfer that the refund will book.
    let opposite = Payment {
        debit_account_id: original.credit_account_id,
        credit_account_id: original.debit_account_id,
        amount: amount.unwrap_or(remaining),
        ledger: original.ledger,
        metadata,
        facts,
        metadata_withheld: None,
    };
    let summary = html! {
        @if amount.is_some() { (one_leg_notice(draft, original)) }
        (summary(draft, &opposite, None))
        @if amount.is_none() { (date_line(draft)) }
    };
    let check = if original.facts.refund_of.is_some() {
        Check::Refused("transfer_is_a_refund")
    } else if original.refunds.is_none() {
        Check::Refused("transfer_not_refundable")
    } else if amount.unwrap_or(1) > remaining {
        Check::Refused("exceeds_refundable_amount")
    } else {
        Check::Transfer(Box::new(new_transfer(&opposite, original.code)))
    };
    let id = Some(Id(draft.id()));
    let metadata = opposite.metadata.map(|json| Metadata(json.to_string()));
    let request = match amount.map(MinorUnits) {
        Some(amount) => Change::Refund(
            original.id.0,
            CreateRefund {
                id,
                amount,
                metadata,
                details: Default::default(),
            },
        ),
        None => Change::ReverseTransfer(
            original.id.0,
            CreateReversal {
                id,
                whole_transaction: None,
                accounting_date: draft.params.given("accounting_date").map(str::to_owned),
                metadata,
                details: Default::default(),
            },
        ),
    };
    Plan {
        summary,
        check,
        requests: vec![request],
        result: format!("transfers/{}", draft.get("id")),
        done: "booked",
    }
}

pub(super) struct Refund;

impl MoneyForm for Refund {
    type Subject = StoredTransfer;

    const OPERATION: &'static str = "refundTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "refund")
    }

    fn is_finished(transfer: &StoredTransfer) -> bool {
        is_fully_refunded(transfer)
    }

    fn fields(draft: &Draft, original: &StoredTransfer) -> Html {
        html! {
            (one_leg_notice(draft, original))
            (subject_facts(draft, original, t!(draft.v, "refundable"), refundable(original)))
            (amount_field(draft, t!(draft.v, "amount-hint")))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft, original: &StoredTransfer) -> Option<Plan> {
        let amount = draft.amount("amount", original.ledger)?;
        Some(refund(draft, original, Some(amount)))
    }
}

/// Reverses a transfer together with all other legs of its transaction.
pub(super) struct Reversal;

impl MoneyForm for Reversal {
    type Subject = TransferInChain;

    const OPERATION: &'static str = "reverseTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "reversal")
    }

    fn is_finished(subject: &TransferInChain) -> bool {
        subject.chain.settled.iter().all(is_fully_refunded)
    }

    fn prefill(draft: &mut Draft, subject: &TransferInChain) {
        let date = subject.transfer.facts.accounting_date.clone();
        draft.params.set("accounting_date", date.unwrap_or_default());
    }

    fn fields(draft: &Draft, subject: &TransferInChain) -> Html {
        let original = &subject.transfer;
        if subject.chain.legs.len() > 1 {
            return reversal_fields(draft, &subject.chain);
        }
        html! {
            p { (t!(draft.v, "reversal-hint")) }
            (subject_facts(draft, original, t!(draft.v, "refundable"), refundable(original)))
            (draft.description_field())
            (reversal_date_field(draft))
        }
    }

    async fn plan(draft: &mut Draft, subject: &TransferInChain) -> Option<Plan> {
        let original = &subject.transfer;
        if original.facts.incomplete {
            return draft.reject(WHOLE_FORM, t!(draft.v, "transfer-incomplete"));
        }
        if subject.has_hidden_legs {
            return draft.reject(WHOLE_FORM, t!(draft.v, "refusal-hidden_legs"));
        }
        if subject.chain.legs.len() > 1 {
            return Some(reversal_plan(draft, &subject.chain, |body| {
                Change::ReverseTransfer(original.id.0, body)
            }));
        }
        let is_repeat = original
            .refunds
            .as_ref()
            .is_some_and(|it| it.ids.contains(&Decimal(draft.id())));
        if !is_repeat {
            draft.preview_again_if_changed(refundable(original).to_string());
        }
        Some(refund(draft, original, None))
    }
}

pub(super) struct Cancellation;

impl MoneyForm for Cancellation {
    type Subject = Scheduled;

    const OPERATION: &'static str = "cancelTransfers";
    const HAS_FIELDS: bool = false;

    fn title(v: &Visitor) -> String {
        t!(v, "schedule-cancel")
    }

    async fn plan(draft: &mut Draft, scheduled: &Scheduled) -> Option<Plan> {
        let id = scheduled.id;
        let summary = match &scheduled.details {
            Some(row) => summary(
                draft,
                &row.into(),
                Some((t!(draft.v, "schedule-due"), draft.v.time(row.not_before))),
            ),
            None => ui::facts(&[(t!(draft.v, "money-id"), html! { span.id { (id) } })]),
        };
        Some(Plan {
            summary,
            check: Check::Nothing,
            requests: vec![Change::Cancel(Lookup { ids: vec![Id(id)] })],
            result: format!("transfers/{id}"),
            done: "cancelled",
        })
    }
}
