//! Checks that Prometheus and Alertmanager accept their rendered files, and tests every alert with series
//! that must fire it and series that must not.

mod delivery;
mod situations;
use crate::support;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;
use support::{fixed_certificates, fixed_secrets, monitored};
use topology::{Machine, TlsMode, render};

const MACHINE: Machine = Machine {
    memory_bytes: 32 << 30,
    disk_bytes: 512 << 30,
};

/// The monitor's rendered files, installed in a temporary directory.
struct MonitorFiles(tempfile::TempDir);

impl MonitorFiles {
    fn new(tls: TlsMode) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("shqm")
            .tempdir_in("/tmp")
            .unwrap();
        let mut topology = monitored();
        topology.tls = Some(tls);
        topology.hosts[0].directories.config = directory.path().to_owned();
        let mut secrets = fixed_secrets();
        secrets.certificates = (tls == TlsMode::On).then(|| fixed_certificates(&topology));
        let files = render(&topology, &topology.hosts[0], MACHINE, &secrets);
        topology::write_host(directory.path(), &files).unwrap();
        Self(directory)
    }

    fn path_of(&self, name: &str) -> String {
        self.0.path().join("monitor").join(name).display().to_string()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path_of(name)).unwrap()
    }
}

fn run(program: &str, arguments: &[&str]) -> (bool, String) {
    // With Go's default, promtool spends much of its time collecting garbage.
    let output = Command::new(program)
        .env("GOGC", "800")
        .args(arguments)
        .output()
        .unwrap();
    let combined = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&combined).into_owned(),
    )
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_and_alertmanager_accept_their_files_and_reject_corrupt_ones() {
    for tls in [TlsMode::Off, TlsMode::On] {
        let monitor = MonitorFiles::new(tls);
        let [prometheus, history, alertmanager, web] =
            ["prometheus.yml", "history.yml", "alertmanager.yml", "web.yml"]
                .map(|name| monitor.path_of(name));
        // promtool requires the token file, which an operator would provide.
        let without_token_file = monitor
            .read("prometheus.yml")
            .replace("/etc/shanraq/metrics.token", &web);
        fs::write(&prometheus, without_token_file).unwrap();
        for file in [&prometheus, &history] {
            let (succeeded, output) = run("promtool", &["check", "config", file]);
            assert!(succeeded, "{output}");
        }
        let (succeeded, output) = run("amtool", &["check-config", &alertmanager]);
        assert!(succeeded, "{output}");
        // This check also parses the certificates, which here are placeholders.
        if tls == TlsMode::Off {
            let (succeeded, output) = run("promtool", &["check", "web-config", &web]);
            assert!(succeeded, "{output}");
        }
        for (file, from, to, program, args) in [
            (
                &prometheus,
                "scrape_interval",
                "scrape_intervals",
                "promtool",
                &["check", "config"][..],
            ),
            (
                &alertmanager,
                "receiver: nobody",
                "receiver: somebody",
                "amtool",
                &["check-config"],
            ),
        ] {
            let damaged = fs::read_to_string(file).unwrap().replacen(from, to, 1);
            fs::write(file, damaged).unwrap();
            assert!(!run(program, &[args, &[file.as_str()]].concat()).0, "{file}");
        }
    }
}

/// A test of one alert: the minutes of input, series that fire it once, and series that do not fire it. Each
/// series is its name followed by its values, with a sample every 15 s.
struct Case {
    alert: &'static str,
    minutes: u32,
    firing_series: &'static [&'static str],
    quiet_series: &'static [&'static str],
}

const fn case(
    alert: &'static str,
    minutes: u32,
    firing_series: &'static [&'static str],
    quiet_series: &'static [&'static str],
) -> Case {
    Case {
        alert,
        minutes,
        firing_series,
        quiet_series,
    }
}

/// A thousand write requests per second.
const WRITE_REQUESTS: &str =
    "shanraq_api_requests_total{operation=\"POST /v1/transfers\", code=\"200\"} 0+15000x900";
const RESPONSES: &str = "shanraq_api_request_seconds_count{operation=\"POST /v1/transfers\"} 0+15000x900";

