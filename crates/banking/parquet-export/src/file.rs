//! Encodes records as a Parquet file, and compares a file with records. This module is pure.

use crate::columns::{Record, Table, numbers};
use bytes::Bytes;
use parquet::basic::{Compression, Type as PhysicalType, ZstdLevel};
use parquet::column::reader::get_typed_column_reader;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, FixedLenByteArrayType, Int32Type, Int64Type,
};
use parquet::errors::Result;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::reader::{FileReader, RowGroupReader, SerializedFileReader};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::{ColumnDescriptor, SchemaDescriptor};
use std::sync::Arc;

const ROWS_PER_GROUP: usize = 65_536;
/// The key in a file's footer under which it describes itself.
const FOOTER_KEY: &str = "shanraq";
/// The width of the decimals that do not fit 64 bits.
const DECIMAL_BYTES: usize = 9;

fn schema_of(table: Table, has_days: bool) -> SchemaDescriptor {
    let message = parse_message_type(&table.schema(has_days)).expect("the schema is valid");
    SchemaDescriptor::new(Arc::new(message))
}

/// One column of a row group, as Parquet stores it.
struct Column {
    /// Without the nulls.
    values: Values,
    /// 0 for each null, and otherwise 1. Empty for a required column.
    levels: Vec<i16>,
}

enum Values {
    Boolean(Vec<bool>),
    Int32(Vec<i32>),
    Int64(Vec<i64>),
    Text(Vec<ByteArray>),
    Decimal(Vec<<FixedLenByteArrayType as DataType>::T>),
}

impl Column {
    fn new(descriptor: &ColumnDescriptor, records: &[Record]) -> Self {
        if descriptor.name() == "kind" {
            let kinds = records
                .iter()
                .map(|it| Bytes::from_static(it.kind.as_bytes()).into());
            return Self {
                values: Values::Text(kinds.collect()),
                levels: Vec::new(),
            };
        }
        let numbers = numbers(descriptor.name(), records);
        let present = numbers.iter().flatten().copied();
        let values = match descriptor.physical_type() {
            PhysicalType::BOOLEAN => Values::Boolean(present.map(|it| it != 0).collect()),
            PhysicalType::INT32 => Values::Int32(present.map(narrow).collect()),
            PhysicalType::INT64 => Values::Int64(present.map(narrow).collect()),
            PhysicalType::BYTE_ARRAY => Values::Text(present.map(digits).collect()),
            _ => Values::Decimal(present.map(|it| big_endian(it).into()).collect()),
        };
        let levels = match descriptor.max_def_level() {
            0 => Vec::new(),
            _ => numbers.iter().map(|it| it.is_some().into()).collect(),
        };
        Self { values, levels }
    }

    fn write(&self, writer: &mut SerializedColumnWriter<'_>) -> Result<usize> {
        let levels = Some(&self.levels[..]).filter(|it| !it.is_empty());
        match &self.values {
            Values::Boolean(it) => writer.typed::<BoolType>().write_batch(it, levels, None),
            Values::Int32(it) => writer.typed::<Int32Type>().write_batch(it, levels, None),
            Values::Int64(it) => writer.typed::<Int64Type>().write_batch(it, levels, None),
            Values::Text(it) => writer.typed::<ByteArrayType>().write_batch(it, levels, None),
            Values::Decimal(it) => writer
                .typed::<FixedLenByteArrayType>()
                .write_batch(it, levels, None),
        }
    }

    fn is_stored_in(&self, group: &dyn RowGroupReader, index: usize) -> Result<bool> {
        match &self.values {
            Values::Boolean(it) => self.compare::<BoolType>(it, group, index),
            Values::Int32(it) => self.compare::<Int32Type>(it, group, index),
            Values::Int64(it) => self.compare::<Int64Type>(it, group, index),
            Values::Text(it) => self.compare::<ByteArrayType>(it, group, index),
            Values::Decimal(it) => self.compare::<FixedLenByteArrayType>(it, group, index),
        }
    }

    fn compare<T: DataType>(
        &self,
        values: &[T::T],
        group: &dyn RowGroupReader,
        index: usize,
    ) -> Result<bool> {
        let (mut stored, mut levels) = (Vec::new(), Vec::new());
        let mut reader = get_typed_column_reader::<T>(group.get_column_reader(index)?);
        // One more than expected shows a column that is too long.
        let rows = values.len().max(self.levels.len()) + 1;
        reader.read_records(rows, Some(&mut levels), None, &mut stored)?;
        Ok(stored == values && levels == self.levels)
    }
}

fn narrow<T: TryFrom<u128>>(number: u128) -> T {
    T::try_from(number).unwrap_or_else(|_| panic!("{number} does not fit its column"))
}

fn digits(number: u128) -> ByteArray {
    itoa::Buffer::new().format(number).as_bytes().to_vec().into()
}

fn big_endian(number: u128) -> ByteArray {
    assert!(
        number < 1 << (8 * DECIMAL_BYTES - 1),
        "{number} does not fit its column"
    );
    match number {
        0 => Bytes::from_static(&[0; DECIMAL_BYTES]).into(),
        _ => number.to_be_bytes()[size_of::<u128>() - DECIMAL_BYTES..]
            .to_vec()
            .into(),
    }
}

/// Builds one file in memory, which cannot fail.
pub(crate) struct FileBuilder {
    writer: SerializedFileWriter<Vec<u8>>,
    group: Vec<Record>,
    pub rows: u64,
}

