//! The accounts and ledgers that payments reach: clearing, overdrafts and opening balances.

use super::{clearing_account_id, net_balance, own_account_id};
use crate::support::{
    self, MemoryLedger, foreign_iban, fund, import_xml, mapping, no_progress, own_iban, pain001, statuses,
    test_payment,
};
use ledger::AccountFlags;
use payments::{AccountRef, Outcome};

#[test]
fn payments_move_money_between_own_accounts_and_through_clearing() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "1000.00")]);
    let mut to_deut = test_payment("E2", "200.50", "EUR", &foreign_iban(5));
    to_deut.bic = Some("DEUTDEFF".to_owned());
    let other = test_payment("E3", "1.01", "EUR", &foreign_iban(6));
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "100", "EUR", &own_iban(2)), to_deut, other],
    );
    let report = import_xml(&mut ledger, &xml).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC", "ACSC", "ACSC"]);
    assert_eq!(
        net_balance(&ledger, own_account_id(&own_iban(1), "EUR")),
        100_000 - 10_000 - 20_050 - 101
    );
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(2), "EUR")), 10_000);
    assert_eq!(
        net_balance(&ledger, clearing_account_id("DEUT-EUR", "EUR")),
        20_050
    );
    assert_eq!(
        net_balance(&ledger, clearing_account_id("CORRESPONDENTS", "EUR")),
        101
    );
    let transfer = &ledger.rows.last().expect("the ledger has a row").0.transfer;
    assert_eq!(transfer.user_data_32, 20_261_122);
    assert_eq!(transfer.user_data_128, payments::payment_reference("E3"));
    assert_eq!(transfer.user_data_64, payments::file_reference("Steppe Co", "M1"));
}

#[test]
fn foreign_debtors_are_booked_through_clearing_if_enabled() {
    let text = support::MAPPING.replace("bics = [", "accept_foreign_debtors = true\nbics = [");
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let mut ledger = MemoryLedger::default();
    let payments = [
        test_payment("E1", "7", "EUR", &own_iban(2)),
        test_payment("E2", "7", "EUR", &foreign_iban(3)),
    ];
    let xml = pain001("M1", &foreign_iban(1), &payments);
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
    // Both parties are at other banks that use the same clearing account.
    assert_eq!(statuses(&report), ["ACSC", "AC03"]);
    assert_eq!(
        net_balance(&ledger, clearing_account_id("CORRESPONDENTS", "EUR")),
        -700
    );
}

#[test]
fn an_account_named_in_another_currency_is_not_used() {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "10"), ("CUST:77", "EUR", "10")],
    );
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    )
    .replacen("</DbtrAcct>", "<Ccy>USD</Ccy></DbtrAcct>", 1);
    assert_eq!(
        statuses(&import_xml(&mut ledger, &xml).expect("the import succeeds")),
        ["AC10"]
    );
    let cust = "<Othr><Id>77</Id><SchmeNm><Prtry>CUST</Prtry></SchmeNm></Othr>";
    let iban = format!("<IBAN>{}</IBAN>", own_iban(1));
    let usd = xml.replacen(&iban, cust, 1).replace("<MsgId>M1", "<MsgId>M2");
    assert_eq!(
        statuses(&import_xml(&mut ledger, &usd).expect("the import succeeds")),
        ["AC10"]
    );
    let eur = usd.replace("<Ccy>USD</Ccy>", "<Ccy>EUR</Ccy>");
    assert_eq!(
        statuses(&import_xml(&mut ledger, &eur).expect("the import succeeds")),
        ["ACSC"]
    );
    let jpy = eur
        .replace("Ccy=\"EUR\"", "Ccy=\"JPY\"")
        .replace("<Ccy>EUR</Ccy>", "")
        .replace("M2", "M3");
    assert_eq!(
        statuses(&import_xml(&mut ledger, &jpy).expect("the import succeeds")),
        ["AC10"]
    );
}

