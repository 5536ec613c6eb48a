//! Parses `PmtInf` and `CdtTrfTxInf`: the payments of one debtor.

use super::agents::{AgentTexts, parse_agent, read_other_agent};
use super::{
    RawTotals, issue_at, parse_account, parse_declared_totals, parse_party, read_code_into, read_id_into,
    related, remittance,
};
use bank_files::xml::Cursor;
use payment_model::{
    Batch, Decimal, Issue, Payment, PaymentsError, Reason, StatedTime, VisitedPayment, Visitor, WalkEvent,
};

/// The supported children of `PmtInf` that may occur only once.
const BATCH_UNIQUE_CHILDREN: &[&str] = &[
    "PmtInfId",
    "PmtMtd",
    "NbOfTxs",
    "CtrlSum",
    "PmtTpInf",
    "ReqdExctnDt",
    "Dbtr",
    "DbtrAcct",
    "DbtrAgt",
    "UltmtDbtr",
    "BtchBookg",
];

/// The supported children of `CdtTrfTxInf` that may occur only once.
const PAYMENT_UNIQUE_CHILDREN: &[&str] = &[
    "PmtId",
    "PmtTpInf",
    "Amt",
    "CdtrAgt",
    "Cdtr",
    "CdtrAcct",
    "Purp",
    "RmtInf",
    "UltmtDbtr",
    "UltmtCdtr",
];

/// Returns the batch and the number of its payments.
pub(super) fn parse_batch(
    cursor: &mut Cursor<'_>,
    template: Batch,
    batch_index: usize,
    visitor: &mut Visitor<'_>,
) -> Result<(Batch, usize), PaymentsError> {
    let mut batch = Batch {
        line: cursor.line(),
        ..template
    };
    let (mut id, mut method, mut batch_booking) = (None, None, None);
    let mut payment_count = 0;
    let mut raw_totals = RawTotals::default();
    cursor.visit_unique_children(BATCH_UNIQUE_CHILDREN, |cursor, tag| {
        // Payments are streamed with the batch fields read so far. The standard puts those fields first.
        if payment_count > 0
            && BATCH_UNIQUE_CHILDREN.contains(&tag.name())
            && !matches!(tag.name(), "NbOfTxs" | "CtrlSum")
        {
            return Err(cursor.content_error("must come before the payments that it applies to"));
        }
        match tag.name() {
            "PmtInfId" => read_id_into(cursor, &mut id)?,
            "PmtMtd" => cursor.read_text_into(&mut method)?,
            "NbOfTxs" => raw_totals.read_count(cursor)?,
            "CtrlSum" => raw_totals.read_sum(cursor)?,
            "PmtTpInf" => batch.category_purpose = parse_category_purpose(cursor)?,
            "ReqdExctnDt" => batch.execution_date = parse_execution_date(cursor, &mut batch.issues)?,
            "Dbtr" => batch.debtor = parse_party(cursor)?,
            "DbtrAcct" => {
                batch.debtor_account = parse_account(
                    cursor,
                    Reason::InvalidDebtorAccount,
                    &mut batch.issues,
                    &mut batch.other_names,
                )?;
            }
            "UltmtDbtr" => batch.ultimate_debtor = parse_party(cursor)?,
            "BtchBookg" => {
                cursor.read_text_into(&mut batch_booking)?;
                batch.batch_booking = matches!(batch_booking.as_deref(), Some("true" | "1"));
            }
            "DbtrAgt" => {
                let texts = AgentTexts {
                    role: "debtor_agent",
                    names: &mut batch.bank_names,
                    addresses: &mut batch.agent_addresses,
                };
                batch.debtor_agent = parse_agent(cursor, Reason::DebtorAgent, &mut batch.issues, texts)?;
            }
            "DbtrAgtAcct" => {
                related::read_account_of_agent(cursor, &mut batch.other_agents, &mut batch.related)?;
            }
            "ChrgsAcctAgt" => read_agent_of_batch(cursor, "charges_agent", &mut batch)?,
            "CdtTrfTxInf" => {
                let index = payment_count;
                payment_count += 1;
                cursor.append_index_to_path(payment_count);
                let payment = parse_payment(cursor, payment_count)?;
                if index == 0 {
                    batch.id = id.clone().unwrap_or_default();
                }
                visitor(WalkEvent::Payment(VisitedPayment {
                    batch: &batch,
                    batch_index,
                    index,
                    payment,
                    bytes_read: cursor.bytes_read(),
                }))?;
            }
            element => related::read(cursor, element, &mut batch.related)?,
        }
        Ok(())
    })?;
    // The element has been closed, so it is no longer part of the path.
    let batch_element = format!("PmtInf[{}]", batch_index + 1);
    batch.declared_totals = parse_declared_totals(cursor, &batch_element, raw_totals, &mut batch.issues);
    batch.id = id.ok_or_else(|| {
        cursor.content_error_in(
            &batch_element,
            "PmtInfId is missing; it is required to identify the payments",
        )
    })?;
    if let Some(method) = method
        && !matches!(method.as_str(), "TRF" | "TRA")
    {
        let text = format!("payment method {method:?} is not supported; use a transfer (TRF or TRA)");
        let problem = issue_at(
            cursor,
            &format!("{batch_element}/PmtMtd"),
            Reason::NotSupported,
            text,
        );
        batch.issues.push(problem);
    }
    if payment_count == 0 {
        return Err(cursor.content_error_in(
            &batch_element,
            "CdtTrfTxInf is missing, so the batch contains no payments",
        ));
    }
    Ok((batch, payment_count))
}

