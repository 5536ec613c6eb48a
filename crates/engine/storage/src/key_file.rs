//! The key file format, which `docs/development/stored-formats.md` specifies. Nothing here calls a key provider.
//!
//! Version 2 is written whenever it can express the contents, so that an earlier release can read the file.

use crate::keys::{decode_hex_key, hex};
use crate::{DataKey, KeyError, KeyId, Storage};
use aws_lc_rs::digest::{SHA256, digest};
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::path::Path;

/// The start of a key file's first line, which the format version follows.
const MAGIC: &str = "shanraq-keys";
/// The start of a key file's last line, which holds the checksum.
const CHECKSUM_PREFIX: &str = "check ";
const CHECKSUM_BYTES: usize = 8;
/// The provider that stores keys unwrapped.
const FILE_PROVIDER: &str = "file";

/// What a data key may be used for. A key in any state decrypts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyState {
    /// Distributed ahead of its use. Its proofs are accepted, because another process may already use it.
    Staged,
    /// Encrypts new data and makes proofs.
    Current,
    /// No longer current. Its proofs are accepted, because another process may still use it.
    Previous,
    /// Retired. It verifies stored credentials and recognizes retries, but its proofs are rejected.
    DecryptOnly,
}

impl KeyState {
    /// The name in key files, metrics and command output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Staged => "staged",
            Self::Current => "current",
            Self::Previous => "previous",
            Self::DecryptOnly => "decrypt-only",
        }
    }

    /// The inverse of [`Self::as_str`].
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let states = [Self::Staged, Self::Current, Self::Previous, Self::DecryptOnly];
        states.into_iter().find(|state| state.as_str() == name)
    }

    /// The state of a key in versions 1 and 2, which record only the current key.
    fn implied(id: KeyId, current: KeyId) -> Self {
        match id.cmp(&current) {
            std::cmp::Ordering::Less => Self::Previous,
            std::cmp::Ordering::Equal => Self::Current,
            std::cmp::Ordering::Greater => Self::Staged,
        }
    }
}

/// The provider that wraps a file's keys, and how to reach it. It names secret files, but holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProviderSettings {
    /// `file`, `vault` or `pkcs11`.
    pub name: String,
    /// The provider's settings by name. A value is one line without surrounding spaces.
    pub values: BTreeMap<String, String>,
}

impl ProviderSettings {
    /// The settings of a file that holds its keys unwrapped.
    #[must_use]
    pub fn file() -> Self {
        Self {
            name: FILE_PROVIDER.to_owned(),
            values: BTreeMap::new(),
        }
    }

    /// Whether the keys are stored unwrapped.
    #[must_use]
    pub fn is_file(&self) -> bool {
        self.name == FILE_PROVIDER
    }
}

/// One key of a key file.
#[derive(Clone, PartialEq, Eq)]
pub struct StoredKey {
    pub id: KeyId,
    pub state: KeyState,
    /// See [`DataKey::fingerprint`].
    pub fingerprint: String,
    /// The wrapped key, or the key itself in hexadecimal if the provider is `file`.
    pub material: String,
}

impl StoredKey {
    /// An unwrapped key.
    #[must_use]
    pub fn plain(key: &DataKey, state: KeyState) -> Self {
        Self {
            id: key.id(),
            state,
            fingerprint: key.fingerprint(),
            material: hex(key.reveal()),
        }
    }
}

impl fmt::Debug for StoredKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoredKey({}, {:?})", self.id.0, self.state)
    }
}

/// The contents of a key file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyFile {
    pub provider: ProviderSettings,
    /// In the order of their ids. Exactly one is current.
    pub keys: Vec<StoredKey>,
    /// Whether a rotation has begun and not finished.
    pub is_rotating: bool,
}

impl KeyFile {
    /// A file with one unwrapped key.
    #[must_use]
    pub fn new(key: &DataKey) -> Self {
        Self {
            provider: ProviderSettings::file(),
            keys: vec![StoredKey::plain(key, KeyState::Current)],
            is_rotating: false,
        }
    }

