//! Finds the ways in which a monitor's Alertmanager would lose mail, and which its configuration cannot prevent.

use crate::ClusterError;
use topology::{Host, Monitor, Role, Topology};

/// Prints `1` if the file `$2` ends in a newline and otherwise `0`, and then the version of the program `$1`.
const INSPECT: &str = r#"tail -c 1 "$2" 2>/dev/null | wc -l; "$1" --version 2>&1 || true"#;
/// The first major and minor version that trims password files.
const TRIMS_PASSWORDS: [u32; 2] = [0, 27];
/// The first one that reads the mail server's reply to a message's body.
const CONFIRMS_DELIVERY: [u32; 2] = [0, 28];

/// The known defects that affect a host's mail, each with its remedy.
#[derive(Debug, Default)]
pub(crate) struct MailProblems {
    /// No mail can be sent.
    login: Option<String>,
    /// A mail can be lost unnoticed.
    confirmation: Option<String>,
}

impl MailProblems {
    /// `run` executes a shell script with arguments on the host.
    pub(crate) fn find(
        topology: &Topology,
        host: &Host,
        run: impl FnOnce(&str, &[String]) -> Result<String, ClusterError>,
    ) -> Result<Self, ClusterError> {
        let monitor = topology.monitor();
        if !host.has(Role::Monitor) || monitor.receivers.iter().all(|it| it.mail.is_empty()) {
            return Ok(Self::default());
        }
        Self::inspect(&monitor, &host.name.0, run)
    }

    fn inspect(
        monitor: &Monitor,
        host: &str,
        run: impl FnOnce(&str, &[String]) -> Result<String, ClusterError>,
    ) -> Result<Self, ClusterError> {
        let program = monitor.programs.join("prometheus-alertmanager");
        let file = monitor.mail.as_ref().and_then(|it| it.password_file.as_ref());
        let file = file.map(|it| it.display().to_string()).unwrap_or_default();
        let output = run(INSPECT, &[program.display().to_string(), file.clone()])?;
        let version = parse_version(&output);
        let lacks = |fixed_in: [u32; 2]| version.is_none_or(|it| it < fixed_in);
        let login = format!(
            "{host}: {file} ends in a newline, which Alertmanager before 0.27 sends as part of the password, so no \
             mail arrives; write the password without it, for example with `printf %s`"
        );
        let confirmation = format!(
            "{host}: Alertmanager before 0.28 counts a mail that is refused after its body as delivered, and does \
             not retry it; install 0.28 or later, or do not rely on mail alone"
        );
        Ok(Self {
            login: (output.starts_with('1') && lacks(TRIMS_PASSWORDS)).then_some(login),
            confirmation: lacks(CONFIRMS_DELIVERY).then_some(confirmation),
        })
    }

    /// Fails if no mail can be sent.
    pub(crate) fn require_login(&self) -> Result<(), ClusterError> {
        match &self.login {
            Some(problem) => Err(ClusterError::Refused(problem.clone())),
            None => Ok(()),
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let problems = self.login.iter().chain(&self.confirmation);
        problems.map(|problem| format!("warning: {problem}")).collect()
    }
}

fn parse_version(output: &str) -> Option<[u32; 2]> {
    let (_, version) = output.split_once(", version ")?;
    let mut numbers = version.split('.');
    Some([numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// Installs a stand-in for Alertmanager from the shell, so that no thread of this process holds it open.
    fn problems(version: &str, password: &str) -> MailProblems {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("password");
        std::fs::write(&file, password).unwrap();
        let mail =
            serde_json::json!({ "server": "localhost:587", "from": "a@localhost", "password_file": file });
        let monitor = serde_json::json!({ "programs": directory.path(), "mail": mail });
        let monitor: Monitor = serde_json::from_value(monitor).unwrap();
        let found = MailProblems::inspect(&monitor, "h1", |script, args| {
            let script =
                format!(r#"echo echo alertmanager, version {version} > "$1"; chmod +x "$1"; {script}"#);
            let output = Command::new("sh").args(["-c", &script, "sh"]).args(args).output();
            Ok(String::from_utf8(output.unwrap().stdout).unwrap())
        });
        found.unwrap()
    }

    #[test]
    fn a_newline_in_the_password_is_refused_where_alertmanager_would_send_it() {
        assert!(problems("0.25.0", "secret\n").require_login().is_err());
        assert!(problems("0.25.0", "secret").require_login().is_ok());
        assert!(problems("0.27.0", "secret\n").require_login().is_ok());
    }

    #[test]
    fn an_alertmanager_that_may_ignore_a_refusal_is_reported() {
        for (version, count) in [
            ("0.25.0", 1),
            ("0.27.0", 1),
            ("unknown", 1),
            ("0.28.1+ds", 0),
            ("1.0.0", 0),
        ] {
            assert_eq!(problems(version, "secret").warnings().len(), count, "{version}");
        }
    }
}
