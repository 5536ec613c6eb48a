//! Keeps environment variables working under the names from earlier releases. Renamed commands and flags
//! declare their old names as clap aliases.

use clap::{Arg, Command};
use std::env::var_os;

/// Each variable's current name, with its name in earlier releases.
const RENAMED_VARIABLES: [(&str, &str); 1] = [("SHANRAQ_CA_FILE", "SHANRAQ_AUTHORITIES")];

/// Makes options read a variable's old name if only that one is set.
pub fn with_legacy_variables(command: Command) -> Command {
    command
        .mut_args(fall_back_to_legacy_variable)
        .mut_subcommands(with_legacy_variables)
}

fn fall_back_to_legacy_variable(argument: Arg) -> Arg {
    let applies = |(current, legacy): &&(&str, &str)| {
        argument.get_env().is_some_and(|name| name == *current)
            && var_os(current).is_none()
            && var_os(legacy).is_some()
    };
    match RENAMED_VARIABLES.iter().find(applies) {
        Some((_, legacy)) => argument.env(legacy),
        None => argument,
    }
}

#[cfg(test)]
mod tests {
    /// A command line with the names from earlier releases, and the same with the current names.
    #[rustfmt::skip]
    const RENAMED: &[(&str, &str)] = &[
        ("key end ID", "key revoke ID"),
        ("session end ID", "session revoke ID"),
        ("key add NAME --keep", "key add NAME --save"),
        ("user add NAME --program", "user add NAME --service-account"),
        ("access recover --key-file K --end-others", "access recover --key-file K --revoke-others"),
        ("account list --authorities F", "account list --ca-file F"),
        ("transfer repeat F", "transfer replay F"),
        ("issuer set N --url U --add-people --issuer-authorities F", "issuer set N --url U --create-users --issuer-ca-file F"),
        ("backup points --from A --store-authorities F", "backup base-backups --from A --store-ca-file F"),
        ("backup keep --key-file K --to A --with D --people 3 --needed 2", "backup bundle --key-file K --to A --include D --shares 3 --threshold 2"),
        ("restore --from A --to D --key-file K --line L --left-out F", "restore --from A --to D --key-file K --timeline L --discarded F"),
        ("cluster keep --topology T --people 3 --needed 2", "cluster bundle --topology T --shares 3 --threshold 2"),
        ("cluster restore --topology T --line L", "cluster restore --topology T --timeline L"),
        ("cluster drain h1 --back", "cluster drain h1 --undo"),
        ("cluster config rollback 1 --why W --who A", "cluster config rollback 1 --reason W --author A"),
        ("journal maintain --every 60 --socket S --fill-log", "journal maintain --every 60 --socket S --preallocate-wal"),
        ("logs prepare --to U --keep-days 3 --authorities F", "logs prepare --to U --retention-days 3 --ca-file F"),
        ("pki rotate end", "pki rotate finish"),
        ("user list --address A --json", "access user list --address A --json"),
        ("user list --address A --json", "access --address A --json user list"),
        ("statement 1 --currency EUR --output F", "account statement 1 --currency EUR --out F"),
        ("import F --mapping M --address A", "payment-file import F --mapping M --address A"),
        ("restore --from A --to D --key-file K --region R", "backup restore --from A --to D --key-file K --region R"),
        ("config check F", "node config check F"),
        ("export --anonymized --to D", "ledger export --anonymized --out D"),
        ("audit export --to D", "audit export --out D"),
        ("account balances 1", "account balance-history 1"),
    ];

    #[test]
    fn legacy_names_mean_the_same_as_current_names() {
        let mut definition = crate::command_line();
        let mut parse = |line: &str| {
            let parsed = crate::try_parse(&mut definition, ["shanraq"].into_iter().chain(line.split(' ')));
            format!("{:?}", parsed.unwrap_or_else(|error| panic!("{line}: {error}")))
        };
        for (legacy, current) in RENAMED {
            assert_eq!(parse(legacy), parse(current));
        }
    }
}
