//! The [`Gateway`]: one type for each job, all on one [`Enforcer`]. A job calls only those that it holds.

use crate::{Action, Controls, Enforcer, Logins, Observer, OutboundConfig, Reads, Users, Webhooks, Writes};
use login_methods::local::RelyingParty;
use node::Node;
use std::ops::Deref;
use std::sync::Arc;

/// Every operation of a node, by job.
pub struct Gateway {
    enforcer: Arc<Enforcer>,
    pub reads: Reads,
    pub writes: Writes,
    pub controls: Controls,
    pub users: Users,
    pub logins: Logins,
    pub webhooks: Webhooks,
}

impl Gateway {
    /// `actions` are all operations that exist. Passkeys are bound to `relying_party`. A standalone node has no
    /// `member_name`.
    #[must_use]
    pub fn new(
        node: Node,
        actions: Vec<&'static Action>,
        relying_party: Option<RelyingParty>,
        outbound: &OutboundConfig,
        member_name: Option<&str>,
        observer: Observer,
    ) -> Self {
        let enforcer = Arc::new(Enforcer::new(
            node,
            actions,
            relying_party,
            outbound,
            member_name,
            observer,
        ));
        let reads = Reads {
            enforcer: enforcer.clone(),
            search_index: Arc::default(),
            hold_bookmarks: Arc::default(),
        };
        let writes = Writes {
            enforcer: enforcer.clone(),
            reads: reads.clone(),
        };
        let users = Users {
            enforcer: enforcer.clone(),
            reads: reads.clone(),
        };
        Self {
            controls: Controls {
                enforcer: enforcer.clone(),
                reads: reads.clone(),
                writes: writes.clone(),
            },
            logins: Logins {
                enforcer: enforcer.clone(),
                users: users.clone(),
                past_sign_ons: Default::default(),
            },
            webhooks: Webhooks {
                enforcer: enforcer.clone(),
                changes: Default::default(),
            },
            enforcer,
            reads,
            writes,
            users,
        }
    }
}

macro_rules! deref_to_enforcer {
    ($($job:ty),*) => {$(
        impl Deref for $job {
            type Target = Enforcer;

            fn deref(&self) -> &Enforcer {
                &self.enforcer
            }
        }
    )*};
}

deref_to_enforcer!(Gateway, Reads, Writes, Controls, Users, Logins, Webhooks);
