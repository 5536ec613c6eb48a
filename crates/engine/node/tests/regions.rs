//! Two shards behind the gate for responses of a cluster with regions.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use ledger::Height;
use node::{CallKind, DataLayout, Node, NodeOptions, RequestBody, ShardId, ShardTransport, TransportError};
use records::{Collection, PutDocument};
use regions::{Durability, Need, ReleaseState};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

struct InProcess([Node; 2]);

impl ShardTransport for InProcess {
    fn call(
        &self,
        shard: ShardId,
        _: CallKind,
        request: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, TransportError>> {
        Box::pin(async move { Ok(self.0[shard.0 as usize].serve_call(&request).await.unwrap()) })
    }
}

fn open_shards(first: &Path, added: &Path) -> [Node; 2] {
    let first = NodeOptions {
        disk_reserve_bytes: 0,
        ..NodeOptions::new(first)
    };
    let added = NodeOptions {
        shard: 1,
        key_file: Some(DataLayout::new(&first).key_file),
        disk_reserve_bytes: 0,
        ..NodeOptions::new(added)
    };
    let nodes = [first, added].map(|options| Node::open(&options, |_, _| {}).unwrap());
    for node in nodes.clone() {
        node.connect_shards(Arc::new(InProcess(nodes.clone())));
        node.writer_gate().admit();
        tokio::spawn(async move { node.run_channels().await });
    }
    nodes
}

async fn store_durability(node: &Node, ledger: u128) {
    store(node, Collection::LedgerDurability, ledger, 1).await;
}

async fn store(node: &Node, collection: Collection, key: u128, byte: u8) {
    let document = PutDocument {
        collection,
        key,
        value: vec![byte; 64].into(),
        attachment: Default::default(),
    };
    let request = crate::support::request(RequestBody::PutDocuments(vec![document]));
    node.submit_and_wait(request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn added_shard_knows_each_durability_and_a_response_waits_for_a_later_block() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [first, added] = open_shards(directories[0].path(), directories[1].path());
    let is_known = |ledger| {
        added
            .records()
            .document(Collection::LedgerDurability, ledger)
            .is_some()
    };
    store_durability(&first, 1).await;
    first.add_shard(ShardId(1), 1).await.unwrap();
    assert!(is_known(1));
    store_durability(&first, 2).await;
    assert!(is_known(2));

    first.enable_regions(|| Duration::ZERO);
    let copy_up_to = |height: Height| {
        first.release_gate().unwrap().update(ReleaseState {
            permit_until: Duration::MAX,
            local_until: Duration::MAX,
            copied_height: height.0,
            is_alone: true,
            ..ReleaseState::default()
        });
    };
    // The partner holds all of this shard, but perhaps not the delivery on the other one.
    let head = first.written_head().height;
    copy_up_to(head);
    assert_eq!(
        first.release(Need::Region, Some(head)).await,
        Some(Durability::Region)
    );
    assert_eq!(
        first.release(Need::Local, None).now_or_never(),
        Some(Some(Durability::Local))
    );
    assert_eq!(first.release(Need::Region, None).await, None);
    copy_up_to(Height(u32::MAX.into()));
    assert_eq!(first.release(Need::Region, None).await, Some(Durability::Region));
    for node in [&first, &added] {
        tokio::task::block_in_place(|| node.stop());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn added_shard_knows_when_each_earlier_label_was_replaced() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [first, added] = open_shards(directories[0].path(), directories[1].path());
    let history = |node: &Node| {
        let records = node.records();
        Vec::from_iter(
            records
                .earlier_versions(Collection::AccountLabels, 7)
                .map(|it| (it.replaced_at, it.value[0])),
        )
    };
    for version in 1..=3 {
        store(&first, Collection::AccountLabels, 7, version).await;
    }
    let expected = history(&first);
    assert_eq!(expected.len(), 2);
    first.add_shard(ShardId(1), 1).await.unwrap();
    assert_eq!(history(&added), expected);
    store(&first, Collection::AccountLabels, 7, 4).await;
    assert_eq!(history(&added)[1..], expected);
    for node in [&first, &added] {
        tokio::task::block_in_place(|| node.stop());
    }
}
