//! Files of encrypted pages: per-file keys, page reads and writes, and removal of obsolete files.
//!
//! Each file has its own key, derived with a random salt, and each page is written only once. The page number
//! can therefore serve as the nonce.

use crate::page::{PAGE_BYTES, PAYLOAD_BYTES};
use crate::{HistoryError, Throttle};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use storage::{DataKey, KeyId, KeyRing, NONCE_BYTES, Storage, StorageFile, TAG_BYTES};

/// The number of pages per write, and per read of a stream.
const PAGES_PER_IO: usize = 16;

/// The index's directory and encryption keys.
pub(crate) struct IndexDirectory {
    pub storage: Arc<dyn Storage>,
    pub dir: PathBuf,
    pub keys: KeyRing,
    pub random_bytes: fn() -> [u8; 16],
}

/// The information that the manifest needs to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileMeta {
    pub number: u64,
    pub key_id: KeyId,
    pub salt: [u8; 16],
}

impl FileMeta {
    pub fn file_name(&self) -> String {
        format!("{:016x}.pages", self.number)
    }
}

impl IndexDirectory {
    pub fn io_error(&self, path: &Path, source: io::Error) -> HistoryError {
        if matches!(
            source.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
        ) {
            let file = path
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            return HistoryError::Damaged {
                file,
                page: 0,
                reason: source.to_string(),
            };
        }
        HistoryError::Io {
            path: path.to_owned(),
            source,
        }
    }

    /// Chooses the key and salt for a new file.
    pub fn new_file_meta(&self, number: u64) -> FileMeta {
        FileMeta {
            number,
            key_id: self.keys.current().id(),
            salt: (self.random_bytes)(),
        }
    }

    pub fn create(&self, file_meta: FileMeta) -> Result<Arc<PageFile>, HistoryError> {
        let path = self.dir.join(file_meta.file_name());
        let file = self
            .storage
            .create(&path)
            .map_err(|source| self.io_error(&path, source))?;
        self.page_file(file_meta, path, file)
    }

    /// Removes a file that will never be used, if it was created.
    pub fn discard(&self, file_meta: FileMeta) {
        let path = self.dir.join(file_meta.file_name());
        match self.storage.remove(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                // The file only wastes space, and the next start removes it.
                tracing::warn!(file = %file_meta.file_name(), %error, "cannot remove the file of a failed job");
            }
            _ => {}
        }
    }

    pub fn open(&self, file_meta: FileMeta) -> Result<Arc<PageFile>, HistoryError> {
        let path = self.dir.join(file_meta.file_name());
        let file = self
            .storage
            .open(&path)
            .map_err(|source| self.io_error(&path, source))?;
        self.page_file(file_meta, path, file)
    }

    fn page_file(
        &self,
        file_meta: FileMeta,
        path: PathBuf,
        file: Arc<dyn StorageFile>,
    ) -> Result<Arc<PageFile>, HistoryError> {
        let key = self
            .keys
            .get(file_meta.key_id)
            .map_err(|source| HistoryError::UnknownKey {
                file: file_meta.file_name(),
                source,
            })?;
        let key = key.derive(&[b"history file ".as_slice(), &file_meta.salt].concat());
        Ok(Arc::new(PageFile {
            file_meta,
            path,
            file,
            key,
            storage: self.storage.clone(),
            retired: AtomicBool::new(false),
        }))
    }
}

/// An open page file. Once retired, it is deleted when its last reference is dropped.
pub(crate) struct PageFile {
    pub file_meta: FileMeta,
    path: PathBuf,
    file: Arc<dyn StorageFile>,
    key: DataKey,
    storage: Arc<dyn Storage>,
    retired: AtomicBool,
}

impl Drop for PageFile {
    fn drop(&mut self) {
        if self.retired.load(Ordering::Acquire)
            && let Err(error) = self.storage.remove(&self.path)
        {
            // The file only wastes space, and the next start removes it.
            tracing::warn!(file = %self.file_meta.file_name(), %error, "cannot remove a merged history file");
        }
    }
}

fn nonce(page: u64) -> [u8; NONCE_BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    nonce[..8].copy_from_slice(&page.to_le_bytes());
    nonce
}

impl PageFile {
    pub fn damage_error(&self, page: u64, reason: &str) -> HistoryError {
        HistoryError::Damaged {
            file: self.file_meta.file_name(),
            page,
            reason: reason.to_owned(),
        }
    }

    fn io_error(&self, page: u64, source: io::Error) -> HistoryError {
        if source.kind() == io::ErrorKind::UnexpectedEof {
            return self.damage_error(page, "the file is too short");
        }
        HistoryError::Io {
            path: self.path.clone(),
            source,
        }
    }

    /// Marks the file for deletion because the manifest no longer refers to it.
    pub fn retire(&self) {
        self.retired.store(true, Ordering::Release);
    }

    pub fn sync(&self) -> Result<(), HistoryError> {
        self.file.sync_data().map_err(|source| self.io_error(0, source))
    }

    /// Reads and authenticates a page; the content is the first [`PAYLOAD_BYTES`] of the buffer.
    pub fn read_page(&self, page: u64, buffer: &mut [u8; PAGE_BYTES]) -> Result<(), HistoryError> {
        self.read_pages(page, buffer)
    }

