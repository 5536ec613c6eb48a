//! A payment's parties and texts.

use crate::rest::without_nulls;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Who pays whom, and why. A capture, void or refund inherits what it does not state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaymentDetails {
    /// Who pays.
    pub debtor: Option<Party>,
    /// Who is paid.
    pub creditor: Option<Party>,
    /// The text for the payee, of at most 1,000 characters.
    pub remittance: Option<String>,
    /// The payer's own id of the payment, of at most 35 characters.
    pub end_to_end_id: Option<String>,
    /// The purpose code of ISO 20022, such as `SALA`.
    pub purpose: Option<String>,
}

/// A debtor or a creditor. It may be a customer of another bank, for whom a clearing account stands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Party {
    /// The name of the person or company.
    pub name: Option<String>,
    /// An IBAN or another number. One that has the shape of an IBAN must be valid.
    pub account_number: Option<String>,
    /// A BIC or a clearing system's member id. One that has the shape of a BIC must be valid.
    pub bank: Option<String>,
    /// The bank's name.
    pub bank_name: Option<String>,
    /// The bank's address. It may have several lines.
    pub bank_address: Option<String>,
    /// The street address. It may have several lines.
    pub address: Option<String>,
    /// The postcode of the address.
    pub post_code: Option<String>,
    /// The town of the address.
    pub town: Option<String>,
    /// The country of the address, usually a code such as `DE`.
    pub country: Option<String>,
    /// The country in which the person lives, or from which the company is directed.
    pub country_of_residence: Option<String>,
}

impl PaymentDetails {
    /// Adds the stated details to the JSON object `request`.
    pub(super) fn add_to(&self, mut request: Value) -> Value {
        if let Value::Object(stated) = without_nulls(json!(self)) {
            for (name, value) in stated {
                request[name] = without_nulls(value);
            }
        }
        request
    }
}
