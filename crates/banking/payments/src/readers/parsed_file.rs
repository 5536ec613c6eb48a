//! Parses a payment file once. The first walk spools its payments, and later walks read them back.
//!
//! The spool holds customers' text, so it is encrypted under a key that exists only in memory. If it cannot be written,
//! each walk parses the file again.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use payment_model::{
    Batch, Initiation, Payment, PaymentFile, PaymentsError, VisitedPayment, Visitor, WalkEvent,
};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::cell::LazyCell;
use std::io::{self, Read, Seek, Write};
use tempfile::SpooledTempFile;

const CHUNK_BYTES: usize = 256 << 10;

#[derive(Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "only one exists at a time")]
enum Record<'a> {
    /// The batch of the payments that follow.
    Batch(usize, Cow<'a, Batch>),
    Payment(usize, Cow<'a, Payment>),
    BatchEnd(usize, Cow<'a, Batch>),
}

struct Spool {
    file: SpooledTempFile,
    key: LazyCell<LessSafeKey>,
    /// The length of each chunk in the file.
    chunks: Vec<usize>,
    /// The records that follow the last chunk.
    tail: Vec<u8>,
}

fn nonce(chunk: usize) -> Nonce {
    Nonce::assume_unique_for_key((chunk as u128).to_le_bytes().as_chunks().0[0])
}

fn random_key() -> LessSafeKey {
    let mut bytes = [0; 32];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &bytes).expect("the key has 256 bits"))
}

fn unreadable(error: impl std::error::Error) -> PaymentsError {
    PaymentsError::Read(io::Error::other(format!(
        "the temporary copy of the payments is unreadable: {error}"
    )))
}

impl Spool {
    fn new() -> Self {
        Self {
            file: SpooledTempFile::new(CHUNK_BYTES),
            key: LazyCell::new(random_key),
            chunks: Vec::new(),
            tail: Vec::new(),
        }
    }

    fn add(&mut self, event: &WalkEvent<'_>) -> io::Result<()> {
        match event {
            WalkEvent::Payment(visited) => {
                if visited.index == 0 {
                    self.push(&Record::Batch(visited.batch_index, Cow::Borrowed(visited.batch)))?;
                }
                self.push(&Record::Payment(visited.index, Cow::Borrowed(&visited.payment)))
            }
            WalkEvent::BatchEnd(index, batch) => self.push(&Record::BatchEnd(*index, Cow::Borrowed(batch))),
        }
    }

    fn push(&mut self, record: &Record<'_>) -> io::Result<()> {
        postcard::to_extend(record, &mut self.tail).map_err(io::Error::other)?;
        if self.tail.len() >= CHUNK_BYTES {
            self.key
                .seal_in_place_append_tag(nonce(self.chunks.len()), Aad::empty(), &mut self.tail)
                .map_err(io::Error::other)?;
            self.file.write_all(&self.tail)?;
            self.chunks.push(self.tail.len());
            self.tail.clear();
        }
        Ok(())
    }

    fn replay(&mut self, visitor: &mut Visitor<'_>) -> Result<(), PaymentsError> {
        let (mut batch_index, mut batch) = (0, Batch::default());
        let mut visit_all = |mut bytes: &[u8]| -> Result<(), PaymentsError> {
            while !bytes.is_empty() {
                let record;
                (record, bytes) = postcard::take_from_bytes(bytes).map_err(unreadable)?;
                match record {
                    Record::Batch(index, next) => (batch_index, batch) = (index, next.into_owned()),
                    Record::Payment(index, payment) => visitor(WalkEvent::Payment(VisitedPayment {
                        batch: &batch,
                        batch_index,
                        index,
                        payment: payment.into_owned(),
                        bytes_read: 0,
                    }))?,
                    Record::BatchEnd(index, batch) => visitor(WalkEvent::BatchEnd(index, &batch))?,
                }
            }
            Ok(())
        };
        self.file.rewind().map_err(unreadable)?;
        let mut bytes = Vec::new();
        for (chunk, length) in self.chunks.iter().enumerate() {
            bytes.resize(*length, 0);
            self.file.read_exact(&mut bytes).map_err(unreadable)?;
            visit_all(
                self.key
                    .open_in_place(nonce(chunk), Aad::empty(), &mut bytes)
                    .map_err(unreadable)?,
            )?;
        }
        visit_all(&self.tail)
    }
}

pub(crate) struct ParsedOnce<'a> {
    source: &'a mut dyn PaymentFile,
    parsed: Option<(Spool, Initiation)>,
}

impl<'a> ParsedOnce<'a> {
    pub(crate) fn new(source: &'a mut dyn PaymentFile) -> Self {
        Self { source, parsed: None }
    }
}

impl PaymentFile for ParsedOnce<'_> {
    fn is_csv(&self) -> bool {
        self.source.is_csv()
    }

    fn walk(&mut self, visitor: &mut Visitor<'_>) -> Result<Initiation, PaymentsError> {
        if let Some((spool, file)) = &mut self.parsed {
            return spool.replay(visitor).map(|()| file.clone());
        }
        let mut spool = Some(Spool::new());
        let file = self.source.walk(&mut |event| {
            spool.take_if(|it| it.add(&event).is_err());
            visitor(event)
        })?;
        self.parsed = spool.map(|it| (it, file.clone()));
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use payment_model::walk::collect_payments;

    #[test]
    fn later_walks_repeat_the_first_from_an_encrypted_spool() {
        let mapping = payment_model::Mapping::parse(crate::demo::MAPPING_TOML, "demo").unwrap();
        let walk =
            |file: &mut dyn PaymentFile| collect_payments(0, &mut |_| (), |visitor| file.walk(visitor));
        let mut source =
            crate::readers::open_payments_from_bytes(crate::demo::PAYMENTS_XML.to_vec(), &mapping).unwrap();
        let mut expected = walk(&mut *source).unwrap();
        expected.batches[0].execution_date = payment_model::StatedTime::parse("2030-01-02T03:04:05+05:30");
        expected.batches[0].payments[0]
            .remittance
            .push("Invoice ".repeat(CHUNK_BYTES / 7));
        let mut source = expected.clone();
        let mut file = ParsedOnce::new(&mut source);
        for _ in 0..3 {
            assert_eq!(walk(&mut file).unwrap(), expected);
        }

        let (stored, mut bytes) = (&mut file.parsed.as_mut().unwrap().0.file, Vec::new());
        stored.rewind().unwrap();
        assert!(stored.read_to_end(&mut bytes).unwrap() > CHUNK_BYTES);
        assert!(!bytes.windows(7).any(|it| it == b"Invoice"));
        stored.rewind().unwrap();
        stored.write_all(&[!bytes[0]]).unwrap();
        assert_eq!(walk(&mut file).unwrap_err().code(), "PAY-0013");
    }
}
