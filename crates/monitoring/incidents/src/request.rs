//! Validates what people ask for, and turns it into events.

use crate::event::{Category, Event, Fact, Step};
use crate::incident::{Incident, Maintenance, short_id};
use crate::records::Records;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

const TEXT_CHARS_MAX: usize = 4_000;
const LINE_CHARS_MAX: usize = 200;
/// A forgotten window must not hide failovers for long.
const MAINTENANCE_MAX: SignedDuration = SignedDuration::from_hours(7 * 24);
/// How far before its announcement a window may start, which allows for clocks that differ.
const BACKDATING_MAX: SignedDuration = SignedDuration::from_hours(1);

/// Why a request was refused. Nothing was recorded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("{0}: {1}")]
    Invalid(&'static str, String),
    #[error("there is no {0} with this id")]
    NotFound(&'static str),
    /// The state of the incident does not allow the step.
    #[error("{0}")]
    Conflict(String),
}

/// Who sends a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requester {
    pub name: String,
    /// Random, and the same in every retry of the request.
    pub request_id: String,
}

/// Declares an incident, or adds to the open one of its category.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenRequest {
    pub category: Category,
    pub title: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepKind {
    #[default]
    Acknowledge,
    Note,
    Publish,
    Resolve,
    AddAction,
    CompleteAction,
    FinishReview,
}

/// One step. Its kind decides which other fields it needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepRequest {
    pub step: StepKind,
    pub text: Option<String>,
    pub owner: Option<String>,
    pub due: Option<String>,
    pub action: Option<String>,
    #[serde(default)]
    pub force: bool,
}

/// Announces a maintenance window.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceRequest {
    pub title: String,
    /// Default: now, by the monitor's clock.
    pub start: Option<Timestamp>,
    pub duration: SignedDuration,
    pub is_rollout: bool,
}

impl Requester {
    /// The key of the request's event.
    pub fn key(&self) -> String {
        format!("request/{}", self.request_id)
    }

    /// The id of the action or maintenance window that the request creates.
    pub fn created_id(&self) -> String {
        short_id(&self.key())
    }

    fn event(&self, at: Timestamp, fact: impl FnOnce(String) -> Fact) -> Result<Event, Refusal> {
        line("request_id", Some(&self.request_id))?;
        let (key, fact) = (self.key(), fact(line("name", Some(&self.name))?));
        Ok(Event { at, key, fact })
    }
}

impl Records {
    pub fn open(&self, by: &Requester, request: &OpenRequest, now: Timestamp) -> Result<Event, Refusal> {
        let (category, title) = (request.category, line("title", Some(&request.title))?);
        let at = self.newest(category).map_or(now, |it| after_last_entry(it, now));
        by.event(at, |by| Fact::Opened { category, title, by })
    }

    pub fn take_step(
        &self,
        by: &Requester,
        id: &str,
        request: &StepRequest,
        now: Timestamp,
    ) -> Result<Event, Refusal> {
        let incident = self.incident(id).ok_or(Refusal::NotFound("incident"))?;
        let step = request.to_step(now)?;
        check_state(incident, &step)?;
        by.event(after_last_entry(incident, now), |by| Fact::Step {
            incident: incident.id.clone(),
            by: Some(by),
            step,
        })
    }

    pub fn announce(
        &self,
        by: &Requester,
        request: &MaintenanceRequest,
        now: Timestamp,
    ) -> Result<Event, Refusal> {
        let (title, start) = (line("title", Some(&request.title))?, request.start.unwrap_or(now));
        let is_allowed = request.duration.is_positive() && request.duration <= MAINTENANCE_MAX;
        let end = start.checked_add(request.duration).ok().filter(|_| is_allowed);
        let end = end.ok_or_else(|| invalid("duration", "must be positive, and at most 7 days"))?;
        if now.duration_since(start) > BACKDATING_MAX {
            return Err(invalid("start", "is in the past"));
        }
        let is_same = |it: &&Maintenance| it.title == title && it.start.max(start) < it.end.min(end);
        if let Some(window) = self
            .maintenance()
            .iter()
            .find(is_same)
            .filter(|_| !request.is_rollout)
        {
            let id = &window.id;
            return Err(Refusal::Conflict(format!(
                "the window {id} has this title and overlaps this period"
            )));
        }
        by.event(now, |by| Fact::Maintenance {
            title,
            start,
            end,
            is_rollout: request.is_rollout,
            by,
        })
    }

    pub fn end_maintenance(&self, by: &Requester, id: &str, now: Timestamp) -> Result<Event, Refusal> {
        let window = self.maintenance().iter().find(|it| it.id == id);
        let maintenance = window.ok_or(Refusal::NotFound("maintenance window"))?.id.clone();
        by.event(now, |by| Fact::MaintenanceEnded { maintenance, by })
    }
}

