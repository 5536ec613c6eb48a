//! The bank's time zone: the setting, or else the zone of the stored payment mapping, or else UTC.

use crate::{AuthError, Enforcer, Request};
use arc_swap::ArcSwapOption;
use controls_state::compliance::ComplianceAction;
use jiff::tz::TimeZone;
use ledger::TimestampNs;
use serde::Deserialize;
use std::sync::Arc;

/// The zone that defines the bank's day.
#[derive(Clone, Debug)]
pub struct BankZone {
    /// `None` if neither the setting nor the mapping names a zone.
    pub name: Option<String>,
    /// Whether the name is that of the setting.
    pub is_set: bool,
    pub zone: TimeZone,
}

/// Every console page needs the zone, and a mapping can be large.
pub(crate) type MappingZoneCache = ArcSwapOption<MappingZone>;

pub(crate) struct MappingZone {
    changed_at: TimestampNs,
    name: Option<String>,
}

/// The zone of a mapping that was validated when it was stored.
fn zone_in_mapping(text: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Mapping {
        bank: Bank,
    }
    #[derive(Deserialize)]
    struct Bank {
        time_zone: String,
    }
    Some(toml::from_str::<Mapping>(text).ok()?.bank.time_zone)
}

impl Enforcer {
    /// The only source of the bank's time zone.
    ///
    /// # Errors
    /// Fails if the mapping cannot be decrypted, or if this machine does not know the zone.
    pub fn time_zone(&self) -> Result<BankZone, AuthError> {
        let controls = self.node.controls();
        let setting = controls.compliance().time_zone();
        let name = match setting {
            Some(name) => Some(name.to_owned()),
            None => self.mapping_zone_name()?,
        };
        let zone = name.as_deref().map_or(Ok(TimeZone::UTC), TimeZone::get);
        let zone = zone.map_err(|error| {
            tracing::warn!(%error, "the bank's time zone is unknown here; update the time zone database");
            AuthError::Internal
        })?;
        Ok(BankZone {
            name,
            is_set: setting.is_some(),
            zone,
        })
    }

    fn mapping_zone_name(&self) -> Result<Option<String>, AuthError> {
        if let Some(cached) = self.mapping_zone.load_full()
            && Some(cached.changed_at) == self.mapping_changed_at()
        {
            return Ok(cached.name.clone());
        }
        let Some(stored) = self.mapping_for_import()? else {
            return Ok(self
                .node
                .controls()
                .compliance()
                .mapping_time_zone()
                .map(str::to_owned));
        };
        let name = zone_in_mapping(&stored.text);
        self.mapping_zone.store(Some(Arc::new(MappingZone {
            changed_at: stored.changed_at,
            name: name.clone(),
        })));
        Ok(name)
    }

    /// Copies the mapping's zone to the controls, because only shard 0 holds the mapping.
    pub(crate) async fn replicate_mapping_zone(&self, request: Request<'_>) -> Result<(), AuthError> {
        let name = self.mapping_zone_name()?;
        let is_known = self.node.controls().compliance().mapping_time_zone() == name.as_deref();
        if is_known {
            return Ok(());
        }
        let action = controls_state::Action::Compliance(ComplianceAction::MappingTimeZone(name));
        // The mapping is already stored, so no error may say that nothing was done.
        self.act(request, action)
            .await
            .map(drop)
            .map_err(|_| AuthError::OutcomeUnknown)
    }

    /// Lets the entries and closes so far keep their days, before the zone becomes `next`.
    pub(crate) async fn keep_zone(&self, request: Request<'_>, next: &str) -> Result<(), AuthError> {
        let name = self.time_zone()?.name.unwrap_or_else(|| "UTC".to_owned());
        let is_kept = self.node.controls().compliance().first_zone().is_some();
        if is_kept || name == next {
            return Ok(());
        }
        let action = controls_state::Action::Compliance(ComplianceAction::KeepTimeZone(name));
        self.act(request, action).await.map(drop)
    }

    pub(crate) async fn keep_zone_before_mapping(
        &self,
        request: Request<'_>,
        text: &str,
    ) -> Result<(), AuthError> {
        match self.time_zone()?.is_set {
            true => Ok(()),
            false => {
                self.keep_zone(request, zone_in_mapping(text).as_deref().unwrap_or("UTC"))
                    .await
            }
        }
    }
}
