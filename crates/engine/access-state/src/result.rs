//! Result codes of access commands. They are part of the disk format and must never be renumbered. 0 is not a
//! valid code.

use std::fmt;

/// The result of an access command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u16)]
#[allow(missing_docs, reason = "the Display implementation describes each variant")]
pub enum ChangeResult {
    Done = 1,
    NotAllowed = 2,
    NameTaken = 3,
    NoSuchActor = 4,
    KeyTaken = 5,
    NoSuchKey = 6,
    Stale = 7,
    LastAdministrator = 8,
    BadName = 9,
    TooMany = 10,
}

impl ChangeResult {
    /// All results in numeric order.
    pub const ALL: &'static [Self] = &[
        Self::Done,
        Self::NotAllowed,
        Self::NameTaken,
        Self::NoSuchActor,
        Self::KeyTaken,
        Self::NoSuchKey,
        Self::Stale,
        Self::LastAdministrator,
        Self::BadName,
        Self::TooMany,
    ];

    /// The numeric code used on disk.
    #[must_use]
    pub const fn code(self) -> u16 {
        self as u16
    }

    /// The result with that number, if there is one.
    #[must_use]
    pub fn from_code(code: u16) -> Option<Self> {
        Self::ALL.iter().copied().find(|result| result.code() == code)
    }
}

impl fmt::Display for ChangeResult {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Done => "the change was applied",
            Self::NotAllowed => "only an administrator or a security officer may do this",
            Self::NameTaken => "a user or service account already has that name; names cannot be reused",
            Self::NoSuchActor => "no user or service account has that name",
            Self::KeyTaken => "a key with that id already exists",
            Self::NoSuchKey => "there is no such key or session",
            Self::Stale => "the entry was modified by someone else; read it again and retry",
            Self::LastAdministrator => "the change would leave no administrator who can log in",
            Self::BadName => "a name must have 1 to 64 characters: lower-case letters, digits and . _ - @ +",
            Self::TooMany => "the limit on users, keys and sessions has been reached",
        })
    }
}
