//! Provides Python, Go, Node.js, Java and Maven in the versions that the client libraries require. The machine's own
//! are used if they are new enough. The others are installed into the tool cache, which needs `micromamba`.

use crate::process::{capture, run};
use crate::{conda, installed};
use anyhow::{Context, Result};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const GO_RELEASE: &str = "go1.27.5";
const MAVEN_RELEASE: &str = "3.10.3";

/// A language's compiler, runtime or build tool.
#[derive(Clone, Copy, Debug)]
pub enum Toolchain {
    Python,
    Go,
    NodeJs,
    Java,
    Maven,
}

impl Toolchain {
    /// Builds a command for one of this toolchain's programs.
    pub fn command(self, program: &str) -> Result<Command> {
        let path = match self {
            Self::Maven => search_path_for(&[Self::Java, Self::Maven])?,
            _ => search_path_for(&[self])?,
        };
        let mut command = Command::new(program);
        command.env("PATH", path);
        Ok(command)
    }

    /// The command line that prints the version, and the oldest version that is accepted.
    fn requirement(self) -> ([&'static str; 2], (u32, u32)) {
        match self {
            Self::Python => (["python3", "--version"], (3, 15)),
            Self::Go => (["go", "version"], (1, 27)),
            Self::NodeJs => (["node", "--version"], (26, 0)),
            Self::Java => (["javac", "--version"], (25, 0)),
            Self::Maven => (["mvn", "--version"], (3, 10)),
        }
    }

    /// The directory of a pinned version's programs, unless the machine's own are new enough.
    fn pinned_directory(self) -> Result<Option<PathBuf>> {
        let ([program, argument], version_min @ (major, minor)) = self.requirement();
        // Inside a module, an old Go would report the version that the module selects.
        let output = capture(Command::new(program).arg(argument).env("GOTOOLCHAIN", "local"));
        if output.ok().and_then(|text| parse_version(&text)) >= Some(version_min) {
            return Ok(None);
        }
        let from_conda = |folder, spec| {
            conda::Package { folder, spec }.bin_directory()?.with_context(|| {
                format!("`{program}` {major}.{minor} or later is required; install it, or install micromamba")
            })
        };
        Ok(Some(match self {
            Self::Python => from_conda("cpython", "python=3.15.1")?,
            Self::Go => download_go(&from_conda("go", "go-nocgo=1.26.3")?)?,
            Self::NodeJs => from_conda("nodejs", "nodejs=26.10.0")?,
            Self::Java => with_system_trust_store(from_conda("openjdk", "openjdk=25.0.2")?)?,
            Self::Maven => download_maven(&from_conda("older-maven", "maven=3.9.16")?)?,
        }))
    }
}

/// Returns a `PATH` with every toolchain on it.
pub fn search_path() -> Result<OsString> {
    use Toolchain::{Go, Java, Maven, NodeJs, Python};
    search_path_for(&[Python, Go, NodeJs, Java, Maven])
}

/// Returns a `PATH` with these toolchains on it.
pub fn search_path_for(toolchains: &[Toolchain]) -> Result<OsString> {
    let mut directories = Vec::new();
    for toolchain in toolchains {
        directories.extend(toolchain.pinned_directory()?);
    }
    let inherited = std::env::var_os("PATH").context("PATH is not set")?;
    directories.extend(std::env::split_paths(&inherited));
    Ok(std::env::join_paths(directories)?)
}

/// The major and minor number of the first version in `text`.
fn parse_version(text: &str) -> Option<(u32, u32)> {
    let from_first_digit = &text[text.find(|c: char| c.is_ascii_digit())?..];
    let mut numbers = from_first_digit.split(|c: char| !c.is_ascii_digit());
    let major = numbers.next()?.parse().ok()?;
    Some((major, numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0)))
}

/// Makes a JDK trust the certificates that Debian's own JDKs trust, such as that of a company's proxy.
fn with_system_trust_store(bin_directory: PathBuf) -> Result<PathBuf> {
    let system = Path::new("/etc/ssl/certs/java/cacerts");
    let own = bin_directory.join("../lib/jvm/lib/security/cacerts");
    if system.exists() && !own.is_symlink() {
        run(Command::new("ln")
            .args(["--symbolic", "--force"])
            .arg(system)
            .arg(own))?;
    }
    Ok(bin_directory)
}

/// Lets conda-forge's older Go download the required one, and returns the directory of its programs.
fn download_go(older: &Path) -> Result<PathBuf> {
    let mut go = Command::new(older.join("go"));
    let root = capture(go.args(["env", "GOROOT"]).env("GOTOOLCHAIN", GO_RELEASE))?;
    Ok(Path::new(root.trim()).join("bin"))
}

/// Lets conda-forge's older Maven download the required one, and returns the directory of its programs.
fn download_maven(older: &Path) -> Result<PathBuf> {
    let home = installed::install_once("maven", MAVEN_RELEASE, |folder| {
        let mut maven = Command::new(older.join("mvn"));
        maven.env("PATH", search_path_for(&[Toolchain::Java])?);
        let artifact = format!("org.apache.maven:apache-maven:{MAVEN_RELEASE}:tar.gz:bin");
        unpack_maven_artifact(maven, &artifact, folder)
    })?;
    Ok(home.join("bin"))
}

/// Downloads a `tar.gz` artifact with `maven`, and unpacks the contents of its top directory into `folder`.
pub fn unpack_maven_artifact(mut maven: Command, artifact: &str, folder: &Path) -> Result<()> {
    let download = folder.join("download");
    fs::create_dir_all(&download)?;
    maven.args([
        "--batch-mode",
        "--quiet",
        "dependency:copy",
        "-DoutputDirectory=.",
    ]);
    run(maven.arg(format!("-Dartifact={artifact}")).current_dir(&download))?;
    let archive = fs::read_dir(&download)?
        .next()
        .with_context(|| format!("Maven did not download {artifact}"))??;
    run(Command::new("tar")
        .args(["--strip-components=1", "-xzf"])
        .arg(archive.path())
        .current_dir(folder))?;
    Ok(fs::remove_dir_all(download)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_version_that_each_toolchain_prints() {
        for (text, version) in [
            ("Python 3.11.2\n", Some((3, 11))),
            ("go version go1.27.5 linux/amd64\n", Some((1, 27))),
            ("v26.15.1\n", Some((26, 15))),
            ("javac 25\n", Some((25, 0))),
            ("Apache Maven 3.10.3 (4234abdc)\n", Some((3, 10))),
            ("not found", None),
        ] {
            assert_eq!(parse_version(text), version, "{text}");
        }
    }
}
