//! The option `--encoding` of the commands that read a text file.

use clap::Args;
use text_input::NamedEncoding;

#[derive(Clone, Copy, Debug, Args)]
pub struct EncodingArgs {
    /// The encoding of a file without a byte order mark, such as windows-1250. Default: UTF-8.
    #[arg(long)]
    pub encoding: Option<NamedEncoding>,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct PaymentEncodingArgs {
    /// The encoding of a file without a byte order mark or an XML declaration, such as windows-1250. Default: the mapping's
    /// csv.encoding for CSV, or else UTF-8.
    #[arg(long)]
    pub encoding: Option<NamedEncoding>,
}
