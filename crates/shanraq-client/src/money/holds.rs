//! Captures in several parts, increases and extensions of a held transaction or of one hold.
//!
//! Each books a transaction of its own. A new hold then continues the first one, which a transfer with a `pending_id` does
//! not reach. These calls do, given the first id.

use super::requests::accounts_json;
use super::{AccountKey, Booking, FollowUp, Portion};
use crate::{Client, RequestError};
use ledger::{Amount, TransferId};
use serde_json::json;

/// What holds the money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// A held transaction.
    Transaction(u128),
    /// One hold.
    Transfer(TransferId),
}

impl Held {
    fn path(self, action: &str) -> String {
        match self {
            Self::Transaction(id) => format!("/v1/transactions/{id}/{action}"),
            Self::Transfer(id) => format!("/v1/transfers/{id}/{action}"),
        }
    }
}

/// What a capture does with the money that it does not post.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remainder {
    /// The capture is final.
    Release,
    /// It stays held for further captures.
    Keep,
}

/// An increase, an extension, or both. Give at most one of `add_amount` and `add_accounts`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Adjustment {
    /// How much more to hold. The node divides it among the legs.
    pub add_amount: Option<Amount>,
    /// How much more to hold for each of these credited accounts.
    pub add_accounts: Option<Vec<(AccountKey, Amount)>>,
    /// The seconds from now until the hold expires, or 0 for never. `None` keeps the expiry.
    pub timeout_s: Option<u32>,
}

impl Client {
    /// Captures a portion of what is still held.
    pub async fn capture_portion(
        &self,
        held: Held,
        portion: &Portion,
        remainder: Remainder,
        capture: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let mut fields = portion.to_json();
        fields["final"] = json!((remainder == Remainder::Keep).then_some(false));
        self.request(&capture.to_request(held.path("capture"), fields))
            .await
    }

    /// Releases what remains of one hold, also after captures and adjustments.
    pub async fn void_transfer(&self, hold: TransferId, void: &FollowUp) -> Result<Booking, RequestError> {
        let path = Held::Transfer(hold).path("void");
        self.request(&void.to_request(path, json!({}))).await
    }

    /// Increases or extends what is held. The follow-up must have no metadata or details.
    pub async fn adjust(
        &self,
        held: Held,
        adjustment: &Adjustment,
        follow_up: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let fields = json!({
            "add_amount": adjustment.add_amount.map(|it| it.to_string()),
            "add_accounts": adjustment.add_accounts.as_deref().map(accounts_json),
            "timeout": adjustment.timeout_s,
        });
        self.request(&follow_up.to_request(held.path("adjust"), fields))
            .await
    }
}
