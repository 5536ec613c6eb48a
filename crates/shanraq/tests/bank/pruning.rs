//! The bank on PostgreSQL, with its history pruned before and after a restore.

use super::model::Bank;
use harness::environment::Environment;
use harness::postgres::{Options, SUPERUSER, Servers};
use harness::wait::wait_until;
use std::fs;

const DATABASE: &str = "shanraq";

#[track_caller]
fn run(environment: &Environment, line: &str) -> String {
    let output = environment.run_offline(line);
    assert_eq!(output.code, 0, "{line}: {output:#?}");
    output.stdout
}

fn archive_url(environment: &Environment, name: &str) -> String {
    format!("file://{}", environment.path(name).display())
}

fn configure(environment: &Environment, servers: &Servers) {
    fs::create_dir(environment.path("second")).unwrap();
    fs::copy(environment.key_file(), environment.path("keys")).unwrap();
    fs::rename(
        environment.path("data/account-keys"),
        environment.path("key-store"),
    )
    .unwrap();
    let file = environment.path("node.toml");
    let config = fs::read_to_string(&file).unwrap();
    let config = format!(
        "{}[archive.second]\nurl = '{}'\n[privacy]\nkey_store = '{}'\n[node]\nkey_file = 'data/keys'\nsnapshot_every_blocks = 4\nindex_flush_rows = 1\n\
         [journal.postgres]\nhosts = ['127.0.0.1:{}']\nuser = '{SUPERUSER}'\npassword_file = '{}'\ndurability = 'local'\n",
        config.replace(
            "[archive]\n",
            "[archive]\nprune_after = '1s'\ninterval = '50ms'\n"
        ),
        archive_url(environment, "second"),
        environment.path("key-store").display(),
        servers.primary.port,
        servers.password_file().display(),
    );
    fs::write(file, config).unwrap();
}

/// Fills a new database with `migrate` or `restore`, and leaves only the keys in the data directory.
fn replace_database(environment: &Environment, servers: &Servers, command: &str) {
    let _ = servers
        .primary
        .sql(&format!("drop database if exists {DATABASE} with (force)"));
    let _ = servers.primary.sql(&format!("create database {DATABASE}"));
    let url = format!(
        "postgresql://{SUPERUSER}@127.0.0.1:{}/{DATABASE}",
        servers.primary.port
    );
    let password = servers.password_file().display().to_string();
    let owner = format!("--url {url} --password-file {password}");
    for line in [
        format!("node journal migrate {owner} --partition-heights 16"),
        format!("node journal maintain {owner} --allow-pruning-after 1s"),
        format!("{command} --key-file keys --to {url} --to-password-file {password} --durability local"),
    ] {
        run(environment, &line);
    }
    fs::remove_dir_all(environment.path("data")).unwrap();
    fs::create_dir(environment.path("data")).unwrap();
    fs::copy(environment.path("keys"), environment.key_file()).unwrap();
}

/// Returns once every block so far has left PostgreSQL. Only blocks without payments follow.
fn prune_everything(bank: &mut Bank, servers: &Servers) {
    let height = |aggregate: &str| -> u64 {
        let sql = format!("select {aggregate}(height) from shanraq.journal");
        servers.primary.sql_in(DATABASE, &sql).parse().unwrap()
    };
    let head = height("max");
    // They complete the partition, and fill the one that must follow it.
    for _ in 0..36 {
        let id = bank.id_beside(1);
        bank.create_account(id, &[]);
    }
    wait_until("the blocks are pruned", || height("min") > head);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_pruned_bank_agrees_with_the_model_after_a_restore_from_its_second_archive() {
    let servers = Servers::start(&Options {
        standbys: 0,
        ..Options::default()
    });
    let mut bank = Bank::start(1);
    let [first, second] = ["archive", "second"].map(|name| archive_url(&bank.environment, name));
    bank.environment.while_stopped(|environment| {
        configure(environment, &servers);
        run(environment, &format!("backup create --dir data --to {first}"));
        let recovery_key = run(
            environment,
            &format!("backup bundle --to {first} --key-file keys"),
        );
        fs::write(environment.path("recovery-key"), recovery_key).unwrap();
        replace_database(environment, &servers, "node migrate --from data");
    });
    bank.pay_with_key();
    bank.pay();
    bank.refund();
    bank.upload_payment_file();
    bank.erase_customer();
    bank.mark();
    let target = bank.model.marks.last().unwrap().transfer;
    bank.pay();
    bank.freeze();
    bank.list_name();
    prune_everything(&mut bank, &servers);
    let unpack = format!("backup unpack --from {second} --recovery-key-file recovery-key --out bundle");
    wait_until("the second archive has the bundle", || {
        bank.environment.run_offline(&unpack).code == 0
    });

    bank.model.restores += 1;
    let restore = format!(
        "backup restore --from {second} --key-store key-store --after-transfer {target} --discarded {}",
        bank.list_path().display()
    );
    bank.environment
        .while_stopped(|environment| replace_database(environment, &servers, &restore));
    assert_eq!(bank.replay().code, 0);
    prune_everything(&mut bank, &servers);
    bank.environment.kill_and_restart();
    bank.check_everything();
}
