//! A form in progress: its values, their errors, and the fields that several forms have.

use crate::amount::{self, AmountError};
use crate::json::Json as _;
use crate::money::directory::{Directory, account_name, account_number, short_id};
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::http::StatusCode;
use maud::{Markup, html};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::ops::RangeInclusive;

const CHOICES_MAX: u32 = 10;
/// The length of one line of remittance information in ISO 20022.
const DESCRIPTION_CHARS_MAX: usize = 140;
/// The name under which an error of the whole form is recorded.
pub(super) const WHOLE_FORM: &str = "";

pub(super) struct Draft {
    pub(super) v: Visitor,
    /// The path that the form is sent to.
    pub(super) action: String,
    /// The transfer or transaction that the form acts on.
    pub(super) subject: Value,
    pub(super) directory: Directory,
    pub(super) params: Params,
    /// Whether some requests of the plan succeeded before one failed.
    pub(super) is_partly_done: bool,
    errors: HashMap<String, String>,
    /// The candidates for each ambiguous account field.
    choices: HashMap<String, Vec<Value>>,
}

impl Draft {
    pub(super) fn new(v: Visitor, action: &str, subject: Value, directory: Directory) -> Self {
        let mut draft = Self {
            v,
            action: action.to_owned(),
            subject,
            directory,
            params: Params::default(),
            is_partly_done: false,
            errors: HashMap::new(),
            choices: HashMap::new(),
        };
        draft.replace_id();
        draft.params.set("code", "1");
        draft
    }

    /// Continues with a submitted form. One without an id is refused, because a repeat would book it again.
    pub(super) fn restore(&mut self, params: Params) -> Result<(), Problem> {
        let id: u128 = params
            .get("id")
            .parse()
            .map_err(|_| Problem::from_status(StatusCode::BAD_REQUEST))?;
        self.params = params;
        self.params.set("id", id.to_string());
        Ok(())
    }

    /// Ids start with the time, because the ledger checks ascending ids fastest.
    pub(super) fn replace_id(&mut self) {
        let milliseconds = u128::from(jiff::Timestamp::now().as_millisecond().unsigned_abs());
        let id = (milliseconds << 80) | (rand::random::<u128>() >> 48);
        self.params.set("id", id.to_string());
    }

    /// Gives the id the prefix of `sibling`, if that belongs to an added shard. Returns whether the id has changed.
    pub(super) async fn move_id_beside(&mut self, sibling: u128) -> Result<bool, Problem> {
        const SUFFIX: u128 = (1 << 88) - 1;
        let id: u128 = self.get("id").parse().unwrap_or_default();
        let moved = (sibling & !SUFFIX) | (id & SUFFIX);
        if sibling >> 127 == 0 || moved == id {
            return Ok(false);
        }
        let (placement, prefix) = (
            self.v.get("/v1/placement").await?,
            format!("{:010x}", sibling >> 88),
        );
        let has_prefix = placement
            .list("shards")
            .iter()
            .any(|shard| shard["prefix"] == prefix);
        if has_prefix {
            self.params.set("id", moved.to_string());
        }
        Ok(has_prefix)
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.params.get(name)
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.get("step") == "confirm"
    }

