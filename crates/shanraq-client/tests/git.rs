//! Applications depend on the client through Git.

use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "needs git"]
fn the_client_resolves_as_a_git_dependency() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .unwrap();
    let program = tempfile::tempdir().unwrap();
    let dependencies = format!("shanraq-client = {{ git = \"file://{}\" }}", root.display());
    let manifest = format!(
        "[package]\nname = \"outsider\"\nedition = \"2024\"\n[lib]\npath = \"lib.rs\"\n[dependencies]\n{dependencies}"
    );
    std::fs::write(program.path().join("Cargo.toml"), manifest).unwrap();
    std::fs::write(program.path().join("lib.rs"), "").unwrap();
    std::fs::copy(root.join("Cargo.lock"), program.path().join("Cargo.lock")).unwrap();

    let mut resolve = Command::new(env!("CARGO"));
    resolve.args(["tree", "--depth", "2"]);
    // The git command can also clone a shallow checkout.
    let output = resolve
        .env("CARGO_NET_GIT_FETCH_WITH_CLI", "true")
        .current_dir(&program)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let tree = String::from_utf8(output.stdout).unwrap();
    for name in ["client", "connect", "ledger", "wire"] {
        assert!(tree.contains(&format!("shanraq-{name} ")), "{tree}");
    }
}
