//! The check of each control. A known failure outranks missing evidence. Where an alert rule watches the same fact,
//! the limit is that rule's.

use crate::Status::{self, Fail, Off, Pass, Unknown};
use crate::facts::{Audit, Checkpoint, Facts, OpenCases};
use crate::format_time;

const MINUTE_S: u64 = 60;
const HOUR_S: u64 = 60 * MINUTE_S;
const DAY_S: u64 = 24 * HOUR_S;

const AUDIT_BACKLOG_MAX_S: u64 = 2 * MINUTE_S;
const CHECKPOINT_AGE_MAX_S: u64 = 10 * MINUTE_S;
const INTEGRITY_AGE_MAX_S: u64 = DAY_S;
const BREAK_AGE_MAX_DAYS: u64 = 7;
/// For monthly work, with a few days to spare.
const MONTHLY_AGE_MAX_S: u64 = 35 * DAY_S;
/// A quarter, and the time to close it.
const PERIOD_AGE_MAX_S: u64 = 140 * DAY_S;
const ARCHIVE_LAG_MAX_S: u64 = 15 * MINUTE_S;
/// The job runs daily.
const RETENTION_AGE_MAX_S: u64 = 2 * DAY_S;
const LIST_AGE_MAX_S: u64 = 30 * DAY_S;
const MONITORING_LAG_MAX_S: u64 = HOUR_S;
const COMPLIANCE_CASE_AGE_MAX_S: u64 = 30 * DAY_S;

const NO_AUTHENTICATION: &str = "Authentication is off, so there are no users.";
const NO_AUDIT_TRAIL: &str = "The audit trail is off; see `shanraq audit enable`.";
const NO_ARCHIVE: &str = "No archive is configured.";

/// A status and its evidence.
pub(crate) type Verdict = (Status, String);

fn verdict(status: Status, evidence: impl Into<String>) -> Verdict {
    (status, evidence.into())
}

fn fail_if(has_failed: bool, evidence: String) -> Verdict {
    (if has_failed { Fail } else { Pass }, evidence)
}

impl Facts {
    fn age_s(&self, time_ns: u64) -> u64 {
        self.now_ns.saturating_sub(time_ns) / 1_000_000_000
    }

    fn current_checkpoint<'a>(&self, audit: &'a Audit) -> Result<&'a Checkpoint, Verdict> {
        let Some(checkpoint) = &audit.checkpoint else {
            return Err(verdict(Unknown, "The writer has not signed a checkpoint yet."));
        };
        if self.age_s(checkpoint.current_at_ns) > CHECKPOINT_AGE_MAX_S {
            let time = format_time(checkpoint.current_at_ns);
            return Err((
                Unknown,
                format!("The writer has signed no checkpoint since {time}."),
            ));
        }
        Ok(checkpoint)
    }
}

impl OpenCases {
    fn describe(&self, kind: &str) -> String {
        let oldest = self
            .oldest_ns
            .map(|at| format!(" The oldest was opened at {}.", format_time(at)));
        let on_disk = (self.on_disk > 0).then(|| format!(" Waiting on disk: {}.", self.on_disk));
        format!(
            "Open {kind} cases: {}.{}{}",
            self.count,
            oldest.unwrap_or_default(),
            on_disk.unwrap_or_default()
        )
    }
}

pub(crate) fn authentication(facts: &Facts) -> Verdict {
    let Some(users) = &facts.users else {
        return verdict(
            Fail,
            "There is no administrator, so the node's Unix user has full access; see `shanraq access init`.",
        );
    };
    let (people, programs) = (users.people, users.service_accounts);
    (
        Pass,
        format!("Authentication is required. People: {people}. Service accounts: {programs}."),
    )
}

