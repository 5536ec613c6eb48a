//! Repeated and interrupted imports, and payments that were rejected before.

use super::{net_balance, own_account_id};
use crate::support::{
    self, MemoryLedger, fund, import_xml, mapping, no_progress, own_iban, pain001, statuses, test_payment,
};
use ledger::{Transfer, TransferId};
use payments::Outcome;

#[test]
fn importing_twice_changes_nothing() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "150.00")]);
    let payments = [
        test_payment("E1", "100", "EUR", &own_iban(2)),
        test_payment("E2", "100", "EUR", &own_iban(3)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["ACSC", "AM04"]
    );
    let before = ledger.snapshot();
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["again", "AM04"]);
    assert_eq!(ledger.snapshot(), before);
}

#[test]
fn rejected_payments_are_paid_once_funds_and_accounts_exist() {
    let text = support::MAPPING.replace("opened_by_payments = true\n", "");
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "50.00"), (&own_iban(9), "EUR", "500.00")],
    );
    let payments = [
        test_payment("E1", "40", "EUR", &own_iban(9)),
        test_payment("E2", "100", "EUR", &own_iban(9)),
        test_payment("E3", "5", "EUR", &own_iban(2)),
    ];
    let xml = pain001("M1", &own_iban(1), &payments);
    let import = |ledger: &mut MemoryLedger, xml: &str| {
        let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
        statuses(&support::import_payments(&mapping, &file, ledger).expect("the import succeeds"))
    };
    assert_eq!(import(&mut ledger, &xml), ["ACSC", "AM04", "AC03"]);
    let funding_xml = pain001(
        "M2",
        &own_iban(9),
        &[test_payment("F1", "200", "EUR", &own_iban(1))],
    );
    assert_eq!(import(&mut ledger, &funding_xml), ["ACSC"]);
    assert_eq!(import(&mut ledger, &xml), ["again", "ACSC", "AC03"]);
    // A zero opening balance opens an account.
    fund(&mut ledger, &[(&own_iban(2), "EUR", "0")]);
    assert_eq!(import(&mut ledger, &xml), ["again", "again", "ACSC"]);
    assert_eq!(import(&mut ledger, &xml), ["again", "again", "again"]);
    assert_eq!(
        net_balance(&ledger, own_account_id(&own_iban(1), "EUR")),
        5_000 + 20_000 - 14_500
    );
    // A missing debtor account is not reported as insufficient funds.
    let from_unknown_debtor = pain001(
        "M3",
        &own_iban(7),
        &[test_payment("E1", "1", "EUR", &own_iban(9))],
    );
    assert_eq!(import(&mut ledger, &from_unknown_debtor), ["AC02"]);
}

/// Release `790cf8f` sent payments that the account could not cover, and the ledger's rejection used up their
/// ids.
#[test]
fn payments_rejected_by_an_earlier_version_are_paid_only_on_request() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "50.00"), (&own_iban(2), "EUR", "1")],
    );
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "10", "EUR", &own_iban(2))],
    );
    let id = payments::transfer_id(&["pain.001", "Steppe Co", "M1", "P1", "", "E1", "", ""]);
    let unfunded = Transfer {
        id,
        debit_account_id: own_account_id(&own_iban(1), "EUR"),
        credit_account_id: own_account_id(&own_iban(2), "EUR"),
        amount: ledger::Amount(1_000_000),
        ledger: ledger::LedgerId(978),
        code: ledger::Code(1),
        ..Transfer::default()
    };
    assert_eq!(
        ledger.book_transfer(unfunded).result,
        ledger::CreateTransferResult::ExceedsCredits
    );
    let mut file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let mut import = |ledger: &mut MemoryLedger, retry_legacy_rejections: bool| {
        let options = payments::ImportOptions {
            retry_legacy_rejections,
            ..support::import_options(ledger)
        };
        let report = payments::import_collecting(&mapping(), &options, &mut file, ledger, &mut no_progress());
        report.expect("the import succeeds").batches[0].payments[0]
            .outcome
            .clone()
    };
    let Outcome::Refused(issues) = import(&mut ledger, false) else {
        panic!("the payment was not rejected")
    };
    assert!(issues[0].text.contains("--retry-refused"), "{}", issues[0].text);
    assert_eq!(import(&mut ledger, true), Outcome::Settled);
    assert_eq!(import(&mut ledger, true), Outcome::AlreadySettled);
    assert_eq!(import(&mut ledger, false), Outcome::AlreadySettled);
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 4_000);
}

