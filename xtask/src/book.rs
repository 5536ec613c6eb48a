//! Builds the manual into a searchable site with mdBook.
//!
//! mdBook reads a copy of the pages, in the repository's layout. Links to source code become plain text there.

use crate::markdown;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use tooling::conda;
use tooling::process::{run, target_folder, workspace_root};

const CONTENTS: &str = "docs/SUMMARY.md";

pub fn build() -> Result<()> {
    let missing = "micromamba is required to install mdBook";
    let mdbook = conda::MDBOOK.bin_directory()?.context(missing)?.join("mdbook");
    let mermaid = conda::MDBOOK_MERMAID.bin_directory()?.context(missing)?;
    let book = target_folder().join("book");
    if book.exists() {
        fs::remove_dir_all(&book)?;
    }
    copy_pages(&workspace_root(), &book.join("src"))?;
    fs::copy(workspace_root().join("docs/book.toml"), book.join("book.toml"))?;
    run(Command::new(mermaid.join("mdbook-mermaid"))
        .arg("install")
        .arg(&book))?;
    run(Command::new(mdbook).arg("build").arg(&book).env("PATH", mermaid))?;
    println!("{}", book.join("site/index.html").display());
    Ok(())
}

/// Fails if a page links to a part of the manual that the table of contents lacks.
fn copy_pages(root: &Path, destination: &Path) -> Result<()> {
    let contents = table_of_contents(root)?;
    let pages: BTreeSet<String> = markdown::links(&contents)
        .into_iter()
        .map(|link| link.text)
        .collect();
    write(&destination.join("SUMMARY.md"), contents)?;
    for page in &pages {
        let mut text = fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))?;
        for link in markdown::links(&text) {
            let path = link.text.split('#').next().unwrap_or_default();
            let target = resolve(page, path);
            if path.is_empty() || path.contains(':') || pages.contains(&target) {
                continue;
            }
            if target.starts_with("docs/images/") {
                write(&destination.join(&target), fs::read(root.join(&target))?)?;
                continue;
            }
            let is_page = target.starts_with("docs/") && target.ends_with(".md") && target != CONTENTS;
            ensure!(!is_page, "{page} links to {target}; add that page to {CONTENTS}");
            text = without_link(&text, &link.text).unwrap_or(text);
        }
        write(&destination.join(page), text)?;
    }
    Ok(())
}

/// The table of contents with paths from the repository's root.
fn table_of_contents(root: &Path) -> Result<String> {
    let contents = fs::read_to_string(root.join(CONTENTS))?;
    Ok(contents.replace("](", "](docs/").replace("docs/../", ""))
}

/// The target of a page's relative link, from the repository's root.
fn resolve(page: &str, link: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/').filter(|part| *part != ".") {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Replaces the first link to `target` with its label.
fn without_link(text: &str, target: &str) -> Option<String> {
    let (start, after) = text.split_once(&format!("]({target})"))?;
    let (before, label) = start.rsplit_once('[')?;
    Some([before, label, after].concat())
}

fn write(path: &Path, contents: impl AsRef<[u8]>) -> Result<()> {
    fs::create_dir_all(path.parent().expect("a file has a parent directory"))?;
    fs::write(path, contents).with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_site_has_every_linked_page_and_no_link_to_source_code() -> Result<()> {
        let site = tempfile::tempdir()?;
        copy_pages(&workspace_root(), site.path())?;
        let page = fs::read_to_string(site.path().join("docs/development/requirements.md"))?;
        assert!(page.contains("](../reference/benchmarks.md"));
        assert!(!page.contains("](../../crates/"));
        Ok(())
    }
}
