//! Dropping partitions: what is refused, what an interruption leaves, and what readers see.

use crate::common::{DATABASE, Fixture, block_timestamp};
use journal::{Block, BlockReader, EncryptedBlock, JournalError, PrunedBlocks, PrunedRange};
use journal_postgres::{Maintainer, Pruner};
use ledger::Height;
use std::sync::Arc;
use std::time::Duration;
use storage::KeyRing;

const AGE: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Copies(Vec<EncryptedBlock>);

impl PrunedBlocks for Copies {
    fn read(&self, range: &PrunedRange, _: &KeyRing) -> Result<Vec<EncryptedBlock>, JournalError> {
        let blocks = &self.0[range.from.0 as usize - 1..range.until.0 as usize];
        assert_eq!(range.first_hash, self.0[0].header.hash);
        assert!(blocks.iter().all(|it| it.header.writer == range.anchor.writer));
        Ok(blocks.to_vec())
    }
}

fn read_all(reader: &dyn BlockReader) -> Vec<Block> {
    reader.scan(Height(1)).map(Result::unwrap).collect()
}

fn allow_pruning(fixture: &Fixture, age: Duration) {
    Maintainer::open(&fixture.user_options("owner"))
        .unwrap()
        .allow_pruning(age)
        .unwrap();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn pruning_that_is_killed_at_any_step_loses_nothing() {
    let fixture = Fixture::start(0);
    fixture.start_writer(1).fill_to_height(3);
    let mut writer = fixture.start_writer(2);
    writer.fill_to_height(9);
    writer.append(400).unwrap();
    writer.fill_to_height(28);
    let reader = fixture.open_reader();
    let blocks = read_all(&reader);
    let copies = Copies(reader.scan_encrypted(Height(1)).map(Result::unwrap).collect());
    allow_pruning(&fixture, AGE);
    let open = || Pruner::open(&fixture.options()).unwrap();

    for (kind, trigger) in [
        ("trigger", "trigger kill before insert on shanraq.kept_blocks"),
        (
            "event_trigger",
            "event trigger kill on ddl_command_start when tag in ('DROP TABLE')",
        ),
        (
            "event_trigger",
            "event trigger kill on ddl_command_end when tag in ('DROP TABLE')",
        ),
        (
            "trigger",
            "constraint trigger kill after insert on shanraq.kept_blocks initially deferred for each row",
        ),
    ] {
        fixture.sql(&format!(
            "create function public.kill() returns {kind} language plpgsql security definer as \
             'begin perform pg_terminate_backend(pg_backend_pid()); loop end loop; end'; \
             create {trigger} execute function public.kill()"
        ));
        let error = open().drop_partition(blocks[6].hash, &[]).unwrap_err();
        assert!(error.is_outcome_unknown(), "{trigger}: {error}");
        fixture.sql("drop function public.kill cascade");
        assert_eq!(read_all(&reader), blocks, "{trigger}");
    }

    let mut pruner = open();
    while let Some(heights) = pruner.next_partition(AGE).unwrap() {
        let hash = blocks[heights.end().0 as usize - 1].hash;
        pruner.drop_partition(hash, &[Height(10), Height(11)]).unwrap();
        assert!(
            pruner.drop_partition(hash, &[]).is_err(),
            "a retry drops nothing more"
        );
    }
    assert_eq!(fixture.sql("select min(height) from shanraq.journal"), "16");
    assert_eq!(reader.read(Height(10)).unwrap(), blocks[9]);
    assert!(
        reader
            .read(Height(2))
            .unwrap_err()
            .to_string()
            .contains("PGJ-0017")
    );
    let reader = reader.with_archives(Some(Arc::new(copies)));
    assert_eq!(read_all(&reader), blocks);
    assert_eq!(
        reader.search_bounds(block_timestamp(10)),
        Some(Height(10)..=Height(10))
    );
    writer.fill_to_height(30);
    fixture.start_writer(3).fill_to_height(33);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_writer_prunes_only_what_the_owner_allows() {
    let fixture = Fixture::start(0);
    fixture.start_writer(1).fill_to_height(20);
    let hash = fixture.open_reader().read(Height(7)).unwrap().hash;
    assert_eq!(
        Pruner::open(&fixture.options()).err().map(|it| it.code()),
        Some("PGJ-0018")
    );
    allow_pruning(&fixture, Duration::from_secs(u32::MAX.into()));
    let mut pruner = Pruner::open(&fixture.options()).unwrap();
    assert!(pruner.drop_partition(hash, &[]).is_err(), "too recent");
    for forbidden in [
        "set role shanraq_writer; update shanraq.pruning_policy set age_min_s = 1",
        "set role shanraq_writer; delete from shanraq.kept_blocks",
        "set role shanraq_reader; select shanraq.prune_partition(0, '', '{}')",
    ] {
        let rejection = fixture.servers.primary.try_sql(DATABASE, forbidden).unwrap_err();
        assert!(rejection.contains("permission denied"), "{rejection}");
    }
    allow_pruning(&fixture, AGE);
    assert_eq!(pruner.next_partition(AGE).unwrap(), Some(Height(1)..=Height(7)));
    fixture.sql("select shanraq.claim_term(1, 0, gen_random_uuid())");
    assert!(
        pruner.drop_partition(hash, &[]).is_err(),
        "another shard shares the partitions"
    );
    assert_eq!(fixture.sql("select min(height) from shanraq.journal"), "1");
}
