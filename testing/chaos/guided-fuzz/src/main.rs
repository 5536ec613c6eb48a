//! Runs the target that `FUZZ_TARGET` names under libFuzzer. Without that variable, it lists the targets, and writes each
//! one's seeds and dictionary below the current directory.
//!
//! The targets are included as source, because the crate `chaos` would also compile the cluster's tooling.

#![no_main]

#[path = "../../src/fuzz/messages.rs"]
mod messages;
#[path = "../../src/fuzz/seeds.rs"]
mod seeds;
#[path = "../../src/fuzz/stored_formats.rs"]
mod stored_formats;
#[path = "../../src/fuzz/targets.rs"]
mod targets;

use std::path::Path;
use std::sync::OnceLock;
use std::{env, fs, io, process};
use targets::{Target, targets};

static SELECTED: OnceLock<Target> = OnceLock::new();

libfuzzer_sys::fuzz_target!(init: { SELECTED.get_or_init(select); }, |bytes: &[u8]| {
    (SELECTED.get_or_init(select).parse)(bytes);
});

fn select() -> Target {
    let Ok(name) = env::var("FUZZ_TARGET") else {
        for target in targets() {
            write_inputs(&target).expect("the current directory is writable");
            println!("{}", target.name);
        }
        process::exit(0);
    };
    let target = targets().into_iter().find(|target| target.name == name);
    target.expect("FUZZ_TARGET names a target")
}

fn write_inputs(target: &Target) -> io::Result<()> {
    let folder = Path::new(target.name);
    fs::create_dir_all(folder.join("corpus"))?;
    for (index, seed) in (target.seeds)().iter().enumerate() {
        fs::write(folder.join(format!("corpus/seed-{index}")), seed)?;
    }
    // libFuzzer refuses an empty file.
    let mut dictionary = format!("# {}\n", target.name);
    for token in target.dictionary {
        let escaped: String = token.iter().map(|byte| format!("\\x{byte:02x}")).collect();
        dictionary.push_str(&format!("\"{escaped}\"\n"));
    }
    fs::write(folder.join("dictionary"), dictionary)
}
