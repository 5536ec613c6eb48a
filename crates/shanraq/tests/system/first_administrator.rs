//! A new cluster on dedicated hosts uses TLS and requires authentication from the start: only the
//! administrator whose key was rendered has access.

use crate::support::outcome;

use harness::binary::shanraq;
use harness::cluster::Cluster;
use outcome::FinalOutput;
use std::path::Path;

#[test]
#[ignore = "needs root and the cluster's services"]
fn a_new_cluster_admits_only_the_administrator_whose_key_was_rendered() {
    let cluster = Cluster::start(&["--hosts", "netns", "--tls"], |_| ());
    let directory = cluster.path();
    let mut lines = cluster.address_lines().iter();
    let api = lines.find_map(|line| Some(line.strip_prefix("shared   API")?.trim().to_owned()));
    let api = api.expect("the cluster has a virtual IP");

    let ca_bundle = directory.join("secrets/pki/authorities.pem");
    let run = |key: Option<&Path>, args: &[&str]| {
        let mut command = shanraq();
        command
            .args(args)
            .env("SHANRAQ_ADDRESS", &api)
            .env("SHANRAQ_CA_FILE", &ca_bundle)
            // Ignore any key that the developer has configured.
            .env("XDG_CONFIG_HOME", directory);
        if let Some(key) = key {
            command.env("SHANRAQ_KEY_FILE", key);
        }
        FinalOutput::run(&mut command)
    };
    let unauthenticated = run(None, &["access", "user", "add", "stranger", "--role", "teller"]);
    assert!(
        unauthenticated.failed_with("key is required"),
        "{unauthenticated:?}"
    );
    let key = directory.join("secrets/administrator");
    run(Some(&key), &["access", "user", "add", "anna", "--role", "teller"])
        .expect_success_or("already has that name");
    let users = run(Some(&key), &["access", "user", "list"]).expect_success();
    assert!(users.contains("anna") && !users.contains("stranger"), "{users}");
}
