//! Tests live settings against a real etcd: concurrent changes, how nodes apply them, and resilience to
//! invalid documents and etcd outages.

use etcd::proto::TxnRequest;
use etcd::{Client, put};
use harness::etcd::Servers;
use harness::wait::wait_until;
use live_settings::{
    ActiveDocument, Change, ConfigurationError, FollowOptions, Follower, HISTORY_VERSIONS_MAX, LogLevel,
    NodeState, Origin, Settings, Store, Version,
};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const CURRENT_KEY: &str = "/shanraq/main/configuration/current";

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(work)
}

fn client(endpoints: &[String]) -> Arc<Client> {
    Arc::new(Client::new(endpoints, Duration::from_secs(5)).unwrap())
}

fn change(reason: &str) -> Change {
    Change {
        author: "tester@here".into(),
        timestamp_ms: 1,
        reason: reason.into(),
    }
}

fn settings_with_retry_ms(overload_retry_ms: u64) -> Settings {
    Settings {
        overload_retry_ms: Some(overload_retry_ms),
        ..Settings::default()
    }
}

async fn create_version(store: &Store, settings: Settings) -> Version {
    let active = store.current().await.unwrap();
    let created = store
        .create_version(active.as_ref(), settings, None, change("a test"))
        .await;
    created.unwrap().0.version
}

/// Creates a version using a new client and runtime.
fn set_retry_ms(endpoints: &[String], overload_retry_ms: u64) -> Version {
    block_on(async {
        let store = Store::new(client(endpoints), "main").unwrap();
        create_version(&store, settings_with_retry_ms(overload_retry_ms)).await
    })
}

fn active_document(endpoints: &[String]) -> Option<ActiveDocument> {
    block_on(async {
        Store::new(client(endpoints), "main")
            .unwrap()
            .current()
            .await
            .unwrap()
    })
}

/// Writes the document's key directly, as an operator might with `etcdctl`.
fn write_by_hand(endpoints: &[String], value: &str) {
    let request = TxnRequest {
        compare: Vec::new(),
        success: vec![put(CURRENT_KEY, value.into(), None)],
    };
    block_on(async { client(endpoints).txn("write by hand", request).await }).unwrap();
}

/// A follower, and every update that its callback received.
struct Node {
    updates: Arc<Mutex<Vec<(NodeState, Settings)>>>,
    _follower: Follower,
}

impl Node {
    fn start(endpoints: &[String], name: &str, directory: &Path) -> Self {
        let updates = Arc::new(Mutex::new(Vec::new()));
        let options = FollowOptions {
            etcd_endpoints: endpoints.to_vec(),
            tls: etcd::Tls::Off,
            ledger: "main".into(),
            node_name: name.into(),
            cache_file: cache_path(directory, name),
            exchange: None,
        };
        let recorded = updates.clone();
        let follower = Follower::start(options, move |state, settings| {
            recorded.lock().unwrap().push((state.clone(), settings.clone()));
        });
        Self {
            updates,
            _follower: follower.unwrap(),
        }
    }

    fn last_update(&self) -> (NodeState, Settings) {
        self.updates.lock().unwrap().last().cloned().unwrap()
    }

    fn wait_for_version(&self, version: Version) {
        wait_until(&format!("version {version}"), || {
            let (state, _) = self.last_update();
            state.applied.origin == Origin::Etcd
                && state.applied.version == Some(version.0)
                && state.rejected.is_none()
        });
    }
}

fn cache_path(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("{name}.json"))
}