pub(crate) fn second_factors(facts: &Facts) -> Verdict {
    let Some(users) = &facts.users else {
        return verdict(Off, NO_AUTHENTICATION);
    };
    let (people, passwords, keys) = (
        users.people,
        users.people_with_password_only,
        users.people_with_api_keys,
    );
    let evidence = format!(
        "People: {people}. With only a password: {passwords}. With an API key, which needs no second factor: {keys}."
    );
    fail_if(passwords + keys > 0, evidence)
}

pub(crate) fn conflicting_roles(facts: &Facts) -> Verdict {
    let Some(users) = &facts.users else {
        return verdict(Off, NO_AUTHENTICATION);
    };
    let (conflicts, administrators) = (facts.users_with_conflicting_roles, users.administrators);
    let evidence = format!(
        "Users with conflicting built-in roles: {conflicts}. Administrators, who have every permission: {administrators}."
    );
    fail_if(conflicts > 0, evidence)
}

pub(crate) fn two_person_approval(facts: &Facts) -> Verdict {
    let Some(approval) = &facts.approval else {
        return verdict(Off, "Two-person approval is off.");
    };
    let (approvers, ledgers) = (approval.approvers, approval.ledgers_with_limits);
    let (unlimited, unconfirmed) = (approval.unlimited_ledgers, approval.unconfirmed_ledgers);
    let evidence = format!(
        "Changes to access and controls need approval. Approvers who can log in: {approvers}, of at least 2. Ledgers with \
         a limit: {ledgers}. With a rule that sets no limit: {unlimited}. Without a limit since an upgrade, which \
         nobody has confirmed: {unconfirmed}."
    );
    fail_if(approvers < 2 || unconfirmed > 0, evidence)
}

pub(crate) fn encryption_in_transit(facts: &Facts) -> Verdict {
    let transport = &facts.transport;
    let plaintext_peers = match (transport.clients_need_tls, transport.members_need_tls) {
        (true, None) => return verdict(Pass, "The node accepts only TLS."),
        (true, Some(true)) => return verdict(Pass, "The writer uses only TLS with clients and other nodes."),
        (true, Some(false)) => "other nodes",
        (false, Some(false)) => "clients and other nodes",
        (false, _) => "clients",
    };
    let (status, place) = match transport.is_loopback {
        true => (Off, "but listens only on loopback"),
        false => (Fail, "and listens on the network"),
    };
    (
        status,
        format!("The writer allows plaintext with {plaintext_peers}, {place}."),
    )
}

pub(crate) fn data_keys(facts: &Facts) -> Verdict {
    let keys = &facts.data_keys;
    match (&keys.provider, keys.count) {
        _ if keys.cannot_reload => verdict(Fail, "The writer cannot reload its key file."),
        (None, count) => (
            Off,
            format!("The key file holds the data keys unwrapped. Keys: {count}."),
        ),
        (Some(provider), count) => (
            Pass,
            format!("The provider {provider} wraps the data keys. Keys: {count}."),
        ),
    }
}

pub(crate) fn card_numbers(facts: &Facts) -> Verdict {
    let cards = &facts.card_numbers;
    let (status, rule) = match cards.are_refused {
        true => (Pass, "refused"),
        false => (Off, "only counted"),
    };
    let evidence = format!(
        "Texts with a card number are {rule}. Exempt fields: {}. Since it started, the writer has accepted {} and refused {}.",
        cards.exempt_fields, cards.accepted, cards.refused
    );
    (status, evidence)
}

pub(crate) fn audit_trail(facts: &Facts) -> Verdict {
    let Some(audit) = &facts.audit else {
        return verdict(Off, NO_AUDIT_TRAIL);
    };
    if audit.backlog_s > AUDIT_BACKLOG_MAX_S {
        return (
            Fail,
            format!(
                "Audit records have waited {} s for their commit.",
                audit.backlog_s
            ),
        );
    }
    match facts.current_checkpoint(audit) {
        Ok(Checkpoint { height, .. }) => (Pass, format!("A signed checkpoint covers height {height}.")),
        Err(unknown) => unknown,
    }
}

