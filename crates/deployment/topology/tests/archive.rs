//! Tests that the topology's archive settings reach every node's configuration.

use crate::support;

use support::{fixed_secrets, three_hosts};
use topology::{Machine, Topology, render};

#[test]
fn every_node_gets_the_archive_and_drill_settings() {
    let machine = Machine {
        memory_bytes: 32 << 30,
        disk_bytes: 512 << 30,
    };
    let mut topology = three_hosts();
    let archive = "url = \"file:///backup/ledger\"\nbytes_per_second = 1000000\n\n[retention]\ndaily = 14\n\n\
        [drill]\nevery = \"1d\"\nat = \"02:30\"\n";
    topology.archive = Some(toml::from_str(archive).unwrap());
    let reparsed: Topology = toml::from_str(&toml::to_string(&topology).unwrap()).unwrap();
    assert_eq!(reparsed.archive, topology.archive);
    for host in &topology.hosts {
        let files = render(&topology, host, machine, &fixed_secrets());
        let node = files
            .iter()
            .find(|file| file.path.ends_with("node.toml"))
            .unwrap();
        let expected = format!("\n[archive]\n{}", archive.replace("\n[", "\n[archive."));
        assert!(node.text.contains(&expected), "{}", node.text);
    }
}

/// The first node's configuration, for a topology with these top-level keys and tables.
fn node_config(extra_toml: &str) -> Result<toml::Table, String> {
    let mut table = toml::Table::try_from(three_hosts()).unwrap();
    table.extend(extra_toml.parse::<toml::Table>().unwrap());
    let topology: Topology = table.try_into().map_err(|error| error.to_string())?;
    topology.check().map_err(|error| error.to_string())?;
    assert_eq!(
        toml::from_str(&toml::to_string(&topology).unwrap()),
        Ok(topology.clone())
    );
    let machine = Machine {
        memory_bytes: 32 << 30,
        disk_bytes: 512 << 30,
    };
    let files = render(&topology, &topology.hosts[0], machine, &fixed_secrets());
    let node = files.iter().find(|file| file.path.ends_with("node.toml"));
    Ok(node.unwrap().text.parse().unwrap())
}

#[test]
fn pruning_needs_two_independent_archives() {
    let config = |second: &str| {
        node_config(&format!(
            "[archive]\nurl = 's3://bank/a'\nprune_after = '90d'\n{second}"
        ))
    };
    let node = config("second = { url = 's3://vault' }").unwrap();
    assert_eq!(node["archive"]["prune_after"].as_str(), Some("90d"));
    assert_eq!(node["archive"]["second"]["url"].as_str(), Some("s3://vault"));
    for second in [
        "",
        "second = { url = 's3://bank/b' }",
        "second = { url = 's3://bank/a', endpoint = 'https://localhost:9000' }",
        "second = { url = 's3://vault', drill = false }",
    ] {
        assert!(config(second).unwrap_err().contains("archive.second"), "{second}");
    }
}

#[test]
fn a_parquet_export_reaches_the_nodes_and_stays_apart_from_the_archives() {
    let config = |parquet: &str| {
        node_config(&format!(
            "[archive]\nurl = 's3://bank/a'\nsecond = {{ url = 'file:///vault' }}\n[parquet]\n{parquet}"
        ))
    };
    let accepted = "url = 's3://history'\ninterval = '1m'\ncredentials_file = '/credentials'";
    assert_eq!(
        config(accepted).unwrap()["parquet"],
        toml::Value::Table(accepted.parse().unwrap())
    );
    for (parquet, field) in [
        ("url = 's3://bank/history'", "parquet.url"),
        ("url = 'file:///vault/history'", "parquet.url"),
        ("url = '/history'", "parquet.url"),
        ("url = 's3://history'\ninterval = '2h'", "parquet.interval"),
        ("url = 's3://history'\ndrill = false", "parquet"),
    ] {
        assert!(config(parquet).unwrap_err().contains(field), "{parquet}");
    }
    let mut pods = crate::support::pods();
    pods.parquet = Some(toml::from_str("url = 's3://history'").unwrap());
    assert!(pods.check().unwrap_err().to_string().contains("parquet"));
}

const ARCHIVE_TOML: &str = "[archive]\nurl = \"s3://bank\"\nendpoint = \"https://localhost:9000\"\n";

#[test]
fn drills_run_daily_unless_they_are_turned_off() {
    let drill = |extra_toml: &str| {
        node_config(&format!("{ARCHIVE_TOML}{extra_toml}")).unwrap()["archive"]
            .get("drill")
            .cloned()
    };
    assert_eq!(drill("").unwrap()["every"].as_str(), Some("1d"));
    assert_eq!(drill("drill = false"), None);
}

#[test]
fn connection_settings_reach_the_nodes_and_the_commands() {
    let archive = format!(
        "{ARCHIVE_TOML}role_arn = \"archiver\"\nweb_identity_token_file = \"/token\"\nsts_endpoint = \"https://localhost:9001\"\n\
         proxy = \"http://localhost:3128\"\nallow_tls12 = true\nchecksums = false\ninterval = \"500ms\"\n\
         scrub_bytes_per_second = 1000\ndrill = {{ every = \"1w\" }}\n"
    );
    let config = node_config(&format!(
        "tls12_issuers = [\"https://localhost:8443\"]\n{archive}"
    ))
    .unwrap();
    assert_eq!(
        config["archive"],
        archive.parse::<toml::Table>().unwrap()["archive"]
    );
    assert_eq!(
        config["access"]["tls12_issuers"][0].as_str(),
        Some("https://localhost:8443")
    );
    let archive: topology::Archive = config["archive"].clone().try_into().unwrap();
    assert_eq!(
        archive.command_line_args().join(" ".as_ref()),
        "s3://bank --endpoint https://localhost:9000 --role-arn archiver --web-identity-token-file /token \
         --sts-endpoint https://localhost:9001 --proxy http://localhost:3128 --allow-tls12 --no-checksums"
    );
}

#[test]
fn invalid_setting_is_rejected_by_name() {
    for (invalid, expected_error) in [
        ("drill = true", "drill must be false"),
        ("drill = { evry = \"1d\" }", "evry"),
        ("interval = \"0s\"", "archive.interval"),
        ("interval = \"2h\"", "archive.interval"),
        ("interval = \"soon\"", "archive.interval"),
        ("scrub_bytes_per_second = 0", "scrub_bytes_per_second"),
        ("proxy = \"localhost:3128\"", "archive.proxy"),
        ("role_arn = \"archiver\"", "archive.sts_endpoint"),
        (
            "role_arn = \"archiver\"\ncredentials_file = \"/key\"",
            "archive.credentials_file",
        ),
    ] {
        let error = node_config(&format!("{ARCHIVE_TOML}{invalid}")).unwrap_err();
        assert!(error.contains(expected_error), "{invalid}: {error}");
    }
    let error = node_config("tls12_issuers = [\"localhost\"]").unwrap_err();
    assert!(error.contains("tls12_issuers"), "{error}");
}
