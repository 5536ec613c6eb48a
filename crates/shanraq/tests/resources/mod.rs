//! No permitted request, and no ordinary limit, ends a node.

mod crowd;
mod generated;
mod growth;
mod grpc;
mod hits;
mod inputs;
mod operations;
mod state;
mod surroundings;

use harness::client::Client;

fn memory_setting(limit_mib: u64) -> String {
    format!("[node]\nmemory_bytes_max = {}\n", limit_mib << 20)
}

/// What the budget sets aside for the program itself. An unoptimized build maps twice as much code.
const PROGRAM_MIB: u64 = 64;

/// A size in the text of `/proc/PID/status`. A process that has ended lists none.
pub(crate) fn status_kibibytes(status: &str, name: &str) -> Option<u64> {
    let value = status.split_whitespace().skip_while(|it| *it != name).nth(1)?;
    value.parse().ok()
}

/// The most memory that the node has had resident since the last call. The code of a debug build counts up to [`PROGRAM_MIB`].
fn take_peak_mib(client: &Client) -> u64 {
    let process = format!("/proc/{}", client.get("/status")["process_id"]);
    let status = std::fs::read_to_string(format!("{process}/status")).unwrap();
    std::fs::write(format!("{process}/clear_refs"), "5").unwrap();
    let mebibytes = |name: &str| status_kibibytes(&status, name).unwrap() >> 10;
    let is_optimized = !harness::binary::path().contains("/debug/");
    let excess_code = mebibytes("RssFile:").saturating_sub(PROGRAM_MIB);
    mebibytes("VmHWM:") - if is_optimized { 0 } else { excess_code }
}

fn metric(client: &Client, series: &str) -> f64 {
    let text = client.get_text("/metrics");
    text.lines()
        .find_map(|it| it.strip_prefix(series))
        .unwrap()
        .trim()
        .parse()
        .unwrap()
}
