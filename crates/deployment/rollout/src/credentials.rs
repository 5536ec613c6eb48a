//! The certificates and the token with which an operator's commands authenticate to a cluster.

use connect::tls::{Credentials, FileFault, KeyPairPaths, TlsPaths};
use connect::{Secret, Token};
use std::path::Path;
use storage::{FileSystem, KeyError, KeyRing, member_proofs};
use topology::{OPERATOR_CERT_DIR, TlsMode, Topology, gateway_cert_dir};

/// Loads the operator's TLS credentials from the secrets directory. Returns `None` if TLS is off or the
/// directory is not on this machine.
///
/// # Errors
/// The files cannot be used. Callers must not fall back to plaintext.
pub fn operator_credentials(
    secrets_dir: &Path,
    topology: &Topology,
) -> Result<Option<Credentials>, FileFault> {
    read_credentials(secrets_dir, Path::new(OPERATOR_CERT_DIR), topology)
}

/// The TLS credentials for etcd's HTTP gateways, which reject certificates with a common name.
pub fn gateway_credentials(
    secrets_dir: &Path,
    topology: &Topology,
) -> Result<Option<Credentials>, FileFault> {
    match gateway_cert_dir(topology) {
        Some(files) => read_credentials(secrets_dir, &files, topology),
        None => Ok(None),
    }
}

fn read_credentials(
    secrets_dir: &Path,
    subdirectory: &Path,
    topology: &Topology,
) -> Result<Option<Credentials>, FileFault> {
    let Some(mode) = topology
        .tls
        .filter(|mode| *mode != TlsMode::Off && secrets_dir.exists())
    else {
        return Ok(None);
    };
    let file = |name| secrets_dir.join(subdirectory).join(name);
    Credentials::read(TlsPaths {
        authorities: Some(file("authorities.pem")),
        own: Some(KeyPairPaths {
            certificate: file("certificate.pem"),
            key: file("key.pem"),
        }),
        revoked: Some(file("revoked.pem")),
        plain: mode == TlsMode::Both,
    })
    .map(Some)
}

/// Fails if [`operator_token`] has no token because the key provider cannot be used.
///
/// # Errors
/// [`KeyError::Provider`].
pub fn require_key_provider(secrets_dir: &Path) -> Result<(), KeyError> {
    match KeyRing::read_file(&FileSystem, &secrets_dir.join("ledger-keys")) {
        Err(error @ KeyError::Provider { .. }) => Err(error),
        _ => Ok(()),
    }
}

/// The token with which an operator authenticates to nodes, derived from the ledger's data keys. Returns no
/// token if the secrets directory is not on this machine.
pub fn operator_token(secrets_dir: &Path) -> Token {
    let keys = KeyRing::read_file(&FileSystem, &secrets_dir.join("ledger-keys"));
    keys.map_or(Token::None, |keys| {
        Token::Member(Secret::new(member_proofs(&keys).swap_remove(0)))
    })
}