    /// Asks for a new confirmation if the amounts differ from the previewed ones, as they do when another refund
    /// was booked in between.
    pub(super) fn preview_again_if_changed(&mut self, amounts: String) {
        if self.get("previewed") != amounts {
            self.params.set("previewed", amounts);
            self.params.set("step", "preview");
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.errors.is_empty()
    }

    /// Records an error. It returns `None`, so that a parser can end with it.
    pub(super) fn reject<T>(&mut self, name: &str, message: String) -> Option<T> {
        self.errors.insert(name.to_owned(), message);
        None
    }

    pub(super) fn error_notice(&self) -> Markup {
        let message = self.errors.get(WHOLE_FORM).cloned();
        ui::notice(
            Tone::Bad,
            message.unwrap_or_else(|| t!(self.v, "money-error-fields")),
        )
    }

    pub(super) fn field(&self, name: &str, label: String) -> Field {
        Field::new(name, label, self.get(name)).error(self.errors.get(name).cloned())
    }

    pub(super) fn integer(&mut self, name: &str, range: RangeInclusive<u32>) -> Option<u32> {
        let number = self
            .get(name)
            .parse()
            .ok()
            .filter(|number| range.contains(number));
        let (min, max) = (range.start().to_string(), range.end().to_string());
        number.or_else(|| self.reject(name, t!(self.v, "money-error-range", min = min, max = max)))
    }

    pub(super) fn code(&mut self) -> Option<u32> {
        self.integer("code", 1..=u16::MAX.into())
    }

    pub(super) fn code_field(&self) -> Field {
        self.field("code", t!(self.v, "money-code"))
            .hint(t!(self.v, "money-code-hint"))
            .required()
    }

    /// A positive amount in the minor units of `row`'s ledger.
    pub(super) fn amount(&mut self, name: &str, row: &Value) -> Option<u128> {
        let (v, scale) = (&self.v, self.directory.scale(row));
        let message = match amount::parse(v.language, self.get(name), scale) {
            Ok(0) => t!(v, "amount-error-zero"),
            Ok(amount) => return Some(amount),
            Err(AmountError::Malformed) => t!(v, "amount-error-malformed"),
            Err(AmountError::Ambiguous) => t!(v, "amount-error-ambiguous"),
            Err(AmountError::TooPrecise) => t!(v, "amount-error-precise", scale = scale),
            Err(AmountError::TooLarge) => t!(v, "amount-error-large"),
        };
        self.reject(name, message)
    }

    pub(super) fn description_field(&self) -> Field {
        self.field("description", t!(self.v, "money-description"))
            .hint(t!(self.v, "money-description-hint"))
    }

    /// Sets the initial description, shortened to what the field accepts.
    pub(super) fn suggest_description(&mut self, text: &str) {
        self.params.set(
            "description",
            text.chars().take(DESCRIPTION_CHARS_MAX).collect::<String>(),
        );
    }

    /// The metadata that makes statements show the description, or null.
    pub(super) fn metadata(&mut self) -> Value {
        match self.get("description") {
            "" => Value::Null,
            text if text.chars().count() <= DESCRIPTION_CHARS_MAX => json!({ "remittance": text }),
            _ => {
                let message = t!(self.v, "money-error-too-long", max = DESCRIPTION_CHARS_MAX);
                self.reject("description", message).unwrap_or_default()
            }
        }
    }

    /// Fills an account field from the id in a link.
    pub(super) async fn prefill_account(&mut self, name: &str, id: &str) {
        let Ok(id) = id.parse::<u128>() else { return };
        if let Ok(account) = self.v.get(&format!("/v1/accounts/{id}")).await {
            self.params.set(name, account_name(&self.v, &account));
            self.pin(name, account);
        }
    }

    /// Remembers which account the field's current text means, so that the confirmation books what the preview
    /// showed even if a name changes in between.
    fn pin(&mut self, name: &str, account: Value) {
        self.params
            .set(&format!("{name}_text"), self.get(name).to_owned());
        self.params.set(&format!("{name}_id"), account.text("id"));
        self.directory.add(account);
    }

    fn pinned_id(&self, name: &str) -> Option<u128> {
        let is_unchanged = self.get(&format!("{name}_text")) == self.get(name);
        self.get(&format!("{name}_id"))
            .parse()
            .ok()
            .filter(|_| is_unchanged)
    }

    /// The account that a field names. `ledger` narrows several matches down to those that could be booked.
    pub(super) async fn account(&mut self, name: &str, ledger: Option<&Value>) -> Option<Value> {
        let text = self.get(name).to_owned();
        if text.is_empty() {
            return self.reject(name, t!(self.v, "account-error-missing"));
        }
        let found = match self.pinned_id(name) {
            Some(id) => {
                self.v
                    .query("/v1/accounts/lookup", &json!({ "ids": [id.to_string()] }))
                    .await
            }
            None => {
                self.v
                    .query(
                        "/v1/accounts/search",
                        &json!({ "query": text, "limit": CHOICES_MAX }),
                    )
                    .await
            }
        };
        let found = match found {
            Ok(found) => found,
            Err(problem) => return self.reject(name, problem.message(self.v.language)),
        };
        let mut candidates = found.list("accounts").to_vec();
        let is_complete = found["has_more"] != true;
        if let Some(exact) = candidates.iter().find(|account| account["id"] == text) {
            candidates = vec![exact.clone()];
        } else if is_complete
            && candidates
                .iter()
                .any(|account| Some(&account["ledger"]) == ledger)
        {
            candidates.retain(|account| Some(&account["ledger"]) == ledger);
        }
        match candidates.as_slice() {
            [] => self.reject(name, t!(self.v, "account-error-unknown")),
            [account] if is_complete || account["id"] == text => {
                self.pin(name, account.clone());
                Some(account.clone())
            }
            _ => {
                self.choices.insert(name.to_owned(), candidates);
                self.reject(name, t!(self.v, "account-error-ambiguous"))
            }
        }
    }

    /// An account field, followed by the candidates if its text is ambiguous.
    pub(super) fn account_field(&self, name: &str, field: Field) -> Markup {
        let (v, id_name) = (&self.v, format!("{name}_id"));
        html! {
            div.field {
                (field)
                (ui::hidden(&format!("{name}_text"), self.get(name)))
                @if let Some(candidates) = self.choices.get(name) {
                    fieldset {
                        legend.visually-hidden { (t!(v, "account-error-ambiguous")) }
                        @for account in candidates {
                            @let number = Some(account_number(account).to_owned()).filter(|number| !number.is_empty());
                            label.choice {
                                input type="radio" name=(id_name) value=(account.text("id"));
                                span {
                                    bdi { (account_name(v, account)) } " "
                                    bdi.id.muted { (number.unwrap_or_else(|| short_id(account.text("id")))) } " "
                                    (self.directory.money(v, account, account.text("available")))
                                }
                            }
                        }
                    }
                } @else if let Some(id) = self.pinned_id(name) {
                    (ui::hidden(&id_name, &id.to_string()))
                }
            }
        }
    }
}
