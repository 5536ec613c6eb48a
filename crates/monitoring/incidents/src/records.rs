//! Folds events into incidents.

use crate::event::{Alert, Category, Event, Fact, Response, Severity, Step};
use crate::incident::{Action, Entry, Incident, Maintenance, short_id};
use jiff::{SignedDuration, Timestamp};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// A timeline includes the changes of this period before its incident, because they may be the cause.
const CONTEXT_BEFORE: SignedDuration = SignedDuration::from_mins(10);
/// Two monitors notice the same change within this time.
const DUPLICATE_WINDOW: SignedDuration = SignedDuration::from_secs(30);

/// A person who repeats their last step within this time has submitted a form twice, or has retried.
const REPEAT_WINDOW: SignedDuration = SignedDuration::from_mins(2);

/// Everything that follows from a set of events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// Oldest first.
    incidents: Vec<Incident>,
    /// Every id that an incident has had, or could have had on a partitioned monitor.
    ids: HashMap<String, usize>,
    /// The newest incident of each category.
    newest: BTreeMap<Category, usize>,
    pub(crate) firing: BTreeMap<Alert, FiringAlert>,
    /// Entries that belong to every incident that is open at their time, oldest first.
    context: Vec<Entry>,
    last_responses: BTreeMap<Response, Entry>,
    maintenance: Vec<Maintenance>,
    keys: HashSet<String>,
    pub(crate) begin: Option<Timestamp>,
    /// The time of each monitor's newest alert event.
    pub(crate) last_alert_events: BTreeMap<String, Timestamp>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FiringAlert {
    /// An alert fires while any monitor reports it.
    pub(crate) monitors: BTreeSet<String>,
    incident: Option<usize>,
}

/// What opens an incident or joins the open one.
struct Trigger<'a> {
    category: Category,
    severity: Severity,
    kind: &'a str,
    title: &'a str,
}

