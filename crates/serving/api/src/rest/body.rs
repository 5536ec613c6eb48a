//! Strict JSON body parsing: numbers are exact, unknown and duplicate fields are rejected, and errors point
//! to the offending value. Performs no I/O.
//!
//! `serde_json` checks a body's syntax once. It is then split object by object, never recursively.

use super::items::Items;
use crate::error::{ApiError, ErrorLocation};
use crate::service::number::{parse_decimal, parse_id};
use std::borrow::Cow;

/// No array or object is stored beyond this many items. The limits of the operations are far lower.
const ITEMS_MAX: usize = 250_000;

/// The location of a value in the body. It is rendered as a JSON pointer only on error.
#[derive(Clone, Copy)]
pub enum Path<'p> {
    Root,
    Key(&'p Path<'p>, &'p str),
    Index(&'p Path<'p>, usize),
}

impl Path<'_> {
    pub fn invalid(&self, detail: impl Into<String>) -> ApiError {
        ApiError::invalid_field(ErrorLocation::Pointer(self.pointer()), detail)
    }

    pub(crate) fn pointer(&self) -> String {
        let mut pointer = String::new();
        self.write_pointer(&mut pointer);
        pointer
    }

    fn write_pointer(&self, pointer: &mut String) {
        match self {
            Self::Root => {}
            Self::Key(parent, key) => {
                parent.write_pointer(pointer);
                pointer.push('/');
                pointer.push_str(&key.replace('~', "~0").replace('/', "~1"));
            }
            Self::Index(parent, index) => {
                parent.write_pointer(pointer);
                pointer.push('/');
                pointer.push_str(&index.to_string());
            }
        }
    }
}

/// A valid JSON value that has not been parsed yet.
#[derive(Clone, Copy)]
pub struct Value<'a>(&'a str);

/// Checks the whole body's syntax.
pub fn parse(body: &[u8]) -> Result<Value<'_>, ApiError> {
    let text = std::str::from_utf8(body).map_err(|error| {
        let valid_prefix = &body[..error.valid_up_to()];
        let line_start = valid_prefix
            .iter()
            .rposition(|&b| b == b'\n')
            .map_or(0, |at| at + 1);
        ApiError::Syntax {
            line: 1 + valid_prefix.iter().filter(|&&b| b == b'\n').count(),
            column: 1 + valid_prefix.len() - line_start,
            detail: "the body is not UTF-8".to_owned(),
        }
    })?;
    wire::metadata::check_syntax(text)
        .map(Value)
        .map_err(|error| ApiError::Syntax {
            line: error.line(),
            column: error.column(),
            detail: without_position(&error),
        })
}

/// Removes the members of an object that are `null`, for the operations in which `null` means absent.
pub(crate) fn without_nulls(body: &[u8]) -> Result<Vec<u8>, ApiError> {
    Ok(object_without_nulls(parse(body)?.entries(&Path::Root)?))
}

/// The JSON object of those members that are not `null`.
pub(crate) fn object_without_nulls(members: Vec<(Cow<'_, str>, Value<'_>)>) -> Vec<u8> {
    let members = members
        .into_iter()
        .filter(|(_, value)| value.text() != "null")
        .map(|(name, value)| format!("{}:{}", serde_json::Value::from(name), value.text()));
    format!("{{{}}}", members.collect::<Vec<_>>().join(",")).into_bytes()
}

/// Strips the position that `serde_json` appends, because the error has separate fields for it.
fn without_position(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.split(" at line ").next().unwrap_or_default().to_owned()
}