/// Reads a bank that concerns all payments of the batch, but routes none.
pub(super) fn read_agent_of_batch(
    cursor: &mut Cursor<'_>,
    role: &str,
    batch: &mut Batch,
) -> Result<(), PaymentsError> {
    let texts = AgentTexts {
        role,
        names: &mut batch.bank_names,
        addresses: &mut batch.agent_addresses,
    };
    read_other_agent(cursor, texts, &mut batch.other_agents)
}

fn parse_category_purpose(cursor: &mut Cursor<'_>) -> Result<Option<String>, PaymentsError> {
    let mut purpose = None;
    cursor.visit_unique_children(&["CtgyPurp"], |cursor, tag| match tag.name() {
        "CtgyPurp" => read_code_into(cursor, &mut purpose),
        _ => Ok(()),
    })?;
    Ok(purpose)
}

/// Parses the execution date: a plain date in older versions, and a choice of `Dt` and `DtTm` from 08 on.
fn parse_execution_date(
    cursor: &mut Cursor<'_>,
    issues: &mut Vec<Issue>,
) -> Result<Option<StatedTime>, PaymentsError> {
    let line = cursor.line();
    let path = cursor.path().to_owned();
    let text = cursor.read_text_or_child(&["Dt", "DtTm"])?;
    if text.is_empty() {
        return Ok(None);
    }
    match StatedTime::parse(&text) {
        Some(stated) => Ok(Some(stated)),
        None => {
            let text = format!("{text:?} is not a valid date");
            issues.push(Issue {
                line,
                path,
                reason: Reason::InvalidDate,
                text,
            });
            Ok(None)
        }
    }
}

