//! Load generation: the requests, the clients that send them, and the recorded history.

mod clients;
mod record;
mod requests;
mod rest;

pub use clients::{Clients, THINK_TIME, resolve_unknown};
pub(crate) use clients::{submit, write_without_pause};
pub use record::{Attempt, History, Recorder, write_history};
pub use requests::{IdSpace, Request, RequestGenerator, TIMEOUT_S_MAX};
pub use rest::RestClient;
pub(crate) use rest::{RequestFailure, RestResponse, transfer_json};
