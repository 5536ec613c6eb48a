//! A request on its way through the edge. Owns: what goes with it everywhere: what is asked, by whom, until when, and by which name
//! it is found in the logs of all nodes that it comes to.

use crate::error::ApiError;
use crate::operation::Operation;
use crate::trace::{AnsweredRequest, TraceId};
use auth::Caller;
use std::sync::Arc;
use std::time::Instant;

/// What the listener knows of a request, put into it before anything else.
#[derive(Clone)]
pub(crate) struct Asked {
    /// None where there is no such operation, or the service is not for clients.
    pub operation: Option<&'static Operation>,
    pub caller: Arc<Caller>,
    pub trace: TraceId,
}

impl Asked {
    pub(crate) fn new(operation: Option<&'static Operation>, caller: Caller, trace: TraceId) -> Self {
        Self {
            operation,
            caller: Arc::new(caller),
            trace,
        }
    }

    pub(crate) fn for_log(&self) -> AnsweredRequest {
        AnsweredRequest {
            operation: self.operation.map_or("none", |operation| operation.action.name),
            trace: self.trace,
        }
    }

    /// The call, to be answered by then.
    pub(crate) fn until(self, deadline: Instant) -> Result<Call, ApiError> {
        Ok(Call {
            operation: self.operation.ok_or(ApiError::Fault)?,
            caller: self.caller,
            trace: self.trace,
            deadline,
        })
    }
}

/// A request as handlers, the ledger and reads get it.
#[derive(Clone)]
pub(crate) struct Call {
    pub operation: &'static Operation,
    pub caller: Arc<Caller>,
    pub trace: TraceId,
    pub deadline: Instant,
}

impl Call {
    /// The call as the gateway takes it.
    pub(crate) fn request(&self) -> auth::Request<'_> {
        auth::Request {
            action: &self.operation.action,
            caller: &self.caller,
            deadline: self.deadline,
        }
    }

    pub(crate) fn for_log(&self) -> AnsweredRequest {
        AnsweredRequest {
            operation: self.operation.action.name,
            trace: self.trace,
        }
    }
}
