//! Applies runtime settings from etcd to a node's components. Unset values fall back to the node's
//! configuration file. This module must not affect ledger rules, durability or the choice of writer.

use crate::config::{ClusterConfig, Config};
use anyhow::Result;
use api::{ApiConfig, LiveBounds, RequestBounds, SettingsStatus, SharedSettingsStatus};
use controls_state::ExternalSubject;
use live_settings::{Document, EMERGENCY_PREFIX, FollowOptions, Follower, NodeState, Origin, Settings};
use node::{BackpressureLimits, Node};
use runtime::log::LogLevelHandle;
use std::sync::Arc;

/// The file in the data directory that caches the last valid settings.
const CACHE_FILE: &str = "settings.json";

/// The values that the node's components use.
#[derive(Clone, Debug, PartialEq, Eq)]
struct EffectiveSettings {
    log_level: String,
    node_bounds: BackpressureLimits,
    request_bounds: RequestBounds,
}

impl EffectiveSettings {
    /// Runtime settings override the node's configuration file.
    fn merge(config: &Config, settings: &Settings) -> Self {
        let (server, file_bounds) = (
            &config.server,
            BackpressureLimits::from_options(&config.node_options()),
        );
        Self {
            log_level: match settings.log_level {
                Some(level) => level.to_string(),
                None => config.log.level.clone(),
            },
            node_bounds: BackpressureLimits {
                queue_requests_max: settings
                    .queue_requests_max
                    .unwrap_or(file_bounds.queue_requests_max),
                queue_events_max: settings.queue_events_max.unwrap_or(file_bounds.queue_events_max),
                overload_retry_ms: settings
                    .overload_retry_ms
                    .unwrap_or(file_bounds.overload_retry_ms),
                index_lag_rows_max: settings
                    .index_lag_rows_max
                    .unwrap_or(file_bounds.index_lag_rows_max),
                slow_block_ms: settings.slow_block_ms.unwrap_or(file_bounds.slow_block_ms),
            },
            request_bounds: RequestBounds {
                default_timeout_ms: settings.default_timeout_ms.unwrap_or(server.default_timeout_ms),
                timeout_max_ms: settings.timeout_max_ms.unwrap_or(server.timeout_max_ms),
                bounded_age_max_ms: settings.bounded_age_max_ms.unwrap_or(server.bounded_age_max_ms),
                slow_write_ms: settings.slow_write_ms.unwrap_or(server.slow_write_ms),
                slow_read_ms: settings.slow_read_ms.unwrap_or(server.slow_read_ms),
            },
        }
    }
}

/// The components that runtime settings affect.
struct Components {
    config: Config,
    log_level: LogLevelHandle,
    node: Node,
    request_bounds: Arc<LiveBounds>,
    settings_status: Arc<SharedSettingsStatus>,
}

impl Components {
    fn apply(&self, state: &NodeState, settings: &Settings) {
        let effective = EffectiveSettings::merge(&self.config, settings);
        if let Err(error) = self.log_level.set(&effective.log_level) {
            tracing::error!(%error, "cannot change the log level; keeping the previous one");
        }
        self.node.set_limits(&effective.node_bounds);
        self.request_bounds.set(&effective.request_bounds);
        let mut approval = self.settings_status.approval();
        if state.applied.origin == Origin::Etcd && state.rejected.is_none() {
            approval.unreported.push(approval_text(settings));
        }
        approval.applied = Some(approval_text(settings));
        drop(approval);
        self.settings_status.set(SettingsStatus {
            version: state.applied.version,
            origin: match state.applied.origin {
                Origin::Etcd => "etcd",
                Origin::Copy => "copy",
                Origin::File => "file",
            },
            problem: state.rejected.as_ref().map(|it| it.reason.clone()),
        });
    }
}

