//! A program written against the releases, with the crate names of 3974bf1. It must keep compiling without changes.

mod shapes;

use client::{Client, Options};
use connect::{Address, Secret};
use ledger::TransferId;

/// Connects with an API key.
pub async fn connect(address: &Address, key: Secret) -> Option<Client> {
    let options = Options {
        key: Some(key),
        ..Options::default()
    };
    Client::connect_with(&address.to_string(), options).await.ok()
}

/// The id of a transaction's second leg.
pub fn second_leg(transaction: TransferId) -> TransferId {
    TransferId(wire::derive_leg_id(transaction.0, 1))
}

/// Items that have since been renamed.
pub mod renamed {
    use connect::http::HttpError;
    use connect::tls::{Credentials, Listener, TlsTable};

    pub use connect::http::{Answer, Question, ask, ask_through};
    pub use connect::postgres::Wanted;
    pub use connect::tls::Visitors;
    pub use ledger::Sealed;
    pub use wire::ANSWER_BYTES_MAX;

    pub fn methods(
        error: &HttpError,
        tls: &connect::Tls,
        table: &mut TlsTable,
        own: &Credentials,
    ) -> Option<bool> {
        table.stand_in("node.toml".as_ref());
        let listener = Listener::new(own, Visitors::Anybody)?.beside(own);
        Some(error.is_silence() || error.is_unheard() || tls.takes_clear() || listener.takes_clear())
    }
}
