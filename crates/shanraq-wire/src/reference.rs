//! Carries a payment's reference in the `metadata_json` of a gRPC request, as a first line `reference=TEXT`.
//!
//! It means the same as `details.reference`, which a node before 0.6.0 would drop without an error.

const PREFIX: &str = "reference=";

/// The parts of a request's `metadata_json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parts<'a> {
    /// The reference, which has not been validated.
    pub reference: Option<&'a str>,
    /// The metadata, or empty for none.
    pub json: &'a str,
}

/// Puts a reference before metadata, which may be empty. `None` if the reference has a line break.
#[must_use]
pub fn join(reference: &str, json: &str) -> Option<String> {
    (!reference.contains('\n')).then(|| [PREFIX, reference, "\n", json].concat())
}

/// The inverse of [`join`]. Any other text is all metadata.
#[must_use]
pub fn split(text: &str) -> Parts<'_> {
    let Some(rest) = text.strip_prefix(PREFIX) else {
        return Parts {
            reference: None,
            json: text,
        };
    };
    let (reference, json) = rest.split_once('\n').unwrap_or((rest, ""));
    Parts {
        reference: Some(reference),
        json,
    }
}
