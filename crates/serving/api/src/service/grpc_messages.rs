//! Splits the body of a gRPC call into messages, and counts their items before they are decoded.

use crate::error::{ApiError, ErrorLocation};
use crate::service::receive::append;
use crate::service::spool::Spool;
use axum::body::{Body, BodyDataStream, Bytes};
use futures::StreamExt as _;
use ledger::EVENTS_PER_REQUEST_MAX;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;

/// A compression flag and a length precede each message.
pub(crate) const PREFIX_BYTES: usize = 5;

pub(crate) struct Messages {
    pieces: BodyDataStream,
    unread: Bytes,
    limit_bytes: usize,
}

impl Messages {
    pub fn new(body: Body, limit_bytes: usize) -> Self {
        Self {
            pieces: body.into_data_stream(),
            unread: Bytes::new(),
            limit_bytes,
        }
    }

    /// Returns false at the end of the body.
    async fn fill(&mut self) -> Result<bool, Status> {
        while self.unread.is_empty() {
            // An empty piece would keep its buffer alive.
            self.unread = Bytes::new();
            match self.pieces.next().await {
                Some(piece) => self.unread = piece.map_err(|error| Status::from_error(error.into_inner()))?,
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    async fn take_up_to(&mut self, length: usize) -> Result<Bytes, Status> {
        match self.fill().await? {
            true => Ok(self.unread.split_to(length.min(self.unread.len()))),
            false => Err(Status::internal("the request ends within a message")),
        }
    }

    /// The next message with its prefix. Not cancel safe.
    pub async fn next(&mut self) -> Result<Option<Spool>, Status> {
        if !self.fill().await? {
            return Ok(None);
        }
        let (mut prefix, mut filled) = ([0; PREFIX_BYTES], 0);
        while filled < PREFIX_BYTES {
            let piece = self.take_up_to(PREFIX_BYTES - filled).await?;
            prefix[filled..][..piece.len()].copy_from_slice(&piece);
            filled += piece.len();
        }
        let [compression, length @ ..] = prefix;
        let (length, limit_bytes) = (u32::from_be_bytes(length) as usize, self.limit_bytes);
        if length > limit_bytes {
            return Err(ApiError::BodyTooLarge { limit_bytes }.into());
        }
        if compression != 0 {
            return Err(Status::unimplemented("compressed messages are not supported"));
        }
        let mut message = Spool::expecting(PREFIX_BYTES + length);
        append(&mut message, &prefix)?;
        while let missing @ 1.. = PREFIX_BYTES + length - message.len() {
            let piece = self.take_up_to(missing).await?;
            append(&mut message, &piece)?;
        }
        Ok(Some(message))
    }
}

/// The values of a length-delimited field. They end where the message is malformed, as decoding does.
pub(crate) fn values_of(number: u32, mut message: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        while !message.is_empty() {
            let (found, wire_type) = decode_key(&mut message).ok()?;
            if (found, wire_type) == (number, WireType::LengthDelimited) {
                let length = decode_varint(&mut message).ok()?;
                return message.split_off(..usize::try_from(length).ok()?);
            }
            skip_field(wire_type, found, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

fn check_items<'a>(name: &str, mut items: impl Iterator<Item = &'a [u8]>) -> Result<(), ApiError> {
    match items.nth(EVENTS_PER_REQUEST_MAX) {
        Some(_) => Err(ApiError::invalid_field(
            ErrorLocation::Field(name.into()),
            "must have from 1 to 8190 items",
        )),
        None => Ok(()),
    }
}

/// Refuses a request with too many items. An item of two bytes takes over a hundred when it is decoded.
pub(crate) fn check_item_count(method: &str, message: &[u8]) -> Result<(), ApiError> {
    if message.len() <= 2 * EVENTS_PER_REQUEST_MAX {
        return Ok(());
    }
    let nested = |number| values_of(number, message).flat_map(|it| values_of(1, it));
    match method {
        "Submit" => check_items("accounts", nested(3)).and_then(|()| check_items("transfers", nested(4))),
        "CreateAccounts" => check_items("accounts", values_of(1, message)),
        "CreateTransfers" => check_items("transfers", values_of(1, message)),
        "CreateTransaction" => check_items("postings", values_of(2, message)),
        _ => check_items("ids", values_of(1, message)),
    }
}