/// Applies the ledger's runtime settings to a node until the returned follower is dropped.
pub fn follow(
    config: &Config,
    cluster: &ClusterConfig,
    log_level: LogLevelHandle,
    node: &Node,
    api: &ApiConfig,
) -> Result<Follower> {
    let options = FollowOptions {
        etcd_endpoints: cluster.etcd.clone(),
        tls: cluster.tls.clone(),
        ledger: cluster.ledger.clone(),
        node_name: cluster.name.clone(),
        cache_file: config.node.directory.join(CACHE_FILE),
        exchange: cluster
            .regions
            .as_ref()
            .map(|regions| live_settings::ExchangeOptions {
                global_etcd: regions.global_etcd.clone(),
                may_publish: !cluster.only_reads,
                is_edge: regions.is_edge(),
            }),
    };
    let components = Components {
        config: config.clone(),
        log_level,
        node: node.clone(),
        request_bounds: api.bounds.clone(),
        settings_status: api.settings.clone(),
    };
    let (node, status) = (node.clone(), api.settings.clone());
    let is_approved = move |document: &Document| {
        let value = approval_text(&document.settings);
        let is_approved = document.change.reason.starts_with(EMERGENCY_PREFIX)
            || node
                .controls()
                .allows_external(ExternalSubject::LiveSettings, &value);
        status.approval().waiting = (!is_approved).then_some(value);
        is_approved
    };
    let on_change = move |state: &NodeState, settings: &Settings| components.apply(state, settings);
    Ok(Follower::start_with_approval(
        options,
        Box::new(is_approved),
        on_change,
    )?)
}

/// The settings as proposals and cases show them.
fn approval_text(settings: &Settings) -> String {
    serde_json::json!(settings.to_sections()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use live_settings::{SETTINGS, SettingKind};
    use serde_json::{Value, json};

    /// Returns each setting's value in a node's configuration file.
    fn file_values(config: &Config) -> Vec<(&'static str, Value)> {
        let (server, node) = (&config.server, &config.node);
        vec![
            ("log.level", json!(config.log.level)),
            ("server.default_timeout_ms", json!(server.default_timeout_ms)),
            ("server.timeout_max_ms", json!(server.timeout_max_ms)),
            ("server.bounded_age_max_ms", json!(server.bounded_age_max_ms)),
            ("node.queue_requests_max", json!(node.queue_requests_max)),
            ("node.queue_events_max", json!(node.queue_events_max)),
            ("node.overload_retry_ms", json!(node.overload_retry_ms)),
            ("node.index_lag_rows_max", json!(node.index_lag_rows_max)),
            ("server.slow_write_ms", json!(server.slow_write_ms)),
            ("server.slow_read_ms", json!(server.slow_read_ms)),
            ("node.slow_block_ms", json!(node.slow_block_ms)),
        ]
    }

    #[test]
    fn documented_defaults_match_the_configuration_file_defaults() {
        let documented: Vec<_> = SETTINGS.iter().map(|it| (it.name, it.default_value())).collect();
        assert_eq!(documented, file_values(&Config::default()));
    }

    #[test]
    fn every_setting_reaches_a_component_and_falls_back_to_the_file() {
        let mut file_config = Config::default();
        file_config.server.timeout_max_ms = 77_000;
        file_config.node.overload_retry_ms = 33;
        file_config.log.level = "warn".into();
        let without_overrides = EffectiveSettings::merge(&file_config, &Settings::default());
        assert_eq!(without_overrides.log_level, "warn");
        assert_eq!(
            without_overrides.node_bounds,
            BackpressureLimits::from_options(&file_config.node_options())
        );
        assert_eq!(without_overrides.request_bounds.timeout_max_ms, 77_000);
        let mut seen = vec![without_overrides.clone()];
        for setting in &SETTINGS {
            let value = match setting.kind {
                SettingKind::Level => json!("trace"),
                SettingKind::Integer { max, .. } => json!(max),
            };
            let mut settings = Settings::default();
            setting.set(&mut settings, Some(&value)).unwrap();
            let with_override = EffectiveSettings::merge(&file_config, &settings);
            let text = value.as_str().map_or(value.to_string(), str::to_owned);
            assert!(format!("{with_override:?}").contains(&text), "{}", setting.name);
            assert!(
                !seen.contains(&with_override),
                "{} changes a distinct field",
                setting.name
            );
            seen.push(with_override);
        }
    }
}