    /// Reads and authenticates successive pages.
    pub fn read_pages(&self, first_page: u64, buffer: &mut [u8]) -> Result<(), HistoryError> {
        let offset = first_page
            .checked_mul(PAGE_BYTES as u64)
            .ok_or_else(|| self.damage_error(first_page, "no such page"))?;
        self.file
            .read_exact_at(buffer, offset)
            .map_err(|source| self.io_error(first_page, source))?;
        for (i, page) in buffer.as_chunks_mut::<PAGE_BYTES>().0.iter_mut().enumerate() {
            let number = first_page + i as u64;
            let (payload, tag) = page.split_at_mut(PAYLOAD_BYTES);
            let tag: &[u8; TAG_BYTES] = (&*tag).try_into().expect("a page ends with its tag");
            self.key
                .decrypt(nonce(number), &[], payload, tag)
                .map_err(|_| self.damage_error(number, "page authentication failed"))?;
        }
        Ok(())
    }

    /// Reads bytes without page encryption. Used for metadata, which is already encrypted.
    pub fn read_raw(&self, offset: u64, buffer: &mut [u8]) -> Result<(), HistoryError> {
        self.file
            .read_exact_at(buffer, offset)
            .map_err(|source| self.io_error(offset / PAGE_BYTES as u64, source))
    }

    pub fn write_raw(&self, offset: u64, bytes: &[u8]) -> Result<(), HistoryError> {
        self.file
            .write_all_at(bytes, offset)
            .map_err(|source| self.io_error(offset / PAGE_BYTES as u64, source))
    }
}

/// Encrypts and writes consecutive pages.
pub(crate) struct PageWriter<'p> {
    throttle: &'p dyn Throttle,
    file: Arc<PageFile>,
    next_page: u64,
    buffer: Vec<u8>,
    unsynced_bytes: usize,
    partial_payload: Vec<u8>,
}

impl<'p> PageWriter<'p> {
    pub fn new(file: Arc<PageFile>, next_page: u64, throttle: &'p dyn Throttle) -> Self {
        Self {
            throttle,
            file,
            next_page,
            buffer: Vec::with_capacity(PAGES_PER_IO * PAGE_BYTES),
            unsynced_bytes: 0,
            partial_payload: Vec::with_capacity(PAYLOAD_BYTES),
        }
    }

    /// The number of the next page.
    pub fn next_page(&self) -> u64 {
        self.next_page
    }

    /// Adds a page, padding a short payload with zeros.
    pub fn push(&mut self, payload: &[u8]) -> Result<(), HistoryError> {
        assert!(payload.len() <= PAYLOAD_BYTES, "a page's content fits in a page");
        let start = self.buffer.len();
        self.buffer.extend_from_slice(payload);
        self.buffer.resize(start + PAYLOAD_BYTES, 0);
        let tag = self
            .file
            .key
            .encrypt(nonce(self.next_page), &[], &mut self.buffer[start..]);
        self.buffer.extend_from_slice(&tag);
        self.next_page += 1;
        if self.buffer.len() == PAGES_PER_IO * PAGE_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Adds bytes that may span pages. End the stream with [`PageWriter::end_stream`].
    pub fn write_stream(&mut self, mut bytes: &[u8]) -> Result<(), HistoryError> {
        while !bytes.is_empty() {
            let free_bytes = PAYLOAD_BYTES - self.partial_payload.len();
            let (fitting, rest) = bytes.split_at(free_bytes.min(bytes.len()));
            self.partial_payload.extend_from_slice(fitting);
            bytes = rest;
            if self.partial_payload.len() == PAYLOAD_BYTES {
                self.end_stream()?;
            }
        }
        Ok(())
    }

    pub fn end_stream(&mut self) -> Result<(), HistoryError> {
        if self.partial_payload.is_empty() {
            return Ok(());
        }
        let partial = std::mem::take(&mut self.partial_payload);
        self.push(&partial)?;
        self.partial_payload = partial;
        self.partial_payload.clear();
        Ok(())
    }

    pub fn flush(&mut self) -> Result<(), HistoryError> {
        let pages = (self.buffer.len() / PAGE_BYTES) as u64;
        if pages > 0 {
            self.file
                .write_raw((self.next_page - pages) * PAGE_BYTES as u64, &self.buffer)?;
            self.unsynced_bytes += self.buffer.len();
            self.buffer.clear();
        }
        if self.unsynced_bytes >= self.throttle.step_bytes() {
            self.sync()?;
            self.throttle.after_step();
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), HistoryError> {
        self.unsynced_bytes = 0;
        self.file.sync()
    }

    /// Writes and syncs the remaining data, and returns the next free page number.
    pub fn finish(mut self) -> Result<u64, HistoryError> {
        self.end_stream()?;
        self.flush()?;
        self.sync()?;
        Ok(self.next_page)
    }
}

/// Reads a stream written by [`PageWriter::write_stream`], several pages at a time.
pub(crate) fn read_stream(
    file: &PageFile,
    first_page: u64,
    length_bytes: u64,
    mut consume: impl FnMut(&[u8]),
) -> Result<(), HistoryError> {
    let mut remaining_bytes =
        usize::try_from(length_bytes).map_err(|_| file.damage_error(first_page, "a stream is too long"))?;
    let mut page = first_page;
    let mut buffer = vec![0; PAGES_PER_IO * PAGE_BYTES];
    while remaining_bytes > 0 {
        let pages = remaining_bytes.div_ceil(PAYLOAD_BYTES).min(PAGES_PER_IO);
        let buffer = &mut buffer[..pages * PAGE_BYTES];
        file.read_pages(page, buffer)?;
        for page_bytes in buffer.as_chunks::<PAGE_BYTES>().0 {
            let length = remaining_bytes.min(PAYLOAD_BYTES);
            consume(&page_bytes[..length]);
            remaining_bytes -= length;
        }
        page += pages as u64;
    }
    Ok(())
}
