//! A SoftHSM token with one AES key, in a directory of its own.

use crate::deadlines::OutputWithTimeout as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variable through which a process finds the token. Its value is [`SoftHsm::config_file`].
pub const CONFIG_VARIABLE: &str = "SOFTHSM2_CONF";
/// The token's user PIN.
pub const PIN: &str = "pin-for-tests";
const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";

/// A token that exists until it is dropped.
pub struct SoftHsm(tempfile::TempDir);

impl SoftHsm {
    pub fn create() -> Self {
        assert!(
            Path::new(MODULE).exists(),
            "run `cargo xtask setup` to install SoftHSM"
        );
        let hsm = Self(tempfile::tempdir().unwrap());
        let tokens = hsm.0.path().join("tokens");
        fs::create_dir(&tokens).unwrap();
        let config = format!("directories.tokendir = {}\nlog.level = ERROR\n", tokens.display());
        fs::write(hsm.config_file(), config).unwrap();
        fs::write(hsm.pin_file(), format!("{PIN}\n")).unwrap();
        // The import reads the key as a line of text, so it must contain no newline and no zero byte.
        let mut random = [0; 16];
        aws_lc_rs::rand::fill(&mut random).unwrap();
        fs::write(hsm.0.path().join("key"), data_encoding::HEXLOWER.encode(&random)).unwrap();
        hsm.run(&format!("--init-token --free --label bank --so-pin {PIN}"));
        hsm.run("--import key --aes --token bank --label ledger --id 01");
        hsm
    }

    fn run(&self, line: &str) {
        let mut command = Command::new("softhsm2-util");
        command.args(line.split(' ')).args(["--pin", PIN]);
        command.env(CONFIG_VARIABLE, self.config_file());
        let output = command.current_dir(self.0.path()).output_with_timeout();
        assert!(output.status.success(), "{output:?}");
    }

    pub fn config_file(&self) -> PathBuf {
        self.0.path().join("softhsm2.conf")
    }

    pub fn pin_file(&self) -> PathBuf {
        self.0.path().join("pin")
    }

    /// The options of `shanraq node keys rewrap` that select this token, separated by spaces.
    pub fn rewrap_options(&self) -> String {
        format!(
            "--to pkcs11 --pkcs11-module {MODULE} --pkcs11-token bank --pkcs11-key ledger --pkcs11-pin-file {}",
            self.pin_file().display()
        )
    }
}
