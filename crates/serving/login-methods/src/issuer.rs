//! Issuers: external identity providers that authenticate users with signed tokens (OAuth 2, OpenID Connect).

mod assurance;
mod bearer;
mod claims;
mod http;
mod keys;
mod provider;
mod settings;
mod sign_on;
#[cfg(test)]
mod signer;
mod token;

pub use assurance::Assurance;
pub use bearer::BearerVerifier;
pub use claims::{ClaimRules, Identity};
pub use provider::Issuer;
pub use settings::IssuerSettings;
pub use sign_on::{PendingSignOn, SignOn, SignOnError, SignOnSettings, SignOnStart};
