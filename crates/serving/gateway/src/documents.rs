//! Encrypts, writes and decrypts documents. The callers in this crate authorize each use.

use crate::controls::rules_activation::unexpected_reply;
use crate::{AuthError, Enforcer, Request};
use ledger::EncryptedMetadata;
use node::{Node, ReadError, Reply, RequestBody};
use records::{Collection, PutDocument};

/// The plaintext of a document's value or attachment.
pub(crate) fn decrypt(node: &Node, ciphertext: &EncryptedMetadata) -> Result<Vec<u8>, ReadError> {
    Ok(node
        .decrypt_metadata(Some(ciphertext.clone()))?
        .unwrap_or_default())
}

impl Enforcer {
    /// Encrypts a document that has no attachment.
    pub(crate) fn document(&self, collection: Collection, key: u128, value: &[u8]) -> PutDocument {
        PutDocument {
            collection,
            key,
            value: self.node.encrypt_metadata(value),
            attachment: EncryptedMetadata::default(),
        }
    }

    /// Writes documents, and waits until they are final.
    pub(crate) async fn put_documents(
        &self,
        request: Request<'_>,
        documents: Vec<PutDocument>,
    ) -> Result<(), AuthError> {
        match self
            .submit_screened(request, RequestBody::PutDocuments(documents))
            .await?
        {
            Reply::DocumentsWritten => Ok(()),
            other => Err(unexpected_reply(&other)),
        }
    }
}
