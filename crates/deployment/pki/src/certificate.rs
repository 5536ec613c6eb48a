//! Parses X.509 certificates.

use crate::{Identity, SubjectAltName};
use data_encoding::HEXLOWER;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::x509::X509Name;

/// A parsed certificate from any issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The common name, or the whole subject if there is none.
    pub name: String,
    /// The common name.
    pub common_name: Option<String>,
    /// The organization, which is the cluster's name in our certificates. May be empty.
    pub organization: String,
    /// The issuer's common name.
    pub issuer: String,
    /// The serial number in hexadecimal, unique per CA.
    pub serial: String,
    /// The start of the validity period.
    pub not_before: SystemTime,
    /// The expiry time.
    pub not_after: SystemTime,
    /// The DNS names and IP addresses among the subject alternative names.
    pub names: Vec<SubjectAltName>,
    /// The owner's identity, if this is one of our certificates.
    pub identity: Option<Identity>,
    /// Whether this is a CA certificate.
    pub is_ca: bool,
    /// The `SubjectPublicKeyInfo`.
    pub public_key: Vec<u8>,
    der: Vec<u8>,
}

impl Certificate {
    /// Parses a DER-encoded certificate.
    ///
    /// # Errors
    /// Returns a description of the problem.
    pub fn from_der(der: &[u8]) -> Result<Self, String> {
        let parse_error = |error: &dyn std::fmt::Display| format!("the certificate cannot be read: {error}");
        let (_, parsed) = X509Certificate::from_der(der).map_err(|error| parse_error(&error))?;
        let san_extension = parsed
            .subject_alternative_name()
            .map_err(|error| parse_error(&error))?;
        let alt_names = san_extension
            .map(|it| it.value.general_names.clone())
            .unwrap_or_default();
        let identity = alt_names.iter().find_map(|name| match name {
            GeneralName::URI(uri) => Identity::from_uri(uri),
            _ => None,
        });
        Ok(Self {
            name: common_name(parsed.subject()),
            common_name: Some(first_value(parsed.subject().iter_common_name()))
                .filter(|name| !name.is_empty()),
            organization: first_value(parsed.subject().iter_organization()),
            issuer: common_name(parsed.issuer()),
            serial: serial_to_hex(parsed.raw_serial()),
            not_before: from_unix_seconds(parsed.validity().not_before.timestamp()),
            not_after: from_unix_seconds(parsed.validity().not_after.timestamp()),
            names: alt_names.iter().filter_map(host_name).collect(),
            identity,
            is_ca: parsed.is_ca(),
            public_key: parsed.public_key().raw.to_vec(),
            der: der.to_vec(),
        })
    }

    /// The DER encoding.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// The PEM encoding.
    #[must_use]
    pub fn to_pem(&self) -> String {
        encode_pem("CERTIFICATE", &self.der)
    }

    /// Whether `authority` signed it.
    #[must_use]
    pub fn is_signed_by(&self, authority: &Self) -> bool {
        let parsed = X509Certificate::from_der(&self.der);
        let signer = X509Certificate::from_der(&authority.der);
        match (parsed, signer) {
            (Ok((_, own)), Ok((_, signer))) => {
                own.issuer() == signer.subject() && own.verify_signature(Some(signer.public_key())).is_ok()
            }
            _ => false,
        }
    }
}

/// Encodes PEM with Unix line endings, which every parser accepts.
pub(crate) fn encode_pem(tag: &str, der: &[u8]) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(tag, der), config)
}

pub(crate) fn serial_to_hex(bytes: &[u8]) -> String {
    let leading_zeros = bytes.iter().take_while(|byte| **byte == 0).count();
    HEXLOWER.encode(&bytes[leading_zeros..])
}

pub(crate) fn from_unix_seconds(unix_s: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(unix_s.try_into().unwrap_or(0))
}

fn host_name(name: &GeneralName<'_>) -> Option<SubjectAltName> {
    match name {
        GeneralName::DNSName(name) => Some(SubjectAltName::Dns((*name).to_owned())),
        GeneralName::IPAddress(bytes) => {
            let ipv4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let ipv6 = <[u8; 16]>::try_from(*bytes).map(IpAddr::from);
            ipv4.or(ipv6).ok().map(SubjectAltName::Ip)
        }
        _ => None,
    }
}

fn common_name(name: &X509Name<'_>) -> String {
    match first_value(name.iter_common_name()) {
        empty if empty.is_empty() => name.to_string(),
        common => common,
    }
}

fn first_value<'a>(
    mut values: impl Iterator<Item = &'a x509_parser::x509::AttributeTypeAndValue<'a>>,
) -> String {
    values
        .next()
        .and_then(|value| value.as_str().ok())
        .unwrap_or_default()
        .to_owned()
}
