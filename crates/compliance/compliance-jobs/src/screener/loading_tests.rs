//! Tests what a screener keeps when the lists or the privacy state change.

use super::*;
use crate::{ListUpdate, TestService, summarize_list};
use controls_state::compliance::{ComplianceAction, ListSummary};
use controls_state::privacy::PrivacyAction;
use screening::TextKind;
use std::time::{Duration, Instant};

fn list_of(name: &str) -> (ListSummary, Vec<u8>) {
    let list = screening::read_list(&[format!("name\n{name}\n").as_bytes()]).unwrap();
    (summarize_list(&list, &list.encode()), list.encode())
}

async fn current(service: &Service) -> Arc<Screener> {
    service.screener().await.unwrap().unwrap()
}

async fn prepare(service: &Service, update: ListUpdate<'_>) -> Weak<Tables> {
    let prepared = service
        .prepare_update(update, Instant::now() + Duration::from_hours(1))
        .await
        .unwrap();
    assert!(
        service.prepare_update(update, Instant::now()).await.is_none(),
        "another change must wait"
    );
    Arc::downgrade(prepared.0.as_ref().unwrap())
}

async fn import(service: &Service, name: &str) -> Arc<Screener> {
    let (list, encoded) = list_of(name);
    let action = ComplianceAction::ImportList {
        list,
        salt: "0".repeat(32),
        is_forced: true,
    };
    service.submit(action, encoded).await.unwrap();
    current(service).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_forgets_clean_texts_and_all_shards_use_its_prepared_index() {
    const NAME: &str = "Zorvan Quellmar";
    let hits = |it: &Screener| it.search_as(TextKind::Name, NAME, &|| false).unwrap().len();
    let started = [(); 2].map(|()| TestService::start());
    let shards = started.each_ref().map(|it| &it.service);
    let before = import(shards[0], "Ilbert Norvia").await;
    let (summary, encoded) = list_of(NAME);
    let prepared = prepare(shards[0], ListUpdate::Import(&summary, &encoded)).await;
    assert!(Arc::ptr_eq(&before, &current(shards[0]).await));
    assert_eq!(hits(&before), 0);
    for shard in &shards {
        let after = import(shard, NAME).await;
        assert_eq!(Arc::as_ptr(&after.tables), prepared.as_ptr());
        assert_eq!(hits(&after), 1);
    }
    let emptied = prepare(shards[0], ListUpdate::Remove(&summary.source)).await;
    assert!(emptied.upgrade().unwrap().index.lists().is_empty());
}

#[test]
fn simultaneous_callers_share_one_index() {
    let list = Arc::new(screening::read_list(&[b"name\nOrsolya Venkmar\n"]).unwrap());
    let barrier = std::sync::Barrier::new(4);
    let build = || {
        barrier.wait();
        Tables::of(vec![list.clone()])
    };
    let tables =
        std::thread::scope(|scope| [(); 4].map(|()| scope.spawn(build)).map(|it| it.join().unwrap()));
    assert!(tables.iter().all(|it| Arc::ptr_eq(it, &tables[0])));
}

#[tokio::test(flavor = "multi_thread")]
async fn any_change_of_the_privacy_state_replaces_the_caches_but_not_the_index() {
    let service = &TestService::start().service;
    let before = import(service, "Ilbert Norvia").await;
    let command = controls_state::Command::new(0, controls_state::Action::Privacy(PrivacyAction::LiftCaps));
    let request = node::Request {
        actor: ledger::ActorId(0),
        body: node::RequestBody::Controls(Box::new(command)),
        deadline: None,
    };
    service.node.submit_and_wait(request).await.unwrap();
    let after = current(service).await;
    assert!(!Arc::ptr_eq(&before, &after));
    assert!(Arc::ptr_eq(&before.tables, &after.tables));
}
