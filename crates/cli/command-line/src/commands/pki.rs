//! `shanraq cluster pki`: argument parsing and output for a private CA stored in a directory. The work is done in the
//! `pki` crate.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use pki::{
    Certificate, Identity, IssuedCertificate, PemFile, RenewalKey, Role, RotationStage, Store, Subject,
    SubjectAltName,
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Run a private CA that issues certificates for a cluster's services and clients.
///
/// The CA lives in one directory. Anyone who has it can issue trusted certificates, so keep it off the hosts.
/// `cluster render` manages its own CA in `secrets/pki`.
#[derive(Debug, Args)]
pub struct PkiArgs {
    /// The CA's directory.
    #[arg(long, global = true, default_value = "pki")]
    dir: PathBuf,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a CA.
    Init {
        /// The cluster or installation name. Services get certificates for NAME.SCOPE.shanraq.
        #[arg(long, default_value = "ledger")]
        scope: String,
        /// Validity in days.
        #[arg(long, default_value_t = pki::DEFAULT_VALIDITY_DAYS.0)]
        days: u32,
    },
    /// Issue a certificate.
    Issue(IssueArgs),
    /// Renew the named certificates, or all that expire soon.
    ///
    /// Running services load the new files without a restart.
    Renew {
        /// ROLE/NAME, or just NAME if it is unambiguous.
        names: Vec<String>,
        /// If no names are given, renew all certificates that expire within this many days.
        #[arg(long, default_value_t = 30)]
        within_days: u32,
        /// Keep the existing private keys.
        #[arg(long)]
        same_key: bool,
        /// Also write the named certificate's files to this directory, as `issue` does.
        #[arg(long, requires = "names")]
        out: Option<PathBuf>,
    },
    /// Revoke certificates and write the revocation list (CRL).
    Revoke {
        /// ROLE/NAME, or just NAME if it is unambiguous. Revokes every certificate ever issued to it.
        #[arg(required_unless_present = "certificate")]
        names: Vec<String>,
        /// A file with the certificate to revoke.
        #[arg(long)]
        certificate: Option<PathBuf>,
    },
    /// List certificates and their expiry dates.
    Show {
        /// PEM files from any source. Default: every certificate that the CA has issued.
        files: Vec<PathBuf>,
    },
    /// Replace the CA in three steps. Distribute the updated files after each step.
    Rotate {
        #[command(subcommand)]
        step: RotationStep,
    },
}

