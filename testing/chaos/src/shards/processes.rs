//! Three standalone shards, each in a process of its own, and the fault of killing any of them.

use super::Deployment;
use super::load::{Chain, Load};
use crate::polling::eventually;
use anyhow::Result;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tooling::node::Node;
use tooling::process::capture;

const SHARDS: usize = 3;

pub(super) struct Processes {
    nodes: Vec<Node>,
    binary: PathBuf,
    folder: TempDir,
}

impl Processes {
    pub(super) fn start(binary: &Path) -> Result<Self> {
        let mut processes = Self {
            nodes: Vec::new(),
            binary: binary.to_owned(),
            folder: tempfile::Builder::new().prefix("shanraq-shards-").tempdir()?,
        };
        std::fs::create_dir(processes.archive().0)?;
        processes.start_next()?;
        Ok(processes)
    }

    fn start_next(&mut self) -> Result<()> {
        let (number, (archive, keys)) = (self.nodes.len(), self.archive());
        let folder = self.folder.path().join(number.to_string());
        std::fs::create_dir(&folder)?;
        let mut config = format!(
            "[archive]\nurl = 'file://{}'\n[shard]\nnumber = {number}\n",
            archive.display()
        );
        if let Some(first) = self.nodes.first() {
            config += &format!("first = ['{}']\n[node]\nkey_file = {keys:?}\n", first.address);
        }
        let mut node = Node::new(&self.binary, &folder);
        node.configure(&config)?;
        node.spawn()?;
        node.wait_until_ready()?;
        self.nodes.push(node);
        Ok(())
    }
}

impl Deployment for Processes {
    fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address.clone()).collect()
    }

    fn archive(&self) -> (PathBuf, PathBuf) {
        (
            self.folder.path().join("archive"),
            self.folder.path().join("0/data/keys"),
        )
    }

    async fn grow(&mut self) -> Result<()> {
        for number in 1..SHARDS {
            self.start_next()?;
            let arguments = [
                "cluster",
                "shard",
                "--address",
                &self.nodes[0].address,
                "add",
                &number.to_string(),
            ];
            eventually("the new shard", async || {
                capture(tooling::binary::isolated(&self.binary).args(arguments))
            })
            .await?;
        }
        Ok(())
    }

    fn faults(&self) -> Vec<String> {
        ["0", "1", "0 1 2"].map(|it| format!("kill {it}")).into()
    }

    async fn suffer(&mut self, fault: &str, load: &Load) -> Result<()> {
        load.wait_for_chains(Chain::crosses_shards).await?;
        let victims: Vec<usize> = fault.split(' ').filter_map(|it| it.parse().ok()).collect();
        victims.iter().try_for_each(|&it| self.nodes[it].kill())?;
        victims.iter().try_for_each(|&it| self.nodes[it].spawn())?;
        victims
            .iter()
            .try_for_each(|&it| self.nodes[it].wait_until_ready().map(drop))
    }

    fn stop(mut self, has_passed: bool) -> Result<()> {
        let result = self.nodes.iter().try_for_each(Node::ensure_no_logged_errors);
        if !has_passed || result.is_err() {
            self.folder.disable_cleanup(true);
            eprintln!("the logs are in {}", self.folder.path().display());
        }
        result
    }
}
