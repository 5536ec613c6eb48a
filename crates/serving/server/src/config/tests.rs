//! Tests of reading and validating a configuration file.

use super::*;

fn read_config(text: &str) -> Result<Config> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(file.path(), text)?;
    Config::read(file.path())
}

#[test]
fn an_empty_file_gives_the_defaults() {
    let config = read_config("").unwrap();
    assert_eq!(config.server.listen.port(), 7400);
    assert_eq!(config.node.queue_events_max, 524_288);
}

#[test]
fn an_unknown_key_is_rejected_with_its_line_number() {
    let error = format!(
        "{:#}",
        read_config("[server]\nlisen = \"127.0.0.1:1\"\n").unwrap_err()
    );
    assert!(error.contains("lisen") && error.contains("line 2"), "{error}");
}

#[test]
fn the_upload_interval_is_a_bounded_duration() {
    let interval = |value: &str| {
        let config = read_config(&format!("[archive]\nurl = \"file:///a\"\ninterval = {value}"));
        config.map(|config| config.archive.unwrap().interval.as_millis())
    };
    assert_eq!(
        (interval("\"250ms\"").unwrap(), interval("\"2m\"").unwrap()),
        (250, 120_000)
    );
    for invalid in ["\"0s\"", "\"-1s\"", "\"2h\"", "\"soon\"", "500"] {
        let error = format!("{:#}", interval(invalid).unwrap_err());
        assert!(error.contains("archive.interval"), "{error}");
    }
}

#[test]
fn an_archive_can_have_a_drill_schedule() {
    let read_with =
        |extra_lines: &str| read_config(&format!("[archive]\nurl = \"file:///a\"\n{extra_lines}"));
    let archive = read_with("credentials_file = \"/c\"").unwrap().archive.unwrap();
    assert_eq!(
        (archive.place.credentials_file, archive.drill),
        (Some("/c".into()), None)
    );
    let drill = read_with("drill = { every = \"1d\" }")
        .unwrap()
        .archive
        .unwrap()
        .drill;
    assert_eq!(drill.unwrap().every.0, 86_400);
    for (invalid, expected_fragment) in [
        ("ulr = \"\"", "ulr"),
        ("[archive.drill]\nevery = \"daily\"", "daily"),
    ] {
        let error = format!("{:#}", read_with(invalid).unwrap_err());
        assert!(
            error.contains(expected_fragment) && error.contains("line"),
            "{error}"
        );
    }
}

#[test]
fn traces_use_a_collector_and_invalid_fields_are_named() {
    let read_with = |table: &str| read_config(&format!("[traces]\n{table}"));
    let traces = read_with("collector = \"http://127.0.0.1:4317\"")
        .unwrap()
        .api_config()
        .traces;
    assert!(traces.is_some_and(|traces| traces.sample_rate > 0.0 && traces.sample_rate < 0.01));
    for (invalid, field) in [
        ("collector = \"4317\"", "traces.collector"),
        ("collector = \"http://127.0.0.1:4317\"\nshare = 7", "traces.share"),
        ("colector = \"\"", "colector"),
    ] {
        let error = format!("{:#}", read_with(invalid).unwrap_err());
        assert!(error.contains(field), "{field}: {error}");
    }
}

#[test]
fn the_public_url_must_be_a_valid_passkey_origin() {
    let read_with = |url: &str| read_config(&format!("[server]\npublic_url = \"{url}\"\n"));
    let relying_party = read_with("https://ledger.example:443")
        .unwrap()
        .api_config()
        .relying_party;
    assert_eq!(relying_party.unwrap().origin(), "https://ledger.example");
    for invalid in [
        "ledger.example",
        "http://ledger.example",
        "https://192.0.2.1",
        "https://ledger.example/login",
    ] {
        let error = format!("{:#}", read_with(invalid).unwrap_err());
        assert!(error.contains("public_url") && error.contains(invalid), "{error}");
    }
}

#[test]
fn a_non_loopback_address_is_rejected_without_tls() {
    let error = format!(
        "{:#}",
        read_config("[server]\nlisten = \"0.0.0.0:7400\"\n").unwrap_err()
    );
    assert!(error.contains("server.listen"), "{error}");
}

#[test]
fn members_use_a_separate_port_if_one_is_configured() {
    let read_with = |extra_lines: &str| {
        let cluster = "[cluster]\nname = \"h1\"\netcd = [\"http://h:2379\"]\nadvertise = \"[::1]:7400\"\n";
        read_config(&format!(
            "{POSTGRES_CONFIG}durability = \"local\"\n{cluster}{extra_lines}"
        ))
    };
    let members_address = |config: Config| {
        config
            .cluster
            .unwrap()
            .election_options()
            .unwrap()
            .member
            .members_address
    };
    assert_eq!(members_address(read_with("").unwrap()), None);
    let configured = members_address(read_with("members_port = 7401\n").unwrap());
    assert_eq!(configured.as_deref(), Some("[::1]:7401"));
    for port in [0, 7400, 65_536] {
        let error = format!(
            "{:#}",
            read_with(&format!("members_port = {port}\n")).unwrap_err()
        );
        assert!(error.contains("members_port"), "{port}: {error}");
    }
}

const POSTGRES_CONFIG: &str =
    "[node]\nkey_file = \"k\"\n[journal.postgres]\nhosts = [\"h:5432\"]\nuser = \"u\"\n";

#[test]
fn a_postgresql_journal_requires_durability_and_a_key_file() {
    let read_with = |extra_lines: &str| read_config(&format!("{POSTGRES_CONFIG}{extra_lines}"));
    assert!(read_with("durability = \"local\"\n").is_ok());
    assert!(read_with("durability = \"standbys\"\nstandbys = [\"a\", \"b\"]\n").is_ok());
    let invalid_configs = [
        (POSTGRES_CONFIG.to_owned(), "durability"),
        (
            format!("{POSTGRES_CONFIG}durability = \"standbys\"\n"),
            "standbys",
        ),
        (
            format!("{POSTGRES_CONFIG}durability = \"local\"\nstandbys = [\"a\"]\n"),
            "standbys",
        ),
        (
            format!("{POSTGRES_CONFIG}durability = \"local\"\n").replace("h:5432", "h"),
            "hosts",
        ),
        (
            format!("{POSTGRES_CONFIG}durability = \"local\"\n").replace("key_file", "# "),
            "node.key_file",
        ),
    ];
    for (text, field) in invalid_configs {
        let error = format!("{:#}", read_config(&text).unwrap_err());
        assert!(error.contains(field), "{field}: {error}");
    }
}

#[test]
fn outbound_settings_are_checked_and_apply_to_one_service() {
    for table in ["webhooks", "witnesses", "identity_providers"] {
        for (key, value) in [
            ("proxy", "http://me:secret@localhost:1"),
            ("ca_file", "missing.pem"),
        ] {
            let error = read_config(&format!("{table}.{key} = {value:?}")).unwrap_err();
            let error = format!("{error:#}");
            assert!(
                error.contains(&format!("{table}.{key}")) && !error.contains("secret"),
                "{error}"
            );
        }
    }
    let config = read_config("identity_providers.proxy = \"http://localhost:1\"").unwrap();
    let outbound = config.api_config().outbound;
    assert!(outbound.identity_providers.proxy.is_some() && outbound.witnesses.proxy.is_none());
}
