//! The hosts' network, which is isolated and has no route to the outside.

use super::HOST_NAMES;
use anyhow::Result;
use std::process::Command;
use tooling::process::{capture, run};

/// The address prefix. Each host appends its number, and this machine appends 254.
pub const ADDRESS_PREFIX: &str = "10.131.0.";
const BRIDGE: &str = "shqhosts";

/// The bridge and its namespaces, removed on drop.
pub struct Network;

impl Network {
    pub fn create() -> Result<Self> {
        remove_network();
        let network = Self;
        run_ip(&["link", "add", BRIDGE, "type", "bridge"])?;
        run_ip(&[
            "address",
            "add",
            &format!("{ADDRESS_PREFIX}254/24"),
            "dev",
            BRIDGE,
        ])?;
        run_ip(&["link", "set", BRIDGE, "up"])?;
        Ok(network)
    }

    /// Creates a host's network namespace with an `eth0` interface, and returns its name.
    pub fn add_host(&self, host: &str, number: usize) -> Result<String> {
        let namespace = format!("{BRIDGE}-{host}");
        run_ip(&["netns", "add", &namespace])?;
        self.attach(number, &namespace)?;
        let ip_in_namespace = |args: &[&str]| run_ip(&[&["-n", &namespace], args].concat());
        ip_in_namespace(&["link", "set", "lo", "up"])?;
        ip_in_namespace(&[
            "address",
            "add",
            &format!("{ADDRESS_PREFIX}{number}/24"),
            "dev",
            "eth0",
        ])?;
        ip_in_namespace(&["link", "set", "eth0", "up"])?;
        Ok(namespace)
    }

    /// Adds an `eth0` interface to a namespace.
    fn attach(&self, number: usize, namespace: &str) -> Result<()> {
        let veth = format!("{BRIDGE}{number}");
        run_ip(&[
            "link", "add", &veth, "type", "veth", "peer", "name", "eth0", "netns", namespace,
        ])?;
        run_ip(&["link", "set", &veth, "master", BRIDGE, "up"])
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        remove_network();
    }
}

fn run_ip(args: &[&str]) -> Result<()> {
    run(Command::new("ip").args(args))
}

/// Removes the bridge and namespaces. It deletes the veth pairs first, because deleting a namespace removes
/// them only after a delay.
fn remove_network() {
    for number in 1..=HOST_NAMES.len() {
        let _ = capture(Command::new("ip").args(["link", "delete", &format!("{BRIDGE}{number}")]));
    }
    for name in HOST_NAMES {
        let _ = capture(Command::new("ip").args(["netns", "delete", &format!("{BRIDGE}-{name}")]));
    }
    let _ = capture(Command::new("ip").args(["link", "delete", BRIDGE]));
}
