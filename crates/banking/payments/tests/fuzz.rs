//! Mutation fuzzing: parsing must return for any input. The seed is printed. SHANRAQ_SEED replays a seed, and
//! SHANRAQ_LONG=1 runs more rounds.

use payments::{demo, fuzz_csv, fuzz_mapping, fuzz_pain001, fuzz_payments};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

fn seed() -> u64 {
    let seed = std::env::var("SHANRAQ_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(20_261_122);
    println!("seed {seed}");
    seed
}

fn rounds() -> usize {
    if std::env::var_os("SHANRAQ_LONG").is_some() {
        200_000
    } else {
        3_000
    }
}

/// Flips, deletes, duplicates and truncates bytes, and inserts tokens that are meaningful to the parser.
fn mutate(random: &mut StdRng, original: &[u8], tokens: &[&[u8]]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..random.random_range(1..6) {
        if bytes.is_empty() {
            break;
        }
        let start = random.random_range(0..bytes.len());
        let end = (start + random.random_range(0..40)).min(bytes.len());
        match random.random_range(0..6) {
            0 => bytes[start] = random.random(),
            1 => drop(bytes.drain(start..end)),
            2 => {
                let piece = bytes[start..end].to_vec();
                let to = random.random_range(0..=bytes.len());
                bytes.splice(to..to, piece);
            }
            3 => bytes.truncate(start),
            _ => {
                let token = tokens[random.random_range(0..tokens.len())];
                let end = if random.random() { start } else { end };
                bytes.splice(start..end, token.iter().copied());
            }
        }
    }
    bytes
}

#[test]
fn mutated_pain001_never_panics() {
    let mut random = StdRng::seed_from_u64(seed());
    let tokens: &[&[u8]] = &[
        b"<PmtInf>",
        b"</PmtInf>",
        b"<Amt>",
        b"<EqvtAmt>",
        b"&amp;",
        b"&#x0;",
        b"&#xFFFFFFFF;",
        b"<![CDATA[",
        b"]]>",
        b"<!--",
        b"-->",
        b"<?xml version=\"1.1\" encoding=\"utf-16\"?>",
        b"<!DOCTYPE a>",
        b"99999999999999999999999999999999",
        b"-1",
        b"1e9",
        b"\xff\xfe",
        b"\0",
        b"xmlns=\"\"",
        b"Ccy=\"\"",
        b"<a:b xmlns:a='x'/>",
        "\u{202e}é".as_bytes(),
    ];
    let folder = format!("{}/tests/golden", env!("CARGO_MANIFEST_DIR"));
    let mut originals = Vec::new();
    for number in 3..=13 {
        originals.push(
            std::fs::read(format!("{folder}/pain.001.001.{number:02}.xml")).expect("the golden file exists"),
        );
    }
    for round in 0..rounds() {
        fuzz_pain001(&mutate(&mut random, &originals[round % originals.len()], tokens));
    }
}

#[test]
fn mutated_csv_never_panics() {
    let mut random = StdRng::seed_from_u64(seed());
    let tokens: &[&[u8]] = &[
        b"\"",
        b"\n",
        b"\r",
        b";",
        b",",
        b"\t",
        b"x_",
        b"amount",
        b"clearing:",
        b"1.5",
        b"-",
        b"\xef\xbb\xbf",
        b"\xff\xfe",
        b"sep=;\n",
        b"Total",
        b"=\"",
        b"'",
        b"1.234,56",
        b"1E+18",
        b"03/04/2026",
        "IBAN К\u{a0}О".as_bytes(),
    ];
    let original = &demo::RENTS_CSV[..600];
    for _ in 0..rounds() {
        let bytes = mutate(&mut random, original, tokens);
        fuzz_csv(&bytes);
        fuzz_payments(&bytes);
    }
}

/// Inputs that could make a parser rescan the rest of the file at every position, which would take hours.
#[test]
fn large_repetitive_files_do_not_hang_the_parsers() {
    let (done_sender, done_receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        parse_repetitive_files();
        done_sender.send(()).unwrap();
    });
    done_receiver
        .recv_timeout(harness::deadlines::TIMEOUT)
        .expect("the parsers finish without a panic");
}

fn parse_repetitive_files() {
    let header = "payment_id,debtor_account,creditor_account,amount,currency\n";
    for part in [
        "\"", "\"\"", "\" ", ",", "\n", "\r", "\"\n", "'", "=\"", "a,\"\n", "<", "<a>", "<a/>", "&", "&amp;",
        "<!--", " ",
    ] {
        let text = part.repeat(2_000_000 / part.len());
        fuzz_payments(text.as_bytes());
        fuzz_payments(format!("{header}{text}").as_bytes());
        fuzz_payments(format!("<a>{text}").as_bytes());
    }
}

#[test]
fn mutated_mappings_never_panic() {
    let mut random = StdRng::seed_from_u64(seed());
    let tokens: &[&[u8]] = &[
        b"[[own]]",
        b"[bank]",
        b"=",
        b"code = 0",
        b"scale = 255",
        b"ledger = 0",
        b"'''",
        b"\"",
        "é".as_bytes(),
    ];
    for _ in 0..rounds() / 3 {
        fuzz_mapping(&mutate(&mut random, demo::MAPPING_TOML.as_bytes(), tokens));
    }
}
