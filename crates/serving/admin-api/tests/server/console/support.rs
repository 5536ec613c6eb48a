//! A node with the console and a small bank, and a client that submits forms as a browser does.

use crate::access::{create_service_account, enable_authentication, send_as};
use crate::support::{HttpResponse, Server};
use api::ApiConfig;
use regex::Regex;
use serde_json::{Value, json};

pub const CASH: u32 = 1;
pub const AIDA: u32 = 2;
pub const BOLAT: u32 = 3;
/// The id of a transfer of 25.00 from Aida to Bolat.
pub const RENT: u32 = 102;
/// The id of an open hold of 10.00 from Aida to Bolat.
pub const HOLD: u32 = 103;
pub const SCHEDULED: u32 = 104;
pub const TRANSACTION: u32 = 105;
/// A name that would run a script if a page treated it as markup.
pub const MARKUP: &str = "<img src=x onerror=alert(1)> \"Bolat\"";

pub struct Console {
    pub server: Server,
    /// An administrator's key.
    pub root_key: String,
}

impl Console {
    /// A node with authentication enabled and an empty ledger.
    pub async fn start() -> Self {
        Self::serving(web_console::router()).await
    }

    pub async fn serving(routes: axum::Router) -> Self {
        let config = ApiConfig {
            console: Some(routes),
            ..ApiConfig::default()
        };
        let server = Server::start_with(config, |_| {}).await;
        let root_key = enable_authentication(&server).await;
        Self { server, root_key }
    }

    pub async fn with_bank() -> Self {
        Self::start().await.open_bank().await
    }

    /// Adds three accounts and one booking of each kind. Aida has 970.00, of which 10.00 are held.
    pub async fn open_bank(self) -> Self {
        let console = self;
        console
            .rest(
                "PUT",
                "/v1/ledgers/1",
                json!({ "name": "Tenge", "currency": "KZT", "scale": 2 }),
            )
            .await;
        for (id, name, alias, flag) in [
            (CASH, "Cash desk", "cash", "credits_must_not_exceed_debits"),
            (AIDA, "Aida Customer", "aida", "debits_must_not_exceed_credits"),
            (BOLAT, MARKUP, "bolat", "debits_must_not_exceed_credits"),
        ] {
            let account = json!({ "id": id.to_string(), "ledger": 1, "code": 1, "flags": [flag] });
            console
                .rest("POST", "/v1/accounts", json!({ "accounts": [account] }))
                .await;
            let label = json!({ "name": name, "aliases": [format!("NUMBER-{id}"), alias] });
            console
                .rest("PUT", &format!("/v1/accounts/{id}/label"), label)
                .await;
        }
        let now = std::time::UNIX_EPOCH.elapsed().unwrap();
        let tomorrow = (now + std::time::Duration::from_secs(86_400))
            .as_nanos()
            .to_string();
        for (id, from, to, amount, mut transfer) in [
            (101, CASH, AIDA, 100_000, json!({})),
            (
                RENT,
                AIDA,
                BOLAT,
                2_500,
                json!({ "metadata": { "remittance": MARKUP } }),
            ),
            (HOLD, AIDA, BOLAT, 1_000, json!({ "flags": ["pending"] })),
            (
                SCHEDULED,
                AIDA,
                BOLAT,
                700,
                json!({ "flags": ["scheduled"], "not_before": tomorrow }),
            ),
        ] {
            transfer["debit_account_id"] = from.to_string().into();
            transfer["credit_account_id"] = to.to_string().into();
            transfer["amount"] = amount.into();
            (transfer["ledger"], transfer["code"]) = (1.into(), 1.into());
            console
                .rest("PUT", &format!("/v1/transfers/{id}"), transfer)
                .await;
        }
        let postings = [(AIDA, "debit", 500), (BOLAT, "credit", 400), (CASH, "credit", 100)].map(
            |(id, side, amount)| json!({ "account_id": id.to_string(), "ledger": 1, "side": side, "amount": amount }),
        );
        let transaction = json!({ "id": TRANSACTION.to_string(), "code": 1, "postings": postings });
        console.rest("POST", "/v1/transactions", transaction).await;
        console
    }

    /// Calls the API as the administrator, and asserts success.
    pub async fn rest(&self, method: &str, path: &str, body: Value) -> Value {
        let response = send_as(&self.server, &self.root_key, method, path, body).await;
        assert!(response.status < 300, "{path}: {}", response.text());
        response.json()
    }

    /// An account's balance and available amount, in minor units.
    pub async fn funds(&self, account: u32) -> [i64; 2] {
        let account = self
            .rest("GET", &format!("/v1/accounts/{account}"), Value::Null)
            .await;
        ["balance", "available"].map(|field| account[field].as_str().unwrap().parse().unwrap())
    }

    /// The key of a new actor that has only this role.
    pub async fn key_of(&self, role: &str) -> String {
        create_service_account(&self.server, &self.root_key, &role.replace('_', "-"), &[role]).await
    }

    pub async fn get(&self, key: &str, path: &str) -> HttpResponse {
        self.server
            .send("GET", path, &[("cookie", &format!("shanraq-session={key}"))], b"")
            .await
    }

    /// Submits a form from one of the console's own pages. Of two fields with one name, the first counts.
    pub async fn post(&self, key: &str, path: &str, fields: &[(&str, &str)]) -> HttpResponse {
        self.post_from("same-origin", key, path, fields).await
    }

    pub async fn post_from(
        &self,
        site: &str,
        key: &str,
        path: &str,
        fields: &[(&str, &str)],
    ) -> HttpResponse {
        let encode = |text: &str| {
            text.bytes()
                .map(|byte| format!("%{byte:02X}"))
                .collect::<Vec<_>>()
                .concat()
        };
        let pairs: Vec<String> = fields
            .iter()
            .map(|(name, value)| format!("{name}={}", encode(value)))
            .collect();
        let cookie = format!("shanraq-session={key}");
        let headers = [
            ("cookie", cookie.as_str()),
            ("sec-fetch-site", site),
            ("content-type", "application/x-www-form-urlencoded"),
        ];
        self.server
            .send("POST", path, &headers, pairs.join("&").as_bytes())
            .await
    }

    /// Submits a page's inputs, with `changes` in place of their values.
    pub async fn submit(
        &self,
        key: &str,
        path: &str,
        page: &HttpResponse,
        changes: &[(&str, &str)],
    ) -> HttpResponse {
        let inputs = inputs(page);
        let unchanged = inputs.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let fields: Vec<_> = changes.iter().copied().chain(unchanged).collect();
        self.post(key, path, &fields).await
    }
}

/// The names and values of a page's inputs, except radio buttons.
fn inputs(page: &HttpResponse) -> Vec<(String, String)> {
    let input = Regex::new(r#"<input [^>]*name="([^"]*)"[^>]* value="([^"]*)""#).unwrap();
    let unescape = |text: &str| {
        text.replace("&lt;", "<")
            .replace("&gt;", ">")
            .replace("&quot;", "\"")
            .replace("&amp;", "&")
    };
    let found = input
        .captures_iter(page.text())
        .filter(|found| !found[0].contains("type=\"radio\""));
    found
        .map(|found| (found[1].to_owned(), unescape(&found[2])))
        .collect()
}

pub fn form_id(page: &HttpResponse) -> String {
    let id = inputs(page).into_iter().find(|(name, _)| name == "id");
    id.unwrap_or_else(|| panic!("no form: {}", page.text())).1
}
