//! Helpers for running other programs, which print each command and turn a nonzero exit status into an error.

use anyhow::{Context, Result, anyhow, bail, ensure};
use std::io::{Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Instant;

/// How much of a failed command's output its error repeats.
const ERROR_TAIL_BYTES: usize = 4_000;

/// The checkout's root.
pub fn workspace_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("this crate is two levels below the root")
        .to_path_buf()
}

/// Cargo's target directory.
pub fn target_folder() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace_root().join("target"), PathBuf::from)
}

/// Whether this process runs as root.
pub fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt as _;
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

/// Builds a command for the cargo that started this process, to run in the checkout's root.
pub fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(workspace_root());
    command
}

/// Formats a command as a user would type it, for messages.
pub fn format_command(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let mut text = program
        .file_name()
        .unwrap_or(program.as_os_str())
        .to_string_lossy()
        .into_owned();
    for argument in command.get_args() {
        text.push(' ');
        text.push_str(&argument.to_string_lossy());
    }
    text
}

/// Runs a command attached to this terminal. Fails on a nonzero exit status.
pub fn run(command: &mut Command) -> Result<()> {
    println!("$ {}", format_command(command));
    let status = command
        .status()
        .with_context(|| format!("cannot start `{}`", format_command(command)))?;
    ensure!(status.success(), "`{}` failed: {status}", format_command(command));
    Ok(())
}

/// Runs a command with its output buffered, and prints it under `name` when it exits, so that parallel
/// commands do not interleave. Fails on a nonzero exit status.
pub fn run_buffered(name: &str, command: &mut Command) -> Result<()> {
    let (started, mut output) = (Instant::now(), tempfile::tempfile()?);
    command.stdin(Stdio::null());
    command.stdout(output.try_clone()?).stderr(output.try_clone()?);
    let status = command
        .status()
        .with_context(|| format!("cannot start `{}`", format_command(command)))?;
    output.rewind()?;
    let mut text = Vec::new();
    output.read_to_end(&mut text)?;
    let mut stdout = std::io::stdout().lock();
    writeln!(stdout, "\n---- {name} ({:.1} s)", started.elapsed().as_secs_f64())?;
    stdout.write_all(&text)?;
    drop(stdout);
    ensure!(
        status.success(),
        "`{}` failed: {status}; its output ends with:\n{}",
        format_command(command),
        String::from_utf8_lossy(&text[text.len().saturating_sub(ERROR_TAIL_BYTES)..])
    );
    Ok(())
}

/// Applies `work` to every item in order, with up to `concurrency` in parallel. Returns the results in
/// completion order.
pub fn run_parallel<'a, T: Sync, R: Send>(
    concurrency: usize,
    items: &'a [T],
    work: impl Fn(&'a T) -> R + Sync,
) -> Vec<R> {
    let queue = Mutex::new(items.iter());
    let results = Mutex::new(Vec::new());
    let next = || queue.lock().expect("the lock is not poisoned").next();
    std::thread::scope(|scope| {
        for _ in 0..concurrency {
            scope.spawn(|| {
                while let Some(item) = next() {
                    let result = work(item);
                    results.lock().expect("the lock is not poisoned").push(result);
                }
            });
        }
    });
    results.into_inner().expect("the lock is not poisoned")
}

/// Runs a command and returns its standard output. Standard error is shown only on failure.
pub fn capture(command: &mut Command) -> Result<String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("cannot start `{}`", format_command(command)))?;
    if !output.status.success() {
        let stdout_tail = &output.stdout[output.stdout.len().saturating_sub(ERROR_TAIL_BYTES)..];
        bail!(
            "`{}` failed: {}\n{}",
            format_command(command),
            output.status,
            String::from_utf8_lossy(&[stdout_tail, &output.stderr].concat()).trim_end()
        );
    }
    String::from_utf8(output.stdout).map_err(|error| {
        let text = String::from_utf8_lossy(error.as_bytes());
        let line = text
            .split(['\n', '\0'])
            .find(|line| line.contains(char::REPLACEMENT_CHARACTER));
        anyhow!(
            "`{}` printed invalid UTF-8: {}",
            format_command(command),
            line.unwrap_or_default()
        )
    })
}

/// Runs git in a directory, and returns its output without the final line break.
pub fn git(directory: &Path, arguments: &[&str]) -> Result<String> {
    let output = capture(Command::new("git").args(arguments).current_dir(directory))?;
    Ok(output.trim_end().to_owned())
}

/// Looks up a program on `PATH`.
pub fn find_program(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|file| file.is_file())
}

/// Installs the given Debian packages.
pub fn apt_install(packages: &[&str]) -> Result<()> {
    ensure!(
        find_program("apt-get").is_some(),
        "{} must be installed, but apt-get is not available",
        packages.join(", ")
    );
    ensure!(
        is_root(),
        "installing {} needs root; without root, run `cargo test` or `cargo xtask test --tier fast`",
        packages.join(", ")
    );
    println!("installing {}", packages.join(", "));
    run(Command::new("apt-get").args(["-qq", "update"]))?;
    let mut command = Command::new("apt-get");
    command
        .args(["-qq", "-y", "--no-install-recommends"])
        // Another process may hold the dpkg lock.
        .args(["-o", "DPkg::Lock::Timeout=600", "install"])
        .args(packages);
    run(command.env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Installs the Debian packages whose program or file is missing.
pub fn install_packages(packages: &[(&str, &str)]) -> Result<()> {
    let is_missing = |marker: &str| find_program(marker).is_none() && !Path::new(marker).is_file();
    let missing = packages.iter().filter(|(_, marker)| is_missing(marker));
    let missing: Vec<&str> = missing.map(|(package, _)| *package).collect();
    match missing.is_empty() {
        true => Ok(()),
        false => apt_install(&missing),
    }
}
