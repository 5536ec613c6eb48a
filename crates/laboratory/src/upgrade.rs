//! Another program for a cluster that runs, host by host. Owns: the order, what is looked at after each host, and the way back when anything
//! got worse. Must not: change files that programs read, which is the rollout's.

use crate::afar::{Seen, look, wait_until_healthy};
use crate::asker::{ANSWER_WITHIN, Asker};
use crate::handover::hand_over;
use crate::http::get;
use crate::schema::{Of, migration};
use crate::{ClusterError, Keeper};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use topology::{Host, HostName, ProcessKind, Role, Topology};

/// On the way back nothing is given up early.
const BACK_WITHIN: Duration = Duration::from_secs(300);
/// Programs that are this one, in the order in which they take it.
const OWN: [ProcessKind; 6] = [
    ProcessKind::Node,
    ProcessKind::Projection,
    ProcessKind::Maintenance,
    ProcessKind::PgbouncerExporter,
    ProcessKind::LogReader,
    ProcessKind::Probe,
];
/// Answers that are the servers' failure, as metrics have them.
const FAILED: [&str; 6] = [
    "code=\"500\"",
    "code=\"503\"",
    "code=\"504\"",
    "code=\"internal\"",
    "code=\"unavailable\"",
    "code=\"deadline_exceeded\"",
];
/// So many failures among so few requests are chance.
const FAILURES_MIN: f64 = 10.0;
const REQUESTS_MIN: f64 = 100.0;
/// A larger share of failures than before by this much, or a mean time that is so many times longer, is worse.
const SHARE_MORE: f64 = 0.01;
const TIMES_SLOWER: f64 = 3.0;
/// Differences below it nobody feels.
const SLOWER_S: f64 = 0.01;

/// What a cluster gets, and by whom.
pub struct Upgrade<'a> {
    pub topology: &'a Topology,
    pub secrets: &'a Path,
    pub keeper: &'a Keeper,
    /// The program that all hosts shall run.
    pub program: &'a Path,
    /// How long requests are looked at before the first host and after each.
    pub watch: Duration,
    /// The cluster must be healthy again so soon after the programs of a host started anew.
    pub well_within: Duration,
}

/// What requests came to in a time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Requests {
    answered: f64,
    failed: f64,
    seconds: f64,
}

