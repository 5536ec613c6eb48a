//! What authorization needs to know about an operation. The operation table of the API holds one [`Action`]
//! per row.

use policy::PolicyControl;
pub use policy::Target;

/// A group of operations that roles, policies and key scopes can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// No permission is required. Used by health checks and login.
    Nothing,
    /// Read accounts, transfers and balances.
    ReadBooks,
    /// Book transfers and cancel scheduled ones.
    Post,
    /// Create accounts and describe ledgers.
    ManageAccounts,
    /// Read users, keys, sessions and policies.
    ReadAccess,
    /// Change users, keys, sessions and policies.
    ManageAccess,
    /// Read and change one's own password, second factors and sessions. Every user has it.
    OwnAccess,
    /// Operate the cluster.
    Operate,
    /// Read the cluster's status and metrics.
    Watch,
    /// Read all proposals, the approval rules and cases. Closing a case also needs a built-in role.
    Review,
    /// Approve proposals, which also needs the built-in role.
    Approve,
    /// Search audit records, and read the transparency log.
    ReadAudit,
    /// Read the controls report.
    ReadControls,
    /// Manage sanctions lists, limits, freezes and monitoring rules, and work on their cases.
    Compliance,
    /// Reconcile statements, close periods and set the time zone.
    CloseBooks,
    /// Export and erase a person's data, and manage legal holds, retention and account keys.
    Privacy,
    /// Manage one's own webhooks. With `Operate`, also list and remove those of others.
    ManageWebhooks,
    /// Replay lost history in the names of its makers, or waive that.
    Replay,
}

impl Permission {
    /// The name in policies, scopes and `/openapi.json`. It never changes.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::ReadBooks => "read_books",
            Self::Post => "post",
            Self::ManageAccounts => "manage_accounts",
            Self::ReadAccess => "read_access",
            Self::ManageAccess => "manage_access",
            Self::OwnAccess => "own_access",
            Self::Operate => "operate",
            Self::Watch => "watch",
            Self::Review => "review",
            Self::Approve => "approve",
            Self::ReadAudit => "read_audit",
            Self::ReadControls => "read_controls",
            Self::Compliance => "compliance",
            Self::CloseBooks => "close_books",
            Self::Privacy => "privacy",
            Self::ManageWebhooks => "manage_webhooks",
            Self::Replay => "replay",
        }
    }
}

/// A special credential that may use an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpecialCredential {
    /// The monitoring key. Its access to ledger data is limited to the probe's own ledger.
    Monitor,
    /// An invitation, which can do nothing else.
    Invitation,
    /// A key that was just recovered with the key file. It is allowed regardless of the policies.
    RecoveredKey,
}

/// An operation, as far as authorization is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Action {
    /// The operation id. It never changes.
    pub name: &'static str,
    pub permission: Permission,
    /// The kinds of record that the operation reads or writes. Each record is authorized separately.
    pub targets: &'static [Target],
    pub open_to: Option<SpecialCredential>,
    /// Another operation with the same effect. A `forbid` that names that one applies to this one too.
    pub equivalent: Option<&'static Self>,
    /// For a stream: the operations that its requests may be. Each request is authorized as its own
    /// operation.
    pub stream_actions: &'static [Self],
}

impl Action {
    #[must_use]
    pub const fn new(permission: Permission, name: &'static str) -> Self {
        Self {
            name,
            permission,
            targets: &[],
            open_to: None,
            equivalent: None,
            stream_actions: &[],
        }
    }

    #[must_use]
    pub const fn with_targets(self, targets: &'static [Target]) -> Self {
        Self { targets, ..self }
    }

    #[must_use]
    pub const fn open_to(self, credential: SpecialCredential) -> Self {
        Self {
            open_to: Some(credential),
            ..self
        }
    }

    #[must_use]
    pub const fn equivalent_to(self, other: &'static Self) -> Self {
        Self {
            equivalent: Some(other),
            ..self
        }
    }

