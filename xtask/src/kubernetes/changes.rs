//! Pods get other images and passwords by the operator's command. Owns: the trial of a change that goes wrong, and of one that is cut short.

use super::cluster::Cluster;
use crate::process::{capture, run as run_command};
use crate::steady::Steady;
use anyhow::{Context, Result, ensure};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The same program: what is replaced and in which order is the same.
pub const NEXT_IMAGE: &str = "localhost/shanraq-postgres:next";
/// One that the machine has not, and nobody at its loopback serves.
const NO_IMAGE: &str = "localhost/shanraq-postgres:none";
const UPGRADE: &str = "upgrade --pods --watch 3";

/// Clients book all the while.
pub fn run(cluster: &Cluster, clients: &mut Steady) -> Result<()> {
    let former = cluster.images()?;
    cluster.forget_passwords()?;
    // All nodes are new by the time that PostgreSQL's turn comes.
    let wrong = format!("{NEXT_IMAGE}\"\npostgres_image = \"{NO_IMAGE}");
    let mut upgrade = cluster.operate(&with_image(cluster, &wrong)?, UPGRADE)?;
    let said = upgrade
        .args(["--within-seconds", "45"])
        .stdout(Stdio::inherit())
        .output()?;
    let why = String::from_utf8_lossy(&said.stderr);
    println!("{}", why.trim_end());
    ensure!(
        !said.status.success() && why.contains("all pods are as they were"),
        "it did not go back"
    );
    ensure!(cluster.images()? == former, "not all pods have the former image");
    clients.tell("an update goes wrong, and back", Duration::ZERO)?;
    upgrade_all(cluster)?;
    let what = "all pods get another image and new passwords";
    clients.tell(what, Duration::ZERO).map(drop)
}

/// The command is killed after the first pod, and run again.
fn upgrade_all(cluster: &Cluster) -> Result<()> {
    let topology = with_image(cluster, NEXT_IMAGE)?;
    let mut upgrade = cluster.operate(&topology, UPGRADE)?;
    let mut cut_short = upgrade.stdout(Stdio::piped()).spawn()?;
    let lines = BufReader::new(cut_short.stdout.as_mut().context("it is piped")?).lines();
    let first = lines.map_while(Result::ok).find(|line| line.ends_with(" is new"));
    // `nsenter` has started it.
    let parent = cut_short.id().to_string();
    Command::new("pkill")
        .args(["-KILL", "--parent", &parent])
        .status()?;
    cut_short.wait()?;
    println!("cut short after: {}", first.context("no pod got new")?);
    run_command(&mut cluster.operate(&topology, UPGRADE)?)?;
    ensure!(
        cluster.images()?.iter().eq([NEXT_IMAGE]),
        "not all pods have the new image"
    );
    let again = capture(&mut cluster.operate(&topology, "apply")?)?;
    ensure!(again.trim() == "nothing has changed", "once more: {again}");
    Ok(())
}

fn with_image(cluster: &Cluster, image: &str) -> Result<String> {
    let (before, rest) = cluster
        .topology()
        .split_once("\nimage = \"")
        .context("it has an image")?;
    let (_, after) = rest.split_once('"').context("that ends")?;
    Ok(format!("{before}\nimage = \"{image}\"{after}"))
}
