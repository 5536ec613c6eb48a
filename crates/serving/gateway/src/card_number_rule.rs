//! Keeps card numbers out of the journal, which could never forget them.
//!
//! A payment with one is [withheld from the ledger](crate::writes::refused_text).

use crate::writes::refused_text::TextRefusal;
use crate::{AuthError, Enforcer, Payments};
use controls_state::compliance::{ComplianceAction, ComplianceSetting};
use controls_state::contract::PersonalData;
use controls_state::privacy::{PrivacyAction, PrivacySetting};
use controls_state::{Action, Setting};
use ledger::TransferId;
use payment_model::details::Field;
use payment_view::StatedPayment;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

/// The fields that a bank can exempt, besides the members of `metadata` and a payment's details.
pub const EXEMPTABLE_FIELDS: [&str; 6] = [
    "metadata",
    "reference",
    "account_number",
    "aliases",
    "mapping",
    "statement",
];

/// The detail that is stored at a path such as `metadata.creditor_name`.
fn detail_at(path: &str) -> Option<Field> {
    Field::of_key(path.strip_prefix("metadata.")?)
}

fn may_have_card_number(stated: &StatedPayment) -> bool {
    match stated.flat() {
        // Most texts have no run of digits, which one pass over all members shows.
        Some(_) if !card_numbers::may_contain(stated.json()) => false,
        Some(mut members) => {
            members.any(|(key, text)| card_numbers::contains(key) || card_numbers::contains(text))
        }
        None => true,
    }
}

impl Payments {
    fn card_numbers(&self) -> impl Iterator<Item = (usize, &String)> {
        self.refusals.iter().filter_map(|(index, refusal)| match refusal {
            TextRefusal::CardNumber(field) => Some((*index, field)),
            TextRefusal::InvalidParty { .. } => None,
        })
    }

    /// The field of each transfer whose text is refused for a card number, by the transfer's id.
    #[must_use]
    pub fn refused_fields(&self) -> BTreeMap<TransferId, String> {
        self.card_numbers()
            .map(|(index, field)| (self.events[index].id, field.clone()))
            .collect()
    }

    /// For the routes that cannot refuse a single payment.
    pub(crate) fn require_no_card_number(&self) -> Result<(), AuthError> {
        let first = self.card_numbers().next();
        first.map_or(Ok(()), |(_, field)| Err(AuthError::CardNumber(field.clone())))
    }
}

impl Enforcer {
    /// False only while a cluster has not activated rules version 11.
    #[must_use]
    pub fn refuses_card_numbers(&self) -> bool {
        self.node.rules_version() >= controls_state::FAIL_CLOSED_SINCE
            || self.node.controls().privacy().refuses_card_numbers()
    }

    /// Whether a card number in this field is refused. An exemption covers the members of its field.
    #[must_use]
    pub fn refuses_card_numbers_in(&self, field: &str) -> bool {
        let controls = self.node.controls();
        let covers = |exempt: &String| {
            let rest = field.strip_prefix(exempt.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        self.refuses_card_numbers() && !controls.privacy().card_number_exemptions().iter().any(covers)
    }

    /// Counts a text whose `fields` hold a card number, and returns the first one that is refused.
    fn first_refused(&self, fields: BTreeSet<String>) -> Option<String> {
        fields.first()?;
        // A detail is exempt under either of its names.
        let refused = fields.into_iter().find(|path| {
            self.refuses_card_numbers_in(path)
                && detail_at(path).is_none_or(|it| self.refuses_card_numbers_in(&it.to_string()))
        });
        self.card_numbers_found[usize::from(refused.is_some())].fetch_add(1, Relaxed);
        if !self.refuses_card_numbers() {
            let now = node::SystemClock::wall_clock_now().0;
            self.note_failure(controls_report::Failure::CARD_NUMBER_STORED, now);
        }
        refused
    }

    /// The field because of which an account's or a payment's text is refused.
    pub(crate) fn refused_field(
        &self,
        stated: Option<&StatedPayment>,
        reference: Option<&str>,
    ) -> Option<String> {
        let stated = stated.filter(|it| may_have_card_number(it));
        let mut fields = stated.map_or_else(BTreeSet::new, |it| {
            card_numbers::fields_in_metadata(it.json().as_bytes())
        });
        if reference.is_some_and(card_numbers::contains) {
            fields.insert("reference".to_owned());
        }
        let path = self.first_refused(fields)?;
        let typed = detail_at(&path).filter(|field| stated.is_some_and(|it| it.is_typed(*field)));
        Some(typed.map_or(path, |field| field.to_string()))
    }

    /// Checks a text that is about to be stored.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`] with the name of the field.
    pub fn check_for_card_number(&self, field: &str, text: &str) -> Result<(), AuthError> {
        let fields = card_numbers::contains(text).then(|| field.to_owned());
        let refused = self.first_refused(fields.into_iter().collect());
        refused.map_or(Ok(()), |field| Err(AuthError::CardNumber(field)))
    }

    /// Checks the text that staff put into a command of the controls.
    pub(crate) fn check_command_for_card_numbers(&self, action: &Action) -> Result<(), AuthError> {
        if let Action::Set(Setting::Compliance(ComplianceSetting::Chart(entries))) = action {
            for entry in entries {
                self.check_for_card_number(&format!("the name of code {}", entry.code), &entry.name)?;
            }
        }
        let texts = match action {
            Action::Reject { reason, .. }
            | Action::Compliance(ComplianceAction::Freeze { reason, .. })
            | Action::Compliance(ComplianceAction::FreezePartly { reason, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::NarrowFreeze { reason, .. }))
            | Action::Compliance(ComplianceAction::FreezeCustomer { reason, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::UnfreezeCustomer { reason, .. }))
            | Action::Compliance(ComplianceAction::RevokeClearance { reason, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::Unfreeze { reason, .. })) => {
                vec![("reason", reason)]
            }
            Action::CloseCase { note, .. } => vec![("note", note)],
            Action::Set(Setting::Compliance(ComplianceSetting::ClosePeriod { name, .. })) => {
                vec![("name", name)]
            }
            Action::Set(Setting::Privacy(PrivacySetting::Erase { reference, .. })) => {
                vec![("reference", reference)]
            }
            Action::Privacy(PrivacyAction::PlaceHold { name, hold }) => {
                vec![("name", name), ("reason", &hold.reason)]
            }
            _ => Vec::new(),
        };
        debug_assert_eq!(
            !texts.is_empty(),
            action.kind().contract().personal_data == PersonalData::StaffText,
            "the contract declares the text of {:?}",
            action.kind()
        );
        texts
            .into_iter()
            .try_for_each(|(field, text)| self.check_for_card_number(field, text))
    }
}
