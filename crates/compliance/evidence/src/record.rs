//! Audit records and their binary encoding. A record holds ids, never names or search terms.

use crate::bytes::{Reader, put_bytes, put_number};
use std::borrow::Cow;
use std::net::IpAddr;

/// The outcome of a request that succeeded. Any other outcome is an error code.
pub const OK: &str = "ok";
/// The outcome of a write whose node stopped before it recorded the request. The journal holds the write's results.
pub const INTERRUPTED: &str = "interrupted";
/// The outcome of a request that its sender may not make.
pub const PERMISSION_DENIED: &str = "API-0019";
/// The operations that write one batch for each request.
pub const BATCH_OPERATIONS: [&str; 2] = ["createTransfers", "submit"];
/// The operation of the first record that a node makes after its start.
pub const NODE_STARTED: &str = "nodeStarted";
/// The operation of the last record that a node makes before a clean shutdown.
pub const NODE_STOPPED: &str = "nodeStopped";
/// The operation of the record that a node makes before it may export history as Parquet.
pub const PARQUET_EXPORT_ENABLED: &str = "parquetExportEnabled";

/// What an id in a record identifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names say it all")]
pub enum SubjectKind {
    Account = 0,
    Transfer = 1,
    Ledger = 2,
    User = 3,
    Proposal = 4,
    Case = 5,
}

impl SubjectKind {
    const ALL: [Self; 6] = [
        Self::Account,
        Self::Transfer,
        Self::Ledger,
        Self::User,
        Self::Proposal,
        Self::Case,
    ];

    /// The name in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["account", "transfer", "ledger", "user", "proposal", "case"][self as usize]
    }
}

/// Something that a request named or returned.
pub type Subject = (SubjectKind, u128);

/// One request, or equal anonymous refusals from one network within one minute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// When the request ended, in nanoseconds since the epoch.
    pub time: u64,
    /// The operation id.
    pub operation: &'a str,
    /// [`OK`] or an error code.
    pub outcome: &'a str,
    /// The caller's actor number, or 0 if the caller is anonymous.
    pub user: u64,
    /// The public id of the key or session, or `certificate`, `token`, `node` or `monitor`, or nothing.
    pub credential: &'a str,
    /// The client's address.
    pub address: Option<IpAddr>,
    /// The trace id, or 0.
    pub trace: u128,
    /// The number of requests, or 0 if the record only adds ids to an earlier one.
    pub count: u32,
    /// The ids that the request named or returned.
    pub subjects: Cow<'a, [Subject]>,
    /// The number of further ids. For a large write, they follow the first id in the journal.
    pub omitted_subjects: u32,
}

impl<'a> Record<'a> {
    /// Appends the record's encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.time.to_le_bytes());
        put_bytes(out, self.operation.as_bytes());
        put_bytes(out, self.outcome.as_bytes());
        put_number(out, self.user);
        put_bytes(out, self.credential.as_bytes());
        match self.address {
            Some(IpAddr::V4(address)) => put_bytes(out, &address.octets()),
            Some(IpAddr::V6(address)) => put_bytes(out, &address.octets()),
            None => put_bytes(out, &[]),
        }
        out.extend_from_slice(&self.trace.to_le_bytes());
        put_number(out, self.count);
        put_number(out, self.omitted_subjects);
        put_number(out, self.subjects.len() as u64);
        for (kind, id) in self.subjects.iter() {
            out.push(*kind as u8);
            put_number(out, *id);
        }
    }

    fn decode(reader: &mut Reader<'a>) -> Option<Self> {
        Some(Self {
            time: u64::from_le_bytes(*reader.array()?),
            operation: reader.text()?,
            outcome: reader.text()?,
            user: reader.number()?,
            credential: reader.text()?,
            address: match reader.bytes()? {
                [] => None,
                &[a, b, c, d] => Some([a, b, c, d].into()),
                octets => Some(<[u8; 16]>::try_from(octets).ok()?.into()),
            },
            trace: u128::from_le_bytes(*reader.array()?),
            count: reader.number()?,
            omitted_subjects: reader.number()?,
            subjects: (0..reader.number::<u32>()?)
                .map(|_| {
                    Some((
                        *SubjectKind::ALL.get(reader.number::<usize>()?)?,
                        reader.number()?,
                    ))
                })
                .collect::<Option<Vec<_>>>()?
                .into(),
        })
    }

    /// The first transfer of a large batch, if it stands for the batch. The others have the next
    /// [`Record::omitted_subjects`] timestamps of its shard.
    #[must_use]
    pub fn batch_start(&self) -> Option<u128> {
        // Earlier releases also omitted the ids of long reads and of imports.
        let is_batch = self.omitted_subjects > 0
            && (self.subjects.len() == 1 || BATCH_OPERATIONS.contains(&self.operation));
        self.ids(SubjectKind::Transfer).next().filter(|_| is_batch)
    }

    /// The ids of one kind.
    pub fn ids(&self, kind: SubjectKind) -> impl Iterator<Item = u128> {
        self.subjects.iter().filter(move |it| it.0 == kind).map(|it| it.1)
    }
}

/// Decodes a sequence of records. Returns `None` if it is malformed.
#[must_use]
pub fn decode_all(bytes: &[u8]) -> Option<Vec<Record<'_>>> {
    let mut reader = Reader(bytes);
    std::iter::from_fn(|| (!reader.0.is_empty()).then(|| Record::decode(&mut reader))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_round_trip_and_a_cut_off_record_is_rejected() {
        let full = Record {
            time: u64::MAX,
            operation: "getAccount",
            outcome: "API-0019",
            user: 300,
            credential: "0123456789ab",
            address: Some("::1".parse().unwrap()),
            trace: u128::MAX,
            count: 7,
            subjects: vec![(SubjectKind::Account, u128::MAX), (SubjectKind::Case, 0)].into(),
            omitted_subjects: 9,
        };
        let mut bytes = Vec::new();
        full.encode(&mut bytes);
        (1..bytes.len()).for_each(|length| assert_eq!(decode_all(&bytes[..length]), None, "{length}"));
        Record::default().encode(&mut bytes);
        assert_eq!(decode_all(&bytes).unwrap(), [full, Record::default()]);
    }
}
