//! Small scenarios with a crash of each shard after each step: every append, commit and transmission.

use crate::simulation::fixtures::{bank, capped, chain, customer, hold, id_on, post, refund, transfer, void};
use crate::simulation::world::{Crash, World};
use crate::simulation::{Checked, SECOND_NS, ensure};
use ledger::{AccountId, Balances};
use shards::Chain;

struct Scenario {
    name: &'static str,
    shards: usize,
    /// Sent one after the other.
    chains: Vec<Chain>,
}

fn single_transfer() -> Scenario {
    Scenario {
        name: "a transfer",
        shards: 2,
        chains: vec![chain(&[transfer(10, bank(0), customer(1), 70)])],
    }
}

fn scenarios() -> Vec<Scenario> {
    let scenario = |name, shards, chains| Scenario { name, shards, chains };
    let through_two_shards = |amount| {
        chain(&[
            transfer(10, capped(1), customer(2), 70),
            transfer(11, customer(2), bank(0), amount),
        ])
    };
    let (first, second) = (id_on(1, 10), id_on(1, 11));
    let payment = transfer(first, bank(1), customer(0), 70);
    let held = |timeout| chain(&[hold(payment, timeout)]);
    vec![
        single_transfer(),
        scenario("a chain on three shards", 3, vec![through_two_shards(50)]),
        scenario(
            "a chain that one participant refuses",
            3,
            vec![through_two_shards(71)],
        ),
        scenario(
            "a transfer that the coordinator refuses",
            2,
            vec![chain(&[transfer(10, customer(0), bank(1), 1)])],
        ),
        scenario(
            "a partial post",
            2,
            vec![held(0), chain(&[post(second, first, 30)])],
        ),
        scenario("a void", 2, vec![held(0), chain(&[void(second, first)])]),
        scenario("an expiry", 2, vec![held(2)]),
        scenario(
            "a refund",
            2,
            vec![chain(&[payment]), refund(second, &payment, 70)],
        ),
    ]
}

/// Returns the number of steps and every account's totals. Crashes are planned by step, counted from 1.
fn run(scenario: &Scenario, crashes: &[(usize, Crash)]) -> Checked<(usize, Vec<(AccountId, Balances)>)> {
    let mut world = World::new(scenario.shards, None)?;
    let start = world.steps;
    world.planned_crashes = crashes
        .iter()
        .map(|(step, crash)| (start + step, *crash))
        .collect();
    for chain in &scenario.chains {
        _ = world.call(chain.clone())?;
    }
    world.time_ns += 3 * SECOND_NS;
    world.run_until(|world| world.nodes.iter().all(|node| node.ledger.next_expiry().is_none()))?;
    world.settle()?;
    let steps = world.steps - start;
    world.planned_crashes.clear();
    world.check_settled()?;
    world.check_requests()?;
    let totals = world.nodes.iter().flat_map(|node| {
        let own = node.ledger.accounts().filter(|it| node.shards.owns(it.id.0));
        own.map(|account| (account.id, account.balances))
    });
    Ok((steps, totals.collect()))
}

/// Each shard, back at once or after the coordinator's timeout. A single crash may also keep the entries that are not
/// final.
fn crashes(shards: usize, depth: usize) -> Vec<Crash> {
    let mut crashes = Vec::new();
    for shard in 0..shards {
        for keeps in [0, usize::MAX]
            .into_iter()
            .filter(|keeps| *keeps == 0 || depth == 1)
        {
            for outage_ns in [0, 12 * SECOND_NS] {
                crashes.push(Crash {
                    shard,
                    keeps,
                    outage_ns,
                });
            }
        }
    }
    crashes
}

/// Runs the scenario with every further crash after the planned ones, up to `depth` in all. Returns the number of runs.
fn explore(
    scenario: &Scenario,
    planned: &[(usize, Crash)],
    depth: usize,
    expected: &[(AccountId, Balances)],
) -> usize {
    let checked = run(scenario, planned).and_then(|(steps, totals)| {
        ensure!(totals == expected, "the totals differ from those without a crash");
        Ok(steps)
    });
    let steps = checked.unwrap_or_else(|it| panic!("{}, with {planned:?}: {it}", scenario.name));
    let mut runs = 1;
    if planned.len() < depth {
        for step in planned.last().map_or(1, |(step, _)| step + 1)..=steps {
            for crash in crashes(scenario.shards, depth) {
                runs += explore(scenario, &[planned, &[(step, crash)]].concat(), depth, expected);
            }
        }
    }
    runs
}

fn explore_to_depth(scenario: &Scenario, depth: usize) {
    let (_, expected) = run(scenario, &[]).unwrap();
    let runs = explore(scenario, &[], depth, &expected);
    println!("{}: {runs} runs with up to {depth} crashes", scenario.name);
    assert!(runs > 50 * depth);
}

#[test]
fn a_crash_after_any_step_changes_no_total() {
    for scenario in scenarios() {
        explore_to_depth(&scenario, 1);
    }
}

#[test]
fn two_crashes_after_any_steps_of_a_transfer_change_no_total() {
    explore_to_depth(&single_transfer(), 2);
}
