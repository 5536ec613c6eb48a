//! Shifts the wall clock of a child process with libfaketime. The monotonic clock is unaffected.

use std::fs;
use std::path::Path;
use std::process::Command;

const LIBRARY: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";

fn preload(command: &mut Command) -> &mut Command {
    assert!(
        Path::new(LIBRARY).exists(),
        "run `cargo xtask setup` to install libfaketime"
    );
    command
        .env("LD_PRELOAD", LIBRARY)
        .env("DONT_FAKE_MONOTONIC", "1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
}

/// Applies a fixed offset, such as `+8h`.
pub fn shift<'a>(command: &'a mut Command, offset: &str) -> &'a mut Command {
    preload(command).env("FAKETIME", offset)
}

/// Applies the offset in a file, if that exists. The process follows [`set_offset`] while it runs.
pub fn follow<'a>(command: &'a mut Command, file: &Path) -> &'a mut Command {
    if file.exists() {
        preload(command)
            .env("LD_PRELOAD", LIBRARY.replace(".so", "MT.so"))
            .env("FAKETIME_TIMESTAMP_FILE", file)
            .env("FAKETIME_CACHE_DURATION", "1");
    }
    command
}

pub fn set_offset(file: &Path, offset: &str) {
    let temporary = file.with_extension("tmp");
    fs::write(&temporary, offset).expect("the offset is written");
    fs::rename(temporary, file).expect("the offset is replaced");
}
