//! An in-memory journal that several nodes share, with readers and writers that lag or fail.

use journal::{
    AppendError, Block, BlockDecryptor, BlockEncryptor, BlockReader, BlockScan, Draft, Head, Journal,
    JournalError, ShardId, Term, WriterId,
};
use ledger::{Height, TimestampNs};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use storage::KeyRing;

/// An in-memory journal whose blocks are all final.
#[derive(Default)]
pub struct MemoryJournal(Mutex<Vec<Block>>);

impl MemoryJournal {
    pub fn blocks(&self) -> Vec<Block> {
        self.0.lock().unwrap().clone()
    }
}

impl BlockReader for MemoryJournal {
    fn head(&self) -> Height {
        Height(self.blocks().len() as u64)
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let index = height.0.checked_sub(1).map(|index| index as usize);
        let block = index.and_then(|index| self.blocks().get(index).cloned());
        block.ok_or(JournalError::NoBlock {
            height,
            head: self.head(),
        })
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let blocks = self.blocks().into_iter().skip(from.0 as usize - 1);
        Box::new(blocks.map(Ok))
    }
}

/// A writer of the in-memory journal. Like a real one, it continues from other writers' blocks when its term
/// begins.
pub struct MemoryWriter {
    store: Arc<MemoryJournal>,
    keys: KeyRing,
    encryptor: BlockEncryptor,
    head: Head,
}

impl MemoryWriter {
    pub fn new(store: &Arc<MemoryJournal>, keys: &KeyRing) -> Self {
        Self {
            store: store.clone(),
            keys: keys.clone(),
            encryptor: BlockEncryptor::new(keys, ShardId(0)),
            head: Head::default(),
        }
    }
}

impl Journal for MemoryWriter {
    fn head(&self) -> Head {
        self.head
    }

    fn begin_term(&mut self, writer: WriterId, now: TimestampNs) -> Result<Term, AppendError> {
        let last = self.store.blocks().pop();
        self.head = last.as_ref().map(Head::from_block).unwrap_or_default();
        let epoch = self.head.epoch + 1;
        let term = Term { epoch, writer };
        self.append(term, &mut journal::epoch_draft(now, last.as_ref()))?;
        Ok(term)
    }

    fn append(&mut self, term: Term, draft: &mut Draft) -> Result<Head, AppendError> {
        if self.store.head() != self.head.height {
            return Err(AppendError::SteppedDown);
        }
        let mut encrypted = Vec::new();
        let header = self.encryptor.encrypt(&self.head, term, draft, &mut encrypted);
        let ciphertext = &mut encrypted[journal::HEADER_BYTES..];
        let block = BlockDecryptor::new(self.keys.clone())
            .decrypt(&header, ciphertext)
            .unwrap();
        self.head = Head::from_block(&block);
        self.store.0.lock().unwrap().push(block);
        draft.clear();
        Ok(self.head)
    }

    fn reader(&self) -> Arc<dyn BlockReader> {
        self.store.clone()
    }
}

/// A reader that exposes blocks only up to `visible_height`, like one whose view of finality lags.
pub struct LaggingReader {
    pub store: Arc<MemoryJournal>,
    pub visible_height: AtomicU64,
}

impl BlockReader for LaggingReader {
    fn head(&self) -> Height {
        self.store
            .head()
            .min(Height(self.visible_height.load(Ordering::SeqCst)))
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let head = self.head();
        if height > head {
            return Err(JournalError::NoBlock { height, head });
        }
        self.store.read(height)
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let count = (self.head().0 + 1).saturating_sub(from.0);
        Box::new(self.store.scan(from).take(count as usize))
    }
}

/// A writer whose blocks are temporarily unreadable.
pub struct UnreadableWriter(pub MemoryWriter);

impl Journal for UnreadableWriter {
    fn head(&self) -> Head {
        self.0.head()
    }

    fn begin_term(&mut self, writer: WriterId, now: TimestampNs) -> Result<Term, AppendError> {
        self.0.begin_term(writer, now)
    }

    fn append(&mut self, term: Term, draft: &mut Draft) -> Result<Head, AppendError> {
        self.0.append(term, draft)
    }

    fn reader(&self) -> Arc<dyn BlockReader> {
        Arc::new(BreakingReader(self.0.store.clone()))
    }
}

/// A writer that calls a hook before each append.
pub struct HookedWriter<F> {
    pub writer: MemoryWriter,
    pub before_append: F,
}

impl<F: FnMut() -> Result<(), AppendError> + Send> Journal for HookedWriter<F> {
    fn head(&self) -> Head {
        self.writer.head()
    }

    fn begin_term(&mut self, writer: WriterId, now: TimestampNs) -> Result<Term, AppendError> {
        self.writer.begin_term(writer, now)
    }

    fn append(&mut self, term: Term, draft: &mut Draft) -> Result<Head, AppendError> {
        (self.before_append)()?;
        self.writer.append(term, draft)
    }

    fn reader(&self) -> Arc<dyn BlockReader> {
        self.writer.reader()
    }
}

/// A reader whose connection breaks after one block.
pub struct BreakingReader(pub Arc<MemoryJournal>);

impl BreakingReader {
    fn error() -> JournalError {
        JournalError::Io {
            action: "read",
            path: "shelf".into(),
            source: std::io::ErrorKind::ConnectionReset.into(),
        }
    }
}

impl BlockReader for BreakingReader {
    fn head(&self) -> Height {
        self.0.head()
    }

    fn read(&self, _: Height) -> Result<Block, JournalError> {
        Err(Self::error())
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let first_block = self.0.scan(from).take(1);
        Box::new(first_block.chain(std::iter::once_with(|| Err(Self::error()))))
    }
}
