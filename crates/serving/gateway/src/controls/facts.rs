//! The facts of the controls report that only the node knows. They are counts and times, without ledger data, so a
//! background task may gather them without a caller.

use crate::Controls;
use crate::login::{has_password, has_second_factor, is_invitation};
use access_state::{Access, Actor, ActorKind};
use controls_report::facts::{Approval, CardNumbers, DataKeys, Erasure, Facts, Retention, Users};
use controls_state::CaseKind;
use controls_state::privacy::Privacy;
use ledger::TimestampNs;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

impl Controls {
    /// All facts except those about the listeners, the archive and conflicting roles. This may block, and takes time
    /// in proportion to the users, cases and erasures.
    #[must_use]
    pub fn control_facts(&self) -> Facts {
        let (now, height) = (self.node.now(), self.node.status().height.0);
        let (access, controls, keys) = (
            self.node.access(),
            self.node.controls(),
            self.node.keys().status(),
        );
        let open_cases = |is_exception: bool| {
            let open = controls.cases().filter(|case| case.closure.is_none());
            // A failure counts against its own control.
            let open = open.filter(|case| case.kind != CaseKind::ControlFailure);
            let of_kind = open.filter(|case| case.kind.is_exception() == is_exception);
            of_kind.map(|case| case.opened_at).collect()
        };
        let approvers = access.actors().filter(|user| controls_state::is_approver(user));
        let approvers = approvers.filter(|user| !user.credentials.is_empty()).count();
        let [accepted, refused] = self
            .card_numbers_found
            .each_ref()
            .map(|count| count.load(Relaxed));
        let mut facts = Facts {
            now_ns: now.0,
            height,
            failures: self.open_failures(),
            users: access.requires_authentication().then(|| user_facts(&access, now)),
            data_keys: DataKeys {
                count: keys.keys.len(),
                provider: Some(keys.provider).filter(|provider| provider != "file"),
                cannot_reload: keys.reload_error.is_some(),
            },
            card_numbers: CardNumbers {
                are_refused: self.refuses_card_numbers(),
                exempt_fields: controls.privacy().card_number_exemptions().len(),
                accepted,
                refused,
            },
            audit: self.trail.facts(now),
            approval: controls.approval().map(|rules| Approval {
                approvers,
                ledgers_with_limits: rules.amounts.values().filter(|it| !it.is_unlimited()).count(),
                unlimited_ledgers: rules.amounts.values().filter(|it| it.is_unlimited()).count(),
                unconfirmed_ledgers: controls.unconfirmed_ledgers().len(),
            }),
            exception_cases: open_cases(true),
            intrusion_cases: open_cases(false),
            erasure: self.erasure_facts(controls.privacy()),
            retention: retention_facts(controls.privacy()),
            ..Facts::default()
        };
        self.compliance.add_facts(&mut facts);
        facts
    }

    /// Which closed periods differ from their seals. It contains no amounts, so the `replay` permission is enough to read it.
    #[must_use]
    pub fn seal_status(&self) -> compliance_jobs::SealStatus {
        self.compliance.seal_status()
    }

    fn erasure_facts(&self, privacy: &Privacy) -> Option<Erasure> {
        let (keys, counts) = (privacy.keys()?, self.privacy.erasure_counts());
        Some(Erasure {
            since_ns: keys.since,
            has_keys: self.privacy.has_keys(),
            is_store_failing: self.privacy.store_error().is_some(),
            are_keys_inherited: keys.is_inherited,
            pending: counts.pending,
            overdue: counts.overdue,
            destroyed: counts.destroyed,
        })
    }
}

fn user_facts(access: &Access, now: TimestampNs) -> Users {
    let api_keys = access
        .keys()
        .filter(|key| key.session.is_none() && !is_invitation(key));
    let valid_keys = api_keys.filter(|key| access.is_key_valid(key, now));
    let key_owners: BTreeSet<u64> = valid_keys.map(|key| key.actor).collect();
    let count = |applies: &dyn Fn(&Actor) -> bool| {
        access
            .actors()
            .filter(|user| !user.is_disabled && applies(user))
            .count()
    };
    let is_person = |user: &Actor| user.kind == ActorKind::Person;
    Users {
        people: count(&is_person),
        service_accounts: count(&|user| !is_person(user)),
        administrators: count(&Actor::is_administrator),
        people_with_password_only: count(&|user| has_password(user) && !has_second_factor(user)),
        people_with_api_keys: count(&|user| is_person(user) && key_owners.contains(&user.number)),
    }
}

fn retention_facts(privacy: &Privacy) -> Option<Retention> {
    let (periods, last_run) = (privacy.retention(), privacy.last_expiry());
    let has_period = periods.customer_text_days.or(periods.closed_cases_days).is_some();
    has_period.then(|| Retention {
        customer_text_days: periods.customer_text_days,
        closed_cases_days: periods.closed_cases_days,
        last_run_ns: last_run.map(|(at, _)| at),
        kept: last_run.map_or(0, |(_, counts)| counts.kept),
    })
}
