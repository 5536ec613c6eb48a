//! Tests CSV payment files and the errors for invalid mapping files.

use crate::support;

use payments::{Mapping, PaymentsError, read_csv};
use support::{MAPPING, MemoryLedger, foreign_iban, fund, mapping, no_progress, own_iban, statuses};

fn import_csv(ledger: &mut MemoryLedger, csv: &[u8]) -> Result<Vec<String>, PaymentsError> {
    let file = read_csv(csv, &mapping(), &mut no_progress())?;
    let report = support::import_payments(&mapping(), &file, ledger)?;
    Ok(statuses(&report))
}

fn funded_ledger() -> MemoryLedger {
    let mut ledger = MemoryLedger::default();
    fund(
        &mut ledger,
        &[(&own_iban(1), "EUR", "1000.00"), (&own_iban(2), "EUR", "1000.00")],
    );
    ledger
}

fn sample_csv(delimiter: char) -> String {
    let rows = [
        "payment_id,debtor_account,creditor_account,amount,currency,creditor_agent,remittance".to_owned(),
        format!("A1,{},{},10.50,EUR,,Rent", own_iban(1), own_iban(3)),
        format!("A2,{},{},1,EUR,DEUTDEFF,", own_iban(1), foreign_iban(1)),
        format!("A3,{},{},2000,EUR,,\"too much\"", own_iban(2), own_iban(3)),
        format!("A1,{},{},3,EUR,,again", own_iban(2), own_iban(3)),
        format!(",{},{},3,EUR,,no id", own_iban(2), own_iban(3)),
        format!("A5,{},{},3,EUR,,short", own_iban(2), own_iban(3)).replace(",,short", ""),
        format!("A6,{},DE00,x,CHF,NOBIC,", own_iban(2)),
    ];
    rows.join("\n").replace(',', &delimiter.to_string()) + "\n"
}

#[test]
fn every_delimiter_gives_the_same_outcome_and_reimport_is_idempotent() {
    let mut ledger = funded_ledger();
    for (round, delimiter) in [',', ';', '\t'].into_iter().enumerate() {
        let before = ledger.snapshot();
        let outcomes =
            import_csv(&mut ledger, sample_csv(delimiter).as_bytes()).expect("the import succeeds");
        let paid_status = if round == 0 { "ACSC" } else { "again" };
        // The fourth row has the id of the first but a different debtor, so both are paid.
        assert_eq!(
            outcomes,
            [
                paid_status,
                paid_status,
                "AM04",
                paid_status,
                "FF01",
                paid_status,
                "AM12+RC04+AM03"
            ]
        );
        assert_eq!(ledger.snapshot() == before, round > 0);
    }
    let csv = sample_csv(',').replace(",10.50,", ",,");
    let file = read_csv(csv.as_bytes(), &mapping(), &mut no_progress()).expect("the file is read");
    let issue = &file.batches[0].payments[0].issues[0];
    assert_eq!(issue.sentence(), "amount is empty");
}

#[test]
fn ids_do_not_depend_on_file_name_or_row_order() {
    let mut ledger = funded_ledger();
    let csv = sample_csv(',');
    import_csv(&mut ledger, csv.as_bytes()).expect("the import succeeds");
    let mut lines: Vec<&str> = csv.lines().collect();
    lines.swap(1, 2);
    let outcomes = import_csv(&mut ledger, lines.join("\r\n").as_bytes()).expect("the import succeeds");
    assert_eq!(outcomes[..2], ["again", "again"]);
}

