//! A short deterministic simulation, so that plain `cargo test` covers crashes and disk faults.
//! `testing/simulator` has the long runs.

#[test]
fn the_node_keeps_its_invariants_on_a_faulty_disk() {
    for seed in simulator::regression_seeds().into_iter().chain(1_000..1_050) {
        if let Err(failure) = simulator::run(seed, simulator::Options::default()) {
            panic!("{failure}\n{}", failure.trace.join("\n"));
        }
    }
}
