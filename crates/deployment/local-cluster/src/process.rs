//! Identifies local processes by process id *and* start time, so that a reused process id is never signalled.
//! Signals go through a pidfd that is opened before the start time is compared.

use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, pidfd_open, pidfd_send_signal,
    set_child_subreaper, waitid, waitpid,
};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::path::Path;

/// Identifies one process, even after its id has been reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ProcessIdentity {
    pub process_id: i32,
    /// The start time, in clock ticks since boot.
    pub started_ticks: u64,
}

/// Fields of `/proc/PID/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ProcStat {
    state: char,
    session: i32,
    started_ticks: u64,
}

impl ProcessIdentity {
    /// Whether the process's executable was deleted or replaced since it started.
    pub fn has_deleted_executable(self) -> bool {
        let file = fs::read_link(format!("/proc/{}/exe", self.process_id));
        file.is_ok_and(|file| file.to_string_lossy().ends_with(" (deleted)"))
    }

    /// The process that currently has this id; `None` if there is none or it is a zombie.
    pub fn from_pid(process_id: i32) -> Option<Self> {
        let stat = read_stat(process_id).filter(|stat| stat.state != 'Z')?;
        Some(Self {
            process_id,
            started_ticks: stat.started_ticks,
        })
    }

    /// Whether the process is still running. A zombie is not.
    pub fn is_alive(self) -> bool {
        Self::from_pid(self.process_id) == Some(self)
    }

    /// Whether the process is stopped by SIGSTOP.
    pub fn is_frozen(self) -> bool {
        read_stat(self.process_id).is_some_and(|s| s.started_ticks == self.started_ticks && s.state == 'T')
    }

    /// Sends a signal. Returns false if the process is gone.
    pub fn signal(self, signal: Signal) -> bool {
        let Some(pid) = Pid::from_raw(self.process_id) else {
            return false;
        };
        let Ok(pidfd) = pidfd_open(pid, PidfdFlags::empty()) else {
            return false;
        };
        self.is_alive() && pidfd_send_signal(pidfd, signal).is_ok()
    }
}

fn read_stat(process_id: i32) -> Option<ProcStat> {
    parse_stat(&fs::read_to_string(format!("/proc/{process_id}/stat")).ok()?)
}

/// The command name is in parentheses and may contain anything, so fields are counted from the last `)`.
fn parse_stat(text: &str) -> Option<ProcStat> {
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?.chars().next()?;
    let session = fields.nth(2)?.parse().ok()?;
    let started_ticks = fields.nth(15)?.parse().ok()?;
    Some(ProcStat {
        state,
        session,
        started_ticks,
    })
}

/// Makes this process a subreaper, so that it inherits orphaned descendants as PID 1 would. Patroni considers
/// a dead postmaster alive until it is reaped, and not every init reaps promptly.
///
/// # Errors
/// The `prctl` call fails.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Reaps adopted zombies, which are PostgreSQL's processes, recognized by having their own session. Direct
/// children are left to the code that spawned them.
pub fn reap_orphans() {
    let Some(own_session) = read_stat(getpid().as_raw_nonzero().get()).map(|stat| stat.session) else {
        return;
    };
    let tasks = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let children = tasks.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
    for child in children.flat_map(|text| {
        text.split_ascii_whitespace()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    }) {
        let Ok(id) = child.parse() else { continue };
        if read_stat(id).is_some_and(|stat| stat.state == 'Z' && stat.session != own_session) {
            // The process is gone whatever the result.
            let _ = waitpid(Pid::from_raw(id), WaitOptions::NOHANG);
        }
    }
}

/// Whether any child waits to be reaped. This is much cheaper than finding out which one.
pub fn has_exited_child() -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    matches!(waitid(WaitId::All, options), Ok(Some(_)))
}

/// All processes with the given working directory. For PostgreSQL, these are the postmaster and its children.
pub fn with_working_directory(directory: &Path) -> Vec<ProcessIdentity> {
    let Ok(directory) = directory.canonicalize() else {
        return Vec::new();
    };
    let Ok(entries) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok())
        .filter(|id| fs::read_link(format!("/proc/{id}/cwd")).is_ok_and(|cwd| cwd == directory))
        .filter_map(ProcessIdentity::from_pid)
        .collect()
}

/// The postmaster named in a data directory's `postmaster.pid`, if that process really runs in the directory.
pub fn find_postmaster(data_dir: &Path) -> Option<ProcessIdentity> {
    let text = fs::read_to_string(data_dir.join("postmaster.pid")).ok()?;
    let process_id: i32 = text.lines().next()?.trim().parse().ok()?;
    with_working_directory(data_dir)
        .into_iter()
        .find(|i| i.process_id == process_id)
}

/// The machine's boot id. Process start times are meaningful only within one boot.
pub fn boot_id() -> String {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    text.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    #[test]
    fn command_name_with_parentheses_and_spaces_is_skipped() {
        let text = "7 (a) b (c) S 1 7 8 0 -1 4 1 0 0 0 2 3 0 0 20 0 1 0 4242 9 9";
        let expected = ProcStat {
            state: 'S',
            session: 8,
            started_ticks: 4242,
        };
        assert_eq!(parse_stat(text), Some(expected));
    }

    #[test]
    fn reused_process_id_is_never_signalled() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let current = ProcessIdentity::from_pid(child.id().cast_signed()).unwrap();
        let previous_with_same_pid = ProcessIdentity {
            started_ticks: current.started_ticks - 1,
            ..current
        };
        assert!(!previous_with_same_pid.is_alive());
        assert!(!previous_with_same_pid.signal(Signal::KILL));
        assert!(current.is_alive());
        assert!(current.signal(Signal::KILL));
        child.wait().unwrap();
        assert!(!current.is_alive());
    }

    #[test]
    fn orphan_with_its_own_session_is_reaped_but_a_direct_child_is_not() {
        adopt_orphans().unwrap();
        let script = "setsid sh -c 'echo $$; exec sleep 60' & exit 3";
        let mut parent = Command::new("sh")
            .args(["-c", script])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        let mut output = BufReader::new(parent.stdout.take().unwrap());
        output.read_line(&mut line).unwrap();
        let orphan: i32 = line.trim().parse().unwrap();
        reap_orphans();
        assert_eq!(parent.wait().unwrap().code(), Some(3));
        assert!(ProcessIdentity::from_pid(orphan).unwrap().signal(Signal::KILL));
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        while read_stat(orphan).is_some() {
            assert!(std::time::Instant::now() < deadline, "the orphan was not reaped");
            reap_orphans();
            std::thread::yield_now();
        }
    }

    #[test]
    fn frozen_process_is_detected() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let process = ProcessIdentity::from_pid(child.id().cast_signed()).unwrap();
        assert!(!process.is_frozen());
        assert!(process.signal(Signal::STOP));
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        while !process.is_frozen() {
            assert!(std::time::Instant::now() < deadline, "the process never stopped");
            std::thread::yield_now();
        }
        process.signal(Signal::KILL);
        child.wait().unwrap();
    }
}
