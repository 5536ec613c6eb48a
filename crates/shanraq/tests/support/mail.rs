//! A real SMTP server that requires TLS and stores its messages in a directory.

use harness::wait::wait_with_backoff;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};

pub struct MailServer {
    pub address: SocketAddr,
    mailbox: tempfile::TempDir,
    process: Child,
}

impl MailServer {
    /// `identity` is a directory with a certificate for `ip`, and its key.
    pub fn start(ip: std::net::IpAddr, identity: &Path) -> Self {
        let address = TcpListener::bind((ip, 0)).unwrap().local_addr().unwrap();
        Self::start_at(address, identity)
    }

    /// Uses implicit TLS on port 465, and STARTTLS on any other.
    pub fn start_at(address: SocketAddr, identity: &Path) -> Self {
        let mode = if address.port() == 465 { "smtps" } else { "tls" };
        let mailbox = tempfile::tempdir().unwrap();
        let mut command = Command::new("/usr/bin/python3");
        command.args(["-m", "aiosmtpd", "--nosetuid", "--listen", &address.to_string()]);
        command
            .arg(format!("--{mode}cert"))
            .arg(identity.join("certificate.pem"));
        command.arg(format!("--{mode}key")).arg(identity.join("key.pem"));
        command
            .args(["--class", "aiosmtpd.handlers.Mailbox"])
            .arg(mailbox.path().join("mail"));
        let process = command.spawn().unwrap();
        let server = Self {
            address,
            mailbox,
            process,
        };
        wait_with_backoff("the SMTP server listens", || TcpStream::connect(address).ok());
        server
    }

    /// Waits for a message to this recipient that contains a text, and returns it.
    pub fn wait_for(&self, recipient: &str, text: &str) -> String {
        wait_with_backoff(&format!("{recipient} gets a mail with {text}"), || {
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
