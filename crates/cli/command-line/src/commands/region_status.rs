//! The output of `shanraq cluster region`: the regions' status, and the report on a move of the home.

use crate::output;
use anyhow::Result;
use backup::timestamp::format_timestamp;
use disaster_recovery::region::status::{self, Status};
use disaster_recovery::region::{Move, RegionControl};
use ledger::TimestampNs;
use regions::Failover;
use serde_json::{Value, json};

/// Prints the status. Returns whether nothing needs attention.
pub fn run(control: &RegionControl, json: bool) -> Result<bool> {
    let Status {
        record,
        sites,
        lag_seconds,
        problems,
    } = status::observe(control)?;
    let writer = record.writer.as_ref().map(|writer| writer.name.as_str());
    if json {
        let shards = record.shards.iter().map(|(shard, part)| {
            json!({ "shard": shard, "pairing": part.pairing, "writer": part.writer.as_ref().map(|it| &it.name) })
        });
        let status = json!({
            "healthy": problems.is_empty(),
            "problems": problems,
            "home": record.home,
            "generation": record.generation,
            "pairing": record.pairing,
            "writer": writer,
            "shards": shards.collect::<Vec<_>>(),
            "lag_seconds": lag_seconds,
            "failover_paused": record.is_paused,
            "degrading_allowed": record.is_degrading_allowed,
            "next_drill": record.drill.map(|drill| time(drill.due_ns)),
            "regions": sites,
            "failovers": record.failovers.iter().rev().map(failover_json).collect::<Vec<_>>(),
        });
        println!("{status}");
        return Ok(problems.is_empty());
    }
    let lag = lag_seconds
        .map(|lag| format!(", lag {lag:.2} s"))
        .unwrap_or_default();
    let (home, pairing, writer) = (&record.home, record.pairing.name(), writer.unwrap_or("none"));
    println!(
        "home {home}, {pairing}{lag}; generation {}, writer {writer}",
        record.generation
    );
    for (shard, part) in record.shards.iter().filter(|_| record.has_added_shards()) {
        let writer = part.writer.as_ref().map_or("none", |it| it.name.as_str());
        println!("  shard {shard}: {}, writer {writer}", part.pairing.name());
    }
    for problem in &problems {
        println!("  ! {problem}");
    }
    for site in &sites {
        let behind = site
            .staleness_seconds
            .filter(|_| !site.deposed)
            .map(|seconds| format!(", at most {seconds:.1} s behind"));
        let nodes = match site.role {
            "witness" => String::new(),
            _ => format!("{} nodes respond{}", site.nodes, behind.unwrap_or_default()),
        };
        println!(
            "{}",
            format!("{:<16} {:<8} {nodes}", site.name, site.role).trim_end()
        );
    }
    if let Some(drill) = record.drill {
        println!(
            "next drill at {}, then every {} days",
            time(drill.due_ns),
            drill.every_days
        );
    }
    record.failovers.iter().rev().for_each(print_failover);
    Ok(problems.is_empty())
}

fn time(nanoseconds: u64) -> String {
    format_timestamp(TimestampNs(nanoseconds))
}

fn failover_json(failover: &Failover) -> Value {
    json!({
        "generation": failover.generation,
        "kind": failover.kind,
        "from": failover.from,
        "to": failover.to,
        "time": time(failover.decided_ns),
        "validation": failover.validation.as_ref().map(|validation| json!({
            "passed": validation.has_passed(),
            "has_copied_blocks": validation.has_copied_blocks,
            "balanced": validation.is_balanced,
            "surviving_height": validation.surviving.height,
        })),
        "gap": failover.gap.as_ref().map(|gap| json!({
            "after_height": gap.after.height,
            "from": time(gap.after.time_ns),
            "until": time(failover.decided_ns),
            "salvage": gap.salvage,
            "closed_because": gap.closed_because,
        })),
    })
}

fn print_failover(failover: &Failover) {
    let Failover {
        generation, from, to, ..
    } = failover;
    println!(
        "generation {generation}: {} from {from} to {to} at {}",
        failover.kind.name(),
        time(failover.decided_ns)
    );
    let result = |passed| if passed { "yes" } else { "NO" };
    match &failover.validation {
        Some(validation) => println!(
            "    validation: every copied block is present: {}; every ledger balances: {}",
            result(validation.has_copied_blocks),
            result(validation.is_balanced)
        ),
        None => println!("    validation: not finished"),
    }
    let Some(gap) = &failover.gap else {
        return;
    };
    println!(
        "    gap: writes after block {} at {} may be lost",
        gap.after.height,
        time(gap.after.time_ns)
    );
    if let Some(salvage) = gap.salvage {
        println!(
            "    salvaged: {} transfers in {} blocks",
            salvage.transfers, salvage.blocks
        );
    }
    if let Some(note) = &gap.closed_because {
        output::print_line(&format!("    closed: {note}"));
    }
}

/// Prints moves of the home. Returns whether each passed its validation, within the time limit if there is one.
pub fn print_moves(moves: &[Move], json: bool, within_seconds: Option<u64>) -> Result<bool> {
    let has_passed = moves.iter().all(|it| it.has_passed(within_seconds));
    if json {
        let to_json = |it: &Move| json!({ "home": it.home, "seconds": it.duration.as_secs_f64(), "failover": it.failover.as_ref().map(failover_json) });
        println!(
            "{}",
            json!({ "passed": has_passed, "moves": moves.iter().map(to_json).collect::<Vec<_>>() })
        );
        return Ok(has_passed);
    }
    for Move {
        failover,
        home,
        duration,
    } in moves
    {
        match failover {
            Some(failover) => {
                println!(
                    "{home} is the home; it had a writer after {:.1} s",
                    duration.as_secs_f64()
                );
                print_failover(failover);
            }
            None => println!("{home} is the home already"),
        }
    }
    if let Some(limit) = within_seconds {
        println!(
            "the drill {} (limit {limit} s)",
            if has_passed { "passed" } else { "failed" }
        );
    }
    Ok(has_passed)
}
