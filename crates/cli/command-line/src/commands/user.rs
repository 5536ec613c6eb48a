//! `shanraq access user` and `shanraq access role`: manage users and service accounts, and list the permissions of roles.

use crate::commands::access::print_or_save_key;
use crate::commands::{policy::stored_policies, user_schedule};
use crate::output;
use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, encode_path_segment, print_warnings};
use cli_client::grpc::RemoteArgs;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Manage the users and service accounts that may use the ledger.
#[derive(Debug, Args)]
pub struct UserArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List all users and service accounts.
    List,
    /// Create a user or service account, which then authenticates with a key or a login.
    Add(AddUserArgs),
    /// Print an invitation code with which a user sets or resets their password. See `shanraq login
    /// --invited`.
    Invite {
        /// User name.
        name: String,
    },
    /// Replace a user's roles or attributes.
    Set(SetUserArgs),
    /// Disable a user and revoke their keys and sessions. Lists their scheduled transfers, which still run.
    Disable {
        /// User name.
        name: String,
        /// Cancel their scheduled transfers. Requires permission to read and cancel them.
        #[arg(long)]
        cancel_scheduled: bool,
    },
    /// Link a user to their account at an identity provider.
    Link {
        /// User name.
        name: String,
        /// The provider's name, as shown by `shanraq access issuer list`.
        #[arg(long)]
        issuer: String,
        /// The `sub` claim of their tokens. A rejected sign-on displays it.
        #[arg(long, allow_hyphen_values = true, value_parser = clap::builder::NonEmptyStringValueParser::new())]
        subject: String,
    },
    /// Unlink a user from an identity provider and revoke the sessions created through that link.
    Unlink {
        /// User name.
        name: String,
        /// The provider's name, as shown by `shanraq access user list`.
        #[arg(long)]
        issuer: String,
    },
    /// Re-enable a disabled user. They need new keys.
    Enable {
        /// User name.
        name: String,
    },
}

#[derive(Debug, Args)]
struct AddUserArgs {
    /// A name that can never be reused: lower-case letters, digits and . _ - @ +
    name: String,
    /// Create a service account, which uses keys and cannot log in.
    #[arg(long)]
    service_account: bool,
    /// A role to grant. See `shanraq access role list`.
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// An attribute for use in policies, such as branch=north.
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = attribute)]
    attributes: Vec<(String, String)>,
}

#[derive(Debug, Args)]
struct SetUserArgs {
    /// User name.
    name: String,
    /// The new roles, replacing all current ones.
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// The new attributes, replacing all current ones.
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = attribute)]
    attributes: Vec<(String, String)>,
    /// Remove all roles.
    #[arg(long, conflicts_with = "roles")]
    no_roles: bool,
    /// Remove all attributes.
    #[arg(long, conflicts_with = "attributes")]
    no_attributes: bool,
}

fn attribute(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs the command.
pub fn run(args: &UserArgs) -> Result<bool> {
    let client = AdminClient::new(&args.remote)?;
    let update_user = |name: &str, change: Value| {
        client.put(
            &format!("/v1/access/actors/{}", encode_path_segment(name)),
            &change,
        )
    };
    match &args.action {
        Action::List => {
            let response = client.get("/v1/access/actors")?;
            output::print(
                response["actors"]
                    .as_array()
                    .context("the response has no list of users")?,
                args.remote.json,
            )?;
            return Ok(true);
        }
        Action::Add(add) => {
            let kind = if add.service_account { "program" } else { "person" };
            let attributes: BTreeMap<_, _> = add.attributes.iter().cloned().collect();
            let request =
                json!({ "name": add.name, "kind": kind, "roles": add.roles, "attributes": attributes });
            client.post("/v1/access/actors", &request)?;
            warn_of_unused_roles(&client, &add.roles);
            print_done(args.remote.json, &format!("{} was created", add.name));
        }
        Action::Invite { name } => {
            let path = format!("/v1/access/actors/{}/invitation", encode_path_segment(name));
            let response = client.post(&path, &json!({}))?;
            if !args.remote.json {
                eprintln!("{name} has 3 days to use this code with `shanraq login --invited`:");
            }
            return print_or_save_key(&response, true, &args.remote);
        }
        Action::Set(set) => {
            let mut request = json!({});
            if !set.roles.is_empty() || set.no_roles {
                request["roles"] = json!(set.roles);
            }
            if !set.attributes.is_empty() || set.no_attributes {
                request["attributes"] = json!(set.attributes.iter().cloned().collect::<BTreeMap<_, _>>());
            }
            if request == json!({}) {
                bail!("nothing to change: use --role, --attribute, --no-roles or --no-attributes");
            }
            print_warnings(&update_user(&set.name, request)?);
            warn_of_unused_roles(&client, &set.roles);
            print_done(args.remote.json, &format!("{} was updated", set.name));
        }
        Action::Disable {
            name,
            cancel_scheduled,
        } => {
            update_user(name, json!({ "disabled": true }))?;
            if !args.remote.json {
                eprintln!("{name} is disabled");
            }
            return user_schedule::list_or_cancel(&client, name, *cancel_scheduled, args.remote.json);
        }
        Action::Link {
            name,
            issuer,
            subject,
        } => {
            update_user(name, json!({ "links": { issuer: subject } }))?;
            print_done(args.remote.json, &format!("{name} is linked to {issuer}"));
        }
        Action::Unlink { name, issuer } => {
            update_user(name, json!({ "links": { issuer: "" } }))?;
            print_done(args.remote.json, &format!("{name} is not linked to {issuer}"));
        }
        Action::Enable { name } => {
            update_user(name, json!({ "disabled": false }))?;
            print_done(
                args.remote.json,
                &format!("{name} is enabled and needs a new key"),
            );
        }
    }
    Ok(true)
}

/// Warns about roles that are neither built in nor named by a policy. Such a role grants no permissions, so
/// it may be misspelled.
fn warn_of_unused_roles(client: &AdminClient, roles: &[String]) {
    let mut custom_roles = roles
        .iter()
        .filter(|role| !policy::ROLE_NAMES.contains(&role.as_str()))
        .peekable();
    let Some(Ok(policies)) = custom_roles.peek().map(|_| stored_policies(client)) else {
        return;
    };
    for role in custom_roles.filter(|role| !policies.referenced_roles().contains(role.as_str())) {
        eprintln!("warning: {role} is not a built-in role, and no policy names it");
    }
}

/// Reports success, as JSON or as text.
pub fn print_done(json: bool, text: &str) {
    match json {
        true => println!("{}", json!({ "result": "done" })),
        false => eprintln!("{text}"),
    }
}

/// Show the built-in roles.
#[derive(Debug, Args)]
pub struct RoleArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: RoleAction,
}

#[derive(Debug, Subcommand)]
enum RoleAction {
    /// List the roles and their base permissions. Policies can grant more or restrict them.
    List,
}

/// Runs the command without contacting a node.
pub fn run_roles(args: &RoleArgs) -> Result<bool> {
    let RoleAction::List = args.action;
    let permissions_of = super::policy::permissions_of_role;
    let rows: Vec<Value> = policy::ROLE_NAMES
        .iter()
        .map(|role| Ok(json!({ "role": role, "permissions": permissions_of(role)?.join(" ") })))
        .collect::<Result<_>>()?;
    output::print(&rows, args.remote.json)?;
    Ok(true)
}
