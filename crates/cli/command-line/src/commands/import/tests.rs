//! Tests how an import handles a failing file or a failing ledger.

use super::*;
use ledger::{
    Account, AccountId, AccountReply, Balances, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, LedgerDescription, TransferId, TransferReply,
};
use payments::{HistoryQuery, IdState, NewAccount, NewTransfer, PortError, StoredTransfer, demo};
use runtime::tls_config::TlsArgs;

/// A ledger that accepts everything, and fails after this many `create_transfers` calls.
struct AcceptingLedger(usize);

impl LedgerPort for AcceptingLedger {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        let reply = AccountReply {
            result: CreateAccountResult::Created,
            timestamp: TimestampNs(1),
        };
        Ok(vec![reply; accounts.len()])
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        let Some(remaining_calls) = self.0.checked_sub(1) else {
            return Err(PortError::new("no writer now", true));
        };
        self.0 = remaining_calls;
        let reply = TransferReply {
            result: CreateTransferResult::Created,
            timestamp: TimestampNs(1),
            debit: Balances::default(),
            credit: Balances::default(),
            reason: None,
        };
        Ok(vec![reply; transfers.len()])
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        let account = |id: &AccountId| Account {
            id: *id,
            ..Account::default()
        };
        Ok(ids.iter().map(account).collect())
    }

    fn lookup_transfers(&mut self, _: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError> {
        Ok(Vec::new())
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        Ok(vec![IdState::Unused; ids.len()])
    }

    fn visit_history(
        &mut self,
        _: &HistoryQuery,
        _: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        Ok(())
    }

    fn visit_scheduled(
        &mut self,
        _: Option<AccountId>,
        _: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        Ok(())
    }

    fn latest_transfers(&mut self, _: AccountId, _: usize) -> Result<Vec<StoredTransfer>, PortError> {
        Ok(Vec::new())
    }

    fn lock(&mut self, _: &[u16]) -> Result<(), PortError> {
        Ok(())
    }

    fn unlock(&mut self) {}

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        Ok(Vec::new())
    }

    fn describe_ledger(&mut self, _: &LedgerDescription) -> Result<DescribeLedgerResult, PortError> {
        Ok(DescribeLedgerResult::Described)
    }
}

const HEADER: &str = "payment_id,debtor_account,creditor_account,amount,currency,remittance\n";

fn own_iban(number: u64) -> String {
    payments::make_iban("KZ", &format!("998{number:013}"))
}

fn csv_row(id: &str) -> String {
    format!("{id},{},{},1.00,EUR,Rent\n", own_iban(1), own_iban(2))
}

/// Creates a directory with these files, and the arguments that import them in order.
fn write_inputs(files: &[(&str, String)]) -> (tempfile::TempDir, ImportArgs) {
    let directory = tempfile::tempdir().expect("the temporary directory is created");
    let paths = files.iter().map(|(name, text)| {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().expect("the path has a parent"))
            .expect("the directory is created");
        std::fs::write(&path, text).expect("the input file is written");
        path
    });
    let args = ImportArgs {
        opening_date: None,
        remote: RemoteArgs {
            address: String::new(),
            json: false,
            tls: TlsArgs::default(),
        },
        mapping: PathBuf::new(),
        opening: None,
        text: PaymentEncodingArgs { encoding: None },
        later: FuturePayments::Refuse,
        dry_run: false,
        confirm: Vec::new(),
        skip_duplicates: false,
        retry_refused: false,
        reports: None,
        files: paths.collect(),
    };
    (directory, args)
}

fn run_import(args: &ImportArgs, ledger: &mut AcceptingLedger) -> Vec<Summary> {
    let mapping = Mapping::parse(demo::MAPPING_TOML, "demo").expect("the demo mapping parses");
    Importer {
        opening_date: None,
        args,
        mapping: &mapping,
        piped_inputs: HashMap::new(),
    }
    .import_all(&mut ImportTarget::Real(ledger))
}

fn error_texts(summaries: &[Summary]) -> Vec<String> {
    let error = |summary: &Summary| summary.to_json()["error"].as_str().unwrap_or("").to_owned();
    summaries.iter().map(error).collect()
}

#[test]
fn a_bad_file_does_not_block_the_others() {
    let (directory, mut args) = write_inputs(&[
        ("1.csv", format!("{HEADER}{}", csv_row("A"))),
        ("2.xml", "<Document>".to_owned()),
        ("3.csv", format!("{HEADER}{}", csv_row("B"))),
    ]);
    args.files.insert(2, directory.path().join("missing.xml"));
    let summaries = run_import(&args, &mut AcceptingLedger(9));
    let settled: Vec<u64> = summaries.iter().map(|summary| summary.settled).collect();
    assert_eq!(settled, [1, 0, 0, 1]);
    let errors = error_texts(&summaries);
    assert!(
        errors[1].contains("PAY-0003") && errors[2].contains("No such file"),
        "{errors:?}"
    );
    assert!(errors[0].is_empty() && errors[3].is_empty());
    assert!(summaries[1].to_text().contains("\n    error: 2.xml was refused"));
}

