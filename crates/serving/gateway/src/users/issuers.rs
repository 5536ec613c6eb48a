//! Configures identity providers, and links users to their accounts there.

use super::{privileges, promotion, revoke};
use crate::authorizer::CurrentUser;
use crate::login::{IssuerSetting, sign_on_issuer, stored_issuers};
use crate::{AuthError, Request, Users};
use access_state::{Access, Actor, Change, ISSUER_SETTING_PREFIX};
use login_methods::IdentityError;

fn stored_issuer(access: &Access, name: &str) -> Option<IssuerSetting> {
    IssuerSetting::from_json(access.setting(&format!("{ISSUER_SETTING_PREFIX}{name}"))?).ok()
}

/// The name of the issuer with this URL. If it has been removed, the URL itself.
#[must_use]
pub fn issuer_name_of<'a>(access: &'a Access, url: &'a str) -> &'a str {
    let mut issuers = stored_issuers(access);
    issuers
        .find(|(_, text)| IssuerSetting::has_url(text, url))
        .map_or(url, |(name, _)| name)
}

impl Users {
    /// Trusts an identity provider, or replaces its settings. `secret` is the client secret.
    pub async fn set_issuer(
        &self,
        request: Request<'_>,
        name: String,
        mut setting: IssuerSetting,
        secret: Option<String>,
    ) -> Result<(), AuthError> {
        setting.set_by = u64::try_from(request.caller.actor_id().0).map_err(|_| AuthError::Internal)?;
        if let (Some(sign_on), Some(secret)) = (&mut setting.sign_on, secret) {
            sign_on.secret = Some(self.login_service.encrypt_client_secret(&name, &secret));
        }
        self.manage_access(request, |access, manager| {
            privileges::check_issuer(
                access,
                &manager,
                &name,
                stored_issuer(access, &name).iter().chain([&setting]),
            )?;
            self.login_service
                .check_issuer(access, &name, &setting)
                .map_err(|error| to_field_error(&error))?;
            Ok(vec![Change::Set {
                name: format!("{ISSUER_SETTING_PREFIX}{name}"),
                value: Some(setting.to_json()),
            }])
        })
        .await
    }

    /// Stops trusting an identity provider, and revokes the sessions that began there.
    pub async fn remove_issuer(&self, request: Request<'_>, name: &str) -> Result<(), AuthError> {
        self.manage_access(request, |access, _| {
            let setting_name = format!("{ISSUER_SETTING_PREFIX}{name}");
            access
                .setting(&setting_name)
                .ok_or(AuthError::NotFound("identity provider"))?;
            let sessions = access.keys().filter(|key| sign_on_issuer(key) == Some(name));
            let remove_setting = Change::Set {
                name: setting_name,
                value: None,
            };
            Ok(sessions.map(revoke).chain([remove_setting]).collect())
        })
        .await
    }
}

/// Converts a settings error to an error for the corresponding request field.
fn to_field_error(error: &IdentityError) -> AuthError {
    match error {
        IdentityError::InvalidSetting {
            field: "claims.name",
            reason,
        } => AuthError::invalid_field("/name_claim", reason.clone()),
        IdentityError::InvalidSetting { field, reason } => {
            AuthError::invalid_field(format!("/{field}"), reason.clone())
        }
        other => AuthError::access_change_rejected(other),
    }
}

/// The changes that link a user to a subject at an issuer, or remove the link. There are none if the link is
/// already as requested.
pub(super) fn link_changes(
    access: &Access,
    manager: CurrentUser<'_>,
    user: &Actor,
    issuer: &str,
    subject: Option<&str>,
) -> Result<Vec<Change>, AuthError> {
    // A link to a removed issuer is listed, and can be removed, under the issuer's URL.
    let is_linked_url = subject.is_none() && user.links().any(|(url, _)| url == issuer);
    let url = match stored_issuer(access, issuer) {
        Some(setting) => setting.issuer.url,
        None if is_linked_url => issuer.to_owned(),
        None => {
            return Err(AuthError::invalid_field(
                "/links",
                format!("there is no issuer {issuer:?}"),
            ));
        }
    };
    if let Some(subject) = subject {
        privileges::check_link(&manager, user)?;
        match access.actor_by_link(&url, subject) {
            Some(other) if other.number == user.number => return Ok(Vec::new()),
            Some(other) => {
                return Err(AuthError::access_change_rejected(format!(
                    "that subject is linked to {}",
                    other.name
                )));
            }
            None => {}
        }
    }
    let mut changes = vec![
        Change::set_link(&user.name, &url, subject),
        Change::mark_linked_explicitly(&user.name),
    ];
    changes.extend(subject.and_then(|_| promotion::record_provisioner(manager.actor, user)));
    Ok(changes)
}
