//! A private CA, and the certificates with which a cluster's services authenticate each other.
//!
//! This crate provides CAs ([`CertificateAuthority`]), certificate subjects ([`Identity`]), certificate
//! parsing ([`Certificate`]), revocation lists, storage in a directory ([`Store`]) and tolerant PEM parsing.
//! It must not open sockets, read the clock (time is an argument), or depend on the services that use
//! certificates.
//!
//! # File map
//!
//! - Authorities and the contents of certificates: `authority.rs`. Identities: `identity.rs`.
//! - Revocation lists: `revocation.rs`. The directory: `store.rs`.
#![deny(missing_docs)]

mod authority;
mod certificate;
mod error;
mod files;
mod identity;
mod issuance_log;
mod name;
mod revocation;
mod store;

pub use authority::{CertificateAndKey, CertificateAuthority, DEFAULT_VALIDITY_DAYS, Subject};
pub use certificate::Certificate;
pub use error::PkiError;
pub use files::{PemFile, TlsFiles};
pub use identity::{Identity, Role};
pub use name::SubjectAltName;
pub use revocation::{Revocation, parse_revocations};
pub use store::{IssuedCertificate, RenewalKey, RotationStage, Store};