impl Records {
    pub fn from_events<'a>(events: impl IntoIterator<Item = &'a Event>) -> Self {
        let mut events: Vec<&Event> = events.into_iter().collect();
        events.sort_unstable();
        let mut records = Self::default();
        for event in events {
            if records.keys.insert(event.key.clone()) {
                records.apply(event);
            }
        }
        records
    }

    /// Oldest first.
    pub fn incidents(&self) -> &[Incident] {
        &self.incidents
    }

    /// Finds an incident by any of its ids, in either case. `latest` names the newest one.
    pub fn incident(&self, id: &str) -> Option<&Incident> {
        match id.trim().to_uppercase().as_str() {
            "LATEST" => self.incidents.last(),
            id => self.ids.get(id).map(|index| &self.incidents[*index]),
        }
    }

    /// The newest incident of a category, whether or not it is open.
    pub fn newest(&self, category: Category) -> Option<&Incident> {
        self.newest.get(&category).map(|index| &self.incidents[*index])
    }

    pub fn open_incidents(&self) -> impl Iterator<Item = &Incident> {
        let newest = Category::ALL.into_iter().filter_map(|it| self.newest(it));
        newest.filter(|incident| incident.is_open())
    }

    /// An incident's own entries, merged with what else happened shortly before and during it.
    pub fn timeline<'a>(&'a self, incident: &'a Incident) -> Vec<&'a Entry> {
        let since = incident
            .opened
            .saturating_sub(CONTEXT_BEFORE)
            .unwrap_or(incident.opened);
        let first = self.context.partition_point(|entry| entry.at < since);
        let is_during = |entry: &&Entry| incident.resolved.is_none_or(|resolved| entry.at <= resolved);
        let context = self.context[first..].iter().take_while(is_during);
        let mut entries: Vec<&Entry> = context.chain(&incident.entries).collect();
        entries.sort_by_key(|entry| entry.at);
        entries
    }

    pub fn last_response(&self, response: Response) -> Option<&Entry> {
        self.last_responses.get(&response)
    }

    /// Every maintenance window, in the order in which they were announced.
    pub fn maintenance(&self) -> &[Maintenance] {
        &self.maintenance
    }

    /// Every action that is not completed, with its incident.
    pub fn open_actions(&self) -> impl Iterator<Item = (&Incident, &Action)> {
        let all = self.incidents.iter();
        all.flat_map(|incident| incident.actions.iter().map(move |action| (incident, action)))
            .filter(|(_, action)| action.completed.is_none())
    }

    pub fn has_event(&self, key: &str) -> bool {
        self.keys.contains(key)
    }

    fn apply(&mut self, Event { at, key, fact }: &Event) {
        let at = *at;
        match fact {
            Fact::RecordsBegin => self.begin = Some(at),
            Fact::AlertFiring {
                monitor,
                alert,
                summary,
                opens,
            } => self.start_alert(at, monitor, alert, summary, *opens),
            Fact::AlertResolved { monitor, alert } => self.end_alert(at, monitor, alert),
            Fact::Failover { text, opens } => self.fail_over(at, text, *opens),
            Fact::Change { text, response } => self.add_change(at, text, *response),
            Fact::Opened { category, title, by } => {
                let trigger = Trigger {
                    category: *category,
                    severity: Severity::Page,
                    kind: "manual",
                    title,
                };
                let index = self.open_or_join(at, &trigger);
                self.incidents[index].needs_person = true;
                self.incidents[index].record(at, Some(by), format!("Declared an incident: {title}"));
            }
            Fact::Step { incident, by, step } => {
                if let Some(index) = self.ids.get(incident) {
                    take_step(&mut self.incidents[*index], at, key, by.as_deref(), step);
                }
            }
            Fact::Downtime {
                incident,
                milliseconds,
            } => {
                if let Some(index) = self.ids.get(incident) {
                    let milliseconds = i64::try_from(*milliseconds).unwrap_or(i64::MAX);
                    self.incidents[*index].downtime = Some(SignedDuration::from_millis(milliseconds));
                }
            }
            Fact::Maintenance {
                title,
                start,
                end,
                is_rollout,
                by,
            } => {
                let text = format!("Announced maintenance from {start:.0}: {title}");
                self.add_context(at, Some(by), text);
                self.maintenance.push(Maintenance {
                    id: short_id(key),
                    title: title.clone(),
                    start: *start,
                    end: *end,
                    changed: at,
                    is_rollout: *is_rollout,
                });
            }
            Fact::MaintenanceEnded { maintenance, by } => {
                if let Some(window) = self.maintenance.iter_mut().rfind(|it| it.id == *maintenance) {
                    (window.end, window.changed) = (window.end.min(at).max(window.start), at);
                    let text = format!("Ended the maintenance: {}", window.title);
                    self.add_context(at, Some(by), text);
                }
            }
        }
    }

    fn start_alert(
        &mut self,
        at: Timestamp,
        monitor: &str,
        alert: &Alert,
        summary: &str,
        opens: Option<Category>,
    ) {
        self.last_alert_events.insert(monitor.to_owned(), at);
        let firing = self.firing.entry(alert.clone()).or_default();
        let is_new = firing.monitors.is_empty();
        firing.monitors.insert(monitor.to_owned());
        let text = format!("Alert {} fired: {summary}", alert.describe());
        match (opens, firing.incident) {
            // A partitioned monitor has derived an id from this event, and people may have used it.
            (Some(category), Some(index)) => _ = self.ids.entry(category.incident_id(at)).or_insert(index),
            (Some(category), None) => {
                let trigger = Trigger {
                    category,
                    severity: match alert.severity.as_str() {
                        "page" => Severity::Page,
                        _ => Severity::Ticket,
                    },
                    kind: &alert.name,
                    title: summary,
                };
                let index = self.open_or_join(at, &trigger);
                self.incidents[index].firing.insert(alert.clone());
                self.incidents[index].record(at, None, text);
                self.firing.entry(alert.clone()).or_default().incident = Some(index);
            }
            (None, _) if is_new => self.add_context(at, None, text),
            (None, _) => {}
        }
    }

    fn end_alert(&mut self, at: Timestamp, monitor: &str, alert: &Alert) {
        self.last_alert_events.insert(monitor.to_owned(), at);
        let Some(firing) = self.firing.get_mut(alert) else {
            return;
        };
        firing.monitors.remove(monitor);
        if !firing.monitors.is_empty() {
            return;
        }
        let text = format!("Alert {} ended.", alert.describe());
        match self.firing.remove(alert).and_then(|firing| firing.incident) {
            Some(index) => {
                let incident = &mut self.incidents[index];
                incident.firing.remove(alert);
                incident.last_signal = incident.resolved.unwrap_or(at);
                incident.record(at, None, text);
            }
            None => self.add_context(at, None, text),
        }
    }

    fn fail_over(&mut self, at: Timestamp, text: &str, opens: Option<Category>) {
        let Some(category) = opens else {
            return self.add_context(at, None, text.to_owned());
        };
        let trigger = Trigger {
            category,
            severity: match category {
                Category::Availability => Severity::Ticket,
                Category::Integrity | Category::Security => Severity::Page,
            },
            kind: "failover",
            title: text,
        };
        let index = self.open_or_join(at, &trigger);
        self.incidents[index].record(at, None, text.to_owned());
        self.remember_response(Response::Election, at, text);
    }

    fn add_change(&mut self, at: Timestamp, text: &str, response: Option<Response>) {
        let recent = self.context.iter().rev();
        let mut recent = recent.take_while(|entry| at.duration_since(entry.at) < DUPLICATE_WINDOW);
        if recent.any(|entry| entry.text == text) {
            return;
        }
        self.add_context(at, None, text.to_owned());
        if let Some(response) = response {
            self.remember_response(response, at, text);
        }
    }

    fn add_context(&mut self, at: Timestamp, by: Option<&str>, text: String) {
        let by = by.map(str::to_owned);
        self.context.push(Entry { at, by, text });
    }

    fn remember_response(&mut self, response: Response, at: Timestamp, text: &str) {
        let text = text.to_owned();
        self.last_responses.insert(response, Entry { at, by: None, text });
    }

    fn open_or_join(&mut self, at: Timestamp, trigger: &Trigger<'_>) -> usize {
        let id = trigger.category.incident_id(at);
        // Ids have a resolution of one second, so a trigger in the same second reopens the incident.
        let same_id = self.ids.get(&id).copied();
        let open = self.newest.get(&trigger.category).copied();
        let open = open.filter(|index| self.incidents[*index].is_open());
        let index = open.or(same_id).unwrap_or_else(|| {
            self.incidents.push(Incident {
                id: id.clone(),
                category: trigger.category,
                severity: trigger.severity,
                title: trigger.title.to_owned(),
                kind: trigger.kind.to_owned(),
                opened: at,
                severity_since: at,
                last_signal: at,
                firing: BTreeSet::new(),
                needs_person: trigger.category != Category::Availability,
                acknowledged: None,
                was_acknowledged: false,
                last_step: None,
                resolved: None,
                downtime: None,
                updates: Vec::new(),
                actions: Vec::new(),
                review: None,
                entries: Vec::new(),
            });
            self.incidents.len() - 1
        });
        self.ids.insert(id, index);
        self.newest.insert(trigger.category, index);
        let incident = &mut self.incidents[index];
        (incident.last_signal, incident.resolved) = (at, None);
        if trigger.severity > incident.severity {
            (incident.severity, incident.title) = (trigger.severity, trigger.title.to_owned());
            incident.severity_since = at;
            // Whoever acknowledged a ticket has not accepted an outage.
            if trigger.kind != "manual" {
                incident.acknowledged = None;
            }
        }
        index
    }
}