/// A concurrent transfer spends the money between the balance check and the payment.
#[test]
fn a_payment_that_lost_a_race_for_the_money_is_paid_by_a_later_import() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "100.00"), (&own_iban(2), "EUR", "1")],
    );
    let spend = |id: u128, debit: u64, credit: u64| Transfer {
        id: TransferId(id),
        debit_account_id: own_account_id(&own_iban(debit), "EUR"),
        credit_account_id: own_account_id(&own_iban(credit), "EUR"),
        amount: ledger::Amount(5_000),
        ledger: ledger::LedgerId(978),
        code: ledger::Code(1),
        ..Transfer::default()
    };
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "80", "EUR", &own_iban(2))],
    );
    ledger.racing_transfer = Some(spend(1, 1, 2));
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["AM04"]
    );
    assert_eq!(
        ledger.book_transfer(spend(2, 2, 1)).result,
        ledger::CreateTransferResult::Created
    );
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["ACSC"]
    );
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["again"]
    );
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 2_000);
}

#[test]
fn interrupted_import_is_completed_by_the_next_one() {
    let payments: Vec<_> = (0..20)
        .map(|n| test_payment(&format!("E{n}"), "1.00", "EUR", &own_iban(100 + n)))
        .collect();
    let xml = pain001("M1", &own_iban(1), &payments);
    let mut uninterrupted = MemoryLedger::default();
    fund(&mut uninterrupted, &[(&own_iban(1), "EUR", "100")]);
    let requests_before = uninterrupted.write_requests;
    import_xml(&mut uninterrupted, &xml).expect("the import succeeds");
    let requests = uninterrupted.write_requests - requests_before;
    assert!(requests >= 3, "{requests}");
    for fail_at in 1..=requests {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "100")]);
        ledger.fail_at_request = Some(ledger.write_requests + fail_at);
        import_xml(&mut ledger, &xml).expect_err("the ledger did not answer");
        let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
        assert_eq!(report.totals().accepted(), 20, "failed at {fail_at}");
        assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 8_000);
    }
}

