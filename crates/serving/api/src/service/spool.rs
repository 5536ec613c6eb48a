//! Holds a body while a client sends or reads it: in memory while the budget's buffers have room, and otherwise on disk.

mod file;

pub use file::SpoolDirectory;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::HeaderMap;
use budget::{Allowance, Budget, Phase, Reservation};
use file::{SpoolFile, StoredChunk};
use hyper::body::{Frame, SizeHint};
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

const CHUNK_BYTES: usize = 64 << 10;
/// A response keeps at most this much in the buffers, so that one slow reader cannot take them all.
const BUFFERED_BYTES_MAX: usize = 8 << 20;

enum Chunk {
    InMemory {
        bytes: Vec<u8>,
        _reservation: Option<Reservation>,
    },
    OnDisk(StoredChunk),
}

/// Marks a response whose body is a [`Spool`].
#[derive(Clone, Copy)]
pub(crate) struct Spooled;

/// A queue of bytes that is written first, and then read.
pub struct Spool {
    chunks: VecDeque<Chunk>,
    chunked_bytes: usize,
    tail: Vec<u8>,
    tail_bytes_max: usize,
    _tail_reservation: Option<Reservation>,
    file: Option<Box<SpoolFile>>,
    /// Pays for the chunks for which neither the buffers nor the disk had room.
    allowance: Option<Allowance>,
    /// They follow the bytes in a response.
    pub(crate) trailers: Option<Box<HeaderMap>>,
}

impl Default for Spool {
    fn default() -> Self {
        Self::expecting(512)
    }
}

impl Spool {
    /// Keeps this many bytes in one piece, if the buffers have room for them.
    pub(crate) fn expecting(length: usize) -> Self {
        let reservation = (length > CHUNK_BYTES)
            .then(|| Budget::of_process().buffers.try_reserve(length as u64))
            .flatten();
        let tail_bytes_max = if reservation.is_some() {
            length
        } else {
            CHUNK_BYTES
        };
        Self {
            chunks: VecDeque::new(),
            chunked_bytes: 0,
            tail: Vec::with_capacity(length.min(tail_bytes_max)),
            tail_bytes_max,
            _tail_reservation: reservation,
            file: None,
            allowance: None,
            trailers: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.chunked_bytes + self.tail.len()
    }

    pub(crate) fn is_chunked(&self) -> bool {
        !self.chunks.is_empty()
    }

    /// Whether the budget covers all chunks in memory.
    pub(crate) fn is_paid_for(&self) -> Result<bool, budget::Refusal> {
        let Some(allowance) = &self.allowance else {
            return Ok(true);
        };
        // The request also frees the pieces that it has received, which hides the chunks from its measurement.
        allowance.try_reserve(self.len() as u64)
    }

    #[cold]
    fn write_chunks(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some((fitting, rest)) = bytes.split_at_checked(self.tail_bytes_max - self.tail.len()) {
            self.tail.extend_from_slice(fitting);
            let full = std::mem::replace(&mut self.tail, Vec::with_capacity(CHUNK_BYTES));
            (bytes, self.tail_bytes_max) = (rest, CHUNK_BYTES);
            self.chunked_bytes += full.len();
            let chunk = self.store(full);
            self.chunks.push_back(chunk);
            // The response to a change must not be lost.
            if Allowance::current().is_some_and(|it| it.phase() == Phase::Reading) {
                budget::reserve(0)?;
            }
        }
        self.tail.extend_from_slice(bytes);
        Ok(())
    }

    fn store(&mut self, bytes: Vec<u8>) -> Chunk {
        let reserve = || Budget::of_process().buffers.try_reserve(bytes.capacity() as u64);
        let reservation = (self.chunked_bytes <= BUFFERED_BYTES_MAX).then(reserve).flatten();
        if reservation.is_none() {
            self.file = self.file.take().or_else(SpoolFile::create);
            if let Some(stored) = self.file.as_mut().and_then(|file| file.append(&bytes)) {
                return Chunk::OnDisk(stored);
            }
            self.allowance = self.allowance.take().or_else(Allowance::current);
        }
        Chunk::InMemory {
            bytes,
            _reservation: reservation,
        }
    }

    /// Takes the next piece.
    pub(crate) fn pop(&mut self) -> io::Result<Option<Bytes>> {
        let bytes = match self.chunks.pop_front() {
            Some(Chunk::InMemory { bytes, .. }) => bytes,
            Some(Chunk::OnDisk(stored)) => self
                .file
                .as_ref()
                .expect("a stored chunk has a file")
                .read(&stored)?,
            None => return Ok((!self.tail.is_empty()).then(|| std::mem::take(&mut self.tail).into())),
        };
        self.chunked_bytes -= bytes.len();
        Ok(Some(bytes.into()))
    }

    pub(crate) fn into_bytes(mut self) -> io::Result<Bytes> {
        if !self.is_chunked() {
            return Ok(self.tail.into());
        }
        let mut all = Vec::with_capacity(self.len());
        while let Some(piece) = self.pop()? {
            all.extend_from_slice(&piece);
        }
        Ok(all.into())
    }

    /// The body declares its length, and fails if the disk does, so no client can take a part of it for the whole.
    pub(crate) fn into_body(self) -> Body {
        match self.is_chunked() || self.trailers.is_some() {
            true => Body::new(self),
            false => Body::from(self.tail),
        }
    }
}

impl io::Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.tail.len() + bytes.len() > self.tail_bytes_max {
            return self.write_chunks(bytes);
        }
        self.tail.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl HttpBody for Spool {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let data = self.pop()?.map(Frame::data);
        Poll::Ready(
            data.or_else(|| Some(Frame::trailers(*self.trailers.take()?)))
                .map(Ok),
        )
    }

    fn size_hint(&self) -> SizeHint {
        match self.trailers {
            Some(_) => SizeHint::default(),
            None => SizeHint::with_exact(self.len() as u64),
        }
    }
}
