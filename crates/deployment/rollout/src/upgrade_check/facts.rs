//! What the nodes of release 0.5.0 tell about their ledger.

use crate::ClusterError;
use crate::health_check::REQUEST_TIMEOUT;
use crate::http::{Endpoint, get, post};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A ledger with this rules version has made every change that is checked.
const UPGRADED_RULES_VERSION: u64 = 11;
/// How many pages of the latest transfers are searched for card numbers.
const SEARCHED_PAGES_MAX: usize = 10;
const PAGE_TRANSFERS: usize = 1_000;

#[derive(Default)]
pub(super) struct Facts {
    pub has_administrator: bool,
    pub has_audit_trail: bool,
    /// Since the nodes have started.
    pub accepted_card_numbers: u64,
    /// Empty if the credential may not read transfers.
    pub card_number_fields: BTreeSet<String>,
    /// `None` if the credential may not read it.
    pub has_mapping: Option<bool>,
    /// Whether a mapping leaves it to the default whether payments open accounts.
    pub relies_on_opening: bool,
    /// `None` if the credential may not read the rules.
    pub has_approval: Option<bool>,
    controls: BTreeMap<String, String>,
}

fn read(node: &Endpoint, path: &str) -> Result<String, ClusterError> {
    let response = get(node, path, REQUEST_TIMEOUT)?;
    let body = String::from_utf8_lossy(&response.body).into_owned();
    match response.status {
        200 => Ok(body),
        status => Err(ClusterError::Endpoint {
            endpoint: node.to_string(),
            problem: format!("{path} returned HTTP {status}: {body}"),
        }),
    }
}

fn read_json(node: &Endpoint, path: &str) -> Result<Value, ClusterError> {
    Ok(serde_json::from_str(&read(node, path)?).unwrap_or_default())
}

impl Facts {
    /// Returns `None` if the ledger is upgraded already.
    pub(super) fn gather(nodes: &[Endpoint]) -> Result<Option<Self>, ClusterError> {
        let (mut facts, mut responding) = (
            Self::default(),
            Err(ClusterError::Refused("there is no node".to_owned())),
        );
        for node in nodes {
            match read(node, "/metrics") {
                Ok(metrics) => {
                    metrics.lines().for_each(|line| facts.add_sample(line));
                    responding = responding.or(Ok(node));
                }
                Err(error) => responding = responding.or(Err(error)),
            }
        }
        let node = responding?;
        if read_json(node, "/status")?["rules_version"].as_u64() >= Some(UPGRADED_RULES_VERSION) {
            return Ok(None);
        }
        facts.has_administrator = read_json(node, "/v1/access/me")?["closed"] == true;
        facts.has_approval = read_json(node, "/v1/approval-rules")
            .ok()
            .map(|it| it["enabled"] == true);
        let mapping = get(node, "/v1/payment-mapping", REQUEST_TIMEOUT)?;
        facts.relies_on_opening =
            mapping.status == 200 && !String::from_utf8_lossy(&mapping.body).contains("opened_by_payments");
        facts.has_mapping = match mapping.status {
            200 => Some(true),
            404 => Some(false),
            _ => None,
        };
        facts.search_transfers(node)?;
        Ok(Some(facts))
    }

    /// The status of a control in the controls report.
    pub(super) fn control(&self, id: &str) -> &str {
        self.controls.get(id).map_or("unknown", String::as_str)
    }

    fn add_sample(&mut self, line: &str) {
        let Some((series, Ok(value @ 1..))) = line
            .rsplit_once(' ')
            .map(|(it, value)| (it, value.parse::<u64>()))
        else {
            return;
        };
        match Vec::from_iter(series.split('"'))[..] {
            ["shanraq_audit_enabled"] => self.has_audit_trail = true,
            ["shanraq_card_numbers_total{outcome=", "accepted", "}"] => self.accepted_card_numbers += value,
            [
                "shanraq_control_status{control=",
                control,
                ",status=",
                status,
                "}",
            ] => {
                self.controls.insert(control.to_owned(), status.to_owned());
            }
            _ => {}
        }
    }

    fn search_transfers(&mut self, node: &Endpoint) -> Result<(), ClusterError> {
        let mut query = json!({ "order": "newest_first", "limit": PAGE_TRANSFERS });
        for _ in 0..SEARCHED_PAGES_MAX {
            // A refusal has neither transfers nor a next page.
            let page = post(node, "/v1/transfers/query", &query.to_string(), REQUEST_TIMEOUT)?.json(node)?;
            for transfer in page["transfers"].as_array().into_iter().flatten() {
                let metadata = transfer["metadata"].to_string();
                self.card_number_fields
                    .extend(card_numbers::fields_in_metadata(metadata.as_bytes()));
                if transfer["reference"].as_str().is_some_and(card_numbers::contains) {
                    self.card_number_fields.insert("reference".to_owned());
                }
            }
            match page.get("next_page") {
                Some(next) => query["page"] = next.clone(),
                None => break,
            }
        }
        Ok(())
    }
}
