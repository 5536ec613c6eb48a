//! A blocking interface to the object store. It manages the connection and converts the store's errors.

use crate::directory::LocalDirectory;
use crate::pack::{height_to_name, parse_height};
use crate::rate_limit::RateLimiter;
use crate::{ArchiveError, ArchiveLocation};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use jiff::{SignedDuration, Timestamp};
use journal::ShardId;
use ledger::Height;
use object_store::path::Path;
use object_store::{
    Error, ObjectStore, ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, WriteMultipart,
};
use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;
use storage::StorageFile;
use tokio::runtime::{Builder, Runtime};

/// The number of objects fetched concurrently.
const FETCH_CONCURRENCY: usize = 16;
/// The number of fetched objects that may wait to be consumed.
const PREFETCH_QUEUE_MAX: usize = 4;
/// The buffer size for reading and writing files.
pub(crate) const BUFFER_BYTES: usize = 1 << 20;
/// The part size of multipart uploads.
const PART_BYTES: usize = 8 << 20;
/// The number of parts uploaded concurrently.
const PART_CONCURRENCY: usize = 2;
/// The timeout for a request, including its retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// An empty object at the archive's root that is used to test conditional writes.
const PROBE_OBJECT: &str = "conditional-write-probe";
/// Holds one archive for each added shard.
const SHARDS_FOLDER: &str = "shards";

/// Whether an object was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PutOutcome {
    Written,
    /// The name is taken.
    AlreadyExists,
}

/// An entry of a folder listing.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListedObject {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) written_at: Timestamp,
}

/// A number of objects and their total size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObjectTotals {
    /// Each object took one write request, or more if it is large.
    pub objects: u64,
    /// Their total size.
    pub bytes: u64,
}

impl ObjectTotals {
    fn add(&mut self, bytes: u64) {
        self.objects += 1;
        self.bytes += bytes;
    }
}

/// An archive's storage usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// All objects.
    pub total: ObjectTotals,
    /// Recently written objects.
    pub recent: ObjectTotals,
}

/// The object store of an archive. Its methods block, so they must not be called on an async worker thread.
pub struct Store {
    location: ArchiveLocation,
    shard: ShardId,
    base_url: String,
    objects: Arc<dyn ObjectStore>,
    /// The prefix of every object name.
    root: Path,
    /// Set if the archive is a local directory.
    directory: Option<LocalDirectory>,
    /// Whether the store has passed the probe for conditional writes.
    conditional_writes_verified: AtomicBool,
    runtime: IoRuntime,
    rate_limiter: RateLimiter,
    pub(crate) check_log: Option<crate::check_log::CheckLog>,
}

impl Store {
    /// Opens the store without sending any request.
    ///
    /// # Errors
    /// [`ArchiveError::Config`].
    pub fn open(location: &ArchiveLocation) -> Result<Self, ArchiveError> {
        Self::open_shard(location, 0)
    }

    /// Like [`Store::open`], for the part of the archive that belongs to one shard. Shard 0 is at its root.
    ///
    /// # Errors
    /// [`ArchiveError::Config`].
    pub fn open_shard(location: &ArchiveLocation, shard: u32) -> Result<Self, ArchiveError> {
        let (objects, root) = location.open()?;
        let (prefix, base_url) = match shard {
            0 => (String::new(), location.url.clone()),
            _ => {
                let prefix = format!("{SHARDS_FOLDER}/{shard}/");
                let url = format!("{}/{prefix}", location.url.trim_end_matches('/'));
                (prefix, url)
            }
        };
        let root = format!("{root}/{prefix}");
        let config_error = |reason: String| ArchiveError::Config {
            url: location.url.clone(),
            reason,
        };
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("archive-io")
            .enable_all()
            .build();
        Ok(Self {
            location: location.clone(),
            shard: ShardId(shard),
            base_url,
            objects,
            directory: LocalDirectory::from_url(&location.url, &prefix),
            conditional_writes_verified: AtomicBool::new(false),
            root: Path::parse(&root).map_err(|error| config_error(error.to_string()))?,
            runtime: IoRuntime(Some(runtime.map_err(|error| config_error(error.to_string()))?)),
            rate_limiter: RateLimiter::new(location.bytes_per_second),
            check_log: None,
        })
    }

