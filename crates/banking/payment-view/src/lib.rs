//! The one view of a payment: what a transfer belongs to, and its reference, text and parties.
//!
//! A transfer stores only what its own request said. When it is read, it inherits the rest from the first leg of its transaction, from its
//! hold and from the transfer that it refunds. [`Ancestry`] loads those, and [`Ancestry::facts`] combines them. A request's
//! text is read once, into a [`StatedPayment`], which the controls share.
//!
//! This crate must not authorize or store anything. The gateway hides the ancestors that a caller may not read; controls see all of them.
//!
//! # File map
//!
//! - A transfer's transaction, hold and original: `ancestry.rs`. What it inherits: `inheritance.rs`.
//! - Stated text: `stated.rs`. Writing typed details into it: `details.rs`. The keys that state a party: `spellings.rs`.
//! - Reading and validating parties: `party.rs`. The combined result: `facts.rs`.

mod ancestry;
mod details;
mod facts;
mod inheritance;
mod party;
mod spellings;
mod stated;

pub use ancestry::{Ancestry, Completeness, Member, Source};
pub use facts::PaymentFacts;
pub use inheritance::Fields;
pub use party::InvalidIdentifier;
pub use payment_model::details::{Party, Role};
pub use spellings::{spelled_field, spellings};
pub use stated::StatedPayment;
