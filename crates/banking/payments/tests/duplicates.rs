//! Example tests for duplicate detection, execution times, branches and totals. `paid_once.rs` has the
//! property test.

use crate::support;

use ledger::{Amount, CommandBody, CreateTransferResult, TimestampNs, Transfer, TransferFlags, TransferId};
use payments::{FuturePaymentPolicy, ImportOptions, Mapping, import_collecting, open_payments_from_bytes};
use support::{MemoryLedger, OVERDRAFT_ACCOUNT, no_progress, own_iban, pain001, statuses, test_payment};

const HEADER: &str = "payment_id,debtor_account,creditor_account,amount,currency,execution_date,remittance\n";

struct TestBank {
    ledger: MemoryLedger,
    mapping: Mapping,
    future_payments: FuturePaymentPolicy,
}

impl TestBank {
    fn new() -> Self {
        let text = support::MAPPING.replace("[bank]\n", "[bank]\ntime_zone = \"Asia/Almaty\"\n");
        let mapping = Mapping::parse(&text, "mapping.toml").unwrap();
        let mut ledger = MemoryLedger::default();
        ledger.state.follow_rules(ledger::RULES_VERSION);
        ledger.advance_to("2026-11-22T06:00Z");
        Self {
            ledger,
            mapping,
            future_payments: FuturePaymentPolicy::Schedule,
        }
    }

    fn import(&mut self, text: &str) -> String {
        let mut file = open_payments_from_bytes(text.into(), &self.mapping).unwrap();
        let options = ImportOptions {
            future_payments: self.future_payments,
            ..support::import_options(&self.ledger)
        };
        statuses(
            &import_collecting(
                &self.mapping,
                &options,
                file.as_mut(),
                &mut self.ledger,
                &mut no_progress(),
            )
            .unwrap(),
        )
        .join(" ")
    }

    /// Imports rows of id, creditor, amount and remittance text, and returns their statuses.
    fn import_csv(&mut self, date: &str, rows: &[(&str, u64, u32, &str)]) -> String {
        let rows = rows.iter().map(|(id, creditor, amount, text)| {
            format!(
                "{id},{OVERDRAFT_ACCOUNT},{},{amount},EUR,{date},{text}\n",
                own_iban(*creditor)
            )
        });
        self.import(&format!("{HEADER}{}", rows.collect::<String>()))
    }
}

fn rent_message(id: &str, created: &str, due: &str) -> String {
    let xml = pain001(
        id,
        OVERDRAFT_ACCOUNT,
        &[test_payment("RENT", "950", "EUR", &own_iban(2))],
    );
    xml.replace("2026-11-22T10:00:00", created)
        .replace("<Dt>2026-11-22</Dt>", due)
}

#[test]
fn changed_rows_and_lost_leading_zeros_are_detected() {
    for date in ["2026-11-22", ""] {
        let mut bank = TestBank::new();
        assert_eq!(
            bank.import_csv(
                date,
                &[("01", 1, 10, "a"), ("02", 2, 20, "b"), ("03", 3, 30, "c")]
            ),
            "ACSC ACSC ACSC"
        );
        assert_eq!(
            bank.import_csv(
                date,
                &[
                    ("1", 1, 10, "a"),
                    ("2", 9, 20, "b"),
                    ("03", 3, 31, "c"),
                    ("4", 4, 40, "d")
                ]
            ),
            "again AM05 AM05 ACSC"
        );
        assert_eq!(
            bank.import_csv(date, &[("01", 2, 20, "b"), ("02", 1, 10, "a")]),
            "AM05 AM05",
            "reordered and renumbered rows are detected"
        );
        assert_eq!(
            bank.import_csv(date, &[("01", 5, 50, "e"), ("01", 6, 60, "f")]),
            "ACSC ACSC",
            "a shared reference identifies nothing"
        );
    }
}

#[test]
fn among_equal_rows_the_one_with_the_paid_text_is_the_duplicate() {
    let mut bank = TestBank::new();
    assert_eq!(
        bank.import_csv("2026-11-22", &[("A1", 1, 10, "Invoice 1")]),
        "ACSC"
    );
    assert_eq!(
        bank.import_csv(
            "2026-11-22",
            &[("B1", 1, 10, "Invoice 2"), ("B2", 1, 10, "Invoice 1")]
        ),
        "ACSC AM05"
    );
}

