//! Reads certificate and key files in the forms that users save them, and writes ours with fixed names and
//! permissions.

use crate::certificate::encode_pem;
use crate::{Certificate, PkiError};
use durable_file::Mode;
use rcgen::{KeyPair, PublicKeyData};
use std::fmt;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use x509_parser::prelude::{FromDer, X509CertificationRequest};

/// The contents of the PEM files that a service needs for TLS.
#[derive(Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// `authorities.pem`: the trusted CA bundle.
    pub authorities: String,
    /// `certificate.pem`: the service's certificate, with intermediates.
    pub certificate: String,
    /// `key.pem`, mode 0600. `None` if the key was generated elsewhere and is not stored here.
    pub key: Option<String>,
    /// `revoked.pem`: the certificate revocation lists.
    pub crls: String,
}

impl fmt::Debug for TlsFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsFiles")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

pub(crate) const AUTHORITIES_FILE: &str = "authorities.pem";
pub(crate) const CERTIFICATE_FILE: &str = "certificate.pem";
pub(crate) const KEY_FILE: &str = "key.pem";
pub(crate) const CRL_FILE: &str = "revoked.pem";

impl TlsFiles {
    /// Writes the files into a directory, creating it if needed. The certificate is written last, so a
    /// service that watches it sees all files updated.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn write(&self, directory: &Path) -> Result<(), PkiError> {
        durable_file::create_directories(directory, 0o777)
            .map_err(|e| PkiError::io("create", directory, e))?;
        write_atomically(&directory.join(AUTHORITIES_FILE), 0o644, &self.authorities)?;
        write_atomically(&directory.join(CRL_FILE), 0o644, &self.crls)?;
        if let Some(key) = &self.key {
            write_atomically(&directory.join(KEY_FILE), 0o600, key)?;
        }
        write_atomically(&directory.join(CERTIFICATE_FILE), 0o644, &self.certificate)
    }
}

/// Replaces a file atomically.
pub(crate) fn write_atomically(path: &Path, mode: u32, text: &str) -> Result<(), PkiError> {
    durable_file::replace(path, Mode::Exact(mode), text).map_err(|e| PkiError::io("write", path, e))
}

/// The contents of a PEM file, in order. Text between the blocks is ignored.
#[derive(Clone, Debug)]
pub struct PemFile {
    /// Certificates.
    pub certificates: Vec<Certificate>,
    /// The public key of each private key in the file.
    pub public_keys: Vec<Vec<u8>>,
    /// The public keys of certificate signing requests with a valid signature.
    pub csr_public_keys: Vec<Vec<u8>>,
    /// Whether the file contains certificate revocation lists.
    pub has_crls: bool,
}

impl PemFile {
    /// Reads a file with any line endings or byte order mark.
    ///
    /// # Errors
    /// Fails if the file is unreadable, empty or in another format. The error says how to convert it.
    pub fn read(path: &Path) -> Result<Self, PkiError> {
        let bytes = fs::read(path).map_err(|e| PkiError::io("read", path, e))?;
        Self::parse(&bytes).map_err(|problem| PkiError::file(path, problem))
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        let mut file = Self {
            certificates: Vec::new(),
            public_keys: Vec::new(),
            csr_public_keys: Vec::new(),
            has_crls: false,
        };
        let blocks =
            pem::parse_many(decode_pem_text(bytes)?).map_err(|error| format!("invalid PEM: {error}"))?;
        if blocks.is_empty() {
            return Err("the file contains no PEM block (-----BEGIN)".to_owned());
        }
        for block in &blocks {
            file.add_block(block)?;
        }
        Ok(file)
    }

