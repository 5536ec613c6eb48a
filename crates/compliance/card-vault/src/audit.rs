//! The audit log: one row per request and per change of an API key, in the transaction that it describes.

use tokio_postgres::{Client, Error, Transaction};

const TEXT_CHARACTERS_MAX: usize = 500;

/// What is known about a request. A field is set only after it has been validated.
#[derive(Default)]
pub struct AuditEntry {
    pub action: &'static str,
    pub api_key: Option<String>,
    /// The client's IP address, or `None` for a command.
    pub source: Option<String>,
    pub token: Option<String>,
    pub reason: Option<String>,
}

impl AuditEntry {
    pub async fn insert(&self, transaction: &Transaction<'_>, outcome: &str) -> Result<(), Error> {
        let insert = "insert into audit_log (action, outcome, api_key, source, token, reason) \
            values ($1, $2, $3, coalesce($4, session_user::text), $5, $6)";
        let Self {
            action,
            api_key,
            source,
            token,
            reason,
        } = self;
        transaction
            .execute(insert, &[action, &outcome, api_key, source, token, reason])
            .await?;
        Ok(())
    }
}

/// Up to 1,000 rows after the given id, each as its id and a JSON object.
pub async fn page(client: &Client, after: i64, token: Option<&str>) -> Result<Vec<(i64, String)>, Error> {
    let select = "select id, row_to_json(audit_log)::text from audit_log \
        where id > $1 and ($2::text is null or token = $2) order by id limit 1000";
    let rows = client.query(select, &[&after, &token]).await?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Whether free text may be stored and printed. This is stricter than the ledger's detector, because a
/// refusal is cheap here: it finds a card number under any punctuation, and inside a longer number.
pub fn is_safe_text(text: &str) -> bool {
    let hides_card = |part: &str| {
        let digits: Vec<char> = part.chars().filter(|character| character.is_numeric()).collect();
        let mut windows = (13..=19).flat_map(|length| digits.windows(length));
        windows.any(|window| card_numbers::parse(&String::from_iter(window)).is_ok())
    };
    !text.trim().is_empty()
        && text.chars().count() <= TEXT_CHARACTERS_MAX
        && !text.contains(char::is_control)
        && !card_numbers::contains(text)
        && !text.split(char::is_alphabetic).any(hides_card)
}
