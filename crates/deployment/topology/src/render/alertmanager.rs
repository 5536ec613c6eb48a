//! Alertmanager's configuration: who receives which alerts, how they are grouped, and how several
//! Alertmanagers authenticate each other.
//!
//! There are no inhibition rules: `alert_holds.rs` keeps an explained alert from firing at all.

use super::prometheus::tls_server_config;
use super::tls::ServiceTls;
use super::yaml;
use crate::{Host, MailServer, OutboundTable, Receiver, Severity, Topology};
use serde_json::{Value, json};

pub const FILE: &str = "monitor/alertmanager.yml";
/// Mutual TLS between Alertmanagers.
pub const GOSSIP: &str = "monitor/gossip.yml";

/// Each of these alerts is a separate incident. In a shared group, Alertmanager would repeat the resolved
/// ones with every new one.
const UNGROUPED_ALERTS: &str = "HostLost|ProcessDown|PostgresDown|.+Interrupted|Incident.+";

/// Maps our severities to PagerDuty's, from which it derives the urgency.
const PAGERDUTY_SEVERITY: &str = "{{ if eq .CommonLabels.severity \"page\" \"escalation\" }}critical\
    {{ else if eq .CommonLabels.severity \"ticket\" }}warning{{ else }}info{{ end }}";
const SUMMARY: &str = "{{ .CommonLabels.alertname }}: {{ (index .Alerts 0).Annotations.summary }}";

/// Groups alerts with the same name into one notification. `group_wait` covers the next rule evaluation, and
/// `group_interval` is shorter than the rules' `keep_firing_for`.
pub fn config(topology: &Topology) -> String {
    let monitor = topology.monitor();
    let mut config = json!({});
    if let Some(server) = &monitor.mail {
        config["global"] = smtp_settings(server);
    }
    config["route"] = json!({
        "receiver": "nobody",
        "group_by": ["cluster", "alertname"],
        "group_wait": "6s",
        "group_interval": "15s",
        "repeat_interval": "4h",
    });
    let (mut routes, mut receivers) = (Vec::new(), vec![json!({ "name": "nobody" })]);
    for (index, receiver) in monitor.receivers.iter().enumerate() {
        let name = format!("receiver-{index}");
        routes.push(route(&name, receiver));
        receivers.push(receiver_config(&name, receiver, monitor.mail.as_ref()));
    }
    if !routes.is_empty() {
        config["route"]["routes"] = routes.into();
    }
    config["receivers"] = receivers.into();
    yaml::file(&config)
}

fn route(name: &str, receiver: &Receiver) -> Value {
    let matcher = format!("severity=~\"{}\"", severity_pattern(receiver));
    let mut route = json!({ "receiver": name, "continue": true, "matchers": [matcher] });
    match receiver.severities[..] {
        [Severity::Heartbeat] => route["repeat_interval"] = "50s".into(),
        // A notice is about something that has ended, so it is sent once.
        [Severity::Notice] => route["repeat_interval"] = "24h".into(),
        _ => {}
    }
    route["routes"] =
        json!([{ "matchers": [format!("alertname=~\"{UNGROUPED_ALERTS}\"")], "group_by": ["..."] }]);
    route
}

/// The TLS configuration for gossip, or `None` without gossip or without TLS.
pub fn gossip_config(topology: &Topology, host: &Host) -> Option<String> {
    let tls = ServiceTls::if_required(topology, host, pki::Role::Monitor)
        .filter(|_| topology.has_alertmanager_cluster())?;
    Some(yaml::file(&json!({
        "tls_server_config": tls_server_config(&tls),
        "tls_client_config": {
            "cert_file": tls.certificate(),
            "key_file": tls.key(),
            "ca_file": tls.ca_bundle(),
        },
    })))
}

fn severity_pattern(receiver: &Receiver) -> String {
    let severities = match receiver.severities.is_empty() {
        true => &Severity::FOR_PEOPLE[..],
        false => &receiver.severities,
    };
    let words: Vec<&str> = severities.iter().map(|severity| severity.as_str()).collect();
    words.join("|")
}

fn smtp_settings(server: &MailServer) -> Value {
    let mut global = json!({ "smtp_smarthost": server.server, "smtp_from": server.from });
    if let Some(user) = &server.user {
        global["smtp_auth_username"] = json!(user);
    }
    if let Some(file) = &server.password_file {
        global["smtp_auth_password_file"] = json!(file);
    }
    // Alertmanager always encrypts on this port, spelled exactly so. The option would demand STARTTLS as well.
    if server.server.ends_with(":465") {
        global["smtp_require_tls"] = json!(false);
    }
    global
}

/// Adds the settings that differ from Alertmanager's defaults to an `http_config` or an email configuration.
fn add_outbound(section: &mut Value, outbound: &OutboundTable) {
    if let Some(proxy) = &outbound.proxy {
        section["proxy_url"] = json!(proxy);
    }
    if let Some(file) = &outbound.ca_file {
        section["tls_config"]["ca_file"] = json!(file);
    }
    if !outbound.allow_tls12 {
        section["tls_config"]["min_version"] = json!("TLS13");
    }
}

fn add_http_config(section: &mut Value, receiver: &Receiver) {
    let mut http = Value::Null;
    if let Some(file) = &receiver.token_file {
        http["authorization"] = json!({ "credentials_file": file });
    }
    add_outbound(&mut http, &receiver.outbound());
    if !http.is_null() {
        section["http_config"] = http;
    }
}

fn receiver_config(name: &str, receiver: &Receiver, mail: Option<&MailServer>) -> Value {
    // A dead man's switch would mistake a resolved heartbeat for a sign of life.
    let send_resolved = !matches!(receiver.severities[..], [Severity::Heartbeat | Severity::Update]);
    if let Some(url) = &receiver.webhook {
        let mut webhook = json!({ "url": url, "send_resolved": send_resolved });
        add_http_config(&mut webhook, receiver);
        return json!({ "name": name, "webhook_configs": [webhook] });
    }
    if let Some(file) = &receiver.pagerduty_key_file {
        let mut pagerduty = json!({
            "routing_key_file": file,
            "send_resolved": send_resolved,
            "severity": PAGERDUTY_SEVERITY,
            "description": SUMMARY,
            "source": "{{ or .CommonLabels.host .CommonLabels.cluster \"shanraq\" }}",
        });
        if let Some(url) = &receiver.pagerduty_url {
            pagerduty["url"] = json!(url);
        }
        add_http_config(&mut pagerduty, receiver);
        return json!({ "name": name, "pagerduty_configs": [pagerduty] });
    }
    let email = |address| {
        let mut email = json!({ "to": address, "send_resolved": send_resolved });
        if let Some(file) = mail.and_then(|server| server.ca_file.as_ref()) {
            email["tls_config"] = json!({ "ca_file": file });
        }
        add_outbound(&mut email, &receiver.outbound());
        // The default message links to Alertmanager, which the readers of updates cannot reach.
        if receiver.severities == [Severity::Update] {
            email["headers"] = json!({ "Subject": "Service status update" });
            (email["html"], email["text"]) = (json!(""), json!("{{ .CommonAnnotations.summary }}"));
        }
        email
    };
    json!({ "name": name, "email_configs": receiver.mail.iter().map(email).collect::<Value>() })
}
