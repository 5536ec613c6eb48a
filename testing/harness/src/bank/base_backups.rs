//! The step that rebuilds the bank from its base backups.

use super::model::Bank;
use crate::environment::Environment;
use std::fs;

const FREQUENT_SNAPSHOTS: &str = "[node]\nsnapshot_rows = 1\nindex_flush_rows = 1\n";

/// Whether shard 0 got a base backup.
fn back_up(environment: &Environment) -> bool {
    let archive = environment.path("archive");
    let line = format!(
        "backup create --json --dir data --to file://{}",
        archive.display()
    );
    environment.run_offline(&line).json()[0]["point"].is_string()
}

impl Bank {
    /// Stores a base backup, lets a drill compare it with the journal, and loses all derived files.
    pub fn start_from_base_backup(&mut self) {
        let file = self.environment.path("node.toml");
        let config = fs::read_to_string(&file).unwrap();
        fs::write(&file, format!("{config}{FREQUENT_SNAPSHOTS}")).unwrap();
        let mut rounds = 0;
        while !self.environment.while_stopped(back_up) {
            rounds += 1;
            assert!(rounds < 20, "the node takes no snapshot");
            (0..8).for_each(|_| self.mark());
        }
        fs::write(&file, config).unwrap();
        self.mark();
        self.environment.while_stopped(|environment| {
            let drill = environment.run_offline("node drill run --config node.toml --dir data");
            assert_eq!(drill.code, 0, "{drill:#?}");
            for shard in ["data", "data/shards/1"] {
                for folder in ["history", "snapshots", "transparency-log"] {
                    let _ = fs::remove_dir_all(environment.path(shard).join(folder));
                }
            }
        });
        self.check_payments();
        self.check_freezes();
    }
}
