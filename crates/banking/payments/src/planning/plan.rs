//! Converts a payment to a transfer: resolves its accounts and amount, and derives its id from its
//! references.
//!
//! This module is pure and must not query the ledger.

use ledger::{AccountId, Amount, Transfer, TransferFlags, TransferId};
use payment_model::references::provided_id;
use payment_model::{
    AccountRef, Agent, AmountError, BankMatch, Batch, Currency, Decimal, Initiation, Issue, MappedAccount,
    Mapping, Party, Payment, Reason, SourceFormat, StatedAccount, UnmappedReason, ids,
};

/// A payment that can be booked.
#[derive(Clone, Debug)]
pub(crate) struct PlannedTransfer {
    /// The id and the execution date are not set yet.
    pub(crate) transfer: Transfer,
    pub(crate) debit: MappedAccount,
    pub(crate) credit: MappedAccount,
}

/// A payment together with its batch and file.
#[derive(Clone, Copy)]
pub(crate) struct PaymentView<'a> {
    pub(crate) file: &'a Initiation,
    pub(crate) batch: &'a Batch,
    pub(crate) payment: &'a Payment,
    /// The payment's position in its batch, from 0.
    pub(crate) index: usize,
}

/// Converts a payment to a transfer, or returns every issue that prevents it.
pub(crate) fn plan_transfer(mapping: &Mapping, view: PaymentView<'_>) -> Result<PlannedTransfer, Vec<Issue>> {
    let PaymentView { batch, payment, .. } = view;
    let mut issues = payment.issues.clone();
    let line = payment.line;
    let mut add_issue = |path: &str, reason, text: String| {
        issues.push(Issue {
            line,
            path: path.to_owned(),
            reason,
            text,
        });
    };
    let currency = payment.currency.as_deref().and_then(|code| {
        let known = mapping.currency(code);
        if known.is_none() {
            add_issue(
                "currency",
                Reason::UnknownCurrency,
                format!("currency {code:?} is not defined in the mapping"),
            );
        }
        known
    });
    let mut amount = Amount(0);
    let mut accounts = None;
    if let Some(currency) = currency {
        match payment.amount.map(|amount| amount.to_minor(currency.scale)) {
            Some(Ok(Amount(0))) => add_issue("amount", Reason::ZeroAmount, AmountError::Zero.to_string()),
            Some(Ok(minor)) => amount = minor,
            Some(Err(error)) => {
                let given = payment.amount.map(Decimal::to_text).unwrap_or_default();
                add_issue(
                    "amount",
                    Reason::InvalidAmount,
                    format!("{given} {} {error}", currency.code),
                );
            }
            None => {}
        }
        let debit = map_debtor_account(mapping, batch, currency, &mut add_issue);
        let credit = map_creditor_account(mapping, batch, payment, currency, &mut add_issue);
        accounts = debit.zip(credit);
        if let Some((debit, credit)) = &accounts {
            check_account_pair(mapping, debit, credit, &mut add_issue);
        }
    }
    match accounts {
        Some((debit, credit)) if issues.is_empty() => {
            let transfer = Transfer {
                debit_account_id: debit.id(),
                credit_account_id: credit.id(),
                amount,
                user_data_128: ids::payment_reference(payer_reference(payment)),
                user_data_64: file_reference(view),
                ledger: debit.definition.account.ledger,
                code: mapping.payment_code(payment.purpose.as_deref().or(batch.category_purpose.as_deref())),
                flags: TransferFlags::empty(),
                ..Transfer::default()
            };
            Ok(PlannedTransfer {
                transfer,
                debit,
                credit,
            })
        }
        _ => Err(issues),
    }
}

/// A CSV file has no id that stays the same when a row is added, so the batch id is used instead.
fn file_reference(view: PaymentView<'_>) -> u64 {
    match view.file.source {
        SourceFormat::Csv => ids::file_reference("csv", &view.batch.id),
        SourceFormat::Pain001(_) => {
            ids::file_reference(party_key(&view.file.initiator), &view.file.message_id)
        }
    }
}

