//! The encrypted manifest, which lists the index's files and its durable position.
//!
//! It is replaced atomically, and only after every file it lists is durable. Only format version 1 is
//! accepted.

use crate::HistoryError;
use crate::codec::ByteReader;
use crate::extent::{ExtentMeta, PagesMeta};
use crate::file::{FileMeta, IndexDirectory};
use crate::run::{IdRange, RunMeta};
use crate::types::Position;
use ledger::{AccountNumber, Height, RowNumber};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use storage::{KeyId, NONCE_BYTES, TAG_BYTES};

/// The manifest's file name.
pub(crate) const FILE_NAME: &str = "MANIFEST";
const MAGIC: [u8; 8] = *b"SHQHIST1";
const HEADER_BYTES: usize = 8 + 4 + NONCE_BYTES;
const KEY_PURPOSE: &[u8] = b"history manifest";

/// Everything that is needed to open the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    pub hash_seed: [u8; 16],
    pub position: Position,
    /// The number of the next file to create.
    pub next_file_number: u64,
    /// The offset of the next metadata value.
    pub next_blob_offset: u64,
    pub store_files: Vec<FileMeta>,
    pub extents: Vec<ExtentMeta>,
    pub row_runs: Vec<RunMeta>,
    pub account_runs: Vec<RunMeta>,
}

impl Manifest {
    /// Writes the manifest to a temporary file and returns its path. The old manifest stays active until
    /// [`Manifest::commit`].
    pub fn write_temporary(&self, directory: &IndexDirectory) -> Result<PathBuf, HistoryError> {
        let mut body = Vec::new();
        self.encode(&mut body);
        let key = directory.keys.current();
        let entropy = (directory.random_bytes)();
        let nonce: [u8; NONCE_BYTES] = *entropy
            .first_chunk()
            .expect("16 random bytes are enough for a nonce");
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len() + TAG_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&key.id().0.to_le_bytes());
        bytes.extend_from_slice(&nonce);
        let tag = key.derive(KEY_PURPOSE).encrypt(nonce, &bytes, &mut body);
        bytes.extend_from_slice(&body);
        bytes.extend_from_slice(&tag);
        let path = directory.dir.join(FILE_NAME);
        directory
            .storage
            .write_temporary(&path, &bytes)
            .map_err(|source| HistoryError::Io { path, source })
    }

    /// Replaces the manifest with the temporary file. After an error, either one may be active.
    pub fn commit(directory: &IndexDirectory, temporary: &Path) -> Result<(), HistoryError> {
        let path = directory.dir.join(FILE_NAME);
        directory
            .storage
            .commit_temporary(temporary, &path)
            .map_err(|source| HistoryError::Io { path, source })
    }

    /// Reads the manifest. Returns `None` if it does not exist.
    pub fn read(directory: &IndexDirectory) -> Result<Option<Self>, HistoryError> {
        let path = directory.dir.join(FILE_NAME);
        let io_error = |source| directory.io_error(&path, source);
        if !directory.storage.exists(&path).map_err(io_error)? {
            return Ok(None);
        }
        let mut bytes = directory.storage.read(&path).map_err(io_error)?;
        let damaged = |reason: &str| HistoryError::Damaged {
            file: FILE_NAME.to_owned(),
            page: 0,
            reason: reason.to_owned(),
        };
        if bytes.len() < HEADER_BYTES + TAG_BYTES {
            return Err(damaged("the manifest is truncated"));
        }
        let (header, body) = bytes.split_at_mut(HEADER_BYTES);
        let mut fields = ByteReader(header);
        if fields.take() != Some(MAGIC) {
            return Err(damaged("the manifest format is not supported by this version"));
        }
        let key = KeyId(
            fields
                .take()
                .map(u32::from_le_bytes)
                .expect("the length was checked"),
        );
        let nonce = fields.take().expect("the length was checked");
        let key = directory
            .keys
            .get(key)
            .map_err(|source| HistoryError::UnknownKey {
                file: FILE_NAME.to_owned(),
                source,
            })?;
        let (body, tag) = body
            .split_last_chunk_mut::<TAG_BYTES>()
            .expect("the length was checked");
        key.derive(KEY_PURPOSE)
            .decrypt(nonce, header, body, tag)
            .map_err(|_| damaged("manifest authentication failed"))?;
        let mut body = ByteReader(body);
        let manifest = Self::decode(&mut body).filter(|_| body.0.is_empty());
        manifest
            .map(Some)
            .ok_or_else(|| damaged("the manifest is malformed"))
    }

    /// The names of the files that the manifest refers to.
    pub fn file_names(&self) -> BTreeSet<String> {
        let runs = self.row_runs.iter().chain(&self.account_runs).map(|run| run.file);
        let file_metas = self.store_files.iter().copied().chain(runs);
        file_metas.map(|file_meta| file_meta.file_name()).collect()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.hash_seed);
        put_u64(out, self.position.height.0);
        out.extend_from_slice(&self.position.hash);
        put_u64(out, self.position.next_row.0);
        put_u64(out, u64::from(self.position.next_account.0));
        put_u64(out, self.next_file_number);
        put_u64(out, self.next_blob_offset);
        put_list(out, &self.store_files, put_file_meta);
        put_list(out, &self.extents, put_extent);
        put_list(out, &self.row_runs, put_run);
        put_list(out, &self.account_runs, put_run);
    }

    fn decode(bytes: &mut ByteReader<'_>) -> Option<Self> {
        Some(Self {
            hash_seed: bytes.take()?,
            position: Position {
                height: Height(bytes.u64()?),
                hash: bytes.take()?,
                next_row: RowNumber(bytes.u64()?),
                next_account: AccountNumber(bytes.u64()?.try_into().ok()?),
            },
            next_file_number: bytes.u64()?,
            next_blob_offset: bytes.u64()?,
            store_files: take_list(bytes, take_file_meta)?,
            extents: take_list(bytes, take_extent)?,
            row_runs: take_list(bytes, take_run)?,
            account_runs: take_list(bytes, take_run)?,
        })
    }
}

