//! The contract of every kind of state change.

use super::{Approval, AuditSubject, Carrier, Contract, PersonalData, Restore, Shards};

const RESTRICTS: &str = "only restricts";
const RECORDS: &str = "only records";
const APPROVAL_STEP: &str = "it is a step of approval";

/// Declares the kinds together with their contracts, so that neither can exist without the other.
macro_rules! contracts {
    ($($kind:ident $title:literal:
        $restore:ident $(($carrier:ident))?, $shards:ident, $approval:ident $(($why:expr))?, $data:ident, $subject:ident;
    )+) => {
        /// A kind of state change. The names are stored in proposals.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum ChangeKind {
            $(#[doc = $title] $kind,)+
        }

        impl ChangeKind {
            /// Every kind.
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// How the other features treat this kind.
            #[must_use]
            pub const fn contract(self) -> Contract {
                match self {
                    $(Self::$kind => Contract {
                        title: $title,
                        restore: Restore::$restore$((Carrier::$carrier))?,
                        shards: Shards::$shards,
                        approval: Approval::$approval$(($why))?,
                        personal_data: PersonalData::$data,
                        audit_subject: AuditSubject::$subject,
                    },)+
                }
            }
        }
    };
}

// Each row gives the restore, shards, approval, personal data and audit subject.
contracts! {
    Epoch "A writer's term, or a new rules version":
        Internal, Local, System, None, None;
    AdoptDefaults "Give an upgraded ledger the defaults of its new rules version":
        Internal, Replicated, System, None, None;
    CreateAccounts "Create accounts":
        Replayed, Local, Beforehand("one has an overdraft limit, or a name or number that needs approval"), AccountKey, Account;
    CreateTransfers "Transfers, holds, captures and refunds":
        Replayed, Local, If("an amount rule applies"), AccountKey, Transfer;
    DescribeLedger "Describe a ledger":
        Replayed, Replicated, Never("the currency and the scale cannot change"), None, Ledger;
    CancelScheduled "Cancel a scheduled transfer":
        Carried(Schedule), Local, Never(RESTRICTS), None, Transfer;
    ApplyScheduled "Run the schedule":
        Carried(Schedule), Local, System, AccountKey, None;
    ExpireHolds "Expire holds":
        Replayed, Local, System, None, None;
    AccountLabel "Name an account":
        Replayed, Replicated, Beforehand("the account is frozen, or a date of birth changes"), AccountKey, Account;
    AccountNumber "Give an account its number":
        Replayed, Replicated, Beforehand("a mapping exists, and does not call the number the bank's own"), AccountKey, Account;
    PaymentMapping "Set the payment mapping":
        Undone, FirstOnly, Beforehand("it changes"), None, None;
    ImportReceipt "Store the receipt of a payment file":
        Undone, FirstOnly, Never(RECORDS), None, None;
    Durability "Set a ledger's durability":
        Carried(Durability), Replicated, Beforehand("it is lowered"), None, Ledger;
    Webhook "Add, change or remove a webhook":
        Carried(Webhooks), FirstOnly, Beforehand("it is added, or gets a new URL or more event types"), None, None;
    WebhookProgress "Store a webhook's position":
        Internal, FirstOnly, System, None, None;
    AddUser "Add a user":
        Carried(Access), Replicated, Always, Staff, User;
    ChangeUser "Change or disable a user":
        Carried(Access), Replicated, If("it does more than disable"), Staff, User;
    SetCredential "Set a password, a second factor or a link":
        Carried(Access), Replicated, If("it is another user's, or links an approver"), Staff, User;
    ResetCredentials "Remove all credentials of a user":
        Carried(Access), Replicated, Always, None, User;
    AddKey "Add a key or a session":
        Carried(Access), Replicated, If("it is another user's, or could reset an approver's login"), Staff, User;
    RevokeKey "Revoke a key or a session":
        Carried(Access), Replicated, Never(RESTRICTS), None, User;
    SetPolicies "Set the policies":
        Carried(Policies), Replicated, Always, None, None;
    AccessSetting "Set an issuer, or a fact about a user":
        Carried(Access), Replicated, If("it concerns an issuer"), Staff, None;
    ApprovalRules "Set the approval rules":
        Carried(ApprovalRules), Replicated, Always, None, None;
    Propose "Propose a request":
        Undone, Replicated, Never(APPROVAL_STEP), AccountKey, None;
    Approve "Approve a proposal, or use the approval":
        Internal, Replicated, Never(APPROVAL_STEP), None, Proposal;
    Reject "Reject or withdraw a proposal":
        Carried(Rejections), Replicated, Never(RESTRICTS), StaffText, Proposal;
    Review "Let a payment with a hit wait for review":
        Carried(Reviews), Replicated, Never("books nothing"), AccountKey, None;
    EndReview "Release or refuse a payment in review":
        Carried(Reviews), Replicated, System, None, None;
    AllowOperation "Allow an operation beforehand":
        Internal, Replicated, Always, AccountKey, None;
    Exception "Record an exception, or a suspected intrusion and its suspensions":
        Carried(ControlCases), Replicated, System, Staff, None;
    CloseControlCase "Close such a case":
        Carried(ControlCases), Replicated, Never("its subject cannot close it"), StaffText, Case;
    AuditSettings "Set the audit trail and its witnesses":
        Carried(Audit), Replicated, Always, None, None;
    StartLog "Start a transparency log":
        Internal, Local, System, None, None;
    AuditRecords "Store audit records":
        Undone, FirstOnly, System, Staff, None;
    AuditIntents "Store or settle the provisional audit records of writes":
        Internal, Local, System, Staff, None;
    Notarize "Notarize a statement":
        Undone, FirstOnly, Never(RECORDS), None, None;
    ImportList "Import a sanctions list":
        Carried(Lists), Replicated, Beforehand("it replaces the bank's own list, and cannot retain the removed names"), None, None;
    CheckList "Note that a list has no new edition":
        Internal, Replicated, Never(RECORDS), None, None;
    RemoveList "Remove a sanctions list, or names from it":
        Carried(Lists), Replicated, Always, None, None;
    ScreeningSettings "Set the threshold, fields and country rules of screening":
        Carried(Screening), Replicated, Always, None, None;
    Rescreen "Finish a rescreen":
        Internal, Replicated, System, None, None;
    Finding "Record a sanctions hit or a monitoring alert":
        Carried(ComplianceCases), Replicated, System, AccountKey, None;
    UpdateCase "Work on a compliance case":
        Carried(ComplianceCases), Replicated, Never("it is the officer's decision"), AccountKey, Case;
    ClearHit "Clear a sanctions hit, or reopen a confirmed one":
        Carried(ComplianceCases), Replicated, Always, AccountKey, Case;
    RevokeClearance "Revoke a clearance":
        Carried(ComplianceCases), Replicated, Never(RESTRICTS), StaffText, Case;
    Freeze "Freeze an account":
        Carried(Freezes), Replicated, Never(RESTRICTS), StaffText, Account;
    Unfreeze "Unfreeze an account, or narrow its freeze":
        Carried(Freezes), Replicated, Always, StaffText, Account;
    FreezeCustomer "Freeze a customer":
        Carried(Freezes), Replicated, Never(RESTRICTS), StaffText, Account;
    UnfreezeCustomer "Unfreeze a customer":
        Carried(Freezes), Replicated, Always, StaffText, Account;
    CustomerSetting "Set whether owners are customers":
        Carried(Customers), Replicated, Always, None, None;
    Limit "Set or remove a limit":
        Carried(Limits), Replicated, Always, None, Ledger;
    RaiseOverdraft "Raise an overdraft limit":
        Carried(Overdrafts), Replicated, Always, None, Account;
    LowerOverdraft "Lower an overdraft limit":
        Carried(Overdrafts), Replicated, Never(RESTRICTS), None, Account;
    MonitoringRules "Set the monitoring rules":
        Carried(Monitoring), Replicated, Always, None, None;
    ChartOfAccounts "Set the chart of accounts":
        Carried(Periods), Replicated, Always, None, None;
    AccountingSettings "Set the fiscal year, the reporting currency or the bank's name":
        Carried(Periods), Replicated, Always, None, None;
    ExchangeRates "Store exchange rates":
        Carried(Periods), Replicated, Always, None, None;
    TimeZone "Set the time zone":
        Undone, Replicated, Always, None, None;
    MappingTimeZone "Tell all shards the mapping's time zone":
        Internal, Replicated, Never("the mapping was approved"), None, None;
    KeepTimeZone "Record the time zone of the entries so far":
        Internal, Replicated, Never(RECORDS), None, None;
    ClosePeriod "Close a period":
        Carried(Periods), Replicated, Always, StaffText, None;
    TrialBalance "Store a period's trial balance":
        Internal, Replicated, System, None, None;
    Reconcile "Reconcile a statement":
        Undone, Replicated, Never(RECORDS), DataKey, Account;
    ResetReconciliation "Reset a reconciliation":
        Undone, Replicated, Always, None, Account;
    PrivacySettings "Set account keys, retention or the card number rule":
        Carried(Privacy), Replicated, Always, None, None;
    PlaceLegalHold "Place a legal hold":
        Carried(Privacy), Replicated, Never(RESTRICTS), StaffText, Account;
    ReleaseLegalHold "Release a legal hold":
        Carried(Privacy), Replicated, Always, None, Account;
    Erase "Order an erasure":
        Carried(Privacy), Replicated, Always, StaffText, Account;
    CancelErasure "Cancel an erasure":
        Carried(Privacy), Replicated, Never("destroys nothing"), None, Account;
    Destruction "Expire text, or destroy keys":
        Carried(Privacy), Replicated, System, None, None;
    AddShard "Add a shard":
        Undone, FirstOnly, Beforehand("it is new"), None, None;
    ShardWeights "Set the weights of shards":
        Undone, FirstOnly, Never("affects only new ids"), None, None;
    ShardStep "A step of the cross-shard protocol":
        Internal, Local, System, AccountKey, None;
    PauseShard "Pause a restored shard":
        Internal, Local, System, None, None;
    CarryOver "Record lost history and its restrictions":
        Internal, Replicated, System, StaffText, None;
    BeginReplay "Begin or waive a replay":
        Internal, Replicated, Always, None, None;
    Rebooking "Record when replayed transfers were first booked":
        Internal, Replicated, System, None, None;
    EndReplay "End a replay":
        Internal, Replicated, Never("the replay was approved"), None, None;
}
