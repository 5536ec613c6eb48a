//! The text below the XML parser. It counts lines, and limits how much the parser may buffer.

use std::io::{self, BufRead, Read};
use text_input::TextReader;

pub(super) struct Source<'a> {
    pub(super) text: TextReader<'a>,
    /// The line of the next unread byte, from 1.
    pub(super) line: u64,
    /// About how many more bytes may be consumed. Reading fails once this is 0.
    pub(super) bytes_left: usize,
}

impl Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for Source<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.bytes_left == 0 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.text.fill_buf()
    }

    fn consume(&mut self, length: usize) {
        let consumed = self.text.buffer().iter().take(length);
        self.line += consumed.filter(|byte| **byte == b'\n').count() as u64;
        self.text.consume(length);
        self.bytes_left = self.bytes_left.saturating_sub(length);
    }
}
