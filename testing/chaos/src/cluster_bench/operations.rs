//! Times the REST API's operations at the client. Each request opens a new connection, and the slowest success counts.

mod rare;

use harness::bank::model::Bank;
use harness::bank::{HISTORY_CHECKS, LOCAL_STEPS, STATE_CHECKS, STEPS};
use harness::client::Client;
use harness::environment::{Control, Environment, Layout};
use harness::timings;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The requests for a ledger without controls, and those that the whole-bank test leaves out or sends by command.
///
/// A line has the operation, its path parameter with any query, and its body, in which `\n` is a line break. `=> $NAME POINTER`
/// at its end keeps a part of the response for later lines. A leading `?` repeats the request until it succeeds.
const WRITES: &str = include_str!("writes.txt");
const WITH_CONTROLS: &str = include_str!("with_controls.txt");
const REPEAT_TIMEOUT: Duration = Duration::from_secs(20);

/// The slowest time of each operation, in ms.
pub struct Timetable {
    slowest_ms: BTreeMap<String, f64>,
    routes: BTreeMap<String, Route>,
}

impl Timetable {
    /// Times the writes on a long history. `reads` is the report of the `reads` workload on it.
    pub fn of_large_ledger(admin: &Client, reads: &Value) -> Self {
        let mut table = Self {
            slowest_ms: serde_json::from_value(reads["read_ms"].clone()).expect("the report has timings"),
            routes: routes(&admin.get("/openapi.json")),
        };
        timings::start();
        table.run_script(admin, WRITES, Vec::new());
        table
    }

    /// Times the whole-bank test on a new cluster with every control on, and then the remaining operations.
    pub fn add_controls(&mut self) {
        timings::start();
        let mut bank = Bank::open(Environment::start(Layout::Cluster, Control::ALL));
        self.routes = routes(&bank.admin.get("/openapi.json"));
        let steps = STEPS
            .iter()
            .filter(|step| LOCAL_STEPS.iter().all(|local| local.name != step.name));
        for step in steps.chain(STATE_CHECKS).chain(HISTORY_CHECKS) {
            bank.environment.renew_approver_logins();
            (step.run)(&mut bank);
        }
        let environment = &bank.environment;
        let person = environment.add_person_and_log_in("timekeeper", "teller");
        self.run_script(&person, "listOwnKeys - \nlogOut - ", Vec::new());
        rare::propose_settings(environment);
        environment.administer("PUT", "/v1/approval-rules", &json!({ "enabled": false }));
        let today = jiff::Timestamp::now();
        let variables = [
            ("$webhook_url", environment.webhook.origin.clone()),
            ("$today", today.strftime("%Y-%m-%d").to_string()),
            (
                "$tomorrow",
                (today + jiff::SignedDuration::from_hours(24))
                    .strftime("%Y-%m-%d")
                    .to_string(),
            ),
            ("$swift_day", today.strftime("%y%m%d").to_string()),
        ];
        self.run_script(&bank.admin, WITH_CONTROLS, variables.into());
    }

    /// Prints the operations without a time, and returns the others.
    pub fn finish(self) -> BTreeMap<String, f64> {
        let missing: Vec<&String> = self
            .routes
            .keys()
            .filter(|name| !self.slowest_ms.contains_key(*name))
            .collect();
        eprintln!(
            "{} of {} operations were not timed: {}",
            missing.len(),
            self.routes.len(),
            json!(missing)
        );
        self.slowest_ms
    }

    fn run_script(
        &mut self,
        client: &Client,
        script: &'static str,
        mut variables: Vec<(&'static str, String)>,
    ) {
        for line in script.lines() {
            let (request, capture) = line.split_once(" => ").unwrap_or((line, ""));
            let request = variables.iter().fold(request.to_owned(), |text, (name, value)| {
                text.replace(name, value)
            });
            let mut words = request.trim_start_matches('?').splitn(3, ' ');
            let [name, parameter, body] = [(); 3].map(|()| words.next().unwrap_or_default());
            // An earlier release lacks some operations.
            let Some(route) = self.routes.get(name) else {
                continue;
            };
            let (target, body) = (route.target(parameter), body.replace("\\n", "\n"));
            let is_json = body.is_empty() || body.starts_with('{');
            let headers = if is_json {
                ""
            } else {
                "content-type: application/octet-stream"
            };
            let send = || {
                client
                    .send(&route.method, &target, headers, &body)
                    .expect("the cluster responds")
            };
            if line.starts_with('?') {
                let started = Instant::now();
                harness::wait::eventually(|| send().0 < 400 || started.elapsed() > REPEAT_TIMEOUT);
            }
            let (status, response) = send();
            if status >= 400 {
                eprintln!("{name} returned {status}: {}", String::from_utf8_lossy(&response));
            }
            if let Some((variable, pointer)) = capture.split_once(' ') {
                let response: Value = serde_json::from_slice(&response).unwrap_or_default();
                let value = response
                    .pointer(pointer)
                    .map(|it| it.to_string().replace('"', ""));
                variables.push((variable, value.unwrap_or_default()));
            }
        }
        self.collect();
    }

    fn collect(&mut self) {
        for timing in timings::take() {
            let routes = self
                .routes
                .iter()
                .filter(|(_, it)| it.method == timing.method && it.matches(&timing.path));
            // A literal segment wins over a parameter.
            if let Some((name, _)) = routes.min_by_key(|(_, it)| it.path.matches('{').count()) {
                self.record(name.clone(), timing.duration);
            }
        }
    }

    fn record(&mut self, operation: String, duration: Duration) {
        let slowest = self.slowest_ms.entry(operation).or_default();
        *slowest = slowest.max(duration.as_secs_f64() * 1e3);
    }
}

struct Route {
    method: String,
    path: String,
}

impl Route {
    fn target(&self, parameter: &str) -> String {
        let (value, query) = parameter.split_at(parameter.find('?').unwrap_or(parameter.len()));
        let segments = self
            .path
            .split('/')
            .map(|it| if it.starts_with('{') { value } else { it });
        segments.collect::<Vec<_>>().join("/") + query
    }

    fn matches(&self, path: &str) -> bool {
        // Only this parameter can have several segments.
        if let Some(prefix) = self.path.strip_suffix("{path}") {
            return path.starts_with(prefix);
        }
        let (own, other) = (self.path.split('/'), path.split('/'));
        own.clone().count() == other.clone().count()
            && own.zip(other).all(|(a, b)| a == b || a.starts_with('{'))
    }
}

fn routes(openapi: &Value) -> BTreeMap<String, Route> {
    let mut routes = BTreeMap::new();
    for (path, methods) in openapi["paths"].as_object().into_iter().flatten() {
        for (method, operation) in methods.as_object().into_iter().flatten() {
            let route = Route {
                method: method.to_uppercase(),
                path: path.clone(),
            };
            routes.extend(
                operation["operationId"]
                    .as_str()
                    .map(|name| (name.to_owned(), route)),
            );
        }
    }
    routes
}
