//! Tests that a node knows when it must not write, and says what is wrong.

mod clocks;
mod disks;
mod rescue;
mod succession;
mod views;

use crate::command_line::backups::ArchiveFixture;
use crate::on_postgres::support::Payments as _;
use harness::node::{Node, serve_command};
use std::fs;

const SMALL_SEGMENTS: &str = "[node]\nsegment_bytes = 8192\n";

/// A node that has archived four transfers of 5, each in a block of its own.
struct Scene {
    node: Node,
    files: ArchiveFixture,
}

fn serve(files: &ArchiveFixture, directory: &str, config: &str) -> Node {
    let file = files.path("node.toml");
    fs::write(&file, format!("[archive]\nurl = {:?}\n{config}", files.url())).unwrap();
    let mut serve = serve_command(&files.path(directory));
    Node::start(
        harness::clock::follow(&mut serve, &files.path("clock"))
            .arg("--config")
            .arg(file)
            .current_dir(files.path("")),
    )
}

impl Scene {
    fn start(config: &str) -> Self {
        let files = ArchiveFixture::new();
        let node = serve(&files, "data", config);
        node.open_accounts();
        for id in 1..=4 {
            assert_eq!(node.pay(id..id + 1), ["created"]);
        }
        files.wait_for_archive(&node);
        files.keep_keys();
        Self { node, files }
    }

    fn restart(&mut self, config: &str) {
        self.node.kill();
        self.node = serve(&self.files, "data", config);
    }

    /// The first call needs a restart to take effect.
    fn set_clock(&self, offset: &str) {
        harness::clock::set_offset(&self.files.path("clock"), offset);
    }

    /// Leaves a file that is in the way of whatever would create the path again.
    fn take_away(&self, name: &str) {
        fs::rename(self.files.path(name), self.files.path("elsewhere")).unwrap();
        fs::write(self.files.path(name), "").unwrap();
    }

    fn put_back(&self, name: &str) {
        fs::remove_file(self.files.path(name)).unwrap();
        fs::rename(self.files.path("elsewhere"), self.files.path(name)).unwrap();
    }

    fn segments(&self) -> Vec<std::path::PathBuf> {
        let mut files = crate::command_line::damage::list_files(&self.files.path("data/journal"));
        files.retain(|it| it.extension().is_some_and(|it| it == "segment"));
        files.sort();
        files
    }

    fn serve_restored(&self, options: &[&str]) -> Node {
        self.files.restore("restored", options).json();
        serve(&self.files, "restored", "")
    }

    fn reclaim(&self) {
        let directory = self.files.path("data");
        self.files
            .run_backup(&[
                "reclaim",
                "--json",
                "--dir",
                directory.to_str().unwrap(),
                "--to",
                &self.files.url(),
            ])
            .json();
    }
}
