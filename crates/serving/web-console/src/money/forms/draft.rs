//! A form in progress: its values, their errors, and the fields that several forms have.

use crate::amount::{self, AmountError};
use crate::money::directory::{Directory, account_name, account_number, short_id};
use crate::money::resolver::{Resolution, resolve, resolve_with_codes};
use crate::money::transfers::{REFERENCE_CHARS_MAX, is_valid_reference};
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::accounts::{AccountPage, StoredAccount};
use api_types::queries::Lookup;
use api_types::values::Id;
use axum::http::StatusCode;
use maud::{Html, html};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::ops::RangeInclusive;

/// The length of one line of remittance information in ISO 20022.
const DESCRIPTION_CHARS_MAX: usize = 140;
/// The bits of an id that follow a shard's prefix.
const SUFFIX: u128 = (1 << 88) - 1;
/// The name under which an error of the whole form is recorded.
pub(super) const WHOLE_FORM: &str = "";

/// The part of `GET /v1/placement` that forms need.
#[derive(Deserialize)]
struct Placement {
    shards: Vec<Shard>,
}

#[derive(Deserialize)]
struct Shard {
    prefix: Option<String>,
    weight: u64,
}

impl Placement {
    /// Chooses a shard by the weights, and returns its prefix. Shard 0 has none.
    fn random_prefix(&self) -> Option<u128> {
        let total: u64 = self.shards.iter().map(|shard| shard.weight).sum();
        let mut position = rand::random::<u64>().checked_rem(total)?;
        for shard in &self.shards {
            if position < shard.weight {
                return u128::from_str_radix(shard.prefix.as_deref()?, 16).ok();
            }
            position -= shard.weight;
        }
        None
    }
}

pub(super) struct Draft {
    pub(super) v: Visitor,
    /// The path that the form is sent to.
    pub(super) action: String,
    /// The id of what the form books. `params` carries it to the next step.
    id: u128,
    /// The prefix of the added shard that gets any new id.
    new_id_prefix: Option<u128>,
    pub(super) directory: Directory,
    pub(super) params: Params,
    /// Whether some requests of the plan succeeded before one failed.
    pub(super) is_partly_done: bool,
    /// Whether an account field may hold an account code.
    pub(super) accepts_codes: bool,
    errors: HashMap<String, String>,
    /// The candidates for each ambiguous account field.
    choices: HashMap<String, Vec<StoredAccount>>,
}

