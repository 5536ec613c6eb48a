//! The `simulator` command: runs schedules by seed. Exits with 0 if every invariant held and 1 otherwise.

use clap::Parser;
use simulator::{
    Canary, ClusterCanary, ClusterOptions, ClusterStatistics, Options, RegionCanary, RegionOptions,
    RegionStatistics, ScheduleFailure, Statistics, cluster_regression_seeds, regression_seeds, run,
    run_cluster, run_regions,
};
use std::fmt::Display;
use std::ops::AddAssign;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Run the node's logic on a simulated disk and clock, one schedule per seed, and check every response.
#[derive(Parser)]
struct Arguments {
    /// Simulate three nodes with a faulty journal and election instead of one node with a faulty disk.
    #[arg(long)]
    cluster: bool,
    /// Simulate two regions and a witness.
    #[arg(long, conflicts_with_all = ["cluster", "canary"])]
    regions: bool,
    /// Let the clients of one node capture, adjust and refund orders instead of sending random commands.
    #[arg(long, conflicts_with_all = ["cluster", "regions"])]
    orders: bool,
    /// Inject a deliberate bug into the simulation of regions.
    #[arg(long, value_enum, requires = "regions")]
    region_canary: Option<RegionCanary>,
    /// Number of schedules to run after the regression seeds.
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// First seed; later schedules use consecutive seeds.
    #[arg(long, default_value_t = 1)]
    first_seed: u64,
    /// Steps per schedule; defaults to 600 for a node, 3,000 for a cluster and 8,000 for regions.
    #[arg(long)]
    steps: Option<u64>,
    /// Number of final steps to print after a failure.
    #[arg(long, default_value_t = Options::default().trace_lines)]
    trace_lines: usize,
    /// Inject a deliberate bug that the simulator must detect.
    #[arg(long, value_enum, conflicts_with = "cluster")]
    canary: Option<Canary>,
    /// Inject a deliberate bug into the cluster simulation.
    #[arg(long, value_enum, requires = "cluster")]
    cluster_canary: Option<ClusterCanary>,
    /// Run consecutive seeds for this many seconds instead of `--seeds`.
    #[arg(long)]
    seconds: Option<u64>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.regions {
        let options = RegionOptions {
            steps: arguments.steps.unwrap_or(RegionOptions::default().steps),
            canary: arguments.region_canary,
            trace_lines: arguments.trace_lines,
        };
        let replay_flags = format!("--regions --steps {}", options.steps);
        run_all::<RegionStatistics>(&arguments, Vec::new(), &replay_flags, |seed| {
            run_regions(seed, options)
        })
    } else if arguments.cluster {
        let defaults = ClusterOptions::default();
        let options = ClusterOptions {
            steps: arguments.steps.unwrap_or(defaults.steps),
            canary: arguments.cluster_canary,
            trace_lines: arguments.trace_lines,
        };
        let replay_flags = format!("--cluster --steps {}", options.steps);
        run_all::<ClusterStatistics>(&arguments, cluster_regression_seeds(), &replay_flags, |seed| {
            run_cluster(seed, options)
        })
    } else {
        let options = Options {
            steps: arguments.steps.unwrap_or(Options::default().steps),
            orders: arguments.orders,
            canary: arguments.canary,
            trace_lines: arguments.trace_lines,
        };
        let (regression, replay_flags) = match options.orders {
            true => (Vec::new(), format!("--orders --steps {}", options.steps)),
            false => (regression_seeds(), format!("--steps {}", options.steps)),
        };
        run_all::<Statistics>(&arguments, regression, &replay_flags, |seed| run(seed, options))
    }
}

fn run_all<T: Default + AddAssign + Display>(
    arguments: &Arguments,
    regression: Vec<u64>,
    replay_flags: &str,
    run: impl Fn(u64) -> Result<T, ScheduleFailure>,
) -> ExitCode {
    let started = Instant::now();
    let deadline = arguments
        .seconds
        .map(|seconds| started + Duration::from_secs(seconds));
    let count = if deadline.is_some() {
        u64::MAX
    } else {
        arguments.seeds
    };
    let has_canary = arguments.canary.is_some() || arguments.cluster_canary.is_some();
    let regression = if has_canary { Vec::new() } else { regression };
    let seeds = regression
        .into_iter()
        .chain((0..count).map(|index| arguments.first_seed.wrapping_add(index)));
    let mut total = T::default();
    for seed in seeds {
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            break;
        }
        match run(seed) {
            Ok(statistics) => total += statistics,
            Err(failure) => {
                for line in &failure.trace {
                    println!("{line}");
                }
                println!("{total}\nFAILED {failure}");
                println!(
                    "to reproduce: cargo run -p simulator -- --first-seed {seed} --seeds 1 {replay_flags}"
                );
                return ExitCode::FAILURE;
            }
        }
    }
    println!(
        "{total}\nall invariants held, in {:.1} s",
        started.elapsed().as_secs_f64()
    );
    ExitCode::SUCCESS
}
