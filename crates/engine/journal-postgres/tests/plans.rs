//! Checks the execution plans of the journal's queries, as logged by the server.

use crate::common;

use common::{DATABASE, Fixture, SHARD, keys};
use journal::BlockReader as _;
use journal_postgres::{Maintainer, PostgresReader};
use ledger::Height;
use std::collections::BTreeSet;

/// With eight heights per partition this gives 26 partitions, two of them created ahead.
const BLOCKS: u64 = 190;

/// A statement that a server ran.
struct LoggedStatement {
    sql: String,
    plan: String,
}

impl LoggedStatement {
    /// The partitions that the plan scanned, not counting insert targets.
    fn partitions(&self) -> BTreeSet<&str> {
        let scans = self.plan.lines().filter(|line| line.contains("Scan"));
        let executed_scans = scans.filter(|line| !line.contains("never executed"));
        executed_scans
            .flat_map(|line| line.split_whitespace().filter(|word| is_partition(word)))
            .collect()
    }
}

fn is_partition(word: &str) -> bool {
    word.strip_prefix("journal_").is_some_and(|rest| {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        digits == 19 && digits == rest.len()
    })
}

/// Parses `auto_explain` output: each entry is followed by lines that start with a tab.
fn parse_logged_statements(log: &str) -> Vec<LoggedStatement> {
    let entries = log.split("  plan:\n").skip(1);
    let parsed = entries.map(|entry| {
        let lines = entry.lines().take_while(|line| line.starts_with('\t'));
        let (plan, sql): (Vec<&str>, Vec<&str>) =
            lines.partition(|line| line.contains("(actual") || line.starts_with("\t  "));
        LoggedStatement {
            sql: sql.join(" ").replace('\t', " "),
            plan: plan.join("\n"),
        }
    });
    parsed.collect()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn journal_queries_use_indexes_and_scan_only_relevant_partitions() {
    let fixture = Fixture::start(0);
    for setting in [
        "session_preload_libraries = 'auto_explain'",
        "auto_explain.log_min_duration = 0",
        "auto_explain.log_analyze = on",
        "auto_explain.log_timing = off",
        "auto_explain.log_nested_statements = on",
    ] {
        let _ = fixture.sql(&format!("alter database {DATABASE} set {setting}"));
    }
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(BLOCKS - 1);
    // A block with several chunks.
    writer.append(400).unwrap();
    let mut maintainer = Maintainer::open(&fixture.user_options("owner")).unwrap();
    maintainer.maintain(SHARD).unwrap();
    // A second writer finds the head, and a standalone reader runs each of its queries.
    let mut next_writer = fixture.start_writer(2);
    next_writer.fill_to_height(BLOCKS + 4);
    let reader = PostgresReader::open(fixture.user_options("reader"), SHARD, keys()).unwrap();
    assert!(reader.refresh().unwrap() >= Height(BLOCKS));
    let block = reader.read(Height(77)).unwrap();
    assert!(reader.contains_final_block(Height(77), block.hash).unwrap());
    assert!(!reader.tentative_blocks().unwrap().is_empty());
    assert_eq!(reader.scan(Height(1)).count() as u64, reader.head().0);

    let statements = parse_logged_statements(&fixture.servers.primary.log());
    // The schema's other tables have only a row or two. Every journal query must appear here, or the test
    // proves nothing.
    let mut kinds = BTreeSet::new();
    for statement in &statements {
        let LoggedStatement { sql, plan } = statement;
        let kind = match sql {
            sql if sql.contains("insert into shanraq.journal") && sql.contains("unnest") => {
                "append of several"
            }
            sql if sql.contains("insert into shanraq.journal") => "append",
            sql if sql.contains("order by height desc limit 1") => "highest of a partition",
            sql if sql.contains("chunk = 0 order by height desc") => "who wrote",
            sql if sql.contains("order by height, chunk limit") => "blocks",
            _ => continue,
        };
        kinds.insert(kind);
        assert!(!plan.contains("Seq Scan on journal"), "{sql}\n{plan}");
        assert!(
            !plan.contains("Sort"),
            "the index should provide the order: {sql}\n{plan}"
        );
        let partitions = statement.partitions();
        assert!(partitions.len() <= 1, "{partitions:?}: {sql}\n{plan}");
        assert!(
            kind.starts_with("append") || sql.contains("from shanraq.journal_"),
            "{sql}"
        );
    }
    assert_eq!(
        kinds.into_iter().collect::<Vec<_>>(),
        [
            "append",
            "append of several",
            "blocks",
            "highest of a partition",
            "who wrote"
        ]
    );
}
