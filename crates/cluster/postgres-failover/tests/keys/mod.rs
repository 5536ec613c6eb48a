//! Test helpers that read and write Patroni's keys and ours in a real etcd.

use etcd::proto::{KeyValue, RequestOp, TxnRequest};
use harness::etcd::Servers;
use std::time::Duration;

pub trait Keys {
    fn put(&self, key: &str, value: &str);
    fn remove(&self, key: &str);
    fn get(&self, key: &str) -> Option<KeyValue>;
}

impl Keys for Servers {
    fn put(&self, key: &str, value: &str) {
        apply_operation(self, etcd::put(key, value.into(), None));
    }

    fn remove(&self, key: &str) {
        apply_operation(self, etcd::delete(key));
    }

    fn get(&self, key: &str) -> Option<KeyValue> {
        let range = etcd::key_range(key);
        let response = with_client(self, async |etcd| etcd.range("read", &range).await.unwrap());
        response.kvs.into_iter().next()
    }
}

fn apply_operation(servers: &Servers, change: RequestOp) {
    let request = TxnRequest {
        compare: Vec::new(),
        success: vec![change],
    };
    with_client(servers, async |etcd| etcd.txn("change", request).await.unwrap());
}

fn with_client<T>(servers: &Servers, action: impl AsyncFnOnce(etcd::Client) -> T) -> T {
    let endpoints = servers.endpoints();
    runtime().block_on(async {
        let client = etcd::Client::new(&endpoints, Duration::from_secs(10)).unwrap();
        action(client).await
    })
}

pub fn runtime() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build().unwrap()
}