#[test]
fn missing_unknown_or_duplicate_columns_reject_the_file() {
    for (csv, expected) in [
        (
            "payment_id,debtor_account,creditor_account,amount\n",
            "line 1: currency: this column is missing",
        ),
        (
            "payment_id,debtor_account,creditor_account,amount,currency,amount\n",
            "line 1: amount: this column appears twice",
        ),
        (
            "payment_id,debtor_account,creditor_account,amount,currency,colour\n",
            "line 1: colour: unknown column",
        ),
        ("", "payment_id: this column is missing"),
    ] {
        let error = read_csv(csv.as_bytes(), &mapping(), &mut no_progress())
            .expect_err("the file is rejected")
            .to_string();
        assert!(
            error.starts_with("PAY-0005") && error.contains(expected),
            "{error}"
        );
    }
    let csv = format!(
        "payment_id,debtor_account,creditor_account,amount,currency\nA,{},{},\"1,EUR\nB,a,b,2,EUR\n",
        own_iban(1),
        own_iban(2)
    );
    let error = read_csv(csv.as_bytes(), &mapping(), &mut no_progress())
        .expect_err("a quote is unclosed")
        .to_string();
    assert!(
        error.starts_with("PAY-0005: line 2: ") && error.contains("cell 4"),
        "{error}"
    );
}

#[test]
fn mapping_selects_the_decimal_comma_and_encoding() {
    let text = MAPPING.replace(
        "[transfer_codes]",
        "[csv]\nencoding = \"windows-1252\"\ndecimal_comma = true\n[transfer_codes]",
    );
    let german_mapping = Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let csv = format!(
        "payment_id;debtor_account;creditor_account;amount;currency;creditor_name\nA;{};{};10,50;EUR;M\u{fc}ller\nB;{};{};1.000,50;EUR;x\n",
        own_iban(1),
        own_iban(2),
        own_iban(1),
        own_iban(2)
    );
    let bytes: Vec<u8> = csv
        .chars()
        .map(|c| u8::try_from(u32::from(c)).expect("the character fits one byte"))
        .collect();
    let file = read_csv(&bytes, &german_mapping, &mut no_progress()).expect("the file parses");
    let payments = &file.batches[0].payments;
    assert_eq!(payments[0].creditor.name.as_deref(), Some("Müller"));
    assert_eq!(payments[0].amount, payments::Decimal::parse("10.50").ok());
    assert_eq!(payments[1].amount, payments::Decimal::parse("1000.50").ok());
    let error = read_csv(&bytes, &mapping(), &mut no_progress())
        .expect_err("the file is not UTF-8")
        .to_string();
    assert!(error.starts_with("PAY-0001: line 2"), "{error}");

    let with_encoding = |mut mapping: Mapping, label: &str, bytes: &[u8]| {
        mapping.encoding = label.parse().ok();
        read_csv(bytes, &mapping, &mut no_progress()).expect("the file parses")
    };
    assert_eq!(with_encoding(mapping(), "windows-1252", &bytes), file);
    let as_utf8 = with_encoding(german_mapping.clone(), "utf-8", csv.as_bytes());
    assert_eq!((&as_utf8.batches, &as_utf8.issues), (&file.batches, &file.issues));

    let garbled = read_csv(csv.as_bytes(), &german_mapping, &mut no_progress()).expect("the file parses");
    assert_eq!(garbled.issues[0].line, 2);
    let report = support::import_payments(&german_mapping, &garbled, &mut funded_ledger())
        .expect("the import succeeds");
    assert_eq!(statuses(&report), ["FF01", "FF01"]);
    let joined = [csv.as_bytes(), &bytes].concat();
    let error = read_csv(&joined, &german_mapping, &mut no_progress())
        .expect_err("the file has two encodings")
        .to_string();
    assert!(
        error.starts_with("PAY-0001: line 2: the text looks like UTF-8"),
        "{error}"
    );
}

