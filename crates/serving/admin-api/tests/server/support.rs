//! A real node behind a real listener, and a plain HTTP/1.1 client.

use api::{ApiConfig, RequestBounds};
use node::{Node, NodeOptions};
use serde_json::Value;
use std::net::SocketAddr;
use std::path::Path;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

pub struct Server {
    pub address: SocketAddr,
    pub node: Node,
    stop_sender: Option<oneshot::Sender<()>>,
    server_task: Option<JoinHandle<std::io::Result<()>>>,
    directory: TempDir,
}

impl Drop for Server {
    fn drop(&mut self) {
        // Stop the node before its directory is removed.
        self.node.stop();
    }
}

impl Server {
    pub async fn start() -> Self {
        Self::start_with(ApiConfig::default(), |_| {}).await
    }

    pub async fn start_with(config: ApiConfig, configure: impl FnOnce(&mut NodeOptions)) -> Self {
        // The disk of a busy machine can stall for 40 s, and no test here is about that.
        let bounds = RequestBounds::default();
        config.bounds.set(&RequestBounds {
            default_timeout_ms: bounds.timeout_max_ms,
            slow_write_ms: bounds.timeout_max_ms,
            slow_read_ms: bounds.timeout_max_ms,
            ..bounds
        });
        let directory = tempfile::tempdir().unwrap();
        let mut options = NodeOptions::new(directory.path());
        options.disk_reserve_bytes = 1 << 20;
        // Every node preallocates its first segments in full. Small ones keep parallel tests from waiting for
        // the disk.
        options.segment_bytes = 1 << 20;
        let key_store = account_keys::DirectoryStore::new(directory.path().join("key-store"));
        options.key_store = Some(std::sync::Arc::new(key_store));
        configure(&mut options);
        let node = Node::open(&options, |_, _| {}).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop_sender, stop_receiver) = oneshot::channel::<()>();
        let server_task = tokio::spawn(api::serve(
            admin_api::complete_api(),
            node.clone(),
            listener,
            config,
            async move {
                let _ = stop_receiver.await;
            },
        ));
        Self {
            address,
            node,
            stop_sender: Some(stop_sender),
            server_task: Some(server_task),
            directory,
        }
    }

    /// The node's data directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Stops the listener and waits until it has drained.
    pub async fn stop(mut self) {
        let _ = self.stop_sender.take().unwrap().send(());
        self.server_task.take().unwrap().await.unwrap().unwrap();
    }

    pub async fn send(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> HttpResponse {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        let mut head = format!("{method} {target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n");
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        head.push_str(&format!("content-length: {}\r\n\r\n", body.len()));
        stream.write_all(head.as_bytes()).await.unwrap();
        // A server that rejects a request early may close the connection before a large body is fully
        // written.
        let _ = stream.write_all(body).await;
        let mut bytes = Vec::new();
        let _ = stream.read_to_end(&mut bytes).await;
        HttpResponse::parse(&bytes)
    }

    pub async fn post(&self, target: &str, body: &str) -> HttpResponse {
        self.send(
            "POST",
            target,
            &[("content-type", "application/json")],
            body.as_bytes(),
        )
        .await
    }

    pub async fn get(&self, target: &str) -> HttpResponse {
        self.send("GET", target, &[], b"").await
    }
}

#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl HttpResponse {
    fn parse(bytes: &[u8]) -> Self {
        let head_end = bytes
            .windows(4)
            .position(|w| w == b"\r\n\r\n")
            .expect("the response has a complete head");
        let head = std::str::from_utf8(&bytes[..head_end]).unwrap();
        let mut lines = head.split("\r\n");
        let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        let headers = lines
            .map(|line| line.split_once(": ").unwrap())
            .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
            .collect();
        Self {
            status,
            headers,
            body: bytes[head_end + 4..].to_vec(),
        }
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }

    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// Asserts a 200 JSON response and returns its body.
    pub fn ok(&self) -> Value {
        assert_eq!(self.status, 200, "{}", self.text());
        assert_eq!(self.header("content-type"), Some("application/json"));
        self.json()
    }

    /// Asserts a problem document with this status in both the response and the body, and returns it.
    pub fn problem(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", self.text());
        assert_eq!(self.header("content-type"), Some("application/problem+json"));
        let problem = self.json();
        assert_eq!(problem["status"], status);
        problem
    }
}
