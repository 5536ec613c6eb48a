//! The node's CPU time for each kind of input at its usual size, and at ten times its length or its width.

use super::inputs::{Inputs, LEDGER, PAYER};
use super::memory_setting;
use harness::environment::{Control, Environment, Layout};
use harness::wait::wait_until;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const RATIO_MAX: f64 = 12.0;
const ROUNDS: usize = 3;
/// The kernel reports CPU time in ticks of 10 ms, so an input is repeated until it has taken this many.
const TICKS_MIN: u64 = 40;
const IDLE_TIME: Duration = Duration::from_millis(100);
const DEBTOR: &str = "KZ059980000000000101";
const CREDITOR: &str = "KZ219980000000000201";

#[derive(Clone, Copy)]
struct Size {
    /// The number of items.
    length: usize,
    /// The number of fields, columns or details of each item.
    width: usize,
}

struct Kind {
    name: &'static str,
    path: &'static str,
    usual: Size,
    body: fn(&Inputs, Size) -> String,
}

const fn kind(
    name: &'static str,
    path: &'static str,
    [length, width]: [usize; 2],
    body: fn(&Inputs, Size) -> String,
) -> Kind {
    let usual = Size { length, width };
    Kind {
        name,
        path,
        usual,
        body,
    }
}

const PLAN: &str = "/v1/payment-files/plan";
const LISTS: &str = "/v1/screening/lists?dry_run=true";
const STATEMENTS: &str = "/v1/reconciliations/9/statements?dry_run=true";

#[rustfmt::skip]
const KINDS: &[Kind] = &[
    kind("accounts", "/v1/accounts", [200, 15], accounts),
    kind("transfers", "/v1/transfers", [800, 15], transfers),
    kind("a transaction", "/v1/transactions", [400, 15], transaction),
    kind("payments in CSV", PLAN, [5_000, 20], payments_csv),
    kind("pain.001", PLAN, [1_000, 5], pain001),
    kind("a journal", "/v1/journal-files/preview", [100, 4], journal),
    kind("a list in CSV", LISTS, [2_000, 3], list_csv),
    kind("a list in XML", LISTS, [1_500, 3], list_xml),
    kind("MT940", STATEMENTS, [10_000, 5], mt940),
    kind("camt.053", STATEMENTS, [2_000, 3], camt053),
    kind("policies", "/v1/access/policies/explain", [50, 4], policies),
];

fn repeat(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect()
}

fn metadata(fields: usize) -> Value {
    Value::from_iter((0..fields).map(|it| (format!("note_{it}"), "Invoice")))
}

fn accounts(inputs: &Inputs, size: Size) -> String {
    let account = |id: u128| json!({ "id": id.to_string(), "ledger": LEDGER, "code": 1, "metadata": metadata(size.width) });
    json!({ "accounts": Value::from_iter(inputs.new_ids(size.length).map(account)) }).to_string()
}

fn transfers(inputs: &Inputs, size: Size) -> String {
    let transfer = |id: u128| {
        json!({ "id": id.to_string(), "debit_account_id": PAYER.to_string(), "credit_account_id": inputs.payees().start.to_string(),
            "amount": "1", "ledger": LEDGER, "code": 2, "metadata": metadata(size.width) })
    };
    json!({ "transfers": Value::from_iter(inputs.new_ids(size.length).map(transfer)) }).to_string()
}

fn transaction(inputs: &Inputs, size: Size) -> String {
    let mut payout = inputs.payout_to(inputs.new_ids(1).start, size.length);
    payout["metadata"] = metadata(size.width);
    payout.to_string()
}

fn payments_csv(_: &Inputs, size: Size) -> String {
    let cells = ",text".repeat(size.width);
    format!(
        "payment_id,debtor_account,creditor_account,amount,currency{}\n{}",
        repeat(size.width, |it| format!(",x_{it}")),
        repeat(size.length, |it| format!(
            "{it},{DEBTOR},{CREDITOR},{}.00,EUR{cells}\n",
            it + 1
        ))
    )
}

