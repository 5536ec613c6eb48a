//! `shanraq compliance screening`: imports sanctions lists, and screens names on a node or offline.

use super::encoding::EncodingArgs;
use crate::output::{format_time, print_line};
use anyhow::{Context, Result, bail, ensure};
use api_types::compliance::screening::{
    ListImport, SanctionsHit, ScreenName, ScreenedName, ScreeningStatus, SetScreening,
};
use api_types::values::{self, ShortText};
use clap::{ArgGroup, Args, Subcommand};
use cli_client::admin_client::{AdminClient, encode_path_segment};
use cli_client::grpc::RemoteArgs;
use cli_client::response::Response;
use screening::{DEFAULT_THRESHOLD, Index, List, ListError, OutputFormat, Source};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::{BufWriter, Read as _, Write as _, stdout};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use text_input::NamedEncoding;

const PATH: &str = "/v1/screening";

/// Screen payments and account holders against sanctions lists.
#[derive(Debug, Args)]
pub struct ScreeningArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Put lists into force, and wait until account holders and waiting payments are screened against them.
    ///
    /// The first list turns screening on. A list replaces the earlier one of the same name, and the command
    /// shows what that removes.
    Import(ImportArgs),
    /// Show the lists in force and the settings.
    Status,
    /// Change the threshold, the screened fields, the country rules or the use of dates of birth.
    Set(SetArgs),
    /// Remove a list. Without any list, screening is off.
    Remove {
        /// The list's name, as `status` shows it.
        source: Source,
    },
    /// Screen names against the node's lists, or offline against list files. It opens no case.
    ///
    /// Exits with 2 if a name on the command line is a hit.
    #[command(group = ArgGroup::new("input").required(true))]
    Check {
        /// The names, each in quotes.
        #[arg(group = "input")]
        name: Vec<String>,
        /// A file with one name per line, or a CSV file with a column `name`. Prints one line per name.
        #[arg(long, group = "input", requires = "lists")]
        names: Option<PathBuf>,
        /// Work offline with this list file or directory. May be repeated.
        #[arg(long = "list", value_name = "FILE")]
        lists: Vec<PathBuf>,
        #[command(flatten)]
        text: EncodingArgs,
        /// The lowest score of a hit. Default: 0.8.
        #[arg(long, requires = "lists", value_parser = parse_threshold)]
        threshold: Option<f32>,
    },
    /// Score pairs of names offline, and print one line per pair.
    Compare {
        /// A CSV file with the columns `name1` (the screened name) and `name2` (the listed one).
        #[arg(long)]
        pairs: PathBuf,
        #[command(flatten)]
        text: EncodingArgs,
        /// The lowest score of a match. Default: 0.8.
        #[arg(long, value_parser = parse_threshold)]
        threshold: Option<f32>,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct SetArgs {
    /// The lowest score of a hit, from 0.6 to 1.
    #[arg(long, value_parser = parse_threshold)]
    threshold: Option<f32>,
    /// A further metadata key or dotted path to screen, besides the default fields. May be repeated, and replaces all earlier
    /// ones. An empty value only removes them.
    #[arg(long = "field")]
    fields: Option<Vec<String>>,
    /// Stop screening these of the default fields: description, reference and remittance. Replaces the earlier ones, so an empty
    /// value restores all three.
    #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
    remove_fields: Option<Vec<String>>,
    /// Refuse the payments that involve these countries or territories, as in IR,KP,Crimea. Replaces the earlier ones.
    #[arg(long, value_name = "PLACES", value_delimiter = ',')]
    refuse_countries: Option<Vec<String>>,
    /// Treat the payments that involve these as hits that an officer can clear. Replaces the earlier ones.
    #[arg(long, value_name = "PLACES", value_delimiter = ',')]
    review_countries: Option<Vec<String>>,
    /// Whether the `date_of_birth` in an account's metadata can dismiss a hit on its holder.
    #[arg(long, value_name = "BOOL")]
    dismiss_by_birth_date: Option<bool>,
}

impl SetArgs {
    fn to_request(&self) -> SetScreening {
        let texts = |given: &Option<Vec<String>>| {
            given.as_ref().map(|texts| {
                texts
                    .iter()
                    .filter(|it| !it.is_empty())
                    .cloned()
                    .map(ShortText)
                    .collect::<Vec<_>>()
            })
        };
        SetScreening {
            threshold_percent: self.threshold.map(|it| (it * 100.0).round() as u32),
            fields: texts(&self.fields).map(values::List),
            removed_fields: texts(&self.remove_fields).map(values::List),
            refused_countries: texts(&self.refuse_countries).map(values::List),
            reviewed_countries: texts(&self.review_countries).map(values::List),
            dismiss_by_birth_date: self.dismiss_by_birth_date,
        }
    }
}

#[derive(Debug, Args)]
struct ImportArgs {
    /// Files as OFAC, the UN, the EU or the UK publish them, the US Consolidated Screening List, your own CSV file, or a
    /// directory of them. Give OFAC's sdn.csv and alt.csv together.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    text: EncodingArgs,
    /// Accept a list that is older or much shorter than the one in force.
    #[arg(long)]
    force: bool,
    /// The name of your own list, so that several can be in force. Default: custom.
    #[arg(long)]
    name: Option<Source>,
    /// Show what the import would remove, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

fn parse_threshold(text: &str) -> Result<f32, &'static str> {
    let threshold = text.parse().ok().filter(|it| (0.6..=1.0).contains(it));
    threshold.ok_or("must be a number from 0.6 to 1, such as 0.85")
}

/// Runs the command. Returns false if a name on the command line is a hit.
pub fn run(args: &ScreeningArgs) -> Result<bool> {
    let (client, json) = (|| AdminClient::new(&args.remote), args.remote.json);
    let format = if json {
        OutputFormat::Json
    } else {
        OutputFormat::Text
    };
    let status = match &args.action {
        Action::Status => client()?.get_as(PATH)?,
        Action::Import(args) => import(&client()?, args)?,
        Action::Set(settings) => {
            let client = client()?;
            wait_for_rescreen(&client, client.put_as(PATH, &settings.to_request())?)?
        }
        Action::Remove { source } => match remove(&client()?, *source)? {
            Some(status) => status,
            None => return Ok(false),
        },
        Action::Check { name, lists, .. } if lists.is_empty() => {
            return check_on_node(&client()?, name, json);
        }
        Action::Check {
            name,
            names,
            lists,
            text,
            threshold,
        } => {
            let index = Index::new(read_lists(lists, text.encoding)?.into_iter().map(Arc::new));
            let input = names
                .as_deref()
                .map_or_else(|| Ok(name.join("\n")), |path| read_text(path, text.encoding))?;
            let (threshold, mut out) = (
                threshold.unwrap_or(DEFAULT_THRESHOLD),
                BufWriter::new(stdout().lock()),
            );
            let summary =
                screening::check_names(&index, &input, threshold, format, &mut out).context("the names")?;
            out.flush()?;
            return Ok(names.is_some() || summary.matched == 0);
        }
        Action::Compare {
            pairs,
            text,
            threshold,
        } => {
            let (threshold, mut out) = (
                threshold.unwrap_or(DEFAULT_THRESHOLD),
                BufWriter::new(stdout().lock()),
            );
            screening::compare_pairs(&read_text(pairs, text.encoding)?, threshold, format, &mut out)
                .context("--pairs")?;
            return Ok(out.flush().map(|()| true)?);
        }
    };
    print_status(&status, json);
    Ok(true)
}

/// Returns `None` for an unknown name, which has the exit code of an invalid argument.
fn remove(client: &AdminClient, source: Source) -> Result<Option<Response<ScreeningStatus>>> {
    if matches!(source, Source::Named(_))
        && let Ok(status) = client.get_as::<ScreeningStatus>(PATH)
        && status.lists.iter().all(|it| it.edition.source != source.name())
    {
        eprintln!("shanraq: no list is named {source}; see `shanraq compliance screening status`");
        return Ok(None);
    }
    let path = format!("{PATH}/lists/{}/end", encode_path_segment(source.name()));
    client.post_as(&path, &json!({})).map(Some)
}

/// Returns the final status, with the differences and the node's warnings for all the lists.
fn import(client: &AdminClient, args: &ImportArgs) -> Result<Response<ScreeningStatus>> {
    let mut lists = read_lists(&args.files, args.text.encoding)?;
    if let Some(name) = args.name {
        ensure!(lists.len() == 1, "--name needs exactly one list");
        lists[0].rename(name).context("--name")?;
    }
    let (verb, dry_run) = match args.dry_run {
        true => ("checking", "&dry_run=true"),
        false => ("importing", ""),
    };
    let path = format!("{PATH}/lists?force={}{dry_run}", args.force);
    let (mut latest, mut imports, mut warnings) = (None, Vec::new(), BTreeSet::new());
    for list in lists {
        eprintln!(
            "{verb} the {} list, with {} entries",
            list.source,
            list.entries.len()
        );
        let mut status: Response<ScreeningStatus> = client.post_file_as(&path, &list.encode())?;
        status.imports.iter().for_each(print_removed);
        imports.append(&mut status.body.imports);
        warnings.extend(status.warnings.iter().cloned());
        latest = Some(status);
    }
    let mut status = wait_for_rescreen(client, latest.context("no list was given")?)?;
    if args.dry_run {
        eprintln!("dry run: nothing was changed");
    }
    status.json["imports"] = json!(imports);
    status.json["warnings"] = json!(warnings);
    Response::decode(status.json)
}

fn print_removed(import: &ListImport) {
    if import.removed_count > 0 {
        eprintln!(
            "the import removes {} of the names and identifiers in force:",
            import.removed_count
        );
    }
    for value in &import.removed {
        eprintln!("  {}", logs::escape_for_terminal(value));
    }
    if import.removed.len() < import.removed_count as usize {
        eprintln!("  (only the first {} are shown)", import.removed.len());
    }
    if let Some(id) = import.proposal {
        eprintln!("the removal waits as proposal {id}");
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    // One byte more than the limit lets the reader name it.
    let read = std::fs::File::open(path).and_then(|it| {
        it.take(screening::FILE_BYTES_MAX as u64 + 1)
            .read_to_end(&mut bytes)
    });
    read.with_context(|| format!("cannot read {}", path.display()))?;
    Ok(bytes)
}

fn read_text(path: &Path, encoding: Option<NamedEncoding>) -> Result<String> {
    screening::read_text(&read_file(path)?, encoding).with_context(|| path.display().to_string())
}

/// Reads each file as a list of its own, except that OFAC's CSV files form one list together.
fn read_lists(paths: &[PathBuf], encoding: Option<NamedEncoding>) -> Result<Vec<List>> {
    let mut files = Vec::new();
    for path in paths {
        match std::fs::read_dir(path) {
            Ok(entries) => files.extend(entries.map(|it| Ok(it?.path())).collect::<Result<Vec<_>>>()?),
            Err(_) => files.push(path.clone()),
        }
    }
    files.sort();
    let (mut lists, mut ofac_files) = (Vec::<List>::new(), Vec::new());
    for path in &files {
        let bytes = read_file(path)?;
        match screening::read_list_with_warnings(&[&bytes], encoding) {
            Ok((list, warnings))
                if !matches!(list.source, Source::Ofac | Source::OfacConsolidated)
                    || list.published.is_some() =>
            {
                for warning in warnings {
                    eprintln!("warning: {}: {warning}", path.display());
                }
                lists.push(list)
            }
            Ok(_) | Err(ListError::FileSet(_)) => ofac_files.push((path.display().to_string(), bytes)),
            Err(error) => return Err(error).with_context(|| path.display().to_string()),
        }
    }
    if !ofac_files.is_empty() {
        let (names, files): (Vec<&str>, Vec<&[u8]>) =
            ofac_files.iter().map(|(name, it)| (&name[..], &it[..])).unzip();
        let (list, warnings) =
            screening::read_list_with_warnings(&files, encoding).with_context(|| names.join(", "))?;
        for warning in warnings {
            eprintln!("warning: {}: {warning}", names.join(", "));
        }
        lists.push(list);
    }
    ensure!(!lists.is_empty(), "the directory holds no file");
    lists.sort_by_key(|list| list.source);
    if let Some(pair) = lists.windows(2).find(|pair| pair[0].source == pair[1].source) {
        bail!(
            "two files hold the {} list, and one would replace the other; give only one, and import each \
             of your own lists with its --name",
            pair[0].source
        );
    }
    Ok(lists)
}

fn wait_for_rescreen(
    client: &AdminClient,
    mut status: Response<ScreeningStatus>,
) -> Result<Response<ScreeningStatus>> {
    while status.rescreening {
        eprintln!("screening account holders and waiting payments");
        std::thread::sleep(Duration::from_secs(2));
        status = client.get_as(PATH)?;
    }
    Ok(status)
}

fn check_on_node(client: &AdminClient, names: &[String], json: bool) -> Result<bool> {
    let mut is_clean = true;
    for name in names {
        let body = ScreenName { name: name.clone() };
        let result = client.query_as::<ScreenedName>(&format!("{PATH}/check"), &body)?;
        let hits = &result.hits;
        is_clean &= hits.iter().all(|hit| hit.cleared == Some(true));
        if json {
            println!("{}", result.json);
            continue;
        }
        print_line(&format!(
            "{name}: {}",
            if hits.is_empty() { "no hit" } else { "hit" }
        ));
        hits.iter().for_each(print_hit);
    }
    Ok(is_clean)
}

/// Prints a list entry that a name matches, with the reasons.
pub(super) fn print_hit(hit: &SanctionsHit) {
    let cleared = if hit.cleared == Some(true) {
        "  (cleared)"
    } else {
        ""
    };
    // `Debug` keeps the decimal point of a score of 1.0.
    print_line(&format!(
        "  {:?}  {} {}  {}{cleared}",
        hit.score, hit.source, hit.reference, hit.listed_name
    ));
    for (label, values) in [("Born", &hit.dates_of_birth), ("Countries", &hit.countries)] {
        if !values.is_empty() {
            print_line(&format!("    {label}: {}", values.join("; ")));
        }
    }
    hit.explanation
        .iter()
        .for_each(|line| print_line(&format!("    {line}")));
}

fn print_status(status: &Response<ScreeningStatus>, json: bool) {
    for warning in &status.warnings {
        eprintln!("warning: {}", logs::escape_for_terminal(warning));
    }
    if json {
        return println!("{:#}", status.json);
    }
    match (status.enabled, status.rescreening) {
        (false, _) => println!("screening is off; import a list to turn it on"),
        (true, false) => println!("screening is on"),
        (true, true) => {
            println!("screening is on; account holders and waiting payments are being screened again")
        }
    }
    for (count, what) in [
        (&status.payments, "payments sent to this node since"),
        (&status.accounts, "accounts at"),
    ] {
        if let Some(it) = count {
            let since = crate::output::format_time(it.since);
            println!("no name to screen: {} of {} {what} {since}", it.unnamed, it.total);
        }
    }
    println!("threshold {}", f64::from(status.threshold_percent) / 100.0);
    for field in BTreeSet::from_iter(status.default_fields.iter().chain(&status.fields)) {
        print_line(&format!("field {field}"));
    }
    for field in &status.removed_fields {
        print_line(&format!("not screened: {field}"));
    }
    for (rule, places) in [
        ("refuse", &status.refused_countries),
        ("review", &status.reviewed_countries),
    ] {
        for place in places {
            print_line(&format!(
                "{rule} the {} {place}",
                if place.len() == 2 { "country" } else { "territory" }
            ));
        }
    }
    if status.dismiss_by_birth_date {
        println!("hits dismissed by a date of birth: {}", status.dismissed_hits);
    }
    for list in &status.lists {
        print_line(&format!(
            "{}: {} entries with {} names, published {}, imported {}, checked {}",
            list.edition.source,
            list.edition.entries,
            list.edition.names,
            list.edition.published.as_deref().unwrap_or("on an unknown date"),
            format_time(list.imported),
            format_time(list.checked.unwrap_or(list.imported)),
        ));
    }
}
