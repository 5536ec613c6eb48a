//! The names of a dataset's objects, and its manifest.
//!
//! Each file has one manifest entry with the same number. The entry is derived from the file alone, so any exporter
//! can add a missing one.

use crate::file::StoredFile;
use crate::objects::STAGING;
use crate::{ExportError, Objects, Result, Table};
use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use storage::hex;

pub(crate) const FORMAT: u32 = 1;
const MANIFEST: &str = "_manifest";
/// Holds the name of the ledger that the dataset belongs to.
pub(crate) const LEDGER_OBJECT: &str = "_manifest/ledger";

/// An empty object with which shard 0 lets the shard with this id prefix write.
pub(crate) fn admission_object(shard: u32, prefix: u64) -> String {
    format!("{MANIFEST}/shards/{shard}-{prefix:010x}")
}

/// The admission objects, each with its shard.
pub(crate) fn admissions(objects: &dyn Objects) -> Result<Vec<(u32, String)>> {
    let folder = format!("{MANIFEST}/shards");
    let parse = |name: &String| Some((name.split_once('-')?.0.parse().ok()?, format!("{folder}/{name}")));
    Ok(objects.list(&folder, "")?.iter().filter_map(parse).collect())
}

/// The shards that the dataset's ledger has, whether or not they have a folder.
///
/// # Errors
/// [`ExportError::Store`].
pub fn expected_shards(objects: &dyn Objects) -> Result<BTreeSet<u32>> {
    Ok(admissions(objects)?.into_iter().map(|(shard, _)| shard).collect())
}

/// What a file says about itself, in its footer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extent {
    pub format: u32,
    /// The file has the shard's own records among those with the numbers `first..end`.
    pub first: u64,
    pub end: u64,
    pub rows: u64,
    /// A final block at which all of these records existed. A journal with this block therefore has the same records.
    pub height: u64,
    pub hash: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    #[serde(flatten)]
    pub extent: Extent,
    pub bytes: u64,
    pub sha256: String,
}

impl Entry {
    pub fn new(extent: Extent, file: &[u8]) -> Self {
        Self {
            extent,
            bytes: file.len() as u64,
            sha256: hex(digest(&SHA256, file).as_ref()),
        }
    }
}

/// Reads the JSON of an entry or a footer. A later format is never mistaken for a lost timeline.
fn parse<T: serde::de::DeserializeOwned>(name: &str, json: &[u8]) -> Result<T> {
    let invalid = |error: serde_json::Error| ExportError::invalid(name, error);
    let value: serde_json::Value = serde_json::from_slice(json).map_err(invalid)?;
    if value["format"] != FORMAT {
        let problem = format!("has format {}, and this release knows {FORMAT}", value["format"]);
        return Err(ExportError::invalid(name, problem));
    }
    serde_json::from_value(value).map_err(invalid)
}

/// The shards that have a folder in a dataset.
///
/// # Errors
/// [`ExportError::Store`].
pub fn exported_shards(objects: &dyn Objects) -> Result<BTreeSet<u32>> {
    let mut shards = BTreeSet::new();
    for table in Table::ALL.map(Table::name) {
        for folder in [
            table.to_owned(),
            format!("{MANIFEST}/{table}"),
            format!("{STAGING}/{table}"),
        ] {
            let names = objects.folders(&folder)?;
            shards.extend(names.iter().filter_map(|it| shard_of_folder(it)));
        }
    }
    Ok(shards)
}

/// Requires that the tables' folders hold nothing but one flat folder for each shard. Readers would add anything else to their sums.
///
/// # Errors
/// [`ExportError::Invalid`] for the first other folder or file, or [`ExportError::Store`].
pub fn check_layout(objects: &dyn Objects) -> Result<()> {
    let stray = |folder: &str, name: &str| {
        let problem =
            "does not belong to the export, but readers would include it; move it out of the dataset";
        Err(ExportError::invalid(&format!("{folder}/{name}"), problem))
    };
    for table in Table::ALL.map(Table::name) {
        if let Some(name) = objects.list(table, "")?.iter().find(|it| is_visible(it)) {
            return stray(table, name);
        }
        for name in objects.folders(table)? {
            if shard_of_folder(&name).is_none() {
                return stray(table, &name);
            }
            let folder = format!("{table}/{name}");
            if let Some(nested) = objects.folders(&folder)?.first() {
                return stray(&folder, nested);
            }
        }
    }
    Ok(())
}