fn journal(inputs: &Inputs, size: Size) -> String {
    let credits = repeat(size.width, |it| {
        format!(",,#{},,1\n", inputs.payees().start + it as u128)
    });
    let entries = repeat(size.length, |it| {
        format!("J{it},2026-01-05,#{PAYER},{}\n{credits}", size.width)
    });
    format!("entry,date,account,debit,credit\n{entries}")
}

fn pain001(_: &Inputs, size: Size) -> String {
    let remittance = repeat(size.width, |it| format!("<Ustrd>Invoice {it}</Ustrd>"));
    let payments = repeat(size.length, |it| {
        format!(
            "<CdtTrfTxInf><PmtId><EndToEndId>E{it}</EndToEndId></PmtId><Amt><InstdAmt Ccy=\"EUR\">1.00</InstdAmt></Amt>\
             <Cdtr><Nm>Anna Schmidt</Nm></Cdtr><CdtrAcct><Id><IBAN>{CREDITOR}</IBAN></Id></CdtrAcct><RmtInf>{remittance}</RmtInf></CdtTrfTxInf>\n"
        )
    });
    format!(
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\"><CstmrCdtTrfInitn><GrpHdr><MsgId>M1</MsgId>\
         <CreDtTm>2026-01-05T10:00:00</CreDtTm><InitgPty><Nm>Steppe Co</Nm></InitgPty></GrpHdr><PmtInf><PmtInfId>P1</PmtInfId>\
         <PmtMtd>TRF</PmtMtd><ReqdExctnDt><Dt>2026-01-05</Dt></ReqdExctnDt><Dbtr><Nm>Steppe Co</Nm></Dbtr>\
         <DbtrAcct><Id><IBAN>{DEBTOR}</IBAN></Id></DbtrAcct>\n{payments}</PmtInf></CstmrCdtTrfInitn></Document>"
    )
}

fn list_csv(_: &Inputs, size: Size) -> String {
    let rows = repeat(size.length, |entry| {
        let aliases = repeat(size.width, |it| format!("Vantrek{entry} Branch{it};"));
        format!("Vantrek{entry} Trading,{aliases}\n")
    });
    format!("name,aliases\n{rows}")
}

fn list_xml(_: &Inputs, size: Size) -> String {
    let entries = repeat(size.length, |entry| {
        let aliases = repeat(size.width, |it| {
            format!(
                "<INDIVIDUAL_ALIAS><QUALITY>Good</QUALITY><ALIAS_NAME>Orlo{it} Vantrek{entry}</ALIAS_NAME></INDIVIDUAL_ALIAS>"
            )
        });
        format!(
            "<INDIVIDUAL><DATAID>{entry}</DATAID><FIRST_NAME>Orlo</FIRST_NAME><SECOND_NAME>Vantrek{entry}</SECOND_NAME>\
             <REFERENCE_NUMBER>XXi.{entry}</REFERENCE_NUMBER>{aliases}</INDIVIDUAL>\n"
        )
    });
    format!("<CONSOLIDATED_LIST><INDIVIDUALS>{entries}</INDIVIDUALS><ENTITIES/></CONSOLIDATED_LIST>")
}

fn mt940(_: &Inputs, size: Size) -> String {
    let text = repeat(size.width, |it| format!("Invoice {it} for our contract\n"));
    let entries = repeat(size.length, |it| {
        format!(":61:260105C1,00NTRFNONREF\n:86:/EREF/E2E-{it}/REMI/{text}")
    });
    format!(
        ":20:D\n:25:KZ989980000000009000\n:28C:1/1\n:60F:C260105EUR0,00\n{entries}:62F:C260105EUR{},00\n-\n",
        size.length
    )
}

