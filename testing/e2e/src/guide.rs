//! Runs the manual's examples as a reader would, and compares their output with what the pages show.
//!
//! Each page gets its own node and directory, and one shell that runs its `sh` blocks in order. A block must
//! print what the following `json` or `text` block shows, or nothing if there is none. A block that names a
//! file after its language must be an excerpt of that file; if the file is a crate's example, it is run too.
//! If a page starts a node with its own configuration, its commands use that node.

use anyhow::{Context, Result, bail, ensure};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Command;
use tooling::binary;
use tooling::node::Node;
use tooling::process::{capture, workspace_root};

/// The pages whose examples run.
pub const PAGES: &[&str] = &[
    "README.md",
    "docs/how-to/client-libraries.md",
    "docs/how-to/policies.md",
    "docs/how-to/tls.md",
    "docs/how-to/users-and-keys.md",
    "docs/reference/api.md",
    "docs/reference/ledger.md",
    "docs/tutorials/first-ledger.md",
    "docs/tutorials/first-payment-file.md",
    "docs/tutorials/payments-application.md",
];
/// The node address used in the pages.
pub const DOCUMENTED_ADDRESS: &str = "127.0.0.1:7400";
/// The command with which a page starts a node from its own configuration. Any other `serve` command is
/// represented by the default node.
const CUSTOM_NODE_COMMAND: &str = "$ shanraq serve --config ";
/// Printed after each block.
const END_MARKER: &str = "==== end of block ====";
/// An `…` in the expected output must never skip a result.
const RESULT_KEY: &str = "\"result\":";

/// A fenced block of a page.
#[derive(Debug, PartialEq, Eq)]
pub struct Block<'a> {
    /// The 1-based line of the opening fence.
    line: usize,
    pub language: &'a str,
    /// The file that the block is an excerpt of, or empty.
    file: &'a str,
    pub text: String,
}

/// A command, and the output that the page shows for it.
#[derive(Debug, PartialEq, Eq)]
struct Example {
    line: usize,
    command: String,
    expected_output: String,
}

