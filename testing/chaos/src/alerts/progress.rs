//! Saves the rounds that have passed, so that a run that was stopped or has failed continues with the others.

use super::RoundResult;
use anyhow::{Context, Result};
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};

/// The file of passed rounds. Its name depends on the programs, so that other programs never get their results.
pub struct Progress(PathBuf);

impl Progress {
    /// # Errors
    /// Fails if a program cannot be read.
    pub fn of(programs: &[&Path], directory: &Path) -> Result<Self> {
        let mut hasher = DefaultHasher::new();
        for program in programs {
            hasher.write(
                &std::fs::read(program).with_context(|| format!("cannot read {}", program.display()))?,
            );
        }
        Ok(Self(
            directory.join(format!("alerts-{:016x}.json", hasher.finish())),
        ))
    }

    /// The rounds that have passed. There are none if the file is missing or damaged.
    #[must_use]
    pub fn load(&self) -> Vec<RoundResult> {
        serde_json::from_slice(&std::fs::read(&self.0).unwrap_or_default()).unwrap_or_default()
    }

    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save(&self, rounds: &[RoundResult]) -> Result<()> {
        let passed = Vec::from_iter(rounds.iter().filter(|round| round.problems().is_empty()));
        let staged = self.0.with_extension("new");
        std::fs::write(&staged, serde_json::to_vec(&passed)?)?;
        Ok(std::fs::rename(staged, &self.0)?)
    }

    /// Makes the next run start from the first fault.
    pub fn clear(&self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::super::results::Alert;
    use super::*;
    use crate::faults::Fault;
    use std::time::Duration;

    #[test]
    fn only_passed_rounds_of_the_same_programs_are_resumed() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("shanraq");
        let progress_of = |contents: &str| {
            std::fs::write(&program, contents).unwrap();
            Progress::of(&[&program], folder.path()).unwrap()
        };
        let host_lost = Alert {
            name: "HostLost".to_owned(),
            severity: "ticket".to_owned(),
            subject: "h2".to_owned(),
            fired_after: Duration::from_secs(20),
            cleared_after: Some(Duration::ZERO),
        };
        let round = |fault| RoundResult {
            fault,
            injection: String::new(),
            alerts: vec![host_lost.clone()],
        };
        progress_of("one")
            .save(&[round(Fault::HostSilent), round(Fault::WalFull)])
            .unwrap();

        let resumed = Vec::from_iter(progress_of("one").load().into_iter().map(|round| round.fault));
        assert_eq!(resumed, [Fault::HostSilent]);
        assert!(progress_of("two").load().is_empty());
        progress_of("one").clear();
        assert!(progress_of("one").load().is_empty());
    }
}
