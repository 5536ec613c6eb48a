//! A proxy between `pg_rewind` and the new primary that hides the WAL segments that need not be copied.
//!
//! Before version 19, `pg_rewind` copies every segment that the new primary has, including those identical on
//! both servers and those preallocated for later. That is more than a checkpoint interval of WAL, up to tens
//! of gigabytes, and the ledger has one copy fewer for the duration. `pg_rewind` lists all files with one
//! statement, so it is pointed at our socket instead of the server, and a condition is appended to that
//! statement. Everything else is forwarded unchanged.
//!
//! The proxy must never hide a segment from the one containing the divergence up to the one currently being
//! written.

use super::Segment;
use connect::postgres::encrypted;
use connect::tls::{Credentials, TlsPaths};
use socket2::SockRef;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, split};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::time::timeout;

/// The start of the statement that lists all files.
const LIST_FILES_PREFIX: &[u8] = b"WITH RECURSIVE files (path, filename, size, isdir) AS (";
/// How long to hold that statement until the divergence point is known. `pg_rewind` prints it just before.
const DIVERGENCE_TIMEOUT: Duration = Duration::from_secs(2);
/// The largest message that `pg_rewind` may send; it requests 1,000 chunks at once.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// The codes of the `SSLRequest` and `GSSENCRequest` packets.
const ENCRYPTION_REQUEST_CODES: [u32; 2] = [80_877_103, 80_877_104];

/// A proxy for the new primary. It listens on a socket in a private directory, which is deleted on drop.
pub struct SourceProxy {
    directory: PathBuf,
    connection_string: String,
    /// The rewritten password file, if `PGPASSFILE` is set.
    password_file: Option<PathBuf>,
    /// The LSN at which the timelines diverge, once it is known.
    divergence: watch::Sender<Option<u64>>,
}

/// The server that a connection string names.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Server {
    host: String,
    port: u16,
    /// The CA bundle for verifying the server, or `None` for plaintext.
    ca_bundle: Option<PathBuf>,
}

impl SourceProxy {
    /// Starts a proxy for the server in a connection string. Returns `None` unless the string names a single
    /// TCP host, reached in plaintext or verified with a CA bundle.
    ///
    /// # Errors
    /// Fails if the directory, socket or thread cannot be created, or the password file or CA bundle cannot
    /// be read.
    pub fn start(connection: &str, segment_bytes: u64) -> io::Result<Option<Self>> {
        let Some(server) = parse_server(connection) else {
            return Ok(None);
        };
        let credentials = server.ca_bundle.as_ref().map(|ca_bundle| {
            Credentials::read(TlsPaths {
                authorities: Some(ca_bundle.clone()),
                ..TlsPaths::default()
            })
        });
        let credentials = credentials.transpose().map_err(io::Error::other)?;
        let directory = std::env::temp_dir().join(format!("shanraq-rewind-{}", std::process::id()));
        DirBuilder::new().mode(0o700).create(&directory)?;
        let mut proxy = Self {
            // In a connection string, later settings override earlier ones.
            connection_string: format!("{connection} host={} sslmode=disable", quoted(&directory)),
            password_file: None,
            divergence: watch::Sender::default(),
            directory,
        };
        if let Some(file) = std::env::var_os("PGPASSFILE") {
            proxy.password_file = Some(proxy.copy_passwords(Path::new(&file))?);
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let listener = {
            let _entered = runtime.enter();
            UnixListener::bind(proxy.directory.join(format!(".s.PGSQL.{}", server.port)))?
        };
        let divergence = proxy.divergence.subscribe();
        // The thread exits with the process, which only waits for `pg_rewind`.
        let relay = async move {
            while let Ok((client, _)) = listener.accept().await {
                let (server, credentials, divergence) =
                    (server.clone(), credentials.clone(), divergence.clone());
                // Errors are ignored here, because the client reports a lost connection itself.
                tokio::spawn(async move {
                    let _ = match credentials {
                        Some(credentials) => {
                            let server = encrypted(&server.host, server.port, &credentials).await?;
                            forward(client, server, divergence, segment_bytes).await
                        }
                        None => {
                            let server = TcpStream::connect((server.host.as_str(), server.port)).await?;
                            // Match libpq's default.
                            SockRef::from(&server).set_keepalive(true)?;
                            forward(client, server, divergence, segment_bytes).await
                        }
                    };
                    io::Result::Ok(())
                });
            }
        };
        thread::Builder::new()
            .name("rewind-relay".to_owned())
            .spawn(move || runtime.block_on(relay))?;
        Ok(Some(proxy))
    }

    /// Configures `command` to connect through this proxy.
    pub fn configure(&self, command: &mut Command) {
        command.args(["--source-server", &self.connection_string]);
        if let Some(passwords) = &self.password_file {
            command.env("PGPASSFILE", passwords);
        }
    }

    /// Rewrites the password file, because its entries match on the host name, which differs through the
    /// proxy.
    fn copy_passwords(&self, file: &Path) -> io::Result<PathBuf> {
        let copy_path = self.directory.join("passwords");
        let mut writer = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&copy_path)?;
        writer.write_all(with_wildcard_host(&fs::read_to_string(file)?).as_bytes())?;
        Ok(copy_path)
    }