#[test]
#[ignore = "needs etcd"]
fn only_one_of_several_concurrent_changes_succeeds() {
    let etcd = Servers::start(3);
    let endpoints = etcd.endpoints();
    block_on(async {
        let store = Store::new(client(&endpoints), "main").unwrap();
        assert!(store.current().await.unwrap().is_none());
        for round in 1..=5_u64 {
            let active = store.current().await.unwrap();
            let attempt = |value: u64| {
                store.create_version(
                    active.as_ref(),
                    settings_with_retry_ms(value),
                    None,
                    change("a race"),
                )
            };
            let (a, b, c) = tokio::join!(attempt(1), attempt(2), attempt(3));
            let outcomes = [a, b, c];
            let succeeded: Vec<_> = outcomes.iter().filter_map(|it| it.as_ref().ok()).collect();
            assert_eq!(succeeded.len(), 1, "round {round}: {outcomes:?}");
            let errors = outcomes.iter().filter_map(|it| it.as_ref().err());
            for error in errors {
                assert!(matches!(error, ConfigurationError::Conflict { .. }), "{error}");
            }
            let (document, revision) = succeeded[0];
            assert_eq!(document.version, Version(round), "no number is skipped");
            let stored = store.current().await.unwrap().unwrap();
            assert_eq!(stored.revision, *revision);
            assert_eq!(stored.document.unwrap(), *document);
            assert_eq!(store.version(Version(round)).await.unwrap(), *document);
        }
    });
}

#[test]
#[ignore = "needs etcd"]
fn a_change_based_on_a_stale_document_is_rejected() {
    let etcd = Servers::start(1);
    block_on(async {
        let store = Store::new(client(&etcd.endpoints()), "main").unwrap();
        create_version(&store, settings_with_retry_ms(1)).await;
        let active = store.current().await.unwrap();
        assert_eq!(
            create_version(&store, settings_with_retry_ms(2)).await,
            Version(2)
        );
        for stale in [active.as_ref(), None] {
            let error = store
                .create_version(stale, settings_with_retry_ms(3), None, change("too late"))
                .await;
            let error = error.unwrap_err().to_string();
            assert!(
                error.contains("CFG-0003") && error.contains("version 3 "),
                "{error}"
            );
        }
        let stored = store.current().await.unwrap().unwrap().document.unwrap();
        assert_eq!(
            (stored.version, stored.settings),
            (Version(2), settings_with_retry_ms(2))
        );
        assert_eq!(store.history().await.unwrap().len(), 2);
    });
}

#[test]
#[ignore = "needs etcd"]
fn the_latest_versions_are_retained_and_a_rollback_creates_a_new_version() {
    let etcd = Servers::start(1);
    block_on(async {
        let store = Store::new(client(&etcd.endpoints()), "main").unwrap();
        let count = HISTORY_VERSIONS_MAX as u64 + 3;
        for number in 1..=count {
            assert_eq!(
                create_version(&store, settings_with_retry_ms(number)).await,
                Version(number)
            );
        }
        let retained: Vec<u64> = store
            .history()
            .await
            .unwrap()
            .iter()
            .map(|(version, _)| version.0)
            .collect();
        assert_eq!(retained, (4..=count).collect::<Vec<_>>());
        let error = store.version(Version(3)).await.unwrap_err();
        assert_eq!(error.code(), "CFG-0004");
        let old = store.version(Version(50)).await.unwrap();
        let active = store.current().await.unwrap();
        let rollback = store.create_version(
            active.as_ref(),
            old.settings,
            Some(old.version),
            change("it was better"),
        );
        let (document, _) = rollback.await.unwrap();
        assert_eq!(document.version, Version(count + 1));
        assert_eq!(
            (document.restored_version, document.settings),
            (Some(Version(50)), settings_with_retry_ms(50))
        );
    });
}

#[test]
#[ignore = "needs etcd"]
fn invalid_input_is_rejected_before_anything_is_written() {
    let etcd = Servers::start(1);
    block_on(async {
        let store = Store::new(client(&etcd.endpoints()), "main").unwrap();
        let contradiction = Settings {
            default_timeout_ms: Some(5_000),
            timeout_max_ms: Some(4_000),
            ..Settings::default()
        };
        let error = store
            .create_version(None, contradiction, None, change("a test"))
            .await
            .unwrap_err();
        assert!(error.to_string().contains("server.default_timeout_ms"), "{error}");
        let error = store
            .create_version(None, settings_with_retry_ms(5), None, change(""))
            .await
            .unwrap_err();
        assert!(error.to_string().contains("why"), "{error}");
        assert!(store.current().await.unwrap().is_none());
    });
}

