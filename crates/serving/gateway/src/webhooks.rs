//! Stores webhooks and their delivery progress as encrypted documents, and decides who may manage them.
//!
//! A webhook reads events as its owner, under the owner's current roles and policies.

use crate::action::LIST_EVENTS;
use crate::caller::Proof;
use crate::documents::decrypt;
use crate::{AuthError, Caller, Enforcer, Identity, Permission, Request};
use boxed_async::boxed;
use controls_state::contract::ChangeKind;
use ledger::{ActorId, TimestampNs};
use node::ReadError;
use records::{Collection, Webhook, WebhookProgress};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The operations on webhooks.
pub struct Webhooks {
    pub(crate) enforcer: Arc<Enforcer>,
    /// Serializes changes, each of which reads a document and replaces it.
    pub(crate) changes: tokio::sync::Mutex<()>,
}

const WEBHOOKS_MAX: usize = 100;

/// What an approver sees. The path and the query may hold a token, so only their hash is shown.
fn describe(webhook: &Webhook) -> controls_state::Difference {
    let origin = webhook.origin();
    let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, webhook.url.as_bytes());
    let types = if webhook.types.is_empty() {
        "all events".to_owned()
    } else {
        webhook.types.join(", ")
    };
    controls_state::Difference {
        item: "new webhook".to_owned(),
        before: String::new(),
        after: format!(
            "{origin}\nreceives {types}\nSHA-256 of the URL: {}",
            storage::hex(hash.as_ref())
        ),
    }
}

impl Webhooks {
    fn read_document<T: DeserializeOwned>(
        &self,
        collection: Collection,
        key: u128,
    ) -> Result<Option<T>, AuthError> {
        let records = self.node.records();
        let Some(document) = records.document(collection, key) else {
            return Ok(None);
        };
        let json = decrypt(&self.node, &document.value)?;
        Ok(serde_json::from_slice(&json).or(Err(ReadError::HistoryUnreadable))?)
    }

    async fn write_document(
        &self,
        request: Request<'_>,
        collection: Collection,
        key: u128,
        value: Option<&impl Serialize>,
    ) -> Result<(), AuthError> {
        let json = serde_json::to_vec(&value).expect("strings and numbers serialize to JSON");
        self.put_documents(request, vec![self.document(collection, key, &json)])
            .await
    }

    /// The ids of all webhooks, including removed ones, in ascending order.
    fn webhook_ids(&self) -> Vec<u128> {
        let records = self.node.records();
        let documents = records.documents_after(Collection::Webhooks, TimestampNs(0));
        let mut ids: Vec<u128> = documents.map(|(id, _)| id).collect();
        ids.sort_unstable();
        ids
    }

    /// A webhook for the node's own use in deliveries.
    pub fn webhook_for_delivery(&self, id: u128) -> Result<Option<Webhook>, AuthError> {
        self.read_document(Collection::Webhooks, id)
    }

    /// All webhooks, for the node's own use in deliveries.
    pub fn webhooks_for_delivery(&self) -> Result<Vec<(u128, Webhook)>, AuthError> {
        let read = |id| Some(self.webhook_for_delivery(id).transpose()?.map(|it| (id, it)));
        self.webhook_ids().into_iter().filter_map(read).collect()
    }

    /// The caller as whom a webhook reads. It has no network address and no second factor.
    #[must_use]
    pub fn webhook_caller(&self, webhook: &Webhook) -> Caller {
        let identity = match self.node.access().actor(ActorId(webhook.owner)) {
            Some(actor) => Identity::User {
                actor: actor.clone(),
                proof: Proof::Webhook,
            },
            None => Identity::Anonymous,
        };
        Caller::new(identity, Ipv4Addr::UNSPECIFIED.into())
    }

    /// The last stored progress of a webhook.
    pub fn webhook_progress(&self, id: u128, webhook: &Webhook) -> Result<WebhookProgress, AuthError> {
        let stored: Option<WebhookProgress> = self.read_document(Collection::WebhookProgress, id)?;
        let current = stored.filter(|it| it.generation == webhook.start.generation);
        Ok(current.unwrap_or_else(|| webhook.start.clone()))
    }

    /// Stores the position from which the next writer resumes.
    #[boxed]
    pub async fn store_webhook_progress(
        &self,
        request: Request<'_>,
        id: u128,
        progress: &WebhookProgress,
    ) -> Result<(), AuthError> {
        self.write_document(request, Collection::WebhookProgress, id, Some(progress))
            .await
    }