#[test]
fn mapping_errors_name_the_file_line_and_field() {
    for (from, to, expected) in [
        ("code = 2010", "code = 0", "own[0].code: must not be 0"),
        ("code = 2010", "code = 70000", "code: "),
        ("code = 2010", "kode = 2010", "kode"),
        (
            "iban_prefix = \"KZ??998\"",
            "iban_prefix = \"KZ\"",
            "own[0].iban_prefix: needs country",
        ),
        (
            "scheme = \"CUST\"\nid_prefix = \"\"",
            "scheme = \"CUST\"",
            "own[1].iban_prefix: exactly one",
        ),
        (
            "currencies = [\"EUR\"]",
            "currencies = [\"CHF\"]",
            "own[1].currencies: \"CHF\" is not defined in",
        ),
        (
            "currency = \"EUR\"",
            "currency = \"CHF\"",
            "clearing[0].currency: \"CHF\" is not defined in",
        ),
        (
            "code = \"KWD\"",
            "code = \"ABC\"",
            "currency[2].ledger: ABC is not in ISO 4217",
        ),
        (
            "code = \"KWD\"",
            "code = \"EUR\"",
            "currency[2].ledger: ledger 978 already has a currency",
        ),
        (
            "code = \"KWD\"",
            "code = \"KWD\"\nscale = 19",
            "currency[2].scale",
        ),
        ("TULPKZKA", "TULP", "bank.bics: \"TULP\" is not a BIC"),
        ("debits_must_not_exceed_credits\"]", "linked\"]", "flags"),
        ("[bank]", "[bank", "mapping.toml: line 4"),
        (
            "overdraft = [",
            "overdraft = [\"CUST:1\", \"77\",\n",
            "line 2: overdraft[1]: \"77\" does not match any [[own]] rule",
        ),
        (
            "overdraft = [",
            "overdraft = [\"KZ499980000000000001\", ",
            "line 2: overdraft[0]: \"KZ499980000000000001\" has wrong check digits",
        ),
    ] {
        assert!(MAPPING.contains(from), "{from}");
        let error = Mapping::parse(&MAPPING.replacen(from, to, 1), "mapping.toml")
            .expect_err(to)
            .to_string();
        assert!(
            error.starts_with("PAY-0006: mapping.toml: ") && error.contains(expected),
            "{error}\nfor {to}"
        );
        let has_line = error.contains(": line ") || error.contains("bank.bics");
        assert!(has_line, "{error}");
    }
}

#[test]
fn rows_are_reported_by_their_first_line() {
    let header = "payment_id,debtor_account,creditor_account,amount,currency";
    let row = format!("A,{},{},x,EUR", own_iban(1), own_iban(2));
    for newline in ["\n", "\r\n"] {
        for (lines, expected) in [
            (vec![header, &row, &row, &row], [2, 3, 4]),
            (vec![header, "", "", &row, &row, "", &row, ""], [4, 5, 7]),
            (vec!["", header, &row, &row, &row], [3, 4, 5]),
            (
                vec![&format!("{header},\"x_two{newline}lines\""), &row, &row, &row],
                [3, 4, 5],
            ),
        ] {
            let csv = lines.join(newline);
            let file = read_csv(csv.as_bytes(), &mapping(), &mut no_progress()).expect("the file parses");
            let payments: Vec<_> = file.batches.iter().flat_map(|batch| &batch.payments).collect();
            let lines: Vec<u64> = payments.iter().map(|payment| payment.line).collect();
            assert_eq!(lines, expected, "{csv:?}");
            assert!(
                payments
                    .iter()
                    .all(|payment| payment.issues.iter().all(|issue| issue.line == payment.line)),
                "{csv:?}"
            );
        }
        let quoted = [
            header,
            &row,
            "",
            &format!("A,\"{0}{newline}\",{0},1,EUR", own_iban(1)),
            &row,
        ]
        .join(newline);
        let file = read_csv(quoted.as_bytes(), &mapping(), &mut no_progress()).expect("the file parses");
        let payments = file.batches.iter().flat_map(|batch| &batch.payments);
        assert_eq!(
            payments.map(|payment| payment.line).collect::<Vec<_>>(),
            [2, 4, 6]
        );
    }
}

#[test]
fn a_blank_line_before_the_header_does_not_decide_the_delimiter() {
    let csv = format!("\n{}", sample_csv(';'));
    let outcomes = import_csv(&mut funded_ledger(), csv.as_bytes()).expect("the import succeeds");
    assert_eq!(outcomes[0], "ACSC");
}

