//! Reads a file repeatedly, and guarantees that every pass sees the same bytes as the first. The bytes are
//! not interpreted here.
//!
//! Control sums are checked in one pass and payments are booked in a later one. A change in between would
//! book payments that were never checked, so each chunk is verified before it is returned.

use aws_lc_rs::digest::{Context, SHA256};
use payment_model::{PaymentsError, Progress, Stage};
use std::fs::File;
use std::io::{self, Cursor, Read, Seek, SeekFrom};
use std::path::Path;
use text_input::encoding::Utf8Check;

/// The maximum size of a payment file, in bytes.
pub const FILE_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// The number of bytes that are verified at a time.
const CHUNK_BYTES: usize = 256 * 1024;

/// The number of leading bytes that are kept to detect the file type.
pub(crate) const HEAD_BYTES: usize = 64 * 1024;

/// A seekable source of bytes.
trait ReadSeek: Read + Seek + Send {}
impl<T: Read + Seek + Send> ReadSeek for T {}

/// A file that has been read and hashed once.
pub(crate) struct VerifiedFile {
    source: Box<dyn ReadSeek>,
    pub(crate) length: u64,
    /// The first bytes of the file.
    pub(crate) head: Vec<u8>,
    /// The first line in UTF-8 that a code page would garble.
    pub(crate) utf8_line: Option<u64>,
    /// The running SHA-256 at the end of each chunk. The last one covers the whole file.
    digests: Vec<[u8; 32]>,
}

impl VerifiedFile {
    /// Reads and hashes a file. Anything other than a regular file, such as a pipe, can be read only once and
    /// is buffered in memory.
    pub(crate) fn open(path: &Path, progress: &mut dyn FnMut(Progress)) -> Result<Self, PaymentsError> {
        let mut file = File::open(path).map_err(PaymentsError::Read)?;
        let metadata = file.metadata().map_err(PaymentsError::Read)?;
        if metadata.is_file() {
            check_size(metadata.len())?;
            return Self::hash_all(Box::new(file), metadata.len(), progress);
        }
        let mut bytes = Vec::new();
        let limited = &mut (&mut file).take(FILE_BYTES_MAX + 1);
        limited.read_to_end(&mut bytes).map_err(PaymentsError::Read)?;
        Self::from_bytes(bytes, progress)
    }

    /// Wraps bytes that are in memory.
    pub(crate) fn from_bytes(
        bytes: Vec<u8>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Self, PaymentsError> {
        let length = bytes.len() as u64;
        check_size(length)?;
        Self::hash_all(Box::new(Cursor::new(bytes)), length, progress)
    }

    fn hash_all(
        mut source: Box<dyn ReadSeek>,
        expected_length: u64,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Self, PaymentsError> {
        let mut length = 0;
        let mut head = Vec::new();
        let mut digests = Vec::new();
        let mut context = Context::new(&SHA256);
        let mut utf8 = Utf8Check::default();
        let mut chunk = vec![0; CHUNK_BYTES.min(expected_length as usize + 1)];
        let utf8_line = loop {
            let bytes_read = read_full(&mut source, &mut chunk).map_err(PaymentsError::Read)?;
            let new_bytes = &chunk[..bytes_read];
            length += bytes_read as u64;
            check_size(length)?;
            let head_bytes = HEAD_BYTES.saturating_sub(head.len()).min(bytes_read);
            head.extend_from_slice(&new_bytes[..head_bytes]);
            let is_last = bytes_read < chunk.len();
            let utf8_line = utf8.add(new_bytes, is_last);
            context.update(new_bytes);
            digests.push(current_digest(&context));
            progress(Progress {
                stage: Stage::Reading,
                done: length,
                total: expected_length.max(length),
            });
            if is_last {
                break utf8_line;
            }
        };
        Ok(Self {
            source,
            length,
            head,
            utf8_line,
            digests,
        })
    }

    /// SHA-256 of the whole file, in hexadecimal.
    pub(crate) fn sha256_hex(&self) -> String {
        let file_digest = self.digests.last();
        file_digest.map_or_default(|it| data_encoding::HEXLOWER.encode(it))
    }

    /// Starts a new pass from the beginning.
    pub(crate) fn reader(&mut self) -> Result<VerifyingReader<'_>, PaymentsError> {
        self.source
            .seek(SeekFrom::Start(0))
            .map_err(PaymentsError::Read)?;
        Ok(VerifyingReader {
            source: &mut *self.source,
            digests: self.digests.iter(),
            context: Context::new(&SHA256),
            chunk: vec![0; CHUNK_BYTES.min(self.length as usize + 1)],
            chunk_offset: 0,
            chunk_end: 0,
        })
    }
}

/// One verified pass over a [`VerifiedFile`].
pub(crate) struct VerifyingReader<'a> {
    source: &'a mut dyn ReadSeek,
    digests: std::slice::Iter<'a, [u8; 32]>,
    context: Context,
    chunk: Vec<u8>,
    chunk_offset: usize,
    chunk_end: usize,
}