/// Returns the key that identifies a payment within a file: the batch id, `InstrId`, `EndToEndId`, `UETR`,
/// and its position if none of those three is provided.
pub(crate) fn payment_key(is_csv: bool, batch: &Batch, payment: &Payment, index: usize) -> [String; 5] {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let (instruction, uetr) = (text(&payment.instruction_id), text(&payment.uetr));
    if is_csv {
        return [
            batch.id.clone(),
            instruction,
            String::new(),
            String::new(),
            String::new(),
        ];
    }
    let end_to_end = provided_id(payment.end_to_end_id.as_deref())
        .unwrap_or("")
        .to_owned();
    // `NOTPROVIDED` never identifies a payment, in any field. The fields are still hashed as given, so that
    // the ids of payments identified by another field never change.
    let position = if has_reference(payment) {
        String::new()
    } else {
        (index + 1).to_string()
    };
    [batch.id.clone(), instruction, end_to_end, uetr, position]
}

/// Whether the payment has any reference that distinguishes it within its batch.
fn has_reference(payment: &Payment) -> bool {
    let ids = [&payment.instruction_id, &payment.end_to_end_id, &payment.uetr];
    ids.iter().any(|id| provided_id(id.as_deref()).is_some())
}

/// Derives the transfer id from the payer's references. The layout must never change.
pub(crate) fn transfer_id(view: PaymentView<'_>) -> TransferId {
    let PaymentView {
        file,
        batch,
        payment,
        index,
    } = view;
    let [batch, instruction, end_to_end, uetr, position] =
        &payment_key(file.source == SourceFormat::Csv, batch, payment, index);
    if file.source == SourceFormat::Csv {
        return ids::transfer_id(&["csv", batch, instruction]);
    }
    let initiator = party_key(&file.initiator);
    ids::transfer_id(&[
        "pain.001",
        initiator,
        &file.message_id,
        batch,
        instruction,
        end_to_end,
        uetr,
        position,
    ])
}

fn party_key(party: &Party) -> &str {
    party.id.as_deref().or(party.name.as_deref()).unwrap_or("")
}

/// The payer's reference: the UETR, or else the end-to-end id.
fn payer_reference(payment: &Payment) -> &str {
    payment
        .uetr
        .as_deref()
        .or(provided_id(payment.end_to_end_id.as_deref()))
        .unwrap_or("")
}

/// Returns the ledger account that the batch's payments in this currency debit.
pub(crate) fn debited_account(mapping: &Mapping, batch: &Batch, currency: &Currency) -> Option<AccountId> {
    map_debtor_account(mapping, batch, currency, &mut |_, _, _| ()).map(|account| account.id())
}

type AddIssue<'a> = dyn FnMut(&str, Reason, String) + 'a;

fn map_debtor_account(
    mapping: &Mapping,
    batch: &Batch,
    currency: &Currency,
    add_issue: &mut AddIssue<'_>,
) -> Option<MappedAccount> {
    const PATH: &str = "DbtrAcct";
    let stated = &batch.debtor_account;
    let Some(account) = &stated.account else {
        // An invalid account has already been reported with its batch.
        add_issue(
            PATH,
            Reason::InvalidDebtorAccount,
            "the debtor's account is missing".to_owned(),
        );
        return None;
    };
    let own_account = match mapping.match_bank(&batch.debtor_agent) {
        // A non-IBAN account number is meaningful only at its own bank.
        BankMatch::OtherBank if !is_iban(account) => Err(UnmappedReason::NoRule),
        _ => mapping.own_account(account, stated.currency.as_deref(), currency),
    };
    match own_account {
        Ok(mapped) => Some(MappedAccount {
            holder_name: batch.debtor.name.clone(),
            ..mapped
        }),
        Err(UnmappedReason::NoRule) if mapping.accepts_foreign_debtors() => {
            let clearing_account = mapping
                .clearing_account(&batch.debtor_agent, stated.account.as_ref(), currency)
                .ok();
            if clearing_account.is_none() {
                let text = format!("{account} is at another bank, and there is no clearing account for it");
                add_issue(PATH, Reason::DebtorAgent, text);
            }
            clearing_account
        }
        Err(UnmappedReason::NoRule) => {
            add_issue(
                PATH,
                Reason::InvalidDebtorAccount,
                format!("{account} is not an account of this bank"),
            );
            None
        }
        Err(error) => {
            add_issue(
                PATH,
                Reason::DebtorAccountCurrency,
                wrong_currency_message(stated, currency, error),
            );
            None
        }
    }
}