pub(crate) fn witnesses(facts: &Facts) -> Verdict {
    let audit = match &facts.audit {
        None => return verdict(Off, NO_AUDIT_TRAIL),
        Some(Audit { witnesses: 0, .. }) => return verdict(Off, "No witness is configured."),
        Some(audit) => audit,
    };
    let checkpoint = match facts.current_checkpoint(audit) {
        Ok(checkpoint) => checkpoint,
        Err(unknown) => return unknown,
    };
    let evidence = format!(
        "Witnesses that cosigned the checkpoint at height {}: {} of {}.",
        checkpoint.height, checkpoint.cosigned, audit.witnesses
    );
    match checkpoint.failed {
        0 if checkpoint.cosigned < audit.witnesses => {
            (Unknown, evidence + " The others have not been asked yet.")
        }
        failed => fail_if(failed > 0, evidence),
    }
}

pub(crate) fn exception_cases(facts: &Facts) -> Verdict {
    let cases = &facts.exception_cases;
    if cases.count == 0 && facts.audit.is_none() && facts.approval.is_none() {
        return verdict(
            Off,
            "Approval and the audit trail are off, so no bypass opens a case.",
        );
    }
    fail_if(cases.count > 0, cases.describe("exception"))
}

pub(crate) fn intrusion_cases(facts: &Facts) -> Verdict {
    let cases = &facts.intrusion_cases;
    match &facts.audit {
        _ if cases.count > 0 => (Fail, cases.describe("intrusion")),
        None => verdict(Off, NO_AUDIT_TRAIL),
        // Detection runs in the task that signs checkpoints.
        Some(audit) => match facts.current_checkpoint(audit) {
            Ok(_) => (Pass, cases.describe("intrusion")),
            Err(unknown) => unknown,
        },
    }
}

pub(crate) fn books_integrity(facts: &Facts) -> Verdict {
    if facts.integrity.is_violated {
        return verdict(
            Fail,
            "The continuous check has found a difference; run `shanraq node verify`.",
        );
    }
    let Some(checked_until) = facts.integrity.checked_until_ns else {
        return verdict(Unknown, "The first check has not finished.");
    };
    let time = format_time(checked_until);
    if facts.age_s(checked_until) > INTEGRITY_AGE_MAX_S {
        return (Unknown, format!("The books have not been checked since {time}."));
    }
    (
        Pass,
        format!(
            "At {time}, debits equalled credits, and the balances matched all entries since the writer started."
        ),
    )
}

pub(crate) fn reconciliation(facts: &Facts) -> Verdict {
    let Some(reconciliation) = &facts.reconciliation else {
        return verdict(Off, "No statement has been reconciled.");
    };
    let Some(breaks) = &reconciliation.breaks else {
        return verdict(Unknown, "The breaks have not been counted since the last change.");
    };
    let mut evidence = format!(
        "Clearing accounts: {}. Open breaks: {}.",
        reconciliation.accounts, breaks.open
    );
    if breaks.open > 0 {
        evidence += &format!(" Age of the oldest in days: {}.", breaks.oldest_days);
    }
    if breaks.unexplained_accounts > 0 {
        let count = breaks.unexplained_accounts;
        evidence += &format!(" Accounts with an unexplained difference: {count}.");
        return fail_if(true, evidence);
    }
    let is_overdue = breaks.oldest_days > BREAK_AGE_MAX_DAYS;
    if !is_overdue && facts.age_s(breaks.oldest_import_ns) > MONTHLY_AGE_MAX_S {
        let time = format_time(breaks.oldest_import_ns);
        return (
            Unknown,
            format!("{evidence} An account has had no statement since {time}."),
        );
    }
    fail_if(is_overdue, evidence)
}

