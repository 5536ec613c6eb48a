//! A statement counts exactly once, whether a restart keeps its import or a restore undoes it.

use super::model::{Bank, Payment, send};
use serde_json::json;

/// A statement with one entry that the ledger has, and a fee that it lacks.
pub struct ImportedStatement {
    account: u128,
    path: String,
    /// The number of restores before the import.
    restores: usize,
}

impl Bank {
    pub fn reconcile(&mut self) {
        let account = self.new_id();
        self.create_account(account, &[]);
        let payment = Payment {
            credit: account,
            ..self.own_payment(1)
        };
        let transfer = payment.with("metadata", json!({ "end_to_end_id": "E2E-1" }));
        assert_eq!(send(&self.admin, &transfer)["result"], "created");
        self.model.posted.insert(payment.id, payment);
        self.mark();
        let day = jiff::Timestamp::now().strftime("%y%m%d").to_string();
        let text = format!(
            ":20:D\n:25:KZ989980000000009000\n:28C:1/1\n:60F:C{day}KZT0,00\n:61:{day}D0,01NTRFNONREF\n:86:/EREF/E2E-1/\n\
             :61:{day}D0,05NCHGNONREF\n:62F:D{day}KZT0,06\n-\n"
        );
        let statement = ImportedStatement {
            account,
            path: self.write(&format!("{account}.sta"), &text),
            restores: self.model.restores,
        };
        self.import_statement(&statement);
        self.model.statements.push(statement);
        self.check_reconciliations();
    }

    fn import_statement(&self, ImportedStatement { account, path, .. }: &ImportedStatement) {
        let output = self
            .admin
            .run(&format!("ledger reconcile import --account {account} {path}"));
        assert_eq!(output.code, 2, "the fee is a break: {output:?}");
    }

    pub fn check_reconciliations(&self) {
        for statement in &self.model.statements {
            if statement.restores < self.model.restores {
                self.import_statement(statement);
            }
            let book = self.get(&format!("/v1/reconciliations/{}", statement.account));
            for count in ["statements", "automatic_matches", "open_breaks"] {
                assert_eq!(book["summary"][count], 1, "{count}: {book}");
            }
            assert_eq!(book["balance"]["open_items"], "5", "{book}");
            assert_eq!(book["balance"]["unexplained_difference"], "0", "{book}");
        }
    }
}
