//! The vault's operations. A request is one transaction: authentication, the operation and its audit row.

use crate::api_keys::{self, ApiKey};
use crate::audit::{AuditEntry, is_safe_text};
use crate::database::Pool;
use crate::error::{RequestError, outcome};
use card_numbers::CardNumber;
use serde::Deserialize;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use storage::{KeyId, KeyRing, NONCE_BYTES, TAG_BYTES};
use tokio_postgres::Transaction;

const TOKEN_PREFIX: &str = "tok_";
/// 112 random bits.
const TOKEN_LETTERS: usize = 24;
const ENCRYPTION_PURPOSE: &[u8] = b"card vault numbers";
/// Bounds how fast a client without any key can fill the database. The metrics count every request.
const ANONYMOUS_AUDIT_ROWS_PER_MINUTE: u32 = 100;

/// An operation of the vault, and the permission to call it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Operation {
    /// Exchange a card number for its token.
    Tokenize,
    /// Read the card number of a token.
    Detokenize,
    /// Erase a token and its card number.
    Delete,
}

impl Operation {
    /// The name in paths, permissions, the audit log and the metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Tokenize => "tokenize",
            Self::Detokenize => "detokenize",
            Self::Delete => "delete",
        }
    }
}

pub struct Request {
    pub operation: Operation,
    pub api_key: String,
    pub peer: IpAddr,
    pub body: Vec<u8>,
}

/// Every field that a body may have. The operation decides which of them it must have.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    number: Option<String>,
    token: Option<String>,
    reason: Option<String>,
}

/// A validated request.
enum Action {
    Tokenize(CardNumber),
    Detokenize(String),
    Delete(String),
}

pub struct Vault {
    pub pool: Pool,
    keys: KeyRing,
    detokenize_per_hour: NonZeroU32,
    /// The start of the current minute, and the anonymous requests in it.
    anonymous_requests: Mutex<(Instant, u32)>,
}

impl Vault {
    pub fn new(pool: Pool, keys: KeyRing, detokenize_per_hour: NonZeroU32) -> Self {
        Self {
            pool,
            keys,
            detokenize_per_hour,
            anonymous_requests: Mutex::new((Instant::now(), 0)),
        }
    }

    /// Returns a result only after its audit row is committed. If cancelled, both or neither take effect.
    pub async fn handle(&self, request: &Request) -> Result<Value, RequestError> {
        let (mut client, _permit) = self.pool.take().await.map_err(RequestError::Database)?;
        let transaction = client.transaction().await?;
        let mut entry = AuditEntry {
            action: request.operation.name(),
            source: Some(request.peer.to_string()),
            ..AuditEntry::default()
        };
        let result = self.perform(&transaction, request, &mut entry).await;
        if matches!(result, Err(RequestError::Database(_))) {
            return result;
        }
        if entry.api_key.is_some() || self.may_audit_anonymous_request() {
            entry.insert(&transaction, outcome(&result)).await?;
        }
        transaction.commit().await?;
        self.pool.put_back(client).await;
        result
    }

    async fn perform(
        &self,
        transaction: &Transaction<'_>,
        request: &Request,
        entry: &mut AuditEntry,
    ) -> Result<Value, RequestError> {
        // Validation comes first, so that the audit row of a refusal says what was asked for.
        let action = validate(request, entry);
        let key = api_keys::verify(transaction, &self.keys, &request.api_key).await?;
        entry.api_key = key.as_ref().map(|key| key.id.clone());
        let key = key
            .filter(|key| !key.is_revoked)
            .ok_or(RequestError::Unauthenticated)?;
        if !key
            .permissions
            .iter()
            .any(|name| name == request.operation.name())
        {
            return Err(RequestError::Forbidden);
        }
        match action? {
            Action::Tokenize(card) => {
                let token = entry.token.insert(self.tokenize(transaction, &card).await?);
                Ok(json!({ "token": token, "scheme": card.scheme(), "last_four": card.last_four() }))
            }
            Action::Detokenize(token) => {
                Ok(json!({ "number": self.detokenize(transaction, &key, &token).await? }))
            }
            Action::Delete(token) => match transaction
                .execute("delete from cards where token = $1", &[&token])
                .await?
            {
                0 => Err(RequestError::UnknownToken),
                _ => Ok(json!({ "deleted": true })),
            },
        }
    }

