//! Sends signed requests to one endpoint, as the Standard Webhooks specification describes them.
//!
//! Every request goes to an origin on the allow-list. Redirects are not followed, and nothing of a response is kept
//! except its status and `Retry-After`.

use api::events::Event;
use api::service::webhooks::{WebhookAttempt, WebhookConfig};
use api_types::values::Uint64;
use aws_lc_rs::{digest, hmac};
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode, Uri, header};
use connect::grpc::Connector;
use data_encoding::{BASE64, HEXLOWER};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use node::SystemClock;
use records::Webhook;
use std::error::Error;
use std::time::{Duration, Instant};

const SECRET_PREFIX: &str = "whsec_";
const BATCH_TYPE: &str = "events.batch";
const URL_BYTES_MAX: usize = 2_048;
const TIMEOUT: Duration = Duration::from_secs(15);
/// Shorter than the keep-alive timeouts of common servers, which would otherwise close a connection in use.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A response is read this far and this long, only so that its connection can be reused.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
const RESPONSE_BODY_TIMEOUT: Duration = Duration::from_secs(1);

pub fn new_secret() -> String {
    let mut key = [0; 32];
    aws_lc_rs::rand::fill(&mut key).expect("the system's random generator works");
    format!("{SECRET_PREFIX}{}", BASE64.encode(&key))
}

fn signature(secret: &str, id: &str, timestamp_s: u64, body: &str) -> String {
    let key = BASE64.decode(secret.trim_start_matches(SECRET_PREFIX).as_bytes());
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key.expect("the node generated the secret"));
    let tag = hmac::sign(&key, format!("{id}.{timestamp_s}.{body}").as_bytes());
    format!("v1,{}", BASE64.encode(tag.as_ref()))
}

/// The URL's scheme, host and port in one canonical form. `None` if it has anything else before its path.
fn origin(url: &Uri) -> Option<String> {
    let (scheme, authority) = (url.scheme_str()?, url.authority()?);
    let default_port = match scheme {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let port: u16 = match authority.as_str().strip_prefix(authority.host())? {
        "" => default_port,
        rest => rest.strip_prefix(':')?.parse().ok()?,
    };
    Some(format!(
        "{scheme}://{}:{port}",
        authority.host().to_ascii_lowercase()
    ))
}

/// Parses the URL of an endpoint, which the allow-list must cover.
pub fn allowed_url(config: &WebhookConfig, url: &str) -> Result<Uri, String> {
    let is_plain = url.len() <= URL_BYTES_MAX && url.bytes().all(|it| it.is_ascii_graphic() && it != b'#');
    let parsed = url.parse().ok().filter(|_| is_plain);
    let Some((origin_of_url, url)) = parsed.and_then(|url| Some((origin(&url)?, url))) else {
        return Err(format!(
            "must be an http:// or https:// URL of at most {URL_BYTES_MAX} ASCII characters, without a user name or a fragment"
        ));
    };
    let mut allowed = config.allow.iter().filter_map(|it| origin(&it.parse().ok()?));
    match allowed.any(|it| it == origin_of_url) {
        true => Ok(url),
        false => Err(format!(
            "{origin_of_url} is not on the allow-list; an operator must add it to `webhooks.allow`"
        )),
    }
}

/// A connection pool for one endpoint.
pub struct Sender {
    url: Uri,
    proxy: Option<connect::Proxy>,
    client: Client<Connector, Body>,
}

impl Sender {
    /// Reads the CAs, but does not connect yet.
    pub async fn new(config: &WebhookConfig, url: &str) -> Result<Self, String> {
        let url = allowed_url(config, url)?;
        let is_https = url.scheme_str() == Some("https");
        let outbound = config.outbound.clone();
        let read = tokio::task::spawn_blocking(move || outbound.tls(is_https)).await;
        let tls = read.map_err(|it| it.to_string())?.map_err(|it| it.to_string())?;
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build(Connector::new(tls, None).for_http1(config.outbound.proxy.clone()));
        Ok(Self {
            url,
            proxy: config.outbound.proxy.clone(),
            client,
        })
    }

    /// Sends one or more events in one request. Also returns the delay that the endpoint asks for.
    pub async fn send(&self, webhook: &Webhook, events: &[Event]) -> (WebhookAttempt, Option<Duration>) {
        let (message_id, kind, body) = message(webhook, events);
        let (started, now) = (Instant::now(), SystemClock::wall_clock_now().0);
        let timestamp_s = now / 1_000_000_000;
        let previous = webhook.previous_secrets.iter().filter(|(_, until)| now < *until);
        let secrets = std::iter::once(&webhook.secret).chain(previous.map(|(secret, _)| secret));
        let signatures: Vec<_> = secrets
            .map(|it| signature(it, &message_id, timestamp_s, &body))
            .collect();
        let request = Request::post(&self.url)
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::USER_AGENT, format!("shanraq/{}", metrics::RELEASE))
            .header("webhook-id", &message_id)
            .header("webhook-timestamp", timestamp_s)
            .header("webhook-signature", signatures.join(" "))
            .body(Body::from(body));
        let response = self.exchange(request.expect("the headers are ASCII")).await;
        let error = match &response {
            Ok((status, _)) if status.is_success() => None,
            Ok((status, _)) if status.is_redirection() => Some(format!(
                "the endpoint answered {status}, and redirects are not followed"
            )),
            Ok((status, _)) => Some(format!("the endpoint answered {status}")),
            Err(error) => Some(error.clone()),
        };
        let (status, retry_after) = response.ok().unzip();
        let attempt = WebhookAttempt {
            started: Uint64(now),
            message_id,
            kind,
            event_count: events.len() as u32,
            duration_ms: started.elapsed().as_millis() as u32,
            status: status.map(|it| it.as_u16().into()),
            error,
        };
        (attempt, retry_after.flatten())
    }

    async fn exchange(&self, request: Request<Body>) -> Result<(StatusCode, Option<Duration>), String> {
        let response = tokio::time::timeout(TIMEOUT, self.client.request(request)).await;
        let response = response.map_err(|_| match &self.proxy {
            Some(proxy) => format!(
                "no response within {} s through the proxy {proxy}",
                TIMEOUT.as_secs()
            ),
            None => format!("no response within {} s", TIMEOUT.as_secs()),
        })?;
        let (head, body) = response.map_err(|error| root_cause(&error))?.into_parts();
        let _ = tokio::time::timeout(
            RESPONSE_BODY_TIMEOUT,
            to_bytes(Body::new(body), RESPONSE_BYTES_MAX),
        )
        .await;
        let retry_after = head
            .headers
            .get(header::RETRY_AFTER)
            .and_then(|it| it.to_str().ok());
        Ok((head.status, retry_after.and_then(parse_retry_after)))
    }
}