#[derive(Debug, Args)]
struct IssueArgs {
    /// The host or client name.
    name: String,
    /// The role: node, etcd, postgres, patroni, balancer, pooler, projection or client.
    #[arg(long, value_parser = parse_role, default_value = "client")]
    role: Role,
    /// An IP address or DNS name to include as a subject alternative name. May be repeated.
    #[arg(long, value_parser = parse_name)]
    address: Vec<SubjectAltName>,
    /// Validity in days.
    #[arg(long, default_value_t = pki::DEFAULT_VALIDITY_DAYS.1)]
    days: u32,
    /// Sign the public key in this CSR, so that the private key stays where it was generated. All other CSR
    /// fields are ignored.
    #[arg(long)]
    request: Option<PathBuf>,
    /// Also write the files to this directory, with the names that a `[tls]` configuration table uses.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Replace an existing certificate.
    #[arg(long)]
    replace: bool,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum RotationStep {
    /// Create the new CA. It is trusted alongside the current one but signs nothing yet.
    Begin,
    /// Start signing with the new CA and reissue all certificates.
    Switch,
    /// Stop trusting the old CA.
    Finish,
}

fn parse_role(text: &str) -> Result<Role, String> {
    text.parse().map_err(|error: pki::PkiError| error.to_string())
}

fn parse_name(text: &str) -> Result<SubjectAltName, String> {
    text.parse().map_err(|error: pki::PkiError| error.to_string())
}

/// Runs the command.
pub fn run(args: &PkiArgs) -> Result<bool> {
    let now = SystemTime::now();
    let print_text = |text: String| {
        if !args.json {
            println!("{text}");
        }
    };
    match &args.action {
        Action::Init { scope, days } => {
            let store = Store::create(&args.dir, scope, *days, now)?;
            print_rows(
                &[certificate_row(store.signing_ca().certificate(), now)],
                args.json,
            );
        }
        Action::Issue(issue) => {
            let issued = issue_certificate(&Store::open(&args.dir)?, issue, now)?;
            print_rows(&[issued_row(&issued, now)], args.json);
        }
        Action::Renew {
            names,
            within_days,
            same_key,
            out,
        } => {
            if out.is_some() && names.len() > 1 {
                bail!(
                    "--out: accepts only one certificate, but {} were named",
                    names.len()
                );
            }
            let store = Store::open(&args.dir)?;
            let renewal_deadline = now + std::time::Duration::from_secs(u64::from(*within_days) * 24 * 3600);
            let expires_soon = |entry: &IssuedCertificate| {
                !entry.is_revoked && entry.certificate.not_after <= renewal_deadline
            };
            let to_renew = match names.is_empty() {
                true => store
                    .issued_certificates()?
                    .into_iter()
                    .filter(expires_soon)
                    .collect(),
                false => resolve_names(&store, names)?,
            };
            let renewal_key = if *same_key {
                RenewalKey::Same
            } else {
                RenewalKey::New
            };
            let renewed = to_renew
                .iter()
                .map(|entry| store.renew(entry, renewal_key, now))
                .collect::<Result<Vec<_>, _>>()?;
            if let (Some(out), [entry]) = (out, &renewed[..]) {
                write_certificate_files(&store, &entry.identity, out)?;
            }
            if renewed.is_empty() {
                print_text(format!("no certificate expires within {within_days} days"));
            }
            print_rows(
                &renewed
                    .iter()
                    .map(|entry| issued_row(entry, now))
                    .collect::<Vec<_>>(),
                args.json,
            );
        }
        Action::Revoke { names, certificate } => {
            let store = Store::open(&args.dir)?;
            let mut revoked_count = 0;
            for entry in resolve_names(&store, names)? {
                revoked_count += store.revoke(&entry.identity, now)?;
            }
            if let Some(file) = certificate {
                let serials: Vec<_> = PemFile::read(file)?
                    .certificates
                    .into_iter()
                    .map(|entry| entry.serial)
                    .collect();
                revoked_count += store.revoke_serials(&serials, now)?;
            }
            let crl_path = args.dir.join("revoked.pem");
            match args.json {
                true => println!("{}", json!({ "revoked": revoked_count, "list": crl_path })),
                false => println!(
                    "revoked {revoked_count}; distribute the new {} to every service",
                    crl_path.display()
                ),
            }
        }
        Action::Show { files } if files.is_empty() => {
            let store = Store::open(&args.dir)?;
            let ca_rows = store
                .trusted_cas()
                .map(|ca| certificate_row(ca.certificate(), now));
            let issued = store.issued_certificates()?;
            let rows: Vec<Value> = ca_rows
                .chain(issued.iter().map(|entry| issued_row(entry, now)))
                .collect();
            print_rows(&rows, args.json);
        }
        Action::Show { files } => {
            let mut rows = Vec::new();
            for file in files {
                rows.extend(pem_file_rows(file, now)?);
            }
            print_rows(&rows, args.json);
        }
        Action::Rotate { step } => print_text(rotate(&args.dir, *step, now)?),
    }
    Ok(true)
}

fn issue_certificate(store: &Store, args: &IssueArgs, now: SystemTime) -> Result<IssuedCertificate> {
    let identity = Identity::new(args.role, &args.name)?;
    if args.address.is_empty() && args.role != Role::Client {
        bail!("--address: is required for {identity}, because clients check it against the certificate");
    }
    let existing = store
        .find(&identity)?
        .filter(|existing| !existing.is_revoked && existing.certificate.not_after > now);
    if existing.is_some() && !args.replace {
        bail!(
            "{identity} already has a certificate; renew it with `shanraq cluster pki renew {identity}`, or use --replace"
        );
    }
    let subject = Subject {
        validity_days: args.days,
        ..Subject::new(identity, &args.address)
    };
    let issued = match &args.request {
        None => store.issue(&subject, now)?,
        Some(file) => match &PemFile::read(file)?.csr_public_keys[..] {
            [request] => store.issue_for_key(&subject, request, now)?,
            [] => bail!("{}: contains no certificate request", file.display()),
            _ => bail!(
                "{}: contains several requests; only one can be signed at a time",
                file.display()
            ),
        },
    };
    if let Some(out) = &args.out {
        write_certificate_files(store, &subject.identity, out)?;
    }
    Ok(issued)
}

/// Writes a service's certificate files to `out`.
fn write_certificate_files(store: &Store, identity: &Identity, out: &Path) -> Result<()> {
    let files = store
        .tls_files(identity)?
        .context("the certificate no longer exists")?;
    Ok(files.write(out)?)
}

/// Resolves names such as `node/h1`, or `h1` if only one certificate has that name.
fn resolve_names(store: &Store, names: &[String]) -> Result<Vec<IssuedCertificate>> {
    let issued = store.issued_certificates()?;
    let mut resolved = Vec::new();
    for name in names {
        let is_match =
            |entry: &&IssuedCertificate| entry.identity.to_string() == *name || entry.identity.name() == name;
        let candidates: Vec<&IssuedCertificate> = issued.iter().filter(is_match).collect();
        match candidates[..] {
            [] => bail!("{name} has no certificate; `shanraq cluster pki show` lists them"),
            [entry] => resolved.push(entry.clone()),
            _ => {
                let identities: Vec<String> = candidates
                    .iter()
                    .map(|entry| entry.identity.to_string())
                    .collect();
                bail!("{name} is ambiguous; specify {}", identities.join(" or "));
            }
        }
    }
    Ok(resolved)
}

fn rotate(directory: &Path, step: RotationStep, now: SystemTime) -> Result<String> {
    let store = Store::open(directory)?;
    let store = match step {
        RotationStep::Begin => store.begin_rotation(pki::DEFAULT_VALIDITY_DAYS.0, now)?,
        RotationStep::Switch => store.switch_to_next_ca(RenewalKey::New, now)?,
        RotationStep::Finish => store.finish_rotation(now)?,
    };
    Ok(match store.stage() {
        RotationStage::Next(next) => format!(
            "{:?} is now trusted alongside {:?}. Distribute the new files to every service, then run `shanraq cluster pki rotate switch`",
            next.certificate().name,
            store.signing_ca().certificate().name
        ),
        RotationStage::Previous(previous) => format!(
            "{:?} is now the signing CA, and all certificates were reissued. Distribute the new files to every service, then run `shanraq cluster pki rotate finish`; {:?} stays trusted until then",
            store.signing_ca().certificate().name,
            previous.certificate().name
        ),
        RotationStage::Idle => format!(
            "only {:?} is trusted now. Distribute the new files to every service",
            store.signing_ca().certificate().name
        ),
    })
}

fn pem_file_rows(file: &Path, now: SystemTime) -> Result<Vec<Value>> {
    let pem = PemFile::read(file)?;
    let mut rows: Vec<Value> = pem
        .certificates
        .iter()
        .map(|entry| certificate_row(entry, now))
        .collect();
    for key in &pem.public_keys {
        let owner = pem.certificates.iter().find(|entry| entry.public_key == *key);
        let owner_name = owner.map_or("no certificate in this file".to_owned(), |entry| {
            entry.name.clone()
        });
        rows.push(json!({ "name": "private key", "kind": "key", "of": owner_name }));
    }
    rows.extend(
        pem.csr_public_keys
            .iter()
            .map(|_| json!({ "name": "request", "kind": "request" })),
    );
    let crl_text = pem.has_crls.then(|| std::fs::read_to_string(file)).transpose()?;
    for entry in crl_text.iter().flat_map(|text| pki::parse_revocations(text)) {
        rows.push(json!({ "name": entry.serial, "kind": "revoked", "since": format_time(entry.revoked_at) }));
    }
    for row in &mut rows {
        row["file"] = json!(file);
    }
    Ok(rows)
}

fn issued_row(issued: &IssuedCertificate, now: SystemTime) -> Value {
    let mut row = certificate_row(&issued.certificate, now);
    row["files"] = json!(issued.directory);
    if issued.is_revoked {
        row["state"] = json!("revoked");
    }
    row
}

fn certificate_row(certificate: &Certificate, now: SystemTime) -> Value {
    let days_left = certificate
        .not_after
        .duration_since(now)
        .map(|remaining| remaining.as_secs() / (24 * 3600));
    let kind = if certificate.is_ca {
        "authority"
    } else {
        "certificate"
    };
    let names: Vec<String> = certificate.names.iter().map(ToString::to_string).collect();
    let owner = certificate.identity.as_ref().map(ToString::to_string);
    json!({
        "name": owner.unwrap_or_else(|| certificate.name.clone()),
        "kind": kind,
        "state": if days_left.is_ok() { "good" } else { "ended" },
        "begins": format_time(certificate.not_before),
        "ends": format_time(certificate.not_after),
        "days_left": days_left.unwrap_or(0),
        "reached_by": names,
        "issuer": certificate.issuer,
        "serial": certificate.serial,
    })
}

fn format_time(at: SystemTime) -> String {
    jiff::Timestamp::try_from(at).map_or_else(|_| "?".to_owned(), |at| at.to_string())
}

fn print_rows(rows: &[Value], json: bool) {
    if json {
        println!("{}", Value::from(rows.to_vec()));
        return;
    }
    let width = rows
        .iter()
        .filter_map(|row| row["name"].as_str())
        .map(str::len)
        .max()
        .unwrap_or(0);
    for row in rows {
        let text = |field: &str| row[field].as_str().unwrap_or_default();
        let name = text("name");
        let details = match text("kind") {
            "key" => format!("for {}", text("of")),
            "request" => "not signed yet".to_owned(),
            "revoked" => format!("revoked since {}", text("since")),
            kind => {
                let names = row["reached_by"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str);
                let subject = match kind {
                    "authority" => "CA".to_owned(),
                    _ => names.collect::<Vec<_>>().join(" "),
                };
                let expiry_date = text("ends").get(..10).unwrap_or_default().to_owned();
                format!(
                    "{:<8} expires {expiry_date} ({:>4} days)  {subject}",
                    text("state"),
                    row["days_left"]
                )
            }
        };
        println!("{name:<width$}  {details}");
        if let Some(files) = row["files"].as_str().filter(|_| rows.len() == 1) {
            println!("{:<width$}  {files}", "");
        }
    }
}
