//! The certificate authority, which defines the content of certificates and signs them. It must not access
//! the disk.

use crate::certificate::Certificate;
use crate::identity::check_dns_label;
use crate::{Identity, PkiError, SubjectAltName};
use data_encoding::HEXLOWER;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType, SerialNumber, SubjectPublicKeyInfo,
};
use std::fmt;
use std::time::{Duration, SystemTime};
use time::OffsetDateTime;

/// The default validity in days, of a CA and of the certificates that it issues.
pub const DEFAULT_VALIDITY_DAYS: (u32, u32) = (3650, 365);

/// New certificates are backdated by this much, to tolerate clock skew between hosts.
const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
/// About twenty years. Some software fails on dates that are far in the future.
const DAYS_MAX: u32 = 20 * 366;

/// The identity, host names and validity of a certificate to issue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The certificate's owner.
    pub identity: Identity,
    /// The names and addresses that clients connect to. A client-only certificate needs none.
    pub names: Vec<SubjectAltName>,
    /// The validity in days from now, capped at the CA's expiry.
    pub validity_days: u32,
}

impl Subject {
    /// Uses the default validity. A subject with a loopback address also gets `localhost`.
    #[must_use]
    pub fn new(identity: Identity, names: &[SubjectAltName]) -> Self {
        let (names, validity_days) = (SubjectAltName::with_loopback(names), DEFAULT_VALIDITY_DAYS.1);
        Self {
            identity,
            names,
            validity_days,
        }
    }
}

/// A certificate and its key, both PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct CertificateAndKey {
    /// The certificate, followed by any intermediates.
    pub certificate: String,
    /// Its private key (PKCS#8).
    pub key: String,
}

impl fmt::Debug for CertificateAndKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateAndKey")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

/// A certificate authority (CA).
pub struct CertificateAuthority {
    certificate: Certificate,
    pub(crate) issuer: Issuer<'static, KeyPair>,
}

impl fmt::Debug for CertificateAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateAuthority")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