#[rustfmt::skip]
const CASES: &[Case] = &[
    case("NobodyWrites", 2, &["haproxy_backend_active_servers{proxy=\"writer\", host=\"h1\"} 0+0x20", "haproxy_backend_active_servers{proxy=\"writer\", host=\"h2\"} 0+0x20"], &["haproxy_backend_active_servers{proxy=\"writer\", host=\"h1\"} 0+0x20", "haproxy_backend_active_servers{proxy=\"writer\", host=\"h2\"} 1+0x20"]),
    case("LedgerIsDown", 2, &["shanraq_probe_up{host=\"h1\"} 0+0x20"], &["shanraq_probe_up{host=\"h1\"} 0+0x20", "shanraq_probe_up{host=\"h2\"} 1+0x20"]),
    case("AnswersAreWrong", 3, &["shanraq_probe_requests_total{host=\"h1\", result=\"wrong\"} 0+0x5 1+0x20"], &["shanraq_probe_requests_total{host=\"h1\", result=\"wrong\"} 0+0x20", "shanraq_probe_requests_total{host=\"h1\", result=\"failed\"} 0+1x20"]),
    case("WriterChanged", 3, &["shanraq_epoch{host=\"h1\"} 4+0x10 5+0x9", "shanraq_epoch{host=\"h2\"} 4+0x10 5+0x9"], &["shanraq_epoch{host=\"h1\"} 4+0x20", "shanraq_epoch{host=\"h2\"} 0+0x10 4+0x9"]),
    case("PrimaryRefusesSessions", 1, &["shanraq_primary_refuses_seconds{host=\"h1\"} 0+15x20"], &["shanraq_primary_refuses_seconds{host=\"h1\"} 4+0x20"]),
    case("WritesWaitForStandbys", 2, &["patroni_quorum_standby{host=\"h1\"} 0+0x20"], &["patroni_quorum_standby{host=\"h1\"} 1+0x20"]),
    case("StandbyMissing", 20, &["patroni_quorum_standby{host=\"h1\"} 1+0x90"], &["patroni_quorum_standby{host=\"h1\"} 1+0x90", "patroni_quorum_standby{host=\"h2\"} 1+0x90"]),
    case("PrimaryChanged", 3, &["patroni_postgres_timeline{host=\"h1\"} 1+0x10 0x9", "patroni_postgres_timeline{host=\"h2\"} 1+0x10 2+0x9"], &["patroni_postgres_timeline{host=\"h1\"} 2+0x20"]),
    // A 2% failure rate pages; a tiny rate does not.
    case("RequestsFail", 30, &[WRITE_REQUESTS, "shanraq_api_requests_total{operation=\"POST /v1/transfers\", code=\"503\"} 0+300x900"], &[WRITE_REQUESTS, "shanraq_api_requests_total{operation=\"POST /v1/transfers\", code=\"503\"} 0+1x900"]),
    // 0.27 % for over three hours is 0.04 % of a day.
    case("RequestsFailNowAndThen", 200, &[WRITE_REQUESTS, "shanraq_api_requests_total{operation=\"POST /v1/transfers\", code=\"504\"} 0+40x900"], &[WRITE_REQUESTS, "shanraq_api_requests_total{operation=\"POST /v1/transfers\", code=\"400\"} 0+40x900"]),
    case("RequestsAreSlow", 60, &[RESPONSES, WRITE_REQUESTS, "shanraq_api_request_seconds_bucket{operation=\"POST /v1/transfers\", le=\"0.050000\"} 0+12000x900"], &[RESPONSES, WRITE_REQUESTS, "shanraq_api_request_seconds_bucket{operation=\"POST /v1/transfers\", le=\"0.050000\"} 0+14990x900"]),
    // 30 % for three hours is 4 % of a day.
    case("RequestsAreSlowNowAndThen", 180, &[RESPONSES, WRITE_REQUESTS, "shanraq_api_request_seconds_bucket{operation=\"POST /v1/transfers\", le=\"0.050000\"} 0+10500x900"], &[RESPONSES, WRITE_REQUESTS, "shanraq_api_request_seconds_bucket{operation=\"POST /v1/transfers\", le=\"0.050000\"} 0+14990x900"]),
    case("RequestsAreRefused", 15, &[WRITE_REQUESTS, "shanraq_api_requests_total{operation=\"Submit\", code=\"resource_exhausted\"} 0+1000x900"], &[WRITE_REQUESTS, "shanraq_api_requests_total{operation=\"GET /readyz\", code=\"503\"} 0+1000x900"]),
    case("NodeBehind", 5, &["shanraq_height{host=\"h1\"} 0+100x30", "shanraq_height{host=\"h2\"} 5+0x30"], &["shanraq_height{host=\"h1\"} 0+100x30", "shanraq_height{host=\"h2\"} -1+100x30"]),
    case("IndexBehind", 3, &["shanraq_index_lag_rows 200000+0x20"], &["shanraq_index_lag_rows 100000+0x20"]),
    case("JournalIsSlow", 15, &["shanraq_journal_append_seconds_bucket{le=\"0.1\"} 0+90x90", "shanraq_journal_append_seconds_bucket{le=\"1\"} 0+100x90", "shanraq_journal_append_seconds_bucket{le=\"+Inf\"} 0+100x90"], &["shanraq_journal_append_seconds_bucket{le=\"0.1\"} 0+100x90", "shanraq_journal_append_seconds_bucket{le=\"1\"} 0+100x90", "shanraq_journal_append_seconds_bucket{le=\"+Inf\"} 0+100x90"]),
    case("CertificateEnds", 20, &["shanraq_certificate_end_timestamp_seconds{host=\"h1\", certificate=\"own\"} 1200000+0x90"], &["shanraq_certificate_end_timestamp_seconds{host=\"h1\", certificate=\"own\"} 1300000+0x90"]),
    case("ErrorLogged", 5, &["shanraq_log_lines_total{host=\"h1\", level=\"error\"} 0+0x10 1+0x30"], &["shanraq_log_lines_total{host=\"h1\", level=\"error\"} 1+0x40"]),
    case("VersionsDiffer", 70, &["shanraq_build_info{host=\"h1\", version=\"1\", rules_known=\"1\"} 1+0x300", "shanraq_build_info{host=\"h2\", version=\"2\", rules_known=\"1\"} 1+0x300"], &["shanraq_build_info{host=\"h1\", version=\"1\", rules_known=\"1\"} 1+0x300", "shanraq_build_info{host=\"h2\", version=\"1\", rules_known=\"1\"} 1+0x300"]),
    case("TablesAreOld", 7, &["shanraq_projection_lag_seconds{host=\"h1\"} 0+0x40", "shanraq_projection_lag_seconds{host=\"h2\"} 90+0x40"], &["shanraq_projection_lag_seconds{host=\"h2\"} 30+0x40"]),
    case("NobodyMovesTheTables", 3, &["shanraq_projection_active{host=\"h1\"} 0+0x20"], &["shanraq_projection_active{host=\"h1\"} 0+0x20", "shanraq_projection_active{host=\"h2\"} 1+0x20"]),
    case("ArchiveBehind", 10, &["shanraq_archive_lag_seconds 1000+0x60"], &["shanraq_archive_lag_seconds 800+0x60"]),
    case("ArchiveWasRepaired", 2, &["shanraq_archive_repaired_blocks_total 3+0x20"], &["shanraq_archive_repaired_blocks_total 0+0x20"]),
    case("ArchiveKeepsFailing", 125, &["shanraq_archive_failures_total 0+1x520"], &["shanraq_archive_failures_total 0+1x9 9+0x510"]),
    case("RecoveryBundleIsOutdated", 65, &["shanraq_archive_bundle_missing_keys 1+0x280"], &["shanraq_archive_bundle_missing_keys 1+0x200 0+0x79"]),
    case("BackupIsOld", 20, &["shanraq_archive_point_timestamp_seconds{host=\"h1\"} -175000+0x90", "shanraq_archive_point_timestamp_seconds{host=\"h2\"} 0+0x90"], &["shanraq_archive_point_timestamp_seconds{host=\"h1\"} 0+0x90"]),
    case("NoBackup", 1570, &["shanraq_archive_point_timestamp_seconds{host=\"h1\"} 0+0x6400"], &["shanraq_archive_point_timestamp_seconds{host=\"h1\"} 0+0x6400", "shanraq_archive_point_timestamp_seconds{host=\"h2\"} 5+0x6400"]),
    case("DrillFailed", 1, &["shanraq_drill_failed{host=\"h1\"} 1+0x20"], &["shanraq_drill_failed{host=\"h1\"} 0+0x20"]),
    case("DrillOverdue", 370, &["shanraq_drill_overdue_seconds 0+15x1500"], &["shanraq_drill_overdue_seconds -90000+15x1500"]),
    case("PostgresLogNotArchived", 30, &["pg_stat_archiver_failed_count{host=\"h1\"} 0+1x200"], &["pg_stat_archiver_failed_count{host=\"h1\"} 7+0x200"]),
    case("HostLost", 2, &["up{job=\"node\", host=\"h1\"} 0+0x20", "up{job=\"etcd\", host=\"h1\"} 0+0x20", "up{job=\"node\", host=\"h2\"} 1+0x20"], &["up{job=\"node\", host=\"h1\"} 0+0x20", "up{job=\"etcd\", host=\"h1\"} 1+0x20"]),
    case("ProcessInterrupted", 3, &["haproxy_process_start_time_seconds{job=\"haproxy\", host=\"h1\"} 100+0x10 165+0x9", "up{job=\"haproxy\", host=\"h1\"} 1+0x20"], &["process_start_time_seconds{job=\"node\", host=\"h1\"} 100+0x10 101+0x9", "up{job=\"node\", host=\"h1\"} 1+0x20"]),
    case("HostInterrupted", 3, &["up{job=\"node\", host=\"h1\"} 1+0x8 0 1+0x9", "up{job=\"etcd\", host=\"h1\"} 1+0x8 0 1+0x9"], &["up{job=\"node\", host=\"h1\"} 1+0x8 0 1+0x9", "up{job=\"etcd\", host=\"h1\"} 1+0x20"]),
    case("Heartbeat", 1, &["up 1"], &[]),
    case("PostgresInterrupted", 3, &["patroni_postmaster_start_time{host=\"h1\"} 100+0x10 165+0x9", "patroni_postgres_running{host=\"h1\"} 1+0x20"], &["patroni_postmaster_start_time{host=\"h1\"} 100+0x20", "patroni_postgres_running{host=\"h1\"} 1+0x20"]),
    case("ProcessDown", 3, &["up{job=\"node\", host=\"h1\"} 0+0x20", "up{job=\"etcd\", host=\"h1\"} 1+0x20"], &["up{job=\"node\", host=\"h1\"} 1+0x20"]),
    case("EtcdWithoutLeader", 3, &["etcd_server_has_leader{host=\"h1\"} 0+0x20"], &["etcd_server_has_leader{host=\"h1\"} 1+0x20"]),
    case("EtcdNearlyFull", 7, &["etcd_mvcc_db_total_size_in_bytes 1600000000+0x40"], &["etcd_mvcc_db_total_size_in_bytes 1400000000+0x40"]),
    case("EtcdSnapshotIsLate", 20, &["up{job=\"etcd\", host=\"h1\"} 1+0x90", "shanraq_etcd_snapshot_due_timestamp_seconds{host=\"h1\"} 60+0x90"], &["up{job=\"etcd\", host=\"h1\"} 1+0x90", "shanraq_etcd_snapshot_due_timestamp_seconds{host=\"h1\"} 3600+0x90"]),
    case("PostgresDown", 3, &["pg_up{host=\"h1\"} 0+0x20"], &["pg_up{host=\"h1\"} 1+0x20"]),
    case("PostgresSessionsRunOut", 7, &["pg_stat_activity_count{host=\"h1\", state=\"idle\"} 100+0x40", "pg_stat_activity_count{host=\"h1\", state=\"active\"} 61+0x40"], &["pg_stat_activity_count{host=\"h1\", state=\"idle\"} 100+0x40", "pg_stat_activity_count{host=\"h2\", state=\"idle\"} 100+0x40"]),
    case("PostgresTransactionTooLong", 7, &["pg_stat_activity_max_tx_duration{host=\"h1\", state=\"active\"} 21601+15x40"], &["pg_stat_activity_max_tx_duration{host=\"h1\", state=\"active\"} 60+15x40"]),
    case("TransactionIdsRunOut", 70, &["pg_transaction_ids_age{host=\"h1\"} 1100000000+0x300"], &["pg_transaction_ids_age{host=\"h1\"} 250000000+0x300"]),
    case("FilesRunOut", 7, &["process_open_fds{job=\"node\"} 900+0x40", "process_max_fds{job=\"node\"} 1000+0x40"], &["process_open_fds{job=\"node\"} 700+0x40", "process_max_fds{job=\"node\"} 1000+0x40"]),
    case("SqlReadersWait", 7, &["shanraq_pooler_wait_seconds{host=\"h1\"} 6+0x40"], &["shanraq_pooler_wait_seconds{host=\"h1\"} 0+0x40"]),
    case("NetworkIsSlow", 5, &["shanraq_member_round_trip_seconds{host=\"h1\", member=\"h2\"} 0.001+0x17 0.02+0x9"], &["shanraq_member_round_trip_seconds{host=\"h1\", member=\"h2\"} 0.02+0x40"]),
    case("NetworkLosesPackets", 5, &["node_netstat_Tcp_RetransSegs{host=\"h1\"} 0+30x40", "node_netstat_Tcp_OutSegs{host=\"h1\"} 0+1500x40"], &["node_netstat_Tcp_RetransSegs{host=\"h1\"} 0+1x40", "node_netstat_Tcp_OutSegs{host=\"h1\"} 0+1500x40"]),
    case("ClockIsFarOff", 1, &["shanraq_clock_timestamp_seconds{host=\"h1\"} 3600+15x20", "node_time_seconds{host=\"h1\"} 0+15x20"], &["shanraq_clock_timestamp_seconds{host=\"h1\"} 1+15x20", "node_time_seconds{host=\"h1\"} -2+15x20"]),
    case("DiskFillsUp", 7, &["node_filesystem_avail_bytes{host=\"h1\", mountpoint=\"/\"} 19e9+0x40", "node_filesystem_size_bytes{host=\"h1\", mountpoint=\"/\"} 100e9+0x40"], &["node_filesystem_avail_bytes{host=\"h1\", mountpoint=\"/\"} 21e9+0x40", "node_filesystem_size_bytes{host=\"h1\", mountpoint=\"/\"} 100e9+0x40"]),
    case("DiskNearlyFull", 3, &["node_filesystem_avail_bytes{host=\"h1\", mountpoint=\"/\"} 4e9+0x40", "node_filesystem_size_bytes{host=\"h1\", mountpoint=\"/\"} 100e9+0x40"], &["node_filesystem_avail_bytes{host=\"h1\", mountpoint=\"/\"} 40e9+0x40", "node_filesystem_size_bytes{host=\"h1\", mountpoint=\"/\"} 1000e9+0x40"]),
    case("ClockIsWrong", 7, &["node_time_seconds{host=\"h1\"} 0.2+15x40"], &["node_time_seconds{host=\"h1\"} 0.02+15x40", "node_timex_offset_seconds{host=\"h1\"} -0.05+0x40"]),
    case("MemoryRunsOut", 7, &["node_memory_MemAvailable_bytes{host=\"h1\"} 1e9+0x40", "node_memory_MemTotal_bytes{host=\"h1\"} 32e9+0x40"], &["node_memory_MemAvailable_bytes{host=\"h1\"} 4e9+0x40", "node_memory_MemTotal_bytes{host=\"h1\"} 32e9+0x40"]),
    case("AlertsAreNotDelivered", 5, &["alertmanager_notifications_failed_total{host=\"h1\"} 0+1x40"], &["alertmanager_notifications_failed_total{host=\"h1\"} 3+0x40"]),
    case("FullWithin30Days", 370, &["shanraq:capacity:days_left{resource=\"disk\", host=\"h1\", mountpoint=\"/\"} 20+0x1500"], &["shanraq:capacity:days_left{resource=\"disk\", host=\"h1\", mountpoint=\"/\"} 40+0x1500"]),
    case("WriterSaturates", 370, &["shanraq:capacity:writer_days_left 60+0x1500"], &["shanraq:capacity:writer_days_left 120+0x1500"]),
    case("WebhookIsStuck", 17, &["shanraq_webhooks_failing{host=\"h1\"} 1+0x30 0+0x50", "shanraq_webhooks_failing{host=\"h2\"} 0+0x32 1+0x50"], &["shanraq_webhooks_failing{host=\"h1\"} 1+0x30 0+0x50"]),
    case("AbuseDetected", 3, &["shanraq_guard_noticed_total{host=\"h1\", what=\"key_guessing\"} 0+0x5 1+0x20"], &["shanraq_guard_noticed_total{host=\"h1\", what=\"key_guessing\"} 1+0x20"]),
    case("UpdateAvailable", 1, &["shanraq_update_available{host=\"h1\", version=\"9.0.0\"} 1+0x20", "shanraq_update_available{host=\"h2\", version=\"9.0.0\"} 1+0x20"], &["shanraq_update_feed_failing{host=\"h1\"} 0+0x20"]),
    case("SecurityAdvisory", 1, &["shanraq_update_advisory{host=\"h1\", advisory=\"A-1\"} 1+0x20"], &["shanraq_update_available{host=\"h1\", version=\"9.0.0\"} 1+0x20"]),
    case("UpdateFeedFails", 370, &["shanraq_update_feed_failing{host=\"h1\"} 1+0x1500"], &["shanraq_update_feed_failing{host=\"h1\"} 1+0x1500", "shanraq_update_feed_failing{host=\"h2\"} 0+0x1500"]),
    case("IncidentServiceFails", 7, &["shanraq_incident_job_failing{host=\"h1\", what=\"store\"} 1+0x40"], &["shanraq_incident_job_failing{host=\"h1\", what=\"store\"} 1+0x10 0+0x30"]),
    case("AutoscalerNeedsAttention", 17, &["shanraq_autoscale_flag{host=\"h1\", flag=\"at_maximum\"} 1+0x80"], &["shanraq_autoscale_flag{host=\"h1\", flag=\"forecast_dropped\"} 1+0x80"]),
    case("UnusualActivity", 20, &["shanraq_baseline_unusual{host=\"h1\", figure=\"bookings\"} 0+0x90", "shanraq_baseline_unusual{host=\"h2\", figure=\"bookings\"} 1+0x90"], &["shanraq_baseline_unusual{host=\"h1\", figure=\"bookings\"} 0+0x90"]),
    case("CriticalCaseIsOpen", 1, &["shanraq_open_cases{host=\"h1\", kind=\"fork\"} 1+0x20", "shanraq_open_cases{host=\"h2\", kind=\"fork\"} 1+0x20"], &["shanraq_open_cases{host=\"h1\", kind=\"fork\"} 0+0x20", "shanraq_open_cases{host=\"h1\", kind=\"restore\"} 1+0x20"]),
    case("CaseIsOpen", 1, &["shanraq_open_cases{host=\"h1\", kind=\"bulk_read\"} 2+0x20", "shanraq_open_cases{host=\"h2\", kind=\"bulk_read\"} 2+0x20"], &["shanraq_open_cases{host=\"h1\", kind=\"bulk_read\"} 0+0x20", "shanraq_open_cases{host=\"h1\", kind=\"fork\"} 1+0x20", "shanraq_open_cases{host=\"h1\", kind=\"recovery\"} 1+0x20", "shanraq_open_cases{host=\"h1\", kind=\"audit_disabled\"} 1+0x20", "shanraq_open_cases{host=\"h1\", kind=\"unapproved_data_key\"} 1+0x20"]),
    case("NodeHasProblem", 7, &["shanraq_problem{host=\"h1\",code=\"NOD-0041\"} 1+0x80"], &["shanraq_problem{host=\"h1\",code=\"NOD-0041\"} 0+0x80"]),
    case("BackgroundTaskStuck", 7, &["shanraq_task_stuck{host=\"h1\",task=\"privacy\"} 1+0x80"], &["shanraq_task_stuck{host=\"h1\",task=\"privacy\"} 0+0x80"]),
    case("TransfersAwaitReplay", 1, &["shanraq_transfers_awaiting_replay{host=\"h1\"} 2+0x20"], &["shanraq_transfers_awaiting_replay{host=\"h1\"} 0+0x20"]),
    case("WitnessFails", 12, &["shanraq_audit_failing_witnesses{host=\"h1\"} 1+0x20 0+0x40", "shanraq_audit_failing_witnesses{host=\"h2\"} 0+0x20 1+0x40"], &["shanraq_audit_failing_witnesses{host=\"h1\"} 1+0x30 0+0x30"]),
    case("WitnessFails", 12, &["shanraq_audit_failing_witnesses{host=\"h1\"} 1+0x60"], &["shanraq_audit_failing_witnesses{host=\"h1\"} 1+0x60", "ALERTS{alertname=\"CriticalCaseIsOpen\", alertstate=\"firing\", kind=\"fork\"} 1+0x60"]),
    case("AuditRecordsWait", 5, &["shanraq_audit_backlog_seconds{host=\"h1\"} 0+15x40"], &["shanraq_audit_backlog_seconds{host=\"h1\"} 5+0x40"]),
    case("AuditRecordsWait", 5, &["shanraq_audit_backlog_seconds{host=\"h1\"} 0+15x40"], &["shanraq_audit_backlog_seconds{host=\"h1\"} 0+15x40", "ALERTS{alertname=\"NobodyWrites\", alertstate=\"firing\"} 1+0x40"]),
    case("BooksAreInconsistent", 1, &["shanraq_integrity_violated{host=\"h1\", check=\"debits_equal_credits\"} 1+0x20"], &["shanraq_integrity_violated{host=\"h1\", check=\"debits_equal_credits\"} 0+0x20"]),
    case("IntegrityCheckIsBehind", 62, &["shanraq_integrity_lag_seconds{host=\"h1\"} 90000+15x260"], &["shanraq_integrity_lag_seconds{host=\"h1\"} 0+15x260"]),
    case("TablesDiffer", 1, &["shanraq_projection_differs{host=\"h1\"} 1+0x20", "shanraq_projection_differs{host=\"h2\"} 0+0x20"], &["shanraq_projection_differs{host=\"h1\"} 0+0x20"]),
    case("ScreeningIsBlocked", 12, &["shanraq_screening_blocked{host=\"h1\"} 1+0x60", "shanraq_screening_blocked{host=\"h2\"} 1+0x60"], &["shanraq_screening_blocked{host=\"h1\"} 1+0x30 0+0x30"]),
    case("ReviewIsOverdue", 1, &["shanraq_oldest_review_seconds{host=\"h1\"} 90000+15x20"], &["shanraq_oldest_review_seconds{host=\"h1\"} 0+15x20"]),
    case("ManyCasesAreOpen", 1, &["shanraq_compliance_open_cases{host=\"h1\"} 50000+0x20"], &["shanraq_compliance_open_cases{host=\"h1\"} 49999+0x20"]),
    case("SanctionsListIsOld", 1, &["shanraq_screening_list_age_seconds{host=\"h1\", source=\"un\"} 2600000+15x20"], &["shanraq_screening_list_age_seconds{host=\"h1\", source=\"un\"} 0+15x20", "shanraq_screening_list_age_seconds{host=\"h1\", source=\"custom\"} 2600000+15x20"]),
    case("TransactionMonitoringIsIncomplete", 12, &["shanraq_aml_forgotten_payments_total{host=\"h1\"} 0+1x60"], &["shanraq_aml_forgotten_payments_total{host=\"h1\"} 9+0x60"]),
    case("TransactionMonitoringIsIncomplete", 12, &["shanraq_aml_truncated_searches_total{host=\"h1\"} 0+1x60"], &["shanraq_aml_truncated_searches_total{host=\"h1\"} 9+0x60"]),
    case("TransactionMonitoringIsBehind", 12, &["shanraq_aml_lag_seconds{host=\"h1\"} 4000+15x60"], &["shanraq_aml_lag_seconds{host=\"h1\"} 1+0x60"]),
    case("KeyStoreIsFailing", 12, &["shanraq_key_store_failing{host=\"h1\"} 1+0x60"], &["shanraq_key_store_failing{host=\"h1\"} 0+0x60"]),
    case("ErasureIsOverdue", 1, &["shanraq_erased_accounts{host=\"h1\", state=\"overdue\"} 1+0x20"], &["shanraq_erased_accounts{host=\"h1\", state=\"pending\"} 1+0x20"]),
    case("BreakIsOld", 1, &["shanraq_reconciliation_oldest_break_seconds{host=\"h1\"} 691200+0x20"], &["shanraq_reconciliation_oldest_break_seconds{host=\"h1\"} 604800+0x20"]),
    case("BalanceIsUnexplained", 12, &["shanraq_reconciliation_unexplained_accounts{host=\"h1\"} 1+0x60"], &["shanraq_reconciliation_unexplained_accounts{host=\"h1\"} 0+0x60"]),
    case("AuditRecordsAreMissing", 3, &["shanraq_audit_lost_records_total{host=\"h1\"} 0+0x5 9+0x20"], &["shanraq_audit_lost_records_total{host=\"h1\"} 9+0x20"]),
    case("AuditRecordsAreMissing", 5, &["shanraq_audit_lost_records_total{host=\"h1\"} 0+0x2 9+0x20", "ALERTS{alertname=\"NobodyWrites\", alertstate=\"firing\"} 1+0x5 stale"], &["shanraq_audit_lost_records_total{host=\"h1\"} 0+0x2 9+0x20", "ALERTS{alertname=\"NobodyWrites\", alertstate=\"firing\"} 1+0x40"]),
    case("KeyFileWasRejected", 6, &["shanraq_data_key_reload_failed{host=\"h1\", job=\"node\"} 1+0x40"], &["shanraq_data_key_reload_failed{host=\"h1\", job=\"node\"} 1+0x10 0+0x30"]),
    case("KeyProviderIsFailing", 6, &["shanraq_key_provider_failing{host=\"h1\", job=\"node\"} 1+0x40"], &["shanraq_key_provider_failing{host=\"h1\", job=\"node\"} 1+0x10 0+0x30"]),
    case("VaultTokenIsExpiring", 32, &["shanraq_vault_token_expiring{host=\"h1\", job=\"node\"} 1+0x160"], &["shanraq_vault_token_expiring{host=\"h1\", job=\"node\"} 1+0x10 0+0x150"]),
    case("ConfigurationWasRejected", 3, &["alertmanager_config_last_reload_successful{host=\"h1\"} 0+0x90"], &["alertmanager_config_last_reload_successful{host=\"h1\"} 1+0x90"]),
    case("RulesFail", 12, &["prometheus_rule_evaluation_failures_total{host=\"h1\"} 0+1x90"], &["prometheus_rule_evaluation_failures_total{host=\"h1\"} 3+0x90"]),
];