    /// Scans a line of `pg_rewind` output for the divergence point.
    pub fn observe_output(&self, line: &str) {
        if let Some(position) = parse_divergence(line) {
            self.divergence.send_replace(Some(position));
        }
    }
}

impl Drop for SourceProxy {
    fn drop(&mut self) {
        // Anything left behind stays in a directory that no other user can read.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// Returns `None` if the string names several hosts, or the proxy cannot authenticate the connection as libpq
/// would.
fn parse_server(connection: &str) -> Option<Server> {
    let (mut host, mut port) = (None, 5432);
    let (mut is_encrypted, mut ca_bundle) = (false, None);
    for (name, value) in parse_connection_string(connection)? {
        match name.as_str() {
            "host" => host = Some(value),
            "port" => port = value.parse().ok()?,
            "sslmode" => {
                is_encrypted = match value.as_str() {
                    "disable" | "allow" | "prefer" => false,
                    "verify-full" => true,
                    _ => return None,
                }
            }
            "sslrootcert" => ca_bundle = Some(PathBuf::from(value)),
            "hostaddr" | "service" | "sslcert" => return None,
            _ => {}
        }
    }
    let is_single_tcp_host =
        |host: &String| !host.is_empty() && !host.starts_with(['/', '@']) && !host.contains(',');
    Some(Server {
        host: host.filter(is_single_tcp_host)?,
        port,
        ca_bundle: match is_encrypted {
            true => Some(ca_bundle?),
            false => None,
        },
    })
}

/// Parses a connection string as libpq does: `name = value`, with single quotes around values that contain
/// spaces, and backslash escapes. Returns `None` for a URL or a malformed string.
fn parse_connection_string(connection: &str) -> Option<Vec<(String, String)>> {
    let mut pairs = Vec::new();
    let mut rest = connection.trim_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=')?;
        let after = after.trim_start();
        let is_quoted = after.starts_with('\'');
        let mut value = String::new();
        let mut characters = after.char_indices().skip(usize::from(is_quoted));
        let end = loop {
            match characters.next() {
                Some((_, '\\')) => value.push(characters.next()?.1),
                Some((at, '\'')) if is_quoted => break at + 1,
                Some((at, blank)) if !is_quoted && blank.is_whitespace() => break at,
                Some((_, other)) => value.push(other),
                None if is_quoted => return None,
                None => break after.len(),
            }
        };
        pairs.push((name.trim().to_owned(), value));
        rest = after[end..].trim_start();
    }
    Some(pairs)
}

fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// Replaces the host in each `host:port:database:user:password` line of a password file with a wildcard.
fn with_wildcard_host(file: &str) -> String {
    let rewrite_line = |line: &str| {
        let mut is_escaped = false;
        let end = line.find(|character| {
            let is_separator = character == ':' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
            is_separator
        });
        end.map(|end| format!("*{}\n", &line[end..]))
    };
    file.lines().filter_map(rewrite_line).collect()
}

/// Extracts the divergence LSN from a line of `pg_rewind` output, if present.
fn parse_divergence(line: &str) -> Option<u64> {
    let (_, position) = line.split_once("diverged at WAL location ")?;
    super::parse_lsn(position.split_whitespace().next()?)
}

/// Forwards traffic in both directions until either side closes.
async fn forward(
    client: UnixStream,
    server: impl AsyncRead + AsyncWrite,
    divergence: watch::Receiver<Option<u64>>,
    segment_bytes: u64,
) -> io::Result<()> {
    let (mut from_client, mut to_client) = split(client);
    let (mut from_server, mut to_server) = split(server);
    forward_startup(&mut from_client, &mut to_client, &mut to_server).await?;
    let responses = async {
        let (kind, packet) = read_message(&mut from_server).await?;
        to_client.write_all(&[kind]).await?;
        to_client
            .write_all(&without_channel_binding(kind, packet))
            .await?;
        copy(&mut from_server, &mut to_client).await.map(drop)
    };
    tokio::select! {
        result = responses => result,
        result = forward_requests(&mut from_client, &mut to_server, divergence, segment_bytes) => result,
    }
}

/// Forwards the startup packet, which has no type byte. Encryption requests are declined, because a local
/// socket needs none.
async fn forward_startup(
    client: &mut (impl AsyncRead + Unpin),
    to_client: &mut (impl AsyncWrite + Unpin),
    server: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    loop {
        let packet = read_body(client).await?;
        let code = packet.get(4..8).and_then(|code| code.try_into().ok());
        if !code.is_some_and(|code| ENCRYPTION_REQUEST_CODES.contains(&u32::from_be_bytes(code))) {
            server.write_all(&packet).await?;
            return server.flush().await;
        }
        to_client.write_all(b"N").await?;
    }
}

async fn forward_requests(
    client: &mut (impl AsyncRead + Unpin),
    server: &mut (impl AsyncWrite + Unpin),
    mut divergence: watch::Receiver<Option<u64>>,
    segment_bytes: u64,
) -> io::Result<()> {
    loop {
        let (kind, mut packet) = read_message(client).await?;
        if kind == b'Q' && packet[4..].starts_with(LIST_FILES_PREFIX) {
            let divergence_lsn = timeout(DIVERGENCE_TIMEOUT, divergence.wait_for(Option::is_some)).await;
            let divergence_lsn = divergence_lsn
                .ok()
                .and_then(Result::ok)
                .and_then(|divergence_lsn| *divergence_lsn);
            add_condition(&mut packet, &segment_filter(divergence_lsn, segment_bytes));
        }
        server.write_all(&[kind]).await?;
        server.write_all(&packet).await?;
        server.flush().await?;
    }
}

/// Reads a message and its type byte.
async fn read_message(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let kind = reader.read_u8().await?;
    Ok((kind, read_body(reader).await?))
}

/// Reads a length-prefixed message. The length includes the prefix itself.
async fn read_body(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    reader.read_exact(&mut length).await?;
    let bytes = u32::from_be_bytes(length) as usize;
    if !(4..=MESSAGE_BYTES_MAX).contains(&bytes) {
        let problem = format!("invalid message length of {bytes} bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
    }
    let mut packet = length.to_vec();
    packet.resize(bytes, 0);
    reader.read_exact(&mut packet[4..]).await?;
    Ok(packet)
}

/// Removes the server's offer of SCRAM channel binding. A client on this socket sees no TLS and would treat
/// the offer as an attack.
fn without_channel_binding(kind: u8, packet: Vec<u8>) -> Vec<u8> {
    const AUTHENTICATION_SASL: [u8; 4] = 10_u32.to_be_bytes();
    const BINDING_MECHANISM: &[u8] = b"SCRAM-SHA-256-PLUS\0";
    if kind != b'R'
        || packet.get(4..8) != Some(&AUTHENTICATION_SASL)
        || !packet[8..].starts_with(BINDING_MECHANISM)
    {
        return packet;
    }
    let rest = &packet[8 + BINDING_MECHANISM.len()..];
    let length = u32::try_from(8 + rest.len()).expect("a message has a bounded length");
    [&length.to_be_bytes(), &AUTHENTICATION_SASL, rest].concat()
}

/// Appends `condition` to the statement, before its terminating NUL.
fn add_condition(packet: &mut Vec<u8>, condition: &str) {
    packet.pop();
    packet.extend_from_slice(condition.as_bytes());
    packet.push(0);
    let length = u32::try_from(packet.len()).expect("a message has a bounded length");
    packet[..4].copy_from_slice(&length.to_be_bytes());
}

/// An SQL condition that excludes the segments before the divergence, which both servers have, and those
/// after the one currently being written.
fn segment_filter(divergence: Option<u64>, segment_bytes: u64) -> String {
    let segment_number = "pg_catalog.substr(files.filename, 9) collate pg_catalog.\"C\"";
    let before_divergence = match divergence {
        Some(position) => {
            let (high, low) = Segment::file_numbers_of(position, segment_bytes);
            format!("{segment_number} < '{high:08X}{low:08X}' or ")
        }
        None => String::new(),
    };
    format!(
        " where not (files.path = 'pg_wal/' and files.filename ~ '^[0-9A-F]{{24}}$' and ({before_divergence}case when pg_is_in_recovery() then false \
         else {segment_number} > pg_catalog.substr(pg_walfile_name(pg_current_wal_insert_lsn()), 9) end))"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_is_read_as_libpq_does() {
        let parse = |text: &str| parse_server(text);
        let server = |host: &str, port, ca_bundle: Option<&str>| {
            Some(Server {
                host: host.to_owned(),
                port,
                ca_bundle: ca_bundle.map(PathBuf::from),
            })
        };
        let expected = server("10.0.0.2", 5433, None);
        assert_eq!(
            parse("dbname=postgres host=10.0.0.2 port=5433 target_session_attrs=read-write"),
            expected
        );
        assert_eq!(parse("host = '10.0.0.2'  port='5433' user='a \\'b'"), expected);
        assert_eq!(parse("host=h"), server("h", 5432, None));
        let encrypted = "host=h sslmode=verify-full sslrootcert=/a.pem";
        assert_eq!(parse(encrypted), server("h", 5432, Some("/a.pem")));
        for other in [
            "host=/run/postgresql",
            "host=a,b port=1",
            "host=a sslmode=verify-full",
            "host=a hostaddr=10.0.0.1",
            "postgresql://a/b",
            "host='a",
            "",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
    }

    #[test]
    fn channel_binding_is_removed_from_the_sasl_mechanisms() {
        let offer = |names: &[u8]| {
            let length = u32::try_from(8 + names.len()).unwrap();
            [&length.to_be_bytes(), &10_u32.to_be_bytes(), names].concat()
        };
        let both = offer(b"SCRAM-SHA-256-PLUS\0SCRAM-SHA-256\0\0");
        let plain = offer(b"SCRAM-SHA-256\0\0");
        assert_eq!(without_channel_binding(b'R', both), plain);
        assert_eq!(without_channel_binding(b'R', plain.clone()), plain);
        assert_eq!(without_channel_binding(b'E', plain.clone()), plain);
    }

    #[test]
    fn password_entries_get_a_wildcard_host_and_are_otherwise_unchanged() {
        let file = "10.0.0.2:5432:*:shanraq_rewind:a:b\nfe80\\:\\:1:5432:*:x:y\nno line\n";
        assert_eq!(
            with_wildcard_host(file),
            "*:5432:*:shanraq_rewind:a:b\n*:5432:*:x:y\n"
        );
    }

    #[test]
    fn the_divergence_point_is_parsed_from_the_output() {
        let line = "pg_rewind: servers diverged at WAL location 0/590149A8 on timeline 1";
        assert_eq!(parse_divergence(line), Some(0x5901_49A8));
        assert_eq!(parse_divergence("pg_rewind: Done!"), None);
    }

    #[test]
    fn a_condition_lengthens_its_message() {
        let mut packet = vec![0, 0, 0, 7, b'a', b'b', 0];
        add_condition(&mut packet, " c");
        assert_eq!(packet, [0, 0, 0, 9, b'a', b'b', b' ', b'c', 0]);
        let text = segment_filter(Some(0x1_5901_49A8), 64 << 20);
        assert!(text.contains("< '0000000100000016'"), "{text}");
        assert!(!segment_filter(None, 64 << 20).contains('<'));
    }
}