impl<'a> Value<'a> {
    pub fn text(self) -> &'a str {
        self.0
    }

    fn first_byte(self) -> u8 {
        self.text().as_bytes().first().copied().unwrap_or(0)
    }

    /// The fields of an object, in the order of `known_fields`. Unknown and duplicate fields are rejected.
    pub fn object<const N: usize>(
        self,
        path: &Path<'_>,
        known_fields: &[&'static str; N],
    ) -> Result<[Option<Value<'a>>; N], ApiError> {
        let mut slots = [None; N];
        self.fill_fields(path, known_fields, &mut slots)?;
        Ok(slots)
    }

    /// Like [`Self::object`], with one slot for each name in `known_fields`.
    #[inline]
    pub(crate) fn fill_fields(
        self,
        path: &Path<'_>,
        known_fields: &[&'static str],
        slots: &mut [Option<Value<'a>>],
    ) -> Result<(), ApiError> {
        for member in self.members(path)? {
            let (name, value) = member?;
            let slot = known_fields
                .iter()
                .position(|field| *field == name)
                .ok_or_else(|| Path::Key(path, &name).invalid("is not a known field"))?;
            if slots[slot].replace(value).is_some() {
                return Err(Path::Key(path, &name).invalid("is given twice"));
            }
        }
        Ok(())
    }

    /// The fields of an object with arbitrary keys, in order.
    pub fn entries(self, path: &Path<'_>) -> Result<Vec<(Cow<'a, str>, Value<'a>)>, ApiError> {
        let members = self.members(path)?.take(ITEMS_MAX + 1);
        within_limit(members.collect::<Result<_, _>>()?, path)
    }

    /// The names and values in document order, including duplicates.
    fn members(
        self,
        path: &Path<'_>,
    ) -> Result<impl Iterator<Item = Result<(Cow<'a, str>, Value<'a>), ApiError>>, ApiError> {
        if self.first_byte() != b'{' {
            return Err(path.invalid("must be an object"));
        }
        let mut items = Items::of(self.0).map(Value);
        let pairs = std::iter::from_fn(move || items.next().zip(items.next()));
        Ok(pairs.map(|(name, value)| match name.unescaped() {
            Ok(name) => Ok((name, value)),
            Err(error) => Err(path.invalid(format!("has a malformed name: {}", without_position(&error)))),
        }))
    }

    pub fn boolean(self, path: &Path<'_>) -> Result<bool, ApiError> {
        match self.text() {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(path.invalid("must be true or false")),
        }
    }

    /// The elements of an array.
    pub fn array(self, path: &Path<'_>) -> Result<Vec<Value<'a>>, ApiError> {
        if self.first_byte() != b'[' {
            return Err(path.invalid("must be an array"));
        }
        within_limit(Items::of(self.0).take(ITEMS_MAX + 1).map(Value).collect(), path)
    }

    pub fn string(self, path: &Path<'_>) -> Result<Cow<'a, str>, ApiError> {
        if self.first_byte() != b'"' {
            return Err(path.invalid("must be a string"));
        }
        self.unescaped()
            .map_err(|_| path.invalid("must be a string of Unicode characters"))
    }

    /// The text of a value that is a string.
    fn unescaped(self) -> serde_json::Result<Cow<'a, str>> {
        let unquoted = &self.0[1..self.0.len() - 1];
        match unquoted.bytes().any(|it| it == b'\\') {
            true => serde_json::from_str(self.0).map(Cow::Owned),
            false => Ok(Cow::Borrowed(unquoted)),
        }
    }

    /// A number of at most `max`, given as a decimal string or as an integer of any width. Clients with big
    /// integers send those exactly, but others would round them, so the OpenAPI specification only declares
    /// strings.
    pub(crate) fn big_integer(self, path: &Path<'_>, max: u128) -> Result<u128, ApiError> {
        self.parse_with(path, |text| parse_number(text, max))
    }

    /// An id: a decimal string, an integer or a UUID.
    pub fn id(self, path: &Path<'_>) -> Result<u128, ApiError> {
        self.parse_with(path, parse_id)
    }

    /// An amount in minor units.
    pub fn amount(self, path: &Path<'_>) -> Result<u128, ApiError> {
        self.parse_with(path, parse_amount)
    }

    /// Nanoseconds as a decimal string or an integer.
    pub fn nanoseconds(self, path: &Path<'_>) -> Result<u64, ApiError> {
        let nanoseconds = self.big_integer(path, u64::MAX.into())?;
        Ok(u64::try_from(nanoseconds).expect("the value is at most u64::MAX"))
    }

    fn parse_with(
        self,
        path: &Path<'_>,
        parser: impl FnOnce(&str) -> Result<u128, String>,
    ) -> Result<u128, ApiError> {
        parser(&self.number_text(path)?).map_err(|detail| path.invalid(detail))
    }

    /// The text of a string or of a number.
    fn number_text(self, path: &Path<'_>) -> Result<Cow<'a, str>, ApiError> {
        match self.first_byte() {
            b'"' => self.string(path).map_err(|_| path.invalid(EXPECTED_NUMBER)),
            b'-' | b'0'..=b'9' => Ok(Cow::Borrowed(self.text())),
            _ => Err(path.invalid(EXPECTED_NUMBER)),
        }
    }

    /// An integer of at most `max`. Strings are rejected.
    pub fn small_integer(self, path: &Path<'_>, max: u32) -> Result<u32, ApiError> {
        let error_detail = "must be a non-negative integer";
        if !self.first_byte().is_ascii_digit() {
            return Err(path.invalid(error_detail));
        }
        let number = parse_decimal(self.text(), u128::from(max))
            .map_err(|detail| path.invalid(detail.unwrap_or_else(|| error_detail.to_owned())))?;
        Ok(u32::try_from(number).expect("the number is at most `max`, a u32"))
    }

    /// Parses an array of distinct flag names from `names` into a bit mask.
    pub fn flags(
        self,
        path: &Path<'_>,
        names: impl Iterator<Item = (&'static str, u16)> + Clone,
    ) -> Result<u16, ApiError> {
        let mut bits = 0;
        for (index, value) in self.array(path)?.into_iter().enumerate() {
            let element_path = Path::Index(path, index);
            let name = value.string(&element_path)?;
            let (_, flag) = names.clone().find(|(known, _)| *known == name).ok_or_else(|| {
                let names: Vec<&str> = names.clone().map(|(name, _)| name).collect();
                element_path.invalid(format!(
                    "is not a known flag; the valid flags are {}",
                    names.join(", ")
                ))
            })?;
            if bits & flag != 0 {
                return Err(element_path.invalid("is given twice"));
            }
            bits |= flag;
        }
        Ok(bits)
    }

    /// Metadata in its stored form.
    pub fn metadata(self, path: &Path<'_>) -> Result<String, ApiError> {
        wire::metadata::compact_valid(self.text()).map_err(|detail| path.invalid(detail))
    }
}

const EXPECTED_NUMBER: &str = "must be a non-negative integer, or a string of one";

fn parse_number(text: &str, max: u128) -> Result<u128, String> {
    parse_decimal(text, max).map_err(|detail| detail.unwrap_or_else(|| EXPECTED_NUMBER.to_owned()))
}

fn parse_amount(text: &str) -> Result<u128, String> {
    const EXPECTED: &str = "must be a non-negative integer of minor units, or a string of one";
    parse_decimal(text, u128::MAX).map_err(|detail| {
        let is_fraction = text.contains('.') && text.bytes().all(|b| b.is_ascii_digit() || b == b'.');
        match (detail, is_fraction) {
            (Some(detail), _) => detail,
            (None, true) => format!("{EXPECTED}: write 1250 for 12.50 if the ledger has two decimals"),
            (None, false) => EXPECTED.to_owned(),
        }
    })
}

fn within_limit<T>(items: Vec<T>, path: &Path<'_>) -> Result<Vec<T>, ApiError> {
    match items.len() <= ITEMS_MAX {
        true => Ok(items),
        false => Err(path.invalid(format!("has too many items: more than {ITEMS_MAX}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_u128(json: &str) -> Result<u128, ApiError> {
        parse(json.as_bytes())
            .unwrap()
            .big_integer(&Path::Root, u128::MAX)
    }

    #[test]
    fn numbers_are_exact_up_to_128_bits_as_integers_and_as_strings() {
        let max = u128::MAX;
        assert_eq!(parse_u128(&max.to_string()), Ok(max));
        assert_eq!(parse_u128(&format!("\"{max}\"")), Ok(max));
        assert_eq!(parse_u128("18446744073709551616"), Ok(1 << 64));
        assert_eq!(parse_u128("\"\\u0031\""), Ok(1));
        assert_eq!(parse_u128("0"), Ok(0));
    }

    #[test]
    fn an_id_may_be_a_uuid_and_an_amount_may_not() {
        let uuid = parse(br#""01938C5E-7b1a-7def-8123-456789abcdef""#).unwrap();
        assert_eq!(
            uuid.id(&Path::Root),
            Ok(0x0193_8c5e_7b1a_7def_8123_4567_89ab_cdef)
        );
        assert!(uuid.amount(&Path::Root).is_err());
        let without_hyphens = parse(br#""01938c5e7b1a7def8123456789abcdef""#).unwrap();
        let error = without_hyphens.id(&Path::Root).unwrap_err().to_string();
        assert!(error.contains("a UUID with its hyphens"), "{error}");
    }

    #[test]
    fn a_fractional_amount_error_explains_minor_units() {
        for json in ["12.50", "\"12.50\""] {
            let value = parse(json.as_bytes()).unwrap();
            let error = value.amount(&Path::Root).unwrap_err().to_string();
            assert!(error.contains("1250 for 12.50"), "{error}");
        }
    }

    #[test]
    fn non_canonical_decimals_are_rejected() {
        for json in [
            "-1", "1.0", "1e3", "null", "true", "[]", "\"\"", "\"01\"", "\"+1\"", "\" 1\"", "\"1.5\"",
            "\"-0\"",
        ] {
            let error = parse_u128(json).unwrap_err();
            assert!(
                error.to_string().contains("must be a non-negative integer"),
                "{json}: {error}"
            );
        }
        assert!(
            parse_u128("\"340282366920938463463374607431768211456\"")
                .unwrap_err()
                .to_string()
                .contains("at most")
        );
    }

    #[test]
    fn syntax_errors_name_line_and_column() {
        let error = parse(b"{\"a\": 1,\n  x}").err().unwrap();
        let ApiError::Syntax { line, column, detail } = error else {
            panic!("{error}")
        };
        assert_eq!((line, column), (2, 3));
        assert_eq!(detail, "key must be a string");
        let error = parse(b"{\n\"\xff\": 1}").err().unwrap();
        assert!(
            matches!(
                error,
                ApiError::Syntax {
                    line: 2,
                    column: 2,
                    ..
                }
            ),
            "{error}"
        );
    }

    #[test]
    fn pointers_escape_names() {
        let value = parse(br#"{"a/b~c": 1}"#).unwrap();
        let error = value.object(&Path::Root, &["x"]).err().unwrap();
        assert_eq!(error.to_string(), "/a~1b~0c: is not a known field");
    }

    #[test]
    fn duplicate_fields_are_rejected() {
        let value = parse(br#"{"x": 1, "\u0078": 2}"#).unwrap();
        let error = value.object(&Path::Root, &["x"]).err().unwrap();
        assert_eq!(error.to_string(), "/x: is given twice");
    }

    #[test]
    fn deep_nesting_is_rejected_without_a_stack_overflow() {
        let unclosed_arrays = "[".repeat(1 << 20);
        assert!(matches!(
            parse(unclosed_arrays.as_bytes()),
            Err(ApiError::Syntax { .. })
        ));
        let closed_arrays = format!("{}{}", "[".repeat(1 << 18), "]".repeat(1 << 18));
        let error = parse(closed_arrays.as_bytes())
            .unwrap()
            .object(&Path::Root, &["x"])
            .err()
            .unwrap();
        assert_eq!(error.to_string(), "the body: must be an object");
    }
}
