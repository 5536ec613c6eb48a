//! The screening of one batch: turns hits into findings, unless they were cleared for this party.

use super::own_numbers::OwnNumbers;
use super::scope::StatedParties;
use super::search::{Flagged, Suspect};
use super::{Evidence, Screener, births};
use crate::bank_accounts::BankAccounts;
use crate::{encrypt, names};
use controls_state::compliance::{
    AccountPair, Compliance, ComplianceCase, Confirmation, DISMISSED_HIT, Finding, HitKey, Observation,
    Target,
};
use data_encoding::BASE64;
use foldhash::HashMap;
use ledger::Transfer;
use node::{Node, ReadError};
use screening::{BirthDate, Hit, TextKind};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The kind of the cases that screening opens.
const SANCTIONS_HIT: &str = "sanctions_hit";
const PAYMENT_ONLY_NOTICE: &str = " A clearance frees only this payment, with the same amount and metadata: the name \
    has no outside account number, and neither account is known to be a customer's.";

/// The comparison of a batch's hits with the clearances and confirmations.
struct Run<'a> {
    screener: &'a Screener,
    node: &'a Node,
    sender: &'a str,
    controls: Arc<controls_state::Controls>,
    confirmations: OnceCell<Vec<Confirmation>>,
    bank_accounts: BankAccounts,
    /// The dates of birth that may dismiss hits, by account. `None` if the account is known to have none.
    birth_dates: HashMap<u128, Option<BirthDate>>,
    own_numbers: RefCell<OwnNumbers>,
}

/// The payment or account in which suspects were found.
struct Occurrence<'a> {
    target: Target,
    transfer: Option<&'a Transfer>,
    json: &'a [u8],
    parties: StatedParties,
    accounts: AccountPair,
    observation: Observation,
}

impl Screener {
    /// The findings for the hits that no clearance covers. A batch without hits reads nothing. The current request first
    /// waits for `reserved_bytes` of memory. `born` replaces the stored date of birth of every holder.
    pub(crate) async fn findings(
        self: &Arc<Self>,
        node: &Node,
        sender: String,
        flagged: Vec<Flagged>,
        reserved_bytes: usize,
        born: Option<&str>,
    ) -> Result<Vec<Finding>, ReadError> {
        if flagged.is_empty() {
            return Ok(Vec::new());
        }
        let mut ids = Vec::new();
        for transfer in flagged.iter().filter_map(|it| it.transfer.as_ref()) {
            ids.extend([transfer.debit_account_id, transfer.credit_account_id]);
        }
        let (screener, node, controls) = (self.clone(), node.clone(), node.controls());
        let bank_accounts = BankAccounts::read(&node, controls.compliance(), ids).await;
        let birth_dates = match self.dismisses_by_birth_date {
            true => births::of_holders(&node, &flagged, born).await,
            false => HashMap::default(),
        };
        let findings = tokio::task::spawn_blocking(budget::inherit(move || {
            budget::reserve(reserved_bytes)?;
            let run = Run {
                screener: &screener,
                node: &node,
                sender: &sender,
                controls,
                confirmations: OnceCell::new(),
                bank_accounts,
                birth_dates,
                own_numbers: RefCell::default(),
            };
            Ok(flagged.into_iter().flat_map(|it| run.findings(it)).collect())
        }));
        findings.await.map_err(|_| ReadError::Unavailable)?
    }

    pub(crate) fn has_name(&self, json: &[u8]) -> bool {
        names::find(json, &self.text_fields).is_some_and(|found| found.iter().any(|it| it.is_name()))
    }

    fn hash_of_set(&self, hashes: &[String]) -> String {
        let mut sorted: Vec<&str> = hashes.iter().map(String::as_str).collect();
        sorted.sort_unstable();
        self.hash(sorted)
    }

    /// The hits of a name, best first. Each says whether it is cleared for some party, and confirmed for none.
    #[must_use]
    pub fn check(&self, compliance: &Compliance, name: &str) -> Vec<(Hit, bool)> {
        let (hits, matches): (Vec<Hit>, Vec<String>) = self
            .search_as(TextKind::Name, name, &|| false)
            .expect("nothing cancels the search")
            .into_iter()
            .unzip();
        if hits.is_empty() {
            return Vec::new();
        }
        let (name, earlier_key) = (self.name_mark(name), self.hash_of_set(&matches));
        let confirmations = compliance.confirmations();
        let mut cleared_marks = BTreeSet::<String>::new();
        for case in compliance
            .clearances()
            .into_iter()
            .filter_map(|id| compliance.case(id))
        {
            if let Some(key) = case.hit_key().filter(|key| key.marks.contains(&name.as_str())) {
                cleared_marks.extend(key.marks.into_iter().map(str::to_owned));
            }
        }
        let mut checked = Vec::new();
        for (hit, unscoped) in hits.into_iter().zip(&matches) {
            let entry = self.entry_mark(&hit);
            let key = HitKey {
                marks: vec![earlier_key.as_str(), name.as_str(), entry.as_str()],
                number: None,
                scope: None,
            };
            let is_cleared = cleared_marks.contains(entry.as_str()) || compliance.is_cleared(unscoped);
            checked.push((
                hit,
                is_cleared && !confirmations.iter().any(|it| it.is_related(&key)),
            ));
        }
        checked
    }

