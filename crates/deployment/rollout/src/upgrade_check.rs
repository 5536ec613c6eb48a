//! Finds the steps of the changelog's "Before you upgrade" that apply to a running ledger. It only reads.
//!
//! A cluster's or a package's own credential reads nothing but metrics, so a step that needs more is also listed as a note.

mod facts;

use crate::ClusterError;
use crate::health_check::HealthChecker;
use crate::http::Endpoint;
use facts::Facts;
use std::fmt;
use std::path::Path;
use topology::{Role, Topology};

/// One change of behaviour that concerns the ledger.
#[derive(Debug, serde::Serialize)]
pub struct Step {
    pub name: &'static str,
    /// Whether clients would be locked out, or payments refused.
    pub stops_upgrade: bool,
    pub change: String,
    pub remedy: &'static str,
}

/// The steps that apply. It is empty once the ledger has this release's rules.
#[derive(Debug, serde::Serialize)]
pub struct Report {
    pub steps: Vec<Step>,
}

/// Returns what changes for the ledger, or `None` if nothing does.
type Check = fn(&Facts) -> Option<String>;

/// Each row has a step's name, whether it stops an upgrade, its check and its remedy.
#[rustfmt::skip]
const STEPS: &[(&str, bool, Check, &str)] = &[
    ("administrator", true, administrator, "Give the clients API keys, and then run `shanraq access init`."),
    ("card numbers", true, card_numbers,
        "Stop sending them. If they only look like card numbers, run `shanraq privacy card-numbers exempt FIELD` after the upgrade."),
    ("accounts opened by files", true, opened_accounts,
        "Set `opened_by_payments` in each `[[own]]` rule of the mapping: true to keep opening accounts, or false."),
    ("approval", false, approval, "After the upgrade, run `shanraq approval rule set` for each ledger, with a limit or `--unlimited`."),
    ("audit trail", false, audit_trail, "Allow for the disk space. `shanraq audit records --durable-reads false` opts out of the wait."),
    ("customers", false, customers, "If the field means something else, run `shanraq compliance customer disable` first."),
    ("payment files", false, payment_files,
        "Pay intended repeats with `--confirm`. Open accounts first, or set `opened_by_payments = true` in the mapping."),
    ("account keys", false, account_keys,
        "After the upgrade, run `shanraq backup bundle` again. In a cluster, set `privacy.key_store` first."),
    ("backups and regions", false, recovery, "Compare your backup jobs and each ledger's durability with \"Before you upgrade\" in CHANGELOG.md."),
    ("programs", false, programs, "Compare your programs and scripts with \"Before you upgrade\" in CHANGELOG.md."),
];

fn administrator(facts: &Facts) -> Option<String> {
    let change = "The ledger has no administrator. Clients without a key are locked out, except those of a standalone node's own \
                  Unix user and root. The package and the image create an administrator, which locks out those too.";
    (!facts.has_administrator).then(|| change.to_owned())
}

fn card_numbers(facts: &Facts) -> Option<String> {
    let status = facts.control("card_numbers");
    let has_stored =
        facts.accepted_card_numbers > 0 || status == "fail" || !facts.card_number_fields.is_empty();
    let fields = Vec::from_iter(facts.card_number_fields.iter().map(String::as_str));
    let place = match fields.is_empty() {
        true => String::new(),
        false => format!(" The latest transfers have them in: {}.", fields.join(", ")),
    };
    (has_stored && status != "pass")
        .then(|| format!("Clients send text with card numbers, which will be refused.{place}"))
}

fn opened_accounts(facts: &Facts) -> Option<String> {
    let change =
        "The mapping does not say whether a payment opens a missing account. Such a payment will be refused.";
    facts.relies_on_opening.then(|| change.to_owned())
}

fn approval(facts: &Facts) -> Option<String> {
    let change = "A new ledger needs approval for every transfer until it has a rule. One that is in use without a rule keeps having no \
                  limit, and the control `two_person_approval` fails until somebody confirms that.";
    let is_reported = facts.has_administrator && facts.control("two_person_approval") != "off";
    facts
        .has_approval
        .unwrap_or(is_reported)
        .then(|| change.to_owned())
}