    /// Opens another shard's part of the same archive.
    ///
    /// # Errors
    /// [`ArchiveError::Config`].
    pub fn for_shard(&self, shard: u32) -> Result<Self, ArchiveError> {
        Self::open_shard(&self.location, shard)
    }

    /// The shard whose blocks this part of the archive holds.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// The numbers of the added shards that have a folder, in ascending order.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn added_shards(&self) -> Result<Vec<u32>, ArchiveError> {
        let folders = self.list_folders(SHARDS_FOLDER)?;
        let mut numbers: Vec<u32> = folders.iter().filter_map(|name| name.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// The archive's URL, as configured.
    #[must_use]
    pub fn base_url(&self) -> &str {
        &self.base_url
    }

    fn path(&self, name: &str) -> Path {
        let parts = name.split('/').filter(|part| !part.is_empty());
        parts.fold(self.root.clone(), |path, part| path.join(part))
    }

    /// Blocks on a request with a timeout, in case the store stalls in the middle of a response.
    fn block_on_with_timeout<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let request = async { tokio::time::timeout(REQUEST_TIMEOUT, request).await };
        self.runtime.block_on(request).unwrap_or_else(|elapsed| {
            Err(Error::Generic {
                store: "archive",
                source: elapsed.into(),
            })
        })
    }

    /// The URL of an object, for messages.
    pub(crate) fn url(&self, name: &str) -> String {
        format!("{}/{name}", self.base_url.trim_end_matches('/'))
    }

    pub(crate) fn store_error(&self, action: &'static str, name: &str, source: Error) -> ArchiveError {
        ArchiveError::Store {
            action,
            object: self.url(name),
            source,
        }
    }

    pub(crate) fn io_error(&self, action: &'static str, name: &str, error: io::Error) -> ArchiveError {
        let (store, source) = ("archive", error.into());
        self.store_error(action, name, Error::Generic { store, source })
    }

    /// Writes an object unless its name is taken.
    pub(crate) fn put_new(&self, name: &str, bytes: Vec<u8>) -> Result<PutOutcome, ArchiveError> {
        self.require_conditional_writes()?;
        self.rate_limiter.wait(bytes.len());
        self.create(name, bytes)
    }

    /// Like [`Store::put_new`], but uses only spare bandwidth.
    pub(crate) fn put_new_in_background(
        &self,
        name: &str,
        bytes: Vec<u8>,
    ) -> Result<PutOutcome, ArchiveError> {
        self.require_conditional_writes()?;
        self.rate_limiter.wait_in_background(bytes.len());
        self.create(name, bytes)
    }

