//! A webhook endpoint on loopback whose response a test controls.

use crate::wait::wait_with_backoff;
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use ureq::http::{HeaderMap, HeaderName};

/// A response that never comes.
pub const STALL: &str = "";

#[derive(Clone)]
pub struct Delivery {
    pub headers: HeaderMap,
    pub body: Vec<u8>,
    pub was_accepted: bool,
}

impl Delivery {
    /// Verifies the signature with the specification's reference library.
    pub fn is_signed_with(&self, secret: &str) -> bool {
        let verifier = standardwebhooks::Webhook::new(secret).unwrap();
        verifier.verify(&self.body, &self.headers).is_ok()
    }

    pub fn events(&self) -> Vec<Value> {
        let body: Value = serde_json::from_slice(&self.body).unwrap();
        body["data"]["events"]
            .as_array()
            .cloned()
            .unwrap_or_else(|| vec![body])
    }
}

pub struct Endpoint {
    pub origin: String,
    /// The status and further headers of the response, and the requests so far.
    state: Arc<Mutex<(String, Vec<Delivery>)>>,
}

impl Endpoint {
    pub fn listen() -> Self {
        Self::serve(TcpListener::bind("127.0.0.1:0").unwrap())
    }

    pub fn serve(listener: TcpListener) -> Self {
        let origin = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::new(Mutex::new(("200 OK".to_owned(), Vec::new())));
        let shared = state.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (state, mut stream) = (shared.clone(), BufReader::new(stream));
                std::thread::spawn(move || while serve(&mut stream, &state).is_some() {});
            }
        });
        Self { origin, state }
    }

    pub fn respond_with(&self, status_and_headers: &str) {
        status_and_headers.clone_into(&mut self.state.lock().unwrap().0);
    }

    pub fn deliveries(&self) -> Vec<Delivery> {
        self.state.lock().unwrap().1.clone()
    }

    /// The transfer ids of the accepted events, including repeats.
    pub fn transfer_ids(&self) -> Vec<u128> {
        let deliveries = self.deliveries();
        let events = deliveries
            .iter()
            .filter(|it| it.was_accepted)
            .flat_map(Delivery::events);
        events
            .filter_map(|it| it["data"]["transfer"]["id"].as_str()?.parse().ok())
            .collect()
    }

    /// Waits for a transfer, and returns the ids in the order of their first arrival.
    pub fn wait_for_transfer(&self, id: u128) -> Vec<u128> {
        let arrived = || Some(self.transfer_ids()).filter(|ids| ids.contains(&id));
        let mut ids = wait_with_backoff(&format!("transfer {id} is delivered"), arrived);
        let mut seen = std::collections::HashSet::new();
        ids.retain(|id| seen.insert(*id));
        ids
    }
}

fn serve(stream: &mut BufReader<TcpStream>, state: &Mutex<(String, Vec<Delivery>)>) -> Option<()> {
    let mut headers = HeaderMap::new();
    for line in stream
        .lines()
        .skip(1)
        .map_while(Result::ok)
        .take_while(|it| !it.is_empty())
    {
        let (name, value) = line.split_once(": ")?;
        headers.insert(name.parse::<HeaderName>().ok()?, value.parse().ok()?);
    }
    let mut body = vec![0; headers.get("content-length")?.to_str().ok()?.parse().ok()?];
    stream.read_exact(&mut body).ok()?;
    let (response, deliveries) = &mut *state.lock().unwrap();
    deliveries.push(Delivery {
        headers,
        body,
        was_accepted: response.starts_with('2'),
    });
    if response == STALL {
        return Some(());
    }
    let head = format!("HTTP/1.1 {response}\r\ncontent-length: 0\r\n\r\n");
    stream.get_mut().write_all(head.as_bytes()).ok()
}