#[test]
fn undated_row_matches_others_for_seven_days_and_then_only_itself_in_the_same_file() {
    let mut bank = TestBank::new();
    assert_eq!(bank.import_csv("", &[("A", 1, 10, "Rent")]), "ACSC");
    bank.ledger.advance_to("2026-11-29T06:00Z");
    assert_eq!(bank.import_csv("", &[("B", 1, 10, "Rnet")]), "AM05");
    assert_eq!(bank.import_csv("2026-11-29", &[("B", 1, 10, "Rent")]), "AM05");
    bank.ledger.advance_to("2026-11-30T06:00Z");
    assert_eq!(bank.import_csv("", &[("B", 1, 10, "Rent")]), "ACSC");
    assert_eq!(bank.import_csv("", &[("A", 1, 10, "Rent")]), "again");
    // In another file, the first row may be next month's.
    assert_eq!(
        bank.import_csv("", &[("A", 1, 10, "Rent"), ("C", 2, 20, "Power")]),
        "AM05 ACSC"
    );
}

#[test]
fn a_payment_that_was_booked_long_before_its_day_is_found() {
    let mut bank = TestBank::new();
    bank.future_payments = FuturePaymentPolicy::Book;
    assert_eq!(bank.import_csv("2027-03-01", &[("A", 1, 10, "")]), "ACSC");
    bank.ledger.advance_to("2027-03-02T06:00Z");
    assert_eq!(
        (
            bank.import_csv("2027-03-01", &[("B", 1, 10, "")]),
            bank.import_csv("", &[("C", 1, 10, "")])
        ),
        ("AM05".into(), "AM05".into())
    );
}

#[test]
fn immediate_date_counts_as_undated_even_with_a_reused_message_id() {
    let mut bank = TestBank::new();
    for expected in ["ACSC", "again"] {
        for month in ["09", "10", "11"] {
            assert_eq!(
                bank.import(
                    &rent_message("M", &format!("2026-{month}-02T08:00:00"), "<Dt>1999-01-01</Dt>")
                        .replace("RENT", &format!("RENT-{month}"))
                ),
                expected
            );
        }
    }
    assert_eq!(
        bank.import(&rent_message("N", "2026-11-05T08:00:00", "<Dt>1999-01-01</Dt>")),
        "AM05"
    );
}

#[test]
fn execution_times_keep_their_time_and_offset() {
    for (stated, day, due) in [
        ("2026-11-22T15:30:00", "2026-11-22", "2026-11-22T10:30:00Z"),
        ("2026-11-24T19:00:00Z", "2026-11-25", "2026-11-24T19:00:00Z"),
        (
            "2026-11-22T08:00:00.5+01:00",
            "2026-11-22",
            "2026-11-22T07:00:00.5Z",
        ),
    ] {
        let due = u64::try_from(due.parse::<jiff::Timestamp>().unwrap().as_nanosecond()).unwrap();
        let (mut xml_bank, mut csv_bank) = (TestBank::new(), TestBank::new());
        assert_eq!(
            xml_bank.import(&rent_message(
                "M",
                "2026-11-22T08:00:00",
                &format!("<DtTm>{stated}</DtTm>")
            )),
            day
        );
        assert_eq!(csv_bank.import_csv(stated, &[("1", 1, 10, "")]), day);
        assert_eq!(
            [xml_bank, csv_bank].map(|bank| bank.ledger.state.next_scheduled().unwrap().0),
            [due; 2]
        );
    }
    let mut bank = TestBank::new();
    bank.future_payments = FuturePaymentPolicy::Refuse;
    assert_eq!(bank.import_csv("11/22/2026 3:00 PM", &[("1", 1, 10, "")]), "DT01");
    assert_eq!(
        bank.import_csv("11/22/2026 12:00:00 AM", &[("1", 1, 10, "")]),
        "ACSC"
    );
}

#[test]
fn a_cancelled_payment_is_not_paid_by_its_file_and_blocks_no_other() {
    let mut bank = TestBank::new();
    let row = [("1", 1, 10, "")];
    assert_eq!(bank.import_csv("2026-12-01", &row), "2026-12-01");
    bank.future_payments = FuturePaymentPolicy::Refuse;
    assert_eq!(bank.import_csv("2026-12-01", &row), "again 2026-12-01");
    let id = bank.ledger.scheduled_transfers()[0].transfer.id;
    bank.ledger.apply(CommandBody::CancelScheduled(vec![id])).unwrap();
    bank.ledger.advance_to("2026-12-01T06:00Z");
    assert_eq!(bank.import_csv("2026-12-01", &row), "NARR");
    assert_eq!(
        bank.import_csv("2026-12-01", &[("1", 2, 20, ""), ("2", 1, 10, "")]),
        "ACSC ACSC"
    );
}

