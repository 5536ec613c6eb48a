//! Explains how policies would decide a hypothetical request. The API and the command line share it, and it
//! uses the evaluator that decides real requests.

use crate::action::LOOKUP_ACCOUNTS;
use crate::{Action, AuthError, Permission, Request, Users, evaluator};
use access_state::Actor;
use ledger::AccountId;
use node::SystemClock;
use policy::{Environment, Event, Flags, Party, Policies};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// A hypothetical request. Omitted numbers count as 0.
#[derive(Clone, Debug, Default)]
pub struct TrialRequest {
    pub ledger: Option<u32>,
    /// In minor units.
    pub amount: Option<u128>,
    pub code: Option<u16>,
    pub backdated_days: Option<u16>,
    pub flags: Flags,
    pub debit: TrialAccount,
    pub credit: TrialAccount,
    /// The account that is read or created.
    pub account: TrialAccount,
    /// Default: 127.0.0.1.
    pub network: Option<IpAddr>,
    /// Seconds since 1970. Default: now.
    pub time_s: Option<u64>,
    /// Default: the user has presented no second factor.
    pub second_factor_age_s: Option<u64>,
}

/// An account in a [`TrialRequest`].
#[derive(Clone, Copy, Debug, Default)]
pub struct TrialAccount {
    pub id: Option<u128>,
    /// The account's `user_data_128`.
    pub owner: Option<u128>,
    pub code: Option<u16>,
}

/// A decision and its reasons.
#[derive(Clone, Debug, Default)]
pub struct Explanation {
    pub is_allowed: bool,
    /// The determining policies, or else why there are none.
    pub because: String,
    /// The determining policies, by `@id` or position.
    pub policies: Vec<String>,
    /// The inputs that the policies read but the request omits.
    pub not_given: Vec<&'static str>,
    /// A further rule that applies to the real request.
    pub not_checked: Option<&'static str>,
}

impl Explanation {
    /// The decision for every request while authentication is disabled.
    #[must_use]
    pub fn without_authentication() -> Self {
        Self {
            is_allowed: true,
            because: "authentication is not enabled".to_owned(),
            ..Self::default()
        }
    }
}

impl TrialAccount {
    fn party(self) -> Party {
        Party {
            id: self.id.unwrap_or(0),
            owner: self.owner.unwrap_or(0),
            code: self.code.unwrap_or(0),
        }
    }

    fn has_input(self, field: &str) -> bool {
        match field {
            "id" => self.id.is_some(),
            "owner" => self.owner.is_some(),
            _ => self.code.is_some(),
        }
    }
}

impl TrialRequest {
    #[must_use]
    pub fn environment(&self) -> Environment {
        let now_s = || SystemClock::wall_clock_now().0 / 1_000_000_000;
        Environment {
            network: self.network.unwrap_or(Ipv4Addr::LOCALHOST.into()),
            time_s: self.time_s.unwrap_or_else(now_s),
            second_factor_age_s: self.second_factor_age_s,
        }
    }

    #[must_use]
    pub fn event(&self) -> Event {
        Event {
            backdated_days: self.backdated_days.unwrap_or(0),
            ledger: self.ledger.unwrap_or(0),
            amount: self.amount.unwrap_or(0),
            code: self.code.unwrap_or(0),
            flags: self.flags,
            debit: self.debit.party(),
            credit: self.credit.party(),
            account: self.account.party(),
        }
    }

    /// Fills in omitted values from the stored accounts, as the node does. `lookup_account` returns the ledger
    /// and party of an id.
    pub fn fill_from_accounts(&mut self, lookup_account: impl Fn(u128) -> Option<(u32, Party)>) {
        for account in [&mut self.debit, &mut self.credit, &mut self.account] {
            if let Some((ledger, party)) = account.id.and_then(&lookup_account) {
                self.ledger.get_or_insert(ledger);
                account.owner.get_or_insert(party.owner);
                account.code.get_or_insert(party.code);
            }
        }
    }

