//! Month ends and a year end with every control on: their figures, and that nothing changes them afterwards.

use super::model::{Bank, items, text};
use super::planted::assert_caught;
use harness::client::Client;
use harness::wait::eventually;
use serde_json::{Value, json};

pub const EUR: u32 = 978;
pub const USD: u32 = 840;
pub const CHART: [(u16, &str); 6] = [
    (1, "liability"),
    (1000, "asset"),
    (2010, "liability"),
    (3500, "equity"),
    (4100, "income"),
    (5100, "expense"),
];

#[derive(Clone, Copy)]
pub struct Account {
    pub id: u128,
    pub ledger: u32,
}

pub fn set_chart(bank: &Bank, chart: &[(u16, &str)]) {
    let line = |(code, kind): &(u16, &str)| json!({ "code": code, "name": format!("Line {code}"), "account_type": kind });
    bank.change(
        "PUT",
        "/v1/chart-of-accounts",
        &json!({ "accounts": Value::from_iter(chart.iter().map(line)) }),
    );
}

/// The accounts alternate between the shards.
pub fn open<const N: usize>(bank: &mut Bank, ledger: u32, currency: &str, codes: [u16; N]) -> [Account; N] {
    let description = json!({ "name": currency, "currency": currency, "scale": 2 });
    bank.admin
        .call("PUT", &format!("/v1/ledgers/{ledger}"), &description);
    let mut neighbors = bank.own_accounts().into_iter().skip(1).cycle();
    codes.map(|code| {
        let id = bank.id_beside(neighbors.next().unwrap());
        bank.post(
            "/v1/accounts",
            &json!({ "accounts": [{ "id": id.to_string(), "ledger": ledger, "code": code }] }),
        );
        Account { id, ledger }
    })
}

pub fn entry(bank: &mut Bank, day: &str, [debit, credit]: [Account; 2], amount: u64) -> Value {
    let posting = |it: Account, side| json!({ "account_id": it.id.to_string(), "ledger": it.ledger, "side": side, "amount": amount });
    let id = bank.id_beside(debit.id).to_string();
    json!({ "id": id, "code": 1, "postings": [posting(debit, "debit"), posting(credit, "credit")], "accounting_date": day })
}

fn book(bank: &mut Bank, day: &str, accounts: [Account; 2], amount: u64) -> Value {
    let entry = entry(bank, day, accounts, amount);
    assert_eq!(bank.post("/v1/transactions", &entry)["result"], "committed");
    entry
}

/// Captures all of a held transaction on a day of its own.
pub fn capture(bank: &mut Bank, hold: u128, day: &str) {
    let body = json!({ "id": bank.id_beside(hold).to_string(), "accounting_date": day });
    let path = format!("/v1/transactions/{hold}/capture");
    let (status, response) = bank.admin.request_when_available("POST", &path, &body);
    assert_eq!(status, 201, "{response}");
}

pub fn close(bank: &Bank, month: &str) {
    bank.change("POST", "/v1/periods", &json!({ "through": month }));
    eventually(|| bank.get("/v1/periods")["periods"][0]["seal"].is_string());
}

pub fn report(bank: &Bank, query: &str) -> Value {
    bank.get(&format!("/v1/financial-reports/{query}"))
}

/// Each line as its section, its role or code, and its amount.
pub fn lines(report: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for section in items(&report["sections"]) {
        for line in items(&section["lines"]) {
            let name = line["role"]
                .as_str()
                .map_or(line["code"].to_string(), str::to_owned);
            lines.push(format!(
                "{} {name} {}",
                text(&section["name"]),
                text(&line["amounts"]["amount"])
            ));
        }
    }
    lines
}

fn refusal(client: &Client, method: &str, path: &str, body: &Value) -> String {
    let (status, response) = client.request_when_available(method, path, body);
    format!("{status} {}", response["detail"])
}