pub(crate) fn period_close(facts: &Facts) -> Verdict {
    let Some(period) = &facts.last_period else {
        return verdict(Off, "No period has been closed.");
    };
    let (age_s, cutoff) = (facts.age_s(period.cutoff_ns), format_time(period.cutoff_ns));
    let (status, detail) = match (period.has_trial_balance, period.broken_seals) {
        (_, Some(count @ 1..)) => (
            Fail,
            format!("History was lost. Periods that differ from their seals: {count}."),
        ),
        _ if age_s > PERIOD_AGE_MAX_S => (Fail, format!("That was {} days ago.", age_s / DAY_S)),
        (false, _) => verdict(Unknown, "Its trial balance is not computed yet."),
        (true, None) => verdict(
            Unknown,
            "History was lost, and the books are not yet compared with the seals.",
        ),
        (true, Some(0)) => verdict(Pass, "Its trial balance is in the journal."),
    };
    (
        status,
        format!("The last closed period ended at {cutoff}. {detail}"),
    )
}

pub(crate) fn archive(facts: &Facts) -> Verdict {
    let Some(archive) = &facts.archive else {
        return verdict(Off, NO_ARCHIVE);
    };
    let has_failed = archive.lag_s > ARCHIVE_LAG_MAX_S || archive.bundle_missing_keys > 0;
    if !has_failed && archive.height == 0 {
        return verdict(
            Unknown,
            "The writer has not confirmed a block in the archive yet.",
        );
    }
    let evidence = format!(
        "The archive has no known gap up to height {}, and is {} s behind. Data keys that the recovery bundle lacks: {}.",
        archive.height, archive.lag_s, archive.bundle_missing_keys
    );
    fail_if(has_failed, evidence)
}

pub(crate) fn recovery_drills(facts: &Facts) -> Verdict {
    let Some(archive) = &facts.archive else {
        return verdict(Off, NO_ARCHIVE);
    };
    let Some(drill) = &archive.last_drill else {
        return verdict(Unknown, "The writer's node has no readable result of a drill.");
    };
    let (status, outcome) = match drill.passed {
        false => (Fail, "failed"),
        true if facts.age_s(drill.started_ns) > MONTHLY_AGE_MAX_S => {
            (Unknown, "passed, but is too old to count")
        }
        true if drill.omits_shards => (Unknown, "passed, but covers only one shard"),
        true => (Pass, "passed"),
    };
    (
        status,
        format!("The last drill, at {}, {outcome}.", format_time(drill.started_ns)),
    )
}

pub(crate) fn erasure(facts: &Facts) -> Verdict {
    let Some(erasure) = &facts.erasure else {
        return verdict(
            Off,
            "Privacy is off, so no text can be destroyed; see `shanraq privacy enable`.",
        );
    };
    let (status, problem) = if erasure.is_store_failing {
        (Fail, "The key store cannot be used. ")
    } else if erasure.are_keys_inherited {
        (
            Fail,
            "This restored ledger destroys no key until it adopts them. ",
        )
    } else if erasure.overdue > 0 {
        (Fail, "")
    } else if !erasure.has_keys {
        (Unknown, "The writer has not loaded the account keys. ")
    } else {
        (Pass, "")
    };
    let evidence = format!(
        "{problem}Erased accounts: {} completed and {} pending, of which {} overdue. Text from before {}, when privacy \
         was enabled, is only suppressed, not destroyed.",
        erasure.destroyed,
        erasure.pending,
        erasure.overdue,
        format_time(erasure.since_ns)
    );
    (status, evidence)
}

pub(crate) fn retention(facts: &Facts) -> Verdict {
    let Some(retention) = &facts.retention else {
        return verdict(Off, "No retention period is set, so nothing expires.");
    };
    let [text, cases] = [retention.customer_text_days, retention.closed_cases_days]
        .map(|days| days.map_or("none".to_owned(), |days| days.to_string()));
    let periods = format!("Periods in days: {text} for customer text, {cases} for closed cases.");
    let Some(last_run) = retention.last_run_ns else {
        return (
            Unknown,
            format!("{periods} The daily job has not run with them yet."),
        );
    };
    let evidence = format!(
        "{periods} The daily job last ran at {}. Accounts and cases that were due but had to be kept: {}.",
        format_time(last_run),
        retention.kept
    );
    fail_if(facts.age_s(last_run) > RETENTION_AGE_MAX_S, evidence)
}

