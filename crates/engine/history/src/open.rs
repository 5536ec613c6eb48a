//! Opens and resets the index. Opening checks that the files in the manifest exist and are consistent.

use crate::appender::Appender;
use crate::cover::Covers;
use crate::extent::{Extent, PagesMeta};
use crate::file::IndexDirectory;
use crate::hash::KeyHasher;
use crate::manifest::{self, Manifest};
use crate::memory::{AccountIds, WriteBuffer};
use crate::run::Run;
use crate::view::{DurableState, RecordKind, RecordReader, View};
use crate::{HistoryError, Options, Position, Writer};
use arc_swap::ArcSwap;
use ledger::{AccountNumber, TimestampNs};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;
use storage::Storage;

const PAGES_SUFFIX: &str = ".pages";

pub(crate) fn open(directory: Arc<IndexDirectory>, options: Options) -> Result<Writer, HistoryError> {
    let io_error = |source| directory.io_error(&directory.dir, source);
    directory
        .storage
        .create_directory(&directory.dir)
        .map_err(io_error)?;
    let manifest = Manifest::read(&directory)?.unwrap_or_else(|| Manifest {
        hash_seed: (directory.random_bytes)(),
        position: Position::default(),
        next_file_number: 1,
        next_blob_offset: 0,
        store_files: Vec::new(),
        extents: Vec::new(),
        row_runs: Vec::new(),
        account_runs: Vec::new(),
    });
    remove_orphaned_files(&directory, &manifest)?;
    let durable = Arc::new(open_files(&directory, &manifest)?);
    let account_ids = Arc::new(AccountIds::default());
    let position = manifest.position;
    let first_account = u64::from(position.next_account.0);
    let rows = options.flush_rows as usize;
    let buffer = Arc::new(WriteBuffer::new(
        position.next_row.0,
        first_account,
        manifest.next_blob_offset,
        rows,
    ));
    let hasher = KeyHasher::new(manifest.hash_seed);
    let covers = Covers::new(position.next_row.0, options.flush_rows);
    let view = View {
        position,
        durable: durable.clone(),
        write_buffers: vec![buffer.clone()],
        covers: covers.all().to_vec(),
        partial_row_page: None,
        partial_account_page: None,
        hasher,
        account_ids: account_ids.clone(),
    };
    let mut active = Appender::new(buffer, hasher, account_ids.clone(), covers);
    active.last_account_time = load_account_ids(&view)?;
    if let Some(last_row) = position.next_row.0.checked_sub(1) {
        active.last_row_time = RecordReader::new(&view, RecordKind::Rows)
            .row(last_row)?
            .0
            .transfer
            .timestamp;
    }
    Ok(Writer {
        options,
        hash_seed: manifest.hash_seed,
        current_view: Arc::new(ArcSwap::from_pointee(view)),
        account_ids,
        appender: active,
        frozen_buffers: VecDeque::new(),
        published: position,
        durable,
        durable_blob_offset: manifest.next_blob_offset,
        next_file_number: manifest.next_file_number,
        store_file: None,
        next_job_id: 1,
        running_flush: None,
        running_merge: None,
        freeze_requested: false,
        directory,
    })
}

/// Removes page files that the manifest does not list, left by a crash or a failed job.
fn remove_orphaned_files(directory: &IndexDirectory, manifest: &Manifest) -> Result<(), HistoryError> {
    let known = manifest.file_names();
    let listed = directory
        .storage
        .list(&directory.dir)
        .map_err(|source| directory.io_error(&directory.dir, source))?;
    for name in listed {
        if name.ends_with(PAGES_SUFFIX) && !known.contains(&name) {
            let path = directory.dir.join(name);
            directory
                .storage
                .remove(&path)
                .map_err(|source| directory.io_error(&path, source))?;
        }
    }
    Ok(())
}

fn open_files(directory: &IndexDirectory, manifest: &Manifest) -> Result<DurableState, HistoryError> {
    let mut files = BTreeMap::new();
    for &file_meta in &manifest.store_files {
        files.insert(file_meta.number, directory.open(file_meta)?);
    }
    let damaged = |reason: &str| HistoryError::Damaged {
        file: manifest::FILE_NAME.to_owned(),
        page: 0,
        reason: reason.to_owned(),
    };
    let mut durable = DurableState {
        position: manifest.position,
        ..DurableState::default()
    };
    for meta in &manifest.extents {
        let file = files
            .get(&meta.file_number)
            .ok_or_else(|| damaged("an extent refers to an unlisted file"))?;
        durable
            .extents
            .push(Arc::new(Extent::open(file.clone(), meta.clone())?));
    }
    for kind in [RecordKind::Rows, RecordKind::Accounts] {
        let metas = if kind == RecordKind::Rows {
            &manifest.row_runs
        } else {
            &manifest.account_runs
        };
        let runs: Result<Vec<_>, _> = metas
            .iter()
            .map(|meta| Run::open(directory, meta.clone()).map(Arc::new))
            .collect();
        *durable.runs_mut(kind) = runs?;
        let end = match kind {
            RecordKind::Rows => manifest.position.next_row.0,
            RecordKind::Accounts => u64::from(manifest.position.next_account.0),
        };
        let pages = durable
            .extents
            .iter()
            .map(|extent| kind.pages(extent).meta.clone());
        let end_in_pages = contiguous_end(pages.map(
            |PagesMeta {
                 first_record: first,
                 count,
                 ..
             }| (first, count),
        ));
        let end_in_runs = contiguous_end(metas.iter().map(|run| (run.first_record, run.count)));
        if end_in_pages != Some(end) || end_in_runs != Some(end) {
            return Err(damaged("the listed files do not cover all records"));
        }
    }
    Ok(durable)
}

/// Returns the end of the (first, count) ranges if they are contiguous from 0, or `None` otherwise.
fn contiguous_end(parts: impl Iterator<Item = (u64, u64)>) -> Option<u64> {
    let mut end = 0;
    for (first, count) in parts {
        if first != end {
            return None;
        }
        end = first.checked_add(count)?;
    }
    Some(end)
}

/// Loads all account ids, and returns the timestamp of the last account.
fn load_account_ids(view: &View) -> Result<TimestampNs, HistoryError> {
    let mut records = RecordReader::new(view, RecordKind::Accounts);
    let mut time = TimestampNs(0);
    for number in 0..view.position.next_account.0 {
        let (account, _) = records.account(u64::from(number))?;
        view.account_ids.set(AccountNumber(number), account.id);
        time = account.timestamp;
    }
    Ok(time)
}

pub(crate) fn reset(storage: &dyn Storage, dir: &Path) -> Result<(), HistoryError> {
    let io_error = |path: &Path, source: io::Error| HistoryError::Io {
        path: path.to_owned(),
        source,
    };
    storage
        .create_directory(dir)
        .map_err(|source| io_error(dir, source))?;
    let remove = |name: &str| {
        let path = dir.join(name);
        storage.remove(&path).map_err(|source| io_error(&path, source))
    };
    let names = storage.list(dir).map_err(|source| io_error(dir, source))?;
    if names.iter().any(|name| name == manifest::FILE_NAME) {
        remove(manifest::FILE_NAME)?;
        // The other files are ignored without a manifest, so a crash from here on is harmless.
        storage
            .sync_directory(dir)
            .map_err(|source| io_error(dir, source))?;
    }
    for name in names.iter().filter(|name| name.ends_with(PAGES_SUFFIX)) {
        remove(name)?;
    }
    storage
        .sync_directory(dir)
        .map_err(|source| io_error(dir, source))
}
