//! Generates the files in `crates/banking/payments/demo`: opening balances, a pain.001.001.09 with about 3,000
//! payments, and a CSV file of rent payments. All names and banks are fictional. The same seed always gives
//! the same files.
//!
//! `cargo run -p payments --example generate_demo -- [SEED] [FOLDER]`

mod generator;

use std::path::PathBuf;

fn main() -> std::io::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let seed = arguments
        .next()
        .and_then(|text| text.parse().ok())
        .unwrap_or(generator::DEFAULT_SEED);
    let default_folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("demo");
    let folder = arguments.next().map_or(default_folder, PathBuf::from);
    for (name, text) in generator::generate_files(seed) {
        std::fs::write(folder.join(name), &text)?;
        println!("{name}: {} bytes, seed {seed}", text.len());
    }
    Ok(())
}
