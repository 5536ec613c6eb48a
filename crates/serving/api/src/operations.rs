//! What the server knows about each operation: its name, paths, permission and required node.
//!
//! The choice of the serving node, authorization, auditing and metric labels all derive from the table, so an operation
//! without a row does not exist. Each area declares its rows beside its handlers.

mod row;

pub use row::{Operation, RequiredNode, RequiredShard, RestBinding};

use axum::http::Method;
use gateway::action::Action;

/// Far more than a query filter or a ledger description needs.
pub const SMALL_BODY_BYTES_MAX: usize = 64 << 10;

pub const LEDGER_SERVICE_PREFIX: &str = "/shanraq.v1.Ledger/";

/// All operations of a server.
pub struct OperationTable(Vec<Operation>);

impl OperationTable {
    /// Lookups are linear, so the most frequent operations belong first.
    pub fn new(rows: impl IntoIterator<Item = Operation>) -> Self {
        Self(
            rows.into_iter()
                .enumerate()
                .map(|(index, row)| Operation { index, ..row })
                .collect(),
        )
    }

    pub fn iter(&self) -> std::slice::Iter<'_, Operation> {
        self.0.iter()
    }

    /// Every operation, as authorization sees it.
    #[must_use]
    pub fn actions(&'static self) -> Vec<&'static Action> {
        self.iter().map(|row| &row.action).collect()
    }

    /// The operation with this id, for a handler that acts through other operations.
    pub fn action_named(&'static self, name: &str) -> &'static Action {
        let row = self.iter().find(|row| row.action.name == name);
        &row.expect("handlers name only operations of the table").action
    }

    /// Finds the operation of a request; `path_template` is the router's path template. Returns `None` for unknown
    /// operations and for internal services.
    pub fn find(
        &'static self,
        method: &Method,
        path_template: &str,
        path: &str,
    ) -> Option<&'static Operation> {
        if let Some(grpc_method) = path.strip_prefix(LEDGER_SERVICE_PREFIX) {
            return self.iter().find(|row| row.grpc_method == Some(grpc_method));
        }
        let method = match *method {
            Method::HEAD => "GET",
            _ => method.as_str(),
        };
        let is_match = |rest: &RestBinding| rest.method == method && rest.path == path_template;
        self.iter().find(|row| row.rest.as_ref().is_some_and(is_match))
    }
}

/// The node that a request needs. Unknown operations go to the writer, which may run a newer version.
pub fn required_node(operation: Option<&Operation>, path: &str) -> RequiredNode {
    match operation {
        Some(operation) => operation.required_node,
        None if path.starts_with("/v1/") || path.starts_with(LEDGER_SERVICE_PREFIX) => RequiredNode::Writer,
        None => RequiredNode::AnyNode,
    }
}