    /// The operation whose policies and key scopes decide this one. Imports look up account numbers, and must work for a
    /// caller whose rights name only `lookupAccounts`.
    pub(crate) fn decided_as(&self) -> &Self {
        match self.name {
            "lookupAccountNumbers" => &LOOKUP_ACCOUNTS,
            _ => self,
        }
    }

    /// The operations with the same permission whose effect this one can have. A `forbid` that names one of them applies to
    /// this one too. Every reversal is a refund, and refunding a transaction without amounts reverses it.
    pub(crate) fn same_effect_as(&self) -> &'static [&'static str] {
        match self.name {
            "refundTransfer" => &["refundTransaction"],
            "refundTransaction" => &["refundTransfer", "reverseTransfer", "reverseTransaction"],
            "reverseTransfer" => &["refundTransfer", "refundTransaction", "reverseTransaction"],
            "reverseTransaction" => &["refundTransfer", "refundTransaction", "reverseTransfer"],
            "captureTransfer" => &["captureTransaction"],
            "captureTransaction" => &["captureTransfer"],
            "voidTransfer" => &["voidTransaction"],
            "voidTransaction" => &["voidTransfer"],
            "adjustTransfer" => &["adjustTransaction"],
            "adjustTransaction" => &["adjustTransfer"],
            "describeAccount" => &["describeAccounts"],
            "describeAccounts" => &["describeAccount"],
            "correctAccount" => &["correctCustomer", "describeAccount", "describeAccounts"],
            "correctCustomer" => &["correctAccount", "describeAccount", "describeAccounts"],
            "getPayment" | "queryPayments" => &["getTransfer", "getTransaction"],
            "issueStatement" => &["getStatement"],
            "freezeCustomer" => &["freezeAccount"],
            "unfreezeCustomer" => &["unfreezeAccount"],
            "getCustomer" | "listFrozenCustomers" => &["listFreezes"],
            _ => &[],
        }
    }

    /// The operation as policies see it.
    #[must_use]
    pub fn to_policy_action(&self) -> policy::Action {
        policy::Action {
            name: self.name,
            permission: self.permission.name(),
            policy_control: match self.permission {
                Permission::Nothing | Permission::OwnAccess => PolicyControl::Exempt,
                // The replicated state accepts these changes only from an administrator or a security
                // officer, and approvals only from an approver.
                Permission::ManageAccess | Permission::Approve => PolicyControl::BuiltInRoles,
                _ => PolicyControl::Policies,
            },
            targets: self.targets,
        }
    }
}

pub const ACCOUNTS: &[Target] = &[Target::Account];
pub const TRANSFERS: &[Target] = &[Target::Transfer];
/// Transfers, which may be selected by an account.
pub const ACCOUNTS_AND_TRANSFERS: &[Target] = &[Target::Account, Target::Transfer];
/// Ledgers, whose totals or existence follow from accounts.
pub const LEDGERS_AND_ACCOUNTS: &[Target] = &[Target::Ledger, Target::Account];
pub const ALL_TARGETS: &[Target] = &[Target::Ledger, Target::Account, Target::Transfer];

// The operations below take part in the decisions for other operations.

pub const CREATE_ACCOUNTS: Action = Action::new(Permission::ManageAccounts, "createAccounts")
    .with_targets(ACCOUNTS)
    .open_to(SpecialCredential::Monitor);
pub const CREATE_TRANSFERS: Action = Action::new(Permission::Post, "createTransfers")
    .with_targets(TRANSFERS)
    .open_to(SpecialCredential::Monitor);
/// Also decides who may preview a transfer.
pub const PUT_TRANSFER: Action = Action::new(Permission::Post, "putTransfer")
    .with_targets(TRANSFERS)
    .equivalent_to(&CREATE_TRANSFERS);