    pub(super) fn entry_mark(&self, hit: &Hit) -> String {
        self.hash(["entry", hit.source.name(), hit.reference.as_str()])
    }

    fn name_mark(&self, name: &str) -> String {
        self.hash(["name", screening::normalize(name).as_str()])
    }

    /// See [`HitKey::marks`]. The first is the key that earlier versions gave the case.
    fn marks(&self, suspect: &Suspect) -> Vec<String> {
        let mut marks = BTreeSet::new();
        for hit in &suspect.hits {
            marks.insert(self.entry_mark(hit));
        }
        if !suspect.hits.is_empty() {
            marks.insert(self.name_mark(&suspect.text));
        }
        std::iter::once(self.hash_of_set(&suspect.matches))
            .chain(marks)
            .collect()
    }
}

impl Run<'_> {
    fn findings(&self, flagged: Flagged) -> Vec<Finding> {
        let (target, transfer) = (flagged.target, flagged.transfer.as_ref());
        let json = flagged.json.as_slice();
        let observation = observation(target, transfer, self.sender, self.node.now().0);
        let occurrence = Occurrence {
            target,
            transfer,
            json,
            parties: StatedParties::read(json),
            accounts: AccountPair::of(&observation.accounts),
            observation,
        };
        let mut keys = BTreeSet::new();
        let mut findings = Vec::new();
        for mut suspect in flagged.suspects {
            if transfer.is_some() {
                births::annotate(&mut suspect, json);
            }
            let dismissal = self.dismissal(&occurrence, &suspect);
            let finding = self.finding(
                &occurrence,
                suspect,
                dismissal.as_ref().map_or(&[], |it| &it.matches),
            );
            findings.extend(
                dismissal
                    .into_iter()
                    .chain(finding)
                    .filter(|it| keys.insert(it.key.clone())),
            );
        }
        findings
    }

    /// The hash under which a hit on a holder is dismissed. It changes with the listed dates.
    fn dismissed_match(&self, holder: u128, unscoped: &str, hit: &Hit) -> String {
        self.screener.hash([
            unscoped,
            &holder_scope(holder),
            "born",
            &hit.dates_of_birth.join(";"),
        ])
    }

    /// Whether the holder's date of birth is known not to rule out the hit, as after a correction.
    fn contradicts_dismissal(&self, holder: u128, hit: &Hit) -> bool {
        let known = self.birth_dates.get(&holder);
        known.is_some_and(|born| born.is_none_or(|it| !it.rules_out(hit)))
    }

    /// Records the hits that the holder's date of birth newly rules out. It overrules no officer, and no case that has frozen the account.
    fn dismissal(&self, at: &Occurrence<'_>, suspect: &Suspect) -> Option<Finding> {
        let (Target::Holder(holder), compliance) = (at.target, self.controls.compliance()) else {
            return None;
        };
        let born = self
            .birth_dates
            .get(&holder)
            .copied()
            .flatten()
            .filter(|_| births::names_holder_alone(suspect))?;
        if compliance.freeze(holder).is_some_and(|it| !it.cases.is_empty()) {
            return None;
        }
        let is_decided = |hash: &String| {
            compliance.is_cleared(hash) || compliance.revocations().any(|(_, it)| it.matches.contains(hash))
        };
        let ruled_out = suspect
            .hits
            .iter()
            .zip(&suspect.matches)
            .filter(|(hit, _)| born.rules_out(hit));
        let (hits, matches): (Vec<Hit>, Vec<String>) = ruled_out
            .map(|(hit, unscoped)| (hit.clone(), self.dismissed_match(holder, unscoped, hit)))
            .filter(|(_, hash)| !is_decided(hash))
            .unzip();
        let scope = self.screener.hash_of_set(&matches);
        let detail = format!(
            "A hit on the holder of account {holder} was dismissed, because the account's date of birth differs from the listed ones."
        );
        (!hits.is_empty()).then(|| Finding {
            kind: DISMISSED_HIT.to_owned(),
            key: HitKey {
                marks: vec![&scope],
                number: None,
                scope: Some(&scope),
            }
            .encode(),
            target: at.target,
            matches,
            evidence: Some(self.encrypted_evidence(
                at,
                Suspect {
                    hits,
                    ..suspect.clone()
                },
            )),
            observation: Observation {
                detail,
                ..at.observation.clone()
            },
        })
    }

    /// `dismissed` are the matches of a dismissal that is not recorded yet.
    fn finding(&self, at: &Occurrence<'_>, mut suspect: Suspect, dismissed: &[String]) -> Option<Finding> {
        let (screener, compliance) = (self.screener, self.controls.compliance());
        let marks = screener.marks(&suspect);
        if compliance
            .latest_case(&marks[0])
            .is_some_and(|case| compliance.is_stopped_by(&case, at.target))
        {
            return None;
        }
        let number = at.transfer.and_then(|_| at.parties.number_of(&suspect.field));
        let number = number
            .filter(|it| !self.is_own_number(at.accounts, it))
            .map(|it| screener.hash([it.as_str()]));
        let scope = number.clone().unwrap_or_else(|| self.scope_without_number(at));
        let holder = self.named_holder(at, &suspect.field).filter(|_| number.is_none());
        let dated_holder = self.dated_holder(at, &suspect.field, number.is_some());
        let (mut hits, mut matches) = (Vec::new(), Vec::new());
        for (index, unscoped) in suspect.matches.iter().enumerate() {
            let within = |scope: &str| screener.hash([unscoped.as_str(), scope]);
            let is_cleared = compliance.is_cleared(&within(&scope))
                || holder.is_some_and(|id| compliance.is_cleared(&within(&holder_scope(id))))
                || compliance.is_cleared_for(unscoped, at.accounts, holder);
            let dismissal = dated_holder
                .zip(suspect.hits.get(index))
                .filter(|(id, hit)| !self.contradicts_dismissal(*id, hit))
                .map(|(id, hit)| self.dismissed_match(id, unscoped, hit));
            let is_dismissed =
                dismissal.is_some_and(|it| dismissed.contains(&it) || compliance.is_cleared(&it));
            if !is_cleared && !is_dismissed && suspect.can_be_cleared {
                hits.extend(suspect.hits.get(index).cloned());
                matches.push(within(&scope));
            }
        }
        // A further match starts a new case, so that nobody clears a hit that they have not seen.
        let case_scope = screener.hash([scope.as_str(), screener.hash_of_set(&matches).as_str()]);
        let key = HitKey {
            marks: marks.iter().map(String::as_str).collect(),
            number: number.as_deref(),
            scope: Some(&case_scope),
        };
        // An outranked clearance gives a finding without matches, which no further clearance can suppress.
        if !matches.is_empty() {
            suspect.hits = hits;
        } else if suspect.can_be_cleared && !self.is_confirmed(&key, at.accounts) {
            return None;
        }
        let mut observation = at.observation.clone();
        if suspect.can_be_cleared
            && at.transfer.is_some()
            && number.is_none()
            && !self.has_customer(at.accounts)
        {
            observation.detail.push_str(PAYMENT_ONLY_NOTICE);
        }
        let finding = Finding {
            kind: SANCTIONS_HIT.to_owned(),
            key: key.encode(),
            target: at.target,
            matches,
            evidence: Some(self.encrypted_evidence(at, suspect)),
            observation,
        };
        compliance.is_new(&finding).then_some(finding)
    }

    /// Either account may be a clearing account that nobody declared, so the scope names both.
    fn scope_without_number(&self, at: &Occurrence<'_>) -> String {
        let AccountPair([first, second]) = at.accounts;
        match at.transfer {
            None => holder_scope(first),
            Some(transfer) if !self.has_customer(at.accounts) => {
                let text = String::from_utf8_lossy(at.json);
                let (payer, payee) = (transfer.debit_account_id.0, transfer.credit_account_id.0);
                format!("payment {payer} {payee} {} {text}", transfer.amount.0)
            }
            Some(_) => format!("accounts {first} {second} {}", at.parties.fingerprint()),
        }
    }

    /// Whether the directory has the number for one of the accounts or for one of the bank's. Many parties may share it.
    fn is_own_number(&self, accounts: AccountPair, number_and_bank: &str) -> bool {
        let stated = number_and_bank.split(' ').next().unwrap_or_default();
        let Some(declared) = &self.bank_accounts.declared else {
            return true;
        };
        let mut numbers = self.own_numbers.borrow_mut();
        let mut ids = accounts.0.iter().chain(declared);
        ids.any(|id| numbers.may_be_of(self.node, *id, stated))
    }

    fn has_customer(&self, accounts: AccountPair) -> bool {
        accounts.0.iter().any(|id| self.bank_accounts.is_customer(*id))
    }

    /// The account on the side of the payment that the field names.
    fn named_holder(&self, at: &Occurrence<'_>, field: &str) -> Option<u128> {
        // A transfer with this user data may be a refund, whose sides are the reverse of its text's.
        let transfer = at.transfer.filter(|it| it.user_data_128 == 0)?;
        let account = match field {
            "debtor_name" => transfer.debit_account_id.0,
            "creditor_name" => transfer.credit_account_id.0,
            _ => return None,
        };
        (!self.bank_accounts.contains(account)).then_some(account)
    }

    /// The account whose dismissals apply to a field.
    fn dated_holder(&self, at: &Occurrence<'_>, field: &str, has_outside_number: bool) -> Option<u128> {
        match at.target {
            _ if !self.screener.dismisses_by_birth_date || has_outside_number => None,
            Target::Holder(id) => Some(id),
            _ => self.named_holder(at, field),
        }
    }

    fn is_confirmed(&self, key: &HitKey<'_>, accounts: AccountPair) -> bool {
        let compliance = self.controls.compliance();
        let confirmations = self.confirmations.get_or_init(|| compliance.confirmations());
        confirmations.iter().filter(|it| it.is_related(key)).any(|it| {
            let number = compliance
                .case(it.case)
                .and_then(|case| self.number_of_earlier_case(&case));
            it.covers(key, accounts) || number.is_some_and(|number| key.number == Some(number.as_str()))
        })
    }

    /// A case of an earlier version has its account number only in the evidence.
    fn number_of_earlier_case(&self, case: &ComplianceCase) -> Option<String> {
        case.hit_key().filter(|key| key.scope.is_none())?;
        let ciphertext = BASE64.decode(case.evidence.as_ref()?.as_bytes()).ok()?;
        let json = self.node.decrypt_metadata(Some(ciphertext.into())).ok()??;
        let number = serde_json::from_slice::<Evidence>(&json).ok()?.account_number()?;
        Some(self.screener.hash([number.as_str()]))
    }

    fn encrypted_evidence(&self, at: &Occurrence<'_>, suspect: Suspect) -> String {
        let evidence = Evidence {
            name: suspect.text,
            field: suspect.field,
            metadata: String::from_utf8_lossy(at.json).into_owned(),
            hits: suspect.hits,
            lists: self.screener.lists.iter().map(|it| it.summary.clone()).collect(),
        };
        let evidence = serde_json::to_vec(&evidence).expect("strings and numbers serialize to JSON");
        let accounts = [at.observation.accounts.first(), at.observation.accounts.last()];
        encrypt(self.node, accounts.map(|id| id.copied().unwrap_or(0)), &evidence)
    }
}

