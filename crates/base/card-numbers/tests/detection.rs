//! The detector's rules, by example.

use crate::generate::{in_fours, with_check_digits};
use card_numbers::{ParseError, contains, contains_in_json, parse, redact};
use std::borrow::Cow;

const VISA: &str = "4111111111111111";

#[test]
fn card_numbers_are_redacted_and_their_context_is_kept() {
    for (text, expected) in [
        ("Amex 3782 822463 10005.", "Amex #."),
        ("3056 930902 5904", "#"),
        ("41111111 11111111", "#"),
        ("4111  1111 1111\u{2013}1111", "#"),
        ("№ ４１１１１１１１１１１１１１１１ €", "№ # €"),
        ("4111 1111 1111 1111 12/28", "# 12/28"),
        ("4111 1111 1111 1111 2812", "# 2812"),
        ("4111 1111 1111 1111 5555 5555 5555 4444", "# #"),
        ("4111111111111111,5555555555554444", "#,#"),
        ("order 123456 4111 1111 1111 1111", "order 123456 #"),
        ("BE68 5390 0754 7034 4111 1111 1111 1111", "BE68 5390 0754 7034 #"),
        (
            "DE89370400440532013000 4111111111111111",
            "DE89370400440532013000 #",
        ),
        ("DE00 4111 1111 1111 1111 00", "DE00 # 00"),
        ("12.50,4111111111111111", "12.50,#"),
        ("my+card+378282246310005", "my+card+#"),
        (
            "%B4111111111111111^DOE/JANE^2812101000?;4111111111111111=2812101000?",
            "%B#?;#?",
        ),
    ] {
        assert_eq!(redact(text), expected.replace('#', "[card number]"));
    }
}

#[test]
fn a_valid_number_inside_something_else_is_not_a_card() {
    let (iban, reference) = (with_check_digits("AT", VISA), with_check_digits("RF", VISA));
    for text in [
        &iban,
        &iban.to_lowercase(),
        &format!("IBAN{iban}BIC"),
        &in_fours(&iban, " "),
        &in_fours(&iban, "\u{a0}"),
        &reference,
        &in_fours(&reference, " "),
        "abcd4111-1111-1111-1111-abcdefabcdef",
        "abcdefab-4111-1111-1111-1111abcdefab",
        "9f86d081884c7d6a4111111111111111",
        "4111111111111111.25",
        "4111111111111111,25 EUR",
        "0.4111111111111111",
        "1.234,4111111111111111",
        "04111111111111111",
        "41111111111111111228",
        "9876 4111 1111 1111 1111",
        "4111 1111 1111 1111 9876",
        "+4222222222222",
        "4111111111111112",
        "411111******1111",
    ] {
        assert!(!contains(text), "{text}");
        assert!(matches!(redact(text), Cow::Borrowed(_)));
    }
}

#[test]
fn names_strings_and_numbers_of_json_are_scanned_separately() {
    for (json, expected) in [
        (r#"{"4111111111111111":true}"#, true),
        (r#"{"a":[{"b":"\u0034111 1111\u00a01111 1111"}]}"#, true),
        (r#"{"a":"\"","b":"\\","c":"x\n4111111111111111"}"#, true),
        (r#"{"a":4111111111111111}"#, true),
        ("[1,4111111111111111]", true),
        ("[4111111111111111,25]", true),
        ("4111111111111111.0", true),
        ("4.111111111111111E+15", true),
        (r#""4111111111111111"#, true),
        ("4.111111111111111", false),
        ("4.111111111111111e-15", false),
        ("4111111111111111.25", false),
        ("[4111,1111,1111,1111]", false),
        (r#""\u4111111111111111""#, false),
        (r#""\u00304111111111111111""#, false),
        ("", false),
    ] {
        assert_eq!(contains_in_json(json.as_bytes()), expected, "{json}");
    }
}

/// A quadratic scan would not finish.
#[test]
fn a_card_is_found_after_a_megabyte_of_near_misses() {
    for unit in [
        "4",
        " ",
        "4111 ",
        "4111111111111111a",
        "RF18 ",
        "\\u0034",
        "0.4111111111111111 ",
    ] {
        let json = format!("\"{}; {VISA}\"", unit.repeat(1_000_000 / unit.len()));
        assert!(contains_in_json(json.as_bytes()), "{unit}");
    }
}

#[test]
fn parsing_normalizes_a_number_and_explains_a_refusal() {
    let card = parse(" 4111-1111 1111\u{a0}１１１１\n").unwrap();
    assert_eq!(
        (card.reveal(), card.last_four(), card.scheme()),
        (VISA, "1111", "visa")
    );
    assert_eq!(format!("{card:?}"), "CardNumber(..)");
    for (text, error) in [
        ("", ParseError::Length),
        ("41111111111111111228", ParseError::Length),
        ("4111111111111111 1/2", ParseError::Character),
        ("1111111111111117", ParseError::Scheme),
        ("411111111111116", ParseError::Scheme),
        ("4111111111111112", ParseError::CheckDigit),
    ] {
        assert_eq!(parse(text), Err(error), "{text}");
    }
}
