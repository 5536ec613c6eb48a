//! The file in which an unfinished scrub records how far it has come. Without it, a scrub starts at block 1.

use durable_file::Mode;
use ledger::Height;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const SAVE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct ScrubPosition {
    file: PathBuf,
    /// Names the archive and the timeline. A position in any other is ignored.
    subject: String,
    save_at: Instant,
}

impl ScrubPosition {
    pub fn new(file: PathBuf, subject: String) -> Self {
        Self {
            file,
            subject,
            save_at: Instant::now() + SAVE_INTERVAL,
        }
    }

    /// The first block that is yet to be checked.
    pub fn load(&self) -> Height {
        let text = std::fs::read_to_string(&self.file).unwrap_or_default();
        let saved = text
            .split_once(' ')
            .filter(|(_, subject)| *subject == self.subject);
        Height(saved.and_then(|(height, _)| height.parse().ok()).unwrap_or(1))
    }

    pub fn advance(&mut self, next_height: Height, now: Instant) {
        if now < self.save_at {
            return;
        }
        self.save_at = now + SAVE_INTERVAL;
        let text = format!("{} {}", next_height.0, self.subject);
        if let Err(error) = durable_file::replace(&self.file, Mode::PRIVATE, text) {
            tracing::warn!(%error, "failed to save the scrub's position");
        }
    }

    pub fn reset(&self) {
        let _ = std::fs::remove_file(&self.file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_survives_a_restart_in_the_same_archive_only() {
        let directory = tempfile::tempdir().unwrap();
        let open = |subject: &str| ScrubPosition::new(directory.path().join("position"), subject.to_owned());
        open("a").advance(Height(7), Instant::now() + SAVE_INTERVAL);
        assert_eq!([open("a").load(), open("b").load()], [Height(7), Height(1)]);
        open("a").reset();
        assert_eq!(open("a").load(), Height(1));
    }
}