    async fn tokenize(
        &self,
        transaction: &Transaction<'_>,
        card: &CardNumber,
    ) -> Result<String, RequestError> {
        let (token, key) = (
            generate_token(card),
            self.keys.current().derive(ENCRYPTION_PURPOSE),
        );
        let mut number = card.reveal().as_bytes().to_vec();
        // The oldest key never changes, so a card keeps its token after a rotation.
        let lookup = self.keys.oldest().derive(b"card vault lookup").mac(&number);
        let nonce = random::<NONCE_BYTES>();
        let tag = key.encrypt(nonce, token.as_bytes(), &mut number);
        let sealed = [&nonce[..], &number, &tag].concat();
        // Unlike `do nothing`, the update returns the row that a concurrent request has just committed.
        let upsert = "insert into cards (token, lookup, data_key, sealed) values ($1, $2, $3, $4) \
            on conflict (lookup) do update set data_key = cards.data_key returning token";
        let key_id = i64::from(key.id().0);
        Ok(transaction
            .query_one(upsert, &[&token, &&lookup[..], &key_id, &sealed])
            .await?
            .get(0))
    }

    async fn detokenize(
        &self,
        transaction: &Transaction<'_>,
        key: &ApiKey,
        token: &str,
    ) -> Result<String, RequestError> {
        let (requests, retry_after_s) = api_keys::count_request(transaction, &key.id).await?;
        if requests > self.detokenize_per_hour.get().into() {
            return Err(RequestError::RateLimited { retry_after_s });
        }
        let select = "select data_key, sealed from cards where token = $1";
        let row = transaction
            .query_opt(select, &[&token])
            .await?
            .ok_or(RequestError::UnknownToken)?;
        self.decrypt(token, row.get(0), row.get(1))
            .ok_or(RequestError::Undecryptable)
    }

    fn decrypt(&self, token: &str, key_id: i64, sealed: &[u8]) -> Option<String> {
        let key = self
            .keys
            .get(KeyId(key_id.try_into().ok()?))
            .ok()?
            .derive(ENCRYPTION_PURPOSE);
        let (nonce, rest) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        let (ciphertext, tag) = rest.split_last_chunk::<TAG_BYTES>()?;
        let mut number = ciphertext.to_vec();
        key.decrypt(*nonce, token.as_bytes(), &mut number, tag).ok()?;
        String::from_utf8(number).ok()
    }

    fn may_audit_anonymous_request(&self) -> bool {
        let mut window = self.anonymous_requests.lock().expect("the mutex is not poisoned");
        if window.0.elapsed() >= Duration::from_secs(60) {
            *window = (Instant::now(), 0);
        }
        window.1 += 1;
        window.1 <= ANONYMOUS_AUDIT_ROWS_PER_MINUTE
    }
}

/// Parses the body, and copies its valid parts to the audit entry.
fn validate(request: &Request, entry: &mut AuditEntry) -> Result<Action, RequestError> {
    let invalid = || {
        RequestError::Body(match request.operation {
            Operation::Tokenize => "`number`. The vault never accepts a security code",
            Operation::Detokenize => "`token` and `reason`",
            Operation::Delete => "`token`",
        })
    };
    // The parser's own message quotes the input.
    let Body {
        number,
        token,
        reason,
    } = serde_json::from_slice(&request.body).map_err(|_| invalid())?;
    entry.token = token.clone().filter(|token| is_token(token));
    entry.reason = reason.clone().filter(|reason| is_safe_text(reason));
    let valid_token = || entry.token.clone().ok_or(RequestError::UnknownToken);
    match (request.operation, number, token, reason) {
        (Operation::Tokenize, Some(number), None, None) => {
            Ok(Action::Tokenize(card_numbers::parse(&number)?))
        }
        (Operation::Detokenize, None, Some(_), _) if entry.reason.is_none() => Err(RequestError::Reason),
        (Operation::Detokenize, None, Some(_), _) => valid_token().map(Action::Detokenize),
        (Operation::Delete, None, Some(_), None) => valid_token().map(Action::Delete),
        _ => Err(invalid()),
    }
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    bytes
}

fn generate_token(card: &CardNumber) -> String {
    // Rejecting the bytes above the last multiple of 26 keeps the letters uniform.
    let bytes = std::iter::repeat_with(random::<32>)
        .flatten()
        .filter(|byte| *byte < 9 * 26);
    let letters: String = bytes
        .take(TOKEN_LETTERS)
        .map(|byte| char::from(b'a' + byte % 26))
        .collect();
    format!("{TOKEN_PREFIX}{letters}{}", card.last_four())
}

pub fn is_token(text: &str) -> bool {
    let parts = text
        .strip_prefix(TOKEN_PREFIX)
        .and_then(|rest| rest.as_bytes().split_last_chunk::<4>());
    parts.is_some_and(|(letters, digits)| {
        letters.len() == TOKEN_LETTERS
            && letters.iter().all(u8::is_ascii_lowercase)
            && digits.iter().all(u8::is_ascii_digit)
    })
}
