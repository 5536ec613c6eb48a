//! Finds the users who signed on before links (between a user and an issuer's subject) existed, so that their
//! next sign-on can link them.
//!
//! The state forgets a session when it ends, but the journal does not. The journal is read at most once per
//! process, only when a sign-on would otherwise be rejected, and only up to the first block in which this
//! version wrote a link or a credential marker.

use super::issuers::IssuerSetting;
use super::sign_on_issuer;
use crate::{AuthError, Logins};
use access_state::{Change, ChangeResult, ISSUER_SETTING_PREFIX};
use journal::{Block, Results};
use ledger::Height;
use node::{Node, ReadError};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Mutex;

/// How an issuer's tokens were turned into names. If it has changed, an old sign-on says nothing about who
/// has the name now.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NameRule {
    url: String,
    claim: String,
    prefix: String,
}

impl NameRule {
    pub(super) fn from_setting(setting: &IssuerSetting) -> Self {
        Self {
            url: setting.issuer.url.clone(),
            claim: setting.issuer.claims.name.clone(),
            prefix: setting.issuer.claims.prefix.clone(),
        }
    }
}

#[derive(Default)]
pub(crate) struct PastSignOns(Arc<Mutex<JournalScan>>);

#[derive(Default)]
struct JournalScan {
    /// The last block that was read.
    height: Height,
    is_complete: bool,
    /// By the issuer's name, as of `height`.
    name_rules: HashMap<String, NameRule>,
    signed_on_users: HashSet<(String, NameRule)>,
}

impl Logins {
    /// Whether this user signed on under this rule without being linked. A scan that outlasts the deadline
    /// continues in the background.
    pub(super) async fn signed_on_before_links(
        &self,
        deadline: Instant,
        name: &str,
        rule: &NameRule,
    ) -> Result<bool, AuthError> {
        let (node, scan, wanted) = (
            self.node.clone(),
            self.past_sign_ons.0.clone(),
            (name.to_owned(), rule.clone()),
        );
        let scanned = async {
            let mut scan = scan.lock_owned().await;
            let task = tokio::spawn(async move { scan.find(&node, &wanted).await });
            task.await.unwrap_or(Err(ReadError::Unavailable))
        };
        self.await_read(deadline, scanned).await
    }
}

impl JournalScan {
    async fn find(&mut self, node: &Node, wanted: &(String, NameRule)) -> Result<bool, ReadError> {
        let (head, mut blocks) = (node.status().height, node.feed(Height(self.height.0 + 1)));
        while !self.signed_on_users.contains(wanted) && !self.is_complete && self.height < head {
            let block = blocks.next().await.ok_or(ReadError::Unavailable)??;
            self.scan_block(&block);
        }
        Ok(self.signed_on_users.contains(wanted))
    }

    fn scan_block(&mut self, block: &Block) {
        self.height = block.height;
        let applied = block
            .entries
            .iter()
            .filter_map(|entry| match (&entry.command, &entry.results) {
                (state::Command::Access(command), Results::Access(ChangeResult::Done)) => {
                    Some(&command.changes)
                }
                _ => None,
            });
        for change in applied.flatten() {
            self.is_complete |= change.implies_link_support();
            match change {
                _ if self.is_complete => return,
                Change::Set {
                    name,
                    value: Some(text),
                } => {
                    let issuer = name
                        .strip_prefix(ISSUER_SETTING_PREFIX)
                        .zip(IssuerSetting::from_json(text).ok());
                    self.name_rules.extend(
                        issuer.map(|(name, setting)| (name.to_owned(), NameRule::from_setting(&setting))),
                    );
                }
                Change::AddKey { name, key } => {
                    let rule = sign_on_issuer(key).and_then(|issuer| self.name_rules.get(issuer));
                    self.signed_on_users
                        .extend(rule.map(|rule| (name.clone(), rule.clone())));
                }
                _ => {}
            }
        }
    }
}
