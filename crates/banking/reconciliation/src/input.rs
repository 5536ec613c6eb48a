//! Detects a file's compression and format, and enforces the size limits.
//!
//! Content is streamed twice. The first pass checks its size and checksum and counts its entries, so that a damaged
//! archive or a decompression bomb is refused before it is parsed.

mod census;
mod zip;

use crate::memory;
use crate::{Statement, StatementError, camt, mt940};
use flate2::Crc;
use flate2::read::{DeflateDecoder, GzEncoder, MultiGzDecoder};
use std::io::{self, Read, Seek, SeekFrom};
use text_input::{NamedEncoding, TextReader};

/// The size limit of [`read_statements`], both before and after decompression.
pub const FILE_BYTES_MAX: usize = 64 << 20;
/// The limit of [`read_statements`] on statements, entries and entry details, counted together.
pub const ITEMS_MAX: usize = 500_000;
/// The size limit of a file as it is sent to a node, which keeps it in memory.
pub const UPLOAD_BYTES_MAX: usize = 256 << 20;
/// How much of a file decides its format.
const HEAD_BYTES: u64 = 4_096;
/// How much is read at a time.
const CHUNK_BYTES: u64 = 64 << 10;
/// No reader accepts a text, a tag or a line of nearly this size, even in UTF-16.
const UNBROKEN_BYTES_MAX: usize = 64 << 20;
const GZIP_SIGNATURE: &[u8] = b"\x1f\x8b";

/// The limits of one file. The members of an archive count together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadLimits {
    /// The size, both before and after decompression.
    pub bytes: usize,
    /// The number of statements, entries and entry details.
    pub items: usize,
}

impl ReadLimits {
    /// The limits for streamed files, which admit a day of a million entries with their details.
    pub const STREAMED: Self = Self {
        bytes: 2 << 30,
        items: 4_000_000,
    };
}

/// Like [`read_statements_from`], for a file in memory.
///
/// # Errors
/// Fails if the file has another format, is truncated or damaged, or exceeds [`FILE_BYTES_MAX`] or
/// [`ITEMS_MAX`].
pub fn read_statements(bytes: &[u8]) -> Result<Vec<Statement>, StatementError> {
    let limits = ReadLimits {
        bytes: FILE_BYTES_MAX,
        items: ITEMS_MAX,
    };
    read_statements_from(io::Cursor::new(bytes), limits, None).map(|file| file.statements)
}

/// What was read from a file or an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatementFile {
    /// The statements and notifications in the file's order.
    pub statements: Vec<Statement>,
    /// One for each member of an archive that was skipped because it is not a statement, and one that shows how
    /// a named encoding has spelled some words.
    pub warnings: Vec<String>,
}

/// Reads a file for an upload. A large one is compressed with gzip as it is read, unless it is compressed already.
///
/// # Errors
/// Fails if the source is unreadable, or if the result exceeds [`UPLOAD_BYTES_MAX`].
pub fn pack_for_upload(source: impl Read) -> Result<Vec<u8>, StatementError> {
    const PLAIN_BYTES_MAX: u64 = 1 << 20;
    let mut source = Budgeted(source);
    let head = read_up_to(&mut source, PLAIN_BYTES_MAX + 1)?;
    if head.len() as u64 <= PLAIN_BYTES_MAX {
        return Ok(head);
    }
    // The one byte beyond the limit makes the reader refuse the file.
    let whole = Read::chain(head.as_slice(), source).take(ReadLimits::STREAMED.bytes as u64 + 1);
    let (mut packed, limit) = (Vec::new(), UPLOAD_BYTES_MAX as u64 + 1);
    if is_compressed(&head) {
        whole.take(limit).read_to_end(&mut packed)?;
    } else {
        GzEncoder::new(whole, flate2::Compression::new(2))
            .take(limit)
            .read_to_end(&mut packed)?;
    }
    if packed.len() > UPLOAD_BYTES_MAX {
        return Err(StatementError::TooLarge {
            max: UPLOAD_BYTES_MAX,
            unit: "bytes after compression",
        });
    }
    packed.shrink_to_fit();
    Ok(packed)
}

fn is_compressed(head: &[u8]) -> bool {
    zip::is_archive(head) || head.starts_with(GZIP_SIGNATURE)
}