fn map_creditor_account(
    mapping: &Mapping,
    batch: &Batch,
    payment: &Payment,
    currency: &Currency,
    add_issue: &mut AddIssue<'_>,
) -> Option<MappedAccount> {
    const PATH: &str = "CdtrAcct";
    let stated = &payment.creditor_account;
    let Some(account) = &stated.account else {
        let bank = bank_of_non_iban_account(mapping, batch, &payment.creditor_agent);
        if stated.proxy.is_some() && bank == BankMatch::OtherBank {
            return map_clearing_account(mapping, &payment.creditor_agent, stated, currency, add_issue);
        }
        let already_reported = payment
            .issues
            .iter()
            .any(|issue| issue.reason == Reason::InvalidCreditorAccount);
        if !already_reported {
            add_issue(
                PATH,
                Reason::InvalidCreditorAccount,
                missing_account_message(stated),
            );
        }
        return None;
    };
    let own_account = mapping.own_account(account, stated.currency.as_deref(), currency);
    let agent = || agent_identifier(&payment.creditor_agent);
    // An IBAN identifies its bank.
    let bank = if is_iban(account) {
        mapping.match_bank(&payment.creditor_agent)
    } else {
        bank_of_non_iban_account(mapping, batch, &payment.creditor_agent)
    };
    match (own_account, bank) {
        // The IBAN belongs to this bank, but the payer specifies another bank.
        (
            Ok(_) | Err(UnmappedReason::CurrencyNotHeld | UnmappedReason::CurrencyMismatch),
            BankMatch::OtherBank,
        ) if is_iban(account) => {
            let text = format!(
                "{account} is an account of this bank, but the bank given is {}",
                agent()
            );
            add_issue("CdtrAgt", Reason::CreditorAgent, text);
            None
        }
        (_, BankMatch::OtherBank) => {
            map_clearing_account(mapping, &payment.creditor_agent, stated, currency, add_issue)
        }
        (_, BankMatch::Unknown) if !is_iban(account) && has_identifier(&payment.creditor_agent) => {
            let text = format!(
                "cannot determine whether {} is this bank; check bank.bics and bank.member_ids in the mapping",
                agent()
            );
            add_issue("CdtrAgt", Reason::CreditorAgent, text);
            None
        }
        (Ok(mapped), _) => Some(mapped),
        (Err(error @ (UnmappedReason::CurrencyNotHeld | UnmappedReason::CurrencyMismatch)), _) => {
            let text = wrong_currency_message(stated, currency, error);
            add_issue(PATH, Reason::CreditorAccountCurrency, text);
            None
        }
        (Err(UnmappedReason::NoRule), BankMatch::ThisBank) => {
            add_issue(
                PATH,
                Reason::InvalidCreditorAccount,
                "is not an account of this bank".to_owned(),
            );
            None
        }
        (Err(UnmappedReason::NoRule), BankMatch::Unknown) if !is_iban(account) => {
            let text = format!("{account} is not an IBAN, so the creditor's bank is required");
            add_issue("CdtrAgt", Reason::CreditorAgent, text);
            None
        }
        (Err(UnmappedReason::NoRule), BankMatch::Unknown) => {
            map_clearing_account(mapping, &payment.creditor_agent, stated, currency, add_issue)
        }
    }
}

fn is_iban(account: &AccountRef) -> bool {
    matches!(account, AccountRef::Iban(_))
}

fn missing_account_message(stated: &StatedAccount) -> String {
    match &stated.proxy {
        Some(proxy) => format!(
            "only a proxy (Prxy {:?}) is given; add the account, or the creditor's bank that can resolve it",
            proxy.id
        ),
        None => "the creditor's account is missing".to_owned(),
    }
}

