//! Forms that carry a file.

use crate::params::{FIELDS_MAX, Params};
use crate::problem::Problem;
use crate::visitor::{Visitor, json_body};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use data_encoding::BASE64;
use maud::{Html, html};
use multer::{Constraints, Multipart, SizeLimit};
use serde_json::{Value, json};

/// The API's limit of 8 MiB in Base64, and the other fields.
const FORM_BYTES_MAX: u64 = 12 << 20;

/// A submitted form with its field `file`.
#[derive(Default)]
pub(crate) struct Upload {
    pub(crate) file: Vec<u8>,
    pub(crate) file_name: String,
    pub(crate) fields: Params,
}

impl Upload {
    pub(crate) async fn read(request: Request) -> Result<Self, Problem> {
        Self::parse(request).await.map_err(|error| {
            let (status, code) = match error {
                multer::Error::StreamSizeExceeded { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "API-0004"),
                _ => (StatusCode::BAD_REQUEST, "API-0001"),
            };
            let document = json!({ "code": code, "detail": format!("expected a form with a file of at most 8 MiB, and at most {FIELDS_MAX} fields") });
            Problem { status, document }
        })
    }

    /// Reads a form that has a chosen file, or that of a preview in its field `content`.
    pub(crate) async fn read_or_carried(request: Request) -> Result<Self, Problem> {
        let mut form = Self::read(request).await?;
        if let Some(content) = form.fields.given("content") {
            form.file = BASE64
                .decode(content.as_bytes())
                .or(Err(Problem::from_status(StatusCode::BAD_REQUEST)))?;
        }
        Ok(form)
    }

    /// The fields that carry the file from a preview to its confirmation.
    pub(crate) fn carried(&self) -> Html {
        html! {
            (crate::ui::hidden("content", &BASE64.encode(&self.file)))
            (crate::ui::hidden("encoding", self.fields.get("encoding")))
        }
    }

    async fn parse(request: Request) -> multer::Result<Self> {
        let content_type = request
            .headers()
            .get(header::CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let boundary = multer::parse_boundary(content_type.unwrap_or_default())?;
        let limits = Constraints::new().size_limit(SizeLimit::new().whole_stream(FORM_BYTES_MAX));
        let mut fields =
            Multipart::with_constraints(request.into_body().into_data_stream(), boundary, limits);
        let mut upload = Self::default();
        for _ in 0..=FIELDS_MAX {
            let Some(field) = fields.next_field().await? else {
                return Ok(upload);
            };
            match field.name().unwrap_or_default().to_owned() {
                name if name == "file" => {
                    upload.file_name = field.file_name().unwrap_or_default().to_owned();
                    upload.file = field.bytes().await?.into();
                }
                name => upload.fields.push(name, field.text().await?),
            }
        }
        Err(multer::Error::StreamSizeExceeded {
            limit: FIELDS_MAX as u64,
        })
    }

    /// Posts the file to the API.
    pub(crate) async fn send(&self, v: &Visitor, target: &str) -> Result<Value, Problem> {
        let request = Request::post(target)
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .header(header::CONTENT_LENGTH, self.file.len());
        json_body(v.raw(request, self.file.clone()).await?).await
    }
}

/// The choice of a text file's encoding.
pub(crate) fn encoding_field(v: &Visitor) -> Html {
    encoding_field_with(v, &[("", "Unicode")])
}

/// Lists the choices `first`, and then the code pages, each with letters that identify it in any language.
pub(crate) fn encoding_field_with(v: &Visitor, first: &[(&str, &str)]) -> Html {
    let code_pages = [
        ("windows-1250", "Windows-1250 (Ł ř ő)"),
        ("windows-1251", "Windows-1251 (Ж я ї)"),
        ("windows-1252", "Windows-1252 (ä é ñ ø)"),
        ("windows-1253", "Windows-1253 (Ω λ)"),
        ("windows-1254", "Windows-1254 (Ş ğ ı)"),
        ("windows-1257", "Windows-1257 (ā ė ļ)"),
        ("ibm866", "DOS 866 (Ж я)"),
    ];
    let options = first.iter().copied().chain(code_pages);
    let options = options.map(|(value, label)| (value, label.to_owned()));
    html! { (crate::ui::Field::new("encoding", t!(v, "files-encoding"), "").options(options)) }
}

/// Like [`crate::ui::form`], for a form with a file.
pub(crate) fn form(v: &Visitor, action: &str, fields: Html) -> Html {
    html! {
        form method="post" action=(action) enctype="multipart/form-data" {
            fieldset.stack disabled[v.is_stale()] { (fields) }
        }
    }
}
