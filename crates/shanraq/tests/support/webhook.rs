//! A webhook receiver for Alertmanager, and helpers that query Prometheus.

use serde_json::Value;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Generous, because the machine is shared.
const TIMEOUT: Duration = Duration::from_secs(300);

/// An alert notification and its arrival time.
pub struct Notification {
    pub received_at: Instant,
    pub message: Value,
}

pub struct Webhook {
    pub address: SocketAddr,
    messages: Receiver<Notification>,
}

impl Webhook {
    pub fn listen() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let message = receive(stream.unwrap());
                let received_at = Instant::now();
                if sender.send(Notification { received_at, message }).is_err() {
                    return;
                }
            }
        });
        Self { address, messages }
    }

    /// Waits for a request whose JSON body matches.
    pub fn wait_for_message(&self, matches: impl Fn(&Value) -> bool) -> Value {
        let next = || Some(self.messages.recv_timeout(TIMEOUT).ok()?.message);
        std::iter::from_fn(next)
            .find(matches)
            .expect("no matching request arrived")
    }

    /// Waits for a notification that one of these alerts is `firing` or `resolved`.
    pub fn wait_for(&self, alerts: &[&str], status: &str) -> Notification {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let notification = self.messages.recv_timeout(remaining);
            let notification = notification.unwrap_or_else(|_| panic!("none of {alerts:?} is {status}"));
            let message = &notification.message;
            eprintln!(
                "notified: {} is {}",
                message["groupLabels"]["alertname"], message["status"]
            );
            if alerts
                .iter()
                .any(|alert| message["groupLabels"]["alertname"] == *alert)
                && message["status"] == status
            {
                return notification;
            }
        }
    }
}

/// Reads a request with a content length, and responds with 200.
fn receive(mut stream: TcpStream) -> Value {
    let mut request = Vec::new();
    let mut buffer = [0; 4_096];
    loop {
        let text = String::from_utf8_lossy(&request).into_owned();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let lengths = head.lines().filter_map(|line| line.split_once(": "));
            let mut lengths = lengths.filter(|(name, _)| name.eq_ignore_ascii_case("content-length"));
            let length: usize = lengths.next().unwrap().1.parse().unwrap();
            if body.len() >= length {
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
                    .unwrap();
                return serde_json::from_str(body).unwrap();
            }
        }
        let count = stream.read(&mut buffer).unwrap();
        assert!(count > 0, "truncated request: {text}");
        request.extend_from_slice(&buffer[..count]);
    }
}

/// Waits until all of Prometheus' targets are up, and returns their number.
pub fn wait_for_targets(prometheus: SocketAddr) -> usize {
    let started = Instant::now();
    loop {
        let targets = get_json(prometheus, "/api/v1/targets");
        let targets = targets["data"]["activeTargets"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        if !targets.is_empty() && targets.iter().all(|target| target["health"] == "up") {
            return targets.len();
        }
        assert!(started.elapsed() < TIMEOUT, "{targets:#?}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Waits until an expression returns data.
pub fn wait_for_data(prometheus: SocketAddr, expression: &str) {
    let escaped = expression.bytes().map(|byte| format!("%{byte:02x}"));
    let path = format!("/api/v1/query?query={}", escaped.collect::<String>());
    let started = Instant::now();
    loop {
        let response = get_json(prometheus, &path);
        let results = response["data"]["result"].as_array();
        if results.is_some_and(|results| !results.is_empty()) {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "{expression}: {response}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Waits until the page at a URL contains a text, and returns the page.
pub fn wait_for_page(url: &str, text: &str) -> String {
    let (address, path) = url.strip_prefix("http://").unwrap().split_once('/').unwrap();
    let started = Instant::now();
    loop {
        let page = get(address.parse().unwrap(), &format!("/{path}")).unwrap_or_default();
        if page.contains(text) {
            return page;
        }
        assert!(started.elapsed() < TIMEOUT, "{text} is not at {url}: {page}");
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn get_json(address: SocketAddr, path: &str) -> Value {
    serde_json::from_str(&get(address, path).unwrap_or_default()).unwrap_or_default()
}

fn get(address: SocketAddr, path: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    Ok(body.to_owned())
}
