//! Temporary, tuned PostgreSQL servers for benchmarks.

use anyhow::Result;
use std::path::Path;
use tooling::postgres::{Options, Servers, binary_path};
use tooling::process::{apt_install, find_program};

/// The settings that make a commit durable.
pub const DURABILITY_SETTINGS: &[&str] = &["fsync", "synchronous_commit", "full_page_writes"];

/// All non-default settings, plus the durability settings. Entries in `overrides` take precedence.
pub fn tuned_settings(memory_mib: u64, overrides: &[(String, String)]) -> Vec<(String, String)> {
    let shared_buffers = format!("{}MB", (memory_mib / 4).clamp(128, 8_192));
    let effective_cache_size = format!("{}MB", (memory_mib / 2).max(256));
    let defaults = [
        // Commits are durable before they are acknowledged, as in Shanraq.
        ("fsync", "on"),
        ("synchronous_commit", "on"),
        ("full_page_writes", "on"),
        ("wal_sync_method", "fdatasync"),
        ("wal_level", "replica"),
        // Infrequent, spread-out checkpoints minimize full-page writes during the run.
        ("max_wal_size", "16GB"),
        ("min_wal_size", "4GB"),
        ("checkpoint_timeout", "30min"),
        ("checkpoint_completion_target", "0.9"),
        ("wal_buffers", "64MB"),
        ("wal_compression", "lz4"),
        ("max_connections", "1100"),
        ("huge_pages", "try"),
        ("jit", "off"),
        ("random_page_cost", "1.1"),
        ("effective_io_concurrency", "200"),
        ("autovacuum", "on"),
        ("plan_cache_mode", "force_generic_plan"),
        ("wal_keep_size", "0"),
        ("log_min_messages", "warning"),
        ("shared_buffers", &shared_buffers),
        ("effective_cache_size", &effective_cache_size),
    ];
    let remaining_defaults = defaults
        .into_iter()
        .filter(|(name, _)| overrides.iter().all(|(other, _)| other != name));
    let remaining_defaults = remaining_defaults.map(|(name, value)| (name.to_owned(), value.to_owned()));
    remaining_defaults.chain(overrides.iter().cloned()).collect()
}

/// Starts a primary and its standbys under `folder`. Installs PostgreSQL if it is missing.
pub fn start(folder: &Path, settings: &[(String, String)], standbys: usize) -> Result<Servers> {
    if find_program("pg_config").is_none() || !binary_path("pgbench").is_file() {
        apt_install(&["postgresql", "postgresql-contrib", "libpq-dev"])?;
    }
    std::fs::create_dir_all(folder)?;
    crate::bench::make_traversable(folder)?;
    Ok(Servers::start(&Options {
        standbys,
        wal_segment_mib: 16,
        settings: settings
            .iter()
            .map(|(name, value)| format!("{name} = '{value}'"))
            .collect(),
        is_lean: true,
        directory: Some(folder.to_owned()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_replace_defaults_and_durability_is_always_set() {
        let overrides = [
            ("wal_buffers".to_owned(), "1MB".to_owned()),
            ("commit_delay".to_owned(), "50".to_owned()),
        ];
        let settings = tuned_settings(8_000, &overrides);
        let values_of = |wanted: &str| {
            settings
                .iter()
                .filter(|(name, _)| name == wanted)
                .map(|(_, value)| value.as_str())
                .collect::<Vec<_>>()
        };
        assert_eq!(values_of("wal_buffers"), ["1MB"]);
        assert_eq!(values_of("commit_delay"), ["50"]);
        assert_eq!(values_of("shared_buffers"), ["2000MB"]);
        assert!(DURABILITY_SETTINGS.iter().all(|name| values_of(name) == ["on"]));
    }
}
