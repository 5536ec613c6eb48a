//! What the importer and the node share: payments, amounts, identifiers, dates, the mapping, outcomes, and the importer's
//! interface to the ledger.
//!
//! It reads no payment file, so that an edit in the importer does not rebuild the gateway.
//!
//! # File map
//!
//! - The parties and attributes of any payment: `details.rs`. A file's payments: `payment.rs`. Reason codes: `outcome.rs`.
//! - Account numbers: `identifiers/iban.rs`. Currencies: `iso4217.rs`.
//! - The mapping file: `mapping/file.rs`. Its CSV columns: `mapping/csv.rs`. Resolving accounts:
//!   `mapping.rs`.

pub mod account_names;
pub mod calendar;
mod confirmation;
pub mod details;
pub mod directory;
mod error;
pub mod identifiers;
pub mod ids;
mod iso4217;
pub mod mapping;
mod money;
pub mod outcome;
mod payment;
pub mod port;
mod progress;
pub mod references;
pub mod sums;
pub mod uetr;
pub mod walk;

pub use calendar::StatedTime;
pub use confirmation::Confirmation;
pub use directory::{AccountNumber, NUMBERS_PER_CALL_MAX, NumberState};
pub use error::{LocatedError, PaymentsError, PortError};
pub use identifiers::{
    AccountRef, IdentError, make_iban, parse_bic, parse_iban, parse_stored_bic, primary_bic, same_bank,
};
pub use ids::{
    AccountKind, account_id, account_ids, account_reference, file_reference, is_opened_by_import,
    payment_reference, transfer_id,
};
pub use iso4217::{IsoCurrency, iso_currency};
pub use mapping::{BankMatch, CSV_COLUMNS, Currency, MappedAccount, Mapping, UnmappedReason};
pub use money::{AmountError, Decimal, format_minor, parse_amount};
pub use outcome::{
    BatchReport, ImportReport, Outcome, OutcomeCounts, PaymentReport, Suspicion, SuspicionKind,
    rejection_reason,
};
pub use payment::*;
pub use port::*;
pub use progress::{Progress, Stage};
pub use references::{cancellation_marker, canonical_entry_number};
pub use walk::{PaymentFile, VisitedPayment, Visitor, WalkEvent};
