//! The context that accompanies a request through the API: its operation, caller, deadline, and the trace id
//! that identifies it in the logs of every node.

use crate::error::ApiError;
use crate::operations::Operation;
use crate::service::trace::{RequestLogContext, TraceId};
use gateway::Caller;
use std::sync::Arc;
use std::time::Instant;

/// What the listener knows about a request. It is attached before any other processing.
#[derive(Clone)]
pub struct RequestContext {
    /// `None` if the operation is unknown, or the service is not for clients.
    pub operation: Option<&'static Operation>,
    pub caller: Arc<Caller>,
    pub trace: TraceId,
}

impl RequestContext {
    pub(crate) fn log_context(&self) -> RequestLogContext {
        RequestLogContext {
            operation: self.operation.map_or("none", |operation| operation.action.name),
            trace: self.trace,
        }
    }

    /// Converts the context to a call with this deadline.
    pub(crate) fn into_call(self, deadline: Instant) -> Result<Call, ApiError> {
        if let Some(allowance) = budget::Allowance::current() {
            allowance.set_deadline(deadline);
        }
        Ok(Call {
            operation: self.operation.ok_or(ApiError::Internal)?,
            caller: self.caller,
            trace: self.trace,
            deadline,
        })
    }
}

/// A request as handlers, writes and reads receive it.
#[derive(Clone)]
pub struct Call {
    pub operation: &'static Operation,
    pub caller: Arc<Caller>,
    pub trace: TraceId,
    pub deadline: Instant,
}

impl Call {
    /// Converts the call to a gateway request.
    pub fn auth_request(&self) -> gateway::Request<'_> {
        gateway::Request {
            action: &self.operation.action,
            caller: &self.caller,
            deadline: self.deadline,
        }
    }

    pub(crate) fn log_context(&self) -> RequestLogContext {
        RequestLogContext {
            operation: self.operation.action.name,
            trace: self.trace,
        }
    }
}
