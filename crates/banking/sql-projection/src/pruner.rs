//! Carries expired transfers into the opening balances on a second connection, while the next step runs.
//!
//! Dropping a partition needs a lock that a running step or a running page denies. It is therefore tried between steps, once
//! the background work has ended.

use crate::retention;
use crate::session::BlockingSession;
use crate::{ConnectOptions, ProjectionError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Each account is written once for each page, so a page should cover most of a partition.
const PAGE_ROWS: usize = 4_000_000;

pub(crate) struct BackgroundPruner {
    target: ConnectOptions,
    work: Option<JoinHandle<Result<(), ProjectionError>>>,
}

impl BackgroundPruner {
    pub fn new(target: ConnectOptions) -> Self {
        Self { target, work: None }
    }

    /// Unless earlier work still runs, drops the partitions that it has carried, and starts on the next rows. It takes twice
    /// `new_rows` and a page more, so that a backlog shrinks.
    pub fn advance(
        &mut self,
        session: &BlockingSession,
        window: Duration,
        new_rows: usize,
    ) -> Result<(), ProjectionError> {
        if self.work.as_ref().is_some_and(|it| !it.is_finished()) {
            return Ok(());
        }
        if let Some(work) = self.work.take() {
            work.join().expect("pruning does not panic")?;
        }
        retention::drop_carried(session, window)?;
        if retention::has_rows_to_carry(session, window)? {
            let (target, pages) = (self.target.clone(), 1 + 2 * new_rows / PAGE_ROWS);
            let work = std::thread::Builder::new()
                .name("pruner".to_owned())
                .spawn(move || carry(&target, window, pages));
            self.work = Some(work.map_err(|source| ProjectionError::System {
                action: "start pruning",
                source,
            })?);
        }
        Ok(())
    }
}

fn carry(target: &ConnectOptions, window: Duration, pages: usize) -> Result<(), ProjectionError> {
    let session = BlockingSession::open(target, "shanraq projection retention")?;
    session.execute_batch("configure the session", "set work_mem = '256MB'")?;
    for _ in 0..pages {
        if !retention::has_rows_to_carry(&session, window)? {
            break;
        }
        retention::carry_page(&session, window, PAGE_ROWS)?;
    }
    Ok(())
}
