//! Certificate revocation lists (CRLs). They are regenerated on every change.

use crate::certificate::{from_unix_seconds, serial_to_hex};
use crate::{CertificateAuthority, PkiError};
use data_encoding::HEXLOWER_PERMISSIVE;
use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use std::time::SystemTime;
use x509_parser::prelude::{CertificateRevocationList, FromDer};

/// A revoked certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// In the format of [`crate::Certificate::serial`].
    pub serial: String,
    /// The revocation time.
    pub revoked_at: SystemTime,
}

/// One CA's parsed CRL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Crl {
    pub number: u64,
    pub revocations: Vec<Revocation>,
}

impl CertificateAuthority {
    /// Signs a CRL and returns it as PEM. It is valid as long as the CA, because OpenSSL rejects all
    /// connections once a CRL has expired, and a changed CRL is distributed immediately.
    ///
    /// # Errors
    /// Fails if the CA has expired, or a serial is invalid.
    pub fn sign_crl(
        &self,
        revocations: &[Revocation],
        crl_number: u64,
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let to_crl_entry = |revocation: &Revocation| {
            Ok(RevokedCertParams {
                serial_number: SerialNumber::from_slice(&serial_to_bytes(&revocation.serial)?),
                revocation_time: revocation.revoked_at.into(),
                reason_code: None,
                invalidity_date: None,
            })
        };
        let params = CertificateRevocationListParams {
            this_update: (now - std::time::Duration::from_secs(3600)).into(),
            next_update: self.certificate().not_after.into(),
            crl_number: SerialNumber::from_slice(&crl_number.to_be_bytes()),
            issuing_distribution_point: None,
            revoked_certs: revocations
                .iter()
                .map(to_crl_entry)
                .collect::<Result<_, PkiError>>()?,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let signing_error = PkiError::crypto("sign a certificate revocation list");
        let list = params.signed_by(&self.issuer).map_err(signing_error)?;
        Ok(crate::certificate::encode_pem("X509 CRL", list.der()))
    }

    /// Finds this CA's CRL in a PEM file.
    pub(crate) fn find_own_crl(&self, text: &str) -> Option<Crl> {
        let is_signed_by_self = |list: &CertificateRevocationList<'_>| {
            let key = x509_parser::x509::SubjectPublicKeyInfo::from_der(&self.certificate().public_key);
            key.is_ok_and(|(_, key)| list.verify_signature(&key).is_ok())
        };
        parse_crls(text, is_signed_by_self).into_iter().next()
    }
}

/// Returns every revoked certificate in a file of CRLs, regardless of the issuer.
#[must_use]
pub fn parse_revocations(text: &str) -> Vec<Revocation> {
    parse_crls(text, |_| true)
        .into_iter()
        .flat_map(|list| list.revocations)
        .collect()
}

fn parse_crls(text: &str, filter: impl Fn(&CertificateRevocationList<'_>) -> bool) -> Vec<Crl> {
    let blocks = pem::parse_many(text).unwrap_or_default();
    let parse_block = |block: &pem::Pem| {
        let (_, list) = CertificateRevocationList::from_der(block.contents()).ok()?;
        let to_revocation = |entry: &x509_parser::prelude::RevokedCertificate<'_>| Revocation {
            serial: serial_to_hex(entry.raw_serial()),
            revoked_at: from_unix_seconds(entry.revocation_date.timestamp()),
        };
        filter(&list).then(|| Crl {
            number: list
                .crl_number()
                .and_then(|number| number.try_into().ok())
                .unwrap_or(0),
            revocations: list.iter_revoked_certificates().map(to_revocation).collect(),
        })
    };
    blocks.iter().filter_map(parse_block).collect()
}

fn serial_to_bytes(serial: &str) -> Result<Vec<u8>, PkiError> {
    let digits: String = serial.chars().filter(|c| *c != ':').collect();
    let digits = if digits.len().is_multiple_of(2) {
        digits
    } else {
        format!("0{digits}")
    };
    match HEXLOWER_PERMISSIVE.decode(digits.as_bytes()) {
        Ok(bytes) if !bytes.is_empty() => Ok(bytes),
        _ => Err(PkiError::field(
            "serial",
            format!("{serial:?} is not hexadecimal"),
        )),
    }
}