/// Reads all statements of a camt.053, camt.054 or MT940 file, which may be compressed with gzip, or of a ZIP
/// archive of such files. The source is read from its start, needs no buffering, and must not change meanwhile.
/// Only the statements are kept in memory. `encoding` applies to content without a byte order mark or a declaration.
///
/// A statement that lacks a balance or does not add up is returned like any other; see
/// [`Statement::adds_up`].
///
/// # Errors
/// Fails if the file has no statement, or if it or a member is unreadable, truncated or damaged, or exceeds a limit.
pub fn read_statements_from(
    source: impl Read + Seek,
    limits: ReadLimits,
    encoding: Option<NamedEncoding>,
) -> Result<StatementFile, StatementError> {
    let outcome = read_file(source, limits, encoding);
    // The decoders report a refusal as damage.
    budget::reserve(0)?;
    outcome
}

fn read_file(
    mut source: impl Read + Seek,
    limits: ReadLimits,
    encoding: Option<NamedEncoding>,
) -> Result<StatementFile, StatementError> {
    let length = source.seek(SeekFrom::End(0))?;
    let mut reader = Reader {
        statements: Vec::new(),
        items: ItemCount {
            count: 0,
            max: limits.items,
        },
        content_bytes: 0,
        bytes_max: limits.bytes,
        encoding,
    };
    reader.check_size(length)?;
    source.rewind()?;
    let signature = read_up_to(&mut source, 4)?;
    let mut warnings = Vec::new();
    if zip::is_archive(&signature) {
        warnings = reader.read_archive(&mut source, length)?;
    } else {
        let compression = if signature.starts_with(GZIP_SIGNATURE) {
            Compression::Gzip
        } else {
            Compression::Stored
        };
        reader.read(
            &mut source,
            &Content {
                offset: 0,
                length,
                compression,
                crc: None,
            },
        )?;
    }
    warnings.extend(encoding.and_then(|_| spelling_check(&reader.statements)));
    Ok(StatementFile {
        statements: reader.statements,
        warnings,
    })
}

/// Any code page decodes any file, so only a person can see that the wrong one was named. Words are shown without digits,
/// because a description may hold a card number.
fn spelling_check(statements: &[Statement]) -> Option<String> {
    let entries = statements.iter().flat_map(|it| &it.entries);
    let texts = entries.flat_map(|entry| {
        let details = entry.details.iter();
        let texts = details.flat_map(|it| it.counterparty_name.iter().chain([&it.description]));
        texts.chain([&entry.description])
    });
    let mut sample = text_input::SpellingSample::default();
    texts.for_each(|text| sample.add(text));
    sample.warning()
}

enum Compression {
    Stored,
    Deflate,
    Gzip,
}

/// The part of the source that holds one statement file.
struct Content {
    offset: u64,
    length: u64,
    compression: Compression,
    /// The expected checksum of the decompressed bytes. The gzip decoder checks its own.
    crc: Option<u32>,
}

impl Content {
    fn open<'a, R: Read + Seek>(&self, source: &'a mut R) -> io::Result<Box<dyn Read + 'a>> {
        source.seek(SeekFrom::Start(self.offset))?;
        let stored = Budgeted(Read::take(source, self.length));
        Ok(match self.compression {
            Compression::Stored => Box::new(stored),
            Compression::Deflate => Box::new(Budgeted(DeflateDecoder::new(stored))),
            Compression::Gzip => Box::new(Budgeted(MultiGzDecoder::new(stored))),
        })
    }
}

/// Stops with the request, even within content that yields no entry.
struct Budgeted<R>(R);

impl<R: Read> Read for Budgeted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        budget::reserve(0)?;
        self.0.read(buffer)
    }
}

struct Reader {
    statements: Vec<Statement>,
    items: ItemCount,
    content_bytes: u64,
    bytes_max: usize,
    encoding: Option<NamedEncoding>,
}

impl Reader {
    fn check_size(&self, bytes: u64) -> Result<(), StatementError> {
        if bytes > self.bytes_max as u64 {
            return Err(StatementError::TooLarge {
                max: self.bytes_max,
                unit: "bytes",
            });
        }
        Ok(())
    }