impl FileBuilder {
    pub fn new(table: Table, has_days: bool) -> Self {
        let schema = schema_of(table, has_days);
        let mut properties =
            WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
        // A dictionary only costs time where values rarely repeat.
        for column in schema.columns() {
            let is_varied =
                ["timestamp_ns", "id"].contains(&column.name()) || column.name().ends_with("_posted_low");
            properties = properties.set_column_dictionary_enabled(column.path().clone(), !is_varied);
        }
        let writer =
            SerializedFileWriter::new(Vec::new(), schema.root_schema_ptr(), Arc::new(properties.build()));
        Self {
            writer: writer.expect("a file in memory can be written"),
            group: Vec::new(),
            rows: 0,
        }
    }

    pub fn push(&mut self, record: Record) {
        self.group.push(record);
        self.rows += 1;
        if self.group.len() == ROWS_PER_GROUP {
            self.write_group().expect("the records fit the schema");
        }
    }

    fn write_group(&mut self) -> Result<()> {
        let descriptors = self.writer.schema_descr().columns().to_vec();
        let mut group = self.writer.next_row_group()?;
        for descriptor in descriptors {
            let mut writer = group.next_column()?.expect("each column has a writer");
            Column::new(&descriptor, &self.group).write(&mut writer)?;
            writer.close()?;
        }
        self.group.clear();
        group.close().map(drop)
    }

    pub fn finish(mut self, footer: String) -> Vec<u8> {
        if !self.group.is_empty() {
            self.write_group().expect("the records fit the schema");
        }
        let footer = KeyValue::new(FOOTER_KEY.to_owned(), footer);
        self.writer.append_key_value_metadata(footer);
        self.writer.into_inner().expect("a file in memory can be written")
    }
}

/// A file that was read from the store.
pub(crate) struct StoredFile(SerializedFileReader<Bytes>);

impl StoredFile {
    pub fn parse(bytes: Bytes) -> Result<Self> {
        SerializedFileReader::new(bytes).map(Self)
    }

    pub fn footer(&self) -> Option<&str> {
        let pairs = self.0.metadata().file_metadata().key_value_metadata()?;
        pairs.iter().find(|it| it.key == FOOTER_KEY)?.value.as_deref()
    }

    pub fn has_schema_of(&self, table: Table) -> bool {
        let stored = self.0.metadata().file_metadata().schema_descr().columns();
        let is_stored = |has_days: bool| stored == schema_of(table, has_days).columns();
        is_stored(true) || is_stored(false)
    }

    /// The number of rows in each row group.
    pub fn group_sizes(&self) -> impl Iterator<Item = usize> {
        let groups = self.0.metadata().row_groups().iter();
        groups.map(|it| usize::try_from(it.num_rows()).unwrap_or(0))
    }

    /// The first column in which a row group differs from `records`. The file must have a table's schema.
    pub fn differing_column(&self, group: usize, records: &[Record]) -> Result<Option<&str>> {
        let group = self.0.get_row_group(group)?;
        let descriptors = self.0.metadata().file_metadata().schema_descr().columns();
        for (index, descriptor) in descriptors.iter().enumerate() {
            if !Column::new(descriptor, records).is_stored_in(&*group, index)? {
                return Ok(Some(descriptor.name()));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{Account, AccountId, AccountingDay, Row, TimestampNs, TransferId};

    #[test]
    fn a_file_of_several_row_groups_equals_its_records_and_no_others() {
        let account = |id| Account {
            id: AccountId(id),
            user_data_64: u64::MAX * (id % 2) as u64,
            ..Account::default()
        };
        let records = Vec::from_iter((1..ROWS_PER_GROUP as u128 + 3).map(|id| Record::account(&account(id))));
        let mut builder = FileBuilder::new(Table::Accounts, true);
        records.iter().for_each(|it| builder.push(*it));
        let file = StoredFile::parse(builder.finish("text".to_owned()).into()).unwrap();
        assert_eq!(file.footer(), Some("text"));
        assert!(file.has_schema_of(Table::Accounts) && !file.has_schema_of(Table::Transfers));
        assert_eq!(Vec::from_iter(file.group_sizes()), [ROWS_PER_GROUP, 2]);
        let (first, second) = records.split_at(ROWS_PER_GROUP);
        assert_eq!(file.differing_column(0, first).unwrap(), None);
        assert_eq!(file.differing_column(1, second).unwrap(), None);
        assert_eq!(file.differing_column(1, &first[..2]).unwrap(), Some("id"));
    }

    #[test]
    fn only_a_file_under_the_latest_rules_has_the_accounting_day() {
        let record = |day_attribute: Option<AccountingDay>| {
            let row = Row {
                day_attribute,
                ..Row::burnt(TransferId(1), TimestampNs(1), None)
            };
            Record::transfer(&row, |_| true)
        };
        let records = |is_closing| [record(None), record(Some(AccountingDay::new(86_399, is_closing)))];
        for (has_days, difference) in [(true, Some("closing_entry")), (false, None)] {
            let mut builder = FileBuilder::new(Table::Transfers, has_days);
            records(true).into_iter().for_each(|it| builder.push(it));
            let file = StoredFile::parse(builder.finish(String::new()).into()).unwrap();
            assert!(file.has_schema_of(Table::Transfers));
            assert_eq!(file.differing_column(0, &records(true)).unwrap(), None);
            assert_eq!(file.differing_column(0, &records(false)).unwrap(), difference);
        }
    }
}
