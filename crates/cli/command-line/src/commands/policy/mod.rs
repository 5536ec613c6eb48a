//! `shanraq access policy`: shows, tests, explains and applies policies. Every decision comes from
//! [`gateway::evaluator`], as on the node.

mod request;

use crate::commands::user::print_done;
use crate::output;
use access_state::{Actor, ActorKind};
use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use cli_client::admin_client::{AdminClient, print_warnings};
use cli_client::grpc::RemoteArgs;
use gateway::{Explanation, TrialRequest};
use policy::{Comparer, Party, Policies, PolicyError, Verdict};
use request::RequestSpec;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Manage Cedar policies, which refine the permissions of roles.
#[derive(Debug, Args)]
pub struct PolicyArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Print the active policies.
    Show {
        /// Also print the policies that define the roles.
        #[arg(long)]
        roles: bool,
    },
    /// Validate a policy file and run test cases against it, without a node. Exits with 2 if a case fails.
    Test {
        /// The policy file.
        file: PathBuf,
        /// A TOML file of test cases. The manual describes the format.
        #[arg(long)]
        cases: Option<PathBuf>,
    },
    /// Show whether a user may perform an operation now, and which policies decide it. Exits with 2 if
    /// denied.
    Explain(Box<ExplainArgs>),
    /// Show whose permissions a policy file would change, without applying it.
    Diff {
        /// The policy file.
        file: PathBuf,
    },
    /// Replace the active policies with those in a file.
    Apply {
        /// The policy file.
        file: PathBuf,
    },
}

#[derive(Debug, Args)]
struct ExplainArgs {
    /// The user or service account.
    name: String,
    /// An operation id from /openapi.json, such as createTransfers.
    operation: String,
    #[command(flatten)]
    of: RequestSpec,
}

/// Runs the command.
pub fn run(args: &PolicyArgs) -> Result<bool> {
    let json = args.remote.json;
    if let Action::Test { file, cases } = &args.action {
        return run_test_cases(file, cases.as_deref(), json);
    }
    let client = AdminClient::new(&args.remote)?;
    match &args.action {
        Action::Show { roles } => {
            let active = client.get("/v1/access/policies")?;
            if json {
                println!("{active}");
            } else {
                let parts = [(*roles, "roles"), (true, "policies")];
                let parts = parts.iter().filter(|(is_wanted, _)| *is_wanted);
                parts.for_each(|(_, part)| println!("{}", active[part].as_str().unwrap_or_default()));
                print_warnings(&active);
            }
            Ok(true)
        }
        Action::Explain(explain) => explain.run(&client, json),
        Action::Diff { file } => diff(&client, file, json),
        Action::Apply { file } => {
            let active = client.get("/v1/access/policies")?;
            let text = read_policy_file(file)?;
            validate_policies(&text, file)?;
            let request = json!({ "policies": text, "instead_of": active["policies"] });
            print_warnings(&client.put("/v1/access/policies", &request)?);
            print_done(json, "the policies are active");
            Ok(true)
        }
        Action::Test { .. } => unreachable!("handled above"),
    }
}

fn read_policy_file(file: &Path) -> Result<String> {
    toml_file::read_text(file).with_context(|| format!("cannot read {}", file.display()))
}

fn validate_policies(text: &str, file: &Path) -> Result<Policies> {
    Policies::validate(text, &admin_api::policy_actions()).or_else(|PolicyError(problems)| {
        let lines = problems
            .iter()
            .map(|problem| logs::escape_for_terminal(&format!("{}: {problem}", file.display())));
        bail!(lines.collect::<Vec<_>>().join("\n"))
    })
}

/// The policies that the node applies.
pub fn stored_policies(client: &AdminClient) -> Result<Policies> {
    let stored = client.get("/v1/access/policies")?;
    Ok(Policies::load(
        stored["policies"].as_str().unwrap_or_default(),
        &admin_api::policy_actions(),
    )?)
}

/// The users who are not disabled.
fn enabled_users(client: &AdminClient) -> Result<Vec<Arc<Actor>>> {
    let response = client.get("/v1/access/actors")?;
    let actors = response["actors"].as_array().context("the node sent no list")?;
    let enabled = actors.iter().filter(|user| user["disabled"] == false);
    (1..)
        .zip(enabled)
        .map(|(number, user)| Ok(UserSpec::deserialize(user)?.into_actor(number)))
        .collect()
}

/// A user as described in a test case or in a node's response.
#[derive(Clone, Debug, Deserialize)]
struct UserSpec {
    #[serde(default)]
    name: String,
    #[serde(default)]
    roles: BTreeSet<String>,
    #[serde(default)]
    attributes: BTreeMap<String, String>,
    #[serde(default = "program")]
    kind: ActorKind,
}

fn program() -> ActorKind {
    ActorKind::Program
}

impl UserSpec {
    /// Decisions are cached by user number, so each user needs a distinct one.
    fn into_actor(self, number: u64) -> Arc<Actor> {
        Arc::new(Actor {
            number,
            name: self.name,
            kind: self.kind,
            roles: self.roles,
            attributes: self.attributes,
            credentials: BTreeMap::new(),
            is_disabled: false,
            created: 0,
            revision: 0,
        })
    }
}

fn find_operation(name: &str) -> Result<&'static gateway::Action> {
    let found = admin_api::actions()
        .into_iter()
        .find(|action| action.name == name);
    found.with_context(|| format!("{name}: there is no such operation; see /openapi.json for the list"))
}

