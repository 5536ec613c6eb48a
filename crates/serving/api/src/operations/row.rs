//! The types of a row of the operation table, and the builders that the table uses.

use super::OPERATIONS;
use auth::action::{Action, Permission, SpecialCredential, Target};

/// Which kind of node can serve an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequiredNode {
    /// Any node serves the request locally.
    AnyNode,
    /// A node whose ledger state and history are as fresh as the request requires.
    Reader,
    Writer,
}

/// Which shard's nodes can serve an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequiredShard {
    /// Shard 0, which holds the users, the controls and the documents.
    First,
    /// The shard that the request names, or else the one that receives it.
    Any,
    /// The shard that the request names, or else shard 0. Each shard gives a different answer.
    Named,
    /// The shard that owns the id in the path `/v1/transfers/{id}/…`.
    OwnerOfTransfer,
}

/// The kind of response that an operation returns over REST.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseKind {
    /// JSON that follows the named schema.
    Schema(&'static str),
    /// Arbitrary JSON, with a description.
    AnyObject(&'static str),
    /// The Prometheus text format.
    Metrics,
    /// A browser redirect.
    Redirect,
    /// HTML.
    Page,
    /// A file to download, whose type depends on the parameters.
    File,
}

/// The REST binding of an operation.
pub(crate) struct RestBinding {
    /// `GET`, `POST` or `PUT`.
    pub method: &'static str,
    /// The path template, as used by the router and the OpenAPI specification.
    pub path: &'static str,
    /// The schema name of the request body, if there is one.
    pub body_schema: Option<&'static str>,
    /// Whether the request body is a file instead of JSON.
    pub takes_file: bool,
    /// The maximum body size, if it is lower than the node's general limit.
    pub body_bytes_max: Option<usize>,
    pub response: ResponseKind,
    /// Parameter names in the OpenAPI specification.
    pub parameters: &'static [&'static str],
    /// Success statuses in addition to 200, each with its meaning.
    pub success_statuses: &'static [(u16, &'static str)],
    /// Error statuses in addition to those that all operations share.
    pub error_statuses: &'static [u16],
}

/// One row of the operation table.
pub(crate) struct Operation {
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
    pub rest: Option<RestBinding>,
    /// The method name in `shanraq.v1.Ledger`.
    pub grpc_method: Option<&'static str>,
}

impl Operation {
    pub(super) const fn new(
        required_node: RequiredNode,
        permission: Permission,
        name: &'static str,
        summary: &'static str,
    ) -> Self {
        Self::from_action(required_node, Action::new(permission, name), summary)
    }

    pub(super) const fn from_action(
        required_node: RequiredNode,
        action: Action,
        summary: &'static str,
    ) -> Self {
        Self {
            action,
            summary,
            required_node,
            required_shard: RequiredShard::First,
            changes_state: false,
            is_long_running: false,
            identifies_caller: !matches!(action.permission, Permission::Nothing),
            rest: None,
            grpc_method: None,
        }
    }

    /// Whether one call carries any number of requests.
    pub(crate) fn is_stream(&self) -> bool {
        !self.action.stream_actions.is_empty()
    }

    /// Whether every call gets an audit record. Otherwise only refusals do.
    pub(crate) fn is_audited(&self) -> bool {
        let is_routine = matches!(self.action.permission, Permission::Nothing | Permission::Watch);
        self.changes_state || !is_routine
    }

    /// Whether the operation reads or writes accounts, transfers or ledgers.
    pub(crate) fn is_ledger_operation(&self) -> bool {
        !self.action.targets.is_empty()
    }

    pub(super) const fn with_targets(self, targets: &'static [Target]) -> Self {
        Self {
            action: self.action.with_targets(targets),
            ..self
        }
    }

    pub(super) const fn open_to(self, credential: SpecialCredential) -> Self {
        Self {
            action: self.action.open_to(credential),
            ..self
        }
    }

    pub(super) const fn equivalent_to(self, other: &'static Action) -> Self {
        Self {
            action: self.action.equivalent_to(other),
            ..self
        }
    }

    pub(super) const fn on_shard(self, required_shard: RequiredShard) -> Self {
        Self {
            required_shard,
            ..self
        }
    }

    pub(super) const fn changes_state(self) -> Self {
        Self {
            changes_state: true,
            ..self
        }
    }

    pub(super) const fn identifies_caller(self) -> Self {
        Self {
            identifies_caller: true,
            ..self
        }
    }

    pub(super) const fn long_running(self) -> Self {
        Self {
            is_long_running: true,
            ..self
        }
    }

    pub(super) const fn rest(self, rest: RestBinding) -> Self {
        Self {
            rest: Some(rest),
            ..self
        }
    }

    pub(super) const fn grpc(self, method: &'static str) -> Self {
        Self {
            grpc_method: Some(method),
            ..self
        }
    }

    /// The operation's index in [`OPERATIONS`].
    pub(crate) fn index(&self) -> usize {
        let row = OPERATIONS.iter().position(|row| std::ptr::eq(row, self));
        row.expect("every operation is a row of the table")
    }
}

impl RestBinding {
    pub(super) const fn new(method: &'static str, path: &'static str, response: ResponseKind) -> Self {
        Self {
            method,
            path,
            response,
            body_schema: None,
            takes_file: false,
            body_bytes_max: None,
            parameters: &[],
            success_statuses: &[],
            error_statuses: &[],
        }
    }

    pub(super) const fn request_body(self, body_schema: &'static str) -> Self {
        Self {
            body_schema: Some(body_schema),
            ..self
        }
    }

    pub(super) const fn file_body(self) -> Self {
        Self {
            takes_file: true,
            ..self.max_body_bytes(payments::UPLOAD_BYTES_MAX)
        }
    }

    pub(super) const fn max_body_bytes(self, bytes: usize) -> Self {
        Self {
            body_bytes_max: Some(bytes),
            ..self
        }
    }

    pub(super) const fn parameters(self, parameters: &'static [&'static str]) -> Self {
        Self { parameters, ..self }
    }

    /// For an operation that books one transfer or transaction, and reports the outcome in its status.
    pub(super) const fn books(self, success_statuses: &'static [(u16, &'static str)]) -> Self {
        Self {
            success_statuses,
            error_statuses: &[404, 409, 422],
            ..self
        }
    }

    pub(super) const fn error_statuses(self, error_statuses: &'static [u16]) -> Self {
        Self {
            error_statuses,
            ..self
        }
    }
}