fn take_step(incident: &mut Incident, at: Timestamp, key: &str, by: Option<&str>, step: &Step) {
    if let Some(by) = by {
        let previous = incident.last_step.replace((at, by.to_owned(), step.clone()));
        let is_same = |(then, name, earlier): (Timestamp, String, Step)| {
            at.duration_since(then) < REPEAT_WINDOW && name == by && earlier == *step
        };
        let adds_text = matches!(
            step,
            Step::Note { .. } | Step::Publish { .. } | Step::AddAction { .. }
        );
        if adds_text && previous.is_some_and(is_same) {
            return;
        }
    }
    let text = match step {
        Step::Acknowledge => {
            let by = by.unwrap_or_default().to_owned();
            incident.acknowledged.get_or_insert((at, by));
            incident.was_acknowledged = true;
            "Acknowledged the incident.".to_owned()
        }
        Step::Note { text } => text.clone(),
        Step::Publish { text } => {
            incident.needs_person = true;
            incident.updates.push((at, text.clone()));
            format!("Published an update: {text}")
        }
        Step::Resolve { text, force } => {
            let Some(outcome) = try_to_resolve(incident, at, by.is_some(), *force) else {
                return;
            };
            text.iter()
                .fold(outcome.to_owned(), |outcome, text| format!("{outcome} {text}"))
        }
        Step::AddAction { text, owner, due } => {
            incident.actions.push(Action {
                id: short_id(key),
                text: text.clone(),
                owner: owner.clone(),
                due: *due,
                completed: None,
            });
            format!("Added an action for {owner}, due {due}: {text}")
        }
        Step::CompleteAction { action } => {
            let Some(action) = incident.actions.iter_mut().find(|it| it.id == *action) else {
                return;
            };
            action.completed.get_or_insert(at);
            format!("Completed an action: {}", action.text)
        }
        Step::FinishReview { cause } => {
            let (by, text) = (by.map(str::to_owned), cause.clone());
            incident.review = Some(Entry { at, by, text });
            "Finished the review.".to_owned()
        }
    };
    incident.record(at, by, text);
}

/// Returns the text for the timeline, or `None` if a monitor's attempt is void. An attempt can be out of date,
/// because its monitor did not have another monitor's events yet.
fn try_to_resolve(
    incident: &mut Incident,
    at: Timestamp,
    is_by_person: bool,
    force: bool,
) -> Option<&'static str> {
    let is_allowed = (force || incident.firing.is_empty()) && (is_by_person || !incident.needs_person);
    match (incident.is_open(), is_allowed) {
        (true, true) => {
            incident.resolved = Some(at);
            Some(match is_by_person {
                true => "Resolved the incident.",
                false => "The incident was resolved automatically.",
            })
        }
        (true, false) => is_by_person.then_some("Tried to resolve the incident while an alert was firing."),
        (false, _) => is_by_person.then_some("Confirmed the resolution."),
    }
}