fn parse_payment(cursor: &mut Cursor<'_>, number: usize) -> Result<Payment, PaymentsError> {
    let mut payment = Payment {
        line: cursor.line(),
        ..Payment::default()
    };
    let mut has_amount = false;
    let mut category = None;
    cursor.visit_unique_children(PAYMENT_UNIQUE_CHILDREN, |cursor, tag| {
        match tag.name() {
            "PmtId" => cursor.visit_unique_children(&["InstrId", "EndToEndId", "UETR"], |cursor, tag| {
                match tag.name() {
                    "InstrId" => read_id_into(cursor, &mut payment.instruction_id),
                    "EndToEndId" => read_id_into(cursor, &mut payment.end_to_end_id),
                    "UETR" => cursor.read_text_into(&mut payment.uetr),
                    _ => Ok(()),
                }
            })?,
            "PmtTpInf" => category = parse_category_purpose(cursor)?,
            "Amt" => {
                has_amount = true;
                parse_amount(cursor, &mut payment)?;
            }
            "CdtrAgt" => {
                let texts = AgentTexts {
                    role: "creditor_agent",
                    names: &mut payment.bank_names,
                    addresses: &mut payment.agent_addresses,
                };
                payment.creditor_agent =
                    parse_agent(cursor, Reason::CreditorAgent, &mut payment.issues, texts)?;
            }
            element @ ("IntrmyAgt1" | "IntrmyAgt2" | "IntrmyAgt3") => {
                let role = element.replace("IntrmyAgt", "intermediary_agent_");
                let texts = AgentTexts {
                    role: &role,
                    names: &mut payment.bank_names,
                    addresses: &mut payment.agent_addresses,
                };
                read_other_agent(cursor, texts, &mut payment.other_agents)?;
            }
            "IntrmyAgt1Acct" | "IntrmyAgt2Acct" | "IntrmyAgt3Acct" | "CdtrAgtAcct" => {
                related::read_account_of_agent(cursor, &mut payment.other_agents, &mut payment.related)?;
            }
            "Cdtr" => payment.creditor = parse_party(cursor)?,
            "CdtrAcct" => {
                payment.creditor_account = parse_account(
                    cursor,
                    Reason::InvalidCreditorAccount,
                    &mut payment.issues,
                    &mut payment.other_names,
                )?;
            }
            "UltmtDbtr" => payment.ultimate_debtor = parse_party(cursor)?,
            "UltmtCdtr" => payment.ultimate_creditor = parse_party(cursor)?,
            "Purp" => read_code_into(cursor, &mut payment.purpose)?,
            "RmtInf" => remittance::parse_remittance(cursor, &mut payment)?,
            element => related::read(cursor, element, &mut payment.related)?,
        }
        Ok(())
    })?;
    if !has_amount {
        let problem = issue_at(
            cursor,
            &format!("CdtTrfTxInf[{number}]/Amt"),
            Reason::InvalidAmount,
            "is missing".to_owned(),
        );
        payment.issues.push(problem);
    }
    if payment.purpose.is_none() {
        payment.purpose = category;
    }
    Ok(payment)
}

fn parse_amount(cursor: &mut Cursor<'_>, payment: &mut Payment) -> Result<(), PaymentsError> {
    let mut amount_text = None;
    cursor.visit_unique_children(&["InstdAmt", "EqvtAmt"], |cursor, tag| match tag.name() {
        "InstdAmt" => {
            payment.currency = tag.attribute("Ccy").filter(|ccy| !ccy.is_empty());
            cursor.read_text_into(&mut amount_text)
        }
        "EqvtAmt" => {
            let text = "equivalent amounts require currency exchange, which is not supported";
            let problem = issue_at(cursor, "", Reason::NotSupported, text.to_owned());
            payment.issues.push(problem);
            cursor.visit_unique_children(&["Amt"], |cursor, tag| match tag.name() {
                "Amt" => {
                    payment.currency = tag.attribute("Ccy");
                    cursor.read_text_into(&mut amount_text)
                }
                _ => Ok(()),
            })
        }
        _ => Ok(()),
    })?;
    let mut add_issue = |reason, text| {
        let problem = issue_at(cursor, "Amt/InstdAmt", reason, text);
        payment.issues.push(problem);
    };
    match amount_text.as_deref().map(Decimal::parse_xml) {
        None => add_issue(Reason::InvalidAmount, "is missing".to_owned()),
        Some(Err(error)) => {
            let text = amount_text.unwrap_or_default();
            add_issue(Reason::InvalidAmount, format!("{text:?} {error}"));
        }
        Some(Ok(amount)) => payment.amount = Some(amount),
    }
    if payment.currency.is_none() {
        let text = "InstdAmt has no currency (attribute Ccy)".to_owned();
        let problem = issue_at(cursor, "Amt/InstdAmt", Reason::UnknownCurrency, text);
        payment.issues.push(problem);
    }
    Ok(())
}
