//! The types of a row of the operation table, and the builders that the table uses.

use gateway::action::{Action, Permission, SpecialCredential, Target};

/// Which kind of node can serve an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredNode {
    /// Any node serves the request locally.
    AnyNode,
    /// A node whose ledger state and history are as fresh as the request requires.
    Reader,
    Writer,
}

/// Which shard's nodes can serve an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredShard {
    /// Shard 0, which holds the users, the controls and the documents.
    First,
    /// The shard that the request names, or else the one that receives it.
    Any,
    /// The shard that the request names, or else shard 0. Each shard gives a different answer.
    Named,
    /// The shard that owns the id in the path `/v1/transfers/{id}/…`.
    OwnerOfTransfer,
}

/// The REST binding of an operation.
#[derive(Clone)]
pub struct RestBinding {
    /// `GET`, `POST` or `PUT`.
    pub method: &'static str,
    /// The path template, as used by the router and the OpenAPI specification.
    pub path: &'static str,

    /// The maximum body size. Only `read_large_file` lets it exceed the node's general limit.
    pub body_bytes_max: Option<usize>,

    /// Parameter names in the OpenAPI specification.
    pub parameters: &'static [&'static str],
    /// Success statuses in addition to 200, each with its meaning.
    pub success_statuses: &'static [(u16, &'static str)],
    /// Error statuses in addition to those that all operations share.
    pub error_statuses: &'static [u16],
    /// Whether the file in the response can be `text/plain`.
    pub returns_plain_text: bool,
}

/// One row of the operation table.
#[derive(Clone)]
pub struct Operation {
    /// The operation's name, which generated clients use, and its authorization properties.
    pub action: Action,
    pub summary: &'static str,
    pub required_node: RequiredNode,
    pub required_shard: RequiredShard,
    /// Whether the operation can change the ledger, its users or the cluster.
    pub changes_state: bool,
    /// Whether the response depends on who the caller is.
    pub identifies_caller: bool,
    /// Whether the operation takes time in proportion to a file. Its default timeout is the maximum one.
    pub is_long_running: bool,
    /// Whether the request's body is a file.
    pub takes_file: bool,
    pub rest: Option<RestBinding>,
    /// The method name in `shanraq.v1.Ledger`.
    pub grpc_method: Option<&'static str>,
    /// The position in the table.
    pub(crate) index: usize,
}

impl Operation {
    pub const fn new(
        required_node: RequiredNode,
        permission: Permission,
        name: &'static str,
        summary: &'static str,
    ) -> Self {
        Self::from_action(required_node, Action::new(permission, name), summary)
    }

    pub const fn from_action(required_node: RequiredNode, action: Action, summary: &'static str) -> Self {
        Self {
            action,
            summary,
            required_node,
            required_shard: RequiredShard::First,
            changes_state: false,
            is_long_running: false,
            takes_file: false,
            identifies_caller: !matches!(action.permission, Permission::Nothing),
            rest: None,
            grpc_method: None,
            index: 0,
        }
    }

    /// Whether one call carries any number of requests.
    pub(crate) fn is_stream(&self) -> bool {
        !self.action.stream_actions.is_empty()
    }

    /// Whether every call gets an audit record. Otherwise only refusals do.
    pub fn is_audited(&self) -> bool {
        let is_routine = matches!(self.action.permission, Permission::Nothing | Permission::Watch);
        self.changes_state || !is_routine
    }

    /// Whether the operation reads or writes accounts, transfers or ledgers.
    pub fn is_ledger_operation(&self) -> bool {
        !self.action.targets.is_empty()
    }

    /// Whether the operation books or cancels transfers.
    pub(crate) fn books(&self) -> bool {
        self.changes_state && self.action.permission == Permission::Post
    }

    pub const fn with_targets(self, targets: &'static [Target]) -> Self {
        Self {
            action: self.action.with_targets(targets),
            ..self
        }
    }

    pub const fn open_to(self, credential: SpecialCredential) -> Self {
        Self {
            action: self.action.open_to(credential),
            ..self
        }
    }

    pub const fn equivalent_to(self, other: &'static Action) -> Self {
        Self {
            action: self.action.equivalent_to(other),
            ..self
        }
    }

    pub const fn on_shard(self, required_shard: RequiredShard) -> Self {
        Self {
            required_shard,
            ..self
        }
    }

    pub const fn changes_state(self) -> Self {
        Self {
            changes_state: true,
            ..self
        }
    }

    pub const fn identifies_caller(self) -> Self {
        Self {
            identifies_caller: true,
            ..self
        }
    }

    pub const fn long_running(self) -> Self {
        Self {
            is_long_running: true,
            ..self
        }
    }

    pub const fn rest(self, rest: RestBinding) -> Self {
        Self {
            rest: Some(rest),
            ..self
        }
    }

    pub const fn grpc(self, method: &'static str) -> Self {
        Self {
            grpc_method: Some(method),
            ..self
        }
    }
}

impl RestBinding {
    pub const fn new(method: &'static str, path: &'static str) -> Self {
        Self {
            method,
            path,

            body_bytes_max: None,
            parameters: &[],
            success_statuses: &[],
            error_statuses: &[],
            returns_plain_text: false,
        }
    }

    pub const fn max_body_bytes(self, bytes: usize) -> Self {
        Self {
            body_bytes_max: Some(bytes),
            ..self
        }
    }

    pub const fn returns_plain_text(self) -> Self {
        Self {
            returns_plain_text: true,
            ..self
        }
    }

    pub const fn parameters(self, parameters: &'static [&'static str]) -> Self {
        Self { parameters, ..self }
    }

    /// For an operation that books one transfer or transaction, and reports the outcome in its status.
    pub const fn books(self, success_statuses: &'static [(u16, &'static str)]) -> Self {
        Self {
            success_statuses,
            error_statuses: &[404, 409, 422],
            ..self
        }
    }

    pub const fn error_statuses(self, error_statuses: &'static [u16]) -> Self {
        Self {
            error_statuses,
            ..self
        }
    }
}