fn audit_trail(facts: &Facts) -> Option<String> {
    let change = match facts.has_audit_trail {
        true => "Every read waits until its audit record is on the disk.",
        false => {
            "The audit trail starts, unless somebody has turned it off, and every read waits until its record is on the disk."
        }
    };
    (facts.has_administrator || facts.has_audit_trail).then(|| change.to_owned())
}

fn customers(facts: &Facts) -> Option<String> {
    let change = "Unless the bank has declared otherwise, accounts with the same `user_data_128` are one customer. A confirmed hit freezes \
                  all of them, and monitoring adds them up.";
    let is_used = ["sanctions_screening", "transaction_monitoring"]
        .iter()
        .any(|it| facts.control(it) != "off");
    is_used.then(|| change.to_owned())
}

fn payment_files(facts: &Facts) -> Option<String> {
    let change =
        "If you pay files: suspected duplicates are refused, and a payment opens no customer's account.";
    (facts.has_mapping != Some(false)).then(|| change.to_owned())
}

fn account_keys(facts: &Facts) -> Option<String> {
    let change = "A standalone node, and a cluster with a key store, turn privacy on. The key file alone then restores no new name.";
    matches!(facts.control("erasure"), "off" | "unknown").then(|| change.to_owned())
}

#[expect(clippy::unnecessary_wraps, reason = "it is a row of `STEPS`")]
fn recovery(_: &Facts) -> Option<String> {
    let change = "A ledger that was archived does not start without its archive, `backup verify` fails without a recovery bundle, and \
                  with two regions a ledger without a durability setting waits for both.";
    Some(change.to_owned())
}

#[expect(clippy::unnecessary_wraps, reason = "it is a row of `STEPS`")]
fn programs(_: &Facts) -> Option<String> {
    Some("A ledger does not show how programs read a refused transaction, reverse an exchange, or use a saved key.".to_owned())
}

impl Report {
    /// Checks a ledger through the nodes that respond.
    ///
    /// # Errors
    /// No node responds, or the credential may not read metrics.
    pub fn of_nodes(nodes: &[Endpoint]) -> Result<Self, ClusterError> {
        Ok(Self::from_facts(Facts::gather(nodes)?.as_ref()))
    }

    /// Checks a cluster with the credential in its secrets directory.
    ///
    /// # Errors
    /// As [`Report::of_nodes`].
    pub fn of_cluster(topology: &Topology, secrets_dir: &Path) -> Result<Self, ClusterError> {
        let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
        let nodes = topology.hosts_with(Role::Node);
        Self::of_nodes(&Vec::from_iter(
            nodes.map(|host| checker.endpoint(host, topology.ports.node, &tls)),
        ))
    }

    fn from_facts(facts: Option<&Facts>) -> Self {
        let step = |&(name, stops_upgrade, check, remedy): &(_, _, Check, _)| {
            Some(Step {
                name,
                stops_upgrade,
                change: check(facts?)?,
                remedy,
            })
        };
        Self {
            steps: STEPS.iter().filter_map(step).collect(),
        }
    }

    /// Whether clients would be locked out, or payments refused.
    #[must_use]
    pub fn stops_upgrade(&self) -> bool {
        self.steps.iter().any(|it| it.stops_upgrade)
    }
}

/// Prints the steps that apply to a cluster. A cluster whose nodes are all down passes, because the upgrade may be its remedy.
///
/// # Errors
/// A step stops the upgrade, and the operator has not accepted it. `acceptance` names the way to do that.
pub fn require_accepted(
    topology: &Topology,
    secrets_dir: &Path,
    is_accepted: bool,
    acceptance: &str,
    print: &mut dyn FnMut(&str),
) -> Result<(), ClusterError> {
    match Report::of_cluster(topology, secrets_dir) {
        Err(error) => print(&format!("the steps before an upgrade cannot be checked: {error}")),
        Ok(report) if report.stops_upgrade() && !is_accepted => {
            return Err(ClusterError::Refused(format!(
                "the upgrade would lock clients out or refuse payments, so nothing was changed. Take the steps marked STOP, or {acceptance}.\n{report}"
            )));
        }
        Ok(report) => report.to_string().lines().for_each(print),
    }
    Ok(())
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.steps.iter().try_for_each(
            |Step {
                 name,
                 stops_upgrade,
                 change,
                 remedy,
             }| {
                let mark = if *stops_upgrade { "STOP" } else { "note" };
                writeln!(formatter, "{mark}  {name}: {change}\n      {remedy}")
            },
        )
    }
}