#[test]
fn one_account_number_at_two_branches_is_refused() {
    let message_to_branches = |message: &str, branches: &[&str]| {
        let payments: Vec<_> = branches
            .iter()
            .map(|branch| test_payment(&format!("{message}{branch}"), "1", "EUR", branch))
            .collect();
        branches.iter().fold(pain001(message, OVERDRAFT_ACCOUNT, &payments), |xml, branch| {
            let account = format!("<CdtrAcct><Id><IBAN>{branch}</IBAN></Id></CdtrAcct>");
            let agent = format!("<CdtrAgt><FinInstnId><BICFI>TULPKZKA</BICFI><ClrSysMmbId><MmbId>{branch}</MmbId></ClrSysMmbId></FinInstnId></CdtrAgt>");
            xml.replace(&account, &format!("{agent}<CdtrAcct><Id><Othr><Id>7</Id><SchmeNm><Prtry>CUST</Prtry></SchmeNm></Othr></Id></CdtrAcct>"))
        })
    };
    let mut bank = TestBank::new();
    assert_eq!(
        bank.import(&message_to_branches("A", &["200001", "200002"])),
        "AC03 AC03"
    );
    assert_eq!(
        bank.import(&message_to_branches("B", &["200001"]).replace("<Dt>2026-11-22", "<Dt>2026-12-01")),
        "2026-12-01"
    );
    assert_eq!(bank.import(&message_to_branches("C", &["200002"])), "AC03");
    bank.ledger.advance_to("2026-12-01T06:00Z");
    assert_eq!(
        bank.import(&message_to_branches("C", &["200002", "20-00-01"])),
        "AC03 ACSC"
    );
    bank.mapping = Mapping::parse(
        &support::MAPPING.replace("[bank]\n", "[bank]\nunique_account_numbers = true\n"),
        "mapping.toml",
    )
    .unwrap();
    let message = message_to_branches("D", &["200002"]).replace("<Dt>2026-11-22", "<Dt>2026-11-23");
    assert_eq!(bank.import(&message), "ACSC");
}

#[test]
fn total_must_match_the_rows_that_it_can_cover() {
    // A number is a payment of that amount, and `=` marks a total.
    for (rows, is_valid) in [
        ("1 2 =3", true),
        ("=3 1 2", true),
        ("1 2 =3 4 =4 =7", true),
        ("=7 =3 1 2 =4 4", true),
        ("1 =1 2 =2 =3 4 =4 8 =8 =12 =15", true),
        ("=3 1 2 =3 3", true),
        ("1 2 =3 4", false),
        ("1 2 =4", false),
        ("1 2 =2", false),
        ("1 2 =3 4 =4 =8", false),
        ("=4 1 2", false),
        ("1 2 =#REF!", false),
        ("1 x =3", false),
    ] {
        let lines = rows
            .split(' ')
            .enumerate()
            .map(|(index, cell)| match cell.strip_prefix('=') {
                Some(total) => format!(",,,{total},,,\n"),
                None => format!("{index},{OVERDRAFT_ACCOUNT},{},{cell},EUR,,\n", own_iban(1)),
            });
        let statuses = TestBank::new().import(&format!("{HEADER}{}", lines.collect::<String>()));
        let expected = if is_valid { "ACSC" } else { "AM10" };
        assert!(
            statuses.split(' ').all(|status| status.starts_with(expected)),
            "{rows}: {statuses}"
        );
    }
}

#[test]
fn opening_balances_are_read_as_a_spreadsheet_saves_them() {
    let amounts = [
        "\"€1,500.50\"",
        "\u{2212}1.00",
        "\"(1,400.00)\"",
        "-€2.00",
        "4.00-",
        "8 EUR",
    ];
    let accounts = [
        "clearing:CORRESPONDENTS",
        OVERDRAFT_ACCOUNT,
        "CUST:1",
        "CUST:2",
        "CUST:3",
        "CUST:4",
    ];
    let rows: String = accounts
        .iter()
        .zip(amounts)
        .map(|(account, amount)| format!("{account},eur,{amount}\n"))
        .collect();
    let import = |total: &str| {
        let (csv, mut ledger) = (
            format!("account,currency,amount\n{rows}Total,,{total}\n"),
            MemoryLedger::default(),
        );
        let result = payments::import_opening_balances(
            csv.as_bytes(),
            &support::mapping(),
            &mut ledger,
            &mut no_progress(),
            &mut Vec::new(),
        );
        (result.map(drop).map_err(|error| error.code()), ledger.rows.len())
    };
    assert_eq!(import("€101.50"), (Ok(()), 6));
    assert_eq!(import("€101.00"), (Err("PAY-0005"), 0));
}