/// A `promtool` unit test that expects `count` instances of the alert to fire.
fn promtool_test(case: &Case, series: &[&str], count: u32) -> String {
    let mut text = "  - interval: 15s\n    input_series:\n".to_owned();
    for line in series {
        let name_end = line
            .find("} ")
            .map_or_else(|| line.find(' ').unwrap(), |end| end + 1);
        let (name, values) = line.split_at(name_end);
        let _ = writeln!(
            text,
            "      - series: '{name}'\n        values: '{}'",
            values.trim()
        );
    }
    let (alert, minutes) = (case.alert, case.minutes);
    let _ = writeln!(
        text,
        "    promql_expr_test:
      - expr: 'count(ALERTS{{alertname=\"{alert}\", alertstate=\"firing\"}}) or vector(0)'
        eval_time: {minutes}m
        exp_samples: [{{ labels: '{{}}', value: {count} }}]"
    );
    text
}

#[test]
#[ignore = "needs Prometheus"]
fn every_alert_fires_when_it_should_and_not_otherwise() {
    let monitor = MonitorFiles::new(TlsMode::Off);
    let rules = monitor.read("alerts.yml");
    let alert_name = |line: &str| line.trim().strip_prefix("- alert: ").map(str::to_owned);
    let rendered: BTreeSet<String> = rules.lines().filter_map(alert_name).collect();
    let tested: BTreeSet<String> = CASES.iter().map(|case| case.alert.to_owned()).collect();
    assert_eq!(rendered, tested);
    let files = ["recorded.yml", "alerts.yml"].map(|name| monitor.path_of(name));
    for file in &files {
        let (succeeded, output) = run("promtool", &["check", "rules", file]);
        assert!(succeeded, "{output}");
    }
    // The alerts on requests need none of the hourly rules, which are slow to evaluate.
    let recorded = monitor.read("recorded.yml");
    let (frequent_rules, _) = recorded.split_once("  - name: hours\n").unwrap();
    let frequent_file = monitor.0.path().join("frequent.yml");
    fs::write(&frequent_file, frequent_rules).unwrap();
    // Test each rule in its own file, because Prometheus evaluates every rule of a file at every step.
    let mut tests = Vec::new();
    for (index, case) in CASES.iter().enumerate() {
        let path_for = |what: &str| {
            monitor
                .0
                .path()
                .join(format!("{}-{index}-{what}.yml", case.alert))
        };
        let rule_file = path_for("alone");
        fs::write(
            &rule_file,
            format!(
                "groups:\n  - name: alone\n    rules:\n{}",
                rule_yaml(&rules, case.alert)
            ),
        )
        .unwrap();
        let mut files = vec![format!("{:?}", path_string(&rule_file))];
        if case.alert.starts_with("Requests") {
            files.push(format!("{:?}", path_string(&frequent_file)));
        }
        let header = format!(
            "rule_files: [{}]\nevaluation_interval: 15s\ntests:\n",
            files.join(", ")
        );
        let mut text = header + &promtool_test(case, case.firing_series, 1);
        if !case.quiet_series.is_empty() {
            text += &promtool_test(case, case.quiet_series, 0);
        }
        fs::write(path_for("test"), text).unwrap();
        tests.push(path_string(&path_for("test")));
    }
    let mut args = vec!["test", "rules"];
    args.extend(tests.iter().map(String::as_str));
    let (succeeded, output) = run("promtool", &args);
    assert!(succeeded, "{output}");
}

