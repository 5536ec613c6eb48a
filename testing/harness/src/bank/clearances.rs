//! A revoked clearance stays revoked, whichever point the ledger is restored to.

use super::model::{Bank, Payment, items, send, text};
use crate::wait::eventually;
use serde_json::json;

impl Bank {
    pub fn clear_and_revoke(&mut self) {
        let credit = self.id_beside(1);
        self.create_account(credit, &[]);
        let payment = Payment {
            credit,
            ..self.own_payment(1)
        };
        let transfer = payment.with("metadata", json!({ "payee": self.model.listed_names[0] }));
        assert_eq!(send(&self.admin, &transfer)["refused_by"], "compliance");
        let find_case = || {
            let list = self.get("/v1/compliance/cases?open=true");
            let party = format!("to account {credit},");
            items(&list["cases"])
                .iter()
                .find(|it| text(&it["detail"]).contains(&party))
                .map(|it| text(&it["id"]).to_owned())
        };
        eventually(|| find_case().is_some());
        let case = find_case().unwrap();
        self.change(
            "POST",
            &format!("/v1/compliance/cases/{case}/steps"),
            &json!({ "step": "clear", "note": "a namesake" }),
        );
        self.mark();
        self.post(
            &format!("/v1/compliance/clearances/{case}/revocation"),
            &json!({ "reason": "new facts" }),
        );
    }

    pub fn check_clearances(&self) {
        let list = self.get("/v1/compliance/clearances");
        assert!(
            items(&list["clearances"])
                .iter()
                .all(|it| it["revoked"].is_string()
                    || self.model.releasing_cases.iter().any(|case| it["id"] == *case)),
            "a revoked clearance is back: {list}"
        );
    }
}