    /// The caller's own webhooks, or everybody's for an operator. An auditor reads those of others without their secrets.
    pub fn webhooks(&self, request: Request<'_>) -> Result<Vec<(u128, Webhook)>, AuthError> {
        let caller = request.caller;
        self.admit(caller, request.action)?;
        let mut actions = self.authorizer.actions.iter();
        let is_operator =
            actions.any(|it| it.permission == Permission::Operate && self.admit(caller, it).is_ok());
        // An auditor who also has webhooks must not be able to remove those of others.
        let is_auditing = matches!(request.action.name, "listWebhooks" | "getWebhook")
            && caller.actor().is_some_and(|user| user.roles.contains("auditor"));
        let visible =
            |(id, webhook): (u128, Webhook)| match is_operator || webhook.owner == caller.actor_id().0 {
                true => Some((id, webhook)),
                false => is_auditing.then(|| (id, webhook.without_secrets())),
            };
        Ok(self
            .webhooks_for_delivery()?
            .into_iter()
            .filter_map(visible)
            .collect())
    }

    /// One of [`Self::webhooks`].
    pub fn webhook(&self, request: Request<'_>, id: u128) -> Result<Webhook, AuthError> {
        let found = self.webhooks(request)?.into_iter().find(|(it, _)| *it == id);
        Ok(found.ok_or(AuthError::NotFound("webhook"))?.1)
    }

    /// Fails unless the caller owns the webhook. A key that may not read events must not obtain them this way either.
    pub fn require_webhook_owner(&self, request: Request<'_>, webhook: &Webhook) -> Result<(), AuthError> {
        if webhook.owner != request.caller.actor_id().0 {
            return Err(AuthError::Forbidden("only the webhook's owner may do this"));
        }
        self.admit(request.caller, &LIST_EVENTS)
    }

    fn check_new_url(&self, webhook: &Webhook) -> Result<(), AuthError> {
        self.check_for_card_number("the URL", &webhook.url)?;
        let all = self.webhooks_for_delivery()?;
        let twin = (all.iter()).find(|(_, it)| (it.owner, &it.url) == (webhook.owner, &webhook.url));
        if let Some((id, _)) = twin {
            let detail = format!("your webhook {id} already has this URL; rotate its secret if you lack it");
            return Err(AuthError::invalid_field("/url", detail));
        }
        Ok(())
    }

    /// Stores a new webhook of the caller, and returns its id.
    pub async fn create_webhook(&self, request: Request<'_>, webhook: &Webhook) -> Result<u128, AuthError> {
        let _only_change = self.changes.lock().await;
        self.admit(request.caller, request.action)?;
        self.require_webhook_owner(request, webhook)?;
        self.check_new_url(webhook)?;
        if self.webhooks_for_delivery()?.len() >= WEBHOOKS_MAX {
            let detail =
                format!("the ledger has reached its limit of {WEBHOOKS_MAX} webhooks; remove one first");
            return Err(AuthError::invalid_field("/url", detail));
        }
        let id = self.webhook_ids().last().map_or(1, |last| last + 1);
        let write = self.write_document(request, Collection::Webhooks, id, Some(webhook));
        self.with_second_person(request, ChangeKind::Webhook, Some(describe(webhook)), write)
            .await?;
        Ok(id)
    }

    /// Changes one of the caller's own webhooks, and returns the result. A new URL or further event types need the same
    /// permission and approval as a new webhook.
    pub async fn change_webhook(
        &self,
        request: Request<'_>,
        id: u128,
        change: impl FnOnce(&mut Webhook),
    ) -> Result<Webhook, AuthError> {
        let _only_change = self.changes.lock().await;
        let mut webhook = self.webhook(request, id)?;
        self.require_webhook_owner(request, &webhook)?;
        let before = webhook.clone();
        change(&mut webhook);
        if webhook.url != before.url {
            self.check_new_url(&webhook)?;
        }
        let difference = webhook.exceeds(&before).then(|| controls_state::Difference {
            item: format!("webhook {id}"),
            before: describe(&before).after,
            after: describe(&webhook).after,
        });
        if difference.is_some() {
            let create = self
                .authorizer
                .actions
                .iter()
                .copied()
                .find(|it| it.name == "createWebhook");
            self.admit(request.caller, create.ok_or(AuthError::Internal)?)?;
        }
        let write = self.write_document(request, Collection::Webhooks, id, Some(&webhook));
        self.with_second_person(request, ChangeKind::Webhook, difference, write)
            .await?;
        Ok(webhook)
    }

    /// Removes one of [`Self::webhooks`], and returns it.
    pub async fn remove_webhook(&self, request: Request<'_>, id: u128) -> Result<Webhook, AuthError> {
        let _only_change = self.changes.lock().await;
        let webhook = self.webhook(request, id)?;
        self.write_document(request, Collection::Webhooks, id, None::<&Webhook>)
            .await?;
        Ok(webhook)
    }
}
