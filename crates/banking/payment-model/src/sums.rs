//! Checks a header's declared count and control sum against the payments. A mismatch rejects the whole group
//! or batch.

use crate::{Decimal, DeclaredTotals, Issue, Payment, Reason};

/// The running count and sum of payments.
#[derive(Clone, Copy, Debug)]
pub struct ControlTotals {
    pub count: u64,
    /// `None` if the sum cannot be computed.
    sum: Option<Decimal>,
    /// The line of the first payment without a valid amount; 0 if there is none.
    first_invalid_line: u64,
}

impl Default for ControlTotals {
    fn default() -> Self {
        Self {
            count: 0,
            sum: Some(Decimal::default()),
            first_invalid_line: 0,
        }
    }
}

impl ControlTotals {
    pub fn add(&mut self, payment: &Payment) {
        self.count += 1;
        if payment.amount.is_none() && self.first_invalid_line == 0 {
            self.first_invalid_line = payment.line;
        }
        self.sum = self.sum.and_then(|sum| sum.checked_add(payment.amount?));
    }

    /// Returns the mismatches with a header's declared totals. `element` is the header's element name.
    pub fn check(&self, declared: DeclaredTotals, element: &str) -> Vec<Issue> {
        let mut issues = Vec::new();
        let mut add_issue = |line, path: &str, reason, text| {
            issues.push(Issue {
                line,
                path: format!("{element}/{path}"),
                reason,
                text,
            });
        };
        let count = self.count;
        if let Some(claimed) = declared.count
            && claimed != count
        {
            let text = format!("claims {claimed} payments, but there are {count}");
            add_issue(declared.count_line, "NbOfTxs", Reason::PaymentCount, text);
        }
        if let Some(claimed) = declared.sum {
            let text = match self.sum {
                Some(sum) if sum.same_value(claimed) => return issues,
                Some(sum) => {
                    let (claimed, sum) = (claimed.to_text(), sum.to_text());
                    format!("claims {claimed}, but the amounts add up to {sum}")
                }
                None => {
                    let line = self.first_invalid_line;
                    format!("cannot be checked: the payment at line {line} has no valid amount")
                }
            };
            add_issue(declared.sum_line, "CtrlSum", Reason::ControlSum, text);
        }
        issues
    }
}
