//! Lets rollouts control the services of a local cluster through its supervisor.

use crate::control::{self, ControlAction, ControlRequest, Target};
use crate::process::ProcessIdentity;
use crate::process_table::ProcessTable;
use rollout::host_manager::run_locally;
use rollout::{ClusterError, HostManager};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use topology::{Host, ProcessKind};

/// Services exit within seconds, and the supervisor kills one that takes longer than a minute.
const RESTART_TIMEOUT: Duration = Duration::from_secs(90);

/// The hosts of the local cluster in this directory.
#[derive(Clone, Debug)]
pub struct SupervisedHosts(pub PathBuf);

impl SupervisedHosts {
    fn send(&self, host: &Host, kind: ProcessKind, verb: ControlAction) -> Result<(), ClusterError> {
        let target = Target {
            host: host.name.clone(),
            process: Some(kind),
        };
        control::send(&self.0, &ControlRequest { verb, target })
    }

    fn running_process(
        &self,
        host: &Host,
        kind: ProcessKind,
    ) -> Result<Option<ProcessIdentity>, ClusterError> {
        let table = ProcessTable::read(&self.0)?;
        let process = table.row(&host.name, kind).and_then(|row| row.process);
        Ok(process.filter(|process| process.is_alive()))
    }
}

impl HostManager for SupervisedHosts {
    fn run(&self, host: &Host, script: &str, args: &[String], input: &[u8]) -> Result<String, ClusterError> {
        run_locally(host, script, args, input)
    }

    fn reload(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.send(host, kind, ControlAction::Reload)
    }

    fn restart(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        // A cluster that an earlier release created lacks the directory for incidents.
        if kind == ProcessKind::LogReader {
            crate::LocalCluster::open(&self.0)?.create_directories(host)?;
        }
        let old_process = self.running_process(host, kind)?;
        let verb = if kind == ProcessKind::Patroni {
            ControlAction::Kill
        } else {
            ControlAction::Restart
        };
        self.send(host, kind, verb)?;
        let started = Instant::now();
        loop {
            let current_process = self.running_process(host, kind)?;
            if current_process.is_some() && current_process != old_process {
                return Ok(());
            }
            if started.elapsed() > RESTART_TIMEOUT {
                return Err(ClusterError::Timeout {
                    seconds: RESTART_TIMEOUT.as_secs(),
                    problems: format!("{}/{kind} did not restart", host.name),
                });
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn stop(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.send(host, kind, ControlAction::Stop)?;
        let started = Instant::now();
        while self.running_process(host, kind)?.is_some() {
            if started.elapsed() > RESTART_TIMEOUT {
                return Err(ClusterError::StillRunning(format!("{}/{kind}", host.name)));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    fn start(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.send(host, kind, ControlAction::Start)
    }

    fn services_with_replaced_binary(
        &self,
        host: &Host,
        kinds: &[ProcessKind],
    ) -> Result<Vec<ProcessKind>, ClusterError> {
        let table = ProcessTable::read(&self.0)?;
        let is_replaced = |kind: &ProcessKind| {
            let (process, _) = table.process_state(host, *kind);
            process.is_some_and(ProcessIdentity::has_deleted_executable)
        };
        Ok(kinds.iter().copied().filter(is_replaced).collect())
    }

    fn manages_firewall(&self) -> bool {
        false
    }
}
