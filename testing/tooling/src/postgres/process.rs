//! Runs PostgreSQL binaries as the `postgres` user and makes them exit with this process.

use crate::process::is_root;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Mutex, OnceLock};

/// The path of a PostgreSQL binary, in the directory given by `pg_config --bindir`.
///
/// # Panics
/// When PostgreSQL is not installed.
#[must_use]
pub fn binary_path(name: &str) -> PathBuf {
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    let directory = DIRECTORY.get_or_init(|| {
        let output = Command::new("pg_config").arg("--bindir").output();
        let output = output.expect("PostgreSQL is installed (`pg_config` is missing)");
        PathBuf::from(String::from_utf8_lossy(&output.stdout).trim())
    });
    directory.join(name)
}

/// The uid and gid of the `postgres` user.
fn postgres_ids() -> (u32, u32) {
    static IDS: OnceLock<(u32, u32)> = OnceLock::new();
    *IDS.get_or_init(|| {
        let users = fs::read_to_string("/etc/passwd").expect("/etc/passwd can be read");
        let line = users.lines().find(|line| line.starts_with("postgres:"));
        let fields: Vec<_> = line.expect("there is a user `postgres`").split(':').collect();
        let parse_id = |field: &str| field.parse().expect("ids are numbers");
        (parse_id(fields[2]), parse_id(fields[3]))
    })
}

pub(crate) fn chown_to_postgres(path: &Path) {
    if is_root() {
        let (user, group) = postgres_ids();
        chown(path, Some(user), Some(group)).expect("root may change owners");
    }
}

pub(crate) fn append(path: &Path, text: &str) {
    let mut file = OpenOptions::new()
        .append(true)
        .open(path)
        .expect("initdb created the file");
    file.write_all(text.as_bytes()).expect("the file can be written");
}

/// Writes a file that only the `postgres` user can read.
pub(crate) fn write_private(path: &Path, text: &str) {
    fs::write(path, text).expect("the file can be written");
    fs::set_permissions(path, Permissions::from_mode(0o600)).expect("this process owns the file");
    chown_to_postgres(path);
}

/// Wraps a command to run as `postgres` and to receive `signal` when this process dies.
fn as_postgres(command: &Command, signal: &str) -> Command {
    let mut wrapped = Command::new("setpriv");
    if is_root() {
        wrapped.args(["--reuid=postgres", "--regid=postgres", "--init-groups"]);
    }
    wrapped.arg(format!("--pdeathsig={signal}"));
    wrapped
        .arg("--")
        .arg(command.get_program())
        .args(command.get_args());
    for (name, value) in command.get_envs() {
        wrapped.env(name, value.unwrap_or_default());
    }
    wrapped.env("LC_ALL", "C").current_dir("/");
    wrapped
}

/// Runs a command to completion.
pub(crate) fn run_as_postgres(command: &mut Command) {
    let output = as_postgres(command, "KILL").output().expect("the program starts");
    assert!(
        output.status.success(),
        "{:?} failed: {}",
        command.get_program(),
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Starts a long-running process. The kernel signals it when the *thread* that spawned it exits, so all are
/// spawned from one thread that lives as long as this process.
pub(crate) fn spawn_as_postgres(command: &Command, log: File) -> Child {
    type Job = (Command, Sender<std::io::Result<Child>>);
    static SPAWNER: OnceLock<Mutex<Sender<Job>>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (sender, jobs) = channel::<Job>();
        std::thread::spawn(move || {
            for (mut command, reply) in jobs {
                let _ = reply.send(command.spawn());
            }
        });
        Mutex::new(sender)
    });
    let mut wrapped = as_postgres(command, "QUIT");
    wrapped
        .stdin(std::process::Stdio::null())
        .stdout(log.try_clone().expect("the log file can be duplicated"))
        .stderr(log);
    let (reply, reply_receiver) = channel();
    let job = (wrapped, reply);
    spawner
        .lock()
        .expect("the spawner mutex is not poisoned")
        .send(job)
        .expect("the spawner thread is running");
    let child = reply_receiver.recv().expect("the spawner thread responds");
    child.expect("setpriv starts")
}
