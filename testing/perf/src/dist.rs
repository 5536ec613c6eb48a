//! `cargo xtask dist`: builds the `dist` profile with link-time and profile-guided optimization (PGO).

use crate::compare::commands;
use anyhow::{Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::binary;
use tooling::process::{self, capture, cargo, target_folder};

/// The instrumented binary writes here. The path is fixed so that its build is cached, and public because a cluster
/// runs as the user `postgres`.
const RAW_PROFILES: &str = "/var/tmp/shanraq-pgo";
/// The servers of the training runs need a real disk.
const DATA_DIRECTORY: &str = "/var/tmp";
/// The arguments of `shanraq tools bench` for each training run.
const TRAINING: &[&str] = &[
    "--workload=real-payments --all-controls --accounts=200000 --transfers=600000",
    "--workload=real-payments --all-controls --accounts=10000 --transfers=60000 --variant=new-names",
    "--workload=real-payments --all-controls --accounts=10000 --transfers=20000 --variant=single",
    "--workload=batch --transfers=2000000",
    "--workload=batch-random --transfers=2000000",
    "--workload=calls --transfers=1000000",
    "--workload=reads --transfers=500000",
    "--workload=financial-reports --transfers=500000",
    "--workload=rest --transfers=300000",
    "--workload=unary --transfers=200000",
    "--workload=single --transfers=20000",
    "--workload=two-phase --rate=20000 --seconds=5",
];

#[derive(clap::Args)]
pub struct Options {
    /// The kind of link-time optimization.
    #[arg(long, default_value = "off", value_parser = ["off", "thin", "fat"])]
    lto: String,
    /// Build an instrumented binary, train it on the benchmarks, and build again with its profile.
    #[arg(long)]
    pgo: bool,
    /// Also train on a whole cluster. Code that never runs in training is optimized for size. Requires root.
    #[arg(long, requires = "pgo")]
    cluster: bool,
}

/// Builds the binary and prints its path.
pub fn run(options: &Options) -> Result<()> {
    ensure!(
        binary::supplied().is_none(),
        "--binary: this command builds from source"
    );
    let mut flag = String::new();
    if options.pgo {
        let profdata = find_profdata()?;
        train(
            &build(options, &format!("-Cprofile-generate={RAW_PROFILES}"))?,
            options,
        )?;
        let profile = target_folder().join("shanraq.profdata");
        process::run(
            Command::new(profdata)
                .args(["merge", RAW_PROFILES, "-o"])
                .arg(&profile),
        )?;
        fs::remove_dir_all(RAW_PROFILES)?;
        flag = format!("-Cprofile-use={}", profile.canonicalize()?.display());
    }
    println!("{}", build(options, &flag)?.display());
    Ok(())
}

fn build(options: &Options, flag: &str) -> Result<PathBuf> {
    let mut command = cargo(&[
        "build",
        "--locked",
        "-p",
        "shanraq",
        "--bin",
        "shanraq",
        "--profile=dist",
    ]);
    // An explicit target keeps the flag away from build scripts and macros.
    command.arg("--target").arg(rustc_print("host-tuple")?);
    command
        .env("CARGO_PROFILE_DIST_LTO", &options.lto)
        .env("CARGO_ENCODED_RUSTFLAGS", flag);
    binary::build_with("shanraq", &mut command)
}

fn train(instrumented: &Path, options: &Options) -> Result<()> {
    if Path::new(RAW_PROFILES).exists() {
        fs::remove_dir_all(RAW_PROFILES)?;
    }
    fs::create_dir(RAW_PROFILES)?;
    for arguments in TRAINING {
        // With this variable, a benchmark stops its server cleanly, so that the server writes its profile too.
        process::run(
            binary::isolated(instrumented)
                .env("LLVM_PROFILE_FILE", format!("{RAW_PROFILES}/default_%m.profraw"))
                .args(["tools", "bench", "--json", "--directory", DATA_DIRECTORY])
                .args(arguments.split(' ')),
        )?;
    }
    let folder = tempfile::tempdir_in(DATA_DIRECTORY)?;
    commands::import(instrumented, folder.path())?;
    commands::restore(instrumented, instrumented, folder.path())?;
    if options.cluster {
        process::run(Command::new("chown").args(["-R", "postgres:", RAW_PROFILES]))?;
        let checks = binary::build_debug("checks")?;
        process::run(&mut crate::cluster::run_command(
            &checks,
            instrumented,
            instrumented,
        ))?;
    }
    Ok(())
}

/// `llvm-profdata` must come from the same LLVM release as the compiler.
fn find_profdata() -> Result<PathBuf> {
    let from_rustup = Path::new(&rustc_print("target-libdir")?).join("../bin/llvm-profdata");
    ensure!(
        from_rustup.exists(),
        "llvm-profdata is missing; run `rustup component add llvm-tools`"
    );
    Ok(from_rustup)
}

fn rustc_print(what: &str) -> Result<String> {
    Ok(capture(Command::new("rustc").args(["--print", what]))?
        .trim()
        .to_owned())
}