/// A fiscal year that ends with March 2020, and the April after it. Both are closed.
fn close_a_year_and_a_month(bank: &mut Bank) {
    set_chart(bank, &CHART);
    bank.change(
        "PUT",
        "/v1/accounting-settings",
        &json!({ "first_month": 4, "reporting_currency": "eur" }),
    );
    let rates = [("2020-03-31", "0.9"), ("2020-04-30", "0.8")]
        .map(|(day, rate)| json!({ "currency": "USD", "day": day, "rate": rate }));
    bank.change("POST", "/v1/exchange-rates", &json!({ "rates": rates }));
    let [cash, saver, borrower, retained, fees, rent] =
        open(bank, EUR, "EUR", [1000, 2010, 2010, 3500, 4100, 5100]);
    let dollars = open(bank, USD, "USD", [1000, 4100]);
    book(bank, "2020-02-10", [cash, fees], 5_000);
    book(bank, "2020-03-10", dollars, 1_000);
    let mut closing = entry(bank, "2020-03-31", [fees, retained], 3_000);
    closing["closing_entry"] = true.into();
    closing["user_data_32"] = 7.into();
    bank.post("/v1/transactions", &closing);
    book(bank, "2020-04-15", [cash, saver], 1_000);
    book(bank, "2020-04-15", [borrower, cash], 800);
    let mut hold = entry(bank, "2020-03-31", [rent, cash], 1_200);
    hold["pending"] = true.into();
    bank.post("/v1/transactions", &hold);
    capture(bank, text(&hold["id"]).parse().unwrap(), "2020-04-30");
    let mistake = book(bank, "2020-04-30", [rent, cash], 99);
    let reversal = json!({ "id": bank.id_beside(rent.id).to_string(), "accounting_date": "2020-04-30" });
    let path = format!("/v1/transactions/{}/reversal", text(&mistake["id"]));
    assert_eq!(bank.admin.request_when_available("POST", &path, &reversal).0, 201);
    close(bank, "2020-03");
    close(bank, "2020-04");
}

const CLOSED_REPORTS: [&str; 6] = [
    "balance-sheet?ledger=978&to=2020-04-30&presentation=fiscal&prior=true",
    "balance-sheet?consolidated=true&to=2020-04-30",
    "income-statement?ledger=978&from=2019-04-01&to=2020-03-31&presentation=fiscal",
    "income-statement?ledger=978&from=2020-04-01&to=2020-04-30&presentation=fiscal&prior=true",
    "trial-balance?ledger=978&from=2020-04-01&to=2020-04-30&presentation=fiscal",
    "trial-balance?ledger=978&from=2020-04-15&to=2020-04-15",
];

#[test]
#[ignore = "slow: runs the binary"]
fn a_closed_year_has_its_figures_and_keeps_them_through_settings_a_restore_and_its_replay() {
    let bank = &mut Bank::start(2);
    close_a_year_and_a_month(bank);
    let closed = CLOSED_REPORTS.map(|query| report(bank, query));
    let [sheet, consolidated, year, april, trial_balance, _] = &closed;
    assert_eq!(
        lines(sheet),
        [
            "asset 1000 4000",
            "asset opposite 800",
            "liability 2010 1000",
            "equity 3500 3000",
            "equity retained_earnings 2000",
            "equity year_result -1200",
        ]
    );
    assert_eq!(
        lines(&sheet["prior"]),
        ["asset 1000 5000", "equity year_result 5000"]
    );
    assert_eq!(
        lines(consolidated),
        [
            "asset 1000 4800",
            "asset opposite 800",
            "liability 2010 1000",
            "equity 3500 3000",
            "equity retained_earnings 2900",
            "equity year_result -1200",
            "equity translation_difference -100",
        ]
    );
    let results = [sheet, consolidated, year, april, &april["prior"]].map(|it| text(&it["result"]));
    assert_eq!(results, ["4800", "5600", "5000", "-1200", "0"]);
    let openings = items(&trial_balance["sections"][0]["lines"])
        .iter()
        .map(|it| format!("{} {}", it["code"], text(&it["amounts"]["opening"])));
    assert_eq!(
        Vec::from_iter(openings),
        ["1000 5000", "2010 0", "3500 -3000", "5100 0", "0 -2000"]
    );
    let late_rate = json!({ "rates": [{ "currency": "USD", "day": "2020-04-29", "rate": "2" }] });
    assert!(refusal(&bank.admin, "POST", "/v1/exchange-rates", &late_rate).contains("fixed the rates"));

    let assert_unchanged = |bank: &Bank| assert_eq!(CLOSED_REPORTS.map(|query| report(bank, query)), closed);
    for zone in ["Asia/Almaty", "Pacific/Honolulu"] {
        bank.change("PUT", "/v1/time-zone", &json!({ "time_zone": zone }));
        assert_unchanged(bank);
    }
    set_chart(bank, &[(4100, "expense")]);
    bank.change("PUT", "/v1/accounting-settings", &json!({ "first_month": 1 }));
    bank.environment.kill_and_restart();
    assert_unchanged(bank);

    assert!(bank.restore(0, "").stderr.contains("kept: period:2020-04"));
    assert_caught(bank, "a closed period has changed", |it| {
        it.check_closed_periods()
    });
    assert_eq!(bank.admin.run("ledger period show 2020-04").code, 2);
    assert_eq!(report(bank, CLOSED_REPORTS[5])["differs_from_seal"], true);
    let may = "income-statement?ledger=978&from=2020-05-01&to=2020-05-31&prior=true";
    assert_eq!(report(bank, may)["differs_from_seal"], true);
    assert_eq!(recovery_warnings(bank), json!([true, ["2020-03", "2020-04"]]));
    let controls = bank.admin.run("compliance report").stdout;
    assert!(controls.contains("differ from their seals: 2"), "{controls}");

    let operator = bank.environment.add_person("replaying", "operator");
    let admin = std::mem::replace(&mut bank.admin, operator);
    let replay = bank.replay();
    bank.admin = admin;
    assert_eq!(replay.code, 0, "{replay:?}");
    assert_eq!(recovery_warnings(bank), json!([false, []]));
    assert_unchanged(bank);
    bank.check_closed_periods();

    // The first year that starts in January follows the last sealed year end.
    bank.change("PUT", "/v1/accounting-settings", &json!({ "first_month": 1 }));
    let sheet = |day: &str| {
        report(
            bank,
            &format!("balance-sheet?ledger=978&presentation=fiscal&to={day}"),
        )
    };
    assert!(lines(&sheet("2020-12-31")).contains(&"equity year_result -1200".to_owned()));
    assert!(lines(&sheet("2021-01-01")).contains(&"equity retained_earnings 800".to_owned()));
}

