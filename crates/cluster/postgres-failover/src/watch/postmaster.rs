//! Watches and stops the local PostgreSQL's postmaster.
//!
//! That takes the rights of PostgreSQL's user. A sentinel that runs as another user asks a process that has them, over
//! a Unix socket. The protocol is one request byte, answered by a big-endian `i32`: a pid, or 0 if no postmaster runs.

use super::SentinelOptions;
use crate::SentinelError;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

/// How long the postmaster gets to exit before it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// A frozen helper must not delay the sentinel's probes by much.
const PID_TIMEOUT: Duration = Duration::from_millis(100);
const GET_PID: u8 = b'p';
const STOP: u8 = b's';

/// The postmaster's pid, or `None` if it does not run or is not configured.
pub(super) async fn pid(options: &SentinelOptions) -> io::Result<Option<Pid>> {
    match (&options.postmaster_socket, &options.local_postgres) {
        (Some(socket), _) => timeout(PID_TIMEOUT, ask(socket, GET_PID)).await?,
        (None, data_dir) => Ok(data_dir.as_deref().and_then(postmaster_pid)),
    }
}

/// Stops the postmaster of `data_dir`. Returns false if none was running.
pub(super) async fn stop(options: &SentinelOptions, data_dir: &Path) -> Result<bool, SentinelError> {
    let stopped = match &options.postmaster_socket {
        Some(socket) => timeout(2 * EXIT_TIMEOUT, ask(socket, STOP))
            .await
            .unwrap_or_else(|late| Err(late.into())),
        None => stop_immediately(data_dir).await,
    };
    stopped
        .map(|pid| pid.is_some())
        .map_err(|source| SentinelError::System {
            action: "stop PostgreSQL",
            source,
        })
}

async fn ask(socket: &Path, request: u8) -> io::Result<Option<Pid>> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_u8(request).await?;
    Ok(Pid::from_raw(stream.read_i32().await?.max(0)))
}

/// Lets the user `sentinel_uid` watch and stop the postmaster of `data_dir`, for as long as the current runtime lives.
///
/// # Errors
/// The socket cannot be created.
pub fn serve_postmaster_socket(socket: &Path, data_dir: PathBuf, sentinel_uid: u32) -> io::Result<()> {
    // An earlier process leaves its socket behind. If this fails for another reason, so does the bind.
    let _ = fs::remove_file(socket);
    let listener = UnixListener::bind(socket)?;
    // The two users share no group, so the peer's credentials decide.
    fs::set_permissions(socket, Permissions::from_mode(0o666))?;
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) if stream.peer_cred().is_ok_and(|peer| peer.uid() == sentinel_uid) => {
                    tokio::spawn(answer(stream, data_dir.clone()));
                }
                Ok(_) => {}
                Err(_) => tokio::time::sleep(PID_TIMEOUT).await,
            }
        }
    });
    Ok(())
}

async fn answer(mut stream: UnixStream, data_dir: PathBuf) -> io::Result<()> {
    let pid = match timeout(EXIT_TIMEOUT, stream.read_u8()).await?? {
        GET_PID => postmaster_pid(&data_dir),
        // A request that waited while this process was frozen is outdated, and its sender has hung up.
        STOP if !has_hung_up(&stream) => stop_immediately(&data_dir).await?,
        _ => return Ok(()),
    };
    stream.write_i32(Pid::as_raw(pid)).await
}

fn has_hung_up(stream: &UnixStream) -> bool {
    matches!(rustix::io::read(stream, &mut [0]), Ok(0))
}

/// Requests an immediate shutdown, even of a frozen postmaster. If it does not exit, sends SIGKILL, after
/// which its children exit on their own. Returns its pid, if one was running in `data_dir`.
async fn stop_immediately(data_dir: &Path) -> io::Result<Option<Pid>> {
    let Some(postmaster) = postmaster_pid(data_dir) else {
        return Ok(None);
    };
    for signal in [Signal::QUIT, Signal::CONT] {
        kill_process(postmaster, signal)?;
    }
    let started = Instant::now();
    while postmaster_pid(data_dir) == Some(postmaster) {
        if started.elapsed() > EXIT_TIMEOUT {
            kill_process(postmaster, Signal::KILL)?;
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(Some(postmaster))
}

/// The pid in the lock file, if that process is alive and its working directory is `data_dir`. The check guards
/// against pid reuse.
fn postmaster_pid(data_dir: &Path) -> Option<Pid> {
    let text = fs::read_to_string(data_dir.join("postmaster.pid")).ok()?;
    let pid: i32 = text.lines().next()?.trim().parse().ok()?;
    let directory = fs::read_link(format!("/proc/{pid}/cwd")).ok()?;
    let is_same_directory = directory == data_dir.canonicalize().ok()?;
    Pid::from_raw(pid).filter(|_| is_same_directory)
}
