//! Makes every path option resolve like paths in configuration files (`toml_file::path`), because no shell
//! expands the `~` in `--dir=~/ledger`.

use clap::builder::{OsStringValueParser, TypedValueParser, ValueParser};
use clap::{Arg, Command, ValueHint};
use std::any::TypeId;
use std::path::{Path, PathBuf};

/// Installs the path parser on a command and all of its subcommands.
pub fn with_path_expansion(command: Command) -> Command {
    command
        .mut_args(with_path_parser)
        .mut_subcommands(with_path_expansion)
}

fn with_path_parser(argument: Arg) -> Arg {
    if argument.get_value_parser().type_id() != TypeId::of::<PathBuf>() {
        return argument;
    }
    let resolve = |text| toml_file::path::resolve(Path::new(&text));
    let parser = ValueParser::new(OsStringValueParser::new().try_map(resolve));
    argument.value_parser(parser).value_hint(ValueHint::AnyPath)
}