fn put_u64(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(&value.to_le_bytes());
}

fn put_list<T>(out: &mut Vec<u8>, items: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    put_u64(out, items.len() as u64);
    for item in items {
        put(out, item);
    }
}

fn take_list<T>(
    bytes: &mut ByteReader<'_>,
    take: impl Fn(&mut ByteReader<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    (0..bytes.u64()?).map(|_| take(bytes)).collect()
}

fn put_file_meta(out: &mut Vec<u8>, file_meta: &FileMeta) {
    put_u64(out, file_meta.number);
    out.extend_from_slice(&file_meta.key_id.0.to_le_bytes());
    out.extend_from_slice(&file_meta.salt);
}

fn take_file_meta(bytes: &mut ByteReader<'_>) -> Option<FileMeta> {
    Some(FileMeta {
        number: bytes.u64()?,
        key_id: KeyId(bytes.take().map(u32::from_le_bytes)?),
        salt: bytes.take()?,
    })
}

fn put_pages(out: &mut Vec<u8>, pages: &PagesMeta) {
    for value in [
        pages.first_record,
        pages.count,
        pages.start_page,
        pages.page_count,
    ] {
        put_u64(out, value);
    }
}

fn take_pages(bytes: &mut ByteReader<'_>) -> Option<PagesMeta> {
    Some(PagesMeta {
        first_record: bytes.u64()?,
        count: bytes.u64()?,
        start_page: bytes.u64()?,
        page_count: bytes.u64()?,
    })
}

fn put_extent(out: &mut Vec<u8>, extent: &ExtentMeta) {
    put_u64(out, extent.file_number);
    put_pages(out, &extent.rows);
    put_pages(out, &extent.accounts);
    for value in [
        extent.directory_page,
        extent.first_blob_offset,
        extent.blob_bytes,
        extent.blob_start_page,
    ] {
        put_u64(out, value);
    }
}

fn take_extent(bytes: &mut ByteReader<'_>) -> Option<ExtentMeta> {
    Some(ExtentMeta {
        file_number: bytes.u64()?,
        rows: take_pages(bytes)?,
        accounts: take_pages(bytes)?,
        directory_page: bytes.u64()?,
        first_blob_offset: bytes.u64()?,
        blob_bytes: bytes.u64()?,
        blob_start_page: bytes.u64()?,
    })
}

fn put_run(out: &mut Vec<u8>, run: &RunMeta) {
    put_file_meta(out, &run.file);
    out.push(run.tier);
    for value in [
        run.first_record,
        run.count,
        run.unique_key_count,
        run.posting_pages,
    ] {
        put_u64(out, value);
    }
    for bounds in [run.id_range, run.pending_id_range] {
        out.extend_from_slice(&bounds.min.to_le_bytes());
        out.extend_from_slice(&bounds.max.to_le_bytes());
    }
}

fn take_run(bytes: &mut ByteReader<'_>) -> Option<RunMeta> {
    Some(RunMeta {
        file: take_file_meta(bytes)?,
        tier: bytes.take::<1>()?[0],
        first_record: bytes.u64()?,
        count: bytes.u64()?,
        unique_key_count: bytes.u64()?,
        posting_pages: bytes.u64()?,
        id_range: IdRange {
            min: bytes.u128()?,
            max: bytes.u128()?,
        },
        pending_id_range: IdRange {
            min: bytes.u128()?,
            max: bytes.u128()?,
        },
    })
}
