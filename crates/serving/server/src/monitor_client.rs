//! Asks the cluster's monitoring hosts for alerts, logs and incidents, on behalf of the API's clients.

use anyhow::{Context, Result};
use api::ApiError;
use connect::http::{HttpRequest, HttpResponse, Options, send};
use connect::{Address, Tls};
use serde::de::IgnoredAny;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Semaphore;

const SETTING: &str = "cluster.monitors";
/// A monitoring host itself waits several seconds for the logs of another host.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_BYTES_MAX: u64 = 16 << 20;
/// Each request occupies a thread. Further requests wait.
const CONCURRENT_REQUESTS_MAX: usize = 8;
/// How much of a monitoring host's error message is passed on.
const ERROR_CHARS_MAX: usize = 300;

pub(crate) struct MonitorClient {
    monitors: Vec<(Address, Options)>,
    /// The index of the host that answered last, which is asked first.
    preferred: AtomicUsize,
    permits: Arc<Semaphore>,
}

impl MonitorClient {
    /// Validates the URLs without connecting.
    pub(crate) fn new(urls: &[String], tls: &Tls) -> Result<Self> {
        let monitor = |url: &String| {
            let (_, address) = url.split_once("://").unwrap_or(("", url));
            let options = Options {
                tls: tls.for_url(url).context(SETTING)?,
                answer_bytes_max: RESPONSE_BYTES_MAX,
                ..Options::new(RESPONSE_TIMEOUT)
            };
            Ok((Address::parse(SETTING, address.trim_end_matches('/'))?, options))
        };
        Ok(Self {
            monitors: urls.iter().map(monitor).collect::<Result<_>>()?,
            preferred: AtomicUsize::new(0),
            permits: Arc::new(Semaphore::new(CONCURRENT_REQUESTS_MAX)),
        })
    }

    /// Returns the JSON document of the first host that answers. A request with a body must be safe to repeat.
    pub(crate) async fn ask(
        self: Arc<Self>,
        path: String,
        body: Option<String>,
    ) -> Result<Vec<u8>, ApiError> {
        if self.monitors.is_empty() {
            return Err(ApiError::NO_MONITOR);
        }
        let permit = self.permits.clone().acquire_owned().await;
        let request = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            self.ask_blocking(&path, body.as_deref().map_or(HttpRequest::Get, HttpRequest::Post))
        });
        request.await.map_err(|_| ApiError::Internal)?
    }

    fn ask_blocking(&self, path: &str, request: HttpRequest<'_>) -> Result<Vec<u8>, ApiError> {
        let (first, mut problems) = (self.preferred.load(Relaxed), Vec::new());
        let (is_change, mut final_error) = (!matches!(request, HttpRequest::Get), None);
        for index in (0..self.monitors.len()).map(|offset| (first + offset) % self.monitors.len()) {
            let (address, options) = &self.monitors[index];
            let problem = match send(address, path, request, options) {
                Ok(HttpResponse { status: 200, body })
                    if serde_json::from_slice::<IgnoredAny>(&body).is_ok() =>
                {
                    self.preferred.store(index, Relaxed);
                    return Ok(body);
                }
                Ok(HttpResponse { status, body }) => {
                    let text: String = String::from_utf8_lossy(&body)
                        .chars()
                        .take(ERROR_CHARS_MAX)
                        .collect();
                    match (status, text.split_once(": ")) {
                        // Only the monitoring host knows the names of hosts and services.
                        (400, Some((name @ ("host" | "service"), detail))) => {
                            return Err(ApiError::invalid_parameter(name, detail));
                        }
                        (400, Some((name, detail))) if is_change => {
                            return Err(ApiError::invalid_body_field(name, detail));
                        }
                        (409, _) => return Err(ApiError::IncidentStepRefused(text)),
                        // Another host may have heard of the incident already. An unknown route has no text.
                        (404, _) if !text.is_empty() => {
                            _ = final_error.get_or_insert(ApiError::NotFound("incident"))
                        }
                        (404, _) if self.monitors.len() == 1 => return Err(ApiError::NO_MONITOR),
                        _ => {}
                    }
                    format!("HTTP {status} {text}")
                }
                Err(error) => {
                    if is_change && !error.was_not_sent() {
                        final_error = Some(ApiError::ResponseLost);
                    }
                    error.to_string()
                }
            };
            problems.push(format!("{address}: {}", problem.trim_end()));
        }
        Err(final_error.unwrap_or_else(|| ApiError::MonitorUnreachable(problems.join("; "))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    /// Returns the URL of a server that answers one request.
    fn answer_once(status: u16, body: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);
            write!(
                stream,
                "HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            )
            .unwrap();
        });
        url
    }

    #[test]
    fn a_failing_monitor_is_skipped_and_every_failure_is_reported() {
        let urls = [answer_once(502, "Prometheus is down"), answer_once(200, "{}")];
        let client = MonitorClient::new(&urls, &Tls::Off).unwrap();
        assert_eq!(client.ask_blocking("/", HttpRequest::Get).unwrap(), b"{}");
        assert_eq!(client.preferred.load(Relaxed), 1);

        let urls = [answer_once(502, "Prometheus is down"), answer_once(200, "<html>")];
        let client = MonitorClient::new(&urls, &Tls::Off).unwrap();
        let error = client
            .ask_blocking("/", HttpRequest::Get)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("502 Prometheus is down") && error.contains("200 <html>"),
            "{error}"
        );
    }

    #[test]
    fn an_unknown_host_is_the_clients_mistake() {
        let client = MonitorClient::new(&[answer_once(400, "host: must be one of h1")], &Tls::Off).unwrap();
        assert_eq!(
            client.ask_blocking("/", HttpRequest::Get),
            Err(ApiError::invalid_parameter("host", "must be one of h1"))
        );
    }
}
