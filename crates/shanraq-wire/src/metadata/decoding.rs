//! Decides whether metadata can be decoded, repairs it if not, and compares it by value.
//!
//! JSON's grammar allows tokens that [`Value`] cannot hold, and released nodes stored them. Each doubtful token is judged by
//! that parser itself. No tree is built for ordinary metadata.

use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// `serde_json` gives a special meaning to an object whose first key starts with this. Sorting can make any key the first.
const RESERVED_KEY_PREFIX: &str = "$serde_json::private::";
/// The deepest nesting that `serde_json` reads.
const PARSER_DEPTH_MAX: usize = 127;
/// A number without an exponent is in range if it has no more characters than this.
const SAFE_NUMBER_BYTES: usize = 300;

/// A token that cannot be decoded.
struct Defect {
    range: Range<usize>,
    problem: &'static str,
    replacement: String,
}

/// Checks that every string, key and number of the text can be decoded. Empty text stands for no metadata, and passes.
///
/// # Errors
/// A description of the first problem.
pub fn check_readable(json: &[u8]) -> Result<(), &'static str> {
    let defects = defects(json).ok_or("must be valid JSON")?;
    defects.first().map_or(Ok(()), |defect| Err(defect.problem))
}

/// Like [`check_readable`], for the result of [`compact`](super::compact). Most text needs no second parse.
#[must_use]
pub fn is_readable_compact(json: &str) -> bool {
    let json = json.as_bytes();
    // This has no branches, so the compiler vectorizes it.
    let pairs = json.iter().zip(json.get(1..).unwrap_or_default());
    let is_doubtful = pairs.fold(json.len() > SAFE_NUMBER_BYTES, |found, (&byte, &next)| {
        found | (byte == b'\\') | (byte == b'$') | (byte.is_ascii_digit() & (next | 0x20 == b'e'))
    });
    !is_doubtful || check_readable(json).is_ok()
}

/// Makes stored metadata readable as a [`Value`]. Text that passes [`check_readable`] is returned unchanged.
///
/// An unpaired surrogate becomes U+FFFD, a number that is out of range becomes a string, and a reserved key gets the prefix
/// U+FFFD. Text that is not JSON becomes the string of an object's member `unreadable`.
#[must_use]
pub fn repaired(json: Vec<u8>) -> Vec<u8> {
    match try_repair(&json) {
        Some(Cow::Borrowed(_)) => {}
        Some(Cow::Owned(text)) => return text,
        None => {
            return format!(r#"{{"unreadable":{}}}"#, quoted(&String::from_utf8_lossy(&json))).into_bytes();
        }
    }
    json
}

/// Like [`repaired`], but returns `None` if the structure of the text cannot be read.
#[must_use]
pub fn try_repair(json: &[u8]) -> Option<Cow<'_, [u8]>> {
    let defects = defects(json)?;
    if defects.is_empty() {
        return Some(Cow::Borrowed(json));
    }
    let (mut text, mut copied) = (Vec::with_capacity(json.len()), 0);
    for defect in defects {
        text.extend_from_slice(&json[copied..defect.range.start]);
        text.extend_from_slice(defect.replacement.as_bytes());
        copied = defect.range.end;
    }
    text.extend_from_slice(&json[copied..]);
    Some(Cow::Owned(text))
}

