//! The data protection operations. A person's transfers involve other accounts, so they need a caller who may read all
//! books.

use crate::{AuthError, Controls, Request};
use controls_state::privacy::{PrivacyAction, PrivacySetting};
use controls_state::{Action, Setting};
use evidence::record::SubjectKind;
use privacy::{Person, Selection, Service};

impl Controls {
    /// The data protection service.
    pub fn privacy_service(&self, request: Request<'_>) -> Result<&Service, AuthError> {
        self.require_all_books(request)?;
        Ok(&self.privacy)
    }

    /// Finds a person's accounts, and notes them in the audit record.
    pub async fn person(&self, request: Request<'_>, selection: &Selection) -> Result<Person, AuthError> {
        let service = self.privacy_service(request)?;
        let person = self
            .await_read(request.deadline, service.person(selection))
            .await?;
        request.note(
            SubjectKind::Account,
            person.accounts.iter().map(|it| it.account.id.0),
        );
        Ok(person)
    }

    /// Journals a data protection action in the caller's name.
    pub async fn record_privacy(&self, request: Request<'_>, action: PrivacyAction) -> Result<(), AuthError> {
        self.require_all_books(request)?;
        if let PrivacyAction::PlaceHold { hold, .. } = &action {
            self.note_owner(request, hold.owner).await;
        }
        self.act(request, Action::Privacy(action)).await.map(drop)
    }

    /// Changes a data protection setting. While approval is on, the change becomes a proposal.
    pub async fn set_privacy(&self, request: Request<'_>, setting: PrivacySetting) -> Result<(), AuthError> {
        self.require_all_books(request)?;
        if let PrivacySetting::ReleaseHold(name) = &setting {
            let controls = self.node.controls();
            let hold = controls.privacy().holds().find(|(it, _)| *it == name);
            let owner = hold.and_then(|(_, (_, hold))| hold.owner);
            self.note_owner(request, owner).await;
        }
        self.set_control(request, Setting::Privacy(setting)).await
    }

    /// Turns privacy on. Nothing changes if it is on, unless `replaces_lost_keys` is set.
    pub async fn enable_privacy(
        &self,
        request: Request<'_>,
        replaces_lost_keys: bool,
    ) -> Result<(), AuthError> {
        let service = self.privacy_service(request)?;
        let _enabling = self.enabling_privacy.lock().await;
        match self
            .await_read(request.deadline, service.prepare_keys(replaces_lost_keys))
            .await?
        {
            Some(setting) => self.set_privacy(request, setting).await,
            None => Ok(()),
        }
    }
}
