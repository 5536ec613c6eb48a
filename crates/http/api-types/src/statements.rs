//! Account statements.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A statement and its receipt.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IssuedStatement {
    /// A name for the statement's file.
    pub file_name: String,
    /// The statement. The receipt covers exactly these characters, in UTF-8.
    pub statement: String,
    /// A C2SP tlog-proof file for `shanraq-verify`.
    pub receipt: String,
}