#[test]
fn an_import_renames_a_ledger_only_if_its_mapping_states_a_name() {
    let euro = ledger::LedgerId(978);
    for (stored_name, setting, expected) in [
        ("Euro", "", "Euro"),
        ("", "", ""),
        ("Euro", "name = \"Deposits\"", "Deposits"),
    ] {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "10")]);
        let mut description = ledger.state.description(euro).expect("it is described").clone();
        assert_eq!(description.name, "EUR");
        description.name = stored_name.to_owned();
        ledger
            .apply(ledger::CommandBody::DescribeLedger(description))
            .expect("the ledger is renamed");

        let text = support::MAPPING.replace("code = \"EUR\"", &format!("code = \"EUR\"\n{setting}"));
        let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
        let xml = pain001(
            "M1",
            &own_iban(1),
            &[test_payment("E1", "1", "EUR", &own_iban(2))],
        );
        let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
        let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
        assert_eq!(statuses(&report), ["ACSC"]);
        assert_eq!(
            ledger.state.description(euro).expect("it is described").name,
            expected
        );
    }
}

#[test]
fn ledgers_are_described_and_a_contradiction_stops_before_anything_is_booked() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "KWD", "10")]);
    let description = ledger
        .state
        .description(ledger::LedgerId(414))
        .expect("the ledger has a description")
        .clone();
    assert_eq!((description.currency.as_str(), description.scale), ("KWD", 3));
    let text = support::MAPPING.replace("code = \"KWD\"", "code = \"KWD\"\nscale = 2");
    let wrong_scale_mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1.00", "KWD", &own_iban(2))],
    );
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let before = ledger.snapshot();
    let error = support::import_payments(&wrong_scale_mapping, &file, &mut ledger)
        .expect_err("the mapping contradicts the ledger");
    let error = error.to_string();
    assert!(
        error.starts_with("PAY-0012: ledger 414: ") && error.contains("KWD with 2"),
        "{error}"
    );
    assert_eq!(ledger.snapshot(), before);
}

#[test]
fn accounts_that_differ_from_the_mapping_are_used_and_reported() {
    let mut ledger = MemoryLedger::default();
    fund(&mut ledger, &[(&own_iban(1), "EUR", "10")]);
    let text = support::MAPPING.replace("code = 2010", "code = 2011");
    let changed_mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1.00", "EUR", &own_iban(2))],
    );
    let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let report = support::import_payments(&changed_mapping, &file, &mut ledger).expect("the import succeeds");
    assert_eq!(statuses(&report), ["ACSC"]);
    assert_eq!(report.notes.len(), 1);
    assert!(
        report.notes[0].contains("exists_with_different_code"),
        "{:?}",
        report.notes
    );
}

#[test]
fn only_listed_accounts_may_be_overdrawn() {
    let text = support::MAPPING.replace(support::OVERDRAFT_ACCOUNT, &own_iban(5));
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    for (debtor, expected) in [(own_iban(5), "ACSC"), (own_iban(6), "AM04")] {
        let mut ledger = MemoryLedger::default();
        let xml = pain001("M1", &debtor, &[test_payment("E1", "1.00", "EUR", &own_iban(2))]);
        let file = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
        let report = support::import_payments(&mapping, &file, &mut ledger).expect("the import succeeds");
        assert_eq!(statuses(&report), [expected]);
        let (_, account) = ledger
            .state
            .account(own_account_id(&debtor, "EUR"))
            .expect("the account was created");
        let is_limited = account
            .flags
            .contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS);
        assert_eq!(is_limited, expected == "AM04");
    }
}

#[test]
fn overdrafts_are_found_however_the_account_is_written() {
    let iban = own_iban(5).to_lowercase();
    let grouped = format!("{} {}", &iban[..4], &iban[4..]);
    let text = support::MAPPING
        .replace(support::OVERDRAFT_ACCOUNT, &format!("{grouped}\", \"CUST:77"))
        .replace(
            "currencies = [\"EUR\"]",
            "flags = [\"debits_must_not_exceed_credits\"]",
        );
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let euro = mapping.currency("EUR").expect("the mapping defines EUR");
    for (account, is_limited) in [
        (own_iban(5).as_str(), false),
        (own_iban(6).as_str(), true),
        ("CUST:77", false),
        ("CUST:7", true),
    ] {
        let account = AccountRef::parse(account).expect("the account parses");
        let mapped = mapping
            .own_account(&account, None, euro)
            .expect("the account belongs to the bank");
        let flags = mapped.definition.account.flags;
        assert_eq!(
            flags.contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS),
            is_limited,
            "{account}"
        );
    }
}