impl Draft {
    pub(super) fn new(v: Visitor, action: &str, directory: Directory) -> Self {
        let mut draft = Self {
            v,
            action: action.to_owned(),
            id: 0,
            new_id_prefix: None,
            directory,
            params: Params::default(),
            is_partly_done: false,
            accepts_codes: false,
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
        self.set_id(id);
        Ok(())
    }

    pub(super) fn id(&self) -> u128 {
        self.id
    }

    fn set_id(&mut self, id: u128) {
        self.id = id;
        self.params.set("id", id.to_string());
    }

    /// Ids start with the time, because the ledger checks ascending ids fastest.
    pub(super) fn replace_id(&mut self) {
        let milliseconds = u128::from(jiff::Timestamp::now().as_millisecond().unsigned_abs());
        let id = (milliseconds << 80) | (rand::random::<u128>() >> 48);
        self.set_id(
            self.new_id_prefix
                .map_or(id, |prefix| (prefix << 88) | (id & SUFFIX)),
        );
    }

    /// Issues new ids on a shard that is chosen by the weights. Call it before [`Self::restore`], so that a submitted
    /// form keeps its id.
    pub(super) async fn place_by_weight(&mut self) -> Result<(), Problem> {
        let placement: Placement = self.v.get_as("/v1/placement").await?;
        self.new_id_prefix = placement.random_prefix();
        self.replace_id();
        Ok(())
    }

    /// Gives the id the prefix of `sibling`, if that belongs to an added shard. Returns whether the id has changed.
    pub(super) async fn move_id_beside(&mut self, sibling: u128) -> Result<bool, Problem> {
        let moved = (sibling & !SUFFIX) | (self.id & SUFFIX);
        if sibling >> 127 == 0 || moved == self.id {
            return Ok(false);
        }
        let (placement, prefix) = (
            self.v.get_as::<Placement>("/v1/placement").await?,
            format!("{:010x}", sibling >> 88),
        );
        let has_prefix = placement
            .shards
            .iter()
            .any(|shard| shard.prefix.as_ref() == Some(&prefix));
        if has_prefix {
            self.set_id(moved);
        }
        Ok(has_prefix)
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.params.get(name)
    }

    /// Makes Back and a reload return to a step that books nothing, with the same id.
    pub(super) fn resume_at(&self, step: &str) -> Html {
        if self.get("step").is_empty() {
            return html! {};
        }
        let mut form = self.params.clone();
        form.set("step", step);
        crate::resume::marker(&form)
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

    pub(super) fn error_notice(&self) -> Html {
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

    pub(super) fn code(&mut self) -> Option<u16> {
        self.integer("code", 1..=u16::MAX.into())?.try_into().ok()
    }

    pub(super) fn code_field(&self) -> Field {
        self.field("code", t!(self.v, "money-code"))
            .hint(t!(self.v, "money-code-hint"))
            .required()
    }

    /// A positive amount in the minor units of a ledger.
    pub(super) fn amount(&mut self, name: &str, ledger: u32) -> Option<u128> {
        let currency = self.directory.currency(&self.v, ledger);
        self.amount_in(name, &currency, self.directory.scale(ledger))
    }

    /// Like [`Self::amount`], for a ledger that may not exist yet.
    pub(super) fn amount_in(&mut self, name: &str, currency: &str, scale: usize) -> Option<u128> {
        let v = &self.v;
        let text = amount::without_currency(self.get(name), currency);
        let message = match amount::parse(v.language, &text, scale) {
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

    pub(super) fn reference_field(&self) -> Field {
        self.field("reference", t!(self.v, "money-reference"))
            .hint(t!(self.v, "money-reference-hint"))
    }

    pub(super) fn reference(&mut self) -> Option<String> {
        let text = self.params.given("reference")?.to_owned();
        if is_valid_reference(&text) {
            return Some(text);
        }
        let message = t!(self.v, "money-error-too-long", max = REFERENCE_CHARS_MAX);
        self.reject("reference", message)
    }

    /// The metadata that makes statements show the description.
    pub(super) fn metadata(&mut self) -> Option<Value> {
        match self.get("description") {
            "" => None,
            text if text.chars().count() <= DESCRIPTION_CHARS_MAX => Some(json!({ "remittance": text })),
            _ => {
                let message = t!(self.v, "money-error-too-long", max = DESCRIPTION_CHARS_MAX);
                self.reject("description", message)
            }
        }
    }

    /// Fills an account field from the id in a link.
    pub(super) async fn prefill_account(&mut self, name: &str, id: &str) {
        let Ok(id) = id.parse::<u128>() else { return };
        if let Ok(account) = self.v.get_as(&format!("/v1/accounts/{id}")).await {
            self.params.set(name, account_name(&self.v, &account));
            self.pin(name, account);
        }
    }

    /// Remembers which account the field's current text means, so that the confirmation books what the preview
    /// showed even if a name changes in between.
    fn pin(&mut self, name: &str, account: StoredAccount) {
        self.params
            .set(&format!("{name}_text"), self.get(name).to_owned());
        self.params.set(&format!("{name}_id"), account.id.to_string());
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
    pub(super) async fn account(&mut self, name: &str, ledger: Option<u32>) -> Option<StoredAccount> {
        let text = self.get(name).to_owned();
        if text.is_empty() {
            return self.reject(name, t!(self.v, "account-error-missing"));
        }
        let mut found = match self.pinned_id(name) {
            Some(id) => {
                let lookup = Lookup { ids: vec![Id(id)] };
                let page = self
                    .v
                    .query_as::<AccountPage>("/v1/accounts/lookup", &lookup)
                    .await;
                page.map(|mut page| match page.accounts.pop() {
                    Some(account) => Resolution::Selected(Box::new(account)),
                    None => Resolution::Choices(Vec::new()),
                })
            }
            None if self.accepts_codes => resolve_with_codes(&self.v, &text, ledger).await,
            None => resolve(&self.v, &text, ledger).await,
        };
        // A journal entry's currency may have changed since its account was pinned.
        let is_other_currency = matches!(&found, Ok(Resolution::Selected(it)) if ledger.is_some_and(|ledger| ledger != it.ledger));
        if self.accepts_codes && is_other_currency {
            found = resolve_with_codes(&self.v, &text, ledger).await;
        }
        match found {
            Err(problem) => self.reject(name, problem.message(self.v.language)),
            Ok(Resolution::Selected(account)) => {
                self.pin(name, StoredAccount::clone(&account));
                Some(*account)
            }
            Ok(Resolution::Choices(candidates)) if candidates.is_empty() => {
                self.reject(name, t!(self.v, "account-error-unknown"))
            }
            Ok(Resolution::Choices(candidates)) => {
                self.choices.insert(name.to_owned(), candidates);
                self.reject(name, t!(self.v, "account-error-ambiguous"))
            }
        }
    }

    /// An account field, followed by the candidates if its text is ambiguous.
    pub(super) fn account_field(&self, name: &str, field: Field) -> Html {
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
                                input type="radio" name=(id_name) value=(account.id);
                                span {
                                    bdi { (account_name(v, account)) } " "
                                    bdi.id.muted { (number.unwrap_or_else(|| short_id(account.id))) } " "
                                    (self.directory.money(v, account.ledger, account.net.available))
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