    fn add_block(&mut self, block: &pem::Pem) -> Result<(), String> {
        let is_encrypted = block
            .headers()
            .iter()
            .any(|(_, value)| value.contains("ENCRYPTED"));
        match block.tag() {
            "CERTIFICATE" | "X509 CERTIFICATE" | "TRUSTED CERTIFICATE" => {
                self.certificates.push(Certificate::from_der(block.contents())?);
            }
            "ENCRYPTED PRIVATE KEY" => return Err(ENCRYPTED_KEY_MESSAGE.to_owned()),
            "PRIVATE KEY" | "EC PRIVATE KEY" | "RSA PRIVATE KEY" if is_encrypted => {
                return Err(ENCRYPTED_KEY_MESSAGE.to_owned());
            }
            "PRIVATE KEY" | "EC PRIVATE KEY" | "RSA PRIVATE KEY" => {
                let key = KeyPair::try_from(block.contents())
                    .map_err(|error| format!("the key cannot be used: {error}"))?;
                self.public_keys.push(key.subject_public_key_info());
            }
            "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => {
                self.csr_public_keys.push(csr_public_key(block.contents())?)
            }
            "X509 CRL" => self.has_crls = true,
            // OpenSSL writes the curve before the key.
            "EC PARAMETERS" | "DH PARAMETERS" => {}
            "PKCS7" => {
                return Err(
                    "the file is PKCS#7; convert it with `openssl pkcs7 -print_certs -in FILE -out NEW`"
                        .to_owned(),
                );
            }
            other => {
                return Err(format!(
                    "the file contains {other:?}, which is not a certificate, key, signing request or CRL"
                ));
            }
        }
        Ok(())
    }
}

const ENCRYPTED_KEY_MESSAGE: &str = "the key is encrypted, but services cannot prompt for a password; decrypt it with \
                         `openssl pkey -in FILE -out NEW` and give it mode 0600";

/// Verifies a certificate signing request's signature, and returns its public key.
fn csr_public_key(der: &[u8]) -> Result<Vec<u8>, String> {
    let (_, request) = X509CertificationRequest::from_der(der)
        .map_err(|error| format!("the signing request cannot be read: {error}"))?;
    let verification = request.verify_signature();
    verification.map_err(|_| "the signing request's signature does not match its public key".to_owned())?;
    Ok(request.certification_request_info.subject_pki.raw.to_vec())
}

/// Decodes a PEM file to text. PEM is ASCII in any encoding, so the byte order mark and the zero bytes of
/// UTF-16 can be dropped.
fn decode_pem_text(bytes: &[u8]) -> Result<String, String> {
    // DER starts with a SEQUENCE that has a long-form length.
    if let [0x30, 0x81..=0x84, ..] = bytes {
        let is_pkcs12 = bytes.get(4..7) == Some(&[2, 1, 3]);
        return Err(match is_pkcs12 {
            true => {
                "the file is PKCS#12; convert it with `openssl pkcs12 -in FILE -nodes -out NEW`".to_owned()
            }
            false => {
                "the file is DER, not PEM; convert it with `openssl x509 -inform DER -in FILE -out NEW` \
                      (use `openssl pkey` for a key, `openssl req` for a request, `openssl crl` for a CRL)"
                    .to_owned()
            }
        });
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let is_utf16 = bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff");
    let bytes: Vec<u8> = match is_utf16 {
        true => bytes[2..].iter().copied().filter(|byte| *byte != 0).collect(),
        false => bytes.to_vec(),
    };
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Reads a text file. Returns `None` if it does not exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, PkiError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(PkiError::io("read", path, error)),
    }
}

/// Rejects a private key file that other users can access.
pub(crate) fn check_key_permissions(path: &Path) -> Result<(), PkiError> {
    let metadata = fs::metadata(path).map_err(|e| PkiError::io("read", path, e))?;
    let mode = metadata.permissions().mode() & 0o777;
    match mode & 0o077 {
        0 => Ok(()),
        _ => Err(PkiError::file(
            path,
            format!("the file contains a private key but has mode {mode:o}; run chmod 600"),
        )),
    }
}

/// Concatenates certificates into a PEM bundle.
pub(crate) fn to_pem_bundle<'a>(certificates: impl IntoIterator<Item = &'a Certificate>) -> String {
    certificates
        .into_iter()
        .map(|certificate| encode_pem("CERTIFICATE", certificate.der()))
        .collect()
}

/// Lists a directory in sorted order. A missing directory is empty.
pub(crate) fn list_directory(directory: &Path) -> Result<Vec<PathBuf>, PkiError> {
    let read_error = |e| PkiError::io("read", directory, e);
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(read_error(error)),
    };
    let mut paths: Vec<PathBuf> = entries
        .map(|entry| entry.map(|it| it.path()))
        .collect::<Result<_, _>>()
        .map_err(read_error)?;
    paths.sort();
    Ok(paths)
}
