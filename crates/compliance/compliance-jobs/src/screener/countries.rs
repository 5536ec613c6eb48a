//! Applies the country rules to the texts of a payment or an account.

use super::Screener;
use super::search::Suspect;
use crate::names::{Name, fold};
use controls_state::compliance::CountryAction;
use screening::{Places, TextKind, country_of_final_town};
use std::collections::{BTreeMap, BTreeSet};

const PARTIES: [&str; 2] = ["creditor", "debtor"];
/// Parts of the keys whose country says where a holder comes from, and not where they are.
const ORIGIN_KEYS: [&str; 5] = ["birth", "citizenship", "issu", "nationality", "origin"];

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

/// Whether the folded key is that of a town whose country has a field of its own, which tells Moscow in Idaho from the one in Russia.
fn has_stated_country(key: &str, keys: &[String]) -> bool {
    fn address_of<'a>(key: &'a str, endings: &[&str]) -> Option<&'a str> {
        endings.iter().find_map(|ending| key.strip_suffix(ending))
    }
    address_of(key, &["city", "cityname", "town", "townname", "twnnm"]).is_some_and(|address| {
        keys.iter()
            .any(|it| address_of(it, &["country", "countrycode", "countryname", "ctry"]) == Some(address))
    })
}

impl Screener {
    /// One suspect for each party and place with a rule. A clearance covers that party's account number.
    ///
    /// A holder can be cleared under either rule, because an account's metadata cannot change when its holder moves.
    pub(super) fn country_suspects(&self, found: &[Name], is_holder: bool) -> Vec<Suspect> {
        let (rules, mut suspects, mut seen) = (&self.country_rules, Vec::new(), BTreeSet::new());
        if rules.is_empty() {
            return suspects;
        }
        let keys: Vec<String> = found.iter().map(|it| fold(&it.field)).collect();
        for (text, field) in found.iter().zip(&keys) {
            let Some(kind) = text.kind_of_location() else {
                continue;
            };
            if is_holder && ORIGIN_KEYS.iter().any(|key| field.contains(*key)) {
                continue;
            }
            let party = PARTIES.into_iter().find(|party| field.starts_with(*party));
            let mut places = rules.places.find(kind, &text.text);
            if kind == TextKind::Identifier && text.describes_bank() {
                places.extend(rules.places.find(TextKind::Bank, &text.text));
            }
            if has_stated_country(field, &keys) {
                places.retain(|place| country_of_final_town(&text.text) != Some(*place));
            }
            for place in places.into_iter().filter(|place| seen.insert((party, *place))) {
                let is_review = rules.actions[place] == CountryAction::Review;
                let rule = if is_review { "review" } else { "refuse" };
                suspects.push(Suspect {
                    field: party.unwrap_or(&text.field).to_owned(),
                    text: format!("{} (country rule: {rule} {place})", text.text),
                    hits: Vec::new(),
                    matches: vec![self.hash(["country", rule, place])],
                    can_be_cleared: is_review || is_holder,
                });
            }
        }
        suspects
    }
}
