//! The compliance operations.
//!
//! Cases, limits and reconciliations cannot be filtered by account, so they need a caller who may read all books.

use crate::{AuthError, Controls, Request};
use compliance_jobs::{ComplianceError, Service, StatementImport};
use controls_state::FAIL_CLOSED_SINCE;
use controls_state::compliance::{
    Calendar, Caps, CaseStep, ComplianceAction, ComplianceRefusal, ComplianceSetting, Counter, Freeze,
    LimitSubject,
};
use controls_state::contract::ChangeKind;
use controls_state::{Refusal, Setting};
use evidence::record::SubjectKind;
use jiff::tz::TimeZone;
use ledger::{Account, AccountId, Height};
use node::{ReadError, RequestBody, SubmitError};
use policy::{Environment, Verdict};
use reconciliation::Report;
use std::sync::Arc;

impl Controls {
    /// Starts the node's compliance and data protection work.
    pub fn start_compliance_tasks(&self, tasks: &mut runtime::tasks::AsyncTasks) {
        self.compliance.start_tasks(tasks);
        self.privacy.start_tasks(tasks);
        self.start_review_task(tasks);
    }

    /// The compliance service, for an operation that shows nothing of the books.
    pub fn screening_service(&self, request: Request<'_>) -> Result<&Service, AuthError> {
        self.admit(request.caller, request.action)?;
        Ok(&self.compliance)
    }

    /// The compliance service, for a caller who may read all books.
    pub fn compliance_service(&self, request: Request<'_>) -> Result<&Service, AuthError> {
        self.require_all_books(request)?;
        Ok(&self.compliance)
    }

    /// Journals a compliance action in the caller's name.
    pub async fn record_compliance(
        &self,
        request: Request<'_>,
        action: ComplianceAction,
        attachment: Vec<u8>,
    ) -> Result<Height, AuthError> {
        let removal = match &action {
            ComplianceAction::ImportList { list, .. }
                if self.node.is_approval_enabled() && list.retained.is_none() =>
            {
                self.compliance
                    .names_removed_from_own_list(list, &attachment)
                    .await?
            }
            _ => None,
        };
        let command = controls_state::Command {
            attachment: attachment.into(),
            ..controls_state::Command::new(0, controls_state::Action::Compliance(action))
        };
        if let Some(refusal) = removal.as_ref().and_then(|_| {
            self.node
                .controls()
                .refusal(&self.node.access(), self.node.ledger_time(), &command)
        }) {
            return Err(SubmitError::ControlsRefused(refusal).into());
        }
        let submit = self.submit_to_controls(request, RequestBody::Controls(Box::new(command)));
        self.with_second_person(request, ChangeKind::ImportList, removal, submit)
            .await
    }

    /// Whether monitoring is on, and has no decision about structuring for a ledger. The ledgers are a few seconds old at most,
    /// unless they cannot be read.
    #[must_use]
    pub fn lacks_structuring_decision(&self) -> bool {
        let rules = self.compliance.monitoring_rules().ok().flatten();
        rules.is_some_and(|rules| !self.compliance.undecided_ledgers(&rules).is_empty())
    }

    /// Reads the ledgers now, so that the facts of the controls report cover the newest one.
    pub async fn find_monitored_ledgers(&self) {
        self.compliance.read_monitored_ledgers().await;
    }