impl Upgrade<'_> {
    /// Gives each host the program, the writer's last; `tell` hears of each step.
    ///
    /// # Errors
    /// Nothing was changed, as the cluster was not healthy or the program does not run; or something got worse, and all hosts that had the
    /// new program have the former one again.
    pub fn run(&self, tell: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        let version = self.version()?;
        let seen = look(self.topology, self.secrets)?;
        if !seen.healthy {
            let problems = seen.problems.join("; ");
            return Err(ClusterError::Refused(format!("nothing was changed: {problems}")));
        }
        let bytes = fs::read(self.program).map_err(|e| ClusterError::io("read", self.program, e))?;
        let has_way_back = self.migrate(&seen, tell)?;
        let before = self.requests()?;
        let mut done = Vec::new();
        for host in self.order(&seen) {
            done.push(host);
            let given = self.give(host, &bytes, &version, &before, tell);
            if let Err(error) = given {
                tell(&format!("{}: {error}", host.name));
                if !has_way_back {
                    let problem = format!(
                        "stopped at {}: {error}. The schemas are later than the former program knows, so there is no way back: mend that, and \
                         upgrade again",
                        host.name
                    );
                    return Err(ClusterError::Refused(problem));
                }
                self.go_back(&done, tell)?;
                let problem = format!(
                    "all hosts have the former program again, as at {} {error}",
                    host.name
                );
                return Err(ClusterError::Refused(problem));
            }
        }
        for host in done {
            self.keeper
                .forget_former_program(host, &self.topology.programs.shanraq)?;
        }
        Ok(())
    }

    /// What it says of itself; so it runs here.
    fn version(&self) -> Result<String, ClusterError> {
        let output = Command::new(self.program).arg("--version").output();
        let output = output.map_err(|e| ClusterError::io("run", self.program, e))?;
        let said = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        match output.status.success() && said.starts_with("shanraq ") {
            true => Ok(said),
            false => Err(ClusterError::Refused(format!(
                "{} is no shanraq",
                self.program.display()
            ))),
        }
    }

    /// Schemas come first: programs that run go on with later ones, and are refused by them once they connect again. False where that is so.
    fn migrate(&self, seen: &Seen, tell: &mut dyn FnMut(&str)) -> Result<bool, ClusterError> {
        let Some(primary) = &seen.primary else {
            return Ok(true);
        };
        let mut has_way_back = true;
        let primary = self.topology.host(primary)?;
        let of = [
            (Of::Journal, self.topology.nodes),
            (Of::Projection, self.topology.nodes && self.topology.projection),
        ];
        for (of, _) in of.into_iter().filter(|(_, is_needed)| *is_needed) {
            let words = migration(self.topology, primary, self.secrets, of);
            let output = Command::new(self.program).args(&words).output();
            let output = output.map_err(|e| ClusterError::io("run", self.program, e))?;
            if !output.status.success() {
                return Err(ClusterError::Program {
                    program: words[..2].join(" "),
                    status: output.status.to_string(),
                    output: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
                });
            }
            let said = String::from_utf8_lossy(&output.stdout);
            if !said.trim_end().ends_with("already") {
                has_way_back = false;
                tell(&format!("{}: {}", words[0], said.trim()));
            }
        }
        Ok(has_way_back)
    }

    /// The writer last: so it changes once.
    fn order(&self, seen: &Seen) -> Vec<&Host> {
        let mut hosts: Vec<&Host> = self.topology.hosts.iter().collect();
        hosts.sort_by_key(|host| Some(&host.name) == seen.writer.as_ref());
        hosts
    }

    fn give(
        &self,
        host: &Host,
        bytes: &[u8],
        version: &str,
        before: &Requests,
        tell: &mut dyn FnMut(&str),
    ) -> Result<(), ClusterError> {
        self.keeper
            .take_program(host, &self.topology.programs.shanraq, bytes)?;
        let (asker, tls) = Asker::open(self.topology, self.secrets)?;
        if asker.writes(host, &tls) && self.topology.writers().count() > 1 {
            let handed = hand_over(self.topology, self.secrets, None)?;
            tell(&format!("{} writes instead of {}", handed.to, handed.from));
        }
        self.restart(host, self.well_within)?;
        let now = self.requests()?;
        if let Some(worse) = now.worse_than(before) {
            return Err(ClusterError::Refused(worse));
        }
        tell(&format!("{} runs {version}", host.name));
        Ok(())
    }

    /// One program after the other, until the whole cluster is healthy again.
    fn restart(&self, host: &Host, well_within: Duration) -> Result<(), ClusterError> {
        let runs = self.topology.processes(host);
        for kind in OWN.into_iter().filter(|kind| runs.contains(kind)) {
            self.keeper.restart(host, kind)?;
        }
        wait_until_healthy(self.topology, self.secrets, well_within)
    }

    fn go_back(&self, hosts: &[&Host], tell: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        for host in hosts.iter().rev() {
            self.keeper
                .take_former_program(host, &self.topology.programs.shanraq)?;
        }
        for host in hosts.iter().rev() {
            self.restart(host, BACK_WITHIN)?;
            tell(&format!("{} has the former program again", host.name));
        }
        Ok(())
    }

    /// What all nodes answer from now on for a while.
    fn requests(&self) -> Result<Requests, ClusterError> {
        let before = self.counts()?;
        std::thread::sleep(self.watch);
        let mut all = Requests::default();
        for (host, now) in self.counts()? {
            // A node that began anew counts from nothing.
            let before = before.get(&host).filter(|it| it.answered <= now.answered);
            let before = before.copied().unwrap_or_default();
            all.answered += now.answered - before.answered;
            all.failed += now.failed - before.failed;
            all.seconds += now.seconds - before.seconds;
        }
        Ok(all)
    }

    fn counts(&self) -> Result<BTreeMap<HostName, Requests>, ClusterError> {
        let (asker, tls) = Asker::open(self.topology, self.secrets)?;
        let port = self.topology.ports.node;
        let nodes = self
            .topology
            .hosts_with(Role::Node)
            .filter(|_| self.topology.nodes);
        let count = |host: &Host| -> Result<_, ClusterError> {
            let endpoint = asker.endpoint(host, port, &tls);
            let answer = get(&endpoint, "/metrics", ANSWER_WITHIN)?;
            if answer.status != 200 {
                let problem = format!("it does not tell its metrics: HTTP {}", answer.status);
                return Err(ClusterError::Endpoint {
                    endpoint: endpoint.to_string(),
                    problem,
                });
            }
            Ok((
                host.name.clone(),
                Requests::read(&String::from_utf8_lossy(&answer.body)),
            ))
        };
        nodes.map(count).collect()
    }
}

