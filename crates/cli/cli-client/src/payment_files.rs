//! Payment files that a node imports itself: the stored mapping, plans, uploads and receipts.

use crate::admin_client::{AdminClient, encode_path_segment};
use crate::grpc::RemoteArgs;
use crate::response::Response;
use anyhow::{Context, Result, ensure};
use api_types::payment_files::{
    PaymentFileOutcome, PaymentMapping, ReceiptList, ReceiptPage, SetPaymentMapping,
};
use payments::{Mapping, UPLOAD_BYTES_MAX};
use std::io::Read as _;
use std::path::Path;

const MAPPING_PATH: &str = "/v1/payment-mapping";
const FILES_PATH: &str = "/v1/payment-files";

/// A client for one node's payment files.
pub struct PaymentFilesClient {
    client: AdminClient,
}

/// How the node imports a file.
pub struct UploadOptions<'a> {
    /// `refuse`, `wait`, `schedule` or `book`.
    pub later: &'a str,
    /// The suspected duplicates to pay, as `NUMBERS@CODE`.
    pub confirm: Option<&'a str>,
    /// The name of the file's encoding.
    pub encoding: Option<&'a str>,
    /// Whether the response includes the pain.002 report.
    pub with_status_report: bool,
}

impl PaymentFilesClient {
    /// See [`AdminClient::with_review`].
    #[must_use]
    pub fn with_review(self, is_wanted: bool) -> Self {
        Self {
            client: self.client.with_review(is_wanted),
        }
    }

    /// Creates an authenticated client. Does not connect yet.
    pub fn new(remote: &RemoteArgs) -> Result<Self> {
        AdminClient::new(remote).map(|client| Self { client })
    }

    /// The stored mapping.
    pub fn mapping(&self) -> Result<Response<PaymentMapping>> {
        self.client.get_as(MAPPING_PATH)
    }

    /// Replaces the stored mapping with a file.
    pub fn set_mapping(&self, path: &Path) -> Result<Response<PaymentMapping>> {
        let text =
            toml_file::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        // The node validates it too, but cannot name the file in its error.
        Mapping::parse(&text, &path.display().to_string())?;
        self.client
            .put_as(MAPPING_PATH, &SetPaymentMapping { mapping: text })
    }

    /// What an upload of the file would do.
    pub fn plan(&self, path: &Path, options: &UploadOptions<'_>) -> Result<Response<PaymentFileOutcome>> {
        let target = format!("{FILES_PATH}/plan?{}", options.to_query());
        Response::decode(self.client.post_file(&target, &read_file(path)?)?)
    }

    /// Imports the file.
    pub fn upload(&self, path: &Path, options: &UploadOptions<'_>) -> Result<Response<PaymentFileOutcome>> {
        let target = format!(
            "{FILES_PATH}?{}&status_report={}",
            options.to_query(),
            options.with_status_report
        );
        self.client.post_file_as(&target, &read_file(path)?)
    }

    /// The latest receipts, newest first.
    pub fn receipts(&self, limit: u32) -> Result<Response<ReceiptList>> {
        self.client.get_as(&format!("{FILES_PATH}?limit={limit}"))
    }

    /// A receipt with all of its payments.
    pub fn receipt(&self, id: u128) -> Result<Response<ReceiptPage>> {
        self.client.get_all(&format!("{FILES_PATH}/{id}?limit=1000"))
    }
}

impl UploadOptions<'_> {
    fn to_query(&self) -> String {
        let confirm = encode_path_segment(self.confirm.unwrap_or_default());
        let encoding = self.encoding.map(|name| format!("&encoding={name}"));
        format!(
            "later={}&confirm={confirm}{}",
            self.later,
            encoding.unwrap_or_default()
        )
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(UPLOAD_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        bytes.len() <= UPLOAD_BYTES_MAX,
        "{} is larger than the {UPLOAD_BYTES_MAX} bytes that a node accepts; use `shanraq payment-file import`",
        path.display()
    );
    Ok(bytes)
}