/// Parses a CSV file with the given options, and returns the id, amount and first issue of each payment.
fn parse_payments(csv: &str, options: &str) -> Vec<(String, String, String)> {
    let text = MAPPING.replace("[transfer_codes]", &format!("[csv]\n{options}\n[transfer_codes]"));
    let mapping = Mapping::parse(&text, "mapping.toml").expect("the mapping is valid");
    let file = read_csv(csv.as_bytes(), &mapping, &mut no_progress())
        .unwrap_or_else(|error| panic!("{error}\n{csv}"));
    let payments = file.batches.into_iter().flat_map(|batch| {
        let issues = batch.issues;
        batch
            .payments
            .into_iter()
            .map(move |payment| (payment, issues.clone()))
    });
    payments
        .map(|(payment, issues)| {
            let first_issue = payment.issues.iter().chain(&issues).next();
            (
                payment.instruction_id.unwrap_or_default(),
                payment.amount.map(|amount| amount.to_text()).unwrap_or_default(),
                first_issue
                    .map(|issue| format!("{}: {}", issue.path, issue.text))
                    .unwrap_or_default(),
            )
        })
        .collect()
}

fn valid_payment(id: &str, amount: &str) -> (String, String, String) {
    (id.to_owned(), amount.to_owned(), String::new())
}

#[test]
fn spreadsheet_decorations_are_ignored() {
    let header = "payment_id;debtor_account;creditor_account;amount;currency;remittance";
    let row = format!("S-1;{};{};100.00;EUR;Rent", own_iban(1), own_iban(3));
    let plain = format!("{header}\n{row}\n");
    for (description, csv) in [
        ("plain", plain.clone()),
        ("sep", format!("sep=;\n{plain}")),
        ("quoted sep", format!("\"sep=;\"\n{plain}")),
        ("a byte order mark", format!("\u{feff}{plain}")),
        ("an empty last column", format!("{header};\n{row};\n")),
        ("trailing empty cells omitted", plain.replace(";Rent", "")),
        ("empty rows", format!("{header}\n;;;;;\n\n{row}\n;;;;;\n;;;;;\n")),
        (
            "a title",
            format!("Rents of November;;;;;\n;;;;;\nSteppe Co;;2026;;;\n{plain}"),
        ),
        (
            "free-form header names",
            plain.replace("payment_id;debtor_account", "Payment ID; DEBTOR ACCOUNT "),
        ),
        ("a total", format!("{plain};;;100.00;;\n")),
        ("a labelled total", format!("{plain}Total;;;100.00;EUR;\n")),
        ("a Russian total", format!("{plain};;Итого:;100.00;;\n")),
        (
            "a remark",
            format!("{plain}Prepared by the accounts department;;;;;\n"),
        ),
        ("a repeated header", format!("{plain}{header}\n")),
        ("a legacy end-of-file marker", format!("{plain}\u{1a}")),
        ("lines that end in CR", plain.replace('\n', "\r")),
        ("pipes", plain.replace(';', "|")),
    ] {
        let expected = [valid_payment("S-1", "100.00")];
        assert_eq!(parse_payments(&csv, ""), expected, "{description}");
    }
}

/// A file with one payment for each text, which has the amount and optionally the date.
fn csv_with_amounts(amounts: &[&str]) -> String {
    let mut csv =
        "Salaries\npayment_id;debtor_account;creditor_account;currency;amount;execution_date\n".to_owned();
    for (id, amount) in amounts.iter().enumerate() {
        csv += &format!("{id};{};{};KWD;{amount}\n", own_iban(1), own_iban(3));
    }
    csv
}