    /// Takes a step in a case. While approval is on, clearing or reopening a sanctions hit becomes a proposal.
    ///
    /// A step that closes the case is refused unless the case has `seen` observations. Without that number, it is refused if an
    /// alert has joined the case since the last step.
    pub async fn take_case_step(
        &self,
        request: Request<'_>,
        case: u64,
        step: CaseStep,
        note: Option<String>,
        seen: Option<u64>,
    ) -> Result<(), AuthError> {
        let controls = self.node.controls();
        let stored = controls.compliance().case(case);
        let mut observation_count = None;
        if let (CaseStep::Clear | CaseStep::Confirm, Some(stored)) = (step, &stored) {
            if seen
                .or(stored.count_at_last_step)
                .is_some_and(|it| it != stored.observation_count)
            {
                let refusal = Refusal::Compliance(ComplianceRefusal::UnseenObservations);
                return Err(SubmitError::ControlsRefused(refusal).into());
            }
            // The sequencer checks again, because an alert may be on its way.
            observation_count = controls
                .compliance()
                .has_unbounded_cases()
                .then_some(stored.observation_count);
        }
        let hit = stored.filter(|it| it.hit_key().is_some());
        let action = match step {
            CaseStep::Clear if hit.is_some() => {
                // Only a clearance that waits is worth activating newer rules.
                let names_status = self.node.rules_version() >= FAIL_CLOSED_SINCE
                    || !self.is_in_cluster && self.node.is_approval_enabled();
                let status = hit.map(|it| it.status).filter(|_| names_status);
                return self
                    .set_compliance(request, ComplianceSetting::ClearHit { case, note, status })
                    .await;
            }
            CaseStep::Reopen => {
                return self
                    .set_compliance(request, ComplianceSetting::ReopenHit { case, note })
                    .await;
            }
            CaseStep::Confirm if let Some(hit) = &hit => {
                let customers = self
                    .await_read(request.deadline, self.compliance.customers_of_case(hit))
                    .await?;
                ComplianceAction::ConfirmHit {
                    case,
                    note,
                    customers,
                }
            }
            _ => ComplianceAction::UpdateCase {
                case,
                step,
                note,
                observation_count,
            },
        };
        self.record_compliance(request, action, Vec::new())
            .await
            .map(drop)
    }

    /// Whether an order to freeze must be added to the others. Earlier rules can only replace an order, so a second one needs
    /// the newer rules, while a first one never waits for them.
    fn adds_order(&self, current: Option<&Freeze>) -> bool {
        self.node.rules_version() >= FAIL_CLOSED_SINCE || current.is_some_and(|it| !it.total.is_empty())
    }

    /// Stops all transfers from and to an account.
    pub async fn freeze_account(
        &self,
        request: Request<'_>,
        account: u128,
        reason: String,
    ) -> Result<(), AuthError> {
        let is_added = self.adds_order(self.node.controls().compliance().freeze(account));
        let freeze = ComplianceAction::Freeze {
            account,
            reason,
            is_added,
        };
        self.record_compliance(request, freeze, Vec::new())
            .await
            .map(drop)
    }

    /// Freezes all accounts of a customer. A shard that is down enforces that before it moves money again.
    pub async fn freeze_customer(
        &self,
        request: Request<'_>,
        owner: u128,
        reason: String,
    ) -> Result<(), AuthError> {
        self.require_all_books(request)?;
        if !self.node.controls().compliance().owners_are_customers() {
            return Err(SubmitError::ControlsRefused(Refusal::Compliance(
                ComplianceRefusal::OwnersAreNotCustomers,
            ))
            .into());
        }
        self.note_owner(request, Some(owner)).await;
        let is_added = self.adds_order(self.node.controls().compliance().customer_freeze(owner));
        let freeze = ComplianceAction::FreezeCustomer {
            owner,
            reason,
            is_added,
        };
        self.act(request, controls_state::Action::Compliance(freeze))
            .await
            .map(drop)
    }

    /// Changes a compliance setting. While approval is on, the change becomes a proposal.
    pub async fn set_compliance(
        &self,
        request: Request<'_>,
        setting: ComplianceSetting,
    ) -> Result<(), AuthError> {
        let _prepared = match self.node.is_approval_enabled() {
            true => None,
            false => self.prepare_lists(request, &setting).await,
        };
        match self.set_control(request, Setting::Compliance(setting)).await {
            // This refusal names the case.
            Err(AuthError::Submit(SubmitError::ControlsRefused(Refusal::Compliance(
                ComplianceRefusal::FrozenByCase(_),
            )))) if !self.shows_cases(request.caller) => Err(AuthError::NotAllowed(request.action.name)),
            result => result,
        }
    }

    /// Builds the index that a setting will need, if it changes the sanctions lists.
    pub(crate) async fn prepare_lists(
        &self,
        request: Request<'_>,
        setting: &ComplianceSetting,
    ) -> Option<compliance_jobs::PreparedUpdate> {
        self.compliance
            .prepare_update(compliance_jobs::ListUpdate::of(setting)?, request.deadline)
            .await
    }

    /// Looks up the account that an operation is about, and notes it in the audit record.
    pub async fn compliance_account(
        &self,
        request: Request<'_>,
        id: AccountId,
    ) -> Result<Account, AuthError> {
        self.require_all_books(request)?;
        request.note(SubjectKind::Account, [id.0]);
        let found = self
            .await_read(request.deadline, self.node.accounts(vec![id]))
            .await?;
        Ok(found.first().ok_or(ReadError::AccountNotFound(id))?.account)
    }

