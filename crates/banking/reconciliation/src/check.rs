//! The offline report on a file's statements, which needs no ledger.

use crate::error::escape_controls;
use crate::{Amount, Balance, Statement};
use jiff::civil::Date;
use schemars::JsonSchema;
use serde::Serialize;
use std::fmt;

/// What a file contains. `Display` gives text for a terminal, with control characters escaped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct CheckReport {
    /// The statements in the file's order.
    pub statements: Vec<StatementCheck>,
    /// The number of entries in all statements.
    pub entries: usize,
    /// The number of statements that add up.
    pub statements_that_add_up: usize,
}

/// One statement of a file. Amounts are decimals in major units, and debits are negative.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct StatementCheck {
    /// `MT940`, or `camt.053` or `camt.054` with its version.
    pub format: String,
    /// The bank's id for the statement.
    pub id: String,
    /// The bank account.
    pub account: String,
    /// The account's currency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The last day that the statement covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub date: Option<Date>,
    /// The opening balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opening_balance: Option<String>,
    /// The closing balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closing_balance: Option<String>,
    /// The number of entries, including pending ones. A batch counts once.
    pub entries: usize,
    /// The number of entries that are not booked.
    pub pending_entries: usize,
    /// Whether the opening balance plus the booked entries equals the closing balance.
    pub adds_up: bool,
    /// What is missing or inconsistent.
    pub problems: Vec<String>,
}

/// Describes each statement and checks its balances.
#[must_use]
pub fn summarize(statements: &[Statement]) -> CheckReport {
    let statements: Vec<StatementCheck> = statements.iter().map(check).collect();
    CheckReport {
        entries: statements.iter().map(|statement| statement.entries).sum(),
        statements_that_add_up: statements.iter().filter(|statement| statement.adds_up).count(),
        statements,
    }
}

fn check(statement: &Statement) -> StatementCheck {
    let currency = statement.currency.as_deref();
    let decimals = currency
        .and_then(payment_model::iso_currency)
        .map_or(2, |currency| currency.minor_units);
    let text = |balance: &Option<Balance>| balance.as_ref().map(|balance| balance.amount.to_text(decimals));
    let mut problems: Vec<String> = balance_problem(statement, decimals).into_iter().collect();
    if let Some(other) = statement.currencies().find(|code| Some(*code) != currency) {
        problems.push(format!("The statement also has amounts in {other}."));
    }
    if statement.account.is_empty() {
        problems.push("The statement names no account.".to_owned());
    }
    let mut format = statement.format.to_string();
    if statement.is_notification {
        format = format.replace("camt.053", "camt.054");
    }
    StatementCheck {
        format,
        id: statement.id.clone(),
        account: statement.account.clone(),
        currency: statement.currency.clone(),
        date: statement.period().map(|(_, last)| last),
        opening_balance: text(&statement.opening),
        closing_balance: text(&statement.closing),
        entries: statement.entries.len(),
        pending_entries: statement.entries.len() - statement.booked_entries().count(),
        adds_up: statement.adds_up(),
        problems,
    }
}

/// Says why a statement does not add up.
pub(crate) fn balance_problem(statement: &Statement, decimals: u8) -> Option<String> {
    let missing = match (&statement.opening, &statement.closing) {
        (None, None) if statement.is_notification => return None,
        (None, None) => "opening or closing",
        (None, _) => "opening",
        (_, None) => "closing",
        _ => {
            let difference = statement
                .difference()
                .filter(|amount| *amount != Amount::default())?;
            let relation = if difference.is_negative() {
                "lower"
            } else {
                "higher"
            };
            let amount = difference.negated_if(difference.is_negative()).to_text(decimals);
            return Some(format!(
                "The closing balance is {amount} {relation} than the opening balance plus the entries."
            ));
        }
    };
    Some(format!("The statement has no {missing} balance."))
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for statement in &self.statements {
            writeln!(f, "{statement}")?;
        }
        writeln!(
            f,
            "Statements: {}. Entries: {}. Statements that add up: {}.",
            self.statements.len(),
            self.entries,
            self.statements_that_add_up
        )
    }
}

impl fmt::Display for StatementCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stated = |value: Option<String>| value.unwrap_or_else(|| "not stated".to_owned());
        let entries = match self.pending_entries {
            0 => self.entries.to_string(),
            pending => format!("{} ({pending} pending)", self.entries),
        };
        let adds_up = match (self.adds_up, self.format.starts_with("camt.054")) {
            (true, _) => "yes",
            (false, true) => "a notification has no balances",
            (false, false) => "no",
        };
        let rows = [
            ("account", self.account.clone()),
            ("currency", stated(self.currency.clone())),
            ("date", stated(self.date.map(|date| date.to_string()))),
            ("opening balance", stated(self.opening_balance.clone())),
            ("closing balance", stated(self.closing_balance.clone())),
            ("entries", entries),
            ("adds up", adds_up.to_owned()),
        ];
        writeln!(f, "Statement {} ({})", escape_controls(&self.id), self.format)?;
        let problems = self.problems.iter().map(|problem| ("problem", problem.clone()));
        for (label, value) in rows.into_iter().chain(problems) {
            writeln!(f, "  {label:<17}{}", escape_controls(&value))?;
        }
        Ok(())
    }
}
