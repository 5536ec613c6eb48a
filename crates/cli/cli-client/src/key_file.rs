//! Stores the CLI user's access key and decides which servers may receive it. This module must never print
//! the key.

use anyhow::{Context, Result, bail, ensure};
use connect::{Address, Host, Secret, Tls, Token};
use durable_file::Mode;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The environment variable that overrides the default path.
const KEY_FILE_VARIABLE: &str = "SHANRAQ_KEY_FILE";
/// A cluster without TLS has an administrator too, whom the commands could not reach otherwise.
const PLAINTEXT_VARIABLE: &str = "SHANRAQ_ALLOW_PLAINTEXT";

/// The address of a node that nobody has configured.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:7400";

/// Returns the key's path: `SHANRAQ_KEY_FILE`, or `~/.config/shanraq/key`.
pub fn path() -> Result<PathBuf> {
    if let Some(file) = std::env::var_os(KEY_FILE_VARIABLE) {
        return Ok(file.into());
    }
    let config_directory = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let config_directory =
        config_directory.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".config")));
    let config_directory = config_directory
        .with_context(|| format!("there is no home directory; set {KEY_FILE_VARIABLE} to the key file"))?;
    Ok(config_directory.join("shanraq/key"))
}

/// Stores a key for later commands to the node at `url`, and returns its path. An existing key is backed up first, because
/// it may be the only copy. Only a session stored by `login` is overwritten.
pub fn save(key: &str, url: &str) -> Result<PathBuf> {
    let path = path()?;
    if path.exists() && !holds_session()? {
        let unused_path = (1..)
            .map(|number| with_suffix(&path, &format!("replaced-{number}")))
            .find(|name| !name.exists());
        let backup = unused_path.expect("the range is unbounded");
        fs::copy(&path, &backup).with_context(|| {
            format!(
                "cannot back up the key in {} to {}",
                path.display(),
                backup.display()
            )
        })?;
        eprintln!(
            "the previous key in {} was moved to {}",
            path.display(),
            backup.display()
        );
    }
    // In this order, an interruption never leaves one ledger's key with another ledger's address.
    if !is_saved_for(url)? {
        for stale in [&path, &device_token_path()?]
            .into_iter()
            .filter(|it| it.exists())
        {
            fs::remove_file(stale).with_context(|| format!("cannot remove {}", stale.display()))?;
        }
        write_private(&addresses_path()?, &comparable_address(url))?;
    }
    write_private(&path, key)?;
    Ok(path)
}

/// The file that lists the addresses which may receive the stored key, one on each line.
fn addresses_path() -> Result<PathBuf> {
    Ok(with_suffix(&path()?, "addresses"))
}

/// Whether the node at `url` may receive the stored key. A key that [`KEY_FILE_VARIABLE`] names may go anywhere.
pub fn is_saved_for(url: &str) -> Result<bool> {
    if std::env::var_os(KEY_FILE_VARIABLE).is_some() {
        return Ok(true);
    }
    let file = addresses_path()?;
    let listed = match file.exists() {
        true => toml_file::read_text(&file)?,
        false => DEFAULT_ADDRESS.to_owned(),
    };
    let wanted = comparable_address(url);
    Ok(listed
        .split_whitespace()
        .any(|it| comparable_address(it) == wanted))
}

/// An address without its scheme, in one spelling.
fn comparable_address(url: &str) -> String {
    let address = crate::grpc::parse_address(url).map_or_else(|_| url.to_owned(), |it| it.to_string());
    let address = address.to_ascii_lowercase();
    match address.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => address,
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}

/// The public id of the stored key.
fn stored_id(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    storage::split_access_key(text.trim()).map(|(id, _)| id.to_owned())
}

/// Records that the stored key is a session, which the next login may replace.
pub fn mark_as_session() -> Result<()> {
    let path = path()?;
    write_private(
        &with_suffix(&path, "session"),
        &stored_id(&path).unwrap_or_default(),
    )
}

/// Whether the stored key is the session of the last `login`.
pub fn holds_session() -> Result<bool> {
    let path = path()?;
    let session_key_id = fs::read_to_string(with_suffix(&path, "session")).unwrap_or_default();
    Ok(stored_id(&path).is_some_and(|id| id == session_key_id.trim()))
}

/// Removes the stored key.
pub fn remove() -> Result<()> {
    let path = path()?;
    fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))
}

/// Returns the path of the device token from a login. The token exempts this device from delays caused by
/// others' failed logins.
pub fn device_token_path() -> Result<PathBuf> {
    Ok(path()?.with_extension("device"))
}

/// Atomically writes a file that only its owner can read.
pub fn write_private(path: &Path, text: &str) -> Result<()> {
    durable_file::create_directories(durable_file::directory_of(path), 0o777)
        .and_then(|()| durable_file::replace(path, Mode::PRIVATE, format!("{text}\n")))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// A command can open several connections to one server.
fn warn_once(warning: String) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut printed = PRINTED.lock().unwrap_or_else(PoisonError::into_inner);
    if !printed.contains(&warning) {
        eprintln!("{warning}");
        printed.insert(warning);
    }
}

/// Returns the credential for a server: the stored key, if it was saved for that server. It is sent in
/// plaintext beyond loopback only if [`PLAINTEXT_VARIABLE`] allows that.
pub fn token_for(url: &str, tls: &Tls) -> Result<Token> {
    let path = path()?;
    let Ok(metadata) = fs::metadata(&path) else {
        ensure!(
            std::env::var_os(KEY_FILE_VARIABLE).is_none(),
            "{KEY_FILE_VARIABLE}: cannot read {}",
            path.display()
        );
        return Ok(Token::None);
    };
    if !is_saved_for(url)? {
        warn_once(format!(
            "not sending the saved key to {url}; if that is the same ledger, add the address to {}",
            addresses_path()?.display()
        ));
        return Ok(Token::None);
    }
    if metadata.permissions().mode() & 0o077 != 0 {
        bail!(
            "{}: is readable by others; run `chmod 600` on it and get a new key",
            path.display()
        );
    }
    if !is_private_connection(url, tls) && std::env::var_os(PLAINTEXT_VARIABLE).is_none_or(|it| it != "1") {
        warn_once(format!(
            "not sending the key to {url} in plaintext; use https:// with --ca-file, or set {PLAINTEXT_VARIABLE}=1"
        ));
        return Ok(Token::None);
    }
    Ok(Token::Key(Secret::from_file(&path)?))
}

/// Whether the connection is safe from eavesdropping, through loopback or TLS.
pub fn is_private_connection(url: &str, tls: &Tls) -> bool {
    let authority = url.rsplit_once("://").map_or(url, |(_, authority)| authority);
    let is_loopback = authority
        .parse::<Address>()
        .is_ok_and(|address| match address.host() {
            Host::Ip(ip) => ip.is_loopback(),
            Host::Name(name) => name == "localhost",
        });
    is_loopback
        || url.starts_with("https://")
        || (tls.is_on() && !tls.allows_plaintext() && !url.starts_with("http://"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_sent_in_plaintext_only_to_loopback() {
        for (url, expected) in [
            ("127.0.0.1:7400", true),
            ("http://localhost:7400", true),
            ("[::1]:7400", true),
            ("https://192.0.2.1:7400", true),
            ("192.0.2.1:7400", false),
            ("http://192.0.2.1:7400", false),
            ("localhost.example:7400", false),
        ] {
            assert_eq!(is_private_connection(url, &Tls::Off), expected, "{url}");
        }
    }
}
