//! End-to-end test of the Helm chart on a real Kubernetes. Clients book transfers through its Service while pods are
//! killed, replaced and added, and count the transfers afterwards.

mod autoscalers;
mod helm;
mod image;
mod machine;
mod object_store;
mod programs;

use crate::suite;
use anyhow::Result;
use clap::ValueEnum as _;
use helm::Scenario;
use machine::Machine;
use programs::KubernetesBinaries;
pub use programs::helm_binary;
use std::path::PathBuf;
use tooling::process::target_folder;

/// Options of the Kubernetes test.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    trial: suite::Options,
    /// Use this Podman image for all pods instead of building one.
    #[arg(long, value_name = "NAME")]
    image: Option<String>,
    /// Run only this scenario. May be repeated. Default: all.
    #[arg(long, value_enum, value_name = "NAME")]
    scenario: Vec<Scenario>,
    /// Use this `shanraq`, built on Debian 12, instead of building the last release.
    #[arg(long, value_name = "FILE")]
    old: Option<PathBuf>,
}

impl Options {
    fn scenarios(&self) -> Vec<Scenario> {
        if !self.scenario.is_empty() {
            return self.scenario.clone();
        }
        let mut all = Scenario::value_variants().to_vec();
        all.retain(|it| !helm::REFERENCE_SCENARIOS.contains(it));
        all
    }
}

/// Runs the reference deployment.
pub fn reference(trial: suite::Options) -> Result<()> {
    run(&Options {
        trial,
        image: None,
        scenario: helm::REFERENCE_SCENARIOS.to_vec(),
        old: None,
    })
}

/// Runs the test. Fails if a step fails or data is lost.
pub fn run(options: &Options) -> Result<()> {
    let folder = target_folder().join("kubernetes");
    let binaries = options.trial.copy_binaries(&folder)?;
    let programs = KubernetesBinaries::install()?;
    let image = match &options.image {
        Some(image) => image,
        None => {
            image::build(&binaries.shanraq)?;
            image::IMAGE_NAME
        }
    };
    for scenario in options.scenarios() {
        println!("scenario {scenario:?}");
        let machine = Machine::start(programs.clone(), &folder.join("machine"))?;
        machine.load_image(image)?;
        let result = helm::run(&machine, &binaries, image, scenario, options.old.as_deref());
        options.trial.pause_if_requested(&result, &machine.kubectl())?;
        result?;
    }
    Ok(())
}
