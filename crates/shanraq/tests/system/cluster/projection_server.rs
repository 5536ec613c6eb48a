//! Clusters with shards and with regions, whose SQL tables are on separate servers that they reach over TLS.

use crate::support::books;
use connect::http::{self, HttpRequest};
use harness::binary::{CommandOutput, run, run_checked, shanraq};
use harness::certificates::{CertificateSpec, TestCa};
use harness::client::Client;
use harness::cluster::{Cluster, public_directory};
use harness::postgres::{Servers, StopMode};
use harness::wait::wait_with_backoff;
use local_cluster::{Layout, RegionLayout};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use topology::{Role, Topology};

const DATABASES: [&str; 2] = ["books", "books_1"];

/// Two shards with one separate server, or two regions with one each.
struct Bank {
    cluster: Cluster,
    books: Vec<Servers>,
    /// One for each region.
    clients: Vec<Client>,
    /// Each with its database. With shards, they are on different ones.
    accounts: [(u128, &'static str); 2],
    _files: tempfile::TempDir,
}

/// The address at which a site's hosts reach this machine.
fn own_address(site: &Topology) -> Ipv4Addr {
    match site.hosts[0].address.ip() {
        Some(IpAddr::V4(host)) if !host.is_loopback() => Ipv4Addr::from_bits(host.to_bits() & !255 | 254),
        _ => Ipv4Addr::LOCALHOST,
    }
}

/// Restarts a server with TLS at an address, once the cluster has created that network.
fn listen_at(books: &mut Servers, address: Ipv4Addr, files: &Path) {
    wait_with_backoff("the network exists", || TcpListener::bind((address, 0)).ok());
    let (server, files) = (&mut books.primary, files.display());
    server.append_config(&format!(
        "listen_addresses = '127.0.0.1,{address}'\nssl = on\nssl_cert_file = '{files}/certificate.pem'\nssl_key_file = '{files}/key.pem'"
    ));
    let rules = "hostssl all all samenet scram-sha-256\n";
    std::fs::write(server.data_directory.join("pg_hba.conf"), rules).unwrap();
    server.stop(StopMode::Fast);
    server.start();
}

/// Writes the topology, and the files that it names. Returns the address of each server.
fn prepare(directory: &Path, layout: Layout, ports: &[u16], files: &Path) -> Vec<Ipv4Addr> {
    let local = local_cluster::prepare_layout(directory, layout, Path::new(shanraq().get_program())).unwrap();
    let mut topology = local.topology().clone();
    for host in &mut topology.hosts {
        host.roles
            .retain(|role| !matches!(role, Role::Monitor | Role::Pooler));
    }
    topology.balance.check_slowdown = Some(4);
    let addresses: Vec<_> = topology.sites()[..ports.len()].iter().map(own_address).collect();
    let mut hosts = addresses
        .iter()
        .zip(ports)
        .map(|(address, port)| vec![format!("{address}:{port}")]);
    for (region, hosts) in topology.regions.iter_mut().zip(&mut hosts) {
        region.projection_hosts = hosts;
    }
    let (hosts, folder) = (hosts.next().unwrap_or_default(), files.display());
    let table = format!(
        "[projection_server]\nhosts = {hosts:?}\ndatabase = 'books'\nuser = 'projector'\npassword_file = '{folder}/password'\n\
         authorities = '{folder}/authorities.pem'\nowner = {{ user = 'shanraq_owner', password_file = '{folder}/password' }}\n"
    );
    std::fs::write(
        directory.join("cluster.toml"),
        toml::to_string_pretty(&topology).unwrap() + &table,
    )
    .unwrap();
    harness::cluster::use_test_key(directory).unwrap();
    // A cluster whose secrets exist starts without TLS.
    topology::Secrets::open(&directory.join("secrets")).unwrap();

    let names: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    let spec = CertificateSpec {
        names: &names.iter().map(String::as_str).collect::<Vec<_>>(),
        ..CertificateSpec::default()
    };
    TestCa::new("books").write(files, &spec);
    std::fs::write(files.join("password"), harness::postgres::PROJECTION_PASSWORD).unwrap();
    run_checked(Command::new("chown").args(["-R", "postgres"]).arg(files));
    addresses
}

impl Bank {
    fn start(regions: Option<RegionLayout>) -> Self {
        let layout = Layout {
            mode: None,
            regions,
            shards: regions.map_or(2, |_| 1),
            shares_postgres: true,
        };
        let mut books: Vec<_> = (0..regions.map_or(1, |_| 2))
            .map(|_| books::start(&DATABASES))
            .collect();
        let (ports, files): (Vec<_>, _) = (
            books.iter().map(|it| it.primary.port).collect(),
            public_directory(),
        );
        let cluster = std::thread::scope(|scope| {
            let (books, files) = (&mut books, files.path());
            Cluster::start(&["--within-seconds", "900"], |directory| {
                for (address, server) in prepare(directory, layout, &ports, files).into_iter().zip(books) {
                    scope.spawn(move || listen_at(server, address, files));
                }
            })
        });
        let topology = Topology::read(&cluster.path().join("cluster.toml")).unwrap();
        let sites = topology.sites().into_iter().take(books.len());
        let clients: Vec<_> = sites
            .map(|site| cluster.administrator(&topology::host_port(&site.hosts[0], site.ports.node)))
            .collect();
        let mut accounts = [(1, DATABASES[0]), (2, DATABASES[0])];
        if layout.shards > 1 {
            let placement = clients[0].call("GET", "/v1/placement", &Value::Null);
            let prefix =
                u128::from_str_radix(placement["shards"][1]["prefix"].as_str().unwrap(), 16).unwrap();
            accounts[1] = ((prefix << 88) + 2, DATABASES[1]);
        }
        let body = accounts.map(|(id, _)| json!({ "id": id.to_string(), "ledger": 1, "code": 1 }));
        clients[0].call("POST", "/v1/accounts", &json!({ "accounts": body }));
        Self {
            cluster,
            books,
            clients,
            accounts,
            _files: files,
        }
    }

    /// Books transfers between the accounts, in both directions.
    fn pay(&self, region: usize, numbers: Range<u128>) {
        for number in numbers {
            let [debit, credit] = [number, number + 1].map(|it| self.accounts[it as usize % 2].0);
            let transfer = json!({ "id": (debit + 10 * number).to_string(), "debit_account_id": debit.to_string(),
                "credit_account_id": credit.to_string(), "amount": number.to_string(), "ledger": 1, "code": 1 });
            let routes = &self.clients[region..=region];
            harness::load::post_with_retry(routes, "/v1/transfers", &json!({ "transfers": [transfer] }));
        }
    }

    /// Waits until a server's accounts, and the sums of its transfers, equal what a region's API reports. Returns the turnover.
    fn wait_for_totals(&self, server: usize, region: usize) -> u64 {
        let mut turnover = 0;
        for (id, database) in self.accounts {
            let account = self.clients[region].call("GET", &format!("/v1/accounts/{id}"), &Value::Null);
            let [debits, credits] =
                ["debits_posted", "credits_posted"].map(|it| account[it].as_str().unwrap());
            let sum = |side: &str| {
                format!(
                    "(select sum(amount) from ledger.transfers where {side}_account_id = a.id and kind in ('transfer', 'post'))"
                )
            };
            let sql = format!(
                "select debits_posted, credits_posted, {}, {} from ledger.accounts a where id = ledger.to_uuid({id})",
                sum("debit"),
                sum("credit")
            );
            let expected = format!("{debits}|{credits}|{debits}|{credits}");
            wait_with_backoff(&format!("{database} on server {server} has {expected}"), || {
                (self.books[server].primary.try_sql(database, &sql).ok()? == expected).then_some(())
            });
            turnover += debits.parse::<u64>().unwrap();
        }
        turnover
    }

    /// Waits for a condition on the lag of a region's active projection, and on the output of `projection status`.
    fn wait_for_projection(
        &self,
        region: usize,
        state: &str,
        has_state: impl Fn(f64, &CommandOutput) -> bool,
    ) {
        let topology = Topology::read(&self.cluster.path().join("cluster.toml")).unwrap();
        let site = &topology.sites()[region];
        wait_with_backoff(&format!("the projection of region {region} {state}"), || {
            site.hosts.iter().find_map(|host| {
                let address = topology::host_port(host, site.ports.projection).parse().unwrap();
                let options = http::Options::new(Duration::from_secs(5));
                let response = http::send(&address, "/metrics", HttpRequest::Get, &options).ok()?;
                let metrics = String::from_utf8(response.body).unwrap();
                metrics
                    .contains("\nshanraq_projection_active 1\n")
                    .then_some(())?;
                let lag_s = metrics
                    .lines()
                    .find_map(|it| it.strip_prefix("shanraq_projection_lag_seconds "))?;
                let config = host.directories.config.join("projection.toml");
                let status = run(&format!("node projection status --config {}", config.display()));
                has_state(lag_s.parse().unwrap(), &status).then_some(())
            })
        });
    }

    fn operate(&self, line: &str) {
        let output = run(&format!("{line} --dir {}", self.cluster.path().display()));
        assert_eq!(output.code, 0, "{line}: {output:#?}");
    }

    fn wait_for_regions(&self, state: &str) {
        let line = format!(
            "cluster region status --json --dir {}",
            self.cluster.path().display()
        );
        wait_with_backoff(state, || {
            run(&line).stdout.contains(&format!("\"{state}\"")).then_some(())
        });
    }
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn the_tables_of_two_shards_equal_the_api_after_crashes_of_the_projection_and_its_server() {
    let mut bank = Bank::start(None);
    bank.pay(0, 10..20);
    assert_eq!(bank.wait_for_totals(0, 0), (10..20).sum::<u64>());
    bank.cluster.kill_on_role("projection", "projection");
    bank.books[0].primary.stop(StopMode::Crash);
    bank.pay(0, 20..30);
    bank.books[0].primary.start();
    assert_eq!(bank.wait_for_totals(0, 0), (10..30).sum::<u64>());
}

#[test]
#[ignore = "needs root, and starts two regions"]
fn the_tables_of_each_region_equal_the_api_after_a_takeover_and_a_rejoin() {
    let (east, west) = (0, 1);
    let bank = Bank::start(Some(RegionLayout::default()));
    bank.pay(east, 10..20);
    let surviving = bank.wait_for_totals(east, east);
    assert_eq!(bank.wait_for_totals(west, east), surviving);

    bank.operate("cluster cut east west");
    bank.pay(east, 20..40);
    bank.wait_for_regions("alone");
    assert!(bank.wait_for_totals(east, east) > surviving);
    bank.operate("cluster kill east");
    bank.cluster
        .wait_for_status("the home is down", |status| status["writer"].is_null());
    bank.operate("cluster region failover --to west --accept-loss");
    bank.pay(west, 40..42);
    assert_eq!(bank.wait_for_totals(west, west), surviving + 81);

    bank.operate("cluster heal");
    bank.operate("cluster start east");
    bank.wait_for_projection(east, "reports the lost writes", |lag_s, status| {
        lag_s > 5.0 && status.code != 0 && status.stderr.contains("PRJ-0014")
    });
    bank.operate("cluster region rejoin east --without-salvage");
    assert_eq!(bank.wait_for_totals(east, west), surviving + 81);
    for region in [east, west] {
        bank.wait_for_projection(region, "is caught up", |lag_s, status| {
            lag_s == 0.0 && !status.stderr.contains("PRJ-0014")
        });
    }
    bank.pay(west, 42..44);
    for server in [east, west] {
        assert_eq!(bank.wait_for_totals(server, west), surviving + 166);
    }
}
