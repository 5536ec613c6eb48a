//! The freezes, limits and open cases of some accounts. A visitor who may not list them sees no trace of them.

use super::{cases, limits};
use crate::controls::label;
use crate::money::directory::Directory;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::compliance::cases::{CaseSummary, ComplianceCaseList};
use api_types::compliance::freezes::{AccountFreeze, FreezeList};
use api_types::compliance::limits::{LimitInForce, LimitList};
use api_types::values::{Decimal, Uint64};
use maud::{Html, html};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Restrictions {
    freezes: Vec<AccountFreeze>,
    limits: Vec<LimitInForce>,
    cases: BTreeMap<Uint64, CaseSummary>,
    is_incomplete: bool,
}

impl Restrictions {
    pub(crate) async fn load(v: &Visitor, accounts: &[Decimal]) -> Self {
        let mut found = Self::default();
        for id in accounts {
            let path = format!("/v1/freezes?account_id={id}");
            if let Some(list) = found.read::<FreezeList>(v, "listFreezes", &path).await {
                found.freezes.extend(list.freezes);
            }
            let path = format!("/v1/limits?account_id={id}");
            if let Some(list) = found.read::<LimitList>(v, "listLimits", &path).await {
                found.limits.extend(list.limits);
            }
            let path = format!("/v1/compliance/cases?open=true&account_id={id}");
            if let Some(list) = found
                .read::<ComplianceCaseList>(v, "listComplianceCases", &path)
                .await
            {
                found.is_incomplete |= list.next_before.is_some();
                found.cases.extend(list.cases.into_iter().map(|it| (it.id, it)));
            }
        }
        found
    }

    async fn read<T: DeserializeOwned>(&mut self, v: &Visitor, operation: &str, path: &str) -> Option<T> {
        if !v.can(operation) {
            return None;
        }
        let result = v.get_as::<T>(path).await;
        self.is_incomplete |= result.as_ref().is_err_and(|problem| !problem.is_forbidden());
        result.ok()
    }

    pub(crate) fn is_frozen(&self) -> bool {
        !self.freezes.is_empty()
    }

    pub(crate) fn banner(&self, v: &Visitor) -> Html {
        html! {
            @if self.freezes.iter().any(|it| it.frozen) { (ui::notice(Tone::Bad, t!(v, "freeze-banner"))) }
            @else if self.is_frozen() { (ui::notice(Tone::Warn, t!(v, "freeze-partial-banner"))) }
            @if self.is_incomplete { (ui::notice(Tone::Warn, t!(v, "restrictions-incomplete"))) }
        }
    }

    pub(crate) fn cards(&self, v: &Visitor, directory: &Directory) -> Html {
        let open_cases = html! {
            @for case in self.cases.values().rev() {
                p.actions { (cases::link(v, case.id)) span { (label(v, "case-kind", &case.kind)) } (v.time(case.opened)) }
            }
        };
        html! {
            @if self.is_frozen() { (ui::card(&t!(v, "freezes"), limits::freezes_table(v, &self.freezes, directory))) }
            @if !self.limits.is_empty() { (ui::card(&t!(v, "limits-in-force"), limits::limits_table(v, &self.limits, directory))) }
            @if !self.cases.is_empty() { (ui::card(&t!(v, "compliance-cases"), open_cases)) }
        }
    }
}
