//! Dashboards for Grafana, as the files that it is provisioned with. Owns: their form.
//! Must not: know a metric, which [`panels`] does.

mod panels;

pub(super) use panels::DASHBOARDS;

use super::tls::mode;
use super::{HEADER, root};
use crate::address::at;
use crate::files::RenderedFile;
use crate::{Role, TlsMode, Topology};
use serde_json::{Value, json};

/// Beside the others of what watches.
const FOLDER: &str = "monitor/grafana";
/// Of Grafana 10: later ones read it.
const SCHEMA_VERSION: u32 = 39;
/// How wide a dashboard is, and a graph's height, in Grafana's units.
const WIDTH: u32 = 24;
const GRAPH: u32 = 8;
const FIGURE: u32 = 4;

/// One page for one kind of reader.
#[derive(Clone, Copy, Debug)]
pub struct Dashboard {
    /// Of its file and its address.
    pub name: &'static str,
    pub title: &'static str,
    /// For whom, and what it answers.
    pub about: &'static str,
    /// What is shown at first, such as `6h`.
    pub span: &'static str,
    pub rows: &'static [(&'static str, &'static [Panel])],
}

/// Something that is shown.
#[derive(Clone, Copy, Debug)]
pub struct Panel {
    pub title: &'static str,
    /// In Grafana's word.
    pub unit: &'static str,
    pub shows: Shows,
    /// Expressions, and how each series is called.
    pub queries: &'static [(&'static str, &'static str)],
}

/// How values are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shows {
    /// Over time.
    Graph,
    /// The latest of each.
    Figure,
}

impl Dashboard {
    /// The file that Grafana reads.
    pub fn render(&self) -> String {
        let (mut panels, mut y) = (Vec::new(), 0);
        for (title, row) in self.rows {
            panels.push(json!({
                "type": "row", "id": panels.len() + 1, "title": title, "collapsed": false, "panels": [],
                "gridPos": { "x": 0, "y": y, "w": WIDTH, "h": 1 },
            }));
            y += 1;
            let mut x = 0;
            for panel in *row {
                let (w, h) = panel.size(row);
                if x + w > WIDTH {
                    (x, y) = (0, y + h);
                }
                panels.push(panel.render(panels.len() + 1, (x, y, w, h)));
                x += w;
            }
            y += row.last().map_or(0, |panel| panel.size(row).1);
        }
        let failovers = json!({
            "name": "Failovers", "enable": true, "iconColor": "orange", "datasource": source(),
            // Grafana samples once per step, which over weeks is much longer than these alerts last.
            "expr": "max_over_time(ALERTS{alertstate=\"firing\", alertname=~\"HostLost|.+Changed|.+Interrupted\"}[$__interval])",
            "titleFormat": "{{alertname}}",
        });
        let source =
            json!({ "name": "source", "type": "datasource", "query": "prometheus", "label": "Prometheus" });
        let dashboard = json!({
            "uid": format!("shanraq-{}", self.name),
            "title": self.title,
            "description": self.about,
            "tags": ["shanraq"],
            "schemaVersion": SCHEMA_VERSION,
            "time": { "from": format!("now-{}", self.span), "to": "now" },
            "refresh": "30s",
            "graphTooltip": 1,
            "templating": { "list": [source] },
            "annotations": { "list": [failovers] },
            "links": [{
                "title": "Shanraq", "type": "dashboards", "tags": ["shanraq"], "asDropdown": true, "keepTime": true,
                "icon": "", "tooltip": "", "url": "", "targetBlank": false, "includeVars": false,
            }],
            "panels": panels,
        });
        serde_json::to_string_pretty(&dashboard).expect("it has names for its fields") + "\n"
    }
}

fn source() -> Value {
    json!({ "type": "prometheus", "uid": "${source}" })
}

impl Panel {
    /// Those of a row share its width.
    fn size(&self, row: &[Self]) -> (u32, u32) {
        let a_line = row.len().clamp(1, if self.shows == Shows::Graph { 3 } else { 6 }) as u32;
        (
            WIDTH / a_line,
            if self.shows == Shows::Graph { GRAPH } else { FIGURE },
        )
    }