    /// How much each subject has used in the current hour and day, by ledger.
    pub async fn limit_usage(
        &self,
        request: Request<'_>,
        subjects: Vec<(u32, LimitSubject)>,
    ) -> Result<Vec<Option<Counter>>, AuthError> {
        self.require_all_books(request)?;
        self.await_read(request.deadline, self.node.limit_usage(subjects))
            .await
    }

    /// Whether roles and policies would let another user make this request, after a login with a second factor.
    #[must_use]
    pub fn could_perform(
        &self,
        user: &Arc<access_state::Actor>,
        Request { caller, action, .. }: Request<'_>,
    ) -> bool {
        let environment = Environment {
            network: caller.client_ip,
            time_s: self.node.now().0 / crate::authorizer::SECOND_NS,
            second_factor_age_s: Some(0),
        };
        let policies = self.authorizer.policies(&self.node.access());
        let verdict = policies.map(|it| crate::evaluator(&it, user, action, environment).verdict());
        !user.is_disabled && verdict.is_some_and(|verdict| verdict != Verdict::Never)
    }

    /// Matches statements with a clearing account, and journals the result unless this is a dry run.
    ///
    /// Returns `None` if the book has changed meanwhile. The import then had no effect, and the caller repeats it.
    pub async fn reconcile(
        &self,
        request: Request<'_>,
        import: StatementImport,
        is_dry_run: bool,
    ) -> Result<Option<Report>, AuthError> {
        const OUTDATED: SubmitError =
            SubmitError::ControlsRefused(Refusal::Compliance(ComplianceRefusal::Outdated));
        let (service, account) = (self.compliance_service(request)?, import.account);
        let plan = self
            .await_read(request.deadline, service.plan_import(import))
            .await?;
        let Some(record) = plan.record.filter(|_| !is_dry_run) else {
            return Ok(Some(plan.report));
        };
        let commands = service.import_commands(account, record, &plan.report).await?;
        budget::begin_changes().map_err(|refusal| ComplianceError::Reconcile(refusal.into()))?;
        for (action, attachment) in commands {
            match self.record_compliance(request, action, attachment).await {
                Ok(_) => {}
                Err(AuthError::Submit(OUTDATED)) => {
                    if let Some(allowance) = budget::Allowance::current() {
                        allowance.set_phase(budget::Phase::Reading);
                    }
                    return Ok(None);
                }
                Err(error) => return Err(error),
            }
        }
        // The import is final. Loading it now spares the next read, whose deadline is shorter.
        let _loaded = self
            .await_read(request.deadline, budget::exempt(service.book(account)))
            .await;
        Ok(Some(plan.report))
    }

    /// Sets the time zone by its IANA name.
    pub async fn set_time_zone(&self, request: Request<'_>, name: &str) -> Result<(), AuthError> {
        self.require_all_books(request)?;
        let calendar = TimeZone::get(name.trim()).ok().and_then(|zone| {
            // A name such as `localtime` means another zone on each machine.
            let name = zone
                .iana_name()
                .filter(|name| name.contains('/') || *name == "UTC")?;
            Some(Calendar::new(name, &zone))
        });
        let calendar = calendar.ok_or_else(|| {
            AuthError::invalid_field("/time_zone", "must be UTC or a name such as Asia/Almaty")
        })?;
        self.keep_zone(request, calendar.name()).await?;
        self.set_compliance(request, ComplianceSetting::TimeZone(calendar))
            .await
    }

    /// Sets or removes a limit. It counts local days if the bank has a time zone.
    pub async fn set_limit(
        &self,
        request: Request<'_>,
        ledger: u32,
        subject: LimitSubject,
        mut caps: Option<Caps>,
    ) -> Result<(), AuthError> {
        let bank = self.time_zone()?;
        let mut calendar = None;
        if let (Some(caps), Some(name)) = (&mut caps, &bank.name) {
            caps.has_local_days = true;
            calendar = (!bank.is_set).then(|| Calendar::new(name, &bank.zone));
        }
        let setting = ComplianceSetting::Limit {
            ledger,
            subject,
            caps,
            calendar,
        };
        self.set_compliance(request, setting).await
    }
}