/// The id, type and body of a request. A webhook with batches gets even a single event in one.
fn message(webhook: &Webhook, events: &[Event]) -> (String, String, String) {
    let first = &events[0];
    let serializes = "events serialize to JSON";
    if webhook.batch_max == 1 {
        let body = serde_json::to_string(first).expect(serializes);
        return (first.id.clone(), first.kind.clone(), body);
    }
    let (timestamp, list) = (&first.timestamp, serde_json::to_string(events).expect(serializes));
    let body = format!(r#"{{"type":"{BATCH_TYPE}","timestamp":"{timestamp}","data":{{"events":{list}}}}}"#);
    // An endpoint may drop a request whose id it knows, so the id must depend on every event.
    let ids: Vec<&str> = events.iter().map(|event| event.id.as_str()).collect();
    let hash = digest::digest(&digest::SHA256, ids.join(" ").as_bytes());
    let id = format!("{}_{}", first.id, HEXLOWER.encode(&hash.as_ref()[..12]));
    (id, BATCH_TYPE.to_owned(), body)
}

/// Whether a failed request had too many bytes for the endpoint, or took it too long.
pub(crate) fn was_too_large(attempt: &WebhookAttempt) -> bool {
    matches!(attempt.status, Some(408 | 413 | 504)) || u128::from(attempt.duration_ms) >= TIMEOUT.as_millis()
}

fn parse_retry_after(text: &str) -> Option<Duration> {
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let until = jiff::fmt::rfc2822::parse(text).ok()?.timestamp();
    until.duration_since(jiff::Timestamp::now()).try_into().ok()
}

fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// Fuzzing entry point for what an owner or an endpoint controls.
pub fn fuzz(text: &str) {
    let config = WebhookConfig {
        allow: vec!["http://127.0.0.1:9".to_owned()],
        ..WebhookConfig::default()
    };
    if let Ok(url) = allowed_url(&config, text) {
        assert_eq!((url.host(), url.port_u16()), (Some("127.0.0.1"), Some(9)));
    }
    let _ = parse_retry_after(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_origins_of_the_allow_list_are_accepted() {
        let config = WebhookConfig {
            allow: ["http://127.0.0.1:8000", "https://LocalHost/", "http://[::1]"]
                .map(str::to_owned)
                .to_vec(),
            ..WebhookConfig::default()
        };
        for url in [
            "http://127.0.0.1:8000/a?b=c",
            "HTTPS://localhost:443",
            "http://[::1]:80/",
        ] {
            assert!(allowed_url(&config, url).is_ok(), "{url}");
        }
        for url in [
            "http://127.0.0.1:8001/",
            "https://127.0.0.1:8000/",
            "http://localhost/",
            "https://localhost:99999/",
            "http://127.0.0.1:8000@127.0.0.2:8000/",
            "http://user@127.0.0.1:8000/",
            "http://127.0.0.1:8000#@127.0.0.2/",
            "http://127.0.0.1:8000/a b",
            "ftp://127.0.0.1:8000/",
            "127.0.0.1:8000",
        ] {
            assert!(allowed_url(&config, url).is_err(), "{url}");
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_future_date() {
        assert_eq!(parse_retry_after("7"), Some(Duration::from_secs(7)));
        assert!(parse_retry_after("Fri, 31 Dec 2399 23:59:59 GMT").is_some());
        assert_eq!(parse_retry_after("Fri, 31 Dec 1999 23:59:59 GMT"), None);
        assert_eq!(parse_retry_after("-1"), None);
    }
}
