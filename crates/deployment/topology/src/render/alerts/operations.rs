//! Alerts about abuse, mail, webhooks, the incident service, autoscaling, updates and the writer's capacity.

use super::{Alert, alert};
use crate::Severity::Ticket;
use crate::Topology;

pub(super) fn alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = vec![alert(
        "IncidentServiceFails",
        Ticket,
        "5m",
        "shanraq_incident_job_failing > 0",
        "The incident service on {{ $labels.host }} cannot write its {{ $labels.what }}.",
        "incidents",
    )];
    alerts.extend([
alert("NodeHasProblem", Ticket, "5m", "shanraq_problem > 0", "The node on {{ $labels.host }} has the problem {{ $labels.code }}. Its status names the cause and the remedy.", "problems"),
alert("BackgroundTaskStuck",
            Ticket,
            "5m",
            "shanraq_task_stuck > 0",
            "The background task {{ $labels.task }} on {{ $labels.host }} hangs or keeps failing.",
            "restart",
        ),
        alert(
            "UpdateAvailable",
            Ticket,
            "0s",
            "max by (version) (shanraq_update_available) > 0",
            "Shanraq {{ $labels.version }} has been released.",
            "updates",
        ),
        alert(
            "SecurityAdvisory",
            Ticket,
            "0s",
            "max by (advisory) (shanraq_update_advisory) > 0",
            "The security advisory {{ $labels.advisory }} affects this version of Shanraq.",
            "updates",
        ),
        alert(
            "UpdateFeedFails",
            Ticket,
            "6h",
            "min(shanraq_update_feed_failing) > 0",
            "No monitor can read or verify the feed of releases and advisories.",
            "updates",
        ),
    ]);
    alerts.extend(delivery_alerts(topology));
    if topology.nodes {
        alerts.push(alert(
            "AbuseDetected",
            Ticket,
            "0s",
            "sum by (what) (increase(shanraq_guard_noticed_total[10m])) > 0",
            "The nodes detected {{ $labels.what }}, which may be an attack.",
            "incidents",
        ));
        alerts.push(alert(
            "AutoscalerNeedsAttention",
            Ticket,
            "15m",
            "max by (flag) (shanraq_autoscale_flag{flag!=\"forecast_dropped\"}) > 0",
            "The autoscaler has reported {{ $labels.flag }} for 15 minutes.",
            "capacity",
        ));
    }
    alerts
}

fn delivery_alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = Vec::new();
    if topology.nodes {
        alerts.push(alert(
            "WebhookIsStuck",
            Ticket,
            "15m",
            // Only the writer delivers. The window bridges a failover, until the new writer's first attempt fails.
            "max(max_over_time(shanraq_webhooks_failing[1m])) > 0",
            "A webhook cannot deliver an event, which holds up all its later events.",
            "webhooks",
        ));
    }
    if topology.monitor().pages_only_by_mail() {
        alerts.push(alert(
            "PagesMayBeLost",
            Ticket,
            "15m",
            "count(alertmanager_build_info{version=~\"0[.]2[0-7][.].*\"}) > 0",
            "Pages are sent only by mail, and Alertmanager before 0.28 can count a refused mail as delivered.",
            "monitor",
        ));
    }
    alerts
}

/// Its value is the expected time of saturation. Three months leave time to order a host.
pub(super) fn writer_saturates() -> Alert {
    alert(
        "WriterSaturates",
        Ticket,
        "6h",
        "time() + 86400 * (shanraq:capacity:writer_days_left < 90)",
        "The writer is expected to be saturated by {{ $value | humanizeTimestamp | reReplaceAll \" .*\" \"\" }}. Move it to a host with faster cores, or add a shard. Readers do not help.",
        "capacity",
    )
}
