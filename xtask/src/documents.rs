//! Automated checks of the documentation.
//!
//! Every relative link must resolve, and every path named in README.md and ARCHITECTURE.md must exist.
//! `docs/development/requirements.md` must list every requirement, `docs/reference/errors.md` every error code, and
//! `docs/reference/metrics.md` every metric.

mod lists;
mod threats;

use crate::{markdown, requirements};
use anyhow::{Context, Result, ensure};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tooling::process::{capture, workspace_root};

/// In these documents, paths in backticks must exist too, not only link targets.
const PATH_CHECKED_DOCUMENTS: &[&str] = &["README.md", "ARCHITECTURE.md"];
/// A code span with one of these endings is a path even without a slash.
const PATH_EXTENSIONS: &[&str] = &[".md", ".toml", ".rs", ".sql", ".proto", ".lock"];
/// A code span with one of these prefixes is not a path, despite its slash.
const NON_PATH_PREFIXES: &[&str] = &["application/", "text/", "http://", "https://"];

/// The anchors of the pages that were parsed so far, by canonical path. Many links lead to the same long pages.
#[derive(Default)]
struct Anchors(HashMap<PathBuf, Vec<String>>);

impl Anchors {
    fn contains(&mut self, page: PathBuf, anchor: &str) -> bool {
        let known = self
            .0
            .entry(page)
            .or_insert_with_key(|page| markdown::anchors(&std::fs::read_to_string(page).unwrap_or_default()));
        known.iter().any(|it| it == anchor)
    }
}

/// Runs all documentation checks and reports every problem.
pub fn check() -> Result<()> {
    let root = workspace_root();
    let documents = list_documents(&root)?;
    let mut problems = Vec::new();
    let mut anchors = Anchors::default();
    for name in &documents {
        let text = read_document(&root, name)?;
        let found = link_problems(&root, name, &text, &mut anchors);
        problems.extend(found.into_iter().map(|problem| format!("{name}:{problem}")));
    }
    for name in PATH_CHECKED_DOCUMENTS {
        match read_document(&root, name) {
            Ok(text) => problems.extend(
                path_problems(&root, &text)
                    .into_iter()
                    .map(|p| format!("{name}:{p}")),
            ),
            Err(error) => problems.push(format!("{error:#}")),
        }
    }
    match read_document(&root, "docs/development/requirements.md") {
        Ok(text) => problems.extend(
            requirements::problems(&text)
                .iter()
                .map(|p| format!("docs/development/requirements.md: {p}")),
        ),
        Err(error) => problems.push(format!("{error:#}")),
    }
    match lists::problems(&root) {
        Ok(found) => problems.extend(found),
        Err(error) => problems.push(format!("{error:#}")),
    }
    match threats::problems(&root) {
        Ok(found) => problems.extend(found),
        Err(error) => problems.push(format!("{error:#}")),
    }
    ensure!(
        problems.is_empty(),
        "{} problems in the documents:\n  {}",
        problems.len(),
        problems.join("\n  ")
    );
    println!("{} documents checked", documents.len());
    Ok(())
}

/// Every Markdown file that is tracked, or untracked but not ignored.
fn list_documents(root: &Path) -> Result<Vec<String>> {
    let mut git = Command::new("git");
    git.current_dir(root).args([
        "ls-files",
        "--cached",
        "--others",
        "--exclude-standard",
        "--",
        "*.md",
    ]);
    let listed = capture(&mut git)?;
    Ok(listed
        .lines()
        .filter(|name| root.join(name).is_file())
        .map(str::to_owned)
        .collect())
}

fn read_document(root: &Path, name: &str) -> Result<String> {
    std::fs::read_to_string(root.join(name)).with_context(|| format!("cannot read {name}"))
}

fn link_problems(root: &Path, name: &str, text: &str, anchors: &mut Anchors) -> Vec<String> {
    let folder = root
        .join(name)
        .parent()
        .expect("a file has a parent directory")
        .to_path_buf();
    let local_links = markdown::links(text)
        .into_iter()
        .filter(|link| !has_scheme(&link.text));
    local_links
        .filter_map(|link| {
            let (path, anchor) = link.text.split_once('#').unwrap_or((&link.text, ""));
            let target = if path.is_empty() {
                root.join(name)
            } else {
                folder.join(path)
            };
            let Ok(target) = target.canonicalize() else {
                return Some(format!("{}: the link to {} is broken", link.line, link.text));
            };
            let has_anchor = !anchor.is_empty() && target.extension().is_some_and(|e| e == "md");
            let anchor_exists = !has_anchor || anchors.contains(target, anchor);
            (!anchor_exists).then(|| format!("{}: no heading matches the anchor in {}", link.line, link.text))
        })
        .collect()
}

fn has_scheme(target: &str) -> bool {
    target.contains("://") || target.starts_with("mailto:")
}

fn path_problems(root: &Path, text: &str) -> Vec<String> {
    let paths = markdown::code_spans(text)
        .into_iter()
        .filter(|span| looks_like_a_path(&span.text));
    paths
        .filter(|span| !root.join(&span.text).exists() && !is_git_ignored(root, &span.text))
        .map(|span| format!("{}: `{}` does not exist", span.line, span.text))
        .collect()
}

/// Ignored paths, such as build output and the quick start's data, exist only after a command has created
/// them.
fn is_git_ignored(root: &Path, path: &str) -> bool {
    let mut git = Command::new("git");
    git.current_dir(root)
        .args(["check-ignore", "--quiet", "--", path])
        .stderr(Stdio::null());
    git.status().is_ok_and(|status| status.success())
}

fn looks_like_a_path(text: &str) -> bool {
    let has_only_path_chars = !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c));
    let is_relative =
        !text.starts_with('/') && !NON_PATH_PREFIXES.iter().any(|start| text.starts_with(start));
    has_only_path_chars
        && is_relative
        && (text.contains('/') || PATH_EXTENSIONS.iter().any(|end| text.ends_with(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_distinguished_from_other_words() {
        for path in [
            "crates/ledger",
            "docs/",
            "Cargo.toml",
            ".ci/run",
            "docs/design/storage.md",
        ] {
            assert!(looks_like_a_path(path), "{path}");
        }
        for word in [
            "ledger",
            "/v1/accounts",
            "application/json",
            "cargo xtask test",
            "a::b",
            "",
        ] {
            assert!(!looks_like_a_path(word), "{word}");
        }
    }

    #[test]
    fn a_missing_path_is_reported_with_its_line() {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        std::fs::write(folder.path().join("there.md"), "x").expect("the file can be written");
        let found = path_problems(folder.path(), "`there.md`\n\n`crates/gone`\n");
        assert_eq!(found, ["3: `crates/gone` does not exist"]);
    }

    #[test]
    fn links_to_files_and_headings_must_resolve() {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        std::fs::write(folder.path().join("other.md"), "# One Heading\n").expect("the file can be written");
        let text = "[a](other.md) [b](other.md#one-heading) [c](https://example.org/x)\n[d](gone.md)\n[e](other.md#two)\n[f](#here)\n# Here\n";
        std::fs::write(folder.path().join("this.md"), text).expect("the file can be written");
        let found = link_problems(folder.path(), "this.md", text, &mut Anchors::default());
        assert_eq!(
            found,
            [
                "2: the link to gone.md is broken",
                "3: no heading matches the anchor in other.md#two"
            ]
        );
    }
}