fn camt053(_: &Inputs, size: Size) -> String {
    let credit = |amount: usize| format!("<Amt Ccy=\"EUR\">{amount}</Amt><CdtDbtInd>CRDT</CdtDbtInd>");
    let balance = |code: &str, amount: usize| {
        format!(
            "<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{}<Dt><Dt>2026-01-05</Dt></Dt></Bal>",
            credit(amount)
        )
    };
    let entries = repeat(size.length, |entry| {
        let details = repeat(size.width, |it| {
            format!(
                "<TxDtls><Refs><EndToEndId>E{entry}-{it}</EndToEndId></Refs>{}</TxDtls>",
                credit(1)
            )
        });
        format!(
            "<Ntry>{}<BookgDt><Dt>2026-01-05</Dt></BookgDt><NtryDtls>{details}</NtryDtls></Ntry>\n",
            credit(size.width)
        )
    });
    format!(
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:camt.053.001.08\"><BkToCstmrStmt><Stmt><Id>S1</Id>\
         <Acct><Id><IBAN>KZ989980000000009000</IBAN></Id></Acct>{}{}{entries}</Stmt></BkToCstmrStmt></Document>",
        balance("OPBD", 0),
        balance("CLBD", size.length * size.width)
    )
}

fn policies(_: &Inputs, size: Size) -> String {
    let policies = super::inputs::policies(size.length, size.width);
    json!({ "name": "admin", "operation": "createTransfers", "policies": policies }).to_string()
}

struct Meter {
    environment: Environment,
    inputs: Inputs,
    statistics_file: String,
}

impl Meter {
    fn ticks(&self) -> u64 {
        let statistics = std::fs::read_to_string(&self.statistics_file).unwrap();
        let fields = statistics.rsplit_once(')').unwrap().1.split_whitespace();
        fields.skip(11).take(2).map(|it| it.parse::<u64>().unwrap()).sum()
    }

    /// The ticks of one request, including the background work that it causes.
    fn measure(&self, kind: &Kind, size: Size) -> f64 {
        let client = self.environment.admin.with_timeout(Duration::from_secs(120));
        let (start, mut count) = (self.ticks(), 0_u32);
        while self.ticks() < start + TICKS_MIN {
            let body = (kind.body)(&self.inputs, size);
            let format = if body.starts_with('{') {
                "json"
            } else {
                "octet-stream"
            };
            let headers = format!("request-timeout: 60\ncontent-type: application/{format}");
            let (status, response) = client.send("POST", kind.path, &headers, &body).unwrap();
            let response = String::from_utf8_lossy(&response);
            assert_eq!(status, 200, "{}: {response:.500}", kind.name);
            count += 1;
        }
        let mut last_change = (self.ticks(), Instant::now());
        wait_until("the node is idle", || {
            if self.ticks() != last_change.0 {
                last_change = (self.ticks(), Instant::now());
            }
            last_change.1.elapsed() > IDLE_TIME
        });
        (self.ticks() - start) as f64 / f64::from(count)
    }
}

#[test]
#[ignore = "needs an optimized binary; run by `cargo xtask resources`"]
fn manual_ten_times_the_input_takes_at_most_twelve_times_the_cpu_time() {
    let environment = Environment::start_with(Layout::Shards(2), Control::ALL, |_| memory_setting(2_048));
    let meter = Meter {
        inputs: Inputs::prepare(&environment, 4_001),
        statistics_file: format!("/proc/{}/stat", environment.admin.get("/status")["process_id"]),
        environment,
    };
    let mut failures = Vec::new();
    for kind in KINDS {
        let Size { length, width } = kind.usual;
        let sizes = [[length, width], [10 * length, width], [length, 10 * width]];
        let round = |_| {
            let [usual, longer, wider] =
                sizes.map(|[length, width]| meter.measure(kind, Size { length, width }));
            [10.0 * usual, longer / usual, wider / usual]
        };
        let rounds: [_; ROUNDS] = std::array::from_fn(round);
        let [usual_ms, longer, wider] = std::array::from_fn(|figure| {
            let mut values = rounds.map(|it| it[figure]);
            values.sort_by(f64::total_cmp);
            values[ROUNDS / 2]
        });
        let line = format!(
            "{}: {usual_ms:.0} ms; {longer:.1} times that for the length, {wider:.1} for the width",
            kind.name
        );
        println!("{line}");
        failures.extend((longer.max(wider) > RATIO_MAX).then_some(line));
    }
    assert!(failures.is_empty(), "{failures:?}");
}