/// The permissions that a built-in role has without any policy. Of a permission that it has in part, the operations
/// are listed.
pub fn permissions_of_role(role: &str) -> Result<Vec<&'static str>> {
    let policies = Policies::load("", &admin_api::policy_actions())?;
    let user = UserSpec::deserialize(json!({ "roles": [role] }))?.into_actor(1);
    let environment = TrialRequest::default().environment();
    let (allowed, denied): (Vec<&gateway::Action>, Vec<&gateway::Action>) =
        admin_api::actions().into_iter().partition(|action| {
            action.permission != gateway::Permission::Nothing
                && gateway::evaluator(&policies, &user, action, environment).verdict() == Verdict::Always
        });
    Ok(allowed
        .iter()
        .map(
            |action| match denied.iter().any(|it| it.permission == action.permission) {
                true => action.name,
                false => action.permission.name(),
            },
        )
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect())
}

impl ExplainArgs {
    fn run(&self, client: &AdminClient, json: bool) -> Result<bool> {
        let action = find_operation(&self.operation)?;
        let user = enabled_users(client)?
            .into_iter()
            .find(|user| user.name == self.name);
        let user =
            user.with_context(|| format!("{}: there is no such user, or they are disabled", self.name))?;
        let explanation = match client.get("/v1/access/me")?["closed"] == false {
            true => Explanation::without_authentication(),
            false => {
                let mut trial = self.of.to_trial()?;
                trial.fill_from_accounts(|id| {
                    let account = stored_account(client, id);
                    if account.is_none() {
                        eprintln!("warning: account {id} does not exist or you may not read it, so give its ledger, owner and code as options");
                    }
                    account
                });
                trial.explain(&stored_policies(client)?, &user, action)
            }
        };
        let mut row = json!({ "allowed": explanation.is_allowed, "because": explanation.because });
        if !explanation.not_given.is_empty() {
            row["not_given"] = explanation.not_given.join(", ").into();
        }
        if let Some(rule) = explanation.not_checked {
            row["not_checked"] = rule.into();
        }
        output::print(&[row], json)?;
        Ok(explanation.is_allowed)
    }
}

/// The ledger and details of an account, if it exists and the caller may read it.
fn stored_account(client: &AdminClient, id: u128) -> Option<(u32, Party)> {
    let account = client.get(&format!("/v1/accounts/{id}")).ok()?;
    let party = Party {
        id,
        owner: account["user_data_128"].as_str()?.parse().ok()?,
        code: account["code"].as_u64()?.try_into().ok()?,
    };
    Some((account["ledger"].as_u64()?.try_into().ok()?, party))
}

/// Test cases for policies that are not active yet.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TestCaseFile {
    case: Vec<TestCase>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TestCase {
    /// The caller's roles and attributes.
    user: UserSpec,
    operation: String,
    #[serde(default)]
    of: RequestSpec,
    allowed: bool,
}

fn run_test_cases(file: &Path, cases_file: Option<&Path>, json: bool) -> Result<bool> {
    let policies = validate_policies(&read_policy_file(file)?, file)?;
    let cases = match cases_file {
        Some(path) => {
            let text =
                toml_file::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
            toml::from_str::<TestCaseFile>(&text)
                .with_context(|| path.display().to_string())?
                .case
        }
        None => Vec::new(),
    };
    let mut failures = Vec::new();
    for (index, case) in (1..).zip(&cases) {
        let action = find_operation(&case.operation).with_context(|| format!("case {index}"))?;
        let trial = case.of.to_trial().with_context(|| format!("case {index}"))?;
        let user = case.user.clone().into_actor(index);
        let decision =
            gateway::evaluator(&policies, &user, action, trial.environment()).explain(&trial.event());
        if decision.is_allowed != case.allowed {
            let because = decision.determining_policies.join(", ");
            failures.push(json!({ "case": index, "operation": case.operation, "allowed": decision.is_allowed, "because": because }));
        }
    }
    if !json {
        eprintln!(
            "the policies are valid; {} of {} cases passed",
            cases.len() - failures.len(),
            cases.len()
        );
    }
    output::print(&failures, json)?;
    Ok(failures.is_empty())
}

fn diff(client: &AdminClient, file: &Path, json: bool) -> Result<bool> {
    let (old_policies, new_policies) = (
        stored_policies(client)?,
        validate_policies(&read_policy_file(file)?, file)?,
    );
    let environment = TrialRequest::default().environment();
    let mut comparer = Comparer::new(environment);
    let mut rows: Vec<Value> = Vec::new();
    // The users whose decisions may change for other values of an input, by that input.
    let mut partly_compared: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for user in enabled_users(client)? {
        for action in admin_api::actions() {
            let [old_evaluator, new_evaluator] = [&old_policies, &new_policies]
                .map(|policies| gateway::evaluator(policies, &user, action, environment));
            let difference = comparer.compare(old_evaluator.grant(), new_evaluator.grant());
            for (allowed, example) in [(false, difference.lost), (true, difference.gained)] {
                rows.extend(example.map(|example| {
                    json!({ "name": user.name, "operation": action.name, "allowed": allowed, "for_example": example.to_string() })
                }));
            }
            for input in difference.partly_compared_inputs {
                partly_compared
                    .entry(input)
                    .or_default()
                    .insert(user.name.clone());
            }
        }
    }
    for (input, names) in &partly_compared {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        eprintln!(
            "warning: not every value of `{input}` could be compared, so more may change for {}",
            names.join(", ")
        );
    }
    if !json && rows.is_empty() && partly_compared.is_empty() {
        eprintln!("no user's permissions would change");
    }
    output::print(&rows, json)?;
    Ok(true)
}
