//! Remembers which files of base backups were read back, so that neither the next backup nor a restart downloads them
//! again. Each line is `<seconds since 1970> <URL>`. Losing the log only costs downloads, so its errors are ignored.

use crate::Store;
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;

/// A file is read back again after this time.
const VALID_FOR_S: i64 = 7 * 86_400;

#[derive(Debug)]
pub(crate) struct CheckLog(PathBuf);

impl Store {
    /// Records in this local file which files of base backups were found intact, and skips their download for a week.
    #[must_use]
    pub fn with_check_log(mut self, file: PathBuf) -> Self {
        self.check_log = Some(CheckLog(file));
        self
    }
}

impl CheckLog {
    /// Drops the outdated lines, and returns the URLs of the others.
    pub(crate) fn load(&self) -> BTreeSet<String> {
        let now_s = Timestamp::now().as_second();
        let text = fs::read_to_string(&self.0).unwrap_or_default();
        let (mut urls, mut kept) = (BTreeSet::new(), String::new());
        for (time, url) in text.lines().filter_map(|line| line.split_once(' ')) {
            if time
                .parse::<i64>()
                .is_ok_and(|it| (now_s - VALID_FOR_S..=now_s).contains(&it))
            {
                urls.insert(url.to_owned());
                kept.extend([time, " ", url, "\n"]);
            }
        }
        if kept != text {
            let _ = fs::write(&self.0, kept);
        }
        urls
    }

    pub(crate) fn add(&self, url: &str) {
        if let Ok(mut file) = File::options().append(true).create(true).open(&self.0) {
            let _ = writeln!(file, "{} {url}", Timestamp::now().as_second());
        }
    }
}
