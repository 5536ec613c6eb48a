//! Decodes a stream in bounded memory. Invalid bytes are errors, and are never replaced.

use crate::encoding::Utf8Check;
use crate::{CHUNK_BYTES, EncodingProblem, NamedEncoding, TextError};
use encoding_rs::{Decoder, DecoderResult};
use std::io::{self, BufRead, Read};

/// A file's text as UTF-8, without its byte order mark. Line endings are left as they are.
pub struct TextReader<'a> {
    source: Box<dyn Read + 'a>,
    encoding: NamedEncoding,
    decoder: Decoder,
    utf8_check: Option<Utf8Check>,
    raw: Vec<u8>,
    raw_offset: usize,
    bytes_read: u64,
    text: String,
    text_offset: usize,
    line_breaks: u64,
    /// Set when nothing follows `text`. The text before an invalid byte is returned before its error.
    end: Option<Result<(), TextError>>,
}

impl<'a> TextReader<'a> {
    /// Decodes `source` from its first byte, in the encoding that [`NamedEncoding::choose`] gave.
    pub fn new(source: impl Read + 'a, encoding: NamedEncoding) -> Self {
        Self {
            source: Box::new(source),
            encoding,
            decoder: encoding.0.new_decoder_with_bom_removal(),
            utf8_check: encoding.is_code_page().then(Utf8Check::default),
            raw: Vec::with_capacity(CHUNK_BYTES),
            raw_offset: 0,
            bytes_read: 0,
            text: String::with_capacity(CHUNK_BYTES),
            text_offset: 0,
            line_breaks: 0,
            end: None,
        }
    }

    /// How much of the source has been read.
    pub fn bytes_read(&self) -> u64 {
        self.bytes_read
    }

    /// The text that has been decoded, but not consumed.
    #[inline]
    pub fn buffer(&self) -> &[u8] {
        &self.text.as_bytes()[self.text_offset..]
    }

    /// Consumes the next part of the text, which is empty only at the end.
    ///
    /// # Errors
    /// Fails if the source does, at an invalid byte, and at UTF-8 under a code page.
    pub fn read_chunk(&mut self) -> Result<&str, TextError> {
        self.refill()?;
        let start = std::mem::replace(&mut self.text_offset, self.text.len());
        Ok(&self.text[start..])
    }

    fn refill(&mut self) -> Result<(), TextError> {
        while self.text_offset == self.text.len() {
            if let Some(end) = &self.end {
                return end.clone();
            }
            self.end = match self.decode_next() {
                Ok(has_ended) => has_ended.then_some(Ok(())),
                Err(error) => Some(Err(error)),
            };
        }
        Ok(())
    }

    /// Replaces `text`, and returns whether the file has ended.
    fn decode_next(&mut self) -> Result<bool, TextError> {
        self.text.clear();
        self.text_offset = 0;
        if self.raw_offset == self.raw.len() {
            self.read_raw()?;
        }
        let (raw, is_last) = (&self.raw[self.raw_offset..], self.raw.len() < CHUNK_BYTES);
        let (result, read) = self
            .decoder
            .decode_to_string_without_replacement(raw, &mut self.text, is_last);
        self.raw_offset += read;
        self.line_breaks += memchr::memchr_iter(b'\n', self.text.as_bytes()).count() as u64;
        match result {
            DecoderResult::InputEmpty => Ok(is_last),
            DecoderResult::OutputFull => Ok(false),
            DecoderResult::Malformed(..) => Err(TextError::Encoding {
                line: self.line_breaks + 1,
                reason: EncodingProblem::Malformed(self.encoding.name()),
            }),
        }
    }

    fn read_raw(&mut self) -> Result<(), TextError> {
        self.raw.clear();
        self.raw_offset = 0;
        let length = Read::take(&mut self.source, CHUNK_BYTES as u64)
            .read_to_end(&mut self.raw)
            .map_err(|error| TextError::from_io(&error))?;
        self.bytes_read += length as u64;
        if let Some(check) = &mut self.utf8_check
            && let Some(line) = check.add(&self.raw, length < CHUNK_BYTES)
        {
            let reason = EncodingProblem::IsUtf8(self.encoding.name());
            return Err(TextError::Encoding { line, reason });
        }
        Ok(())
    }
}

impl Read for TextReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for TextReader<'_> {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.text_offset == self.text.len() {
            self.refill().map_err(io::Error::other)?;
        }
        Ok(self.buffer())
    }

    #[inline]
    fn consume(&mut self, length: usize) {
        self.text_offset = (self.text_offset + length).min(self.text.len());
    }
}
