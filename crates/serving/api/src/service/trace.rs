//! Trace ids that identify a request in the logs of every node that it reaches. Implements `traceparent` (W3C
//! Trace Context).

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use data_encoding::HEXLOWER;
pub use runtime::request_context::{RequestLogContext, TraceId};

const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
/// Vendor-specific trace data. It is meaningless without `traceparent`.
const TRACESTATE: HeaderName = HeaderName::from_static("tracestate");
const TRACERESPONSE: HeaderName = HeaderName::from_static("traceresponse");

fn random_trace_id() -> TraceId {
    TraceId(rand::random::<u128>().max(1))
}

/// Ensures that a forwarded request carries this id. A valid `traceparent` from the client is left
/// unchanged.
pub(crate) fn propagate(trace: TraceId, headers: &mut HeaderMap) {
    if TraceContext::parse_headers(headers).is_none() {
        let parent_span_id = (trace.0 as u64).max(1);
        headers.insert(TRACEPARENT, header_value(trace, parent_span_id, false));
        headers.remove(&TRACESTATE);
    }
}

fn header_value(trace: TraceId, span_id: u64, is_sampled: bool) -> HeaderValue {
    let mut text = *b"00-00000000000000000000000000000000-0000000000000000-00";
    HEXLOWER.encode_mut(&trace.0.to_be_bytes(), &mut text[3..35]);
    HEXLOWER.encode_mut(&span_id.to_be_bytes(), &mut text[36..52]);
    text[54] += u8::from(is_sampled);
    HeaderValue::from_bytes(&text).expect("the value is printable ASCII")
}

/// A request's trace context, either supplied by the caller or generated here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TraceContext {
    pub trace: TraceId,
    /// The caller's span id, if it sent one.
    pub parent_span_id: Option<u64>,
    /// Whether the caller samples this trace.
    pub is_sampled: bool,
    /// The caller's `tracestate`.
    pub tracestate: Option<HeaderValue>,
}

impl TraceContext {
    pub fn from_headers(headers: &HeaderMap) -> Self {
        Self::parse_headers(headers).unwrap_or_else(Self::generate)
    }

    /// The context of one request in a stream, taken from its message fields.
    pub(crate) fn from_fields(traceparent: &str, tracestate: &str) -> Self {
        match Self::parse(traceparent) {
            Some(parsed) => Self {
                tracestate: HeaderValue::from_str(tracestate)
                    .ok()
                    .filter(|state| !state.is_empty()),
                ..parsed
            },
            None => Self::generate(),
        }
    }

    fn generate() -> Self {
        Self {
            trace: random_trace_id(),
            parent_span_id: None,
            is_sampled: false,
            tracestate: None,
        }
    }

    /// The context in the request's headers, if it is well formed.
    fn parse_headers(headers: &HeaderMap) -> Option<Self> {
        let mut values = headers.get_all(&TRACEPARENT).iter();
        let (Some(value), None) = (values.next(), values.next()) else {
            return None;
        };
        let parsed = Self::parse(value.to_str().ok()?)?;
        Some(Self {
            tracestate: headers.get(&TRACESTATE).cloned(),
            ..parsed
        })
    }

    /// Parses `version-trace-parent-flags`. Later versions may append fields.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let mut next_hex_field = |digits: usize| {
            let part = parts.next().filter(|part| part.len() == digits)?;
            let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            part.bytes()
                .all(is_digit)
                .then(|| u128::from_str_radix(part, 16).ok())?
        };
        let (version, trace, parent) = (next_hex_field(2)?, next_hex_field(32)?, next_hex_field(16)?);
        let flags = next_hex_field(2)?;
        let has_valid_field_count = version > 0 || parts.next().is_none();
        (version != 0xff && trace != 0 && parent != 0 && has_valid_field_count).then_some(Self {
            trace: TraceId(trace),
            parent_span_id: Some(parent as u64),
            is_sampled: flags & 1 == 1,
            tracestate: None,
        })
    }

    /// Returns the trace id to the client in the `traceresponse` header (a W3C draft).
    pub(crate) fn write_response_header(&self, span_id: u64, is_sampled: bool, headers: &mut HeaderMap) {
        headers.insert(TRACERESPONSE, header_value(self.trace, span_id, is_sampled));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<TraceId> {
        TraceContext::parse(text).map(|given| given.trace)
    }

    const VALID_TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn only_a_well_formed_traceparent_is_accepted() {
        let trace = Some(TraceId(0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c));
        assert_eq!(parse(VALID_TRACEPARENT), trace);
        let later_version = VALID_TRACEPARENT.replacen("00", "01", 1);
        assert_eq!(parse(&later_version), trace);
        assert_eq!(parse(&format!("{later_version}-what-comes")), trace);
        for malformed in [
            "",
            "00",
            &VALID_TRACEPARENT[..54],
            &VALID_TRACEPARENT.to_uppercase(),
            &VALID_TRACEPARENT.replacen("00", "ff", 1),
            &VALID_TRACEPARENT.replace('b', "+"),
            &format!("{VALID_TRACEPARENT}-more"),
            "00-00000000000000000000000000000000-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
        ] {
            assert_eq!(parse(malformed), None, "{malformed}");
        }
        let duplicated = HeaderMap::from_iter([(TRACEPARENT, HeaderValue::from_static(VALID_TRACEPARENT))]);
        let mut duplicated = duplicated;
        duplicated.append(TRACEPARENT, HeaderValue::from_static(VALID_TRACEPARENT));
        assert_eq!(TraceContext::parse_headers(&duplicated), None);
    }

    #[test]
    fn a_valid_client_context_is_propagated_and_an_invalid_one_is_replaced() {
        let mut headers = HeaderMap::from_iter([
            (TRACEPARENT, HeaderValue::from_static(VALID_TRACEPARENT)),
            (TRACESTATE, HeaderValue::from_static("bank=1")),
        ]);
        let original = headers.clone();
        propagate(TraceContext::parse_headers(&headers).unwrap().trace, &mut headers);
        assert_eq!(headers, original);
        headers.insert(TRACEPARENT, HeaderValue::from_static("nonsense"));
        let generated = random_trace_id();
        propagate(generated, &mut headers);
        assert_eq!(TraceContext::from_headers(&headers).trace, generated);
        assert!(!headers.contains_key(TRACESTATE));
    }
}
