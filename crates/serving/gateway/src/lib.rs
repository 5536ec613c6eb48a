//! Authentication and authorization: the one enforcement point between clients and the node.
//!
//! A [`Gateway`] owns the node and never hands it out. Request handlers therefore have no other way to the
//! ledger: every write is authorized by its effects, and everything that is read comes back as a [`Filtered`]
//! value, which only this crate can construct. Each decision uses the current users, keys and policies, never
//! those from the start of a connection or stream.
//!
//! Each job has a type and a module: [`Reads`], [`Writes`], [`Controls`], [`Users`], [`Logins`] and [`Webhooks`]. The other modules
//! make up the [`Enforcer`], on which they all rest.
//!
//! This crate knows neither REST nor gRPC.
//!
//! # File map
//!
//! - Authentication: `authenticator.rs`. Authorization: `authorizer.rs`. Audit records: `auditing.rs`.
//! - Brute-force and enumeration thresholds: `abuse/rules.rs`.
//! - Sessions, second factors, passkeys and single sign-on: `login/`.
//! - Invitations and keys: `users.rs`. Privilege escalation: `users/privileges.rs`.
//! - The stages of a write: `writes/write_path.rs`. Idempotency keys: `writes/idempotency.rs`.
//! - Opening an account with its name, number and overdraft limit: `writes/account_openings.rs`.
//! - Captures and adjustments: `writes/held_transactions.rs`. Refunds: `writes/refunds.rs`. `payment-rules` plans them.
//! - Transactions: `writes/transactions.rs`. Previews: `writes/preview.rs`.
//! - Screening a request: `name_screening.rs`. Card numbers and mistyped IBANs in text: `writes/refused_text.rs`.
//! - The read filter: `reads/read_filter.rs`. Searches: `reads/search.rs`, `reads/payment_search.rs`.
//! - What an id names on each route: `reads/payment_ids.rs`.
//! - Events: `reads/events.rs`. The change feed: `reads/feed.rs`. Totals: `reads/financial_reports.rs`.
//! - Approvals, compliance, privacy and the replay of lost history: `controls/`.

mod abuse;
mod accounts;
pub mod action;
mod audit_expiry;
mod audit_resolver;
mod audit_returned;
mod audit_subjects;
mod auditing;
mod authenticator;
mod authorizer;
mod caller;
mod card_number_rule;
mod control_commands;
mod control_failures;
mod controls;
mod customer_text;
mod documents;
mod durability;
mod enforcer;
mod error;
mod explain;
mod gateway;
mod holder_screening;
pub mod login;
mod name_screening;
mod outbound;
mod payment_mapping;
mod probed;
mod read_flushes;
mod reads;
mod sharding;
mod suspensions;
mod time_zone;
mod unfiltered;
mod users;
mod webhooks;
mod writes;

pub use action::{Action, Permission};
pub use auditing::AuditNotes;
pub use authenticator::ListenerKind;
pub use authorizer::evaluator;
pub use caller::{Caller, Identity, Request};
pub use card_number_rule::EXEMPTABLE_FIELDS;
pub use controls::Controls;
pub use controls::approvals::VisibleProposal;
pub use customer_text::{HasAccounts, PaymentText};
pub use durability::{DurabilityNotes, LedgerDurabilities};
pub use enforcer::{Enforcer, Observer};
pub use error::AuthError;
pub use explain::{Explanation, TrialAccount, TrialRequest};
pub use gateway::Gateway;
pub use login::Logins;
pub use outbound::OutboundConfig;
pub use payment_mapping::StoredMapping;
pub use payment_view::{PaymentFacts, StatedPayment};
pub use reads::*;
pub use sharding::ShardPort;
pub use time_zone::BankZone;
pub use users::*;
pub use webhooks::Webhooks;
pub use writes::*;
