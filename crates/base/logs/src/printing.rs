//! Keeps control characters away from the terminal.
//!
//! Names, notes and files come from other users. These macros replace the standard ones in every crate that
//! declares `#[macro_use] extern crate logs`, so no command can forget to escape them. They let line breaks
//! and tabs through; a value that must stay on its line also goes through [`crate::escape_for_terminal`].

use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IGNORES_ERRORS: AtomicBool = AtomicBool::new(false);

#[macro_export]
macro_rules! print {
    ($($argument:tt)*) => { $crate::printing::write(&format!($($argument)*), "") };
}

#[macro_export]
macro_rules! println {
    () => { $crate::printing::write("", "\n") };
    ($($argument:tt)*) => { $crate::printing::write(&format!($($argument)*), "\n") };
}

#[macro_export]
macro_rules! eprintln {
    () => { std::eprintln!() };
    ($($argument:tt)*) => { std::eprintln!("{}", $crate::printing::escaped(&format!($($argument)*))) };
}

/// From now on, standard output that cannot be written is dropped. It is for a process that serves.
pub fn ignore_output_errors() {
    IGNORES_ERRORS.store(true, Relaxed);
}

#[doc(hidden)]
pub fn write(text: &str, end: &str) {
    match IGNORES_ERRORS.load(Relaxed) {
        true => drop(write!(std::io::stdout(), "{}{end}", escaped(text))),
        false => std::print!("{}{end}", escaped(text)),
    }
}

/// Writes every control character except line breaks and tabs as a JSON escape, so that JSON stays valid.
pub fn escaped(text: &str) -> String {
    let parts = text.split_inclusive(['\n', '\t']).map(|part| {
        let content = part
            .strip_suffix("\r\n")
            .or(part.strip_suffix(['\n', '\t']))
            .unwrap_or(part);
        crate::escape_for_terminal(content) + &part[content.len()..]
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_line_breaks_and_tabs_get_through() {
        assert_eq!(escaped("a\tb\r\nc\n"), "a\tb\r\nc\n");
        assert_eq!(
            escaped("a\x1b[2K\rb\u{9b}\u{202e}\x7f"),
            r"a\u001b[2K\u000db\u009b\u202e\u007f"
        );
    }
}
