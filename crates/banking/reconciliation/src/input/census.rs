//! Counts the statements, entries and details of a file by their tags, without parsing or storing them.
//!
//! It misses tags that are written in unusual ways. The readers therefore count again.

#[derive(Default)]
pub(super) struct Census {
    /// The last eight bytes, apart from the zeros of UTF-16.
    recent: u64,
    /// An XML element has two tags, so each counts half.
    halves: usize,
    /// Within the text of an MT940 entry, a line may start with `:20:` by chance.
    is_in_entries: bool,
    /// Older German systems separate the lines of MT940 with two at signs.
    pub(super) has_at_signs: bool,
}

impl Census {
    pub(super) fn items(&self) -> usize {
        self.halves / 2
    }

    pub(super) fn add_mt940(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            match self.advance(byte) {
                [.., b'\n' | b'\r', b':', b'6', b'1', b':'] => {
                    self.halves += 2;
                    self.is_in_entries = true;
                }
                [.., b'\n' | b'\r', b':', b'6', b'2'] => self.is_in_entries = false,
                [.., 0 | b'\n' | b'\r', b':', b'2', b'0', b':'] if !self.is_in_entries => self.halves += 2,
                [.., b'@', b'@', b':', b'2', b'5', b':'] => self.has_at_signs = true,
                _ => {}
            }
        }
    }

    pub(super) fn add_xml(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            let [before @ .., end @ (b'>' | b'/')] = self.advance(byte) else {
                continue;
            };
            let names: [&[u8]; 4] = [b"Ntry", b"TxDtls", b"Stmt", b"Ntfctn"];
            if let Some([.., b'<' | b'/' | b':']) = names.iter().find_map(|name| before.strip_suffix(*name)) {
                self.halves += if end == b'/' { 2 } else { 1 };
            }
        }
    }

    /// Returns the last eight bytes, or zeros for a byte that is skipped.
    fn advance(&mut self, byte: u8) -> [u8; 8] {
        if byte == 0 {
            return [0; 8];
        }
        self.recent = (self.recent << 8) | u64::from(byte);
        self.recent.to_be_bytes()
    }
}
