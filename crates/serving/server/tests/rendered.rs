//! Tests that the services accept the files that `shanraq cluster render` writes, using the `topology`
//! crate's golden files.

use harness::certificates;

use certificates::{CertificateSpec, TestCa};
use postgres_failover::fence::FenceOptions;
use server::config::Config;
use server::projection_service::ProjectionConfig;
use std::path::{Path, PathBuf};

/// The configuration directory on a host.
const CONFIG_DIRECTORY: &str = "/etc/shanraq";

fn list_directory(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Calls `read` with each host's file of that name, placed next to the host's other files.
fn for_each_host_file(file_name: &str, read: impl Fn(&Path)) {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deployment/topology/tests/golden");
    let topologies = list_directory(&golden).into_iter().filter(|it| it.is_dir());
    let hosts: Vec<PathBuf> = topologies
        .flat_map(|topology| list_directory(&topology))
        .filter(|host| host.join(file_name).exists())
        .collect();
    assert!(hosts.len() >= 3, "{file_name}: {hosts:?}");
    for host in hosts {
        let directory = tempfile::tempdir().unwrap();
        for file in list_directory(&host).into_iter().filter(|it| it.is_file()) {
            let text = std::fs::read_to_string(&file).unwrap();
            // The first line is a header that names the file's owner.
            let (_, text) = text.split_once('\n').expect("the file has a header line");
            let text = text.replace(CONFIG_DIRECTORY, &directory.path().display().to_string());
            std::fs::write(directory.path().join(file.file_name().unwrap()), text).unwrap();
        }
        if host.join("tls").exists() {
            write_certificates(&directory.path().join("tls"), &host.join("tls"));
        }
        eprintln!("{}", host.display());
        read(&directory.path().join(file_name));
    }
}

/// Writes real certificates in place of the placeholders.
fn write_certificates(tls_directory: &Path, placeholder_directory: &Path) {
    let ca = TestCa::new("ledger");
    for role in list_directory(placeholder_directory)
        .into_iter()
        .filter(|it| it.is_dir())
    {
        let role_directory = tls_directory.join(role.file_name().unwrap());
        std::fs::create_dir_all(&role_directory).unwrap();
        ca.write(&role_directory, &CertificateSpec::default());
    }
    std::fs::write(tls_directory.join("authorities.pem"), &ca.pem).unwrap();
    ca.revoke(tls_directory, &[]);
}

#[test]
fn a_node_accepts_its_rendered_configuration() {
    for_each_host_file("node.toml", |file| drop(Config::read(file).unwrap()));
}

#[test]
fn the_fence_accepts_its_rendered_configuration() {
    for_each_host_file("fence.toml", |file| drop(FenceOptions::read(file).unwrap()));
}

#[test]
fn the_projection_accepts_its_rendered_configuration() {
    for_each_host_file("projection.toml", |file| {
        drop(ProjectionConfig::read(file).unwrap())
    });
}
