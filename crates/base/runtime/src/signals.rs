//! Reacts to SIGTERM, SIGINT and SIGHUP.

use anyhow::Result;
use std::future::Future;
use std::io::ErrorKind;
use std::path::Path;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

/// Completes at SIGTERM or SIGINT.
pub fn stop_signal() -> Result<impl Future<Output = ()> + Send> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping");
    })
}

/// Keeps SIGHUP from ending the process, even before anything listens for it.
pub fn survive_hangups() -> Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let _runtime_guard = runtime.enter();
    // Tokio never removes a signal handler.
    Ok(signal(SignalKind::hangup()).map(drop)?)
}

/// Calls `on_stop` on SIGTERM or SIGINT while the runtime lives. The runtime must have worker threads.
pub fn on_stop_signal(runtime: &Runtime, on_stop: impl FnOnce() + Send + 'static) -> Result<()> {
    let _runtime_guard = runtime.enter();
    let signal = stop_signal()?;
    runtime.spawn(async move {
        signal.await;
        on_stop();
    });
    Ok(())
}

/// On a stop signal, removes a file or directory and exits immediately. Active until the returned runtime is
/// dropped.
pub fn remove_on_stop_signal(path: &Path) -> Result<Runtime> {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let path = path.to_owned();
    on_stop_signal(&runtime, move || {
        let _ = std::fs::remove_file(&path);
        // Other threads may still be writing into the directory, so retry until it is gone.
        while std::fs::remove_dir_all(&path).is_err_and(|error| error.kind() == ErrorKind::DirectoryNotEmpty)
        {
        }
        std::process::exit(1);
    })?;
    Ok(runtime)
}

/// Calls `on_ready` once the signal handlers are installed, then blocks until SIGTERM or SIGINT.
pub fn wait_for_stop(on_ready: impl FnOnce() -> Result<()>) -> Result<()> {
    Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let signal = stop_signal()?;
            on_ready()?;
            signal.await;
            Ok(())
        })
}
