//! How a memory limit is divided.

const MIB: u64 = 1 << 20;

/// The smallest limit that a node accepts as a setting.
pub const LIMIT_BYTES_MIN: u64 = 256 * MIB;

/// The parts of a limit, in bytes. The remainder is for the program, its stacks, the index and the allocator's free lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shares {
    pub limit: u64,
    /// Accounts, holds and scheduled transfers.
    pub state: u64,
    pub caches: u64,
    /// The windows of transaction monitoring.
    pub monitoring: u64,
    /// Large requests that book payments.
    pub payments: u64,
    /// All other large requests.
    pub requests: u64,
    /// Small requests. Payments and other requests each have this much.
    pub small_requests: u64,
    /// Bodies that are being received or sent.
    pub buffers: u64,
}

impl Shares {
    /// The shares of requests stop growing once they can keep all cores busy, and the state gets what they leave.
    pub fn new(limit: u64, cores: u64) -> Self {
        let payments = (limit / 12).min(cores * 128 * MIB);
        let requests = (limit / 8).min(cores * 192 * MIB);
        let small_requests = (limit / 64).min(cores * 64 * MIB);
        let buffers = (limit / 64).min(cores * 32 * MIB);
        let (caches, monitoring) = (limit / 10, limit / 4);
        let assigned = payments + requests + 2 * small_requests + buffers + caches + monitoring;
        Self {
            limit,
            state: usable_bytes(limit).saturating_sub(assigned).max(limit / 10),
            caches,
            monitoring,
            payments,
            requests,
            small_requests,
            buffers,
        }
    }

    /// The most that live allocations should take together.
    pub fn usable(&self) -> u64 {
        usable_bytes(self.limit)
    }
}

fn usable_bytes(limit: u64) -> u64 {
    (limit - limit / 6).saturating_sub(64 * MIB)
}