#[test]
#[ignore = "needs Prometheus"]
fn the_ticket_about_a_growing_writer_names_the_date_of_saturation() {
    let monitor = MonitorFiles::new(TlsMode::Off);
    let recorded = monitor.read("recorded.yml");
    let record = recorded
        .lines()
        .skip_while(|line| !line.contains("record: shanraq:capacity:writer_days_left"));
    let record: Vec<&str> = record.take_while(|line| !line.starts_with("  - name:")).collect();
    let alert = rule_yaml(&monitor.read("alerts.yml"), "WriterSaturates");
    let rules = format!(
        "groups:\n  - name: alone\n    rules:\n{}\n{alert}",
        record.join("\n")
    );
    fs::write(monitor.path_of("alone.yml"), rules).unwrap();
    // The utilization starts at 0.302 and grows by 0.012 a day, so it reaches 0.8 on the 42nd day of 1970.
    let test = "rule_files: [alone.yml]\nevaluation_interval: 1h\ntests:
  - interval: 1h
    input_series: [{ series: 'shanraq:day:busy{part=\"sequencer\"}', values: 0.302+0.0005x700 }]
    alert_rule_test: [{ eval_time: 20d, alertname: WriterSaturates }, { eval_time: 28d, alertname: WriterSaturates }]\n";
    fs::write(monitor.path_of("test.yml"), test).unwrap();
    // The test expects no alert, so promtool prints the ones that fire.
    let (_, output) = run("promtool", &["test", "rules", &monitor.path_of("test.yml")]);
    assert_eq!(output.matches("to be saturated by").count(), 1, "{output}");
    assert!(
        output.contains("to be saturated by 1970-02-11. Move it"),
        "{output}"
    );
}

/// The YAML lines of one alert rule.
fn rule_yaml(rules: &str, alert: &str) -> String {
    let is_rule_start = |line: &&str| line.trim() == format!("- alert: {alert}");
    let lines = rules.lines().skip_while(|line| !is_rule_start(line));
    let is_next_rule = |line: &&str| line.trim().starts_with("- ") && !is_rule_start(line);
    lines
        .take_while(|line| !is_next_rule(line))
        .fold(String::new(), |text, line| text + line + "\n")
}

fn path_string(file: &Path) -> String {
    file.display().to_string()
}