    /// Some S3-compatible stores accept `If-None-Match` and overwrite anyway.
    fn require_conditional_writes(&self) -> Result<(), ArchiveError> {
        if self.directory.is_some() || self.conditional_writes_verified.load(Relaxed) {
            return Ok(());
        }
        if self.create(PROBE_OBJECT, Vec::new())? == PutOutcome::Written
            && self.create(PROBE_OBJECT, Vec::new())? == PutOutcome::Written
        {
            return Err(ArchiveError::UnconditionalWrites(self.base_url.clone()));
        }
        self.conditional_writes_verified.store(true, Relaxed);
        Ok(())
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<PutOutcome, ArchiveError> {
        self.if_local_directory(name, LocalDirectory::require_exists)?;
        let (path, options) = (self.path(name), PutOptions::from(PutMode::Create));
        let put = self.objects.put_opts(&path, PutPayload::from(bytes), options);
        match self.block_on_with_timeout(put) {
            Ok(_) => self
                .if_local_directory(name, |directory| directory.inherit_owner(name))
                .map(|()| PutOutcome::Written),
            Err(Error::AlreadyExists { .. }) => Ok(PutOutcome::AlreadyExists),
            Err(error) => Err(self.store_error("write", name, error)),
        }
    }

    /// Runs a step of a write that only a local directory needs.
    fn if_local_directory(
        &self,
        name: &str,
        step: impl FnOnce(&LocalDirectory) -> io::Result<()>,
    ) -> Result<(), ArchiveError> {
        let result = self.directory.as_ref().map_or(Ok(()), step);
        result.map_err(|error| self.io_error("write", name, error))
    }

    /// Uploads the first `bytes` of a file in parts. The write is unconditional, so the name must be unique.
    pub(crate) fn put_file(
        &self,
        name: &str,
        file: &dyn StorageFile,
        bytes: u64,
    ) -> Result<(), ArchiveError> {
        self.if_local_directory(name, LocalDirectory::require_exists)?;
        let path = self.path(name);
        let multipart = self
            .objects
            .put_multipart_opts(&path, PutMultipartOptions::default());
        let multipart = self
            .block_on_with_timeout(multipart)
            .map_err(|error| self.store_error("write", name, error))?;
        let mut upload = WriteMultipart::new_with_chunk_size(multipart, PART_BYTES);
        let read = |buffer: &mut [u8], offset| {
            file.read_exact_at(buffer, offset)
                .map_err(|error| Error::Generic {
                    store: "archive",
                    source: error.into(),
                })
        };
        let mut offset = 0;
        let mut upload_parts = || -> Result<(), Error> {
            while offset < bytes {
                let mut buffer = vec![
                    0;
                    usize::try_from(bytes - offset)
                        .map_or(BUFFER_BYTES, |left| left.min(BUFFER_BYTES))
                ];
                read(&mut buffer, offset)?;
                offset += buffer.len() as u64;
                self.rate_limiter.wait(buffer.len());
                let capacity = upload.wait_for_capacity(PART_CONCURRENCY);
                self.block_on_with_timeout(capacity)?;
                // Each part is uploaded by a spawned task, which needs the runtime context.
                let _runtime = self.runtime.enter();
                upload.put(buffer.into());
            }
            Ok(())
        };
        let written = upload_parts();
        let result = match written {
            Ok(()) => self.block_on_with_timeout(async { upload.finish().await.map(drop) }),
            Err(error) => {
                // An unfinished upload occupies storage until it is aborted.
                let _ = self.block_on_with_timeout(upload.abort());
                Err(error)
            }
        };
        result.map_err(|error| self.store_error("write", name, error))?;
        self.if_local_directory(name, |directory| directory.inherit_owner(name))
    }

    /// Removes objects. A missing object is not an error.
    pub(crate) fn remove(&self, names: Vec<String>) -> Result<(), ArchiveError> {
        let paths: Vec<_> = names.iter().map(|name| Ok(self.path(name))).collect();
        let mut removed = self.objects.delete_stream(futures::stream::iter(paths).boxed());
        self.runtime.block_on(async {
            while let Some(removed) = removed.next().await {
                match removed {
                    Err(error) if !matches!(error, Error::NotFound { .. }) => {
                        return Err(self.store_error("remove", "objects", error));
                    }
                    _ => {}
                }
            }
            Ok(())
        })
    }

    pub(crate) fn get(&self, name: &str) -> Result<Bytes, ArchiveError> {
        let fetched = self.block_on_with_timeout(fetch(self.objects.clone(), self.path(name)));
        fetched.map_err(|error| self.store_error("read", name, error))
    }

    /// Like [`Store::get`], but a missing object is not an error.
    pub(crate) fn get_if_present(&self, name: &str) -> Result<Option<Bytes>, ArchiveError> {
        match self.get(name) {
            Err(error) if error.is_not_found() => Ok(None),
            fetched => fetched.map(Some),
        }
    }

    /// Reads a byte range of an object. The result is shorter if the object ends earlier.
    pub(crate) fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        let path = self.path(name);
        self.block_on_with_timeout(self.objects.get_range(&path, range))
            .map_err(|error| self.store_error("read", name, error))
    }

    /// Like [`Store::get_range`], but counted against the bandwidth limit.
    pub(crate) fn get_range_throttled(&self, name: &str, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        let bytes = self.get_range(name, range)?;
        self.rate_limiter.wait(bytes.len());
        Ok(bytes)
    }