#[test]
fn clearing_rule_matches_by_bic_or_member_id() {
    let text = support::MAPPING.replace(
        "[[clearing]]\naccount = \"CORRESPONDENTS\"",
        "[[clearing]]\nagent = \"37040044\"\naccount = \"GERMANY\"\ncode = 1130\n\n\
         [[clearing]]\naccount = \"CORRESPONDENTS\"",
    );
    let mapping = payments::Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let euro = mapping.currency("EUR").expect("the mapping defines EUR");
    for (bic, member_id, name) in [
        (Some("COBADEFF"), Some("37040044"), "GERMANY"),
        (None, Some("37040044"), "GERMANY"),
        (Some("COBADEFF"), None, "CORRESPONDENTS"),
        (Some("DEUTDEFF"), Some("99999999"), "DEUT-EUR"),
        // Both rules match, and the longer agent prefix wins.
        (Some("DEUTDEFF"), Some("37040044"), "GERMANY"),
    ] {
        let agent = payments::Agent {
            bic: bic.map(str::to_owned),
            member_id: member_id.map(str::to_owned),
            ..payments::Agent::default()
        };
        let found = mapping
            .clearing_account(&agent, None, euro)
            .expect("a clearing rule matches");
        assert!(mapping.clearing_account_ids().contains(&found.id()));
        assert_eq!(
            found.id(),
            clearing_account_id(name, "EUR"),
            "{bic:?} {member_id:?}"
        );
    }
}

#[test]
fn opening_balances_are_booked_once_and_cannot_change() {
    let mut ledger = MemoryLedger::default();
    let csv = format!(
        "Account;Currency;Amount;x_note\n{};EUR;100.50;\nclearing:DEUT-EUR;EUR;-5000;nostro\n{};EUR;0;\n{};EUR;1.001;\n\
         {};EUR;7;\nDE00;XTS;1;\nclearing:NOBODY;EUR;1;\n{};EUR;1;1;1\n",
        own_iban(1),
        own_iban(2),
        own_iban(3),
        own_iban(1),
        own_iban(4)
    );
    let mapping = mapping();
    let import_openings = |ledger: &mut MemoryLedger, csv: &str| {
        let reports = payments::import_opening_balances(
            csv.as_bytes(),
            &mapping,
            ledger,
            &mut no_progress(),
            &mut Vec::new(),
        )
        .expect("the file parses");
        reports
            .iter()
            .map(|report| match &report.outcome {
                Outcome::Refused(issues) => issues[0].reason.code(),
                Outcome::Settled => "ACSC",
                Outcome::AlreadySettled => "again",
                Outcome::Pending
                | Outcome::Waiting
                | Outcome::NotDue(_)
                | Outcome::Scheduled(_)
                | Outcome::AlreadyScheduled(_) => "PDNG",
            })
            .collect::<Vec<_>>()
    };
    // The third row opens an account with a zero balance.
    let expected = ["ACSC", "ACSC", "ACSC", "AM12", "AM05", "AM03", "AC01", "FF01"];
    assert_eq!(import_openings(&mut ledger, &csv), expected);
    assert_eq!(net_balance(&ledger, own_account_id(&own_iban(1), "EUR")), 10_050);
    assert_eq!(
        net_balance(&ledger, clearing_account_id("DEUT-EUR", "EUR")),
        -500_000
    );
    let before = ledger.snapshot();
    assert_eq!(import_openings(&mut ledger, &csv)[..2], ["again", "again"]);
    let changed = import_openings(&mut ledger, &csv.replace("100.50", "200.50"));
    assert_eq!(changed[0], "AM05");
    assert_eq!(ledger.snapshot(), before);
}
