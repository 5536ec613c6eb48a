//! Properties over generated input.

use crate::generate::{AMBIGUOUS, DISTINGUISHABLE, FORMS, Random, SCHEMES};
use card_numbers::{contains, contains_in_json, fuzz_text, parse, redact};

fn escape_everything(text: &str) -> String {
    let escapes: String = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
    format!("\"{escapes}\"")
}

#[test]
fn every_scheme_is_found_and_redacted_in_every_form() {
    let mut random = Random(1);
    for scheme in SCHEMES {
        for _ in 0..100 {
            let card = random.card(*scheme);
            assert_eq!(parse(&card).unwrap().scheme(), scheme.0, "{card}");
            for text in FORMS.iter().map(|form| form(&card)) {
                assert!(contains(&text), "{text}");
                assert!(contains_in_json(escape_everything(&text).as_bytes()), "{text}");
                let redacted = redact(&text);
                assert!(
                    !contains(&redacted) && !redacted.contains(&card[4..]),
                    "{redacted}"
                );
            }
        }
    }
}

#[test]
fn structured_identifiers_are_never_flagged() {
    let mut random = Random(2);
    for (kind, generate) in DISTINGUISHABLE {
        for _ in 0..5_000 {
            let text = generate(&mut random);
            assert!(!contains(&text), "{kind}: {text}");
        }
    }
}

#[test]
fn fewer_than_one_in_eight_ambiguous_references_is_flagged() {
    let mut random = Random(3);
    for (kind, generate) in AMBIGUOUS {
        let flagged = (0..4_000).filter(|_| contains(&generate(&mut random))).count();
        assert!(flagged < 500, "{kind}: {flagged}");
    }
}

#[test]
fn text_and_json_agree_on_arbitrary_input_and_nothing_panics() {
    let pieces: Vec<&str> =
        "4111111111111111|4111 1111 1111 1111|4111|1111|####|#|%%| |-|.|,|\"|\\|\\u|\\u003|\
        \u{a0}|４|€|ж|😀|\n|DE##|RF##|+|^|=|D|2812101|e15"
            .split('|')
            .collect();
    let mut random = Random(4);
    for _ in 0..50_000 {
        let pattern: String = (0..random.below(12)).map(|_| random.pick(&pieces)).collect();
        let text = random.fill(&pattern);
        for json in [serde_json::to_string(&text).unwrap(), escape_everything(&text)] {
            assert_eq!(contains_in_json(json.as_bytes()), contains(&text), "{json}");
        }
        fuzz_text(&text.as_bytes()[..random.below(text.len() + 1)]);
        fuzz_text(text.as_bytes());
    }
}

#[test]
fn the_fast_path_misses_no_character_that_parsing_accepts() {
    for character in '\u{20}'..='\u{ffff}' {
        for (before, after) in [("4111 1111", "1111 1111"), ("41111111", "1111111")] {
            let text = format!("{before}{character}{after}");
            if parse(&text).is_ok() {
                assert!(contains(&text), "{character:?}");
                let code = u32::from(character);
                for escape in [format!("{code:04x}"), format!("{code:04X}")] {
                    let json = format!("\"{before}\\u{escape}{after}\"");
                    assert!(contains_in_json(json.as_bytes()), "{json}");
                }
            }
        }
    }
}
