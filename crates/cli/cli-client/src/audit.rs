//! Downloads evidence from the audit trail: records, exports, proofs and receipts.

use crate::admin_client::{AdminClient, encode_path_segment};
use anyhow::{Context, Result, ensure};
use evidence::export::{BLOCKS_FILE, CHECKPOINT_FILE, MAGIC, read_block};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use transparency::SignedCheckpoint;

const PAGE_RECORDS_MAX: usize = 1_000;

/// Builds a query string from the parameters that have a value.
pub fn query_string(parameters: &[(&str, Option<String>)]) -> String {
    let encode = |(name, value): &(&str, Option<String>)| {
        Some(format!("{name}={}", encode_path_segment(value.as_ref()?)))
    };
    parameters.iter().filter_map(encode).collect::<Vec<_>>().join("&")
}

/// Returns up to `limit` records that match the filters, and whether there may be more.
pub fn search(client: &AdminClient, filters: &str, limit: usize) -> Result<(Vec<Value>, bool)> {
    let (mut records, mut page) = (Vec::new(), String::new());
    while records.len() < limit {
        let page_size = (limit - records.len()).min(PAGE_RECORDS_MAX);
        let response = client.get(&format!(
            "/v1/audit/records?{filters}&limit={page_size}&page={page}"
        ))?;
        records.extend(response["records"].as_array().into_iter().flatten().cloned());
        match response["next"].as_str() {
            Some(next) => page = next.to_owned(),
            None => return Ok((records, false)),
        }
    }
    Ok((records, true))
}

/// A checkpoint that covers every block so far.
pub fn checkpoint(client: &AdminClient) -> Result<SignedCheckpoint> {
    let text = String::from_utf8(client.download("/v1/audit/log/checkpoint")?)?;
    text.parse().context("the node's checkpoint")
}

/// Creates a file that only its owner can read. An existing file is never replaced.
fn create_private(path: &Path) -> Result<File> {
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    file.with_context(|| format!("cannot create {}", path.display()))
}

/// Writes a new private file and syncs it.
pub fn save(path: &Path, bytes: &[u8]) -> Result<()> {
    let mut file = create_private(path)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// Exports every block into a new or empty directory, and returns their number. `progress` receives the last height
/// and the total. The checkpoint is written last, so an interrupted export cannot pass for a complete one.
pub fn export(client: &AdminClient, directory: &Path, mut progress: impl FnMut(u64, u64)) -> Result<u64> {
    let is_empty = fs::read_dir(directory).map_or(true, |mut entries| entries.next().is_none());
    ensure!(is_empty, "--out: {} is not empty", directory.display());
    let signed = checkpoint(client)?;
    let (size, mut height, mut body) = (signed.checkpoint.size, 0, Vec::new());
    let next_page =
        |height: u64| client.download(&format!("/v1/audit/blocks?first={}&last={size}", height + 1));
    // A refusal leaves nothing behind.
    let mut page = next_page(0)?;
    let created = fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory);
    created.with_context(|| format!("--out: cannot create {}", directory.display()))?;
    let mut file = create_private(&directory.join(BLOCKS_FILE))?;
    file.write_all(MAGIC).context("--out")?;
    loop {
        let (mut rest, height_before) = (&page[..], height);
        while let Some(header) =
            read_block(&mut rest, &mut body).context("the node sent an incomplete block")?
        {
            height += 1;
            ensure!(
                header.height.0 == height,
                "the node sent block {} instead of {height}",
                header.height
            );
        }
        ensure!(height > height_before, "the node sent no block after {height}");
        file.write_all(&page).context("--out")?;
        progress(height, size);
        if height >= size {
            break;
        }
        page = next_page(height)?;
    }
    file.sync_all().context("--out")?;
    save(&directory.join(CHECKPOINT_FILE), signed.to_string().as_bytes())?;
    Ok(size)
}

/// The proof of a transfer. With a checkpoint's file, the proof leads to a checkpoint of that size.
pub fn prove(client: &AdminClient, id: u128, checkpoint: Option<&Path>) -> Result<Vec<u8>> {
    let read_size = |path: &Path| -> Result<String> {
        Ok(toml_file::read_text(path)?
            .parse::<SignedCheckpoint>()?
            .checkpoint
            .size
            .to_string())
    };
    let size = checkpoint.map(read_size).transpose().context("--checkpoint")?;
    let proof = client.download(&format!(
        "/v1/transfers/{id}/proof?{}",
        query_string(&[("size", size)])
    ));
    proof.map_err(
        |error| match AdminClient::problem(&error).is_some_and(|it| it["parameter"] == "size") {
            true => error.context("--checkpoint: is older than the transfer, or is not from this ledger"),
            false => error,
        },
    )
}

/// Saves a statement and its receipt. `parameters` is the statement's query string.
pub fn save_statement(
    client: &AdminClient,
    account: u128,
    parameters: &str,
    [statement, receipt]: [&Path; 2],
) -> Result<()> {
    for path in [statement, receipt] {
        ensure!(!path.exists(), "{} already exists", path.display());
    }
    let issued = client.post(
        &format!("/v1/accounts/{account}/statement/receipt?{parameters}"),
        &json!({}),
    )?;
    for (field, path) in [("statement", statement), ("receipt", receipt)] {
        save(
            path,
            issued[field]
                .as_str()
                .context("the node's response is incomplete")?
                .as_bytes(),
        )?;
    }
    Ok(())
}
