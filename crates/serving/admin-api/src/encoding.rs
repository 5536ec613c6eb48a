//! The query parameter `encoding` of the operations that take a text file.

use api::error::ApiError;
use text_input::NamedEncoding;

pub(crate) fn parse(label: Option<&str>) -> Result<Option<NamedEncoding>, ApiError> {
    let parsed = label.map(str::parse).transpose();
    parsed.map_err(|reason: &str| ApiError::invalid_parameter("encoding", reason))
}
