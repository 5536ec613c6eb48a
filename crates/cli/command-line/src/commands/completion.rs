//! `shanraq tools completion`: generates shell completion scripts.

use clap::{Args, Command, ValueEnum};
use clap_complete::Shell;

/// Print a shell completion script.
///
///   bash: source <(shanraq tools completion bash)          in ~/.bashrc
///   zsh:  source <(shanraq tools completion zsh)           in ~/.zshrc, below compinit
///   fish: shanraq tools completion fish | source           in ~/.config/fish/config.fish
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct CompletionArgs {
    /// The shell to generate the script for.
    #[arg(value_enum)]
    shell: SupportedShell,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SupportedShell {
    Bash,
    Zsh,
    Fish,
}

/// Prints the completion script for `command`.
pub fn run(args: &CompletionArgs, command: &Command) {
    let shell = match args.shell {
        SupportedShell::Bash => Shell::Bash,
        SupportedShell::Zsh => Shell::Zsh,
        SupportedShell::Fish => Shell::Fish,
    };
    // The generator would offer hidden commands, and it panics if it cannot write.
    let mut visible = Command::new("shanraq")
        .version(metrics::RELEASE)
        .subcommands(command.get_subcommands().filter(|it| !it.is_hide_set()).cloned());
    let mut script: Vec<u8> = Vec::new();
    clap_complete::generate(shell, &mut visible, "shanraq", &mut script);
    std::print!("{}", String::from_utf8_lossy(&script));
}
