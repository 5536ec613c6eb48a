//! The readers' limits, and imports whose request is stopped.

use crate::support::{
    MemoryLedger, fund, import_options, import_xml, mapping, no_progress, own_iban, pain001, test_payment,
};
use budget::{Allowance, Budget, Class, Phase, Shares};
use payments::{Progress, Stage};
use std::sync::LazyLock;

static BUDGET: LazyLock<Budget> = LazyLock::new(|| Budget::new(Shares::new(1 << 30, 1)));

fn file_of(count: usize) -> String {
    let payment = |number| test_payment(&format!("E{number}"), "0.01", "EUR", &own_iban(2));
    pain001("M1", &own_iban(1), &Vec::from_iter((0..count).map(payment)))
}

#[test]
fn a_row_may_be_wider_than_a_spreadsheet_but_not_endless() {
    for (padding, refused_line) in [(65_531, None), (65_532, Some(2))] {
        let csv = format!(
            "payment_id,debtor_account,creditor_account,amount,currency\n1,A,B,1,EUR{}",
            ",".repeat(padding)
        );
        let result = payments::read_csv(csv.as_bytes(), &mapping(), &mut no_progress());
        assert_eq!(result.err().map(|it| it.location().unwrap().line), refused_line);
    }
}

#[test]
fn text_that_every_payment_repeats_is_limited() {
    let long = "a".repeat(60_000);
    for (count, place, refused_line) in [
        (100, "<Dbtr><Nm>", None),
        (1_300, "<Dbtr><Nm>", Some(4)),
        (1_300, "<InitgPty><Nm>", Some(3)),
        (1, "urn:", Some(2)),
    ] {
        let xml = file_of(count).replace(place, &format!("{place}{long}"));
        let result = payments::read_pain001(xml.as_bytes(), &mut no_progress());
        assert_eq!(result.err().map(|it| it.location().unwrap().line), refused_line);
    }
}

#[test]
fn an_import_that_runs_out_of_memory_reports_what_it_booked_and_resumes() {
    let xml = file_of(2_100);
    for (phase, stage, booked) in [
        (Phase::Reading, Stage::Planning, None),
        (Phase::Changing, Stage::Booking, Some(2_000)),
    ] {
        let mut ledger = MemoryLedger::default();
        fund(&mut ledger, &[(&own_iban(1), "EUR", "100")]);
        let mut file = payments::open_payments_from_bytes(xml.clone().into(), &mapping()).unwrap();
        let request = Allowance::new(&BUDGET, Class::Other, budget::Phase::Reading);
        request.set_phase(phase);
        let mut exhaust = |progress: Progress| budget::heap::record(i64::from(progress.stage == stage) << 30);
        let options = import_options(&ledger);
        let failure = request
            .in_scope(|| {
                payments::import_collecting(&mapping(), &options, &mut *file, &mut ledger, &mut exhaust)
            })
            .unwrap_err();
        assert!(request.refusal().is_some());
        assert_eq!(failure.report.map(|it| it.totals().settled), booked);
        let resumed = import_xml(&mut ledger, &xml).unwrap();
        assert_eq!(resumed.totals().settled, 2_100 - booked.unwrap_or(0));
    }
}