impl CertificateAuthority {
    /// Creates a CA for the cluster or installation `scope`, valid for `days` from `now`.
    ///
    /// # Errors
    /// Fails if `scope` is not a valid DNS label, or the system's random generator fails.
    pub fn new(scope: &str, days: u32, now: SystemTime) -> Result<Self, PkiError> {
        check_dns_label("scope", scope)?;
        let serial = random_serial()?;
        let mut params = CertificateParams::default();
        // Each CA gets a unique name, because OpenSSL looks up the issuer by name.
        let serial_suffix = HEXLOWER.encode(&serial.as_ref()[1..5]);
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, scope);
        let name = format!("{} authority {serial_suffix}", &scope[..scope.len().min(40)]);
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.serial_number = Some(serial);
        (params.not_before, params.not_after) = validity_period(days, now)?;
        let key = generate_key()?;
        let certificate = params
            .self_signed(&key)
            .map_err(PkiError::crypto("create a CA"))?;
        Self::from_der(certificate.der(), key)
    }

    /// Loads a CA from the output of [`CertificateAuthority::to_certificate_and_key`].
    ///
    /// # Errors
    /// Fails if the certificate is not a CA certificate, or the key does not match it. The message does not
    /// name the file.
    pub fn from_certificate_and_key(pair: &CertificateAndKey) -> Result<Self, String> {
        let block = pem::parse(&pair.certificate).map_err(|error| error.to_string())?;
        let key = KeyPair::from_pem(&pair.key).map_err(|error| format!("the key cannot be used: {error}"))?;
        let authority = Self::from_der(block.contents(), key).map_err(|error| error.to_string())?;
        if !authority.certificate.is_ca {
            return Err("the certificate is not a CA certificate, so it cannot sign others".to_owned());
        }
        if authority.certificate.public_key != authority.issuer.key().subject_public_key_info() {
            return Err("the key does not belong to the certificate".to_owned());
        }
        Ok(authority)
    }

    fn from_der(der: &[u8], key: KeyPair) -> Result<Self, PkiError> {
        let certificate = Certificate::from_der(der).map_err(PkiError::Refused)?;
        let issuer = Issuer::from_ca_cert_der(&der.into(), key).map_err(PkiError::crypto("read a CA"))?;
        Ok(Self { certificate, issuer })
    }

    /// The CA's own certificate, which peers must trust.
    #[must_use]
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// The cluster or installation that the CA belongs to.
    #[must_use]
    pub fn scope(&self) -> &str {
        &self.certificate.organization
    }

    /// The DNS name that every certificate for this identity contains, regardless of its addresses.
    #[must_use]
    pub fn dns_name_of(&self, identity: &Identity) -> String {
        format!("{}.{}.shanraq", identity.name(), self.scope())
    }

    /// Exports the CA's certificate and key for storage.
    #[must_use]
    pub fn to_certificate_and_key(&self) -> CertificateAndKey {
        CertificateAndKey {
            certificate: self.certificate.to_pem(),
            key: self.issuer.key().serialize_pem(),
        }
    }

    /// Issues a certificate with a new key.
    ///
    /// # Errors
    /// Fails if the CA has expired, or the system's random generator fails.
    pub fn issue(&self, subject: &Subject, now: SystemTime) -> Result<CertificateAndKey, PkiError> {
        let key = generate_key()?;
        Ok(CertificateAndKey {
            certificate: self.sign(subject, &key, now)?,
            key: key.serialize_pem(),
        })
    }

    /// Issues a certificate for an existing key. `public_key` is its `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// Fails like [`CertificateAuthority::issue`], or if the key type is unsupported.
    pub fn issue_for_key(
        &self,
        subject: &Subject,
        public_key: &[u8],
        now: SystemTime,
    ) -> Result<String, PkiError> {
        let key = SubjectPublicKeyInfo::from_der(public_key)
            .map_err(PkiError::crypto("certify a key of this type"))?;
        self.sign(subject, &key, now)
    }

    fn sign(&self, subject: &Subject, key: &impl PublicKeyData, now: SystemTime) -> Result<String, PkiError> {
        if self.certificate.not_after <= now {
            let name = &self.certificate.name;
            return Err(PkiError::Refused(format!(
                "the CA {name:?} has expired and can no longer sign certificates; create a new CA"
            )));
        }
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::OrganizationName, self.scope());
        if let Some(name) = subject.identity.common_name() {
            params.distinguished_name.push(DnType::CommonName, name);
        }
        params.subject_alt_names = self.subject_alt_names(subject)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Members of a cluster are each other's clients and servers.
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        params.serial_number = Some(random_serial()?);
        (params.not_before, params.not_after) = validity_period(subject.validity_days, now)?;
        params.not_after = params.not_after.min(self.certificate.not_after.into());
        let certificate = params
            .signed_by(key, &self.issuer)
            .map_err(PkiError::crypto("sign a certificate"))?;
        Ok(certificate.pem())
    }

    fn subject_alt_names(&self, subject: &Subject) -> Result<Vec<SanType>, PkiError> {
        let to_ia5 = |to_ia5: String| to_ia5.try_into().map_err(PkiError::crypto("encode a name"));
        let identity_dns_name = self.dns_name_of(&subject.identity);
        let mut names = vec![
            SanType::DnsName(to_ia5(identity_dns_name)?),
            SanType::URI(to_ia5(subject.identity.uri())?),
        ];
        for name in &subject.names {
            names.push(match name {
                SubjectAltName::Ip(ip) => SanType::IpAddress(*ip),
                SubjectAltName::Dns(name) => SanType::DnsName(to_ia5(name.clone())?),
            });
        }
        Ok(names)
    }
}

/// Generates a P-256 key. That curve is supported by all TLS libraries, and has the fastest signing among
/// such curves.
fn generate_key() -> Result<KeyPair, PkiError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(PkiError::crypto("generate a key"))
}

/// Returns a random serial, so that two CAs with the same name never issue the same one. A serial must be
/// positive and at most 20 bytes.
fn random_serial() -> Result<SerialNumber, PkiError> {
    let mut bytes = [0_u8; 16];
    aws_lc_rs::rand::fill(&mut bytes)
        .map_err(|_| PkiError::Refused("the system's random generator failed".to_owned()))?;
    bytes[0] = bytes[0] & 0x7f | 0x40;
    Ok(SerialNumber::from_slice(&bytes))
}

fn validity_period(days: u32, now: SystemTime) -> Result<(OffsetDateTime, OffsetDateTime), PkiError> {
    if !(1..=DAYS_MAX).contains(&days) {
        return Err(PkiError::field(
            "days",
            format!("{days} is out of range; use 1 to {DAYS_MAX}"),
        ));
    }
    Ok(((now - CLOCK_SKEW_ALLOWANCE).into(), (now + DAY * days).into()))
}