pub(crate) fn sanctions_screening(facts: &Facts) -> Verdict {
    let Some(screening) = &facts.screening else {
        return verdict(Off, "No sanctions list is in force.");
    };
    if screening.cannot_load {
        return verdict(Fail, "The writer cannot load the sanctions lists.");
    }
    // Beside an authority's list, the bank's own one need not change. Alone, it must stand in for them.
    let lists = &screening.lists;
    let has_official_list = lists.iter().any(|list| !list.is_custom);
    let dated = lists.iter().filter(|list| !(list.is_custom && has_official_list));
    let oldest = dated.map(|list| list.dated_ns).min().unwrap_or(0);
    let entries: u64 = lists.iter().map(|list| u64::from(list.entries)).sum();
    let mut evidence = format!(
        "Lists: {}. Listed parties: {entries}. The oldest list that needs updates dates from {}.",
        lists.len(),
        format_time(oldest)
    );
    for (label, fields) in [
        ("Screened besides names and addresses", &screening.fields),
        ("Removed from screening", &screening.removed_fields),
    ] {
        if !fields.is_empty() {
            evidence += &format!(" {label}: {}.", fields.join(", "));
        }
    }
    match facts.age_s(oldest) > LIST_AGE_MAX_S {
        false if screening.is_rescreen_due => {
            (Unknown, evidence + " Account holders are still being rescreened.")
        }
        is_outdated => fail_if(is_outdated, evidence),
    }
}

pub(crate) fn transaction_monitoring(facts: &Facts) -> Verdict {
    let Some(monitoring) = &facts.monitoring else {
        return verdict(Off, "Transaction monitoring is off.");
    };
    if monitoring.undecided_ledgers > 0 {
        let evidence = format!(
            "Ledgers without a decision about structuring: {}. See `shanraq compliance aml enable`.",
            monitoring.undecided_ledgers
        );
        return (Fail, evidence);
    }
    let Some(until) = monitoring.monitored_until_ns else {
        return verdict(Unknown, "The monitor has not started yet.");
    };
    let mut evidence = format!(
        "Transfers are monitored up to {}. Payments forgotten early for lack of memory: {}.",
        format_time(until),
        monitoring.forgotten_payments
    );
    if !monitoring.rules_off.is_empty() {
        evidence += &format!(
            " Rules that are off in some or all ledgers: {}.",
            monitoring.rules_off.join(", ")
        );
    }
    if !monitoring.disabling_settings.is_empty() {
        evidence += &format!(
            " Settings that turn a rule off in effect: {}.",
            monitoring.disabling_settings.join(", ")
        );
    }
    if monitoring.lacks_sum_rule {
        evidence += " The optional rule sum is not configured, and this status does not cover it.";
    }
    let is_partly_off = !monitoring.rules_off.is_empty() || !monitoring.disabling_settings.is_empty();
    match facts.age_s(until) > MONITORING_LAG_MAX_S {
        false if monitoring.has_unread_ledgers => (Unknown, evidence + " The ledgers could not be listed."),
        false if is_partly_off => (Off, evidence),
        is_behind => fail_if(is_behind, evidence),
    }
}

pub(crate) fn compliance_cases(facts: &Facts) -> Verdict {
    let cases = &facts.compliance_cases;
    if cases.count == 0 && facts.screening.is_none() && facts.monitoring.is_none() {
        return verdict(Off, "Screening and transaction monitoring are off.");
    }
    let is_overdue = cases
        .oldest_ns
        .is_some_and(|at| facts.age_s(at) > COMPLIANCE_CASE_AGE_MAX_S);
    fail_if(is_overdue, cases.describe("compliance"))
}