    /// Fetches objects in order, prefetching the next ones while the current one is consumed.
    pub(crate) fn prefetch(&self, names: impl Iterator<Item = String> + Send + 'static) -> Prefetched {
        let (sender, receiver) = sync_channel(PREFETCH_QUEUE_MAX);
        let (objects, root) = (self.objects.clone(), self.root.clone());
        self.runtime.spawn(async move {
            let fetches = names.map(|name| {
                let path = name.split('/').fold(root.clone(), |path, part| path.join(part));
                let objects = objects.clone();
                // Spawned, because the stream is not polled while the previous object is being consumed.
                let fetch = tokio::spawn(fetch(objects, path));
                async move { fetch.await.expect("a fetch does not panic") }
            });
            let mut fetched = futures::stream::iter(fetches).buffered(FETCH_CONCURRENCY);
            while let Some(object) = fetched.next().await {
                let sender = sender.clone();
                let sent = tokio::task::spawn_blocking(move || sender.send(object)).await;
                if !matches!(sent, Ok(Ok(()))) {
                    return;
                }
            }
        });
        receiver
    }

    /// The subfolders directly below a prefix.
    pub(crate) fn list_folders(&self, prefix: &str) -> Result<Vec<String>, ArchiveError> {
        if let Some(directory) = &self.directory {
            return directory
                .folders(prefix)
                .map_err(|error| self.io_error("list", prefix, error));
        }
        let path = self.path(prefix);
        let listed = self.block_on_with_timeout(self.objects.list_with_delimiter(Some(&path)));
        let listed = listed.map_err(|error| self.store_error("list", prefix, error))?;
        let names = listed.common_prefixes.iter().filter_map(last_segment);
        Ok(names.collect())
    }

    /// The objects directly in a folder, ordered by name.
    pub(crate) fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, ArchiveError> {
        let mut found = Vec::new();
        self.list_after(prefix, "", |listed| {
            found.push(listed);
            true
        })?;
        Ok(found)
    }

    /// Passes the objects directly in a folder whose names are greater than `after` to `visit`, in order,
    /// until it returns false.
    pub(crate) fn list_after(
        &self,
        prefix: &str,
        after: &str,
        mut visit: impl FnMut(ListedObject) -> bool,
    ) -> Result<(), ArchiveError> {
        if let Some(directory) = &self.directory {
            let files = directory.files(prefix, after);
            let files = files.map_err(|error| self.io_error("list", prefix, error))?;
            files.into_iter().all(visit);
            return Ok(());
        }
        let folder = self.path(prefix);
        let depth = folder.parts().count() + 1;
        let mut listed = match after {
            "" => self.objects.list(Some(&folder)),
            _ => self
                .objects
                .list_with_offset(Some(&folder), &self.path(&format!("{prefix}/{after}"))),
        };
        let visited = self.runtime.block_on(async {
            while let Some(object) = listed.try_next().await? {
                // Some stores also list the offset itself.
                let name = last_segment(&object.location).filter(|name| name.as_str() > after);
                let Some(name) = name.filter(|_| object.location.parts().count() == depth) else {
                    continue;
                };
                let written_at =
                    Timestamp::from_second(object.last_modified.timestamp()).unwrap_or(Timestamp::MAX);
                if !visit(ListedObject {
                    name,
                    bytes: object.size,
                    written_at,
                }) {
                    break;
                }
            }
            Ok(())
        });
        visited.map_err(|error| self.store_error("list", prefix, error))
    }

    /// The names and sizes of the objects directly in a folder, ordered by name.
    pub(crate) fn list_names_and_sizes(&self, prefix: &str) -> Result<Vec<(String, u64)>, ArchiveError> {
        let listed = self.list(prefix)?.into_iter();
        Ok(listed.map(|object| (object.name, object.bytes)).collect())
    }

