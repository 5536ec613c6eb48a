//! A log of every certificate that a CA has signed, so that all of them can be revoked, or renewed with their
//! requested validity.
//!
//! Each line has the serial, the expiry in seconds since 1970, the identity and the requested days. Lines
//! written by earlier versions lack the last field.

use crate::certificate::from_unix_seconds;
use crate::files::read_text;
use crate::{Certificate, Identity, PkiError, Subject};
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

pub(crate) struct IssuanceLog(pub PathBuf);

impl IssuanceLog {
    pub fn append(&self, subject: &Subject, certificate: &Certificate) -> Result<(), PkiError> {
        let expires_at = certificate.not_after.duration_since(SystemTime::UNIX_EPOCH);
        let expires_at = expires_at.unwrap_or(Duration::ZERO).as_secs();
        let Subject {
            identity,
            validity_days: days,
            ..
        } = subject;
        let write = || -> std::io::Result<()> {
            let mut file = File::options().create(true).append(true).open(&self.0)?;
            writeln!(file, "{} {expires_at} {identity} {days}", certificate.serial)?;
            file.sync_all()
        };
        write().map_err(|e| PkiError::io("write", &self.0, e))
    }

    /// The serials of an identity's unexpired certificates.
    pub fn unexpired_serials(&self, identity: &Identity, now: SystemTime) -> Result<Vec<String>, PkiError> {
        let identity = identity.to_string();
        let is_unexpired = |entry: &LogEntry<'_>| entry.identity == identity && entry.expires_at > now;
        let text = self.contents()?;
        let entries = text.lines().filter_map(LogEntry::parse).filter(is_unexpired);
        Ok(entries.map(|entry| entry.serial.to_owned()).collect())
    }

    /// The requested validity of a certificate in days, if known.
    pub fn requested_days(&self, serial: &str) -> Result<Option<u32>, PkiError> {
        let text = self.contents()?;
        let mut entries = text.lines().filter_map(LogEntry::parse);
        Ok(entries
            .find(|entry| entry.serial == serial)
            .and_then(|entry| entry.requested_days))
    }

    fn contents(&self) -> Result<String, PkiError> {
        Ok(read_text(&self.0)?.unwrap_or_default())
    }
}

struct LogEntry<'a> {
    serial: &'a str,
    expires_at: SystemTime,
    identity: &'a str,
    requested_days: Option<u32>,
}

impl<'a> LogEntry<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split_whitespace();
        Some(Self {
            serial: parts.next()?,
            // An entry with an unreadable expiry is treated as unexpired.
            expires_at: from_unix_seconds(parts.next()?.parse().unwrap_or(i64::from(u32::MAX))),
            identity: parts.next()?,
            requested_days: parts.next().and_then(|days| days.parse().ok()),
        })
    }
}
