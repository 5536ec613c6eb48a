//! Ties the table of contracts to the steps and to the manual.

use super::STEPS;
use controls_state::contract::{Approval, AuditSubject, ChangeKind, PersonalData, Restore, Shards};
use controls_state::{Action, Content};
use journal::{BlockReader as _, Command};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

/// Only a cluster with regions has this setting. `system::cluster::forced_failover` carries it over.
const NEEDS_REGIONS: ChangeKind = ChangeKind::Durability;
/// `on_postgres::released` makes it on the ledgers of earlier releases.
const NEEDS_AN_UPGRADE: ChangeKind = ChangeKind::AdoptDefaults;

#[test]
#[ignore = "slow: runs the binary"]
fn the_steps_make_every_kind_of_change() {
    let steps: Vec<_> = (0..)
        .zip(STEPS)
        .map(|(seed, step)| super::Step { seed, ..*step })
        .collect();
    let mut bank = super::run(2, &steps);
    bank.mark();
    bank.restore(0, "");
    let keys = backup::restore_target::read_keys(&bank.environment.key_file()).unwrap();
    let config = server::config::Config::read(&bank.environment.path("node.toml")).unwrap();
    let first = config.backup_settings().unwrap().unwrap().open_store().unwrap();
    let mut seen = BTreeSet::from([NEEDS_REGIONS, NEEDS_AN_UPGRADE]);
    for store in [first.for_shard(1).unwrap(), first].map(Arc::new) {
        for timeline in store.timelines(&store.select_ledger(None).unwrap()).unwrap() {
            let chain = archive::Chain::open(store.clone(), keys.clone(), &timeline).unwrap();
            for entry in chain
                .scan(timeline.first_height)
                .flat_map(|block| block.unwrap().entries)
            {
                seen.extend(entry.command.kinds());
                if let Command::Controls(command) = entry.command
                    && let Action::Propose(proposal) = command.action
                    && let Content::Setting(setting) = proposal.content
                {
                    seen.insert(setting.kind());
                }
            }
        }
    }
    let missing: Vec<_> = ChangeKind::ALL
        .iter()
        .filter(|kind| !seen.contains(kind))
        .collect();
    assert!(missing.is_empty(), "no step makes {missing:?}");
}

#[test]
fn the_manual_has_the_current_table() {
    const HEADER: &str =
        "| change | in lost history | shards | second person | personal data | audit subject |\n";
    let mut table = format!("{HEADER}{}|\n", "| --- ".repeat(6));
    for contract in ChangeKind::ALL.iter().map(|kind| kind.contract()) {
        let restore = match contract.restore {
            Restore::Replayed => "Replayed",
            Restore::Carried(carrier) => carrier.rule(),
            Restore::Undone => "Undone",
            Restore::Internal => "",
        };
        let shards = match contract.shards {
            Shards::Replicated => "all",
            Shards::FirstOnly => "shard 0",
            Shards::Local => "its own",
        };
        let approval = match contract.approval {
            Approval::Always => "yes".to_owned(),
            Approval::If(condition) => format!("if {condition}"),
            Approval::Beforehand(condition) => format!("beforehand, if {condition}"),
            Approval::Never(reason) => format!("no: {reason}"),
            Approval::System => "made by the system".to_owned(),
        };
        let data = match contract.personal_data {
            PersonalData::None => "",
            PersonalData::AccountKey => "erasable",
            PersonalData::DataKey => "not erasable",
            PersonalData::StaffText => "free text",
            PersonalData::Staff => "staff",
        };
        let subject = match contract.audit_subject {
            AuditSubject::None => String::new(),
            subject => format!("{subject:?}").to_lowercase(),
        };
        writeln!(
            table,
            "| {} | {restore} | {shards} | {approval} | {data} | {subject} |",
            contract.title
        )
        .unwrap();
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/contracts.md");
    let page = std::fs::read_to_string(path).unwrap();
    let current = format!("{}{table}", page.split(HEADER).next().unwrap());
    match std::env::var_os("UPDATE_GOLDEN") {
        Some(_) => std::fs::write(path, current).unwrap(),
        None => assert!(
            page == current,
            "the page is outdated; run this test with UPDATE_GOLDEN=1"
        ),
    }
}
