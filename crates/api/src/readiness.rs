//! Whether requests are taken here, and whether all is well below. Owns: the answers that `/readyz`, `/healthz/deep` and gRPC's health
//! service give.

use crate::edge::Edge;
use node::WriterLocation;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// What a node may be asked to be ready for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Any request is answered here or passed on.
    Any,
    Writer,
    /// It answers reads of its own state, which needs no writer.
    Reader,
}

/// Whether the node is ready for it at this moment.
pub(crate) fn is_ready(edge: &Edge, role: Role) -> bool {
    let writer = edge.cluster.as_ref().map(|cluster| cluster.members.writer());
    let is_ready = match (role, writer) {
        (Role::Reader, _) | (Role::Any, Some(WriterLocation::At(_))) => !edge.gateway.is_stopping(),
        (Role::Any | Role::Writer, None | Some(WriterLocation::Here)) => edge.gateway.status().writable,
        (Role::Any | Role::Writer, _) => false,
    };
    is_ready && !*edge.stopping.borrow()
}

/// What was found is good for so long: who asks more often costs the disk nothing.
const GOOD_FOR: Duration = Duration::from_secs(1);
/// A follower is behind when its state may be older.
const AGE_MAX: Duration = Duration::from_secs(10);

/// What was wrong when it was last looked at.
#[derive(Debug, Default)]
pub(crate) struct Examination(Mutex<Option<(Instant, Vec<String>)>>);

/// What is wrong with the node: a part and the reason each.
pub(crate) async fn ailments(edge: &Edge) -> Vec<String> {
    let mut last = edge.examination.0.lock().await;
    if let Some((_, found)) = last.as_ref().filter(|(at, _)| at.elapsed() < GOOD_FOR) {
        return found.clone();
    }
    let gateway = edge.gateway.clone();
    let examined = tokio::task::spawn_blocking(move || gateway.failed_health_checks()).await;
    let mut found: Vec<String> = match examined {
        Ok(ailments) => ailments.iter().map(ToString::to_string).collect(),
        Err(_) => vec!["node: it could not be examined".to_owned()],
    };
    let members = edge.cluster.as_ref().map(|cluster| &cluster.members);
    if let Some(members) = members.filter(|members| members.writer() != WriterLocation::Here) {
        match members.age() {
            Some(age) if age <= AGE_MAX => {}
            Some(age) => found.push(format!("lag: it is {} s behind the writer", age.as_secs())),
            None => found.push("lag: nobody knows how far it is behind the writer".to_owned()),
        }
    }
    *last = Some((Instant::now(), found.clone()));
    found
}