#[test]
#[ignore = "needs etcd"]
fn every_node_applies_every_change_in_order_and_reports_it_until_shutdown() {
    let (etcd, directory) = (Servers::start(3), tempfile::tempdir().unwrap());
    let endpoints = etcd.endpoints();
    let start = |name: &str| Node::start(&endpoints, name, directory.path());
    let mut nodes = vec![start("a"), start("b"), start("c")];
    let mut longest = Duration::ZERO;
    for number in 1..=20 {
        let version = set_retry_ms(&endpoints, number);
        let started = Instant::now();
        // Wait for each version, because changes in quick succession may be applied as one.
        nodes.iter().for_each(|node| node.wait_for_version(version));
        longest = longest.max(started.elapsed());
    }
    eprintln!(
        "longest time for a change to reach all nodes: {} ms",
        longest.as_millis()
    );
    for node in &nodes {
        let updates = node.updates.lock().unwrap();
        assert_eq!(updates[0].0.applied.origin, Origin::File, "before etcd responded");
        let versions: Vec<_> = updates
            .iter()
            .filter_map(|(state, _)| state.applied.version)
            .collect();
        assert_eq!(versions, (1..=20).collect::<Vec<_>>());
        for (state, settings) in updates.iter() {
            assert_eq!(
                state.applied.version, settings.overload_retry_ms,
                "the settings match their version"
            );
        }
    }
    let revision = active_document(&endpoints).unwrap().revision;
    let nodes_with_revision = || {
        let reports = block_on(async {
            Store::new(client(&endpoints), "main")
                .unwrap()
                .nodes()
                .await
                .unwrap()
        });
        let up_to_date = reports
            .into_iter()
            .filter(|it| it.state.as_ref().unwrap().has_applied(revision));
        up_to_date.map(|it| it.name).collect::<Vec<_>>()
    };
    wait_until("all nodes to report the revision", || {
        nodes_with_revision() == ["a", "b", "c"]
    });
    nodes.remove(1);
    assert_eq!(
        nodes_with_revision(),
        ["a", "c"],
        "a node that shuts down cleanly removes its state"
    );
}

#[test]
#[ignore = "needs etcd"]
fn an_invalid_hand_written_document_is_ignored_and_the_next_valid_one_applies() {
    let (etcd, directory) = (Servers::start(1), tempfile::tempdir().unwrap());
    let endpoints = etcd.endpoints();
    let node = Node::start(&endpoints, "a", directory.path());
    node.wait_for_version(set_retry_ms(&endpoints, 5));
    let valid = block_on(async {
        Store::new(client(&endpoints), "main")
            .unwrap()
            .version(Version(1))
            .await
            .unwrap()
    });
    let mut out_of_range = valid.to_json();
    out_of_range["settings"]["node"]["overload_retry_ms"] = 0.into();
    let mut unknown = valid.to_json();
    unknown["settings"]["node"]["snapshot_rows"] = 1.into();
    let invalid_documents = [
        ("{".to_owned(), "document"),
        (out_of_range.to_string(), "node.overload_retry_ms"),
        (unknown.to_string(), "node.snapshot_rows"),
    ];
    for (text, field) in invalid_documents {
        write_by_hand(&endpoints, &text);
        wait_until(field, || {
            let rejected = node.last_update().0.rejected;
            rejected.is_some_and(|it| it.code == "CFG-0002" && it.reason.contains(field))
        });
        let (state, settings) = node.last_update();
        assert_eq!(
            (state.applied.version, settings),
            (Some(1), settings_with_retry_ms(5)),
            "the applied settings stay active"
        );
        let active = active_document(&endpoints).unwrap();
        assert!(
            !state.has_applied(active.revision),
            "the invalid document is not reported as applied"
        );
        assert!(active.document.unwrap_err().to_string().contains(field));
    }
    let late_node = Node::start(&endpoints, "b", directory.path());
    wait_until("a node that starts with a bad document", || {
        late_node.last_update().0.rejected.is_some()
    });
    assert_eq!(late_node.last_update().0.applied.origin, Origin::File);
    let version = set_retry_ms(&endpoints, 6);
    assert_eq!(version, Version(2));
    node.wait_for_version(version);
    late_node.wait_for_version(version);
    assert_eq!(node.last_update().1, settings_with_retry_ms(6));
}

