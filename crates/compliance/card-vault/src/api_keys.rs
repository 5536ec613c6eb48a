//! The vault's API keys. They have the format of the ledger's keys, but neither accepts the other's.

use crate::audit::{self, AuditEntry};
use crate::vault::Operation;
use anyhow::{Result, ensure};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use storage::{KeyRing, access_mac, generate_access_key, split_access_key};
use tokio_postgres::{Client, Error, Transaction};

/// A key whose secret was verified.
pub struct ApiKey {
    pub id: String,
    pub permissions: Vec<String>,
    pub is_revoked: bool,
}

/// The MAC covers the permissions, so that write access to the database cannot widen them.
fn mac(keys: &KeyRing, id: &str, secret: &str, permissions: &[String]) -> String {
    let text = format!("{id} {secret} {permissions:?}");
    access_mac(&keys.oldest().derive(b"card vault api keys"), &text)
}

/// Returns the new key's id, and the key itself, which is not stored.
pub async fn create(
    client: &mut Client,
    keys: &KeyRing,
    name: &str,
    permissions: &[Operation],
) -> Result<(String, String)> {
    ensure!(
        audit::is_safe_text(name),
        "--name: must be one line of 1 to 500 characters, and must not contain a card number"
    );
    let permissions: Vec<String> = permissions.iter().map(|it| it.name().to_owned()).collect();
    let key = generate_access_key();
    let (id, secret) = split_access_key(&key).expect("a generated key is well-formed");
    let transaction = client.transaction().await?;
    let insert = "insert into api_keys (id, name, permissions, mac) values ($1, $2, $3, $4)";
    transaction
        .execute(
            insert,
            &[&id, &name, &permissions, &mac(keys, id, secret, &permissions)],
        )
        .await?;
    commit_with_audit(transaction, "create_key", id).await?;
    Ok((id.to_owned(), key))
}

pub async fn revoke(client: &mut Client, id: &str) -> Result<()> {
    const UNKNOWN: &str = "the vault has no API key with this id; see `shanraq cards key list`";
    // Whatever else was typed here must not reach the database's statement log.
    ensure!(id.len() == 12, UNKNOWN);
    let transaction = client.transaction().await?;
    let update = "update api_keys set revoked_at = coalesce(revoked_at, now()) where id = $1";
    ensure!(transaction.execute(update, &[&id]).await? == 1, UNKNOWN);
    commit_with_audit(transaction, "revoke_key", id).await
}

async fn commit_with_audit(transaction: Transaction<'_>, action: &'static str, id: &str) -> Result<()> {
    let entry = AuditEntry {
        action,
        api_key: Some(id.to_owned()),
        ..AuditEntry::default()
    };
    entry.insert(&transaction, "ok").await?;
    Ok(transaction.commit().await?)
}

/// Every key, as a JSON object.
pub async fn list(client: &Client) -> Result<Vec<String>, Error> {
    let select = "select row_to_json(k)::text from \
        (select id, name, permissions, created_at, revoked_at from api_keys order by created_at) k";
    Ok(client
        .query(select, &[])
        .await?
        .iter()
        .map(|row| row.get(0))
        .collect())
}

pub async fn verify(
    transaction: &Transaction<'_>,
    keys: &KeyRing,
    key: &str,
) -> Result<Option<ApiKey>, Error> {
    let Some((id, secret)) = split_access_key(key) else {
        return Ok(None);
    };
    let select = "select permissions, revoked_at is not null, mac from api_keys where id = $1";
    Ok(transaction.query_opt(select, &[&id]).await?.and_then(|row| {
        let permissions: Vec<String> = row.get(0);
        let expected = mac(keys, id, secret, &permissions);
        verify_slices_are_equal(expected.as_bytes(), row.get::<_, &str>(2).as_bytes()).ok()?;
        Some(ApiKey {
            id: id.to_owned(),
            permissions,
            is_revoked: row.get(1),
        })
    }))
}

/// Counts a detokenization. Returns the requests in the key's current hour, and the seconds left of it. The
/// row lock makes the count exact across connections and processes.
pub async fn count_request(transaction: &Transaction<'_>, id: &str) -> Result<(i64, i32), Error> {
    let update = "update api_keys set \
        window_requests = case when window_ends_at > now() then window_requests + 1 else 1 end, \
        window_ends_at = case when window_ends_at > now() then window_ends_at else now() + '1 hour' end \
        where id = $1 returning window_requests, ceil(extract(epoch from window_ends_at - now()))::integer";
    let row = transaction.query_one(update, &[&id]).await?;
    Ok((row.get(0), row.get(1)))
}
