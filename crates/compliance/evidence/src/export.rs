//! The files of an export: every block in unencrypted form, and a checkpoint that covers them.

use journal::{BlockHash, HASHED_FIELDS_BYTES, Header, PlainBlock};
use std::io::{self, BufRead, Read};

/// The file with the blocks.
pub const BLOCKS_FILE: &str = "blocks";
/// The file with the checkpoint. It is written last.
pub const CHECKPOINT_FILE: &str = "checkpoint";
/// The start of [`BLOCKS_FILE`].
pub const MAGIC: &[u8] = b"shanraq export 1\n";

/// Appends a block: the hashed fields of its header, its hash and its body.
pub fn write_block(block: &PlainBlock, out: &mut Vec<u8>) {
    out.extend_from_slice(&block.header.hashed_fields());
    out.extend_from_slice(&block.header.hash.0);
    out.extend_from_slice(&block.body);
}

/// Reads the next block's header, and its body into `body`. Returns `None` at the end.
///
/// # Errors
/// `UnexpectedEof` if the input ends inside a block, and any error from the input.
pub fn read_block(input: &mut impl BufRead, body: &mut Vec<u8>) -> io::Result<Option<Header>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let (mut fields, mut hash) = ([0; HASHED_FIELDS_BYTES], BlockHash::default());
    input.read_exact(&mut fields)?;
    input.read_exact(&mut hash.0)?;
    let header = Header::from_hashed_fields(&fields, hash);
    body.clear();
    // A damaged length must not reserve more memory than the input can fill.
    let length = u64::from(header.body_bytes).min(journal::BODY_BYTES_MAX as u64);
    match input.take(length).read_to_end(body)? as u64 == length {
        true => Ok(Some(header)),
        false => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}
