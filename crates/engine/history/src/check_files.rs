//! Authenticates what opening the index does not read.

use crate::file::PageFile;
use crate::page::PAGE_BYTES;
use crate::view::{RecordKind, RecordReader};
use crate::{HistoryError, Reader};

const PAGES_PER_READ: u64 = 64;

impl Reader {
    /// Reads every durable page and metadata value.
    ///
    /// # Errors
    /// [`HistoryError`] for the first one that is damaged.
    pub fn check_files(&self) -> Result<(), HistoryError> {
        let view = self.current_view.load_full();
        for kind in [RecordKind::Rows, RecordKind::Accounts] {
            for run in view.durable.runs(kind) {
                check_pages(&run.file, 0, run.first_posting_page() + run.meta.posting_pages)?;
            }
            let mut records = RecordReader::new(&view, kind);
            for extent in &view.durable.extents {
                let pages = &kind.pages(extent).meta;
                if extent.meta.blob_bytes == 0 {
                    check_pages(&extent.file, pages.start_page, pages.page_count)?;
                    continue;
                }
                for number in pages.first_record..pages.first_record + pages.count {
                    let blob = match kind {
                        RecordKind::Rows => records.row(number)?.1,
                        RecordKind::Accounts => records.account(number)?.1,
                    };
                    if let Some(blob) = blob {
                        view.read_blob(blob)?;
                    }
                }
            }
        }
        Ok(())
    }
}

fn check_pages(file: &PageFile, first: u64, count: u64) -> Result<(), HistoryError> {
    let mut buffer = Vec::new();
    for done in (0..count).step_by(PAGES_PER_READ as usize) {
        buffer.resize(PAGES_PER_READ.min(count - done) as usize * PAGE_BYTES, 0);
        file.read_pages(first + done, &mut buffer)?;
    }
    Ok(())
}
