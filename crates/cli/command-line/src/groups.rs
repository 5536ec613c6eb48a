//! Nests commands in groups, such as `user` in `shanraq access user`.
//!
//! Each command is defined once, at the top level, where earlier releases had it. It stays there as a hidden command,
//! and its group gets a copy. A member must declare every global option of its group, or it would accept and ignore it.

use clap::{ArgMatches, Command};

struct Group {
    name: &'static str,
    about: &'static str,
    members: &'static [&'static str],
}

#[rustfmt::skip]
const GROUPS: &[Group] = &[
    Group { name: "node", about: "Check and maintain a node: its configuration, data keys, journal and SQL tables",
        members: &["doctor", "health", "config", "check-upgrade", "confirm-clock", "keys", "verify", "inspect", "drill", "migrate", "journal", "projection", "parquet"] },
    Group { name: "account", about: "Create, find and freeze accounts, and show their balances and statements",
        members: &["statement"] },
    Group { name: "ledger", about: "Set currencies, check the trial balance, reconcile accounts and close periods",
        members: &["trial-balance", "reconcile", "period", "time-zone", "export"] },
    Group { name: "payment-file", about: "Import or upload payment files, and read their receipts",
        members: &["import"] },
    Group { name: "access", about: "Enable authentication, and manage users, API keys, single sign-on and policies",
        members: &["user", "role", "key", "session", "issuer", "policy"] },
    Group { name: "compliance", about: "Work on cases, and manage sanctions screening, limits and AML monitoring",
        members: &["case", "customer", "screening", "limit", "aml"] },
    Group { name: "privacy", about: "Export or erase a person's data, and manage retention periods and legal holds",
        members: &["person"] },
    Group { name: "backup", about: "Maintain a ledger's archive, and restore from it",
        members: &["restore"] },
    Group { name: "cluster", about: "Deploy and operate a cluster, with its shards, regions and certificates",
        members: &["shard", "region", "pki"] },
    Group { name: "monitor", about: "Show activity, logs, incidents, service levels and capacity",
        members: &["activity", "logs", "incident", "slo", "capacity", "autoscale", "probe", "profile"] },
    Group { name: "tools", about: "Run benchmarks, and generate shell completions and manual pages",
        members: &["bench", "completion", "man"] },
];

/// Commands that only Patroni runs.
const HOOKS: [&str; 2] = ["fence", "rewind"];

/// Members are listed after a group's own subcommands.
const FIRST_MEMBER_ORDER: usize = 100;

pub fn with_groups(mut root: Command) -> Command {
    for group in GROUPS {
        if root.find_subcommand(group.name).is_none() {
            let parent = Command::new(group.name).subcommand_required(true);
            root = root.subcommand(parent.arg_required_else_help(true));
        }
        root = root.mut_subcommand(group.name, |parent| parent.about(group.about));
        for (index, name) in group.members.iter().enumerate() {
            let member = root.find_subcommand(name).expect("a member is a command");
            let member = member.clone().display_order(FIRST_MEMBER_ORDER + index);
            root = root
                .mut_subcommand(group.name, |parent| parent.subcommand(member))
                .mut_subcommand(name, |original| original.hide(true));
        }
    }
    for name in HOOKS {
        root = root.mut_subcommand(name, |hook| hook.hide(true));
    }
    root
}

/// Skips the group in front of a member, so that both spellings give the same matches.
pub fn without_group(matches: &ArgMatches) -> &ArgMatches {
    if let Some((name, inner)) = matches.subcommand()
        && let Some(member) = inner.subcommand_name()
        && GROUPS
            .iter()
            .any(|it| it.name == name && it.members.contains(&member))
    {
        return inner;
    }
    matches
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_member_declares_every_global_option_of_its_group() {
        let root = crate::command_line();
        for group in super::GROUPS {
            let parent = root.find_subcommand(group.name).unwrap();
            for option in parent.get_arguments().filter(|it| it.is_global_set()) {
                for name in group.members {
                    let member = parent.find_subcommand(name).unwrap();
                    let is_declared = member.get_arguments().any(|own| {
                        own.get_id() == option.get_id()
                            && own.get_value_parser().type_id() == option.get_value_parser().type_id()
                            && own.get_default_values() == option.get_default_values()
                            && own.get_env() == option.get_env()
                    });
                    assert!(is_declared, "{name} lacks {}", option.get_id());
                }
            }
        }
    }
}
