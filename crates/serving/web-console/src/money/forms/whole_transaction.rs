//! The forms that act on all legs of a transaction at once: reversal, capture and void.

use super::transaction::{date_field, date_line, summary};
use super::{Change, Check, Draft, MoneyForm, Plan};
use crate::money::chain::{Chain, WholeTransaction, refundable};
use crate::money::transfers::{self, own_facts};
use crate::ui::Field;
use crate::visitor::Visitor;
use api_types::accounts::Side;
use api_types::transactions::{CaptureTransaction, CreateTransaction, Posting, VoidTransaction};
use api_types::transfers::{CreateReversal, StoredTransfer};
use api_types::values::{Decimal, Id, Metadata};
use maud::{Html, html};
use std::collections::BTreeMap;

/// The postings that would refund what remains of each leg.
fn opposite_postings(chain: &Chain) -> Vec<Posting> {
    let mut postings = Vec::new();
    for leg in chain.settled.iter().rev().filter(|leg| refundable(leg) > 0) {
        for (side, account_id) in [
            (Side::Debit, leg.credit_account_id),
            (Side::Credit, leg.debit_account_id),
        ] {
            postings.push(Posting {
                account_id,
                ledger: leg.ledger,
                side,
                amount: Decimal(refundable(leg)),
            });
        }
    }
    postings
}

/// One posting for each account whose balance changes. A chain may pass money through an account.
fn net_postings(postings: &[Posting]) -> Vec<Posting> {
    let mut totals: BTreeMap<(u32, Decimal), [u128; 2]> = BTreeMap::new();
    for posting in postings {
        let sides = totals.entry((posting.ledger, posting.account_id)).or_default();
        let total = &mut sides[usize::from(posting.side == Side::Credit)];
        *total = total.saturating_add(posting.amount.0);
    }
    let net = totals
        .into_iter()
        .map(|((ledger, account_id), [debits, credits])| Posting {
            account_id,
            ledger,
            side: if debits > credits {
                Side::Debit
            } else {
                Side::Credit
            },
            amount: Decimal(debits.abs_diff(credits)),
        });
    net.filter(|posting| posting.amount.0 > 0).collect()
}

fn all_legs(draft: &Draft, legs: &[StoredTransfer]) -> Html {
    html! {
        p { (t!(draft.v, "transaction-all-legs")) }
        (transfers::table(&draft.v, &draft.directory, &t!(draft.v, "transfers"), legs))
    }
}

/// The forms start with the date of the original, so that a reversal corrects that day.
pub(super) fn reversal_date_field(draft: &Draft) -> Field {
    date_field(draft, t!(draft.v, "financial-reversal-date-hint"))
}

pub(super) fn reversal_fields(draft: &Draft, chain: &Chain) -> Html {
    html! {
        p { (t!(draft.v, "reversal-hint")) }
        (all_legs(draft, &chain.legs))
        (draft.description_field())
        (reversal_date_field(draft))
    }
}

pub(super) fn reversal_plan(
    draft: &mut Draft,
    chain: &Chain,
    request: impl FnOnce(CreateReversal) -> Change,
) -> Plan {
    let (postings, metadata) = (opposite_postings(chain), draft.metadata());
    // Without postings, this is a repeat or will be refused. Otherwise the amounts must be the previewed ones.
    if !postings.is_empty() {
        let amounts: Vec<_> = postings
            .iter()
            .map(|posting| posting.amount.to_string())
            .collect();
        draft.preview_again_if_changed(amounts.join(" "));
    }
    let reversal = CreateReversal {
        id: Some(Id(draft.id())),
        whole_transaction: None,
        accounting_date: draft.params.given("accounting_date").map(str::to_owned),
        metadata: metadata.as_ref().map(|json| Metadata(json.to_string())),
        details: Default::default(),
    };
    let summary = summary(draft, &postings, &own_facts(&metadata, None));
    let net = net_postings(&postings);
    let check = match chain.legs.first() {
        None => Check::Refused("hidden_legs"),
        Some(leg) if leg.facts.refund_of.is_some() => Check::Refused("transfer_is_a_refund"),
        _ if postings.is_empty() && chain.is_held() => Check::Refused("transfer_not_refundable"),
        _ if postings.is_empty() => Check::Refused("exceeds_refundable_amount"),
        _ if net.is_empty() => Check::Nothing,
        Some(leg) => Check::Transaction(Box::new(CreateTransaction {
            code: Some(leg.code),
            postings: net.iter().map(Into::into).collect(),
            accounting_date: reversal.accounting_date.clone(),
            metadata,
            ..CreateTransaction::default()
        })),
    };
    Plan {
        summary,
        check,
        requests: vec![request(reversal)],
        result: format!("transactions/{}", draft.id()),
        done: "booked",
    }
}