impl Requests {
    /// From a node's metrics; questions whether it is there are no requests.
    fn read(metrics: &str) -> Self {
        let mut all = Self::default();
        let lines = metrics
            .lines()
            .filter(|line| !line.contains("/readyz") && !line.contains("/healthz"));
        for line in lines {
            let Some((series, value)) = line.rsplit_once(' ') else {
                continue;
            };
            let value: f64 = value.parse().unwrap_or_default();
            if series.starts_with("shanraq_api_requests_total{") {
                all.answered += value;
                if FAILED.iter().any(|code| series.contains(code)) {
                    all.failed += value;
                }
            } else if series.starts_with("shanraq_api_request_seconds_sum{") {
                all.seconds += value;
            }
        }
        all
    }

    /// Why they are worse than others, if they are.
    fn worse_than(&self, before: &Self) -> Option<String> {
        let share = |it: &Self| it.failed / it.answered.max(1.0);
        let mean = |it: &Self| it.seconds / it.answered.max(1.0);
        if self.failed >= FAILURES_MIN && share(self) > share(before) + SHARE_MORE {
            let (failed, answered) = (self.failed, self.answered);
            return Some(format!("{failed} of {answered} requests failed"));
        }
        let is_slower = mean(self) > mean(before) * TIMES_SLOWER + SLOWER_S;
        if self.answered >= REQUESTS_MIN && before.answered >= REQUESTS_MIN && is_slower {
            let (now, then) = (mean(self) * 1e3, mean(before) * 1e3);
            return Some(format!("requests took {now:.1} ms instead of {then:.1} ms"));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(answered: f64, failed: f64, seconds: f64) -> Requests {
        Requests {
            answered,
            failed,
            seconds,
        }
    }

    #[test]
    fn more_failures_and_longer_waits_are_worse_and_chance_is_not() {
        let before = requests(10_000.0, 3.0, 20.0);
        assert_eq!(requests(9_000.0, 9.0, 40.0).worse_than(&before), None);
        assert_eq!(
            requests(20.0, 9.0, 1.0).worse_than(&before),
            None,
            "too few to tell"
        );
        let failed = requests(10_000.0, 200.0, 20.0).worse_than(&before);
        assert_eq!(failed.as_deref(), Some("200 of 10000 requests failed"));
        let slow = requests(10_000.0, 0.0, 400.0).worse_than(&before);
        assert_eq!(slow.as_deref(), Some("requests took 40.0 ms instead of 2.0 ms"));
        assert_eq!(requests(0.0, 0.0, 0.0).worse_than(&before), None);
    }

    #[test]
    fn what_a_node_counts_is_added_up_without_questions_whether_it_is_there() {
        let text = "# TYPE shanraq_api_requests_total counter\n\
            shanraq_api_requests_total{protocol=\"rest\",operation=\"GET /readyz\",code=\"503\"} 900\n\
            shanraq_api_requests_total{protocol=\"rest\",operation=\"POST /v1/transfers\",code=\"200\"} 7\n\
            shanraq_api_requests_total{protocol=\"grpc\",operation=\"Submit\",code=\"unavailable\"} 2\n\
            shanraq_api_request_seconds_sum{protocol=\"rest\",operation=\"POST /v1/transfers\"} 0.5\n";
        assert_eq!(Requests::read(text), requests(9.0, 2.0, 0.5));
    }
}
