//! The steps that kill and restore the bank.

use super::model::{Bank, send};
use crate::binary::CommandOutput;
use rand::RngExt;
use serde_json::{Value, json};

impl Bank {
    /// Kills the node during a payment, which its sender then repeats.
    pub fn kill(&mut self) {
        let acknowledged = self.pay_before_kill();
        let payment = self.any_payment();
        let client = self.teller.client.clone();
        let attempt = std::thread::spawn(move || {
            client.send(
                "POST",
                "/v1/transfers",
                "",
                &json!({ "transfers": [payment.json()] }).to_string(),
            )
        });
        self.environment.kill_and_restart();
        attempt.join().unwrap();
        let result = send(&self.teller.client, &payment.json());
        self.record(
            payment,
            result["result"] == "created" || result["result"] == "exists",
            &result,
        );
        self.check_audit_records(&acknowledged);
        self.check_reconciliations();
    }

    pub fn list_path(&self) -> std::path::PathBuf {
        self.environment
            .path(&format!("lost-{}.jsonl", self.model.restores))
    }

    /// Restores the bank to one of its marks, and writes a replay list.
    #[track_caller]
    pub fn restore(&mut self, mark: usize, options: &str) -> CommandOutput {
        self.model.restores += 1;
        let target = self.model.marks[mark].transfer;
        let output = self
            .environment
            .restore(&format!("--after-transfer {target} {options}"));
        self.write_replay_list(&output);
        let model = &mut self.model;
        model.frozen.extend(&model.marks[mark].frozen);
        for (account, limit) in &mut model.overdrafts {
            *limit = (*limit).min(model.marks[mark].overdrafts.get(account).copied().unwrap_or(0));
        }
        // The later marks come back during the replay, when all restrictions are in force.
        for later in &mut model.marks[mark + 1..] {
            later.frozen.clone_from(&model.frozen);
            later.overdrafts.clone_from(&model.overdrafts);
        }
        output
    }

    /// Runs the command that a restore prints for this purpose.
    #[track_caller]
    fn write_replay_list(&self, restore: &CommandOutput) {
        let mut quoted = restore.stderr.split('`');
        let Some(command) =
            quoted.find_map(|it| it.strip_prefix("shanraq ")?.strip_suffix("KEYS --discarded FILE"))
        else {
            panic!("the restore does not say how to get its list: {restore:#?}")
        };
        let line = format!("{command}data/keys --discarded {}", self.list_path().display());
        let output = self.environment.run_offline(&line);
        assert_eq!(output.code, 0, "{line}: {output:#?}");
    }

    pub fn replay_command(&self) -> String {
        format!("transfer replay {} --json", self.list_path().display())
    }

    #[track_caller]
    pub fn replay(&self) -> CommandOutput {
        self.get_approval_for(&self.replay_command());
        self.admin.run(&self.replay_command())
    }

    /// Rewrites each line of the list, as an operator's script would.
    pub fn edit_list(&self, edit: impl Fn(&mut Value)) {
        let mut edited = String::new();
        for line in std::fs::read_to_string(self.list_path()).unwrap().lines() {
            let mut line = serde_json::from_str(line).unwrap();
            edit(&mut line);
            edited += &format!("{line}\n");
        }
        std::fs::write(self.list_path(), edited).unwrap();
    }

    pub fn drop_from_list(&self, id: u128) {
        let id = json!(id.to_string());
        self.edit_list(|line| {
            if let Some(Value::Array(transfers)) = line.get_mut("transfers") {
                transfers.retain(|it| it["id"] != id);
            }
        });
    }

    pub fn restore_and_replay(&mut self) {
        let mark = self.random.random_range(0..self.model.marks.len());
        self.mark();
        self.restore(mark, "");
        self.check_list_has_no_erased_text();
        self.check_revocations();
        self.check_lists();
        self.get_approval_for(&self.replay_command());
        if self.random.random_ratio(1, 4) {
            self.environment.kill_and_restart();
        }
        self.admin.run_ok(&self.replay_command());
        assert_eq!(self.get("/v1/recovery")["waiting"], "0");
        // A teller who was added after the mark is gone.
        if self
            .teller
            .client
            .request_when_available("GET", "/v1/accounts/1", &Value::Null)
            .0
            == 401
        {
            self.hire_teller();
        }
        self.check_payments();
        self.check_freezes();
    }
}
