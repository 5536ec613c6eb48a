//! The keys that a verifier trusts, and the check of a checkpoint against them.

use crate::VerifyError;
use transparency::{SignedCheckpoint, VerifierKey};

/// The public keys that the verifier obtained independently of the evidence.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// The log's keys. It has another one after each restore.
    pub log_keys: Vec<VerifierKey>,
    /// The witnesses' keys, each only once.
    pub witness_keys: Vec<VerifierKey>,
    /// How many of the witnesses must have cosigned.
    pub quorum: usize,
}

impl Trust {
    /// Checks that the log signed the checkpoint. `name` says which checkpoint this is.
    ///
    /// # Errors
    /// [`VerifyError::Signature`].
    pub fn check_signature(&self, signed: &SignedCheckpoint, name: &str) -> Result<(), VerifyError> {
        let origin = &signed.checkpoint.origin;
        let keys: Vec<_> = self.log_keys.iter().filter(|key| key.name() == origin).collect();
        let problem = match keys.iter().any(|key| signed.is_signed_by(key)) {
            true => return Ok(()),
            false if keys.is_empty() => format!("is from the log {origin}, for which no --key was given"),
            false => format!("has no valid signature by the log {origin}"),
        };
        Err(VerifyError::Signature(format!("{name} {problem}")))
    }

    /// Also checks the witness quorum, and returns the names of the witnesses that cosigned.
    ///
    /// # Errors
    /// [`VerifyError::Signature`].
    pub fn check_cosigned(&self, signed: &SignedCheckpoint, name: &str) -> Result<Vec<String>, VerifyError> {
        self.check_signature(signed, name)?;
        let cosigners = self.witness_keys.iter().filter(|key| signed.is_signed_by(key));
        let cosigners: Vec<String> = cosigners.map(|key| key.name().to_owned()).collect();
        if cosigners.len() < self.quorum {
            return Err(VerifyError::Signature(format!(
                "{name} is cosigned by {} of the given witnesses, but {} are required",
                cosigners.len(),
                self.quorum
            )));
        }
        Ok(cosigners)
    }
}
