//! Generates the gRPC types from the protobuf sources, without requiring `protoc`.

use prost::Message;
use std::path::PathBuf;

/// The client API, which server reflection exposes.
const CLIENT_PROTO: &str = "shanraq/v1/ledger.proto";
const MEMBERS_PROTO: &str = "shanraq/members/v1/members.proto";
/// A released implementation of the server trait lacks these, and must still compile.
const OPTIONAL_METHODS: &[&str] = &["accounting_dates"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let out_dir = PathBuf::from(std::env::var("OUT_DIR")?);
    let descriptors = protox::compile([CLIENT_PROTO], ["proto"])?;
    std::fs::write(out_dir.join("shanraq.v1.bin"), descriptors.encode_to_vec())?;
    let descriptors = protox::compile([CLIENT_PROTO, MEMBERS_PROTO], ["proto"])?;
    tonic_prost_build::configure()
        // A transfer without details must stay small.
        .boxed(".shanraq.v1.Transfer.details")
        .extern_path(
            ".shanraq.v1.CreateTransfersRequest",
            "crate::v1::CreateTransfersRequest",
        )
        .extern_path(
            ".shanraq.v1.CreateTransfersReply",
            "crate::v1::CreateTransfersReply",
        )
        .compile_fds(descriptors)?;
    let path = out_dir.join("shanraq.v1.rs");
    let mut code = std::fs::read_to_string(&path)?;
    for method in OPTIONAL_METHODS {
        add_default_body(&mut code, method).ok_or("the generated server trait lacks an optional method")?;
    }
    Ok(std::fs::write(path, code)?)
}

/// Tonic's own default bodies would change the trait's stream types.
fn add_default_body(code: &mut String, method: &str) -> Option<()> {
    let server = code.find("pub trait Ledger")?;
    let start = server + code[server..].find(&format!("async fn {method}("))?;
    let end = start + code[start..].find(';')?;
    code.replace_range(
        end..=end,
        r#" { drop(request); Err(tonic::Status::unimplemented("")) }"#,
    );
    Some(())
}
