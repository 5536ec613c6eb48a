//! The crash test: repeatedly kills a real node under load, then checks its ledger against the responses that
//! its clients received.

mod run;
mod verify;

pub use run::{Options, Report, run};
pub(crate) use verify::{check_whole_ledger, look_up_acknowledged};
