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
pub use payment_view::{Party, PaymentFacts, StatedPayment};
pub use reads::*;
pub use sharding::ShardPort;
pub use time_zone::BankZone;
pub use users::*;
pub use webhooks::Webhooks;
pub use writes::*;