#[test]
#[ignore = "needs etcd"]
fn deleting_the_document_keeps_the_settings_and_its_number_is_not_reused() {
    let (etcd, directory) = (Servers::start(1), tempfile::tempdir().unwrap());
    let endpoints = etcd.endpoints();
    let node = Node::start(&endpoints, "a", directory.path());
    node.wait_for_version(set_retry_ms(&endpoints, 5));
    etcd.remove_key(CURRENT_KEY);
    wait_until("the node to report the missing document", || {
        node.last_update()
            .0
            .rejected
            .is_some_and(|it| it.code == "CFG-0007")
    });
    assert_eq!(node.last_update().1, settings_with_retry_ms(5));
    let version = set_retry_ms(&endpoints, 6);
    assert_eq!(version, Version(2));
    node.wait_for_version(version);
}

#[test]
#[ignore = "needs etcd"]
fn a_node_survives_an_etcd_outage_and_resyncs_even_after_compaction() {
    let (mut etcd, directory) = (Servers::start(1), tempfile::tempdir().unwrap());
    let endpoints = etcd.endpoints();
    let node = Node::start(&endpoints, "a", directory.path());
    node.wait_for_version(set_retry_ms(&endpoints, 5));
    for number in 6..8 {
        etcd.kill(0);
        assert_eq!(
            node.last_update().1.overload_retry_ms,
            Some(number - 1),
            "the applied settings stay active"
        );
        etcd.launch(0);
        etcd.wait_healthy(0);
        let version = set_retry_ms(&endpoints, number);
        etcd.compact(0);
        node.wait_for_version(version);
    }
    let version = set_retry_ms(&endpoints, 9);
    node.wait_for_version(version);
    let updates = node.updates.lock().unwrap();
    let versions: Vec<_> = updates
        .iter()
        .filter_map(|(state, _)| state.applied.version)
        .collect();
    assert!(
        versions.is_sorted(),
        "versions must never go backwards: {versions:?}"
    );
}

#[test]
#[ignore = "needs etcd"]
fn a_node_that_starts_without_etcd_uses_its_cache_or_its_configuration_file() {
    let (mut etcd, directory) = (Servers::start(1), tempfile::tempdir().unwrap());
    let endpoints = etcd.endpoints();
    let debug_settings = Settings {
        log_level: Some(LogLevel::Debug),
        ..settings_with_retry_ms(5)
    };
    let node = Node::start(&endpoints, "a", directory.path());
    let version = block_on(async {
        let store = Store::new(client(&endpoints), "main").unwrap();
        create_version(&store, debug_settings.clone()).await
    });
    node.wait_for_version(version);
    wait_until("the cache file", || cache_path(directory.path(), "a").exists());
    drop(node);
    etcd.kill(0);
    std::fs::write(cache_path(directory.path(), "c"), "{\"schema\":1}").unwrap();
    let start = |name: &str| Node::start(&endpoints, name, directory.path());
    let nodes = [start("a"), start("b"), start("c")];
    let origins = nodes.each_ref().map(|node| node.last_update().0.applied.origin);
    assert_eq!(origins, [Origin::Copy, Origin::File, Origin::File]);
    assert_eq!(
        (nodes[0].last_update().1, nodes[0].last_update().0.applied.version),
        (debug_settings, Some(1))
    );
    assert_eq!(nodes[1].last_update().1, Settings::default());
    etcd.launch(0);
    nodes.iter().for_each(|node| node.wait_for_version(version));
}