fn recovery_warnings(bank: &Bank) -> Value {
    let checklist = bank.get("/v1/close-checklist?through=2020-05");
    json!([checklist["awaits_replay"], checklist["differing_periods"]])
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_replay_that_leaves_a_closed_period_short_says_so() {
    let bank = &mut Bank::start(1);
    let payment = bank.own_payment(5);
    bank.book(payment);
    bank.mark();
    bank.close_period();
    bank.restore(0, "");
    bank.drop_from_list(payment.id);
    let replay = bank.replay();
    assert!(
        replay.code != 0 && format!("{replay:?}").contains("differ from those that were sealed"),
        "{replay:?}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_open_month_keeps_its_dates_and_its_close_checks_codes_zones_and_proposals() {
    let bank = &mut Bank::start(1);
    let [cash, rent] = open(bank, EUR, "EUR", [1000, 5100]);
    let accrual = book(bank, "2020-04-30", [rent, cash], 1_200);
    bank.change("PUT", "/v1/time-zone", &json!({ "time_zone": "Asia/Tokyo" }));
    let later = book(bank, "2020-05-01", [rent, cash], 7);
    bank.change(
        "PUT",
        "/v1/time-zone",
        &json!({ "time_zone": "America/New_York" }),
    );
    for entry in [&accrual, &later] {
        let stored = bank.get(&format!("/v1/transactions/{}", text(&entry["id"])));
        assert_eq!(
            stored["transfers"][0]["accounting_date"],
            entry["accounting_date"]
        );
        assert_eq!(
            bank.post("/v1/transactions", entry)["result"],
            "already_committed"
        );
    }
    set_chart(bank, &CHART[..2]);
    let try_close = |bank: &Bank, body: Value| refusal(&bank.admin, "POST", "/v1/periods", &body);
    assert!(try_close(bank, json!({ "through": "2020-04" })).contains("add 5100"));
    set_chart(bank, &CHART);
    assert!(
        try_close(bank, json!({ "through": "2020-04", "time_zone": "UTC" })).contains("America/New_York")
    );

    let own = [1, 2].map(|id| Account { id, ledger: 1 });
    let mut marked = entry(bank, "2020-04-30", own, 1);
    marked["closing_entry"] = true.into();
    let by_teller = refusal(&bank.teller.client, "POST", "/v1/transactions", &marked);
    assert!(
        by_teller.starts_with("403") && by_teller.contains("close_books"),
        "{by_teller}"
    );
    let large = entry(bank, "2020-04-30", own, bank.model.approval_limit + 1);
    let waiting = bank.propose("POST", "/v1/transactions", &large);
    let proposed_close = bank.propose("POST", "/v1/periods", &json!({ "through": "2020-04" }));
    let page = bank.environment.approvers[0].get(&format!("/v1/proposals/{proposed_close}"));
    let checklist = bank.environment.approvers[0].get("/v1/close-checklist?through=2020-04");
    assert_eq!(
        (&checklist["cutoff"], &checklist["dated_proposals"]),
        (&page["cutoff"], &json!([waiting]))
    );
    let [unknown] = open(bank, EUR, "EUR", [7]);
    book(bank, "2020-04-01", [unknown, cash], 1);
    let approval = format!("/v1/proposals/{proposed_close}/approval");
    assert!(
        refusal(
            &bank.environment.approvers[0],
            "POST",
            &approval,
            &json!({ "hash": page["hash"] })
        )
        .contains("add 7")
    );
    set_chart(bank, &[&CHART[..], &[(7, "asset")]].concat());
    close(bank, "2020-04");
    for proposal in [proposed_close, waiting] {
        assert_eq!(
            bank.get(&format!("/v1/proposals/{proposal}"))["status"],
            "outdated"
        );
    }
    assert_eq!(
        report(bank, "income-statement?ledger=978&to=2020-04-30")["result"],
        "-1200"
    );

    let rule = r#"forbid (principal in Role::"teller", action in Action::"post", resource) when { context.backdated_days > 5 };"#;
    let policies = format!("{}\n{rule}", text(&bank.get("/v1/access/policies")["policies"]));
    bank.change("PUT", "/v1/access/policies", &json!({ "policies": policies }));
    for (days, status, capture_status) in [(3, "200", "201"), (9, "403", "403")] {
        let day = (jiff::Timestamp::now() - jiff::SignedDuration::from_hours(24 * days))
            .strftime("%F")
            .to_string();
        let mut hold = entry(bank, &day, [rent, cash], 1);
        hold["pending"] = true.into();
        bank.post("/v1/transactions", &hold);
        let path = format!("/v1/transactions/{}/capture", text(&hold["id"]));
        let body = json!({ "id": bank.id_beside(rent.id).to_string(), "accounting_date": day });
        let captured = refusal(&bank.teller.client, "POST", &path, &body);
        assert!(captured.starts_with(capture_status), "{days}: {captured}");
        let entry = entry(bank, &day, [rent, cash], 1);
        assert!(
            refusal(&bank.teller.client, "POST", "/v1/transactions", &entry).starts_with(status),
            "{days}"
        );
        let trial =
            json!({ "name": bank.teller.name, "operation": "createTransaction", "backdated_days": days });
        let explained = bank
            .environment
            .admin
            .call("POST", "/v1/access/policies/explain", &trial);
        assert_eq!(explained["allowed"], status == "200", "{explained}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_approver_sees_what_is_signed_and_a_reversal_follows_its_original() {
    let bank = &mut Bank::start(2);
    let approver = bank.environment.approvers[0].clone();
    let [first, _, second] = bank.own_accounts().map(|id| Account { id, ledger: 1 });
    let mut closing = entry(bank, "2020-04-20", [first, second], bank.model.approval_limit + 1);
    closing["closing_entry"] = true.into();
    let proposal = bank.propose("POST", "/v1/transactions", &closing);
    let shown = approver.run_ok(&format!("approval show {proposal}")).stdout;
    assert!(
        shown.contains("closing entry") && shown.contains("2020-04-20"),
        "{shown}"
    );
    bank.environment.approve(&proposal);
    let path = format!("/v1/transactions/{}/reversal", text(&closing["id"]));
    for (day, message) in [
        (None, "closing entry"),
        (Some("2020-04-19"), "must not be before 2020-04-20"),
    ] {
        let reversal = json!({ "id": bank.id_beside(first.id).to_string(), "accounting_date": day });
        assert!(refusal(&bank.admin, "POST", &path, &reversal).contains(message));
    }

    let proposal = bank.propose("POST", "/v1/periods", &json!({ "through": "2020-04" }));
    assert!(
        approver
            .run_ok(&format!("approval show {proposal}"))
            .stdout
            .contains("by accounting date")
    );
    let seen = json!({ "hash": approver.get(&format!("/v1/proposals/{proposal}"))["hash"] });
    book(bank, "2020-04-30", [second, first], 9);
    assert!(
        refusal(
            &approver,
            "POST",
            &format!("/v1/proposals/{proposal}/approval"),
            &seen
        )
        .contains("figures have changed")
    );
    close(bank, "2020-04");
}
