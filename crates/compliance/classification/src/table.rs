//! The classification table: one row for each field, compiled in from `fields.csv`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

const HEADER: [&str; 4] = ["interface", "field", "class", "note"];

/// Where a field is exposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Interface {
    /// The REST API.
    Rest,
    /// The gRPC APIs for clients and between members.
    Grpc,
    /// The PostgreSQL journal and the SQL projection.
    Sql,
    /// The Parquet export.
    Parquet,
}

impl Interface {
    /// Every interface.
    pub const ALL: [Self; 4] = [Self::Rest, Self::Grpc, Self::Sql, Self::Parquet];

    /// The name in the table.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Rest => "rest",
            Self::Grpc => "grpc",
            Self::Sql => "sql",
            Self::Parquet => "parquet",
        }
    }
}

/// The kind of data in a field. A field that can hold several kinds has the first of them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Text that can name a customer, and that erasure makes unreadable.
    CustomerText,
    /// Credentials and one-time tokens.
    Secret,
    /// Text that can name a person, and that erasure does not reach.
    RetainedText,
    /// Ids, amounts and times of a customer's accounts and transfers.
    Pseudonymous,
    /// Data about users of the ledger.
    Staff,
    /// Data about no person.
    Operational,
    /// A field that holds only other fields.
    Nested,
}

impl Class {
    /// Every class.
    pub const ALL: [Self; 7] = [
        Self::CustomerText,
        Self::Secret,
        Self::RetainedText,
        Self::Pseudonymous,
        Self::Staff,
        Self::Operational,
        Self::Nested,
    ];

    /// The name in the table.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::CustomerText => "customer_text",
            Self::Secret => "secret",
            Self::RetainedText => "retained_text",
            Self::Pseudonymous => "pseudonymous",
            Self::Staff => "staff",
            Self::Operational => "operational",
            Self::Nested => "nested",
        }
    }

    /// What the class covers, for reports.
    #[must_use]
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Secret => "Passwords, keys, one-time codes and login challenges.",
            Self::CustomerText => {
                "Text that can name a customer: metadata, account names and aliases, case evidence and notes, \
                 and files that contain them."
            }
            Self::RetainedText => {
                "Other text that can name a person: reasons that staff type, bank statement text and sanctions \
                 lists."
            }
            Self::Pseudonymous => {
                "Customer data without a name: ids, user data, amounts, balances, codes, times and outcomes."
            }
            Self::Staff => "Data about users and service accounts: names, roles, addresses and activity.",
            Self::Operational => "Data about no person: settings, cluster state, counts and ledger totals.",
            Self::Nested => "An object or a list that holds only other fields, which have their own rows.",
        }
    }

    /// What the erasure of a customer does to the class, for reports.
    #[must_use]
    pub fn on_erasure(self) -> &'static str {
        match self {
            Self::CustomerText => "Becomes unreadable.",
            Self::RetainedText | Self::Pseudonymous | Self::Staff => "Kept.",
            Self::Secret | Self::Operational => "Not affected.",
            Self::Nested => "Depends on each field.",
        }
    }
}

/// One field and its class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Where the field is exposed.
    pub interface: Interface,
    /// The field's name, in the forms that `docs/reference/data-classification.md` lists.
    pub field: String,
    /// The kind of data in the field.
    pub class: Class,
    /// Why the field has this class. Empty if that is obvious.
    pub note: String,
}

/// A malformed table.
#[derive(Debug, thiserror::Error)]
#[error("line {line} of the classification table: {reason}")]
pub struct TableError {
    /// The line, from 1.
    pub line: u64,
    /// What is wrong with it.
    pub reason: String,
}

/// The classes of all fields.
#[derive(Debug)]
pub struct Table {
    rows: BTreeMap<(Interface, String), Row>,
}

/// The table of this version of Shanraq.
#[must_use]
pub fn table() -> &'static Table {
    static TABLE: LazyLock<Table> = LazyLock::new(|| {
        Table::parse(include_str!("../fields.csv")).unwrap_or_else(|error| panic!("{error}"))
    });
    &TABLE
}

impl Table {
    /// Parses a table in the format of `fields.csv`.
    ///
    /// # Errors
    /// [`TableError`] for invalid CSV, a wrong header, an unknown interface or class, or a repeated field.
    pub fn parse(text: &str) -> Result<Self, TableError> {
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        if !reader.headers().is_ok_and(|header| header == HEADER.as_slice()) {
            let reason = format!("the header must be `{}`", HEADER.join(","));
            return Err(TableError { line: 1, reason });
        }
        let line_of = |position: Option<&csv::Position>| position.map_or(0, csv::Position::line);
        let mut rows = BTreeMap::new();
        for record in reader.records() {
            let record = record.map_err(|error| TableError {
                line: line_of(error.position()),
                reason: error.to_string(),
            })?;
            let line = line_of(record.position());
            let row = parse_row(&record).map_err(|reason| TableError { line, reason })?;
            if let Some(earlier) = rows.insert((row.interface, row.field.clone()), row) {
                let reason = format!("{} already has a row", earlier.field);
                return Err(TableError { line, reason });
            }
        }
        Ok(Self { rows })
    }

    /// All rows, ordered by interface and field.
    pub fn rows(&self) -> impl Iterator<Item = &Row> {
        self.rows.values()
    }

    /// The class of a field, if it has a row.
    #[must_use]
    pub fn class_of(&self, interface: Interface, field: &str) -> Option<Class> {
        self.rows.get(&(interface, field.to_owned())).map(|row| row.class)
    }

    /// The number of fields in each class, in the order of [`Class::ALL`].
    #[must_use]
    pub fn counts(&self) -> [(Class, usize); Class::ALL.len()] {
        Class::ALL.map(|class| (class, self.rows().filter(|row| row.class == class).count()))
    }
}

fn parse_row(record: &csv::StringRecord) -> Result<Row, String> {
    Ok(Row {
        interface: parse_name(&record[0], &Interface::ALL, Interface::name)?,
        field: record[1].to_owned(),
        class: parse_name(&record[2], &Class::ALL, Class::name)?,
        note: record[3].to_owned(),
    })
}

fn parse_name<T: Copy>(text: &str, values: &[T], name: fn(T) -> &'static str) -> Result<T, String> {
    let found = values.iter().copied().find(|value| name(*value) == text);
    found.ok_or_else(|| {
        let names: Vec<&str> = values.iter().copied().map(name).collect();
        format!("`{text}` must be one of {}", names.join(", "))
    })
}
