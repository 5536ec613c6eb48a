//! Books the demo bank, apart from its payment files. Every step can be repeated after an interruption.

mod accounting;
mod waiting_work;

use crate::admin_client::AdminClient;
use crate::books::{BooksClient, Refund};
use crate::grpc::parse_address;
use anyhow::{Result, anyhow, ensure};
use api_types::payment_files::{PaymentMapping, SetPaymentMapping};
use connect::Tls;
use ledger::CreateTransferResult;
use payments::demo::{self, Activity, Backdating};
use payments::{LedgerPort, Mapping, NewTransfer, OpeningReport, import_opening_balances};
use std::net::SocketAddr;

/// A demo bank that has its accounts and its history, and is ready for the payment files.
pub struct DemoBank {
    /// The outcome of each opening balance.
    pub openings: Vec<OpeningReport>,
    activity: Activity,
    books: BooksClient,
}

impl DemoBank {
    /// Opens the accounts a month before `now` and books their history. The ledger must hold nothing newer.
    pub fn open(
        address: SocketAddr,
        mapping: &Mapping,
        ledger: &mut dyn LedgerPort,
        now: jiff::Timestamp,
    ) -> Result<Self> {
        let activity = Activity::new(mapping, now);
        let mut past = Backdating::new(ledger, activity.opened_at);
        let openings = import_opening_balances(
            demo::OPENING_CSV,
            mapping,
            &mut past,
            &mut |_| (),
            &mut Vec::new(),
        )?;
        ensure!(
            openings.iter().all(|report| report.outcome.is_settled()),
            "an opening balance of the bundled file was refused"
        );
        book(ledger, &activity.history)?;
        let client = AdminClient::for_address(parse_address(&address.to_string())?, Tls::Off);
        Ok(Self {
            openings,
            activity,
            books: BooksClient { client },
        })
    }

    /// Adds the holds, the scheduled transfer, the refund and the account names, stores the mapping, and closes last month.
    pub fn finish(&self, mapping: &Mapping, ledger: &mut dyn LedgerPort) -> Result<()> {
        book(ledger, &self.activity.outstanding)?;
        let [id, purchase] = self.activity.refund;
        let metadata = r#"{"remittance":"Returned purchase"}"#;
        let refund = self.books.refund(
            id.0,
            Refund::Transfer(purchase.0),
            false,
            Default::default(),
            Some(metadata),
        )?;
        refund.map_err(|problem| anyhow!("the demo's refund was refused: {:?}", problem.detail))?;
        self.books
            .set_initial_labels(&demo::labels(mapping, &self.openings))?;
        let body = SetPaymentMapping {
            mapping: demo::MAPPING_TOML.to_owned(),
        };
        self.books
            .client
            .put_as::<PaymentMapping>("/v1/payment-mapping", &body)?;
        accounting::book(&self.books.client, mapping, self.activity.opened_at)
    }

    /// Adds a payment file's receipt, monitoring cases and a reconciliation. Call it after [`Self::finish`].
    pub fn add_waiting_work(&self, mapping: &Mapping) -> Result<()> {
        waiting_work::upload_suspicious_file(&self.books.client)?;
        waiting_work::reconcile(&self.books.client, mapping, &self.activity)
    }
}

fn book(ledger: &mut dyn LedgerPort, transfers: &[NewTransfer]) -> Result<()> {
    use CreateTransferResult as R;
    for reply in ledger.create_transfers(transfers)? {
        // A repeated run computes a later due time.
        let is_booked = matches!(
            reply.result,
            R::Created | R::Exists | R::ExistsWithDifferentNotBefore
        );
        ensure!(is_booked, "a transfer of the demo was refused: {}", reply.result);
    }
    Ok(())
}
