//! The client side of C2SP `tlog-witness`.

use connect::http::{Options, post_file_through};
use connect::{Address, Outbound};
use controls_state::Witness;
use std::time::Duration;
use transparency::{Hash, SignedCheckpoint, VerifierKey, encode_hash};

const TIMEOUT: Duration = Duration::from_secs(3);
const KEY_BYTES_MAX: usize = 256;
const RESPONSE_BYTES_MAX: u64 = 64 << 10;
/// The first request may only learn the witness's size, and a deposed writer's request may then move it.
const ATTEMPTS_MAX: usize = 3;

#[derive(Debug, thiserror::Error)]
pub(crate) enum WitnessError {
    /// The witness has cosigned something that this history does not extend.
    #[error("{0}")]
    Fork(String),
    #[error("{0}")]
    Failed(String),
}

/// Validates a witness.
///
/// # Errors
/// The name of the invalid field, and the problem.
pub fn check_witness(witness: &Witness) -> Result<(), (&'static str, String)> {
    split_url(&witness.url).map_err(|problem| ("url", problem))?;
    match witness.key.parse::<VerifierKey>() {
        Ok(_) if witness.key.len() > KEY_BYTES_MAX => {
            Err(("key", format!("must be 1 to {KEY_BYTES_MAX} bytes long")))
        }
        Ok(key) if key.is_for_cosignatures() => Ok(()),
        Ok(_) => Err((
            "key",
            "is a log's key; a witness's key has the signature type cosignature/v1".to_owned(),
        )),
        Err(error) => Err(("key", error.to_string())),
    }
}

/// Splits a URL into its address and the path of `add-checkpoint`.
fn split_url(url: &str) -> Result<(Address, String), String> {
    let (default_port, rest) = match url.split_once("://") {
        Some(("https", rest)) => (443, rest),
        Some(("http", rest)) => (80, rest),
        _ => return Err("must begin with https:// or http://".to_owned()),
    };
    if !rest
        .chars()
        .all(|it| it.is_ascii_graphic() && !"?#@".contains(it))
    {
        return Err("must be ASCII, without spaces, credentials, a query or a fragment".to_owned());
    }
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let address = authority
        .parse()
        .or_else(|error| format!("{authority}:{default_port}").parse().or(Err(error)));
    let address = address.map_err(|error: connect::AddressError| error.to_string())?;
    Ok((address, format!("{}/add-checkpoint", path.trim_end_matches('/'))))
}

pub(crate) fn has_cosigned(witness: &Witness, signed: &SignedCheckpoint) -> bool {
    witness.key.parse().is_ok_and(|key| signed.is_signed_by(&key))
}

pub(crate) fn add_cosignature(
    witness: &Witness,
    signed: &mut SignedCheckpoint,
    response: &str,
) -> Result<(), WitnessError> {
    match witness
        .key
        .parse()
        .is_ok_and(|key| signed.add_cosignature(&key, response))
    {
        true => Ok(()),
        false => Err(WitnessError::Failed(
            "its response has no valid signature by the configured key".to_owned(),
        )),
    }
}

/// Submits a checkpoint, and returns the witness's signature lines. `old_size` is a guess of what the witness has
/// seen, and `prove` gives the consistency proof from a size.
pub(crate) fn add_checkpoint(
    witness: &Witness,
    outbound: &Outbound,
    mut old_size: u64,
    signed: &SignedCheckpoint,
    prove: impl Fn(u64) -> Option<Vec<Hash>>,
) -> Result<String, WitnessError> {
    let failed = |problem: &dyn ToString| WitnessError::Failed(problem.to_string());
    let (address, path) = split_url(&witness.url).map_err(WitnessError::Failed)?;
    let mut options = Options::new(TIMEOUT);
    options.tls = outbound
        .tls(witness.url.starts_with("https://"))
        .map_err(|error| failed(&error))?;
    options.answer_bytes_max = RESPONSE_BYTES_MAX;
    let size = signed.checkpoint.size;
    for _ in 0..ATTEMPTS_MAX {
        let proof = prove(old_size).ok_or_else(|| failed(&"the log is being rebuilt"))?;
        let proof: String = proof.iter().map(|hash| encode_hash(hash) + "\n").collect();
        let request = format!("old {old_size}\n{proof}\n{signed}");
        let response = post_file_through(
            outbound.proxy.as_ref(),
            &address,
            &path,
            request.as_bytes(),
            &options,
        )
        .map_err(|error| match &outbound.proxy {
            Some(proxy) => failed(&format!("through the proxy {proxy}: {error}")),
            None => failed(&error),
        })?;
        let text = String::from_utf8_lossy(&response.body);
        match (response.status, text.trim().parse::<u64>()) {
            (200, _) => return Ok(text.into_owned()),
            (409, Ok(seen)) if seen > size => {
                return Err(WitnessError::Fork(format!(
                    "it has cosigned {seen} blocks, but this ledger has only {size}"
                )));
            }
            (409, Ok(seen)) if seen != old_size => old_size = seen,
            (409 | 422, _) => {
                return Err(WitnessError::Fork(format!(
                    "it has cosigned another history of {old_size} blocks"
                )));
            }
            (403 | 404, _) => {
                return Err(failed(
                    &"it does not know this log; give it the key from `shanraq audit key`",
                ));
            }
            (status, _) => return Err(failed(&format!("it responded with status {status}"))),
        }
    }
    Err(failed(&"its size keeps changing"))
}
