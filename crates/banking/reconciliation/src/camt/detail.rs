//! Reads the payments within an entry, with their parties.

use super::{
    StatedAmount, XmlResult, limit_repeats, read_account_id, read_amount, read_is_debit, stopped, text_at,
    visit_path,
};
use crate::references::reference;
use crate::statement::join_words;
use crate::{Detail, Entry, memory};
use bank_files::xml::{Cursor, Tag};

/// The limit on the remittance information of one payment.
const REMITTANCE_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
struct Party {
    name: Option<String>,
    account: Option<String>,
}

/// A `TxDtls` element, before the currency and direction of its entry are applied.
#[derive(Default)]
pub(super) struct StatedDetail {
    detail: Detail,
    pub(super) batch_id: Option<String>,
    /// Each amount with its rank. The lowest rank is closest to what the bank booked.
    amounts: Vec<(u8, StatedAmount)>,
    is_debit: Option<bool>,
    is_return: bool,
    debtor: Party,
    creditor: Party,
    remittance: String,
}

impl StatedDetail {
    pub(super) fn add_to(self, entry: &mut Entry, is_entry_debit: bool, own_account: &str) -> XmlResult {
        let detail = self.finish(entry, is_entry_debit, own_account);
        memory::push(&mut entry.details, detail).map_err(stopped)
    }

    fn add_amount(&mut self, cursor: &mut Cursor<'_>, tag: &Tag, rank: u8) -> XmlResult {
        self.amounts
            .extend(read_amount(cursor, tag)?.map(|found| (rank, found)));
        limit_repeats(cursor, self.amounts.len())
    }

    fn add_remittance(&mut self, cursor: &mut Cursor<'_>, tag: &Tag) -> XmlResult {
        let text = match tag.name() {
            "Strd" => text_at(cursor, &["CdtrRefInf", "Ref"])?.unwrap_or_default(),
            _ => cursor.read_text()?,
        };
        self.remittance.extend([text.as_str(), " "]);
        if self.remittance.len() > REMITTANCE_BYTES_MAX {
            return Err(cursor.content_error(format!(
                "the payment has more than {REMITTANCE_BYTES_MAX} bytes of text"
            )));
        }
        Ok(())
    }

    fn finish(self, entry: &Entry, is_entry_debit: bool, own_account: &str) -> Detail {
        let currency = entry.currency.as_deref();
        let is_debit = self.is_debit.unwrap_or(is_entry_debit);
        let amount = (self.amounts.iter())
            .filter(|(_, stated)| stated.currency.is_none() || stated.currency.as_deref() == currency)
            .min_by_key(|(rank, _)| *rank)
            .map(|(_, stated)| stated.magnitude.negated_if(is_debit));
        let (usual, opposite) = if is_debit {
            (self.creditor, self.debtor)
        } else {
            (self.debtor, self.creditor)
        };
        // Stored digests cover the description, so its party depends on the direction alone.
        let description = join_words(usual.name.iter().chain([&self.remittance]).map(String::as_str));
        // Most banks keep the roles of the original payment in a return. The account shows which ones do not.
        let is_own = |party: &Party| party.account.as_deref() == Some(own_account);
        let has_original_roles =
            is_own(&usual) || ((self.is_return || entry.is_reversal) && !is_own(&opposite));
        let counterparty = if has_original_roles { opposite } else { usual };
        Detail {
            amount,
            description,
            counterparty_name: counterparty.name.as_deref().and_then(reference),
            counterparty_account: counterparty.account.as_deref().and_then(reference),
            ..self.detail
        }
    }
}

pub(super) fn read_detail(cursor: &mut Cursor<'_>) -> XmlResult<StatedDetail> {
    let mut stated = StatedDetail::default();
    cursor.visit_children(|cursor, tag| match tag.name() {
        "Refs" => cursor.visit_children(|cursor, tag| {
            let target = match tag.name() {
                "EndToEndId" => &mut stated.detail.end_to_end_id,
                "UETR" => &mut stated.detail.uetr,
                "InstrId" => &mut stated.detail.owner_reference,
                "ChqNb" => &mut stated.detail.cheque_number,
                "PmtInfId" => &mut stated.batch_id,
                _ => return Ok(()),
            };
            cursor.read_text().map(|text| *target = reference(&text))
        }),
        "Amt" => stated.add_amount(cursor, tag, 0),
        "AmtDtls" => cursor.visit_children(|cursor, tag| {
            let rank = match tag.name() {
                "TxAmt" => 1,
                "CntrValAmt" => 2,
                "InstdAmt" => 3,
                _ => return Ok(()),
            };
            visit_path(cursor, &["Amt"], &mut |cursor, tag| {
                stated.add_amount(cursor, tag, rank)
            })
        }),
        "CdtDbtInd" => read_is_debit(cursor).map(|is_debit| stated.is_debit = Some(is_debit)),
        "RltdPties" => cursor.visit_children(|cursor, tag| match tag.name() {
            "Dbtr" => read_party_name(cursor, &mut stated.debtor.name),
            "Cdtr" => read_party_name(cursor, &mut stated.creditor.name),
            "DbtrAcct" => read_party_account(cursor, &mut stated.debtor),
            "CdtrAcct" => read_party_account(cursor, &mut stated.creditor),
            _ => Ok(()),
        }),
        "RmtInf" => cursor.visit_children(|cursor, tag| match tag.name() {
            "Ustrd" | "Strd" => stated.add_remittance(cursor, tag),
            _ => Ok(()),
        }),
        "RtrInf" => cursor.visit_children(|_, _| {
            stated.is_return = true;
            Ok(())
        }),
        "AddtlTxInf" => stated.add_remittance(cursor, tag),
        _ => Ok(()),
    })?;
    Ok(stated)
}

fn read_party_account(cursor: &mut Cursor<'_>, party: &mut Party) -> XmlResult {
    visit_path(cursor, &["Id"], &mut |cursor, _| {
        read_account_id(cursor).map(|id| party.account = id)
    })
}

/// Reads a party's name, which is inside `Pty` from version 001.07 on.
fn read_party_name(cursor: &mut Cursor<'_>, name: &mut Option<String>) -> XmlResult {
    cursor.visit_children(|cursor, tag| match tag.name() {
        "Nm" => cursor.read_text().map(|text| *name = Some(text)),
        "Pty" => read_party_name(cursor, name),
        _ => Ok(()),
    })
}