#[test]
fn total_is_detected_in_any_position() {
    let row = format!("1,{OVERDRAFT_ACCOUNT},{},60.00,EUR,,\n", own_iban(1));
    let with_debtor = format!("Total,{OVERDRAFT_ACCOUNT},,#");
    for total in [
        "Total,,,#,EUR",
        "Total,-,-,#,EUR",
        "TOTAL,#",
        "Total: # EUR",
        "Total,,,,,,#",
        &with_debtor,
    ] {
        for (amount, expected) in [("60.00", "ACSC"), ("6.00", "AM10")] {
            let total = total.replace('#', amount);
            assert_eq!(
                TestBank::new().import(&format!("{HEADER}{row}{total}\n")),
                expected,
                "{total}"
            );
            if !total.contains('-') {
                assert_eq!(
                    TestBank::new().import(&format!("Payroll,,,2026\n{total}\n{HEADER}{row}")),
                    expected,
                    "{total} above"
                );
            }
        }
    }
    assert_eq!(
        TestBank::new().import(&format!("Total payroll 2026\n{HEADER}{row}Total payments: 1\n")),
        "ACSC"
    );
}

#[test]
fn changing_the_time_zone_does_not_hide_a_match() {
    let mut bank = TestBank::new();
    assert_eq!(
        bank.import_csv("2026-11-20T19:30:00Z", &[("A", 1, 10, "")]),
        "ACSC"
    );
    bank.mapping = support::mapping();
    assert_eq!(
        bank.import_csv("2026-11-20T19:30:00Z", &[("A", 1, 10, "")]),
        "again"
    );
    assert_eq!(bank.import_csv("2026-11-20", &[("B", 1, 10, "")]), "AM05");
}

#[test]
fn a_row_with_another_end_to_end_id_is_not_reported_as_paid() {
    let csv = |invoice: &str| {
        format!(
            "payment_id,debtor_account,creditor_account,amount,currency,end_to_end_id\n1,{OVERDRAFT_ACCOUNT},{},5,EUR,{invoice}\n",
            own_iban(1)
        )
    };
    let mut bank = TestBank::new();
    assert_eq!(
        ["INV-1", "INV-2", "INV-1", ""].map(|invoice| bank.import(&csv(invoice))),
        ["ACSC", "AM05", "again", "again"]
    );
}

#[test]
fn a_reference_that_paid_rows_share_still_reveals_a_correction() {
    let mut bank = TestBank::new();
    assert_eq!(
        bank.import_csv("2026-11-22", &[("S", 1, 10, ""), ("S", 2, 20, "")]),
        "ACSC ACSC"
    );
    assert_eq!(bank.import_csv("2026-11-22", &[("S", 1, 11, "")]), "AM05");
    assert_eq!(bank.import_csv("2026-11-22", &[("S", 3, 30, "")]), "ACSC");
}

#[test]
fn an_old_undated_file_that_was_just_paid_is_recognized_in_a_new_export() {
    let mut bank = TestBank::new();
    for (id, created, expected) in [
        ("M", "2026-08-01T08:00:00", "ACSC"),
        ("N", "2026-11-22T08:00:00", "AM05"),
    ] {
        assert_eq!(
            bank.import(&rent_message(id, created, "<Dt>1999-01-01</Dt>")),
            expected
        );
    }
}

#[test]
fn a_payment_that_an_application_holds_or_has_booked_is_a_duplicate() {
    use TransferFlags as Flags;
    for (flags, timeout, user_data_32, resolution, expected) in [
        (Flags::PENDING, 0, 0, None, "AM05 ACSC"),
        (Flags::PENDING, 60, 0, None, "ACSC ACSC"),
        (
            Flags::PENDING,
            0,
            0,
            Some(Flags::POST_PENDING_TRANSFER),
            "AM05 ACSC",
        ),
        (
            Flags::PENDING,
            0,
            0,
            Some(Flags::VOID_PENDING_TRANSFER),
            "ACSC ACSC",
        ),
        (Flags::empty(), 0, 20_261_001, None, "AM05 ACSC"),
        (Flags::empty(), 0, 20_261_120, None, "AM05 ACSC"),
        (Flags::empty(), 0, 20_261_122, None, "AM05 ACSC"),
    ] {
        let mut bank = TestBank::new();
        assert_eq!(bank.import_csv("2026-11-22", &[("A", 1, 1, "")]), "ACSC");
        let payment = Transfer {
            id: TransferId(1),
            amount: Amount(1_000),
            flags,
            timeout,
            user_data_32,
            timestamp: TimestampNs(0),
            ..bank.ledger.rows[0].0.transfer
        };
        let resolution = resolution.map(|flags| Transfer {
            id: TransferId(2),
            pending_id: payment.id,
            flags,
            ..payment
        });
        for transfer in std::iter::once(payment).chain(resolution) {
            assert_eq!(
                bank.ledger.book_transfer(transfer).result,
                CreateTransferResult::Created
            );
        }
        bank.ledger.advance_to("2026-11-22T07:00Z");
        assert_eq!(
            bank.import_csv("2026-11-22", &[("B", 1, 10, ""), ("C", 1, 10, "")]),
            expected,
            "{payment:?} {resolution:?}"
        );
    }
}