    /// Returns the total usage below a prefix, and the part written in the last `days` days.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn usage(&self, prefix: &str, days: u64) -> Result<Usage, ArchiveError> {
        let since = Timestamp::now() - SignedDuration::from_hours(24 * i64::try_from(days).unwrap_or(0));
        let mut usage = Usage::default();
        let mut listed = self.objects.list(Some(&self.path(prefix)));
        let counted = self.runtime.block_on(async {
            while let Some(object) = listed.try_next().await? {
                usage.total.add(object.size);
                if object.last_modified.timestamp() >= since.as_second() {
                    usage.recent.add(object.size);
                }
            }
            Ok(())
        });
        counted.map_err(|error| self.store_error("list", prefix, error))?;
        Ok(usage)
    }

    /// Whether a listing can start anywhere at no extra cost. A directory is always read whole.
    pub(crate) fn supports_offset_listing(&self) -> bool {
        self.directory.is_none()
    }

    /// The objects in a timeline's folder whose names are heights in `range`, with their sizes. Other files
    /// are ignored.
    pub(crate) fn list_heights(
        &self,
        prefix: &str,
        range: RangeInclusive<Height>,
    ) -> Result<Vec<(Height, u64)>, ArchiveError> {
        let mut found = Vec::new();
        self.list_after(
            prefix,
            &height_to_name(Height(range.start().0.saturating_sub(1))),
            |listed| {
                match parse_height(&listed.name) {
                    Some(height) if height > *range.end() => return false,
                    Some(height) => found.push((height, listed.bytes)),
                    None => {}
                }
                true
            },
        )?;
        Ok(found)
    }

    /// The lowest height among the object names in a folder.
    pub(crate) fn lowest_height(&self, prefix: &str) -> Result<Option<Height>, ArchiveError> {
        Ok(self.height_after(prefix, 0)?.map(|(height, _)| height))
    }

    /// The highest height among the object names, with the object's size. A remote store is searched instead
    /// of listed, because the folder may hold millions of objects.
    pub(crate) fn highest_height(&self, prefix: &str) -> Result<Option<(Height, u64)>, ArchiveError> {
        if !self.supports_offset_listing() {
            return Ok(self.list_heights(prefix, Height(1)..=Height(u64::MAX))?.pop());
        }
        let Some(mut last) = self.height_after(prefix, 0)? else {
            return Ok(None);
        };
        // Doubling steps find an upper bound, and a binary search narrows it.
        let mut step = 0_u64;
        let mut upper_bound = loop {
            let next = last.0.0.saturating_add(step);
            match self.height_after(prefix, next)? {
                Some(greater) => last = greater,
                None => break next,
            }
            step = step.saturating_mul(2).max(1);
        };
        while last.0.0 < upper_bound {
            let middle = last.0.0 + (upper_bound - last.0.0) / 2;
            match self.height_after(prefix, middle)? {
                Some(greater) => last = greater,
                None => upper_bound = middle,
            }
        }
        Ok(Some(last))
    }

    fn height_after(&self, prefix: &str, after: u64) -> Result<Option<(Height, u64)>, ArchiveError> {
        let mut found = None;
        self.list_after(prefix, &height_to_name(Height(after)), |listed| {
            found = parse_height(&listed.name).map(|height| (height, listed.bytes));
            found.is_none()
        })?;
        Ok(found)
    }
}

/// Prefetched objects, in the order in which they were requested.
pub(crate) type Prefetched = Receiver<Result<Bytes, Error>>;

async fn fetch(objects: Arc<dyn ObjectStore>, path: Path) -> Result<Bytes, Error> {
    objects.get(&path).await?.bytes().await
}

fn last_segment(path: &Path) -> Option<String> {
    path.parts().next_back().map(|part| part.as_ref().to_owned())
}

/// A runtime whose last owner may be an async task, in which dropping a plain one panics.
#[derive(Debug)]
struct IoRuntime(Option<Runtime>);

impl std::ops::Deref for IoRuntime {
    type Target = Runtime;

    fn deref(&self) -> &Runtime {
        self.0.as_ref().expect("only `drop` takes the runtime")
    }
}

impl Drop for IoRuntime {
    fn drop(&mut self) {
        if let (Some(runtime), Ok(_)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.shutdown_background();
        }
    }
}
