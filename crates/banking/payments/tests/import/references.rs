//! Changed files and repeated references.

use super::{net_balance, own_account_id};
use crate::support::{
    self, MemoryLedger, foreign_iban, fund, import_xml, own_iban, pain001, statuses, test_payment,
};
use payments::Outcome;

#[test]
fn a_message_that_was_changed_after_it_was_booked_is_refused() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "1000.00"), (&own_iban(9), "EUR", "1000.00")],
    );
    let original = test_payment("E1", "100", "EUR", &own_iban(2));
    let import = |ledger: &mut MemoryLedger, message: &str, debtor: &str, pay: &support::TestPayment| {
        let xml = pain001(message, debtor, std::slice::from_ref(pay));
        let report = import_xml(ledger, &xml).expect("the import succeeds");
        (statuses(&report).remove(0), report.notes.len())
    };
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(1), &original),
        ("ACSC".to_owned(), 0)
    );
    let before = ledger.snapshot().0;
    for changed in [
        test_payment("E1", "101", "EUR", &own_iban(2)),
        test_payment("E1", "100", "EUR", &own_iban(3)),
    ] {
        assert_eq!(import(&mut ledger, "M1", &own_iban(1), &changed).0, "AM05");
    }
    // A different text does not make it a different payment.
    let mut with_other_text = original.clone();
    with_other_text.extra_xml = "<RmtInf><Ustrd>another text</Ustrd></RmtInf>".to_owned();
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(1), &with_other_text).0,
        "again"
    );
    assert_eq!(ledger.snapshot().0, before, "no transfer was created");
    // Only the debtor was corrected.
    assert_eq!(import(&mut ledger, "M1", &own_iban(9), &original).0, "AM05");
    // Another company uses the same message and payment ids.
    let unrelated = test_payment("E1", "70", "EUR", &own_iban(2));
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(9), &unrelated),
        ("ACSC".to_owned(), 1)
    );
    assert_eq!(
        import(&mut ledger, "M1", &own_iban(9), &unrelated),
        ("again".to_owned(), 0)
    );
}

#[test]
fn re_exported_payment_run_is_detected() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let payments = [
        test_payment("E1", "100", "EUR", &own_iban(2)),
        test_payment("E2", "7", "EUR", &foreign_iban(1)),
    ];
    let other = test_payment("E3", "7", "EUR", &foreign_iban(2));
    let xml = |message: &str| pain001(message, &own_iban(1), &payments);
    assert!(
        import_xml(&mut ledger, &xml("M1"))
            .expect("the import succeeds")
            .notes
            .is_empty()
    );
    let different =
        import_xml(&mut ledger, &pain001("M2", &own_iban(1), &[other])).expect("the import succeeds");
    assert_eq!(
        (statuses(&different).remove(0), different.notes.len()),
        ("ACSC".to_owned(), 0)
    );
    let re_exported = import_xml(&mut ledger, &xml("M3")).expect("the import succeeds");
    assert_eq!(statuses(&re_exported), ["AM05", "AM05"]);
    let confirmed = support::import_xml_confirmed(&mut ledger, &xml("M3"));
    assert_eq!(statuses(&confirmed), ["ACSC", "ACSC"]);
    let refused = import_xml(&mut ledger, &xml("M4")).expect("the import succeeds");
    assert_eq!(statuses(&refused), ["AM05", "AM05"]);
    // A message's own earlier payments do not count as duplicates.
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml("M3")).expect("the import succeeds")),
        ["again", "again"]
    );
}

#[test]
fn payments_with_the_same_reference_are_distinguished_by_content() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let payments = [
        test_payment("E1", "1", "EUR", &own_iban(2)),
        test_payment("E1", "2", "EUR", &own_iban(2)),
        test_payment("E1", "1", "EUR", &own_iban(2)),
        test_payment("E1", "1", "EUR", &own_iban(3)),
        test_payment("NOTPROVIDED", "5", "EUR", &own_iban(2)),
        test_payment("NOTPROVIDED", "5", "EUR", &own_iban(2)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC"; 6]);
    assert!(
        report.notes[0].contains("identical to an earlier one"),
        "{:?}",
        report.notes
    );
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(2), "EUR")), 1_400);
    // The payments are recognized in any order.
    let mut reordered = payments.to_vec();
    reordered[..4].reverse();
    let second_import =
        import_xml(&mut ledger, &pain001("M1", &own_iban(1), &reordered)).expect("the import succeeds");
    assert_eq!(statuses(&second_import), ["again"; 6]);
    // Payments without references are recognized even if their position changes.
    reordered.remove(0);
    let moved =
        import_xml(&mut ledger, &pain001("M1", &own_iban(1), &reordered)).expect("the import succeeds");
    assert_eq!(statuses(&moved), ["again"; 5]);
    // An `InstrId` is expected to be unique.
    let with_instruction_ids = xml
        .replace("<PmtId>", "<PmtId><InstrId>I1</InstrId>")
        .replace("M1", "M2");
    let report = support::import_xml_confirmed(&mut ledger, &with_instruction_ids);
    assert_eq!(
        statuses(&report),
        ["ACSC", "ACSC", "AM05", "ACSC", "ACSC", "AM05"]
    );
    let Outcome::Refused(issues) = &report.batches[0].payments[2].outcome else {
        panic!("the payment was not rejected")
    };
    assert_eq!(
        (issues[0].line, issues[0].text.as_str()),
        (8, "duplicates the id and content of the payment at line 6")
    );
}

#[test]
fn notprovided_is_not_a_reference_in_any_field() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let unreferenced = test_payment("NOTPROVIDED", "5", "EUR", &own_iban(2));
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[unreferenced.clone(), unreferenced.clone(), unreferenced],
    )
    .replace(
        "<PmtId>",
        "<PmtId><InstrId>NOTPROVIDED</InstrId><UETR>NOTPROVIDED</UETR>",
    );
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC", "ACSC", "ACSC"]);
    let second_import = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&second_import), ["again", "again", "again"]);
    // A payment with a reference keeps its established id, even if other fields are `NOTPROVIDED`.
    let xml = pain001(
        "M2",
        &own_iban(1),
        &[test_payment("E1", "5", "EUR", &own_iban(2))],
    )
    .replace("<PmtId>", "<PmtId><InstrId>NOTPROVIDED</InstrId>");
    let report = support::import_xml_confirmed(&mut ledger, &xml);
    let parts = ["pain.001", "Steppe Co", "M2", "P1", "NOTPROVIDED", "E1", "", ""];
    assert_eq!(
        report.batches[0].payments[0].transfer_id,
        Some(payments::transfer_id(&parts))
    );
}

#[test]
fn second_batch_with_the_same_id_is_rejected_entirely() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    let (from, to) = (
        xml.find("<PmtInf>").expect("the file has the element"),
        xml.find("</CstmrCdtTrfInitn>").expect("the file has the element"),
    );
    let second_batch = xml[from..to].replace("E1", "E2");
    let xml = format!("{}{second_batch}{}", &xml[..to], &xml[to..]);
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC", "AM05"]);
}
