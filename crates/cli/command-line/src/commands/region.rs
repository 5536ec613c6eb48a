//! `shanraq cluster region`: argument parsing. The procedures are in `disaster_recovery::region`.

use super::{region_rejoin, region_salvage, region_status};
use crate::terminal::print_notice;
use anyhow::Result;
use clap::{Args, Subcommand};
use disaster_recovery::region::RegionControl;
use std::path::PathBuf;

/// Show and move the home region of a cluster that spans regions.
#[derive(Debug, Args)]
pub struct RegionArgs {
    /// The directory of a local cluster started with `cluster up`.
    #[arg(long, global = true, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The `cluster.toml` of a cluster on dedicated hosts, with `secrets` next to it, instead of --dir.
    #[arg(long, global = true, conflicts_with = "dir")]
    topology: Option<PathBuf>,
    /// Print one JSON object.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the home region, each region's lag, and the failovers with their gaps. Exits with 2 if anything needs
    /// attention.
    Status,
    /// Move the home to the partner region without losing anything. Writes pause for a few seconds.
    Switchover {
        /// The region that should become the home. Nothing is done if it already is.
        #[arg(long)]
        to: String,
    },
    /// Switch over to the partner region and back, and report how long each took. Exits with 2 if one took too
    /// long or failed its validation.
    Drill {
        /// The longest acceptable time without a writer, in seconds.
        #[arg(long, default_value_t = 15)]
        within_seconds: u64,
    },
    /// Let the nodes run the drill by themselves at regular times. A drill that cannot start and return within an
    /// hour is given up, and raises an alert.
    ScheduleDrill {
        /// The time of the first drill, such as 2027-01-03T02:00:00Z.
        #[arg(long, value_name = "TIME", required_unless_present = "off")]
        at: Option<jiff::Timestamp>,
        /// The number of days between drills.
        #[arg(long, default_value_t = 91, value_parser = clap::value_parser!(u16).range(1..=366))]
        every_days: u16,
        /// Remove the schedule.
        #[arg(long, conflicts_with_all = ["at", "every_days"])]
        off: bool,
    },
    /// Make a region the home although the current home does not hand over. It waits until no writer can hold a
    /// permit, which takes 25 s.
    Failover {
        /// The region that should become the home.
        #[arg(long)]
        to: String,
        /// Accept that acknowledged writes of any durability may be lost. Needed unless the regions are paired.
        #[arg(long)]
        accept_loss: bool,
    },
    Rejoin(region_rejoin::RejoinArgs),
    /// Let every `region` ledger accept writes without the partner, until the regions are paired again.
    Degrade {
        /// Stop those ledgers again.
        #[arg(long)]
        undo: bool,
    },
    /// Turn automatic failover off, before planned downtime of the home region.
    Pause,
    /// Turn automatic failover on again.
    Resume,
    /// Record that a failover's lost writes have been dealt with. This ends its alert.
    CloseGap {
        /// The generation that the failover began, as `status` shows it.
        generation: u64,
        /// What was done about the lost writes, in at most 500 characters. Leave out personal data.
        #[arg(long)]
        note: String,
    },
    /// Print what this host's PostgreSQL holds above a height. Used by `rejoin`.
    #[command(hide = true)]
    Salvage(region_salvage::SalvageArgs),
}

/// Runs the command. Returns false if the result is negative.
pub fn run(args: &RegionArgs) -> Result<bool> {
    if let Action::Salvage(salvage) = &args.action {
        return region_salvage::run(salvage).map(|()| true);
    }
    let control = RegionControl::open(
        &args.dir,
        args.topology.as_deref(),
        server::build_runtime()?,
        Box::new(print_notice),
    )?;
    let message = match &args.action {
        Action::Status => return region_status::run(&control, args.json),
        Action::Switchover { to } => {
            return region_status::print_moves(&[control.switch_over(to)?], args.json, None);
        }
        Action::Failover { to, accept_loss } => {
            return region_status::print_moves(&[control.fail_over(to, *accept_loss)?], args.json, None);
        }
        Action::Drill { within_seconds } => {
            return region_status::print_moves(&control.drill()?, args.json, Some(*within_seconds));
        }
        Action::ScheduleDrill { at, every_days, .. } => {
            control.schedule_drill(*at, *every_days)?;
            at.map_or("no drill is scheduled", |_| "the drill is scheduled")
        }
        Action::Rejoin(rejoin) => return region_rejoin::run(&control, rejoin, args.json).map(|()| true),
        Action::Degrade { undo } => {
            control.allow_degrading(!undo)?;
            match undo {
                true => "region ledgers wait for the partner again",
                false => "region ledgers accept writes as local until the regions are paired again",
            }
        }
        Action::Pause | Action::Resume => {
            let is_paused = matches!(args.action, Action::Pause);
            control.set_paused(is_paused)?;
            if is_paused {
                "automatic failover is off"
            } else {
                "automatic failover is on"
            }
        }
        Action::CloseGap { generation, note } => {
            control.close_gap(*generation, note)?;
            "the gap is closed"
        }
        Action::Salvage(_) => unreachable!("it was handled above"),
    };
    match args.json {
        true => println!("{}", serde_json::json!({ "result": message })),
        false => println!("{message}"),
    }
    Ok(true)
}
