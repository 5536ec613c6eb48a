//! Reads pain.001 and CSV files into the model. It never calls the ledger.

pub mod accounting_files;
pub(crate) mod csv_reader;
pub(crate) mod pain001;
pub(crate) mod parsed_file;
pub(crate) mod postal_address;
pub(crate) mod reading;
pub(crate) mod verified_file;

pub use csv_reader::read_csv;
pub use pain001::read_pain001;
pub use reading::{open_payments, open_payments_from_bytes};
pub use verified_file::FILE_BYTES_MAX;