#[test]
fn status_reports_among_the_inputs_are_skipped() {
    let (directory, mut args) = write_inputs(&[("1.csv", format!("{HEADER}{}", csv_row("A")))]);
    run_import(&args, &mut AcceptingLedger(9));
    let report = directory.path().join("1.csv.pain002.xml");
    assert!(report.exists());
    args.files.push(report);
    let summaries = run_import(&args, &mut AcceptingLedger(9));
    assert_eq!(error_texts(&summaries), ["", ""]);
    assert!(summaries[1].notes[0].contains("skipped"));
    let count = std::fs::read_dir(directory.path())
        .expect("the directory exists")
        .count();
    assert_eq!(count, 2, "the same report is not written twice");
}

#[test]
fn files_with_the_same_name_get_separate_reports() {
    let (directory, mut args) = write_inputs(&[
        ("a/1.csv", format!("{HEADER}{}", csv_row("A"))),
        ("b/1.csv", format!("{HEADER}{}", csv_row("B"))),
    ]);
    args.reports = Some(directory.path().join("out"));
    let summaries = run_import(&args, &mut AcceptingLedger(9));
    let read = |summary: &Summary| {
        std::fs::read_to_string(summary.report_path.as_ref().expect("the file has a report"))
            .expect("the report exists")
    };
    assert!(read(&summaries[0]).contains("<OrgnlInstrId>A<"));
    assert!(read(&summaries[1]).contains("<OrgnlInstrId>B<"));
}

#[test]
fn partial_results_are_reported_when_the_ledger_stops_responding() {
    let rows: String = (0..3_000)
        .map(|n| csv_row(&format!("P{n}")).replace("Rent", &"x".repeat(3_000)))
        .collect();
    let (directory, args) = write_inputs(&[
        ("1.csv", format!("{HEADER}{rows}")),
        ("2.csv", format!("{HEADER}{}", csv_row("B"))),
    ]);
    let summaries = run_import(&args, &mut AcceptingLedger(1));
    let first = &summaries[0];
    assert!(first.settled > 0 && first.without_result > 0);
    assert_eq!(first.settled + first.without_result, 3_000);
    let report = std::fs::read_to_string(first.report_path.as_ref().expect("the file has a report"))
        .expect("the report exists");
    assert_eq!(report.matches("<TxSts>ACSC<").count() as u64, first.settled);
    assert_eq!(
        report.matches("<TxSts>PDNG<").count() as u64,
        first.without_result
    );
    let errors = error_texts(&summaries);
    assert!(errors[0].contains("importing it again is safe") && errors[0].contains("PAY-0007"));
    assert!(
        errors[1].contains("skipped") && errors[1].contains("stopped responding"),
        "{errors:?}"
    );
    // The next import has different results, so it must not overwrite the first report.
    let summaries = run_import(&args, &mut AcceptingLedger(9));
    let second_report = directory.path().join("1.csv.2.pain002.xml");
    assert_eq!(summaries[0].report_path.as_deref(), Some(second_report.as_path()));
}

#[test]
fn every_refused_opening_balance_is_reported() {
    let (_directory, mut args) = write_inputs(&[(
        "opening.csv",
        format!(
            "account,currency,amount\n{},EUR,0.001\n{},EUR,1\nCUST-UNKNOWN,EUR,1\n{},EUR,-\n",
            own_iban(1),
            own_iban(2),
            own_iban(3)
        ),
    )]);
    args.opening = args.files.pop();
    let summaries = run_import(&args, &mut AcceptingLedger(9));
    let json = summaries[0].to_json();
    let lines: Vec<_> = json["refusals"]
        .as_array()
        .expect("`refusals` is an array")
        .iter()
        .map(|one| &one["line"])
        .collect();
    assert_eq!(lines, [2, 4, 5]);
    let text = summaries[0].to_text();
    for expected in [
        format!("    line 2: {} EUR: AM12 ", own_iban(1)),
        "    line 4: CUST-UNKNOWN EUR: AC01 ".to_owned(),
        format!("    line 5: {} EUR: AM12 ", own_iban(3)),
    ] {
        assert!(text.contains(&expected), "{text}");
    }
}

#[test]
fn payments_are_skipped_when_the_opening_balances_fail() {
    let (directory, mut args) = write_inputs(&[("1.csv", format!("{HEADER}{}", csv_row("A")))]);
    args.opening = Some(directory.path().join("missing.csv"));
    let summaries = run_import(&args, &mut AcceptingLedger(9));
    let errors = error_texts(&summaries);
    assert!(
        errors[1].contains("skipped") && errors[1].contains("opening balances"),
        "{errors:?}"
    );
}