/// Also decides who may preview a transaction.
pub const CREATE_TRANSACTION: Action = Action::new(Permission::Post, "createTransaction")
    .with_targets(TRANSFERS)
    .equivalent_to(&CREATE_TRANSFERS);
pub const DESCRIBE_LEDGER: Action =
    Action::new(Permission::ManageAccounts, "describeLedger").with_targets(&[Target::Ledger]);
/// This and the next two also decide who may open an account with that part.
pub const DESCRIBE_ACCOUNT: Action = Action::new(Permission::ManageAccounts, "describeAccount")
    .with_targets(ACCOUNTS)
    .equivalent_to(&CREATE_ACCOUNTS);
pub const SET_ACCOUNT_NUMBER: Action = Action::new(Permission::ManageAccounts, "setAccountNumber")
    .with_targets(ACCOUNTS)
    .equivalent_to(&CREATE_ACCOUNTS);
pub const SET_OVERDRAFT: Action = Action::new(Permission::Compliance, "setOverdraft");
pub const SUBMIT: Action = Action {
    stream_actions: &[CREATE_TRANSFERS, CREATE_ACCOUNTS, DESCRIBE_LEDGER],
    ..Action::new(Permission::Post, "submit").with_targets(TRANSFERS)
};
/// Also decides whether an account's totals may appear in the response to another operation.
pub const LOOKUP_ACCOUNTS: Action = Action::new(Permission::ReadBooks, "lookupAccounts")
    .with_targets(ACCOUNTS)
    .open_to(SpecialCredential::Monitor);
/// Also decides whether the result of a write may describe a stored transfer.
pub const LOOKUP_TRANSFERS: Action = Action::new(Permission::ReadBooks, "lookupTransfers")
    .with_targets(TRANSFERS)
    .open_to(SpecialCredential::Monitor);
/// Its prohibitions also apply to any other query for the transfers of one account.
pub const GET_ACCOUNT_TRANSFERS: Action =
    Action::new(Permission::ReadBooks, "getAccountTransfers").with_targets(ACCOUNTS_AND_TRANSFERS);
/// Its prohibitions also apply to a payment search without a reference.
pub const QUERY_TRANSFERS: Action =
    Action::new(Permission::ReadBooks, "queryTransfers").with_targets(ACCOUNTS_AND_TRANSFERS);
/// Its prohibitions also apply to an account search.
pub const QUERY_ACCOUNTS: Action = Action::new(Permission::ReadBooks, "queryAccounts").with_targets(ACCOUNTS);
pub const TRIAL_BALANCE: Action =
    Action::new(Permission::ReadBooks, "trialBalance").with_targets(LEDGERS_AND_ACCOUNTS);
/// Its prohibitions also apply to a balance series.
pub const GET_ACCOUNT_BALANCE: Action =
    Action::new(Permission::ReadBooks, "getAccountBalance").with_targets(ACCOUNTS);
/// An import must be able to read the schedule, as well as the history.
pub const SCHEDULED_TRANSFERS: Action =
    Action::new(Permission::ReadBooks, "scheduledTransfers").with_targets(ACCOUNTS_AND_TRANSFERS);
pub const CLOSE_PERIOD: Action = Action::new(Permission::CloseBooks, "closePeriod");
/// Also decides who may reject another user's proposal.
pub const APPROVE_PROPOSAL: Action = Action::new(Permission::Approve, "approveProposal");
/// Also decides who sees the proposals of other users.
pub const GET_APPROVAL_RULES: Action = Action::new(Permission::Review, "getApprovalRules");
/// Its prohibitions also apply to [`LIST_EVENTS`].
pub const FEED: Action = Action::new(Permission::ReadBooks, "feed").with_targets(ALL_TARGETS);
/// Also decides what a webhook receives.
pub const LIST_EVENTS: Action = Action::new(Permission::ReadBooks, "listEvents")
    .with_targets(TRANSFERS)
    .equivalent_to(&FEED);
