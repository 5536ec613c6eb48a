//! `shanraq login`: starts a user session for later commands, through terminal prompts or a browser.

use crate::commands::access::print_or_save_key;
use crate::terminal;
use anyhow::{Context, Result, ensure};
use clap::Args;
use cli_client::admin_client::{AdminClient, encode_path_segment};
use cli_client::grpc::RemoteArgs;
use cli_client::key_file;
use connect::{Secret, Token};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::Duration;

/// Log in and save the session for later commands.
#[derive(Debug, Args)]
pub struct LoginArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Your user name.
    #[arg(required_unless_present_any = ["issuer", "invited"])]
    name: Option<String>,
    /// Log in with a browser through this identity provider. See `shanraq access issuer list`.
    #[arg(long, conflicts_with_all = ["name", "invited"])]
    issuer: Option<String>,
    /// Log in with an invitation code from an administrator, for the first time or after losing your password
    /// or authenticator app.
    #[arg(long, conflicts_with = "name")]
    invited: bool,
}

/// Runs the command.
pub fn run(args: &LoginArgs) -> Result<bool> {
    let anonymous = AdminClient::unauthenticated(&args.remote)?;
    ensure!(
        anonymous.is_private_connection(&args.remote),
        "--address: refusing to send a password in plaintext to {}; use https:// with --ca-file",
        args.remote.address
    );
    let session = match (&args.issuer, &args.name) {
        (Some(issuer), _) => log_in_with_browser(&anonymous, issuer)?,
        (None, Some(name)) => log_in_with_password(anonymous, name)?,
        (None, None) => log_in_with_invitation(anonymous)?,
    };
    print_or_save_key(&session, false, &args.remote)?;
    if let Some(device_token) = session["device"].as_str() {
        key_file::write_private(&key_file::device_token_path()?, device_token)?;
    }
    key_file::mark_as_session()?;
    Ok(true)
}

fn log_in_with_password(client: AdminClient, name: &str) -> Result<Value> {
    let password = terminal::prompt_secret("Password")?;
    let code = terminal::prompt_line("Authenticator code, if you have one")?;
    let mut request = json!({ "name": name, "password": password });
    if !code.is_empty() {
        request["code"] = code.into();
    }
    if key_file::is_saved_for(&client.url())?
        && let Ok(device_token) = std::fs::read_to_string(key_file::device_token_path()?)
    {
        request["device"] = device_token.trim().into();
    }
    let session = client.post("/v1/access/login", &request)?;
    if session.get("scope").is_none() {
        return Ok(session);
    }
    eprintln!("Your roles require a second factor.");
    let client = client.with_token(Token::Key(Secret::new(string_field(&session, "key")?)));
    enroll_authenticator(&client, json!({ "current_password": password }))
}

fn log_in_with_invitation(client: AdminClient) -> Result<Value> {
    let code = terminal::prompt_secret("Code from your administrator")?;
    let client = client.with_token(Token::Key(Secret::new(code)));
    let me = client.get("/v1/access/me")?;
    eprintln!("You are {}.", string_field(&me, "name")?);
    let password = terminal::prompt_secret("New password (at least 12 characters)")?;
    ensure!(
        terminal::prompt_secret("Repeat the password")? == password,
        "the passwords do not match"
    );
    enroll_authenticator(&client, json!({ "password": password }))
}

/// Enrolls an authenticator app as the second factor, and submits it together with the fields in `request`.
fn enroll_authenticator(client: &AdminClient, mut request: Value) -> Result<Value> {
    let enrollment = client.get("/v1/access/me/factor")?;
    eprintln!(
        "Add this to your authenticator app:\n  {}\n  or enter {}",
        string_field(&enrollment, "link")?,
        string_field(&enrollment, "secret")?
    );
    request["factor"] = enrollment["factor"].clone();
    request["code"] = terminal::prompt_line("Code shown by the app")?.into();
    let session = client.post("/v1/access/me/login", &request)?;
    let codes = session["recovery_codes"].as_array().into_iter().flatten();
    eprintln!(
        "Each recovery code allows one login without the app. Write them down; they will not be shown again:"
    );
    for code in codes.filter_map(Value::as_str) {
        eprintln!("  {code}");
    }
    Ok(session)
}

fn string_field<'a>(value: &'a Value, name: &str) -> Result<&'a str> {
    value[name]
        .as_str()
        .with_context(|| format!("the response has no {name}"))
}

/// The browser is redirected to a local port with a ticket that only this process can redeem.
fn log_in_with_browser(client: &AdminClient, issuer: &str) -> Result<Value> {
    let listener =
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("cannot listen for the browser's redirect")?;
    let port = listener.local_addr()?.port();
    let verifier = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
    let challenge = gateway::login::challenge(&verifier);
    let link = format!(
        "{}/login/{}?port={port}&challenge={challenge}",
        client.url(),
        encode_path_segment(issuer)
    );
    eprintln!("Open this in a browser on this machine:\n  {link}");
    let ticket = loop {
        let (stream, _) = listener.accept()?;
        // Browsers also open speculative connections and request icons.
        if let Some(ticket) = handle_redirect(stream).unwrap_or_default() {
            break ticket;
        }
    };
    client.post(
        "/v1/access/login/ticket",
        &json!({ "ticket": ticket, "word": verifier }),
    )
}

/// Responds to the browser and returns the ticket, if the request has one.
fn handle_redirect(mut stream: TcpStream) -> std::io::Result<Option<String>> {
    /// Longer than any ticket.
    const LINE_BYTES_MAX: u64 = 16 << 10;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let mut line = String::new();
    BufReader::new(std::io::Read::take(&stream, LINE_BYTES_MAX)).read_line(&mut line)?;
    let target = line.split(' ').nth(1).unwrap_or_default();
    let ticket = target.strip_prefix("/?ticket=").map(str::to_owned);
    let (status, page) = match ticket {
        Some(_) => ("200 OK", "You are logged in. Go back to your terminal."),
        None => ("404 Not Found", "Not found."),
    };
    let length = page.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{page}"
    )?;
    Ok(ticket)
}
