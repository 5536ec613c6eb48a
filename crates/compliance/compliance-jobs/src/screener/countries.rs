//! Applies the country rules to the texts of a payment.

use super::Screener;
use super::search::Suspect;
use crate::names::{Name, fold};
use controls_state::compliance::CountryAction;
use screening::Places;
use std::collections::{BTreeMap, BTreeSet};

const PARTIES: [&str; 2] = ["creditor", "debtor"];

pub(super) struct CountryRules {
    places: Places,
    actions: BTreeMap<String, CountryAction>,
}

impl CountryRules {
    pub fn is_empty(&self) -> bool {
        self.actions.is_empty()
    }

    pub fn new(actions: &BTreeMap<String, CountryAction>) -> Self {
        Self {
            places: Places::new(actions.keys().cloned()),
            actions: actions.clone(),
        }
    }
}

impl Screener {
    /// One suspect for each party and place with a rule. A clearance covers that party's account number.
    pub(super) fn country_suspects(&self, found: &[Name]) -> Vec<Suspect> {
        let (rules, mut suspects, mut seen) = (&self.country_rules, Vec::new(), BTreeSet::new());
        if rules.is_empty() {
            return suspects;
        }
        for text in found {
            let Some(kind) = text.kind_of_location() else {
                continue;
            };
            let party = PARTIES
                .into_iter()
                .find(|party| fold(&text.field).starts_with(party));
            for place in rules
                .places
                .find(kind, &text.text)
                .into_iter()
                .filter(|place| seen.insert((party, *place)))
            {
                let can_be_cleared = rules.actions[place] == CountryAction::Review;
                let rule = if can_be_cleared { "review" } else { "refuse" };
                suspects.push(Suspect {
                    field: party.unwrap_or(&text.field).to_owned(),
                    text: format!("{} (country rule: {rule} {place})", text.text),
                    hits: Vec::new(),
                    matches: vec![self.hash(["country", rule, place])],
                    can_be_cleared,
                });
            }
        }
        suspects
    }
}
