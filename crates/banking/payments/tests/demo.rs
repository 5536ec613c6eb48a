//! Tests what the embedded demo data books, and that it cannot change unnoticed.

#[path = "../examples/generate_demo/generator.rs"]
mod generator;

use crate::support;

use payments::{ImportReport, Mapping, Outcome, demo};
use std::collections::BTreeMap;
use support::{MemoryLedger, no_progress, statuses};

fn demo_mapping() -> Mapping {
    Mapping::parse(demo::MAPPING_TOML, "mapping.toml").expect("the mapping is valid")
}

fn import_bytes(ledger: &mut MemoryLedger, bytes: &[u8]) -> ImportReport {
    let file = if bytes.starts_with(b"<?xml") {
        payments::read_pain001(bytes, &mut no_progress()).expect("the file parses")
    } else {
        payments::read_csv(bytes, &demo_mapping(), &mut no_progress()).expect("the file parses")
    };
    support::import_payments(&demo_mapping(), &file, ledger).expect("the import succeeds")
}

fn count_statuses(report: &ImportReport) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for status in statuses(report) {
        *counts.entry(status).or_default() += 1;
    }
    counts
}

#[test]
fn demo_covers_every_common_rejection_and_is_idempotent() {
    let mut ledger = MemoryLedger::default();
    let openings = payments::import_opening_balances(
        demo::OPENING_CSV,
        &demo_mapping(),
        &mut ledger,
        &mut no_progress(),
        &mut Vec::new(),
    )
    .expect("the file parses");
    assert!(openings.iter().all(|report| report.outcome == Outcome::Settled));
    let report = import_bytes(&mut ledger, demo::PAYMENTS_XML);
    let counts = count_statuses(&report);
    for code in ["AC03", "AM01", "AM03", "AM04", "AM10", "AM12", "RC04"] {
        assert!(
            counts.get(code).is_some_and(|count| *count > 0),
            "{code}: {counts:?}"
        );
    }
    assert!(report.totals().settled > 2_900, "{counts:?}");
    assert_eq!(report.totals().total(), 2_988);
    let rents = import_bytes(&mut ledger, demo::RENTS_CSV);
    assert!(rents.totals().settled > 50, "{:?}", count_statuses(&rents));
    assert_eq!(ledger.state.check_invariants().len(), 0);
    let before = ledger.snapshot();
    assert_eq!(
        import_bytes(&mut ledger, demo::PAYMENTS_XML)
            .totals()
            .already_settled,
        report.totals().settled
    );
    assert_eq!(
        import_bytes(&mut ledger, demo::RENTS_CSV)
            .totals()
            .already_settled,
        rents.totals().settled
    );
    assert_eq!(ledger.snapshot(), before);
}

#[test]
fn the_generator_gives_the_files_that_are_embedded() {
    let embedded = [demo::PAYMENTS_XML, demo::OPENING_CSV, demo::RENTS_CSV];
    for ((name, generated), embedded) in generator::generate_files(generator::DEFAULT_SEED)
        .into_iter()
        .zip(embedded)
    {
        assert!(
            generated.as_bytes() == embedded,
            "{name} differs: run the generator and review the difference"
        );
    }
}

#[test]
fn a_mapping_is_read_as_windows_editors_save_it() {
    let folder = tempfile::tempdir().expect("the temporary directory is created");
    let path = folder.path().join("mapping.toml");
    let text = demo::MAPPING_TOML.replace('\n', "\r\n");
    let utf16 = "\u{feff}".encode_utf16().chain(text.encode_utf16());
    for bytes in [
        format!("\u{feff}{text}").into_bytes(),
        utf16.flat_map(u16::to_le_bytes).collect(),
    ] {
        std::fs::write(&path, bytes).expect("the file is written");
        assert_eq!(
            Mapping::read(&path).expect("the mapping is valid").bank_name(),
            "Tulpar Bank"
        );
    }
}

#[test]
fn only_accepted_opening_balances_name_their_accounts() {
    let file = "account,currency,amount,name\n\
        kz16 9980 0000 0000 0000,EUR,1.00,Aigerim\n\
        KZ169980000000000000,EUR,2.00,Repeated\n\
        KZ869980000000000001,EUR,1.00,\n\
        KZ869980000000000001,USD,1.00,4111 1111 1111 1111\n\
        clearing:TOKYO,JPY,0,Tokyo\n";
    let reports = payments::import_opening_balances(
        file.as_bytes(),
        &demo_mapping(),
        &mut MemoryLedger::default(),
        &mut no_progress(),
        &mut Vec::new(),
    )
    .expect("the file parses");
    let labels = reports.iter().filter_map(|report| report.label.as_ref());
    let labels: Vec<_> = labels
        .map(|label| (label.name.as_str(), label.alias.as_deref()))
        .collect();
    assert_eq!(
        labels,
        [("Aigerim", Some("KZ169980000000000000")), ("Tokyo", None)]
    );
}