    /// Decides the request for a user.
    #[must_use]
    pub fn explain(&self, policies: &Policies, user: &Arc<Actor>, action: &Action) -> Explanation {
        let evaluator = evaluator(policies, user, action, self.environment());
        let decision = evaluator.explain(&self.event());
        let because = match (decision.determining_policies.is_empty(), decision.is_allowed) {
            (true, true) => "every user may do it".to_owned(),
            (true, false) => "nothing permits it".to_owned(),
            (false, _) => decision.determining_policies.join(", "),
        };
        let inputs = evaluator.grant().input_paths().into_iter();
        Explanation {
            is_allowed: decision.is_allowed,
            because,
            policies: decision.determining_policies,
            not_given: inputs.filter(|input| !self.has_input(input)).collect(),
            not_checked: (decision.is_allowed && action.permission == Permission::ManageAccess).then_some(
                "whether the change raises the user's own permissions, or affects an administrator",
            ),
        }
    }

    /// Whether an input, named as in policies, was given. Flags and the time always count as given.
    fn has_input(&self, input: &str) -> bool {
        let input = input.trim_start_matches("context.");
        match input.split_once('.').unwrap_or((input, "")) {
            ("resource", "") => self.ledger.is_some(),
            ("amount", _) => self.amount.is_some(),
            ("code", _) => self.code.is_some(),
            ("backdated_days", _) => self.backdated_days.is_some(),
            ("debit", field) => self.debit.has_input(field),
            ("credit", field) => self.credit.has_input(field),
            ("account", field) => self.account.has_input(field),
            ("network", _) => self.network.is_some(),
            ("second_factor_age", _) => self.second_factor_age_s.is_some(),
            _ => true,
        }
    }
}

impl Users {
    /// Explains whether the user `name` may perform `operation`, under the `draft` policies or else the active
    /// ones. Omitted details come only from accounts that the caller may read.
    pub async fn explain_policy(
        &self,
        request: Request<'_>,
        (name, operation): (&str, &str),
        mut trial: TrialRequest,
        draft: Option<String>,
    ) -> Result<Explanation, AuthError> {
        let find_action = |name: &str| self.authorizer.actions.iter().find(|it| it.name == name);
        // The answer reveals users and policies, so whatever hides those also forbids the question.
        for action in ["listActors", "getPolicies"].into_iter().filter_map(find_action) {
            self.admit(request.caller, action)?;
        }
        let action = find_action(operation)
            .ok_or_else(|| AuthError::invalid_field("/operation", "there is no such operation"))?;
        let access = self.access();
        let policies = match draft {
            Some(text) => Arc::new(self.validate_policies(request, text).await?),
            None => self.authorizer.policies(&access).ok_or(AuthError::Internal)?,
        };
        let user = access.actor_by_name(name).filter(|user| !user.is_disabled);
        let user = user.ok_or_else(|| {
            AuthError::invalid_field("/name", "there is no such user, or they are disabled")
        })?;
        if !access.requires_authentication() {
            return Ok(Explanation::without_authentication());
        }
        self.fill_from_visible_accounts(request, &mut trial).await?;
        Ok(trial.explain(&policies, user, action))
    }

    async fn fill_from_visible_accounts(
        &self,
        request: Request<'_>,
        trial: &mut TrialRequest,
    ) -> Result<(), AuthError> {
        let ids = [trial.debit.id, trial.credit.id, trial.account.id];
        let ids: Vec<_> = ids.into_iter().flatten().map(AccountId).collect();
        let action = &LOOKUP_ACCOUNTS;
        if ids.is_empty() || self.admit(request.caller, action).is_err() {
            return Ok(());
        }
        let found = self
            .reads
            .lookup_accounts(Request { action, ..request }, ids)
            .await?;
        let found = found.into_inner().items;
        trial.fill_from_accounts(|id| {
            let account = &found.iter().find(|view| view.account.id.0 == id)?.account;
            let party = Party {
                id,
                owner: account.user_data_128,
                code: account.code.0,
            };
            Some((account.ledger.0, party))
        });
        Ok(())
    }
}
