//! Progress bars for long operations, on standard error.

use indicatif::{ProgressBar, ProgressStyle};
use payments::{Progress, Stage};

/// A progress bar for an import or a statement.
pub struct StageProgressBar(ProgressBar);

impl StageProgressBar {
    /// Creates a bar labelled with a file or account name.
    pub fn new(name: &str) -> Self {
        let template = "{prefix} {msg:<8} {bar:40} {human_pos}/{human_len} {eta}";
        let style = ProgressStyle::with_template(template).expect("the template is well-formed");
        Self(ProgressBar::new(0).with_style(style).with_prefix(name.to_owned()))
    }

    /// Updates the bar.
    pub fn update(&self, progress: Progress) {
        self.0.set_message(match progress.stage {
            Stage::Reading => "reading",
            Stage::Planning => "planning",
            Stage::Booking => "booking",
            Stage::Writing => "writing",
        });
        self.0.set_length(progress.total.max(progress.done));
        self.0.set_position(progress.done);
    }
}

impl Drop for StageProgressBar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
