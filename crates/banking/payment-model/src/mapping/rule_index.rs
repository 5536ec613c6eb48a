//! Finds a mapping's rules for an account or a bank, in a time that hardly depends on their number.

use super::bank_key;
use super::file::{ClearingRule, MappingFile, OwnAccountRule};
use super::prefixes::PrefixIndex;
use crate::AccountRef;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct RuleIndex {
    own_by_iban: PrefixIndex,
    own_by_scheme: BTreeMap<String, PrefixIndex>,
    clearing_by_agent: PrefixIndex,
    /// The rules without an agent. One without an IBAN prefix has the empty one.
    clearing_by_iban: PrefixIndex,
    bics: PrefixIndex,
    /// In upper case.
    member_ids: BTreeSet<String>,
}

impl RuleIndex {
    pub(super) fn new(file: &MappingFile) -> Self {
        let own = || {
            file.own
                .iter()
                .map(toml::Spanned::<OwnAccountRule>::get_ref)
                .zip(0..)
        };
        let clearing = || {
            file.clearing
                .iter()
                .map(toml::Spanned::<ClearingRule>::get_ref)
                .zip(0..)
        };
        let mut by_scheme = BTreeMap::<String, Vec<_>>::new();
        for (rule, position) in own() {
            let patterns = by_scheme.entry(rule.scheme.clone().unwrap_or_default());
            patterns
                .or_default()
                .extend(rule.id_prefix.clone().map(|it| (it, position)));
        }
        let ibans = own().filter_map(|(rule, position)| Some((rule.iban_prefix.clone()?, position)));
        Self {
            own_by_iban: PrefixIndex::from_iter(ibans).without_repeats(),
            own_by_scheme: by_scheme
                .into_iter()
                .map(|(scheme, patterns)| (scheme, PrefixIndex::from_iter(patterns).without_repeats()))
                .collect(),
            clearing_by_agent: clearing()
                .filter_map(|(rule, position)| Some((rule.agent.clone()?, position)))
                .collect(),
            clearing_by_iban: clearing()
                .filter(|(rule, _)| rule.agent.is_none())
                .map(|(rule, position)| (rule.iban_prefix.clone().unwrap_or_default(), position))
                .collect(),
            bics: PrefixIndex::from_iter(file.bank.bics.iter().map(|it| (bank_key(it), 0))).without_repeats(),
            member_ids: file
                .bank
                .member_ids
                .iter()
                .map(|it| it.to_ascii_uppercase())
                .collect(),
        }
    }

    /// The position of the first `[[own]]` rule that applies.
    pub(super) fn own_rule(&self, account: &AccountRef) -> Option<usize> {
        match account {
            AccountRef::Iban(iban) => self.own_by_iban.first_match(iban),
            AccountRef::Other { scheme, id } => self.own_by_scheme.get(scheme)?.first_match(id),
        }
    }

    /// Visits at least the `[[clearing]]` rules that apply.
    pub(super) fn for_each_clearing_candidate(
        &self,
        bank_keys: &[Option<String>],
        iban: Option<&str>,
        mut visit: impl FnMut(usize),
    ) {
        for key in bank_keys.iter().flatten() {
            self.clearing_by_agent.for_each_match(key, &mut visit);
        }
        self.clearing_by_iban
            .for_each_match(iban.unwrap_or_default(), visit);
    }

    pub(super) fn has_bic(&self, bic: &str) -> bool {
        self.bics.first_match(&bank_key(bic)).is_some()
    }

    pub(super) fn has_member_id(&self, id: &str) -> bool {
        self.member_ids.contains(&id.to_ascii_uppercase())
    }
}