    /// Reads and parses a key file.
    ///
    /// # Errors
    /// [`KeyError::Missing`], [`KeyError::File`] or [`KeyError::Format`]. The last also covers a file that is
    /// accessible to anyone but its owner.
    pub fn read(storage: &dyn Storage, path: &Path) -> Result<Self, KeyError> {
        let file_error = |source| KeyError::File {
            path: path.to_owned(),
            source,
        };
        if !storage.exists(path).map_err(file_error)? {
            return Err(KeyError::Missing {
                path: path.to_owned(),
            });
        }
        let format_error = |reason: &str| KeyError::Format {
            path: path.to_owned(),
            reason: reason.to_owned(),
        };
        if !storage.is_private(path).map_err(file_error)? {
            return Err(format_error(
                "the file is accessible to other users; run chmod 600 on it",
            ));
        }
        let bytes = storage.read(path).map_err(file_error)?;
        let text = std::str::from_utf8(&bytes)
            .map_err(|_| format_error("the file is not UTF-8 text; save it as UTF-8"))?;
        Self::parse(text).map_err(format_error)
    }

    /// Parses a key file of any version.
    ///
    /// # Errors
    /// A description of the problem, which never quotes the file.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let text = normalized(text);
        let header = text.lines().next().unwrap_or_default();
        let mut file = match header.strip_prefix(MAGIC) {
            None => Self::parse_key_list(&text)?,
            Some(" 2") => Self::parse_key_list(verified_body(&text)?)?,
            Some(" 3") => Self::parse_version_3(verified_body(&text)?)?,
            Some(_) => return Err("the file's format version is not supported"),
        };
        file.keys.sort_by_key(|key| key.id);
        if file.keys.windows(2).any(|pair| pair[0].id == pair[1].id) {
            return Err("a key id appears twice");
        }
        match file.keys_in(KeyState::Current).count() {
            1 => Ok(file),
            _ => Err("the file must have exactly one current key"),
        }
    }

    /// Parses the `id hex` lines of versions 1 and 2. The last key is the current one.
    fn parse_key_list(body: &str) -> Result<Self, &'static str> {
        let mut keys = Vec::new();
        for line in body.lines() {
            let (id, key) = line
                .split_once(' ')
                .ok_or("a line does not have the form `id hex`")?;
            keys.push(DataKey::new(parse_id(id)?, parse_plain_key(key)?));
        }
        let current = keys.last().ok_or("the file contains no key")?;
        let stored = |key| StoredKey::plain(key, KeyState::implied(key.id(), current.id()));
        Ok(Self {
            keys: keys.iter().map(stored).collect(),
            ..Self::new(current)
        })
    }

    fn parse_version_3(body: &str) -> Result<Self, &'static str> {
        let mut lines = body.lines();
        let name = lines.next().and_then(|line| line.strip_prefix("provider "));
        let mut file = Self {
            provider: ProviderSettings {
                name: name.ok_or("the second line must name the provider")?.to_owned(),
                values: BTreeMap::new(),
            },
            keys: Vec::new(),
            is_rotating: false,
        };
        for line in lines {
            match line.split_once(' ') {
                None if line == "rotating" => file.is_rotating = true,
                Some(("set", setting)) => {
                    let (name, value) = setting.split_once(' ').ok_or("a setting has no value")?;
                    file.provider.values.insert(name.to_owned(), value.to_owned());
                }
                Some(("key", fields)) => {
                    let [id, state, fingerprint, material] = fields.split(' ').collect::<Vec<_>>()[..] else {
                        return Err("a line does not have the form `key id state fingerprint material`");
                    };
                    if file.provider.is_file() {
                        parse_plain_key(material)?;
                    }
                    file.keys.push(StoredKey {
                        id: parse_id(id)?,
                        state: KeyState::from_name(state).ok_or("a key has an unknown state")?,
                        fingerprint: fingerprint.to_owned(),
                        material: material.to_owned(),
                    });
                }
                _ => return Err("a line does not begin with `set`, `key` or `rotating`"),
            }
        }
        Ok(file)
    }

    /// The keys in one state, in the order of their ids.
    pub fn keys_in(&self, state: KeyState) -> impl Iterator<Item = &StoredKey> {
        self.keys.iter().filter(move |key| key.state == state)
    }

    /// The key that encrypts new data.
    #[must_use]
    pub fn current(&self) -> &StoredKey {
        let current = self.keys_in(KeyState::Current).next();
        current.expect("a key file has a current key")
    }

    /// Whether the file holds the key with this fingerprint.
    #[must_use]
    pub fn holds(&self, fingerprint: &str) -> bool {
        self.keys.iter().any(|key| key.fingerprint == fingerprint)
    }

    /// The file's text, in the oldest version that can express it.
    #[must_use]
    pub fn to_text(&self) -> String {
        let current = self.current();
        let is_implied = |key: &StoredKey| key.state == KeyState::implied(key.id, current.id);
        if !self.provider.is_file() || self.is_rotating || !self.keys.iter().all(is_implied) {
            return with_checksum(&self.version_3_text(|key| &key.material));
        }
        let mut text = format!("{MAGIC} 2\n");
        let others = self.keys.iter().filter(|key| key.id != current.id);
        for key in others.chain([current]) {
            let _ = writeln!(text, "{} {}", key.id.0, key.material);
        }
        with_checksum(&text)
    }

    /// Identifies the contents, so that a process can report which file it has loaded. No secret goes into it.
    #[must_use]
    pub fn revision(&self) -> String {
        checksum(&self.version_3_text(|key| {
            if self.provider.is_file() {
                ""
            } else {
                &key.material
            }
        }))
    }

    fn version_3_text(&self, material_of: impl Fn(&StoredKey) -> &str) -> String {
        let mut text = format!("{MAGIC} 3\nprovider {}\n", self.provider.name);
        for (name, value) in &self.provider.values {
            let _ = writeln!(text, "set {name} {value}");
        }
        if self.is_rotating {
            text += "rotating\n";
        }
        for key in &self.keys {
            let (id, state, material) = (key.id.0, key.state.as_str(), material_of(key));
            let _ = writeln!(text, "key {id} {state} {} {material}", key.fingerprint);
        }
        text
    }
}

