//! What every layer shares: payments, amounts, identifiers, dates, the mapping, outcomes, and the interface to the ledger.

pub mod account_names;
pub(crate) mod calendar;
pub(crate) mod confirmation;
pub(crate) mod directory;
pub(crate) mod error;
pub(crate) mod identifiers;
pub(crate) mod ids;
pub(crate) mod iso4217;
pub(crate) mod mapping;
pub(crate) mod money;
pub(crate) mod outcome;
pub(crate) mod payment;
pub(crate) mod port;
pub(crate) mod progress;
pub(crate) mod sums;
pub(crate) mod uetr;
pub(crate) mod walk;

pub use calendar::StatedTime;
pub use confirmation::Confirmation;
pub use directory::{AccountNumber, NUMBERS_PER_CALL_MAX, NumberState};
pub use error::{LocatedError, PaymentsError, PortError};
pub use identifiers::{AccountRef, IdentError, make_iban, parse_bic, parse_iban, primary_bic, same_bank};
pub use ids::{
    AccountKind, account_id, account_ids, account_reference, file_reference, is_opened_by_import,
    payment_reference, transfer_id,
};
pub use iso4217::{IsoCurrency, iso_currency};
pub use mapping::{
    BankMatch, CSV_COLUMNS, Currency, DuplicatePolicy, MappedAccount, Mapping, UnmappedReason,
};
pub use money::{AmountError, Decimal, format_minor, parse_amount};
pub use outcome::{
    BatchReport, ImportReport, Outcome, OutcomeCounts, PaymentReport, Suspicion, SuspicionKind,
    rejection_reason,
};
pub use payment::*;
pub use port::*;
pub use progress::{Progress, Stage};
pub use walk::{PaymentFile, VisitedPayment, Visitor, WalkEvent};