#[test]
fn a_payment_counts_as_paid_until_it_is_refunded_in_full() {
    let mut bank = TestBank::new();
    assert_eq!(bank.import_csv("2026-11-22", &[("01", 1, 10, "")]), "ACSC");
    let paid = bank.ledger.rows[0].0.transfer;
    for expected in ["again", "NARR"] {
        bank.ledger.refund(paid, 500);
        for id in ["01", "1"] {
            assert_eq!(bank.import_csv("2026-11-22", &[(id, 1, 10, "")]), expected);
        }
    }
}

#[test]
fn debtors_and_references_are_looked_up_in_batches() {
    let [few, many] = [10, 500].map(|debtors: u64| {
        let mut csv = "payment_id,batch_id,uetr,debtor_account,creditor_account,amount,currency\n".to_owned();
        for number in 1..=debtors {
            csv += &format!(
                "{number},B{number},{number:032},{},{OVERDRAFT_ACCOUNT},1,EUR\n",
                own_iban(number)
            );
        }
        let mut bank = TestBank::new();
        bank.import(&csv);
        bank.ledger.history_requests
    });
    assert_eq!(few, many);
}

#[test]
fn an_undated_file_is_not_paid_again_in_another_time_zone() {
    for (window, is_from_release, expected) in [(0, false, "again"), (1, false, "again"), (0, true, "AM05")] {
        let mut bank = TestBank::new();
        let text = format!(
            "{}\n[payments]\nundated_window_days = {window}\n",
            support::MAPPING
        );
        bank.mapping = Mapping::parse(&text, "mapping.toml").unwrap();
        let file = rent_message("M", "2026-11-20T10:30:00Z", "<Dt>1999-01-01</Dt>");
        bank.mapping.set_time_zone("Pacific/Pago_Pago").unwrap();
        assert_eq!(bank.import(&file), "ACSC");
        if is_from_release {
            let stored = bank.ledger.rows[0].1.as_mut().unwrap();
            *stored = String::from_utf8_lossy(stored)
                .replace("file_created_at", "unknown")
                .into_bytes();
        }
        bank.mapping.set_time_zone("Pacific/Kiritimati").unwrap();
        assert_eq!(bank.import(&file), expected);
    }
}

#[test]
fn the_refusal_of_a_reversed_payment_names_its_replacement() {
    let mut bank = TestBank::new();
    let text = rent_message("M", "2026-11-22T08:00:00", "<Dt>2026-11-22</Dt>");
    assert_eq!(bank.import(&text), "ACSC");
    let paid = bank.ledger.rows[0].0.transfer;
    bank.ledger.refund(paid, paid.amount.0);
    bank.ledger.book_transfer(Transfer {
        id: TransferId(77),
        user_data_32: 20_261_123,
        timestamp: TimestampNs(0),
        ..paid
    });
    let metadata = bank.ledger.rows[0].1.clone();
    bank.ledger.rows.last_mut().unwrap().1 = metadata;

    let mut file = open_payments_from_bytes(text.as_str().into(), &bank.mapping).unwrap();
    let options = support::import_options(&bank.ledger);
    let report = import_collecting(
        &bank.mapping,
        &options,
        file.as_mut(),
        &mut bank.ledger,
        &mut no_progress(),
    )
    .unwrap();
    let outcome = format!("{:?}", report.batches[0].payments[0].outcome);
    assert!(outcome.contains("replaced by transfer 77,"), "{outcome}");
}

#[test]
fn no_mapping_lets_a_suspected_duplicate_be_paid_without_a_confirmation() {
    for setting in ["", "repeated = 'warn'", "repeated = 'refuse'"] {
        let mut bank = TestBank::new();
        let text = format!("{}\n[payments]\n{setting}\n", support::MAPPING);
        bank.mapping = Mapping::parse(&text, "mapping.toml").unwrap();
        let statuses = ["A", "B"].map(|id| bank.import_csv("2026-11-22", &[(id, 1, 10, "Invoice 4711")]));
        assert_eq!(statuses, ["ACSC", "AM05"], "{setting}");
    }
}
