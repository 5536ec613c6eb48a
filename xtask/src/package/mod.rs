//! Builds what users install into `target/packages`: a Debian package, a container image, and the binary from
//! `cargo install`.

mod clean_root;
mod deb;
mod deb_smoke;
mod image;
mod image_smoke;
mod install;
mod sample_data;
mod signature;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tooling::binary;
use tooling::process::{capture, install_packages, target_folder, workspace_root};

/// Options for building and testing packages.
#[derive(clap::Args)]
pub struct Options {
    /// Build only these kinds of package.
    #[arg(value_enum)]
    kinds: Vec<Kind>,
    /// Also test each package in a clean environment: install, create transfers, upgrade and remove. Requires
    /// root and takes a few minutes.
    #[arg(long = "try")]
    is_tried: bool,
    /// Sign the packages' checksum list with this SSH key.
    #[arg(long = "sign", value_name = "KEY")]
    key: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// A Debian package for a standalone node with a local journal.
    Deb,
    /// A container image with the same node.
    Image,
    /// Only the binary, from `cargo install` of this repository's last commit.
    Install,
}

/// Builds the selected packages in sequence.
pub fn run(options: &Options) -> Result<()> {
    ensure!(
        options.kinds != [Kind::Install] || binary::supplied().is_none(),
        "--binary: `package install` builds from source"
    );
    fs::create_dir_all(packages_directory())?;
    let kinds = match options.kinds.as_slice() {
        [] => Kind::value_variants(),
        selected => selected,
    };
    if options.is_tried || kinds.contains(&Kind::Install) {
        install_packages(&[("curl", "curl")])?;
    }
    // The installed binary is a `dist` build of the packaged commit, so the other kinds need no second one.
    let installed = kinds
        .contains(&Kind::Install)
        .then(install::install_and_test)
        .transpose()?;
    if kinds.iter().any(|kind| *kind != Kind::Install) {
        let commit = Commit::head()?;
        remove_old_packages()?;
        let program = match installed {
            Some(program) if binary::supplied().is_none() => program,
            _ => binary::candidate()?,
        };
        // The image is built from the Debian package's contents.
        let package = deb::build(&program, &commit.revision)?;
        if options.is_tried && kinds.contains(&Kind::Deb) {
            let earlier = deb::build(&program, "1")?;
            deb_smoke::test(&earlier, &package)?;
            fs::remove_file(earlier)?;
        }
        if kinds.contains(&Kind::Image) {
            let image = image::build(&package, &commit)?;
            if options.is_tried {
                image_smoke::test(&image)?;
            }
        }
    }
    if let Some(key) = &options.key {
        signature::sign(key)?;
    }
    Ok(())
}

/// Removes the packages of earlier commits, so that `shanraq_*.deb` matches only one file.
fn remove_old_packages() -> Result<()> {
    for entry in fs::read_dir(packages_directory())? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("shanraq_") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn packages_directory() -> PathBuf {
    target_folder().join("packages")
}

/// The commit being packaged.
struct Commit {
    hash: String,
    /// The commit time in Unix seconds. It is set on every packaged file, to make packages reproducible.
    unix_time: String,
    /// The commit time as readable digits, so that a later commit has a higher revision.
    revision: String,
    /// The commit time in RFC 2822 format.
    date: String,
}

impl Commit {
    fn head() -> Result<Self> {
        let field = |format: &str, date: &str| {
            let mut command = Command::new("git");
            command
                .args(["log", "-1"])
                .arg(format!("--format={format}"))
                .arg(format!("--date={date}"));
            let output = capture(command.env("TZ", "UTC").current_dir(workspace_root()))?;
            Ok::<_, anyhow::Error>(output.trim().to_owned())
        };
        Ok(Self {
            hash: field("%H", "local")?,
            unix_time: field("%ct", "local")?,
            revision: field("%cd", "format-local:%Y%m%d%H%M%S")?,
            date: field("%cd", "format-local:%a, %d %b %Y %H:%M:%S +0000")?,
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_dist_profile_inherits_no_lower_optimization_level() {
        let manifest: serde_json::Value = toml::from_str(include_str!("../../../Cargo.toml")).unwrap();
        let profiles = &manifest["profile"];
        assert_eq!(profiles["dist"]["opt-level"], 3);
        for (name, settings) in profiles["release"]["package"].as_object().unwrap() {
            assert_eq!(settings["opt-level"], 3, "{name}");
        }
    }
}
