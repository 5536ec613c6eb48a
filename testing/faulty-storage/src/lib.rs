//! An in-memory file system with deterministic, seeded fault injection, for tests and the simulator.
//!
//! It models these failures:
//! - A crash may keep, lose or tear unsynced data (per 512-byte sector), and may lose a change of file
//!   length.
//! - Directory entries are not durable until the directory is synced, and become durable in order.
//! - A failed sync discards its dirty data, so a later sync succeeds without writing it.
//! - A write may stop partway, bits may flip, and the disk may fill up.
//!
//! It does not model permissions, links or lost directories.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use storage::{Storage, StorageFile};

/// The size of an atomic disk write.
pub const SECTOR_BYTES: usize = 512;

/// A kind of file system operation. Faults and crashes are scheduled by counting operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operation {
    /// [`StorageFile::read_exact_at`].
    Read,
    /// [`StorageFile::write_all_at`].
    Write,
    /// [`StorageFile::sync_data`].
    Sync,
    /// [`StorageFile::set_length`].
    SetLength,
    /// [`Storage::create`].
    Create,
    /// [`Storage::rename`].
    Rename,
    /// [`Storage::remove`].
    Remove,
    /// [`Storage::sync_directory`].
    SyncDirectory,
}

/// How an operation fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// An I/O error. A failed sync also discards its dirty data.
    Io,
    /// The disk is full. A write stops at a random byte before its end.
    Full,
    /// An I/O error after writing a random prefix. Operations other than writes treat it as `Io`.
    Short,
}

/// Rates of random faults, in parts per million.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultRates {
    /// Reads that fail.
    pub read_ppm: u32,
    /// Writes that fail, half of them short.
    pub write_ppm: u32,
    /// File syncs that fail.
    pub sync_ppm: u32,
    /// Reads that return one flipped bit. The file itself is unchanged.
    pub flip_ppm: u32,
}

/// Counts of injected faults, so that tests can assert that faults actually occurred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultCounts {
    /// Operations that failed because of a planned or random fault.
    pub failed_operations: u64,
    /// Files in which a crash kept some unsynced sectors and lost others.
    pub torn_files: u64,
    /// Writes that failed because the disk was full.
    pub disk_full_writes: u64,
    /// Reads that returned a flipped bit.
    pub flipped_reads: u64,
}

/// The fault-injecting file system. Clones share the same state.
#[derive(Clone)]
pub struct FaultyStorage {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    random_state: u64,
    inodes: Vec<Inode>,
    /// Directory entries as processes see them. `durable_names` holds those guaranteed to survive a crash.
    names: BTreeMap<PathBuf, usize>,
    durable_names: BTreeMap<PathBuf, usize>,
    /// Directory changes that are not yet durable, in order.
    unsynced_changes: Vec<DirectoryChange>,
    directories: BTreeSet<PathBuf>,
    operation_count: u64,
    crash_at: Option<u64>,
    crashed: bool,
    /// Incremented on every restart, which invalidates older file handles.
    generation: u64,
    planned_faults: BTreeMap<(Operation, u64), Fault>,
    counts_by_operation: BTreeMap<Operation, u64>,
    rates: FaultRates,
    capacity: Option<u64>,
    faults_suspended: bool,
    fault_counts: FaultCounts,
}

#[derive(Clone)]
enum DirectoryChange {
    Create(PathBuf, usize),
    Remove(PathBuf),
    Rename(PathBuf, PathBuf, usize),
}

#[derive(Default)]
struct Inode {
    /// The contents as processes see them.
    bytes: Vec<u8>,
    /// The contents on disk.
    durable_bytes: Vec<u8>,
    /// Sectors that the next sync will write. Other sectors can also differ from the disk after a failed
    /// sync.
    dirty_sectors: BTreeSet<usize>,
}

struct FaultyFile {
    storage: FaultyStorage,
    inode: usize,
    generation: u64,
}

impl FaultyStorage {
    /// Creates an empty file system whose random faults are determined by `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let state = State {
            random_state: seed,
            ..State::default()
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// The number of mutating operations attempted so far.
    #[must_use]
    pub fn operation_count(&self) -> u64 {
        self.lock().operation_count
    }

    /// Schedules a machine crash during the operation with this zero-based number. A write may be partly
    /// applied and a sync may not happen. All later operations fail until [`Self::restart`].
    pub fn crash_at(&self, operation: u64) {
        self.lock().crash_at = Some(operation);
    }

    /// Crashes the machine immediately.
    pub fn crash(&self) {
        self.lock().crashed = true;
    }

    /// Whether the machine has crashed and not yet restarted.
    #[must_use]
    pub fn has_crashed(&self) -> bool {
        self.lock().crashed
    }

