//! The test environment that the suites share: the real binary, the servers around it, clients and waits.
//!
//! [`environment::Environment`] starts a node, shards or a cluster with chosen controls on. A test that needs an
//! unusual start uses its parts, [`node::Node`] and [`cluster::Cluster`], directly.
//!
//! Nothing here installs software. `cargo xtask setup` installs every program that these modules start.

pub mod authenticator;
pub mod bank;
pub mod binary;
pub mod certificates;
pub mod chromium;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod deadlines;
pub mod endpoint;
pub mod environment;
pub mod etcd;
pub mod external_server;
pub mod files;
pub mod load;
pub mod node;
pub mod provider;
pub mod s3;
pub mod softhsm;
pub mod timings;
pub mod totp;
pub mod user_agent;
pub mod vault;
pub mod wait;

pub use tooling::{ports, postgres};

/// The path of a file that `cargo xtask setup` installs. A missing tool fails the test that needs it.
#[track_caller]
pub fn installed_tool(path: &str) -> std::path::PathBuf {
    let file = tooling::installed::tools_folder().join(path);
    assert!(
        file.exists(),
        "{} is missing; run this test through `cargo xtask`, which installs it",
        file.display()
    );
    file
}
