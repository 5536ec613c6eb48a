//! Generates the gRPC types from the protobuf sources, without requiring `protoc`.

use prost::Message;
use std::path::PathBuf;

/// The client API, which server reflection exposes.
const CLIENT_PROTO: &str = "shanraq/v1/ledger.proto";
const MEMBERS_PROTO: &str = "shanraq/members/v1/members.proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let out_dir = PathBuf::from(std::env::var("OUT_DIR")?);
    let descriptors = protox::compile([CLIENT_PROTO], ["proto"])?;
    std::fs::write(out_dir.join("shanraq.v1.bin"), descriptors.encode_to_vec())?;
    let descriptors = protox::compile([CLIENT_PROTO, MEMBERS_PROTO], ["proto"])?;
    tonic_prost_build::configure()
        .extern_path(
            ".shanraq.v1.CreateTransfersRequest",
            "crate::v1::CreateTransfersRequest",
        )
        .extern_path(
            ".shanraq.v1.CreateTransfersReply",
            "crate::v1::CreateTransfersReply",
        )
        .compile_fds(descriptors)?;
    Ok(())
}
