//! Tracks the request that the current thread is working on, so that log lines can name it.
//!
//! A `tracing` span is not used: a span that is enabled at every level costs an allocation per request, and
//! almost no request logs anything.

use std::cell::Cell;
use std::fmt;
use std::pin::pin;

thread_local! {
    static CURRENT_REQUEST: Cell<Option<RequestLogContext>> = const { Cell::new(None) };
}

/// Identifies a request. It is never 0, and is displayed as 32 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceId(pub u128);

impl fmt::Display for TraceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:032x}", self.0)
    }
}

/// The request details that are added to log lines written while the request is being handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLogContext {
    /// The operation id from `/openapi.json`, or `none` for unknown and internal operations.
    pub operation: &'static str,
    pub trace: TraceId,
}

impl RequestLogContext {
    /// The request that this thread is currently working on.
    #[must_use]
    #[inline]
    pub fn current() -> Option<Self> {
        CURRENT_REQUEST.get()
    }

    /// Runs synchronous work with this request as the current one.
    pub fn in_scope<T>(self, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT_REQUEST.replace(Some(self));
        let output = work();
        CURRENT_REQUEST.set(outer);
        output
    }

    /// Runs a future with this request as the current one, on whichever thread polls it.
    pub async fn scope<F: Future>(self, work: F) -> F::Output {
        let mut work = pin!(work);
        std::future::poll_fn(|context| {
            let outer = CURRENT_REQUEST.replace(Some(self));
            let polled = work.as_mut().poll(context);
            CURRENT_REQUEST.set(outer);
            polled
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_current_request_is_set_only_while_it_is_polled() {
        let request = |operation| RequestLogContext {
            operation,
            trace: TraceId(1),
        };
        let (one, other) = (request("one"), request("other"));
        let check = |request: RequestLogContext| {
            request.scope(async move {
                for _ in 0..3 {
                    assert_eq!(RequestLogContext::current(), Some(request));
                    tokio::task::yield_now().await;
                }
            })
        };
        tokio::join!(check(one), check(other));
        assert_eq!(RequestLogContext::current(), None);
    }
}