impl StepRequest {
    fn to_step(&self, now: Timestamp) -> Result<Step, Refusal> {
        use StepKind::{Acknowledge, AddAction, CompleteAction, FinishReview, Note, Publish, Resolve};
        let unused = [
            (
                "text",
                self.text.is_some() && matches!(self.step, Acknowledge | CompleteAction),
            ),
            ("owner", self.owner.is_some() && self.step != AddAction),
            ("due", self.due.is_some() && self.step != AddAction),
            ("action", self.action.is_some() && self.step != CompleteAction),
            ("force", self.force && self.step != Resolve),
        ];
        if let Some((field, _)) = unused.iter().find(|(_, is_unused)| *is_unused) {
            return Err(invalid(field, "does not apply to this step"));
        }
        let text = || paragraph("text", self.text.as_deref(), TEXT_CHARS_MAX);
        Ok(match self.step {
            Acknowledge => Step::Acknowledge,
            Note => Step::Note { text: text()? },
            Publish => Step::Publish { text: text()? },
            Resolve => Step::Resolve {
                text: self.text.as_ref().map(|_| text()).transpose()?,
                force: self.force,
            },
            AddAction => Step::AddAction {
                text: text()?,
                owner: line("owner", self.owner.as_deref())?,
                due: due_date(self.due.as_deref(), now)?,
            },
            CompleteAction => Step::CompleteAction {
                action: line("action", self.action.as_deref())?.to_lowercase(),
            },
            FinishReview => Step::FinishReview { cause: text()? },
        })
    }
}

fn check_state(incident: &Incident, step: &Step) -> Result<(), Refusal> {
    match (step, incident.firing.first()) {
        (Step::Resolve { force: false, .. }, Some(alert)) if incident.is_open() => {
            Err(Refusal::Conflict(format!(
                "the alert {} is still firing; wait until it ends, or force the resolution",
                alert.describe()
            )))
        }
        (Step::FinishReview { .. }, _) if incident.is_open() => Err(Refusal::Conflict(
            "the incident is still open; resolve it before you finish its review".to_owned(),
        )),
        (Step::CompleteAction { action }, _) if incident.actions.iter().all(|it| it.id != *action) => {
            Err(invalid("action", "is not an action of this incident"))
        }
        _ => Ok(()),
    }
}

/// A step must sort after everything that its author saw, even if this monitor's clock is behind.
fn after_last_entry(incident: &Incident, now: Timestamp) -> Timestamp {
    let last = incident.entries.last().map_or(now, |entry| entry.at);
    now.max(last.checked_add(SignedDuration::from_millis(1)).unwrap_or(last))
}

fn due_date(text: Option<&str>, now: Timestamp) -> Result<Date, Refusal> {
    let date = Date::strptime("%Y-%m-%d", line("due", text)?).ok();
    let date = date.ok_or_else(|| invalid("due", "must be a date such as 2027-01-31"))?;
    // A day's tolerance, because it is still yesterday west of UTC.
    let yesterday = now
        .to_zoned_datetime(TimeZone::UTC)
        .date()
        .yesterday()
        .unwrap_or(Date::MIN);
    match date < yesterday {
        true => Err(invalid("due", "is in the past")),
        false => Ok(date),
    }
}

fn line(field: &'static str, text: Option<&str>) -> Result<String, Refusal> {
    let text = paragraph(field, text, LINE_CHARS_MAX)?;
    match text.contains('\n') {
        true => Err(invalid(field, "must be one line")),
        false => Ok(text),
    }
}

/// Trims a text and normalizes its line ends.
fn paragraph(field: &'static str, text: Option<&str>, chars_max: usize) -> Result<String, Refusal> {
    let text = text.unwrap_or_default().trim_start_matches('\u{feff}').trim();
    let text = text.replace("\r\n", "\n");
    // These would drive a terminal, reorder the displayed text, or make the Atom feed invalid XML.
    let is_forbidden = |c: char| {
        c.is_control() && !matches!(c, '\n' | '\t')
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
    };
    if text.is_empty() {
        Err(invalid(field, "is required"))
    } else if text.chars().count() > chars_max {
        Err(invalid(
            field,
            &format!("must have at most {chars_max} characters"),
        ))
    } else if text.chars().any(is_forbidden) {
        Err(invalid(field, "must not contain control characters"))
    } else {
        Ok(text)
    }
}

fn invalid(field: &'static str, problem: &str) -> Refusal {
    Refusal::Invalid(field, problem.to_owned())
}