/// Returns `None` if the text is not JSON, or is nested too deeply.
fn defects(json: &[u8]) -> Option<Vec<Defect>> {
    let text = std::str::from_utf8(json).ok()?;
    if !text.is_empty() {
        super::check_syntax(text).ok()?;
    }
    let (mut found, mut depth, mut end) = (Vec::new(), 0usize, 0usize);
    while let Some(byte) = json.get(end) {
        let start = end;
        end += 1;
        match byte {
            b'{' | b'[' if depth == PARSER_DEPTH_MAX => return None,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b'"' => {
                end = super::string_end(json, end);
                found.extend(string_defect(text, start..end));
            }
            b'-' | b'0'..=b'9' => {
                while matches!(
                    json.get(end),
                    Some(b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-')
                ) {
                    end += 1;
                }
                found.extend(number_defect(text, start..end));
            }
            _ => {}
        }
    }
    Some(found)
}

fn number_defect(text: &str, range: Range<usize>) -> Option<Defect> {
    let token = &text[range.clone()];
    let is_doubtful = token.len() > SAFE_NUMBER_BYTES || token.contains(['e', 'E']);
    (is_doubtful && serde_json::from_str::<Value>(token).is_err()).then(|| Defect {
        range,
        problem: "must not hold a number beyond the range of a 64-bit float; send it as a string",
        replacement: quoted(token),
    })
}

fn string_defect(text: &str, range: Range<usize>) -> Option<Defect> {
    let token = &text[range.clone()];
    if !token.contains('\\') && !token.starts_with("\"$") {
        return None;
    }
    let (mut decoded, mut problem) = match serde_json::from_str::<String>(token) {
        Ok(decoded) => (decoded, None),
        Err(_) => (
            decode_lossily(&token[1..token.len() - 1]),
            Some(
                "must not hold an unpaired surrogate, such as half of an emoji; shorten text between characters",
            ),
        ),
    };
    if decoded.starts_with(RESERVED_KEY_PREFIX) && text[range.end..].trim_start().starts_with(':') {
        decoded.insert(0, char::REPLACEMENT_CHARACTER);
        problem = Some("must not have a key that starts with `$serde_json::private::`");
    }
    Some(Defect {
        range,
        problem: problem?,
        replacement: quoted(&decoded),
    })
}

/// Decodes what stands between the quotes of a JSON string.
fn decode_lossily(content: &str) -> String {
    let mut units: Vec<u16> = Vec::with_capacity(content.len());
    let mut rest = content;
    while let Some((plain, escape)) = rest.split_once('\\') {
        units.extend(plain.encode_utf16());
        units.push(match escape.as_bytes()[0] {
            b'u' => u16::from_str_radix(&escape[1..5], 16).unwrap_or(0xfffd),
            b'b' => 0x08,
            b't' => 0x09,
            b'n' => 0x0a,
            b'f' => 0x0c,
            b'r' => 0x0d,
            literal => u16::from(literal),
        });
        let length = if escape.starts_with('u') { 5 } else { 1 };
        rest = &escape[length..];
    }
    units.extend(rest.encode_utf16());
    String::from_utf16_lossy(&units)
}

fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// A form in which two texts are equal exactly if their [`repaired`] values are.
///
/// Escapes, whitespace, the order of members and the spelling of numbers do not matter. Every digit of a number does.
#[must_use]
pub fn normalized(json: &[u8]) -> Vec<u8> {
    let json = repaired(json.to_vec());
    let normal = serde_json::from_slice::<&RawValue>(&json).and_then(normalize);
    normal.map_or(json, String::into_bytes)
}

fn normalize(value: &RawValue) -> serde_json::Result<String> {
    let text = value.get();
    let mut parts: Vec<String> = Vec::new();
    Ok(match text.as_bytes().first() {
        Some(b'{') => {
            for (name, member) in serde_json::from_str::<BTreeMap<String, &RawValue>>(text)? {
                parts.push(format!("{}:{}", quoted(&name), normalize(member)?));
            }
            format!("{{{}}}", parts.join(","))
        }
        Some(b'[') => {
            for item in serde_json::from_str::<Vec<&RawValue>>(text)? {
                parts.push(normalize(item)?);
            }
            format!("[{}]", parts.join(","))
        }
        Some(b'"') => quoted(&serde_json::from_str::<String>(text)?),
        Some(b'-' | b'0'..=b'9') => normalize_number(text),
        _ => text.to_owned(),
    })
}

/// Writes the significant digits and an exponent. A number whose exponent exceeds 64 bits stays as written.
fn normalize_number(number: &str) -> String {
    let (sign, magnitude) = number.split_at(usize::from(number.starts_with('-')));
    let (mantissa, exponent) = magnitude.split_once(['e', 'E']).unwrap_or((magnitude, "0"));
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{integer}{fraction}");
    let digits = digits.trim_end_matches('0');
    match (digits.trim_start_matches('0'), exponent.parse::<i64>()) {
        ("", _) => "0".to_owned(),
        (significant, Ok(exponent)) => {
            let exponent = i128::from(exponent) + integer.len() as i128 - digits.len() as i128;
            format!("{sign}{significant}e{exponent}")
        }
        (_, Err(_)) => number.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_undecodable_tokens_are_refused_and_repaired() {
        let readable =
            r#"{"a":"\ud83c\udf81 \\ud83c é","$b":[1.50,1e308,1e-999,true],"c":"$serde_json::private::"}"#;
        for (json, expected) in [
            ("", ""),
            (readable, readable),
            (r#"{"a":"é\"\ud83c\n","b":1.50}"#, r#"{"a":"é\"?\n","b":1.50}"#),
            (r#"{"\udf81":"\uD83C\ud83c\udf81"}"#, r#"{"?":"?🎁"}"#),
            (r#"{"a":[-1E+999,2]}"#, r#"{"a":["-1E+999",2]}"#),
            (
                r#"{"\u0024serde_json::private::RawValue":1}"#,
                r#"{"?$serde_json::private::RawValue":1}"#,
            ),
            ("{", r#"{"unreadable":"{"}"#),
        ] {
            assert_eq!(
                check_readable(json.as_bytes()).is_ok(),
                json == expected,
                "{json}"
            );
            if let Ok(compact) = crate::metadata::compact(json) {
                assert_eq!(is_readable_compact(&compact), json == expected, "{json}");
            }
            let text = String::from_utf8(repaired(json.into())).unwrap();
            assert_eq!(text, expected.replace('?', "\u{fffd}"));
        }
    }

    #[test]
    fn long_numbers_and_deep_nesting_are_judged_as_the_parser_does() {
        for length in 1..400 {
            for json in [
                "9".repeat(length),
                ["[".repeat(length), "]".repeat(length)].concat(),
            ] {
                let is_readable = serde_json::from_str::<Value>(&json).is_ok();
                assert_eq!(check_readable(json.as_bytes()).is_ok(), is_readable, "{json}");
                serde_json::from_slice::<Value>(&repaired(json.into_bytes())).unwrap();
            }
        }
    }

    #[test]
    fn normalized_forms_are_equal_exactly_for_equal_values() {
        for (a, b, is_equal) in [
            ("[1,1,1,100,0]", "[1.0,1e0,0.010E+2,1e2,-0.0]", true),
            (
                r#"{"ü":"/","a":{"x":1,"y":2}}"#,
                r#"{"a": {"y":2,"x":1},"\u00fc":"\/"}"#,
                true,
            ),
            (r#"["\ud83c",1e999]"#, r#"["\ufffd","1e999"]"#, true),
            ("12345678901234567890123", "12345678901234567890124", false),
            ("1", "10", false),
            ("1", "-1", false),
            ("1", r#""1""#, false),
            ("[1,2]", "[2,1]", false),
        ] {
            assert_eq!(
                normalized(a.as_bytes()) == normalized(b.as_bytes()),
                is_equal,
                "{a} {b}"
            );
        }
    }
}