/// Whether some reader takes a file of this name for data.
pub(crate) fn is_visible(name: &str) -> bool {
    !name.starts_with(['.', '_']) || name.ends_with(".parquet")
}

fn shard_of_folder(name: &str) -> Option<u32> {
    let shard: u32 = name.strip_prefix("shard=")?.parse().ok()?;
    (name == format!("shard={shard}")).then_some(shard)
}

/// The files of one shard in one table, numbered from 1, and their entries.
#[derive(Clone, Copy)]
pub(crate) struct Series<'a> {
    pub objects: &'a dyn Objects,
    pub table: Table,
    pub shard: u32,
}

/// The numbers of a series' objects, in ascending order.
pub(crate) struct Listing {
    pub entries: Vec<u64>,
    pub files: Vec<u64>,
}

impl Series<'_> {
    pub fn file_folder(self) -> String {
        format!("{}/shard={}", self.table.name(), self.shard)
    }

    fn entry_folder(self) -> String {
        format!("{MANIFEST}/{}", self.file_folder())
    }

    pub fn file_name(self, number: u64) -> String {
        format!("{}/{number:010}.parquet", self.file_folder())
    }

    pub fn entry_name(self, number: u64) -> String {
        format!("{}/{number:010}.json", self.entry_folder())
    }

    /// The objects with a number above `after`. A file is written before its entry, so the entries are listed first.
    pub fn list(self, after: u64) -> Result<Listing> {
        let numbers = |folder: String, extension: &str| -> Result<Vec<u64>> {
            let names = self.objects.list(&folder, &format!("{after:010}{extension}"))?;
            let stems = names.iter().filter_map(|it| it.strip_suffix(extension));
            Ok(stems
                .filter(|it| it.len() == 10)
                .filter_map(|it| it.parse().ok())
                .collect())
        };
        Ok(Listing {
            entries: numbers(self.entry_folder(), ".json")?,
            files: numbers(self.file_folder(), ".parquet")?,
        })
    }

    pub fn entry(self, number: u64) -> Result<Option<Entry>> {
        let name = self.entry_name(number);
        self.objects
            .get(&name)?
            .map(|json| parse(&name, &json))
            .transpose()
    }

    /// The entry that a file's content calls for.
    pub fn describe(self, number: u64, bytes: &Bytes) -> Result<(Entry, StoredFile)> {
        let name = self.file_name(number);
        let file = StoredFile::parse(bytes.clone()).map_err(|error| ExportError::invalid(&name, error))?;
        let extent = parse(&name, file.footer().unwrap_or("{}").as_bytes())?;
        Ok((Entry::new(extent, bytes), file))
    }

    /// Returns whether the manifest now has exactly this entry.
    pub fn add_entry(self, number: u64, entry: &Entry) -> Result<bool> {
        let json = serde_json::to_vec(entry).expect("numbers and strings serialize");
        Ok(self.objects.create(&self.entry_name(number), json)?
            || self.entry(number)?.as_ref() == Some(entry))
    }

    /// Removes the files first, because they are what readers see.
    pub fn remove(self, listing: &Listing) -> Result<()> {
        let files = listing.files.iter().map(|it| self.file_name(*it));
        self.objects.remove(files.collect())?;
        let entries = listing.entries.iter().map(|it| self.entry_name(*it));
        self.objects.remove(entries.collect())
    }

    /// Removes what interrupted writes have left. A write that is still running fails, and is repeated.
    pub fn remove_staged(self) -> Result<()> {
        for folder in [self.file_folder(), self.entry_folder()] {
            let folder = format!("{STAGING}/{folder}");
            let names = self.objects.list(&folder, "")?;
            if !names.is_empty() {
                self.objects
                    .remove(names.iter().map(|it| format!("{folder}/{it}")).collect())?;
            }
        }
        Ok(())
    }
}
