//! An accountant's files with every control on, and how the general ledger and the search show their entries.

use super::closing::{CHART, EUR, USD, close, open, report, set_chart};
use super::hledger::all_entries;
use super::model::{Bank, items, text};
use harness::wait::eventually;
use serde_json::{Value, json};

const HEADER: &str = "entry,date,account,debit,credit,currency,description\n";

fn rent(number: &str, day: &str, amount: &str) -> String {
    format!("{number},{day},5100,{amount},,,Rent\n,,1000,,{amount},EUR\n")
}

/// The exit code and all output.
fn upload(bank: &Bank, rows: &str, flags: &str) -> String {
    let path = bank.write("journal.csv", &format!("{HEADER}{rows}"));
    let output = bank.admin.run(format!("report journal {path} {flags}").trim());
    format!("exit {} {} {}", output.code, output.stdout, output.stderr)
}

#[track_caller]
fn assert_upload(bank: &Bank, rows: &str, code: u8, message: &str) {
    let output = upload(bank, rows, "");
    assert!(
        output.starts_with(&format!("exit {code}")) && output.contains(message),
        "{output}"
    );
}

fn spent(bank: &Bank) -> Value {
    report(bank, "income-statement?ledger=978")["result"].take()
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_journal_file_books_once_and_only_if_all_its_entries_can() {
    let bank = &mut Bank::start(2);
    set_chart(bank, &CHART);
    let [cash, _] = open(bank, EUR, "EUR", [1000, 5100]);
    open(bank, USD, "USD", [1000]);
    let april = rent("A-1", "2020-04-30", "1.00") + &rent("A-2", "2020-04-01", "2.00");
    assert!(upload(bank, &april, "--dry-run").contains("0 booked, 0 booked earlier, 2 not booked"));
    assert_eq!(spent(bank), "0");
    assert_upload(bank, &april, 0, "2 booked, 0 booked earlier");
    let czech = bank.environment.path("czech.csv");
    let rows = b"C-1,2020-04-30,5100,1.00,,,Dvo\xf8\xe1k\n,,1000,,1.00,EUR\n";
    std::fs::write(&czech, [HEADER.as_bytes(), rows].concat()).unwrap();
    let preview = format!("report journal {} --dry-run", czech.display());
    bank.admin
        .run(&preview)
        .assert_fails(1, &["PAY-0005: line 2: the text", "encoding"]);
    let named = bank.admin.run_ok(&format!("{preview} --encoding windows-1250"));
    assert!(named.stdout.contains("Dvořák"), "{named:#?}");
    close(bank, "2020-04");
    let may = rent("M-1", "2020-05-01", "4.00");
    for (rows, code, message) in [
        (
            rent("a-01", "2020-05-30", "1.00"),
            2,
            "already booked with another date",
        ),
        (
            rent("A-1", "2020-04-30", "1.01"),
            2,
            "already booked with another date",
        ),
        (rent("A-3", "2020-04-30", "1.00"), 2, "is in a closed period"),
        (
            rent("M-2", "2020-05-01", "1.00").replace("EUR", ""),
            1,
            "matches several accounts",
        ),
        (
            rent("M-2", "2020-05-01", "1.00").replace("EUR", "USD"),
            1,
            "has debits of",
        ),
        (
            rent("M-2", "2020-05-01", "1.00").replace("5100", "2"),
            1,
            "is not the code",
        ),
        (rent("M-2", "2020-05-01", "1.001"), 1, "has 2 decimals"),
    ] {
        assert_upload(bank, &format!("{may}{rows}"), code, message);
    }
    let stale = bank.admin.try_request(
        "POST",
        "/v1/journal-files?previewed=00",
        "Content-Type: text/csv\r\n",
        &format!("{HEADER}{may}"),
    );
    assert_eq!(stale.unwrap().0, 400);
    let rule = r#"forbid (principal in Role::"teller", action == Action::"createTransaction", resource);"#;
    let policies = format!("{}\n{rule}", text(&bank.get("/v1/access/policies")["policies"]));
    bank.change("PUT", "/v1/access/policies", &json!({ "policies": policies }));
    let by_teller = bank.teller.client.run(&format!(
        "report journal {}",
        bank.write("may.csv", &format!("{HEADER}{may}"))
    ));
    assert!(by_teller.stderr.contains("(createTransaction)"), "{by_teller:?}");
    assert_eq!(spent(bank), "-300");

    bank.restore(0, "");
    assert_eq!(bank.replay().code, 0);
    assert_upload(bank, &(april + &may), 0, "1 booked, 2 booked earlier");
    let entries = all_entries(
        bank,
        "general-ledger?ledger=978&presentation=fiscal&author=true",
        2,
    );
    let shown = entries
        .iter()
        .map(|it| (text(&it["reference"]), it["authors"].is_object()));
    assert_eq!(
        Vec::from_iter(shown),
        [("A-2", false), ("A-1", false), ("M-1", true)]
    );
    assert_eq!(
        items(&bank.post("/v1/payments/query", &json!({ "text": "m 1" }))["payments"]).len(),
        1
    );
    bank.freeze_account(cash.id);
    assert_upload(bank, "F,2020-05-02,1000,1,,EUR\n,,5100,,1\n", 2, "compliance");
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_general_ledger_names_the_maker_and_the_approver_of_a_file() {
    for shards in [1, 2] {
        let bank = &mut Bank::start(shards);
        let [payer, _, payee] = bank.own_accounts();
        let entry = |number: u64, amount: u64| {
            format!("J{number},2020-04-30,#{payer},{amount}\n,,#{payee},,{amount}\n")
        };
        // A finished proposal keeps fewer transfers than this, so the journal is read.
        let file = String::from_iter((1..12).map(|it| entry(it, 1)))
            + &entry(12, bank.model.approval_limit / 100 + 1);
        assert_upload(bank, &file, 1, "waits as proposal");
        assert_upload(bank, &entry(12, 1), 2, "another file with this number waits");
        bank.get_approval_for(&format!(
            "report journal {}",
            bank.write("large.csv", &format!("{HEADER}{file}"))
        ));
        eventually(|| upload(bank, &file, "--dry-run").contains("12 booked earlier"));
        assert_upload(bank, &entry(13, 1), 0, "1 booked,");
        set_chart(bank, &CHART);
        bank.environment.kill_and_restart();

        let query = format!("general-ledger?ledger=1&presentation=fiscal&author=true&account_id={payer}");
        let entries = all_entries(bank, &query, 5);
        assert_eq!(entries, all_entries(bank, &query, 1_000));
        let [maker, approver] =
            [&bank.admin, &bank.environment.approvers[0]].map(|it| it.get("/v1/access/me")["name"].take());
        for entry in &entries[..12] {
            assert_eq!(entry["authors"], json!({ "maker": maker, "approver": approver }));
        }
        assert_eq!(entries[12]["authors"], json!({ "maker": maker }));
        let account = &report(bank, &query)["sections"][0]["lines"][0];
        assert_eq!(entries.last().unwrap()["balance"], account["amounts"]["closing"]);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn opening_balances_count_on_their_date_unless_it_is_closed() {
    let bank = &mut Bank::start(1);
    let mapping = bank.write("mapping.toml", payments::demo::MAPPING_TOML);
    let import = |account: &str, day: &str| {
        let file = bank.write(
            "opening.csv",
            &format!("account,currency,amount\n{account},EUR,5.00\n"),
        );
        bank.admin
            .run(&format!(
                "payment-file import --mapping {mapping} --opening {file} --opening-date {day}"
            ))
            .code
    };
    let [first, second] = ["KZ059980000000000101", "KZ219980000000000201"];
    assert_eq!([import(first, "2999-01-01"), import(first, "2020-04-30")], [1, 0]);
    close(bank, "2020-04");
    assert_eq!(
        [
            import(first, "2020-04-30"),
            import(first, "2020-05-31"),
            import(second, "2020-04-30")
        ],
        [0, 2, 2]
    );
    for (period, debits) in [("to=2020-04-30", "500"), ("from=2020-05-01", "0")] {
        assert_eq!(
            report(bank, &format!("trial-balance?ledger=978&{period}"))["sections"][0]["total"]["debits"],
            debits
        );
    }
}