pub(super) struct Reversal;

impl MoneyForm for Reversal {
    type Subject = WholeTransaction;

    const OPERATION: &'static str = "reverseTransaction";

    fn title(v: &Visitor) -> String {
        t!(v, "reversal")
    }

    fn prefill(draft: &mut Draft, original: &WholeTransaction) {
        let date = original
            .chain
            .legs
            .first()
            .and_then(|it| it.facts.accounting_date.clone());
        draft.params.set("accounting_date", date.unwrap_or_default());
    }

    fn fields(draft: &Draft, original: &WholeTransaction) -> Html {
        reversal_fields(draft, &original.chain)
    }

    async fn plan(draft: &mut Draft, original: &WholeTransaction) -> Option<Plan> {
        let id = original.transaction.id.0;
        Some(reversal_plan(draft, &original.chain, |body| {
            Change::ReverseTransaction(id, body)
        }))
    }
}

fn resolution_plan(draft: &mut Draft, held: &WholeTransaction, request: Change, done: &'static str) -> Plan {
    let open = Vec::from_iter(held.chain.open_holds().cloned());
    // Without open holds, this is a repeat or will be refused. Otherwise they must be the previewed ones.
    if !open.is_empty() {
        draft.preview_again_if_changed(Vec::from_iter(open.iter().map(|it| it.amount.to_string())).join(" "));
    }
    Plan {
        summary: html! { (all_legs(draft, &open)) (date_line(draft)) },
        check: Check::Nothing,
        requests: vec![request],
        result: format!("transactions/{}", held.transaction.id),
        done,
    }
}

pub(super) struct Capture;

impl MoneyForm for Capture {
    type Subject = WholeTransaction;

    const OPERATION: &'static str = "captureTransaction";

    fn title(v: &Visitor) -> String {
        t!(v, "capture-transaction")
    }

    fn is_finished(held: &WholeTransaction) -> bool {
        !held.chain.is_held()
    }

    fn fields(draft: &Draft, held: &WholeTransaction) -> Html {
        let open = Vec::from_iter(held.chain.open_holds().cloned());
        html! {
            (all_legs(draft, &open))
            (date_field(draft, t!(draft.v, "financial-date-hint")))
        }
    }

    async fn plan(draft: &mut Draft, held: &WholeTransaction) -> Option<Plan> {
        let body = CaptureTransaction {
            id: Some(Id(draft.id())),
            amount: None,
            accounts: None,
            transfers: None,
            is_final: None,
            accounting_date: draft.params.given("accounting_date").map(str::to_owned),
            metadata: None,
            details: Default::default(),
        };
        let request = Change::CaptureTransaction(held.transaction.id.0, body);
        Some(resolution_plan(draft, held, request, "booked"))
    }
}

pub(super) struct Void;

impl MoneyForm for Void {
    type Subject = WholeTransaction;

    const OPERATION: &'static str = "voidTransaction";
    const HAS_FIELDS: bool = false;

    fn title(v: &Visitor) -> String {
        t!(v, "void-transaction")
    }

    fn is_finished(held: &WholeTransaction) -> bool {
        !held.chain.is_held()
    }

    async fn plan(draft: &mut Draft, held: &WholeTransaction) -> Option<Plan> {
        let body = VoidTransaction {
            id: Some(Id(draft.id())),
            metadata: None,
            details: Default::default(),
        };
        let request = Change::VoidTransaction(held.transaction.id.0, body);
        Some(resolution_plan(draft, held, request, "released"))
    }
}