#[test]
fn texts_that_play_no_part_in_booking_are_stored_and_do_not_change_a_payments_identity() {
    let file = |extra_xml: &str| {
        let mut payment = test_payment("E1", "100", "EUR", &own_iban(2));
        payment.extra_xml = extra_xml.to_owned();
        pain001("M1", &own_iban(1), &[payment])
    };
    let import = |files: &[&str]| {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "500.00")]);
        for (xml, expected) in files.iter().zip(["ACSC", "again"]) {
            let report = import_xml(&mut ledger, xml).expect("the import succeeds");
            assert_eq!(statuses(&report), [expected], "{xml}");
        }
        let stored = ledger
            .applied_transfers(|_| true)
            .last()
            .expect("the payment is booked");
        (stored.transfer.id, stored.metadata_json())
    };
    let plain = file("");
    let plain_id = import(&[&plain]).0;
    let before = |tag: &str, xml: &str| plain.replacen(tag, &format!("{xml}{tag}"), 1);
    let (text, name, country) = (
        "/related_descriptions/0",
        "/related_names/0",
        "/related_postal_address/country",
    );
    let instruction = "<InstrForDbtrAgt>X</InstrForDbtrAgt>";
    let invoice = "<Strd><Invcr><Nm>Harbour Supplies</Nm><PstlAdr><Ctry>X</Ctry></PstlAdr></Invcr></Strd>";
    #[rustfmt::skip]
    let examples = [
        (file("<InstrForCdtrAgt><InstrInf>X</InstrInf></InstrForCdtrAgt>"), text),
        (file(instruction), text),
        (before("<CdtTrfTxInf>", instruction), text),
        (file("<RgltryRptg>stray<Dtls><Inf>X</Inf></Dtls></RgltryRptg>"), text),
        (before("</Cdtr>", "<CtctDtls><Nm>X</Nm></CtctDtls>"), name),
        (before("</Dbtr>", "<CtctDtls><Nm>X</Nm></CtctDtls>"), name),
        (file("<CdtrAgtAcct><Nm>X</Nm></CdtrAgtAcct>"), name),
        (file("<Tax><Dbtr><Authstn><Nm>X</Nm></Authstn></Dbtr></Tax>"), name),
        (file("<RltdRmtInf><RmtLctnDtls><PstlAdr><Adr><Ctry>X</Ctry></Adr></PstlAdr></RmtLctnDtls></RltdRmtInf>"), country),
        (file("<RmtInf><Strd><GrnshmtRmt><Grnshee><CtryOfRes>X</CtryOfRes></Grnshee></GrnshmtRmt></Strd></RmtInf>"), country),
        (file(&format!("<RmtInf>{}</RmtInf>", invoice.repeat(500))), country),
    ];
    for (xml, pointer) in examples {
        let (id, metadata) = import(&[&xml]);
        assert_eq!(
            metadata.pointer(pointer).and_then(|it| it.as_str()),
            Some("X"),
            "{xml}"
        );
        assert!(metadata["whole_sha256"].is_null(), "{xml}");
        assert_eq!(id, plain_id);
        import(&[&plain, &xml]);
    }
    let too_long = file(&instruction.replace('X', &"n".repeat(5_000)));
    assert_eq!(import(&[&too_long]).1["names_omitted"], true);
    import(&[&plain, &too_long]);
}

#[test]
fn the_addresses_of_banks_are_stored_and_do_not_change_a_payments_identity() {
    let address = "<PstlAdr><TwnNm>Tehran</TwnNm><Ctry>IR</Ctry></PstlAdr>";
    let file = |banks: &str, residence: &str| {
        let mut payment = test_payment("E1", "100", "EUR", &own_iban(2));
        payment.extra_xml = banks.to_owned();
        pain001("M1", &own_iban(1), &[payment]).replace("</Cdtr>", &format!("{residence}</Cdtr>"))
    };
    let whole = file(
        &format!(
            "<IntrmyAgt2><FinInstnId>{address}</FinInstnId></IntrmyAgt2>\
             <CdtrAgt><FinInstnId>{address}</FinInstnId><BrnchId><Nm>Harbour</Nm>{address}</BrnchId></CdtrAgt>"
        ),
        "<CtryOfRes>IR</CtryOfRes>",
    );
    let import = |files: &[&str]| {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "500.00")]);
        for (xml, expected) in files.iter().zip(["ACSC", "again"]) {
            assert_eq!(
                statuses(&import_xml(&mut ledger, xml).expect("the import succeeds")),
                [expected]
            );
        }
        let stored = ledger
            .applied_transfers(|_| true)
            .last()
            .expect("the payment is booked");
        (stored.transfer.id, stored.metadata_json())
    };
    let (id, metadata) = import(&[&whole]);
    for role in ["intermediary_agent_2", "creditor_agent", "creditor_agent_branch"] {
        assert_eq!(
            metadata[format!("{role}_postal_address")]["country"],
            "IR",
            "{role}"
        );
    }
    assert_eq!(metadata["creditor_country_of_residence"], "IR");
    assert_eq!(metadata["bank_names"][0], "Harbour");
    assert_eq!(import(&[&file("", ""), &whole]).0, id);

    let (_, metadata) = import(&[&whole.replace("Tehran", &"n".repeat(1_500))]);
    assert_eq!(
        metadata["names_omitted"], true,
        "screening must learn of the missing addresses"
    );
}
