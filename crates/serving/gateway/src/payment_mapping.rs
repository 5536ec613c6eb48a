//! The stored mapping of payment files.

use crate::documents::decrypt;
use crate::writes::payment_files::MAPPING_KEY;
use crate::{AuthError, Enforcer};
use ledger::TimestampNs;
use node::ReadError;
use payment_model::{Mapping, PaymentsError};
use records::Collection;
use std::sync::PoisonError;

/// The mapping with which uploads are imported.
#[derive(Debug)]
pub struct StoredMapping {
    /// TOML.
    pub text: String,
    pub changed_at: TimestampNs,
}

impl Enforcer {
    /// The mapping for the node's own use in imports and statements. It may name accounts, so clients get it
    /// only from [`Self::visible_mapping`].
    ///
    /// # Errors
    /// [`AuthError::Read`] if it cannot be decrypted.
    pub fn mapping_for_import(&self) -> Result<Option<StoredMapping>, AuthError> {
        let records = self.node.records();
        let Some(document) = records.document(Collection::PaymentMapping, MAPPING_KEY) else {
            return Ok(None);
        };
        let text = String::from_utf8(decrypt(&self.node, &document.value)?);
        Ok(Some(StoredMapping {
            text: text.map_err(|_| ReadError::HistoryUnreadable)?,
            changed_at: document.timestamp,
        }))
    }

    /// Like [`Self::mapping_for_import`], parsed. Each version is parsed once, because that takes far more memory than its text.
    ///
    /// # Errors
    /// The inner error says why this release cannot read the mapping.
    pub fn parsed_mapping(&self) -> Result<Option<Result<Mapping, PaymentsError>>, AuthError> {
        let mut cached = self.parsed_mapping.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((changed_at, mapping)) = &*cached
            && Some(*changed_at) == self.mapping_changed_at()
        {
            return Ok(Some(Ok(mapping.clone())));
        }
        Ok(self.mapping_for_import()?.map(|stored| {
            let mapping = budget::outside_request(|| Mapping::parse(&stored.text, "mapping"))?;
            *cached = Some((stored.changed_at, mapping.clone()));
            Ok(mapping)
        }))
    }

    pub(crate) fn mapping_changed_at(&self) -> Option<TimestampNs> {
        let records = self.node.records();
        records
            .document(Collection::PaymentMapping, MAPPING_KEY)
            .map(|it| it.timestamp)
    }
}