fn parse_id(text: &str) -> Result<KeyId, &'static str> {
    match text.parse() {
        Ok(0) => Err("key id 0 is not allowed"),
        Ok(id) => Ok(KeyId(id)),
        Err(_) => Err("a key id is not a number"),
    }
}

fn parse_plain_key(text: &str) -> Result<[u8; 32], &'static str> {
    decode_hex_key(text).ok_or("a key is not 64 hexadecimal digits")
}

/// Undoes changes made by editors and password managers: byte order mark, line endings, blank lines and
/// surrounding spaces.
fn normalized(text: &str) -> String {
    let lines = text
        .trim_start_matches('\u{feff}')
        .split(['\r', '\n'])
        .map(|line| line.trim_matches([' ', '\t']));
    lines
        .filter(|line| !line.is_empty())
        .flat_map(|line| [line, "\n"])
        .collect()
}

fn checksum(text: &str) -> String {
    hex(&digest(&SHA256, text.as_bytes()).as_ref()[..CHECKSUM_BYTES])
}

/// Appends the checksum line. Without it, a corrupted digit would yield a well-formed but wrong key.
pub(crate) fn with_checksum(text: &str) -> String {
    format!("{text}{CHECKSUM_PREFIX}{}\n", checksum(text))
}

/// Verifies the checksum, and returns the lines between the header and the checksum.
fn verified_body(text: &str) -> Result<&str, &'static str> {
    let end = text
        .rfind(CHECKSUM_PREFIX)
        .ok_or("the file is truncated: the checksum line is missing")?;
    if with_checksum(&text[..end]) != text {
        return Err("the checksum does not match: the file was modified");
    }
    Ok(text[..end].split_once('\n').map_or("", |(_, body)| body))
}