fn holder_scope(account: u128) -> String {
    format!("holder {account}")
}

fn observation(target: Target, transfer: Option<&Transfer>, sender: &str, at: u64) -> Observation {
    let payment = transfer.map(|it| match it.pending_id.0 {
        0 => format!(
            "Transfer {} of {} minor units in ledger {}, from account {} to account {},",
            it.id, it.amount.0, it.ledger.0, it.debit_account_id, it.credit_account_id
        ),
        hold => format!("Transfer {}, which posts hold {hold},", it.id),
    });
    let payment = payment.unwrap_or_default();
    let (detail, holder) = match target {
        Target::Holder(id) => (
            format!("Account {id} was frozen, because its holder is a hit."),
            id,
        ),
        Target::WaitingPayment(_) => (format!("{payment} was waiting and is now blocked."), 0),
        Target::Pattern => (
            format!("{payment} was booked in lost history, and {sender} replays it."),
            0,
        ),
        Target::Payment(_) => (format!("{payment} was submitted by {sender} and not booked."), 0),
    };
    let accounts = transfer.map_or([holder, 0], |it| [it.debit_account_id.0, it.credit_account_id.0]);
    let transfers = transfer.map_or([0, 0], |it| [it.id.0, it.pending_id.0]);
    Observation {
        at,
        detail,
        accounts: accounts.into_iter().filter(|id| *id != 0).collect(),
        transfers: transfers.into_iter().filter(|id| *id != 0).collect(),
        rule: None,
    }
}
