//! The requests and responses of the REST API, shared by the server, the console and the command line.
//!
//! Amounts are in minor units, and times in nanoseconds since 1970. A field that may be absent, or that a
//! policy can hide, is optional. Any other missing field is an error, never zero.
//!
//! The names and doc comments of the types that derive `JsonSchema` are published in the OpenAPI
//! specification. The server parses and renders batches by hand, and tests compare those bodies with the schemas.
//! Its deserializer cannot flatten, so the `details` of a capture or a refund skip deserializing, and it reads them separately.
//!
//! This crate performs no I/O, and must not depend on a node or an HTTP library.
//!
//! # File map
//!
//! - Each resource has a file, and those of compliance are in `compliance/`.
//! - Field types and their limits: `values/`.

/// Declares an enum whose variants are strings in JSON.
macro_rules! named_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $text:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[schemars(inline)]
        pub enum $name {
            $(#[serde(rename = $text)] $variant,)+
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl $name {
            /// Every value.
            pub const ALL: &[Self] = &[$(Self::$variant),+];
            /// The name of every value.
            pub const NAMES: &[&str] = &[$($text),+];

            /// The name in JSON.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }
        }
    };
}

pub mod account_numbers;
pub mod accounts;
pub mod approvals;
pub mod cases;
pub mod compliance;
pub mod diagnostics;
pub mod incidents;
pub mod journal_files;
pub mod ledgers;
pub mod node_status;
pub mod payment_files;
pub mod payments;
pub mod privacy;
pub mod problems;
pub mod queries;
pub mod recovery;
pub mod reports;
pub mod scaling;
pub mod schedule;
pub mod stages;
pub mod statements;
pub mod time_zone;
pub mod transactions;
pub mod transfers;
pub mod values;
pub mod versions;

#[cfg(test)]
mod tests;
