//! Checks that the modules of a layered crate use only lower layers.

use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;

/// A module's source with its submodules, without comments and unit tests.
fn read_module(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path.with_extension("rs")).unwrap_or_default();
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut source: String = code
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    for entry in fs::read_dir(path).into_iter().flatten() {
        source += &read_module(&entry?.path())?;
    }
    Ok(source)
}

/// Every path from the crate's root must name its module, because a re-export there would hide the layer.
pub(super) fn violations(folder: &Path, layers: &[&[&str]]) -> Result<Vec<String>> {
    let mut violations = Vec::new();
    for (index, layer) in layers.iter().enumerate() {
        let lower = layers[..index].concat();
        for module in *layer {
            let path = folder.join(module);
            let source = read_module(&path)?;
            ensure!(!source.is_empty(), "{} does not exist", path.display());
            for rest in source.split("crate::").skip(1) {
                let first = rest.split([':', ';', '(', '}']).next().unwrap_or_default();
                let used = first.trim_start_matches('{').split(',').map(str::trim);
                let forbidden = used.filter(|it| it != module && !lower.contains(it));
                violations.extend(forbidden.map(|it| format!("{} uses crate::{it}", path.display())));
            }
        }
    }
    Ok(violations)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_higher_layer_and_a_reexport_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(
            folder.path().join("low.rs"),
            "use crate::high::A; use crate::B; use crate::low::C;",
        )
        .unwrap();
        fs::write(folder.path().join("high.rs"), "use crate::{low, high};").unwrap();
        let found = violations(folder.path(), &[&["low"], &["high"]]).unwrap();
        assert!(
            matches!(&found[..], [a, b] if a.ends_with("low uses crate::high") && b.ends_with("low uses crate::B")),
            "{found:?}"
        );
    }
}