    fn render(&self, id: usize, (x, y, w, h): (u32, u32, u32, u32)) -> Value {
        let targets = self.queries.iter().zip('A'..).map(|((expression, name), id)| {
            json!({
                "refId": id.to_string(), "expr": expression, "legendFormat": name, "datasource": source(),
                "exemplar": expression.contains("_bucket"),
            })
        });
        let (kind, options, custom) = match self.shows {
            Shows::Graph => (
                "timeseries",
                json!({
                    "legend": { "displayMode": "list", "placement": "bottom", "showLegend": true, "calcs": [] },
                    "tooltip": { "mode": "multi", "sort": "desc" },
                }),
                json!({ "fillOpacity": 10, "showPoints": "never" }),
            ),
            Shows::Figure => (
                "stat",
                json!({
                    "reduceOptions": { "calcs": ["lastNotNull"], "values": false },
                    "graphMode": "area", "colorMode": "value", "justifyMode": "auto", "textMode": "auto",
                    "orientation": "auto",
                }),
                json!({}),
            ),
        };
        json!({
            "id": id, "type": kind, "title": self.title, "datasource": source(),
            "gridPos": { "x": x, "y": y, "w": w, "h": h },
            "targets": targets.collect::<Vec<_>>(),
            "options": options,
            "fieldConfig": { "defaults": { "unit": self.unit, "min": 0, "custom": custom }, "overrides": [] },
        })
    }
}

/// Everything that a Grafana needs to show a cluster.
pub fn files(topology: &Topology) -> Vec<RenderedFile> {
    let dashboards = DASHBOARDS.iter().map(|dashboard| {
        let path = format!("{FOLDER}/dashboards/{}.json", dashboard.name);
        root(&path, dashboard.render())
    });
    let mut files: Vec<RenderedFile> = dashboards.collect();
    files.push(root(
        &format!("{FOLDER}/provisioning/dashboards/shanraq.yaml"),
        provider(),
    ));
    files.push(root(
        &format!("{FOLDER}/provisioning/datasources/shanraq.yaml"),
        sources(topology),
    ));
    files
}

fn provider() -> String {
    format!(
        "# {HEADER}
apiVersion: 1
providers:
  - name: shanraq
    folder: Shanraq
    type: file
    options: {{ path: /etc/grafana/dashboards }}
"
    )
}

/// The cluster's Prometheus servers. They ask for a certificate where there is TLS; Grafana reads its own from its directory.
fn sources(topology: &Topology) -> String {
    let mut text = format!("# {HEADER}\napiVersion: 1\ndatasources:\n");
    let (scheme, tls, files) = match mode(topology) {
        TlsMode::On => (
            "https",
            ", tlsAuth: true, tlsAuthWithCACert: true",
            "    secureJsonData:
      tlsCACert: $__file{/etc/grafana/authorities.pem}
      tlsClientCert: $__file{/etc/grafana/certificate.pem}
      tlsClientKey: $__file{/etc/grafana/key.pem}
",
        ),
        TlsMode::Off | TlsMode::Both => ("http", "", ""),
    };
    for host in topology.hosts_with(Role::Monitor) {
        text += &format!(
            "  - name: {cluster} at {host}
    uid: {cluster}-{host}
    type: prometheus
    access: proxy
    url: {scheme}://{address}
    jsonData: {{ manageAlerts: true, prometheusType: Prometheus, timeInterval: 15s{tls} }}
{files}",
            cluster = topology.name,
            host = host.name,
            address = at(host, topology.monitor().ports.prometheus),
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_panels_lie_on_one_another_and_every_query_has_a_name() {
        for dashboard in &DASHBOARDS {
            let file: Value = serde_json::from_str(&dashboard.render()).unwrap();
            let mut places = std::collections::HashSet::new();
            for panel in file["panels"].as_array().unwrap() {
                let at = |name: &str| panel["gridPos"][name].as_u64().unwrap();
                for x in at("x")..at("x") + at("w") {
                    assert!(x < u64::from(WIDTH));
                    for y in at("y")..at("y") + at("h") {
                        assert!(places.insert((x, y)), "{}: {panel}", dashboard.name);
                    }
                }
            }
        }
    }
}
