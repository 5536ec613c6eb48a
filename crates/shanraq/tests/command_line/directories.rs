//! Tests data directories: when the demo is imported, and the errors for a mistyped path.

use harness::binary::{CommandOutput, run, shanraq};
use harness::node::Node;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::Path;

fn up_once(directory: &Path) -> CommandOutput {
    CommandOutput::capture(shanraq().args(["up", "--once", "--json", "--dir"]).arg(directory))
}

/// Counts the accounts in all ledgers that `up` reports.
fn account_count(output: &CommandOutput) -> u64 {
    let trial_balances = output.json()["trial_balance"]
        .as_array()
        .expect("the trial balances are an array")
        .clone();
    trial_balances
        .iter()
        .map(|it| it["accounts"].as_u64().expect("the count is a number"))
        .sum()
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_demo_is_imported_into_a_new_directory_only_once() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let data = dir.path().join("data");
    let first = up_once(&data);
    assert_eq!(first.json()["demo"], "booked");
    assert!(account_count(&first) > 100, "{first:?}");
    let second = up_once(&data);
    assert_eq!(second.json()["demo"], "booked_before");
    assert_eq!(
        second.json()["trial_balance"][0]["totals"],
        first.json()["trial_balance"][0]["totals"]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_existing_ledger_is_served_without_the_demo() {
    let data = tempfile::tempdir().expect("the directory is created");
    let node = Node::start_in(data.path());
    for id in [1, 2] {
        node.run_ok(&format!("account create --id {id} --ledger 978 --code 1"));
    }
    node.run_ok("transfer create --id 1 --debit 1 --credit 2 --amount 500 --ledger 978 --code 1");
    drop(node);
    for _ in 0..2 {
        let output = up_once(data.path());
        assert_eq!(output.json()["demo"], "not_booked");
        assert_eq!(output.json()["verify"]["ok"], true);
        assert_eq!(account_count(&output), 2);
    }
    let output = CommandOutput::capture(shanraq().args(["up", "--once", "--dir"]).arg(data.path()));
    assert!(
        output.stdout.contains("without the bundled payments"),
        "{output:?}"
    );
    // The same holds for an existing ledger that is still empty.
    let empty = tempfile::tempdir().expect("the directory is created");
    drop(Node::start_in(empty.path()));
    assert_eq!(up_once(empty.path()).json()["demo"], "not_booked");
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_interrupted_demo_resumes_unless_another_writer_ran_in_between() {
    let (untouched, served) = (
        tempfile::tempdir().expect("the directory is created"),
        tempfile::tempdir().expect("the directory is created"),
    );
    for data in [&untouched, &served] {
        let output = up_once(data.path());
        assert_eq!(
            output.json()["demo"],
            "booked",
            "an empty directory counts as new"
        );
        // Simulate a kill just before the end of an import in the first term.
        fs::remove_file(data.path().join("demo-imported")).expect("the marker exists");
        fs::write(data.path().join("demo-begun"), "1").expect("the file is written");
    }
    assert_eq!(up_once(untouched.path()).json()["demo"], "booked");
    Node::start_in(served.path()).run_ok("account create --id 1 --ledger 1 --code 1");
    assert_eq!(up_once(served.path()).json()["demo"], "not_booked");
}

#[test]
#[ignore = "slow: runs the binary"]
fn read_only_commands_report_a_missing_ledger_and_create_none() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let typo = dir.path().join("leger");
    let path = typo.to_str().expect("the path is UTF-8");
    let lines = [
        format!("node inspect --dir {path}"),
        format!("node verify --dir {path}"),
        format!("node migrate --from {path} --to {path}-2"),
    ];
    for line in &lines {
        run(line).assert_fails(1, &[&format!("there is no ledger in {path}"), "does not exist"]);
    }
    assert!(!typo.exists());
    fs::create_dir(&typo).expect("the directory is created");
    fs::write(typo.join("notes.txt"), "nothing").expect("the file is written");
    for line in &lines {
        run(line).assert_fails(1, &[&format!("there is no ledger in {path}\n")]);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn serve_logs_the_absolute_path_when_it_creates_an_empty_ledger() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let log = dir.path().join("log");
    let serve = || {
        let mut command = shanraq();
        command.current_dir(dir.path());
        command.args(["serve", "--json", "--listen", "127.0.0.1:0", "--dir", "leger"]);
        let node = Node::start_with_log(&mut command, &log);
        drop(node);
        fs::read_to_string(&log).expect("the log is readable")
    };
    let absolute = dir
        .path()
        .canonicalize()
        .expect("the path resolves")
        .join("leger");
    let (first, second) = (serve(), serve());
    assert!(
        first.contains("creating an empty one")
            && first.contains(absolute.to_str().expect("the path is UTF-8")),
        "{first}"
    );
    assert!(!second.contains("creating an empty one"), "{second}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_damaged_partial_migration_is_named_so_that_it_can_be_removed() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let (from, to) = (dir.path().join("from"), dir.path().join("to"));
    Node::start_in(&from).run_ok("account create --id 1 --ledger 1 --code 1");
    let migrate = format!("node migrate --from {} --to {}", from.display(), to.display());
    assert_eq!(run(&migrate).code, 0);
    let partial_journal = to.join("journal.migrating");
    fs::rename(to.join("journal"), &partial_journal).expect("the journal is renamed");
    let files = fs::read_dir(&partial_journal).expect("the journal is readable");
    let first_segment = files
        .map(|file| file.expect("the entry is readable").path())
        .min();
    let segment_file = fs::File::options()
        .write(true)
        .open(first_segment.expect("the journal has a segment"));
    segment_file
        .expect("the segment opens")
        .write_all(&[0; 512])
        .expect("the file is written");
    run(&migrate).assert_fails(
        1,
        &[&format!("remove the files in {}", partial_journal.display())],
    );
    for file in fs::read_dir(partial_journal).expect("the journal is readable") {
        fs::remove_file(file.unwrap().path()).expect("the file is removed");
    }
    assert_eq!(run(&migrate).code, 0);
}

/// Migrates the ledger in `dir/source` to `to`, with the given subdirectory of `dir` as the working
/// directory.
fn migrate(dir: &Path, working_dir: &str, to: &str) -> CommandOutput {
    let mut migrate = shanraq();
    migrate.current_dir(dir.join(working_dir));
    migrate.args(["node", "migrate", "--json", "--to", to, "--from"]);
    CommandOutput::capture(migrate.arg(dir.join("source")))
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_empty_directory_is_filled_in_place_however_it_is_named() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let path = |name: &str| dir.path().join(name);
    Node::start_in(&path("source")).run_ok("account create --id 1 --ledger 1 --code 1");
    for name in [
        "slash",
        "dot",
        "linked",
        "mount/lost+found",
        "closed/data",
        "used/notes",
    ] {
        fs::create_dir_all(path(name)).expect("the directory is created");
    }
    symlink("linked", path("link")).expect("the link is created");
    let set_mode = |mode| fs::set_permissions(path("closed"), fs::Permissions::from_mode(mode));
    set_mode(0o555).expect("the parent is read-only");
    // Only root can change a directory's owner; for other users this has no effect.
    let _ = chown(path("closed/data"), Some(65_534), Some(65_534));
    for (working_dir, to, filled_dir) in [
        ("", "slash/", "slash"),
        ("dot", ".", "dot"),
        ("", "link", "linked"),
        ("", "mount", "mount"),
        ("", "closed/data", "closed/data"),
    ] {
        let original = fs::metadata(path(filled_dir)).expect("the directory exists");
        let hash = migrate(dir.path(), working_dir, to).json()["hash"].clone();
        assert_eq!(
            fs::metadata(path(filled_dir))
                .expect("the directory exists")
                .ino(),
            original.ino(),
            "{to}"
        );
        for directory in [path(filled_dir), path(filled_dir).join("journal")] {
            for entry in fs::read_dir(directory)
                .expect("the directory is readable")
                .flatten()
            {
                let file = entry.metadata().expect("the metadata is readable");
                assert_eq!(
                    (file.uid(), file.gid()),
                    (original.uid(), original.gid()),
                    "{entry:?}"
                );
            }
        }
        let verified = CommandOutput::capture(
            shanraq()
                .args(["node", "verify", "--json", "--dir"])
                .arg(path(filled_dir)),
        );
        assert_eq!(verified.json()["hash"], hash, "{to}");
    }
    set_mode(0o755).expect("the parent is writable again");
    migrate(dir.path(), "", "used").assert_fails(1, &["is not empty", "notes"]);
    assert!(!path("used/lock").exists());
}
