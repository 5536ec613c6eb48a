//! The journal entry form, and the uploads of journals and charts.

use super::forms::{book_twice, preview};
use super::payment_files::post_multipart;
use super::support::Console;
use crate::authorization::bank::with_key;
use crate::support::HttpResponse;
use regex::Regex;
use serde_json::{Value, json};
use wire::v1;

const FORM: &str = "/console/journal/new";

async fn upload(console: &Console, path: &str, file: &str) -> HttpResponse {
    post_multipart(console, &console.root_key, path, &[("file", file)]).await
}

async fn confirm(console: &Console, path: &str, preview: &HttpResponse) -> HttpResponse {
    let input = Regex::new(r#"type="hidden" name="(content|previewed)" value="([^"]*)""#).unwrap();
    let fields = Vec::from_iter(
        input
            .captures_iter(preview.text())
            .map(|it| it.extract::<2>().1.into()),
    );
    post_multipart(console, &console.root_key, path, &fields).await
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_booked_by_account_code_from_the_form_and_from_a_file() {
    let console = Console::start().await;
    for (ledger, currency) in [(978, "EUR"), (840, "USD")] {
        console
            .rest(
                "PUT",
                &format!("/v1/ledgers/{ledger}"),
                json!({ "name": currency, "currency": currency, "scale": 2 }),
            )
            .await;
        let accounts =
            [5100, 1110].map(|code| json!({ "id": ledger + code, "ledger": ledger, "code": code }));
        console
            .rest("POST", "/v1/accounts", json!({ "accounts": accounts }))
            .await;
    }
    let fields = [
        ("ledger", "978"),
        ("account1", "5100"),
        ("debit1", "3"),
        ("account2", "1110"),
        ("credit2", "3"),
        ("accounting_date", "2020-04-30"),
    ];
    assert_eq!(
        preview(&console, &console.root_key, FORM, &fields[1..])
            .await
            .status,
        422
    );
    book_twice(&console, FORM, &fields).await;
    let sample = console
        .get(&console.root_key, "/console/journal/sample.csv")
        .await;
    let previewed = upload(&console, "/console/journal", sample.text()).await;
    assert_eq!(console.funds(978 + 1110).await[0], 300);
    for _ in 0..2 {
        assert!(
            confirm(&console, "/console/journal", &previewed)
                .await
                .text()
                .contains("Every entry of this file is booked")
        );
    }
    assert_eq!(console.funds(978 + 1110).await[0], 120_300);

    let report = console
        .rest(
            "GET",
            "/v1/financial-reports/general-ledger?ledger=978",
            Value::Null,
        )
        .await;
    let id: u128 = report["entries"][0]["transfer_id"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let request = with_key(
        &console.root_key,
        v1::LookupRequest {
            ids: vec![7.into(), id.into()],
        },
    );
    let reply = v1::ledger_client::LedgerClient::connect(format!("http://{}", console.server.address))
        .await
        .unwrap()
        .accounting_dates(request)
        .await
        .unwrap()
        .into_inner();
    assert_eq!(
        reply.dates,
        [v1::AccountingDate {
            transfer_id: Some(id.into()),
            day: "2020-04-30".to_owned()
        }]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chart_is_previewed_stored_and_downloaded_in_the_same_form() {
    const PATH: &str = "/console/reports/chart.csv";
    let console = Console::start().await;
    let previewed = upload(
        &console,
        PATH,
        "Code;Name;Type;Opposite code\n1000;<b>Cash, till;Assets\n2010;=Deposits;liability;1000\n",
    )
    .await;
    assert!(previewed.text().contains("&lt;b&gt;Cash"));
    assert_eq!(
        console.rest("GET", "/v1/chart-of-accounts", Value::Null).await["accounts"],
        json!([])
    );
    assert_eq!(confirm(&console, PATH, &previewed).await.status, 303);
    let downloaded = console.get(&console.root_key, PATH).await;
    assert!(
        upload(&console, PATH, downloaded.text())
            .await
            .text()
            .contains("The file changes nothing")
    );
    assert!(
        upload(&console, PATH, "code,name,type\n1000,Cash,asset")
            .await
            .text()
            .contains("(removed)")
    );
    assert_eq!(upload(&console, PATH, "code,name\n1000,Cash").await.status, 422);
}
