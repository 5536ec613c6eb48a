//! Renders rsyslog's configuration, which ships the logs of a host's services to the store in `[logs]`.
//!
//! Delivery is at least once, whichever process crashes: a file's offset is saved only after its lines are
//! queued, the queue is on disk, and lines leave it only when `shanraq monitor logs deliver` confirms that the store
//! has them. A line delivered twice becomes one document. rsyslog's own `omelasticsearch` (8.2302) is
//! unsuitable: it drops whole batches when the store is not ready or rejects the password, and it cannot mark
//! lines as permanently rejected.

use super::HEADER;
use crate::{Host, LogStore, Topology};
use std::fmt::Write;
use std::path::Path;

/// The configuration under the local supervisor and in a pod, where services log to files.
pub const FILE: &str = "shipper.conf";
/// The configuration under systemd, where services log to the journal.
pub const JOURNAL_FILE: &str = "shipper-journal.conf";

/// The maximum number of queued lines. When the queue is full, rsyslog pauses reading.
const QUEUE_LINES_MAX: u32 = 20_000_000;
/// A pod's queue shares a small volume with the service's data.
const POD_QUEUE_LINES_MAX: u32 = 500_000;
/// Lines per request to the store.
const BATCH_LINES: u32 = 1_000;

pub fn config(topology: &Topology, host: &Host, store: &LogStore) -> String {
    let log = &host.directories.log;
    let (queue_lines_max, own) = match topology.is_pod(host) {
        true => (POD_QUEUE_LINES_MAX, "/dev/stdout".to_owned()),
        false => (QUEUE_LINES_MAX, log.join("shipper.log").display().to_string()),
    };
    let mut text = format!(
        "# {HEADER}
global(workDirectory=\"{work}\" maxMessageSize=\"1m\" parser.escapeControlCharactersOnReceive=\"off\")
main_queue(queue.type=\"Direct\")
module(load=\"imfile\" mode=\"inotify\")
module(load=\"omprog\")

template(name=\"line\" type=\"list\") {{
    constant(value=\"{{\")
    property(outname=\"file\" name=\"$!metadata!filename\" format=\"jsonf\")
    constant(value=\",\")
    property(outname=\"offset\" name=\"$!metadata!fileoffset\" format=\"jsonf\")
    constant(value=\",\")
    property(outname=\"unit\" name=\"$!_SYSTEMD_UNIT\" format=\"jsonf\")
    constant(value=\",\")
    property(outname=\"moment\" name=\"timereported\" dateFormat=\"rfc3339\" format=\"jsonf\")
    constant(value=\",\")
    property(outname=\"priority\" name=\"syslogseverity\" format=\"jsonf\")
    constant(value=\",\")
    property(outname=\"line\" name=\"msg\" format=\"jsonf\")
    constant(value=\"}}\\n\")
}}

ruleset(name=\"ship\" queue.type=\"Disk\" queue.filename=\"lines\" queue.size=\"{queue_lines_max}\" queue.maxFileSize=\"16m\"
        queue.checkpointInterval=\"1\" queue.dequeueBatchSize=\"{BATCH_LINES}\" queue.workerThreads=\"1\" queue.timeoutEnqueue=\"2000000000\"
        queue.timeoutShutdown=\"1000\") {{
    action(type=\"omprog\" name=\"store\" binary=\"{deliver}\" template=\"line\"
           confirmMessages=\"on\" confirmTimeout=\"120000\" useTransactions=\"on\" closeTimeout=\"2000\" killUnresponsive=\"on\"
           output=\"{own}\" action.resumeRetryCount=\"-1\" action.resumeInterval=\"1\" action.resumeIntervalMax=\"15\")
}}
",
        work = host.directories.shipper().display(),
        deliver = deliver_command(topology, host, store),
    );
    for kind in topology.processes(host) {
        // Shipping the shipper's own log would create a feedback loop.
        if matches!(kind, crate::ProcessKind::Shipper | crate::ProcessKind::Postgres) {
            continue;
        }
        text += &file_input(&log.join(format!("{kind}.log")), kind.as_str());
    }
    if host.has(crate::Role::Postgres) {
        text += &file_input(&host.directories.postgres_log().join("*.json"), "postgres");
    }
    let _ = write!(
        text,
        "
template(name=\"own\" type=\"string\" string=\"%timereported:::date-rfc3339% %syslogseverity-text:::uppercase% rsyslog: %msg%\\n\")
action(type=\"omfile\" file=\"{own}\" template=\"own\")
"
    );
    text
}

/// A file input. Its offset is saved only after the lines are queued.
fn file_input(file: &Path, tag: &str) -> String {
    format!(
        "input(type=\"imfile\" file=\"{}\" tag=\"{tag}\" ruleset=\"ship\" addMetadata=\"on\" reopenOnTruncate=\"on\" persistStateAfterSubmission=\"on\")\n",
        file.display()
    )
}

/// The configuration that reads all Shanraq units' logs from the systemd journal.
pub fn journal_config(host: &Host) -> String {
    format!(
        "# {HEADER}
module(load=\"imjournal\" StateFile=\"journal\" PersistStateInterval=\"100\" Ratelimit.Interval=\"0\")
if $inputname == \"imjournal\" then {{
    # What systemd itself says of a unit, such as how it ended.
    if $!_PID == \"1\" and $!UNIT startswith \"shanraq-\" then set $!_SYSTEMD_UNIT = $!UNIT;
    if $!_SYSTEMD_UNIT startswith \"shanraq-\" and $!_SYSTEMD_UNIT != \"shanraq-shipper.service\" then call ship
    stop
}}
include(file=\"{}\")
",
        host.directories.config.join(FILE).display()
    )
}

/// The `shanraq monitor logs deliver` command line. It contains no secret.
fn deliver_command(topology: &Topology, host: &Host, store: &LogStore) -> String {
    let mut command = format!(
        "{} monitor logs deliver --host {} --to {} --refused {}",
        topology.programs.shanraq.display(),
        host.name,
        store.to,
        host.directories.log.join("refused.log").display()
    );
    let files = [
        ("credentials-file", &store.credentials_file),
        ("ca-file", &store.ca_file),
    ];
    for (name, file) in files {
        if let Some(file) = file {
            let _ = write!(command, " --{name} {}", file.display());
        }
    }
    if let Some(proxy) = &store.proxy {
        let _ = write!(command, " --proxy {proxy}");
    }
    if store.allow_tls12 {
        command += " --allow-tls12";
    }
    command
}