    /// Restarts the machine after a crash. Unsynced data is randomly kept, lost or torn. Existing file
    /// handles become invalid and planned faults are cleared.
    pub fn restart(&self) {
        let mut state = self.lock();
        let state = &mut *state;
        state.crashed = false;
        state.crash_at = None;
        state.planned_faults.clear();
        state.generation += 1;
        let crash_mode = state.next_random() % 4;
        // A file system persists directory changes in order, so some prefix of them survives.
        let kept_changes = match crash_mode {
            0 => 0,
            1 => state.unsynced_changes.len(),
            _ => (state.next_random() % (state.unsynced_changes.len() as u64 + 1)) as usize,
        };
        let changes = std::mem::take(&mut state.unsynced_changes);
        for change in &changes[..kept_changes] {
            change.apply(&mut state.durable_names);
        }
        state.names = state.durable_names.clone();
        for i in 0..state.inodes.len() {
            state.apply_crash(i, crash_mode);
        }
    }

    /// Restarts only the process, so no data is lost. Existing file handles become invalid and planned faults
    /// are cleared.
    pub fn restart_process(&self) {
        let mut state = self.lock();
        state.crashed = false;
        state.crash_at = None;
        state.generation += 1;
        state.planned_faults.clear();
    }

    /// Makes the `nth` upcoming operation of this kind fail; 0 is the next one.
    pub fn plan_fault(&self, operation: Operation, nth: u64, fault: Fault) {
        let mut state = self.lock();
        let count = state
            .counts_by_operation
            .get(&operation)
            .copied()
            .unwrap_or_default();
        state.planned_faults.insert((operation, count + nth), fault);
    }

    /// Sets the rates of random faults for subsequent operations.
    pub fn set_rates(&self, rates: FaultRates) {
        self.lock().rates = rates;
    }

