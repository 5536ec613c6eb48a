//! `shanraq access issuer`: manages the identity providers that authenticate users and service accounts.

use crate::commands::user::print_done;
use crate::output;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, encode_path_segment};
use cli_client::grpc::RemoteArgs;
use connect::Secret;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Manage identity providers: single sign-on for users, tokens for service accounts.
#[derive(Debug, Args)]
pub struct IssuerArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the trusted identity providers.
    List,
    /// Trust an identity provider, or replace all of its settings.
    Set(Box<SetIssuerArgs>),
    /// Stop trusting an identity provider and revoke the sessions created through it.
    Remove {
        /// The provider's local name.
        name: String,
    },
}

#[derive(Debug, Args)]
struct SetIssuerArgs {
    /// A local name for the provider: lower-case letters, digits and -
    name: String,
    /// The issuer URL, exactly as it appears in the provider's tokens.
    #[arg(long)]
    url: String,
    /// This ledger's client id at the provider. Enables user login.
    #[arg(long, requires = "redirect")]
    client: Option<String>,
    /// A file with the client's secret. Default: a public client.
    #[arg(long, value_name = "FILE", requires = "client")]
    secret_file: Option<PathBuf>,
    /// The redirect URI registered with the provider: https://…/login/NAME/back
    #[arg(long, value_name = "URL", requires = "client")]
    redirect: Option<String>,
    /// An additional scope to request, such as profile or email.
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<String>,
    /// Accept service account tokens issued for this audience.
    #[arg(long = "audience", value_name = "AUDIENCE")]
    audiences: Vec<String>,
    /// The claim that provides the user name at first sign-on. Default: sub.
    #[arg(long, value_name = "CLAIM")]
    name_claim: Option<String>,
    /// A prefix for user names from this provider, so that they cannot collide with other users.
    #[arg(long, value_name = "TEXT")]
    name_prefix: Option<String>,
    /// The claim that lists groups or roles.
    #[arg(long, value_name = "CLAIM")]
    roles_claim: Option<String>,
    /// Map a provider group or role to a local role, for automatically created users.
    #[arg(long = "role", value_name = "THEIRS=ROLE", value_parser = parse_role_mapping)]
    roles: Vec<(String, String)>,
    /// Create users at first sign-on, and keep their roles in sync with the claims.
    #[arg(long)]
    create_users: bool,
    /// Require a login at the provider within this many seconds. Default: 12 hours are requested, but not
    /// enforced.
    #[arg(long, value_name = "SECONDS", requires = "client")]
    max_age: Option<u32>,
    /// An `acr` value that proves a second factor. It is requested as `acr_values`. May be repeated.
    #[arg(long, value_name = "VALUE", requires = "client")]
    second_factor_acr: Vec<String>,
    /// An `amr` value that proves a second factor. May be repeated.
    #[arg(long, value_name = "VALUE", requires = "client")]
    second_factor_amr: Vec<String>,
    /// Path on the nodes of a CA bundle for the provider's certificate. Default: the system trust store.
    #[arg(long, value_name = "FILE")]
    issuer_ca_file: Option<PathBuf>,
}

fn parse_role_mapping(text: &str) -> Result<(String, String), String> {
    // A group may be an LDAP name, such as CN=Tellers,OU=Groups.
    let (provider_role, role) = text.rsplit_once('=').ok_or("expected THEIRS=ROLE")?;
    Ok((provider_role.to_owned(), role.to_owned()))
}

/// Runs the command.
pub fn run(args: &IssuerArgs) -> Result<bool> {
    let client = AdminClient::new(&args.remote)?;
    match &args.action {
        Action::List => {
            let response = client.get("/v1/access/issuers")?;
            let issuers: &Vec<Value> = response["issuers"]
                .as_array()
                .context("the response has no list of issuers")?;
            output::print(issuers, args.remote.json)?;
        }
        Action::Set(issuer) => {
            client.put(
                &format!("/v1/access/issuers/{}", encode_path_segment(&issuer.name)),
                &request_body(issuer)?,
            )?;
            print_done(args.remote.json, &format!("{} is trusted", issuer.name));
        }
        Action::Remove { name } => {
            client.post(
                &format!("/v1/access/issuers/{}/end", encode_path_segment(name)),
                &json!({}),
            )?;
            print_done(args.remote.json, &format!("{name} is no longer trusted"));
        }
    }
    Ok(true)
}

fn request_body(issuer: &SetIssuerArgs) -> Result<Value> {
    let mut body = json!({
        "url": issuer.url,
        "audiences": issuer.audiences,
        "scopes": issuer.scopes,
        "role_names": issuer.roles.iter().cloned().collect::<BTreeMap<_, _>>(),
        "adds_people": issuer.create_users,
    });
    // Nodes of release `3974bf1` reject these fields, so they are sent only when used.
    for (name, value, is_used) in [
        ("max_age", json!(issuer.max_age), issuer.max_age.is_some()),
        (
            "second_factor_acr",
            json!(issuer.second_factor_acr),
            !issuer.second_factor_acr.is_empty(),
        ),
        (
            "second_factor_amr",
            json!(issuer.second_factor_amr),
            !issuer.second_factor_amr.is_empty(),
        ),
    ] {
        if is_used {
            body[name] = value;
        }
    }
    let secret = issuer
        .secret_file
        .as_deref()
        .map(Secret::from_file)
        .transpose()
        .context("--secret-file")?;
    let secret = secret.map(|secret| secret.reveal().trim_end().to_owned());
    let ca_bundle = issuer.issuer_ca_file.as_ref();
    let ca_bundle = ca_bundle.map(|file| file.display().to_string());
    for (name, value) in [
        ("client", &issuer.client),
        ("redirect", &issuer.redirect),
        ("name_claim", &issuer.name_claim),
        ("name_prefix", &issuer.name_prefix),
        ("roles_claim", &issuer.roles_claim),
        ("authorities", &ca_bundle),
        ("secret", &secret),
    ] {
        if let Some(value) = value {
            body[name] = value.as_str().into();
        }
    }
    Ok(body)
}