impl Read for VerifyingReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk_offset == self.chunk_end {
            let Some(expected) = self.digests.next() else {
                return Ok(0);
            };
            let bytes_read = read_full(&mut self.source, &mut self.chunk)?;
            self.context.update(&self.chunk[..bytes_read]);
            if current_digest(&self.context) != *expected {
                return Err(io::Error::other("the file was changed while it was being read"));
            }
            (self.chunk_offset, self.chunk_end) = (0, bytes_read);
        }
        let length = buffer.len().min(self.chunk_end - self.chunk_offset);
        buffer[..length].copy_from_slice(&self.chunk[self.chunk_offset..self.chunk_offset + length]);
        self.chunk_offset += length;
        Ok(length)
    }
}

/// Reads until the buffer is full or the file ends.
fn read_full(source: &mut impl Read, chunk: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < chunk.len() {
        match source.read(&mut chunk[filled..]) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

fn check_size(bytes: u64) -> Result<(), PaymentsError> {
    if bytes > FILE_BYTES_MAX {
        return Err(PaymentsError::TooLarge {
            bytes,
            max: FILE_BYTES_MAX,
        });
    }
    Ok(())
}

fn current_digest(context: &Context) -> [u8; 32] {
    let mut digest = [0; 32];
    digest.copy_from_slice(context.clone().finish().as_ref());
    digest
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn read_all(verified: &mut VerifiedFile) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut reader = verified.reader().expect("a new pass starts");
        reader.read_to_end(&mut bytes).map(|_| bytes)
    }

    #[test]
    fn every_pass_returns_the_same_bytes_for_any_length() {
        for length in [
            0,
            1,
            CHUNK_BYTES - 1,
            CHUNK_BYTES,
            CHUNK_BYTES + 1,
            3 * CHUNK_BYTES + 5,
        ] {
            let bytes: Vec<u8> = (0..length).map(|at| at as u8).collect();
            let mut verified =
                VerifiedFile::from_bytes(bytes.clone(), &mut |_| ()).expect("the file is readable");
            assert_eq!(verified.sha256_hex(), payment_model::ids::sha256_hex(&bytes));
            assert!(read_all(&mut verified).expect("the file is readable") == bytes);
            assert!(read_all(&mut verified).expect("the file is readable again") == bytes);
        }
    }

    #[test]
    fn reading_fails_if_the_file_changes_after_the_first_pass() {
        let folder = tempfile::tempdir().expect("the temporary directory is created");
        let path = folder.path().join("payments.csv");
        std::fs::write(&path, vec![b'a'; 2 * CHUNK_BYTES]).expect("the file is written");
        let mut verified = VerifiedFile::open(&path, &mut |_| ()).expect("the file opens");
        let mut file = std::fs::OpenOptions::new()
            .write(true)
            .open(&path)
            .expect("the file opens");
        file.seek(SeekFrom::Start(CHUNK_BYTES as u64))
            .expect("the seek succeeds");
        file.write_all(b"b").expect("the file is written");
        let mut seen = Vec::new();
        let error = verified
            .reader()
            .expect("a new pass starts")
            .read_to_end(&mut seen)
            .expect_err("the file has changed");
        assert!(error.to_string().contains("was changed"), "{error}");
        assert_eq!(
            seen.len(),
            CHUNK_BYTES,
            "no part of the changed chunk is returned"
        );
    }
}
