//! What every long-running Shanraq process needs: logging, TLS certificates, signals and background tasks.
//!
//! # File map
//!
//! - Logging: `log.rs`. Reloading certificates: `tls_config.rs`. Signals: `signals.rs`.
//! - The runner of background tasks: `tasks/`. When a task counts as failing: `tasks/status.rs`.

pub mod causes;
pub mod listening;
pub mod log;
pub mod log_config;
mod log_ecs;
mod log_output;
pub mod request_context;
pub mod signals;
pub mod tasks;
pub mod tls_config;
