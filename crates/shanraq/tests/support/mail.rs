//! A real SMTP server that requires STARTTLS and stores its messages in a directory.

use harness::deadlines::back_off;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(300);

pub struct MailServer {
    pub address: SocketAddr,
    mailbox: tempfile::TempDir,
    process: Child,
}

impl MailServer {
    /// `identity` is a directory with a certificate for `ip`, and its key.
    pub fn start(ip: std::net::IpAddr, identity: &Path) -> Self {
        let address = TcpListener::bind((ip, 0)).unwrap().local_addr().unwrap();
        let mailbox = tempfile::tempdir().unwrap();
        let mut command = Command::new("/usr/bin/python3");
        command.args(["-m", "aiosmtpd", "--nosetuid", "--listen", &address.to_string()]);
        command.arg("--tlscert").arg(identity.join("certificate.pem"));
        command.arg("--tlskey").arg(identity.join("key.pem"));
        command
            .args(["--class", "aiosmtpd.handlers.Mailbox"])
            .arg(mailbox.path().join("mail"));
        let process = command.spawn().unwrap();
        let server = Self {
            address,
            mailbox,
            process,
        };
        wait_until("the SMTP server listens", || TcpStream::connect(address).ok());
        server
    }

    /// Waits for a message to this recipient that contains a text, and returns it.
    pub fn wait_for(&self, recipient: &str, text: &str) -> String {
        wait_until(&format!("{recipient} gets a mail with {text}"), || {
            let files = std::fs::read_dir(self.mailbox.path().join("mail/new"))
                .ok()?
                .flatten();
            let messages = files.filter_map(|file| std::fs::read_to_string(file.path()).ok());
            let mut unfolded = messages.map(|message| message.replace("\r\n", "\n").replace("=\n", ""));
            unfolded
                .find(|message| message.contains(&format!("X-RcptTo: {recipient}")) && message.contains(text))
        })
    }
}

impl Drop for MailServer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Polls until there is a value.
pub fn wait_until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        let attempt_started = Instant::now();
        if let Some(value) = attempt() {
            eprintln!("{what}: {:.1} s", started.elapsed().as_secs_f64());
            return value;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out waiting until {what}");
        back_off(attempt_started);
    }
}