/// Determines which bank holds a creditor's non-IBAN account. The mapping may not know the creditor bank's
/// identifier. The debtor's bank is this one, though, so comparing the two identifiers shows whether they are
/// the same bank.
pub(crate) fn bank_of_non_iban_account(mapping: &Mapping, batch: &Batch, creditor: &Agent) -> BankMatch {
    let debtor = &batch.debtor_agent;
    let bank = mapping.match_bank(creditor);
    if bank != BankMatch::Unknown || mapping.match_bank(debtor) == BankMatch::OtherBank {
        return bank;
    }
    let pairs = [
        (&creditor.member_id, &debtor.member_id),
        (&creditor.bic, &debtor.bic),
    ];
    let comparable_ids = pairs
        .iter()
        .find_map(|(theirs, ours)| Some((theirs.as_ref()?, ours.as_ref()?)));
    match comparable_ids {
        Some((creditor_id, debtor_id)) if creditor_id.eq_ignore_ascii_case(debtor_id) => BankMatch::ThisBank,
        Some(_) => BankMatch::OtherBank,
        None if has_identifier(creditor) && has_identifier(debtor) => BankMatch::OtherBank,
        None => BankMatch::Unknown,
    }
}

fn has_identifier(agent: &Agent) -> bool {
    agent.bic.is_some() || agent.member_id.is_some()
}

fn agent_identifier(agent: &Agent) -> String {
    let id = agent.bic.as_ref().or(agent.member_id.as_ref());
    id.cloned().unwrap_or_default()
}

/// Returns the clearing account through which the creditor's bank settles.
fn map_clearing_account(
    mapping: &Mapping,
    agent: &Agent,
    stated: &StatedAccount,
    currency: &Currency,
    add_issue: &mut AddIssue<'_>,
) -> Option<MappedAccount> {
    let clearing_account = mapping.clearing_account(agent, stated.account.as_ref(), currency);
    if clearing_account.is_err() {
        let code = &currency.code;
        let text = format!("there is no clearing account for the creditor's bank in {code}");
        add_issue("CdtrAgt", Reason::CreditorAgent, text);
    }
    clearing_account.ok()
}

fn wrong_currency_message(stated: &StatedAccount, currency: &Currency, error: UnmappedReason) -> String {
    let code = &currency.code;
    match (&stated.currency, error) {
        (Some(account_currency), UnmappedReason::CurrencyMismatch) => {
            format!(
                "the account is held in {account_currency}, but the payment is in {code}; currency exchange is not supported"
            )
        }
        _ => format!("the account is not held in {code}; currency exchange is not supported"),
    }
}

fn check_account_pair(
    mapping: &Mapping,
    debit: &MappedAccount,
    credit: &MappedAccount,
    add_issue: &mut AddIssue<'_>,
) {
    use ids::AccountKind::Clearing;
    if debit.id() == credit.id() {
        let text = "debtor and creditor are the same account".to_owned();
        add_issue("CdtrAcct", Reason::InvalidCreditorAccount, text);
    } else if debit.kind == Clearing && credit.kind == Clearing && mapping.accepts_foreign_debtors() {
        let text = "neither the debtor's nor the creditor's account is at this bank".to_owned();
        add_issue("DbtrAcct", Reason::InvalidDebtorAccount, text);
    }
}

/// Plans every payment of a file and discards the results. Used for fuzzing.
pub(crate) fn plan_everything(mapping: &Mapping, file: &Initiation) {
    let calendar = payment_model::calendar::Calendar::new(mapping, jiff::Timestamp::UNIX_EPOCH);
    for batch in &file.batches {
        let mut sums = payment_model::sums::ControlTotals::default();
        batch.payments.iter().for_each(|payment| sums.add(payment));
        sums.check(batch.declared_totals, "PmtInf");
        for (index, payment) in batch.payments.iter().enumerate() {
            let view = PaymentView {
                file,
                batch,
                payment,
                index,
            };
            if let (Ok(_), Some(identity)) = (
                plan_transfer(mapping, view),
                crate::planning::identity::RowIdentity::from_row(mapping, &calendar, view),
            ) {
                calendar.start_of(identity.attributes.comparison_date());
                // Metadata must respect the size limit for any input.
                let bytes =
                    crate::planning::metadata::build_metadata(view, identity.attributes.file_created).len();
                assert!(
                    bytes <= crate::planning::metadata::METADATA_BYTES_MAX,
                    "metadata of {bytes} bytes"
                );
            }
        }
    }
}
