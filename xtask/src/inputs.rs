//! Which files a step or a suite depends on, and which files differ from a commit.

use anyhow::Result;
use proc_macro2::{Group, TokenStream, TokenTree};
use std::path::Path;
use tooling::process::git;

/// A set of files. Paths are relative to the checkout's root.
#[derive(Clone, Copy, Debug)]
pub enum Input {
    /// What is compiled into the binary.
    Product,
    /// What decides how every crate is compiled.
    BuildSettings,
    /// The paths that start with one of these.
    Under(&'static [&'static str]),
    /// The paths that end with one of these.
    Ending(&'static [&'static str]),
    Everything,
}

/// The programs `checks` and `campaign`, and the files that they embed.
pub const CHAOS: Input = Input::Under(&[
    "testing/chaos/",
    "crates/banking/payments/tests/golden/",
    "crates/banking/reconciliation/tests/archives/",
    "deploy/prometheus/",
    "docs/runbooks/regions.md",
    "testing/harness/",
    "testing/ledger-model/",
]);
/// The Rust tests that run the binary.
pub const BINARY_TESTS: Input = Input::Under(&[
    "crates/shanraq/tests/",
    "testing/harness/",
    "testing/ledger-model/",
    ".config/",
]);
/// The code that starts every step and suite, and the kernel settings that it applies.
pub const RUNNER: Input = Input::Under(&[
    "xtask/",
    "testing/tooling/",
    "crates/deployment/topology/tests/golden/three/h1/sysctl/",
    "crates/deployment/topology/tests/golden/three/h1/tmpfiles/",
]);

impl Input {
    pub fn contains(self, file: &str) -> bool {
        match self {
            Self::Product => {
                Self::BuildSettings.contains(file)
                    || file.starts_with("deploy/helm/shanraq/dashboards/")
                    || file.starts_with("crates/") && affects_dependents(file)
            }
            Self::BuildSettings => Self::Under(&[
                "Cargo.",
                ".cargo/",
                "rust-toolchain",
                "clippy.toml",
                ".clippy.toml",
            ])
            .contains(file),
            Self::Under(prefixes) => prefixes.iter().any(|prefix| file.starts_with(prefix)),
            Self::Ending(suffixes) => suffixes.iter().any(|suffix| file.ends_with(suffix)),
            Self::Everything => true,
        }
    }
}

/// Whether a file of a crate can change what the crate's dependents do.
pub fn affects_dependents(file: &str) -> bool {
    file.contains("/src/")
        || !["/tests/", "/examples/", "/README.md"]
            .iter()
            .any(|part| file.contains(part))
}

/// The files of the checkout in `root` that were added, changed or removed since a commit, whether committed or not.
pub fn changed_files(root: &Path, commit: &str) -> Result<Vec<String>> {
    let tracked = git(
        root,
        &[
            "diff",
            "-z",
            "--name-only",
            "--no-renames",
            "--end-of-options",
            commit,
            "--",
        ],
    )?;
    let untracked = git(root, &["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok((tracked + &untracked)
        .split_terminator('\0')
        .map(str::to_owned)
        .collect())
}

/// Whether a file is Rust source that differs from a commit only in comments and white space.
pub fn has_same_code(root: &Path, commit: &str, file: &str) -> bool {
    let compare = || {
        let earlier = git(root, &["show", "--end-of-options", &format!("{commit}:{file}")]).ok()?;
        let current = std::fs::read_to_string(root.join(file)).ok()?;
        Some(code_of(&earlier)? == code_of(&current)?)
    };
    file.ends_with(".rs") && compare() == Some(true)
}

fn code_of(source: &str) -> Option<String> {
    Some(without_doc_comments(source.parse().ok()?).to_string())
}

/// The lexer drops ordinary comments, and turns doc comments into `#[doc = "…"]` or `#![doc = "…"]`.
fn without_doc_comments(tokens: TokenStream) -> TokenStream {
    let mut kept: Vec<TokenTree> = Vec::new();
    for token in tokens {
        let TokenTree::Group(group) = token else {
            kept.push(token);
            continue;
        };
        let starts_with_doc =
            matches!(group.stream().into_iter().next(), Some(TokenTree::Ident(name)) if name == "doc");
        let attribute_prefix = match kept.as_slice() {
            [.., TokenTree::Punct(hash)] if hash.as_char() == '#' => 1,
            [.., TokenTree::Punct(hash), TokenTree::Punct(_)] if hash.as_char() == '#' => 2,
            _ => 0,
        };
        if starts_with_doc && attribute_prefix > 0 {
            kept.truncate(kept.len() - attribute_prefix);
        } else {
            kept.push(Group::new(group.delimiter(), without_doc_comments(group.stream())).into());
        }
    }
    kept.into_iter().collect()
}

/// Fails if an input names a path that does not exist, as after a rename.
#[cfg(test)]
pub fn assert_paths_exist(inputs: &[Input]) {
    for input in inputs {
        let Input::Under(paths) = input else { continue };
        for path in *paths {
            assert!(tooling::process::workspace_root().join(path).exists(), "{path}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_product_has_embedded_files_but_no_tests_or_pages() {
        for (file, is_product) in [
            ("Cargo.lock", true),
            ("rust-toolchain.toml", true),
            ("crates/engine/node/src/node.rs", true),
            (
                "crates/compliance/classification/src/export/readme_template.md",
                true,
            ),
            ("deploy/helm/shanraq/dashboards/ledger.json", true),
            ("crates/engine/node/tests/node.rs", false),
            ("crates/shanraq-client/README.md", false),
            ("docs/README.md", false),
        ] {
            assert_eq!(Input::Product.contains(file), is_product, "{file}");
        }
    }

    #[test]
    #[ignore = "needs git"]
    fn every_file_that_a_test_program_embeds_is_among_its_inputs() {
        let root = tooling::process::workspace_root();
        for (source, input) in [("testing/chaos/src", CHAOS), ("testing/tooling/src", RUNNER)] {
            for literal in git(&root, &["grep", "-hoE", r#""(\.\./){3,}[^"]+"#, source])
                .unwrap()
                .lines()
            {
                let file = literal.trim_start_matches(['"', '.', '/']);
                assert!(input.contains(file), "{source} embeds {file}");
            }
        }
    }

    #[test]
    fn comments_are_not_code_but_text_that_resembles_them_is() {
        for (earlier, current, is_same) in [
            (
                "fn a() { b() }",
                "//! A.\n/// B.\nfn a() {\n    // C.\n    b() /* D. */\n}",
                true,
            ),
            ("struct A { b: u8 }", "struct A {\n    /// B.\n    b: u8 }", true),
            (
                "const A: &str = \"\n// a\";",
                "const A: &str = \"\n// b\";",
                false,
            ),
            ("fn a() { vec![doc, 1] }", "fn a() { vec![doc, 2] }", false),
            ("fn a() {}", "#[ignore] fn a() {}", false),
        ] {
            assert_eq!(
                code_of(earlier).unwrap() == code_of(current).unwrap(),
                is_same,
                "{current}"
            );
        }
    }
}