/// Runs the examples of every page and reports each mismatch.
pub fn run() -> Result<()> {
    let shanraq = binary::under_test()?;
    let mut failures = Vec::new();
    for page in PAGES {
        check_excerpts(page)?;
        let text = read_page(page)?;
        let blocks = fenced_blocks(&text);
        let examples = collect_examples(&blocks, &shanraq.with_file_name("examples"));
        let mismatches = match text.contains(CUSTOM_NODE_COMMAND) {
            true => run_examples(&examples, &free_address()?, &shanraq),
            false => {
                let node = Node::start(&shanraq)?;
                let result = run_examples(&examples, &node.address, &shanraq);
                node.stop()?;
                result
            }
        };
        let mismatches = mismatches.with_context(|| (*page).to_owned())?;
        if mismatches.is_empty() {
            println!("{page}: {} examples passed", examples.len());
        }
        failures.extend(mismatches.iter().map(|it| format!("{page}:{it}")));
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Runs the README's example against a node. `bash` must start a shell that can reach `address`.
pub fn run_readme(bash: &mut Command, address: &str) -> Result<()> {
    let text = read_page("README.md")?;
    let examples = collect_examples(&fenced_blocks(&text), Path::new(""));
    let [example] = examples.as_slice() else {
        bail!("README.md has {} examples instead of one", examples.len());
    };
    let script = example.command.replace(DOCUMENTED_ADDRESS, address);
    let printed = capture(bash.args(["-euo", "pipefail", "-c", &script]))?;
    ensure!(
        output_matches(&example.expected_output, &printed),
        "README.md shows\n{}but the command prints\n{printed}",
        example.expected_output
    );
    Ok(())
}

/// Checks that every block of a page that names a file is an excerpt of that file.
pub(crate) fn check_excerpts(page: &str) -> Result<()> {
    let text = read_page(page)?;
    for block in fenced_blocks(&text).iter().filter(|block| !block.file.is_empty()) {
        let file = std::fs::read_to_string(workspace_root().join(block.file))
            .with_context(|| format!("{page}:{}: cannot read {}", block.line, block.file))?;
        ensure!(
            file.contains(&block.text),
            "{page}:{}: this block does not appear in {}",
            block.line,
            block.file
        );
    }
    Ok(())
}

fn read_page(page: &str) -> Result<String> {
    std::fs::read_to_string(workspace_root().join(page)).with_context(|| format!("cannot read {page}"))
}

/// A loopback address with a free port.
fn free_address() -> Result<String> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    Ok(listener.local_addr()?.to_string())
}

/// Builds a script that starts a page's own node and waits until it responds. The node stops when the shell
/// exits.
fn custom_node_script(command: &str) -> String {
    format!(
        "{} --listen {DOCUMENTED_ADDRESS} >node.log 2>&1 & trap \"kill $!\" EXIT
        until curl --silent --insecure --output /dev/null https://{DOCUMENTED_ADDRESS}/healthz; do
            kill -0 $! || {{ cat node.log >&2; exit 1; }}; sleep 0.05
        done\n",
        command.trim_start_matches("$ ").trim_end()
    )
}

/// Runs the examples in one shell and describes every mismatch.
fn run_examples(examples: &[Example], address: &str, shanraq: &Path) -> Result<Vec<String>> {
    let folder = tempfile::tempdir()?;
    // A supplied binary may have any name.
    let bin_directory = tempfile::tempdir()?;
    std::os::unix::fs::symlink(shanraq, bin_directory.path().join("shanraq"))?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = [bin_directory.path().to_owned()]
        .into_iter()
        .chain(std::env::split_paths(&path));
    let script: String = examples
        .iter()
        .map(|example| {
            format!(
                "{}\necho '{END_MARKER}'\n",
                example.command.replace(DOCUMENTED_ADDRESS, address)
            )
        })
        .collect();
    let output = tooling::binary::isolated("bash")
        .args(["-euo", "pipefail", "-c", &script])
        .current_dir(folder.path())
        .env("PATH", std::env::join_paths(path)?)
        .env("SHANRAQ_ADDRESS", address)
        .env("HOME", folder.path())
        .output()
        .context("cannot start bash")?;
    let printed = String::from_utf8(output.stdout)?;
    let mut outputs: Vec<&str> = printed.split(&format!("{END_MARKER}\n")).collect();
    let trailing_output = outputs.pop().unwrap_or_default();
    if let Some(failed) = examples.get(outputs.len()) {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!(
            "line {}: the block failed with {}:\n{trailing_output}{stderr}",
            failed.line,
            output.status
        );
    }
    let mismatches = examples
        .iter()
        .zip(outputs)
        .filter(|(example, printed)| !output_matches(&example.expected_output, printed));
    Ok(mismatches
        .map(|(example, printed)| {
            format!(
                "{}: the page shows\n{}but the command prints\n{printed}",
                example.line, example.expected_output
            )
        })
        .collect())
}

/// Whether the output matches the page. Whitespace is ignored, and `…` matches anything except a result.
fn output_matches(expected: &str, printed: &str) -> bool {
    let strip_whitespace = |text: &str| text.split_whitespace().collect::<String>();
    let (expected, printed) = (strip_whitespace(expected), strip_whitespace(printed));
    let mut pieces = expected.split('…').peekable();
    let Some(mut rest) = printed.strip_prefix(pieces.next().unwrap_or_default()) else {
        return false;
    };
    while let Some(piece) = pieces.next() {
        let is_last = pieces.peek().is_none();
        let skipped = if is_last {
            rest.strip_suffix(piece)
        } else {
            rest.split_once(piece).map(|(before, _)| before)
        };
        match skipped {
            Some(skipped) if !skipped.contains(RESULT_KEY) => rest = &rest[skipped.len() + piece.len()..],
            _ => return false,
        }
    }
    rest.is_empty()
}

/// Collects the commands to run, each with its expected output. `programs` is the directory of the compiled
/// crate examples.
fn collect_examples(blocks: &[Block<'_>], programs: &Path) -> Vec<Example> {
    let mut examples: Vec<Example> = Vec::new();
    for block in blocks {
        let is_crate_example = Path::new(block.file)
            .parent()
            .is_some_and(|folder| folder.ends_with("examples"));
        let command = match block.language {
            "sh" => block.text.clone(),
            "console" if block.text.starts_with(CUSTOM_NODE_COMMAND) => custom_node_script(&block.text),
            "rust" if is_crate_example => {
                let program = programs.join(Path::new(block.file).file_stem().unwrap_or_default());
                format!("'{}' {DOCUMENTED_ADDRESS}\n", program.display())
            }
            "json" | "text" => {
                if let Some(last) = examples.last_mut() {
                    last.expected_output.push_str(&block.text);
                }
                continue;
            }
            _ => continue,
        };
        examples.push(Example {
            line: block.line,
            command,
            expected_output: String::new(),
        });
    }
    examples
}

/// All fenced blocks of a document, in order.
pub fn fenced_blocks(markdown: &str) -> Vec<Block<'_>> {
    let mut blocks: Vec<Block<'_>> = Vec::new();
    let mut in_block = false;
    for (index, line) in markdown.lines().enumerate() {
        if let Some(info_string) = line.strip_prefix("```") {
            if !in_block {
                let (language, file) = info_string.split_once(' ').unwrap_or((info_string, ""));
                blocks.push(Block {
                    line: index + 1,
                    language,
                    file,
                    text: String::new(),
                });
            }
            in_block = !in_block;
        } else if in_block && let Some(block) = blocks.last_mut() {
            block.text.push_str(line);
            block.text.push('\n');
        }
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expected_output_belongs_to_the_preceding_command() {
        let page = "# A\n```sh\na\n```\n```json\n1\n```\n```toml\nx = 1\n```\n```rust crates/c/examples/pay.rs\nfn\n```\n```text\npaid\n```\n";
        let blocks = fenced_blocks(page);
        assert_eq!(blocks[3].file, "crates/c/examples/pay.rs");
        let found = collect_examples(&blocks, Path::new("/t"));
        let found: Vec<_> = found
            .iter()
            .map(|example| {
                (
                    example.line,
                    example.command.as_str(),
                    example.expected_output.as_str(),
                )
            })
            .collect();
        assert_eq!(
            found,
            [(2, "a\n", "1\n"), (11, "'/t/pay' 127.0.0.1:7400\n", "paid\n")]
        );
    }

    #[test]
    fn an_ellipsis_may_skip_anything_except_a_result() {
        let printed =
            r#"{"results":[{"result":"created","timestamp":"17"},{"result":"exists","timestamp":"18"}]}"#;
        assert!(output_matches(printed, printed));
        assert!(output_matches(
            "{\"results\": [{\"result\":\"created\", …},\n {\"result\":\"exists\",\"timestamp\":\"…\"}]}",
            printed
        ));
        assert!(!output_matches(
            r#"{"results":[{"result":"created", …}]}"#,
            printed
        ));
        assert!(!output_matches(
            r#"{"results":[{"result":"created", …},{"result":"created", …}]}"#,
            printed
        ));
        assert!(!output_matches("", printed) && output_matches("", "\n"));
        assert!(output_matches("height … of 9", "height 7 of 9\n") && !output_matches("height …", "depth 7"));
    }
}
