//! What the development commands share: running programs and servers, building binaries and installing pinned tools.
//!
//! `xtask` compiles this crate before anything else, so it must not depend on the product's crates.

pub mod binary;
pub mod chroot;
pub mod cluster;
pub mod conda;
pub mod earlier_release;
pub mod go;
pub mod installed;
pub mod kernel;
pub mod machine;
pub mod node;
pub mod ports;
pub mod postgres;
pub mod process;
pub mod python;
pub mod toolchains;