    /// Limits the total size of all files. `None` removes the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock().capacity = bytes;
    }

    /// Suspends or resumes fault injection and operation counting. While they are suspended, even a crashed
    /// machine can be read, so a test can inspect files without affecting the simulation.
    pub fn set_faults_suspended(&self, suspended: bool) {
        self.lock().faults_suspended = suspended;
    }

    /// Counts of the faults injected so far.
    #[must_use]
    pub fn fault_counts(&self) -> FaultCounts {
        self.lock().fault_counts
    }

    /// Flips a bit (0 to 7) of the byte at `offset`, in memory and on disk.
    ///
    /// # Panics
    /// If the file or the offset does not exist.
    pub fn flip_bit(&self, path: &Path, offset: usize, bit: u8) {
        let mut state = self.lock();
        let inode = state.names[path];
        let inode = &mut state.inodes[inode];
        inode.bytes[offset] ^= 1 << bit;
        if let Some(byte) = inode.durable_bytes.get_mut(offset) {
            *byte ^= 1 << bit;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Ignore poisoning, so that a second panic does not obscure the test's original failure.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DirectoryChange {
    fn apply(&self, names: &mut BTreeMap<PathBuf, usize>) {
        match self {
            Self::Create(path, inode) => {
                names.insert(path.clone(), *inode);
            }
            Self::Remove(path) => {
                names.remove(path);
            }
            Self::Rename(from, to, inode) => {
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
        }
    }

    fn touches(&self, directory: &Path) -> bool {
        match self {
            Self::Create(path, _) | Self::Remove(path) => path.parent() == Some(directory),
            Self::Rename(from, to, _) => [from, to].iter().any(|path| path.parent() == Some(directory)),
        }
    }
}

impl State {
    /// The next random number (splitmix64).
    fn next_random(&mut self) -> u64 {
        self.random_state = self.random_state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random_state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn chance(&mut self, ppm: u32) -> bool {
        ppm > 0 && self.next_random() % 1_000_000 < u64::from(ppm)
    }

    /// Counts an operation. Returns `Err` if the machine has already crashed, and `Ok(Some)` if this
    /// operation crashes or fails.
    fn begin_operation(&mut self, operation: Operation) -> io::Result<Option<Fault>> {
        if self.faults_suspended {
            return Ok(None);
        }
        if self.crashed {
            return Err(crashed_error());
        }
        let count = self.counts_by_operation.entry(operation).or_default();
        let key = (operation, *count);
        *count += 1;
        let planned = self.planned_faults.remove(&key);
        if operation != Operation::Read {
            self.operation_count += 1;
            if self.crash_at.is_some_and(|at| self.operation_count > at) {
                self.crashed = true;
                return Ok(Some(Fault::Io));
            }
        }
        if planned.is_some() {
            self.fault_counts.failed_operations += 1;
            return Ok(planned);
        }
        let ppm = match operation {
            Operation::Read => self.rates.read_ppm,
            Operation::Write => self.rates.write_ppm,
            Operation::Sync => self.rates.sync_ppm,
            _ => 0,
        };
        if !self.chance(ppm) {
            return Ok(None);
        }
        self.fault_counts.failed_operations += 1;
        let is_short_write = operation == Operation::Write && self.next_random().is_multiple_of(2);
        Ok(Some(if is_short_write { Fault::Short } else { Fault::Io }))
    }

    /// Begins an operation that cannot partially succeed.
    fn begin_atomic(&mut self, operation: Operation) -> io::Result<()> {
        self.begin_operation(operation)?
            .map_or(Ok(()), |fault| Err(fault.to_io_error()))
    }

    fn used_bytes(&self) -> u64 {
        let linked_inodes: BTreeSet<usize> = self.names.values().copied().collect();
        linked_inodes
            .iter()
            .map(|&inode| self.inodes[inode].bytes.len() as u64)
            .sum()
    }

    /// Applies a crash to a file. `mode` 0 loses all unsynced data, 1 keeps all of it, and other values
    /// decide per sector.
    fn apply_crash(&mut self, inode: usize, mode: u64) {
        let Inode {
            bytes,
            durable_bytes: mut durable,
            dirty_sectors: dirty,
            ..
        } = std::mem::take(&mut self.inodes[inode]);
        let keeps_length = mode == 1 || (mode > 1 && self.next_random().is_multiple_of(2));
        if keeps_length {
            durable.resize(bytes.len(), 0);
        }
        let (mut kept_sectors, dirty_count) = (0, dirty.len());
        for sector in dirty {
            if mode == 1 || (mode > 1 && self.next_random().is_multiple_of(2)) {
                kept_sectors += 1;
                copy_sector(&bytes, &mut durable, sector);
            }
        }
        self.fault_counts.torn_files += u64::from((1..dirty_count).contains(&kept_sectors));
        self.inodes[inode] = Inode {
            bytes: durable.clone(),
            durable_bytes: durable,
            ..Inode::default()
        };
    }

    fn write(&mut self, inode: usize, bytes: &[u8], offset: u64) -> io::Result<()> {
        let fault = self.begin_operation(Operation::Write)?;
        let offset = offset as usize;
        let mut length = bytes.len();
        let mut result = Ok(());
        if let Some(fault) = fault {
            result = Err(fault.to_io_error());
            let prefix_length = (self.next_random() % (length as u64).max(1)) as usize;
            length = match fault {
                // If the machine crashes during this write, the restart decides which sectors survive.
                Fault::Io if self.crashed => length,
                Fault::Io => 0,
                Fault::Full | Fault::Short => prefix_length,
            };
        }
        let old_length = self.inodes[inode].bytes.len();
        let growth_bytes = (offset + length).saturating_sub(old_length) as u64;
        let free_bytes = self
            .capacity
            .map_or(u64::MAX, |capacity| capacity.saturating_sub(self.used_bytes()));
        if growth_bytes > free_bytes {
            self.fault_counts.disk_full_writes += 1;
            length = (old_length + free_bytes as usize).saturating_sub(offset);
            result = Err(Fault::Full.to_io_error());
        }
        self.inodes[inode].write(&bytes[..length], offset);
        result
    }

    fn sync(&mut self, inode: usize) -> io::Result<()> {
        let fault = self.begin_operation(Operation::Sync)?;
        let crashed = self.crashed;
        let inode = &mut self.inodes[inode];
        match fault {
            None => inode.sync(),
            Some(fault) => {
                if !crashed {
                    // Only a new write of these sectors can make them durable now.
                    inode.dirty_sectors.clear();
                }
                return Err(fault.to_io_error());
            }
        }
        Ok(())
    }

    fn set_length(&mut self, inode: usize, length: u64) -> io::Result<()> {
        self.begin_atomic(Operation::SetLength)?;
        let inode = &mut self.inodes[inode];
        let old_length = inode.bytes.len();
        inode.bytes.resize(length as usize, 0);
        let changed = old_length.min(length as usize)..old_length.max(length as usize);
        inode.mark_dirty(changed.start, changed.len());
        Ok(())
    }

    fn change_directory(&mut self, change: DirectoryChange) {
        change.apply(&mut self.names);
        self.unsynced_changes.push(change);
    }

    /// Whether operations should fail because the machine has crashed.
    fn is_down(&self) -> bool {
        self.crashed && !self.faults_suspended
    }

    fn find_inode(&self, path: &Path) -> io::Result<usize> {
        if self.is_down() {
            return Err(crashed_error());
        }
        self.names
            .get(path)
            .copied()
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Inode {
    fn write(&mut self, bytes: &[u8], offset: usize) {
        let end = offset + bytes.len();
        if bytes.is_empty() {
            return;
        }
        if self.bytes.len() < end {
            let old_length = self.bytes.len();
            self.bytes.resize(end, 0);
            self.mark_dirty(old_length, end - old_length);
        }
        self.bytes[offset..end].copy_from_slice(bytes);
        self.mark_dirty(offset, bytes.len());
    }

    fn mark_dirty(&mut self, offset: usize, length: usize) {
        if length > 0 {
            for sector in offset / SECTOR_BYTES..=(offset + length - 1) / SECTOR_BYTES {
                self.dirty_sectors.insert(sector);
            }
        }
    }

    fn sync(&mut self) {
        self.durable_bytes.resize(self.bytes.len(), 0);
        for sector in std::mem::take(&mut self.dirty_sectors) {
            copy_sector(&self.bytes, &mut self.durable_bytes, sector);
        }
    }
}

impl Fault {
    fn to_io_error(self) -> io::Error {
        match self {
            Self::Io | Self::Short => io::Error::from_raw_os_error(5),
            Self::Full => io::ErrorKind::StorageFull.into(),
        }
    }
}

fn copy_sector(from: &[u8], to: &mut [u8], sector: usize) {
    let start = sector * SECTOR_BYTES;
    let end = (start + SECTOR_BYTES).min(from.len()).min(to.len());
    if start < end {
        to[start..end].copy_from_slice(&from[start..end]);
    }
}

fn crashed_error() -> io::Error {
    io::Error::other("the simulated machine has stopped")
}

impl FaultyFile {
    fn lock_state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.storage.lock();
        if state.generation == self.generation {
            Ok(state)
        } else {
            Err(crashed_error())
        }
    }
}

impl StorageFile for FaultyFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut state = self.lock_state()?;
        state.begin_atomic(Operation::Read)?;
        let end = offset as usize + buffer.len();
        let bytes = &state.inodes[self.inode].bytes;
        if end > bytes.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer.copy_from_slice(&bytes[offset as usize..end]);
        let ppm = state.rates.flip_ppm;
        if !buffer.is_empty() && !state.faults_suspended && state.chance(ppm) {
            state.fault_counts.flipped_reads += 1;
            let bit = state.next_random() % (buffer.len() as u64 * 8);
            buffer[(bit / 8) as usize] ^= 1 << (bit % 8);
        }
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.lock_state()?.write(self.inode, bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.lock_state()?.sync(self.inode)
    }

    fn length(&self) -> io::Result<u64> {
        let state = self.lock_state()?;
        if state.is_down() {
            return Err(crashed_error());
        }
        Ok(state.inodes[self.inode].bytes.len() as u64)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.lock_state()?.set_length(self.inode, length)
    }
}

impl Storage for FaultyStorage {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        let state = self.lock();
        let inode = state.find_inode(path)?;
        Ok(Arc::new(FaultyFile {
            storage: self.clone(),
            inode,
            generation: state.generation,
        }))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        let mut state = self.lock();
        state.begin_atomic(Operation::Create)?;
        if state.names.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if path
            .parent()
            .is_some_and(|parent| !state.directories.contains(parent))
        {
            return Err(io::ErrorKind::NotFound.into());
        }
        let inode = state.inodes.len();
        state.inodes.push(Inode::default());
        state.change_directory(DirectoryChange::Create(path.to_owned(), inode));
        Ok(Arc::new(FaultyFile {
            storage: self.clone(),
            inode,
            generation: state.generation,
        }))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let state = self.lock();
        match state.find_inode(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(state.directories.contains(path)),
            found => found.map(|_| true),
        }
    }

    fn is_private(&self, path: &Path) -> io::Result<bool> {
        self.lock().find_inode(path).map(|_| true)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.begin_atomic(Operation::Rename)?;
        let inode = state.find_inode(from)?;
        state.change_directory(DirectoryChange::Rename(from.to_owned(), to.to_owned(), inode));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.begin_atomic(Operation::Remove)?;
        state.find_inode(path)?;
        state.change_directory(DirectoryChange::Remove(path.to_owned()));
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let state = self.lock();
        if state.is_down() {
            return Err(crashed_error());
        }
        if !state.directories.contains(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let children = state.names.keys().filter(|path| path.parent() == Some(directory));
        Ok(children
            .filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()))
            .collect())
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        let mut state = self.lock();
        if state.is_down() {
            return Err(crashed_error());
        }
        state
            .directories
            .extend(directory.ancestors().map(Path::to_owned));
        Ok(())
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.begin_atomic(Operation::SyncDirectory)?;
        let State {
            unsynced_changes: changes,
            durable_names,
            ..
        } = &mut *state;
        changes.retain(|change| {
            let touches = change.touches(directory);
            if touches {
                change.apply(durable_names);
            }
            !touches
        });
        Ok(())
    }

    fn available_bytes(&self, _: &Path) -> io::Result<u64> {
        let state = self.lock();
        Ok(state
            .capacity
            .map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used_bytes())))
    }
}

#[cfg(test)]
mod tests;
