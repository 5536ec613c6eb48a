//! A TCP proxy that records what the server sends.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// A proxy that forwards bytes in both directions.
pub struct Proxy {
    pub port: u16,
    recorded: Arc<Mutex<Vec<u8>>>,
}

impl Proxy {
    pub fn start(server_port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let recording = recorded.clone();
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let Ok(client) = client else { return };
                let Ok(server) = TcpStream::connect(SocketAddr::from(([127, 0, 0, 1], server_port))) else {
                    continue;
                };
                let (from, to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                std::thread::spawn(move || forward(from, to, None));
                let recording = recording.clone();
                std::thread::spawn(move || forward(server, client, Some(recording)));
            }
        });
        Self { port, recorded }
    }

    /// Clears the recording.
    pub fn clear(&self) {
        self.recorded.lock().unwrap().clear();
    }

    /// The types of the messages that the server sent since [`Proxy::clear`], one letter each: `C` command complete,
    /// `N` notice, `Z` ready for query, `E` error.
    pub fn message_types(&self) -> String {
        let bytes = self.recorded.lock().unwrap().clone();
        let mut types = String::new();
        let mut rest = &bytes[..];
        while let [kind, a, b, c, d, ..] = *rest {
            types.push(kind as char);
            let length = u32::from_be_bytes([a, b, c, d]) as usize + 1;
            rest = rest.get(length..).unwrap_or_default();
        }
        types
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream, recording: Option<Arc<Mutex<Vec<u8>>>>) {
    let mut buffer = [0; 65_536];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if let Some(recording) = &recording {
            recording.lock().unwrap().extend_from_slice(&buffer[..count]);
        }
        if to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(std::net::Shutdown::Both);
    let _ = from.shutdown(std::net::Shutdown::Both);
}
