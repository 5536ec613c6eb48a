//! The text format of stored values: JSON with the version in `v`. Each new version adds a variant, and older
//! versions stay readable.

use crate::StoredValueError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(tag = "v")]
enum Versioned<T> {
    #[serde(rename = "1")]
    V1(T),
}

/// Serializes a value.
pub(crate) fn write<T: Serialize>(value: &T) -> String {
    serde_json::to_string(&Versioned::V1(value)).expect("stored types always serialize")
}

/// Parses a value. `value_kind` names the value in errors.
pub(crate) fn read<T: DeserializeOwned>(value_kind: &'static str, text: &str) -> Result<T, StoredValueError> {
    match serde_json::from_str(text) {
        Ok(Versioned::V1(value)) => Ok(value),
        // Do not quote the text, which may be a secret.
        Err(error) => Err(StoredValueError::new(
            value_kind,
            format!("{:?} error in column {}", error.classify(), error.column()),
        )),
    }
}