#[test]
fn a_file_shows_its_decimal_mark_unless_the_mapping_sets_it() {
    // An empty result is a refused amount.
    for (amounts, options, expected) in [
        (["250", "980,5", "1.250,50"], "", ["250", "980.5", "1250.50"]),
        (["1,250", "250", "980,5"], "", ["1.250", "250", "980.5"]),
        (["1,250", "1.250", "980.5"], "", ["", "1.250", "980.5"]),
        (["1.500", "1.250", "250"], "", ["1.500", "1.250", "250"]),
        // A row with an invalid date settles no other amount.
        (["1,250", "980,5;2026-13-45", "250"], "", ["", "", "250"]),
        (
            ["1,250", "980,5;2026-13-45", "2,5"],
            "",
            ["1.250", "980.5", "2.5"],
        ),
        (["1", "980,5;2026-13-45", "250"], "", ["1", "980.5", "250"]),
        (
            ["1,250", "980,5", "980.5"],
            "decimal_comma = true",
            ["1.250", "980.5", ""],
        ),
        (
            ["1,250", "980,5", "250"],
            "decimal_comma = false",
            ["", "", "250"],
        ),
        (
            ["1,250", "980,5", "250"],
            "thousands_separator = ','",
            ["1250", "", "250"],
        ),
    ] {
        let payments = parse_payments(&csv_with_amounts(&amounts), options);
        let found = Vec::from_iter(payments.iter().map(|(_, amount, _)| amount.as_str()));
        assert_eq!(found, expected, "{amounts:?} {options}");
    }
}

#[test]
fn a_file_that_mixes_conventions_is_refused_with_both_lines() {
    for (rows, column) in [
        (["980,5", "1", "980.5"], "amount"),
        (["155.250", "1", "155,5"], "amount"),
        (["1.250", "1", "1,250"], "amount"),
        (["1,250", "1", "1.250"], "amount"),
        (["1;22/11/2026", "1;2026-11-22", "1;11/22/2026"], "execution_date"),
    ] {
        let error = read_csv(csv_with_amounts(&rows).as_bytes(), &mapping(), &mut no_progress())
            .expect_err("the rows disagree")
            .to_string();
        assert!(
            error.starts_with(&format!("PAY-0005: line 5: {column}: ")) && error.contains("line 3"),
            "{error}"
        );
    }
}

#[test]
fn an_amount_that_its_comma_has_split_is_refused_even_if_the_last_cell_is_empty() {
    for (cells, is_paid) in [
        ("1,250.00,", false),
        ("980,50,", false),
        ("1,250,000.00,,", false),
        ("980,Rent,", true),
        ("980.00,50,", true),
        ("980,50", true),
    ] {
        let csv = format!(
            "payment_id,debtor_account,creditor_account,currency,amount,remittance\nS-1,{},{},EUR,{cells}\n",
            own_iban(1),
            own_iban(3)
        );
        let (_, _, issue) = &parse_payments(&csv, "")[0];
        assert_eq!(issue.is_empty(), is_paid, "{cells}: {issue}");
    }
}

#[test]
fn the_words_of_a_file_in_a_code_page_are_shown_as_they_were_read() {
    let text = MAPPING.replace(
        "[transfer_codes]",
        "[csv]\nencoding = 'windows-1251'\n[transfer_codes]",
    );
    let mapping = Mapping::parse(&text, "mapping.toml").unwrap();
    let header = "payment_id;debtor_account;creditor_account;amount;currency;remittance";
    let start = format!("{header}\nS-1;{};{};1;EUR;", own_iban(1), own_iban(3));
    let file = read_csv(
        &[start.as_bytes(), b"M\xfcller\n"].concat(),
        &mapping,
        &mut no_progress(),
    )
    .unwrap();
    assert!(file.notes[0].ends_with("\"Mьller\""), "{:?}", file.notes);
}

#[test]
fn skipped_rows_are_reported() {
    let csv = format!("{}Total,,,2013.5,EUR,,\n", sample_csv(','));
    let file = read_csv(csv.as_bytes(), &mapping(), &mut no_progress()).expect("the file parses");
    assert_eq!(file.notes, ["skipped line 9: a total, not a payment"]);
}