    /// Returns a warning for each member that it skips.
    fn read_archive<R: Read + Seek>(
        &mut self,
        source: &mut R,
        length: u64,
    ) -> Result<Vec<String>, StatementError> {
        let mut warnings = Vec::new();
        for member in zip::members(source, length)? {
            let reason = if member.is_document() {
                "it is not a statement file".to_owned()
            } else {
                match member
                    .locate(source)
                    .and_then(|content| self.read(source, &content))
                {
                    Ok(()) => continue,
                    Err(StatementError::UnknownFormat(reason)) => reason,
                    Err(error) => return Err(error.in_member(&member.name)),
                }
            };
            let name: String = member.name.chars().take(255).collect();
            warnings.push(format!("ZIP member {name:?} was skipped because {reason}"));
        }
        if let ([], [first, ..]) = (&self.statements[..], &warnings[..]) {
            return Err(StatementError::UnknownFormat(format!(
                "the archive contains no statement: {first}"
            )));
        }
        Ok(warnings)
    }

    fn read<R: Read + Seek>(&mut self, source: &mut R, content: &Content) -> Result<(), StatementError> {
        let mut stream = content.open(source)?;
        let head = read_up_to(&mut stream, HEAD_BYTES)?;
        if is_compressed(&head) {
            return Err(StatementError::UnsupportedArchive(
                "the archive contains another archive".to_owned(),
            ));
        }
        let encoding = NamedEncoding::choose(&head, self.encoding);
        let start = encoding.clone().unwrap_or(NamedEncoding::UTF_8).preview(&head);
        let is_xml = start.trim_start().starts_with('<');
        let mut crc = Crc::new();
        let mut census = census::Census::default();
        let (mut chunk, mut unbroken_bytes) = (head, 0);
        while !chunk.is_empty() {
            self.content_bytes += chunk.len() as u64;
            self.check_size(self.content_bytes)?;
            let breaks: &[u8] = if is_xml { b"<" } else { b"\n\r@" };
            unbroken_bytes = match chunk.iter().any(|it| breaks.contains(it)) {
                true => 0,
                false => unbroken_bytes + chunk.len(),
            };
            if unbroken_bytes > UNBROKEN_BYTES_MAX {
                return Err(StatementError::TooLarge {
                    max: UNBROKEN_BYTES_MAX,
                    unit: "bytes in one text, tag or line",
                });
            }
            crc.update(&chunk);
            if is_xml {
                census.add_xml(&chunk);
            } else {
                census.add_mt940(&chunk);
            }
            self.items.check_room(census.items())?;
            chunk = read_up_to(&mut stream, CHUNK_BYTES)?;
        }
        drop(stream);
        if content.crc.is_some_and(|expected| expected != crc.sum()) {
            return Err(StatementError::damaged(
                0,
                "",
                "the content does not match its CRC-32 checksum",
            ));
        }
        let stream = content.open(source)?;
        let text = encoding.map(|encoding| TextReader::new(stream, encoding));
        if is_xml {
            return camt::read(text?, &mut self.statements, &mut self.items);
        }
        let lines = text.map(|text| mt940::Lines::new(text, census.has_at_signs));
        match lines
            .map_err(StatementError::from)
            .and_then(|lines| mt940::read(lines, &mut self.items))
        {
            Ok(statements) => Ok(memory::extend(&mut self.statements, statements)?),
            // No encoding would make a statement of an image or a letter.
            Err(StatementError::Encoding(_)) if census.items() == 0 => Err(mt940::no_statement()),
            Err(error) => Err(error),
        }
    }
}

/// Reads `length` bytes, or fewer if the source ends.
pub(crate) fn read_up_to(source: &mut dyn Read, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length as usize);
    Read::take(source, length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Counts the items of a file against [`ReadLimits::items`].
pub(crate) struct ItemCount {
    count: usize,
    max: usize,
}

impl ItemCount {
    pub(crate) fn add(&mut self) -> Result<(), StatementError> {
        self.count += 1;
        self.check_room(0)
    }

    pub(crate) fn check_room(&self, more: usize) -> Result<(), StatementError> {
        if self.count + more > self.max {
            return Err(StatementError::TooLarge {
                max: self.max,
                unit: "statements, entries and details",
            });
        }
        Ok(())
    }
}
