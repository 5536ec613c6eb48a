//! Builds the files of a release into `target/packages`, with their checksums.

mod archive;
mod chart;
mod clean_root;
mod deb;
mod deb_smoke;
mod image;
mod image_smoke;
mod install;
mod libraries;
mod sample_data;
mod signature;

use crate::supply_chain::{self, SbomOptions};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::binary;
use tooling::process::{capture, git, install_packages, run as run_command, target_folder, workspace_root};

/// Options for building and testing packages.
#[derive(clap::Args)]
pub struct Options {
    /// Build only these kinds of package. Default: all that a release has, and with `--try` also `install`.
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
    /// A compressed archive with `shanraq` and `shanraq-verify`.
    Archive,
    /// A Debian package for a standalone node with a local journal.
    Deb,
    /// A container image with the same node.
    Image,
    /// The Helm charts of the ledger and of the card vault.
    Chart,
    /// The five client libraries.
    Libraries,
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
    let wants = |kind| match options.kinds.as_slice() {
        [] => kind != Kind::Install || options.is_tried,
        selected => selected.contains(&kind),
    };
    if options.is_tried || wants(Kind::Install) {
        install_packages(&[("curl", "curl")])?;
    }
    if wants(Kind::Install) {
        install::install_and_test()?;
    }
    if options.kinds == [Kind::Install] {
        return Ok(());
    }
    remove_old_packages()?;
    if [Kind::Archive, Kind::Deb, Kind::Image].into_iter().any(wants) {
        let program = match binary::supplied() {
            Some(program) => program.to_owned(),
            None => binary::build_dist("shanraq")?,
        };
        package_binary(&program, wants, options.is_tried)?;
    }
    if wants(Kind::Chart) {
        chart::build(export_commit()?.path())?;
    }
    if wants(Kind::Libraries) {
        libraries::build(export_commit()?.path())?;
        if options.is_tried {
            libraries::test()?;
        }
    }
    signature::write_checksums()?;
    options.key.as_deref().map_or(Ok(()), signature::sign)
}

/// Builds the selected packages that contain the binary, and its SBOM.
fn package_binary(program: &Path, wants: impl Fn(Kind) -> bool, is_tried: bool) -> Result<()> {
    let commit = Commit::head()?;
    let sbom = packages_directory().join(format!("shanraq-{}.cdx.json", release_of(program)?));
    supply_chain::sbom(&SbomOptions {
        out: Some(sbom.clone()),
    })?;
    if wants(Kind::Archive) {
        let archive = archive::build(program, &sbom)?;
        if is_tried {
            archive::test(&archive)?;
        }
    }
    if !wants(Kind::Deb) && !wants(Kind::Image) {
        return Ok(());
    }
    // The image is built from the Debian package's contents.
    let package = deb::build(program, &sbom, &commit.revision)?;
    if is_tried && wants(Kind::Deb) {
        let earlier = deb::build(program, &sbom, "1")?;
        deb_smoke::test(&earlier, &package)?;
        fs::remove_file(earlier)?;
    }
    if wants(Kind::Image) {
        let image = image::build(&package, &commit)?;
        if is_tried {
            image_smoke::test(&image)?;
        }
    }
    Ok(())
}

/// The release number that a binary prints, such as 0.5.0.
fn release_of(program: &Path) -> Result<String> {
    let output = capture(Command::new(program).arg("--version"))?;
    let release = output.split_whitespace().nth(1).map(str::to_owned);
    release.with_context(|| format!("`{} --version` printed no release number", program.display()))
}

/// A copy of the last commit's files, so that no local file gets into a package.
fn export_commit() -> Result<tempfile::TempDir> {
    let (folder, tar) = (tempfile::tempdir()?, tempfile::NamedTempFile::new()?);
    git(
        &workspace_root(),
        &["archive", &format!("--output={}", tar.path().display()), "HEAD"],
    )?;
    unpack(tar.path(), folder.path())?;
    Ok(folder)
}

/// Writes a directory into the package `file_name`, with the same bytes for the same files and commit.
fn pack(directory: &Path, file_name: &str) -> Result<PathBuf> {
    let archive = packages_directory().join(file_name);
    let mut tar = Command::new("tar");
    tar.args("--create --gzip --sort=name --owner=0 --group=0 --numeric-owner --mode=a+rX,go-w".split(' '));
    tar.arg(format!("--mtime=@{}", Commit::head()?.unix_time));
    tar.arg("--file").arg(&archive);
    tar.arg("--directory")
        .arg(directory.parent().context("the directory has no parent")?);
    run_command(tar.arg(directory.file_name().context("the directory has no name")?))?;
    println!("{}", archive.display());
    Ok(archive)
}

fn unpack(archive: &Path, folder: &Path) -> Result<()> {
    run_command(
        Command::new("tar")
            .args(["--extract", "--file"])
            .arg(archive)
            .arg("--directory")
            .arg(folder),
    )
}

/// The packages, in the order of their names. The staging directories and the checksums are not among them.
fn list_packages() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(packages_directory())? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.starts_with("shanraq"));
    names.sort();
    Ok(names)
}

/// Removes the packages of earlier runs, so that `shanraq_*.deb` matches only one file.
fn remove_old_packages() -> Result<()> {
    for name in list_packages()? {
        fs::remove_file(packages_directory().join(name))?;
    }
    signature::remove()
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
    fn the_dist_profile_inherits_only_levels_that_optimize_for_speed() {
        let manifest: serde_json::Value = toml::from_str(include_str!("../../../Cargo.toml")).unwrap();
        let profiles = &manifest["profile"];
        assert_eq!(profiles["dist"]["opt-level"], 3);
        for (name, settings) in profiles["release"]["package"].as_object().unwrap() {
            let own_level = profiles["dist"]["package"][name]["opt-level"].as_u64();
            assert!(own_level.or(settings["opt-level"].as_u64()) >= Some(2), "{name}");
        }
    }
}