#[test]
fn unquoted_delimiter_does_not_shift_cells_silently() {
    let header = "payment_id;debtor_account;creditor_account;amount;currency;remittance";
    let csv = format!(
        "{header}\nS-1;{};{};100.00;EUR;Rent; November\n",
        own_iban(1),
        own_iban(3)
    );
    let payments = parse_payments(&csv, "");
    assert!(payments[0].2.contains("\"November\" in cell 7"), "{payments:?}");
    let quoted = csv.replace("Rent; November", "\"Rent; \"\"November\"\"\nand heat\"");
    assert_eq!(parse_payments(&quoted, ""), [valid_payment("S-1", "100.00")]);
    let unclosed_quote = format!(
        "{header}\nS-1;{0};{1};\"10;EUR;x\nS-2;{0};{1};\"20\";EUR;x\n",
        own_iban(1),
        own_iban(3)
    );
    let error = read_csv(unclosed_quote.as_bytes(), &mapping(), &mut no_progress())
        .expect_err("an unclosed quote swallows the next row")
        .to_string();
    assert!(
        error.starts_with("PAY-0005: line 2: amount") && error.contains("closing quote"),
        "{error}"
    );
}

#[test]
fn custom_header_names_are_resolved_through_the_mapping() {
    let csv = format!(
        "Nr;Auftraggeber;Empfänger;Betrag;Währung;Datum;Notiz\n7;{};{};1.234,56;eur;03/04/2026;geprüft\n",
        own_iban(1),
        own_iban(3)
    );
    let error = read_csv(csv.as_bytes(), &mapping(), &mut no_progress())
        .expect_err("the header names are unknown")
        .to_string();
    assert!(error.contains("csv.columns"), "{error}");
    let options = "decimal_comma = true\ndate_order = \"dmy\"\nignore_columns = [\"Notiz\"]\n[csv.columns]\n\
                   payment_id = \"Nr\"\ndebtor_account = \"Auftraggeber\"\ncreditor_account = [\"Empfänger\"]\n\
                   amount = \"betrag\"\ncurrency = \"Währung\"\nexecution_date = \"Datum\"";
    assert_eq!(parse_payments(&csv, options), [valid_payment("7", "1234.56")]);
    let without_date_order = parse_payments(&csv, &options.replace("date_order = \"dmy\"", ""));
    assert!(
        without_date_order[0].2.contains("two dates"),
        "{without_date_order:?}"
    );
    let with_unknown_column = sample_csv(',').replacen("remittance", "remittance,Notiz", 1);
    let error = read_csv(with_unknown_column.as_bytes(), &mapping(), &mut no_progress())
        .expect_err("one header name is unknown")
        .to_string();
    assert!(
        error.starts_with("PAY-0005: line 1: Notiz: ") && error.contains("csv.ignore_columns"),
        "{error}"
    );
}

#[test]
fn accounts_mangled_by_a_spreadsheet_are_rejected_but_quoted_ones_are_accepted() {
    let header = "payment_id;debtor_account;creditor_account;amount;currency";
    for (account, expected) in [
        (format!("IBAN {}", own_iban(3)), ""),
        (format!("'{}", own_iban(3)), ""),
        (format!("=\"{}\"", own_iban(3)), ""),
        ("1.91431E+18".to_owned(), "converted to a number by a spreadsheet"),
        (own_iban(3).replacen('9', "O", 1), "creditor_account"),
        ("#N/A".to_owned(), "is not an account identifier"),
    ] {
        let csv = format!("{header}\n1;{};{account};5.00;EUR\n", own_iban(1));
        let payments = parse_payments(&csv, "");
        assert_eq!(
            payments[0].2.is_empty(),
            expected.is_empty(),
            "{account}: {payments:?}"
        );
        assert!(payments[0].2.contains(expected), "{account}: {payments:?}");
    }
}
