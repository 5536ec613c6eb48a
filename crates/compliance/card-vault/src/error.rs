//! The vault's errors. No variant can hold text from a request.

use axum::http::StatusCode;

/// Why a request was refused, or failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("the body must be a JSON object of at most 4 KiB with exactly these string fields: {0}")]
    Body(&'static str),
    #[error("{0}")]
    CardNumber(#[from] card_numbers::ParseError),
    #[error("the API key is missing, unknown or revoked; send `Authorization: Bearer KEY`")]
    Unauthenticated,
    #[error("the API key does not have the permission for this operation")]
    Forbidden,
    #[error("the vault has no such token")]
    UnknownToken,
    #[error("the API key has reached `detokenize_per_hour`; retry in {retry_after_s} s")]
    RateLimited { retry_after_s: i32 },
    #[error("the reason must be one line of 1 to 500 characters, and must not contain a card number")]
    Reason,
    /// The cause is for the log, not for the client.
    #[error("the vault's database is unavailable; retry later")]
    Database(anyhow::Error),
    #[error("the stored card number cannot be decrypted")]
    Undecryptable,
    #[error("the vault has no such path and method")]
    UnknownRoute,
}

impl RequestError {
    /// The stable code, the HTTP status, and the outcome in the audit log and the metrics.
    pub fn classify(&self) -> (&'static str, StatusCode, &'static str) {
        match self {
            Self::Body(_) => ("CRD-0001", StatusCode::BAD_REQUEST, "invalid_body"),
            Self::CardNumber(_) => ("CRD-0002", StatusCode::BAD_REQUEST, "invalid_number"),
            Self::Unauthenticated => ("CRD-0003", StatusCode::UNAUTHORIZED, "unauthenticated"),
            Self::Forbidden => ("CRD-0004", StatusCode::FORBIDDEN, "forbidden"),
            Self::UnknownToken => ("CRD-0005", StatusCode::NOT_FOUND, "unknown_token"),
            Self::RateLimited { .. } => ("CRD-0006", StatusCode::TOO_MANY_REQUESTS, "rate_limited"),
            Self::Reason => ("CRD-0007", StatusCode::BAD_REQUEST, "invalid_reason"),
            Self::Database(_) => ("CRD-0008", StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            Self::Undecryptable => ("CRD-0009", StatusCode::INTERNAL_SERVER_ERROR, "undecryptable"),
            Self::UnknownRoute => ("CRD-0010", StatusCode::NOT_FOUND, "unknown_route"),
        }
    }
}

impl From<tokio_postgres::Error> for RequestError {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Database(error.into())
    }
}

/// `ok`, or the error's outcome.
pub fn outcome<T>(result: &Result<T, RequestError>) -> &'static str {
    result.as_ref().map_or_else(|error| error.classify().2, |_| "ok")
}

/// The database and the key file do not make a vault.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(
        "CRD-0011: the key file does not hold this vault's data key {0}; restore the vault's own key file"
    )]
    WrongKeyFile(i64),
    #[error("CRD-0012: the database holds a ledger's journal; give the vault a database of its own")]
    LedgerDatabase,
    #[error("CRD-0013: the database holds no card vault; check `database.url`, or run `shanraq cards init`")]
    NotInitialized,
    #[error(
        "CRD-0014: the key file exists, but the database holds no vault; a new vault needs a new key file"
    )]
    KeyFileExists,
    #[error("CRD-0015: the vault's schema has version {0}, which this release does not support; upgrade it")]
    SchemaVersion(i32),
}
