//! A schedule's parameters, drawn from its seed: fault kinds, fault rates and size limits.

use faulty_storage::FaultRates;
use ledger::TimestampNs;
use ledger_model::GeneratorConfig;
use node::NodeOptions;
use rand::rngs::StdRng;
use rand::{Rng, RngExt};

/// The simulated node's data directory.
pub const DATA_DIRECTORY: &str = "/data";

pub struct Profile {
    pub node: NodeOptions,
    pub history: history::Options,
    /// The shape of the generated workload.
    pub workload: GeneratorConfig,
    /// How many clients there are.
    pub client_count: usize,
    /// Steps between crashes, on average; 0: none.
    pub crash_every: u32,
    /// Steps between planned faults of single operations, on average; 0: none.
    pub fault_every: u32,
    pub fault_rates: FaultRates,
    /// One in this many restarts flips a bit first; 0: none.
    pub flip_one_in: u32,
    /// Steps between filling and freeing the disk, on average; 0: never.
    pub fill_every: u32,
    /// The minimum number of rows that the ledger keeps in memory; it looks older ones up in the index.
    pub generation_rows: u32,
    /// The seed of the changes to limits, freezes and periods, if the schedule has any.
    pub controls_seed: Option<u64>,
}

impl Profile {
    pub fn draw(seed: u64, random: &mut StdRng) -> Self {
        let controls_seed = (seed % 5 == 3).then_some(seed);
        let mut pick = |choices: &[u64]| choices[(random.next_u64() % choices.len() as u64) as usize];
        let node = NodeOptions {
            queue_requests_max: pick(&[2, 8, 64]) as usize,
            queue_events_max: pick(&[8, 64, 4_096]) as usize,
            block_events_max: pick(&[4, 32, 1_024]) as usize,
            block_bytes_max: pick(&[2_048, 16_384, 1 << 20]) as usize,
            snapshot_rows: pick(&[8, 32, 128, 100_000]),
            snapshot_every_blocks: if seed % 7 == 2 { 16 } else { 100_000 },
            index_lag_rows_max: pick(&[16, 64, 100_000]),
            disk_reserve_bytes: pick(&[0, 0, 48 << 10]),
            segment_bytes: pick(&[8 << 10, 32 << 10, 64 << 10, 256 << 10]),
            index_flush_rows: pick(&[8, 32, 64, 512]) as u32,
            ..NodeOptions::new(DATA_DIRECTORY)
        };
        let history = history::Options {
            flush_rows: node.index_flush_rows,
            flush_metadata_bytes: pick(&[512, 1 << 20]),
            merge_fan_in: pick(&[2, 3, 8]) as u32,
            store_file_bytes: pick(&[16 << 10, 1 << 20]),
            entropy: crate::timing::entropy,
        };
        let workload = GeneratorConfig {
            account_id_max: pick(&[6, 12, 40]).into(),
            id_reuse_window: pick(&[20, 400]).into(),
            events_max: pick(&[1, 6, 12, 30]) as usize,
            // A schedule with limits starts 40 s before the end of an hour or a day.
            start_time: TimestampNs(
                1_000_000_000 * controls_seed.map_or(1_000, |seed| (23 + seed % 2) * 3_600 - 40),
            ),
        };
        // Each kind of fault is absent from some schedules, which makes their failures easier to diagnose.
        let fault_rates = FaultRates {
            read_ppm: pick(&[0, 0, 0, 500]) as u32,
            write_ppm: pick(&[0, 0, 0, 1_000]) as u32,
            sync_ppm: pick(&[0, 0, 0, 1_000]) as u32,
            flip_ppm: pick(&[0, 0, 0, 500]) as u32,
        };
        let profile = Self {
            node,
            history,
            workload,
            client_count: pick(&[1, 3, 8]) as usize,
            crash_every: pick(&[0, 40, 80, 80, 150]) as u32,
            fault_every: pick(&[0, 0, 60, 150]) as u32,
            fault_rates,
            flip_one_in: pick(&[0, 0, 2]) as u32,
            fill_every: pick(&[0, 0, 30, 60]) as u32,
            generation_rows: pick(&[1, 16, 4_096]) as u32,
            controls_seed,
        };
        if random.random_range(0..4) == 0 {
            // A schedule with crashes as the only fault.
            return Self {
                fault_every: 0,
                fault_rates: FaultRates::default(),
                flip_one_in: 0,
                fill_every: 0,
                ..profile
            };
        }
        profile
    }

    /// Whether the disk fails at random.
    pub fn has_random_disk_faults(&self) -> bool {
        self.fault_rates != FaultRates::default()
    }
}
