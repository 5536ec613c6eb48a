//! Measures the matcher on public data: `cargo run --release -p screening --example name_matching -- DATA_DIR`.
//!
//! `docs/explanation/name-matching.md` describes the data and the layout of the directory. Rows with an even index
//! are the tuning part, and the others are held out. `--errors` also prints the mistakes in the tuning part, and
//! `--tuning` hides the held-out results. Further arguments select measurements by name.

use rustix::time::{ClockId, clock_gettime};
use screening::{
    DEFAULT_THRESHOLD, Entry, EntryKind, Index, List, Lookup, NAME_BYTES_MAX, Searcher, TextKind, compare,
    normalize, read_columns, read_list,
};
use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The name of each part, its first row, and the step to its next row.
const PARTS: [(&str, usize, usize); 3] = [("tuning", 0, 2), ("held out", 1, 2), ("all", 0, 1)];

type Measurement = fn(&Data) -> Result<()>;

const MEASUREMENTS: [(&str, Measurement); 7] = [
    ("pairs", measure_pairs),
    ("queries", measure_queries),
    ("forms", measure_forms),
    ("legal-forms", measure_legal_forms),
    ("organizations", measure_organizations),
    ("thresholds", measure_strict_thresholds),
    ("latency", measure_latency),
];

/// The legal forms that are taken from listed names, and put in their place. The list is independent of the matcher's.
const LEGAL_FORMS: &str = "\
    Ltd|Limited|LLC|L.L.C.|Inc.|Corp.|Corporation|Company|Co.|Co., Ltd.|Company Limited|PLC|LLP|GmbH|GmbH & Co. KG|AG|S.A.|SA|S.A.S.|SARL|\
    S.A. de C.V.|S. de R.L. de C.V.|S.L.|S.r.l.|S.p.A.|Ltda.|Limitada|E.U.|S.C.|C.A.|S.A.C.|S. en C.|y Cia. S. en C.|y Cia. Ltda.|B.V.|N.V.|AB|\
    A/S|Oy|Sp. z o.o.|s.r.o.|d.o.o.|Kft.|A.S.|Ltd. Sti.|OOO|OAO|ZAO|AO|PAO|JSC|OJSC|CJSC|PJSC|Joint Stock Company|Open Joint Stock Company|\
    Limited Liability Company|FZE|FZCO|FZ-LLC|S.A.L.|Pte. Ltd.|Pty Ltd|Pvt. Ltd.|Sdn. Bhd.";

struct Data {
    directory: PathBuf,
    prints_errors: bool,
    parts: &'static [(&'static str, usize, usize)],
}

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let directory = arguments
        .next()
        .ok_or("usage: name_matching DATA_DIR [--errors] [--tuning] [MEASUREMENT...]")?
        .into();
    let flags: Vec<String> = arguments.collect();
    let has_flag = |name| flags.iter().any(|flag| flag == name);
    let data = Data {
        directory,
        prints_errors: has_flag("--errors"),
        parts: if has_flag("--tuning") { &PARTS[..1] } else { &PARTS },
    };
    println!("threshold {DEFAULT_THRESHOLD}");
    let runs_all = flags.iter().all(|flag| flag.starts_with("--"));
    for (name, measure) in MEASUREMENTS {
        if runs_all || has_flag(name) {
            measure(&data)?;
        }
    }
    Ok(())
}

impl Data {
    fn read(&self, path: &str) -> Result<Vec<u8>> {
        let path = self.directory.join(path);
        Ok(std::fs::read(&path).map_err(|error| format!("cannot read {}: {error}", path.display()))?)
    }

    fn ofac(&self) -> Result<Arc<List>> {
        let read = |name| self.read(&format!("sanctions-lists/ofac-2021/{name}.csv.gz"));
        Ok(Arc::new(read_list(&[
            &read("sdn")?,
            &read("alt")?,
            &read("add")?,
            &read("sdn_comments")?,
        ])?))
    }

    fn clean_names(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for part in ["global", "us"] {
            let file = self.read(&format!("screening-queries/open/negatives-{part}.csv.gz"))?;
            names.extend(read_columns(&file, ["full_name"])?.into_iter().flatten());
        }
        Ok(names)
    }

    fn report_error(&self, row: usize, description: impl FnOnce() -> String) {
        if self.prints_errors && row.is_multiple_of(2) {
            println!("    {}", description());
        }
    }
}

fn measure_pairs(data: &Data) -> Result<()> {
    let rows = read_columns(
        &data.read("name-pairs/open/pairs.csv.gz")?,
        ["name1", "name2", "is_match"],
    )?;
    let mut outcomes = Vec::new();
    for (row, [query, listed, label]) in rows.iter().enumerate() {
        let score = compare(query, listed).score;
        let (is_match, is_found) = (label == "true", score >= DEFAULT_THRESHOLD);
        if is_match != is_found {
            data.report_error(row, || {
                format!("labelled {label}, scored {score}: {query} | {listed}")
            });
        }
        outcomes.push((is_match, is_found));
    }
    for &(part, first, step) in data.parts {
        let part_outcomes = || outcomes.iter().skip(first).step_by(step);
        let count = |outcome| part_outcomes().filter(|other| **other == outcome).count() as f64;
        let (found, wrong, missed) = (count((true, true)), count((false, true)), count((true, false)));
        println!(
            "name pairs, {part}: {} pairs, precision {:.3}, recall {:.3}, F1 {:.3}",
            part_outcomes().count(),
            found / (found + wrong),
            found / (found + missed),
            2.0 * found / (2.0 * found + wrong + missed)
        );
    }
    Ok(())
}

fn measure_queries(data: &Data) -> Result<()> {
    let mut list = read_list(&[&data.read("sanctions-lists/un-consolidated-2026-02-27.xml.gz")?])?;
    list.entries.retain(|entry| entry.kind == EntryKind::Individual);
    let index = Index::new([Arc::new(list)]);
    let positives = read_columns(
        &data.read("screening-queries/open/positives.csv.gz")?,
        ["query", "un_reference"],
    )?;
    let mut found = Vec::new();
    for (row, [query, references]) in positives.iter().enumerate() {
        let hits = index.search(query, DEFAULT_THRESHOLD);
        let is_found = hits
            .iter()
            .any(|hit| references.split(' ').any(|reference| reference == hit.reference));
        found.push((!references.is_empty()).then_some(is_found));
        if found[row] == Some(false) {
            data.report_error(row, || format!("missed {references}: {query}"));
        }
    }
    let mut flagged = Vec::new();
    for (row, name) in data.clean_names()?.iter().enumerate() {
        let hits = index.search(name, DEFAULT_THRESHOLD);
        if let Some(hit) = hits.first() {
            data.report_error(row, || {
                format!("flagged at {}: {name} | {}", hit.score, hit.listed_name)
            });
        }
        flagged.push(Some(!hits.is_empty()));
    }
    for &(part, first, step) in data.parts {
        let counts = |outcomes: &[Option<bool>]| {
            let counted = || outcomes.iter().skip(first).step_by(step).flatten();
            (
                counted().filter(|outcome| **outcome).count() as f64,
                counted().count() as f64,
            )
        };
        let ((found, listed), (flagged, clean)) = (counts(&found), counts(&flagged));
        println!(
            "UN individuals, {part}: recall {:.3} ({found} of {listed}), clean names flagged {:.3} % ({flagged} of {clean})",
            found / listed,
            100.0 * flagged / clean
        );
    }
    Ok(())
}

/// Appends an address, with or without commas.
fn with_address(name: &str, row: usize) -> String {
    let addresses = [
        ", 12 Harbour Road, Limassol",
        " Hauptstrasse 5 10115 Berlin",
        " c/o Lindqvist Ltd, PO Box 88, Dubai",
        ", Calle 50 No. 7, Panama",
        " 240 Park Avenue New York",
    ];
    format!("{name}{}", addresses[row % addresses.len()])
}

/// The forms in which a payment may carry the main name of an entry, each with its label.
fn field_forms(entry: &Entry, row: usize) -> Vec<(&'static str, String)> {
    let listed = &entry.names[0].text;
    let person = listed
        .split_once(", ")
        .filter(|_| entry.kind == EntryKind::Individual);
    let whole = person.map_or(listed.clone(), |(family, given)| format!("{given} {family}"));
    let town = [", Caracas", " Hamburg", ", Buenos Aires", " Hong Kong", " Cali"][row % 5];
    let unknown_town = ["Tinwick", "Ulm", "Bad Orlau", "Sarnovo", "Eskeby"][row % 5];
    let mut forms = vec![
        ("whole name and unknown town", format!("{whole} {unknown_town}")),
        (
            "whole name and attached unknown town",
            format!("{whole}{unknown_town}").to_uppercase(),
        ),
        ("whole name and address", with_address(&whole, row)),
        ("whole name and town", format!("{whole}{town}")),
        (
            "whole name and attached town",
            format!("{whole}{}", town.trim_start_matches([',', ' '])).to_uppercase(),
        ),
    ];
    for (label, limit) in [("cut at 35", 35), ("cut at 70", 70)] {
        if whole.chars().count() > limit {
            forms.push((label, whole.chars().take(limit).collect()));
        }
    }
    if let Some((family, given)) = person {
        let given = given.split(' ').next().unwrap_or(given);
        let partner = ["and Polina", "& Tobias", "und Anna Lena"][row % 3];
        forms.push(("joint account", format!("{given} {partner} {family}")));
        if let [first, _] = family.split(' ').collect::<Vec<_>>()[..] {
            forms.push(("first surname", format!("{given} {first}")));
            forms.push((
                "first surname and address",
                with_address(&format!("{given} {first}"), row),
            ));
            forms.push((
                "first surname and attached unknown town",
                format!("{given} {first}{unknown_town}").to_uppercase(),
            ));
            forms.push(("first surname and town", format!("{given} {first}{town}")));
        }
    }
    forms
}

fn print_shares(part: &str, outcomes: BTreeMap<&str, Vec<bool>>) {
    for (form, outcomes) in outcomes {
        let (hits, count) = (outcomes.iter().filter(|is_hit| **is_hit).count(), outcomes.len());
        println!(
            "OFAC, {form}, {part}: {:.3} hit ({hits} of {count})",
            hits as f64 / count as f64
        );
    }
}

fn measure_forms(data: &Data) -> Result<()> {
    let list = data.ofac()?;
    let index = Index::new([Arc::clone(&list)]);
    let clean_names = data.clean_names()?;
    for &(part, first, step) in data.parts.iter().take(2) {
        let mut outcomes = BTreeMap::<_, Vec<bool>>::new();
        for (row, entry) in list.entries.iter().enumerate().skip(first).step_by(step) {
            for (form, query) in field_forms(entry, row) {
                let hits = index.search(&query, DEFAULT_THRESHOLD);
                let is_found = hits.iter().any(|hit| hit.reference == entry.reference);
                if !is_found {
                    data.report_error(row, || {
                        format!("missed {form}: {query} | {}", entry.names[0].text)
                    });
                }
                outcomes.entry(form).or_default().push(is_found);
            }
        }
        for (row, name) in clean_names.iter().enumerate().skip(first).step_by(step * 7) {
            let query = with_address(name, row);
            let hits = index.search(&query, DEFAULT_THRESHOLD);
            if let Some(hit) = hits.first() {
                data.report_error(row, || {
                    format!("OFAC flagged at {}: {query} | {}", hit.score, hit.listed_name)
                });
            }
            outcomes
                .entry("clean name and address")
                .or_default()
                .push(!hits.is_empty());
        }
        print_shares(part, outcomes);
    }
    Ok(())
}

/// The name without the longest legal form at its end or, failing that, at its start.
fn without_legal_form(name: &str) -> Option<String> {
    let words: Vec<&str> = name.split(' ').collect();
    let is_form = |words: &[&str]| {
        let text = normalize(&words.concat());
        LEGAL_FORMS.split('|').any(|form| normalize(form) == text)
    };
    let at_end = (1..words.len()).find(|at| is_form(&words[*at..]));
    let at_start = || (1..words.len()).rfind(|at| is_form(&words[..*at]));
    let rest = at_end
        .map(|at| &words[..at])
        .or_else(|| Some(&words[at_start()?..]))?;
    Some(rest.join(" ").trim_end_matches(',').to_owned())
}

fn measure_legal_forms(data: &Data) -> Result<()> {
    let list = data.ofac()?;
    let index = Index::new([Arc::clone(&list)]);
    let forms: Vec<&str> = LEGAL_FORMS.split('|').collect();
    let entities = list.entries.iter().filter(|it| it.kind == EntryKind::Entity);
    let companies =
        Vec::from_iter(entities.filter_map(|it| Some((it, without_legal_form(&it.names[0].text)?))));
    for &(part, first, step) in data.parts.iter().take(2) {
        let mut outcomes = BTreeMap::<_, Vec<bool>>::new();
        for (row, (entry, stem)) in companies.iter().enumerate().skip(first).step_by(step) {
            let listed = &entry.names[0].text;
            let others = forms.iter().cycle().skip(row / 2 % forms.len());
            let mut others = others.filter(|form| !normalize(listed).ends_with(&normalize(form)));
            let other = others.next().ok_or("no other legal form")?;
            let leading = ["OOO", "JSC", "LLC", "PAO", "PT"][row / 2 % 5];
            for (change, query) in [
                ("another legal form", format!("{stem} {other}")),
                ("a leading legal form", format!("{leading} {stem}")),
                ("no legal form", stem.clone()),
            ] {
                let hits = index.search(&query, DEFAULT_THRESHOLD);
                let is_found = hits.iter().any(|hit| hit.reference == entry.reference);
                if !is_found {
                    data.report_error(row, || format!("missed with {change}: {query} | {listed}"));
                }
                outcomes.entry(change).or_default().push(is_found);
            }
        }
        print_shares(part, outcomes);
    }
    Ok(())
}

/// Counts the clean personal names that hit a company, a ship or an aircraft, and times a node's search.
fn measure_organizations(data: &Data) -> Result<()> {
    let index = Arc::new(Index::new([data.ofac()?]));
    let lookup = Arc::new(Lookup::new(&index));
    let searcher = Searcher::new(index, lookup, DEFAULT_THRESHOLD, [0; 16], 64 << 20);
    let names = data.clean_names()?;
    for &(part, first, step) in data.parts.iter().take(2) {
        let (mut outcomes, mut total_ms) = (BTreeMap::<_, Vec<bool>>::new(), 0.0);
        for (row, name) in names.iter().enumerate().skip(first).step_by(step) {
            let (hits, ms) = cpu_time_ms(|| {
                searcher
                    .search(TextKind::Name, name, &|| false)
                    .unwrap_or_default()
            });
            let organization = hits.iter().find(|hit| hit.kind != EntryKind::Individual);
            if let Some(hit) = organization {
                data.report_error(row, || {
                    format!(
                        "{} at {}: {name} | {}",
                        hit.kind.name(),
                        hit.score,
                        hit.listed_name
                    )
                });
            }
            for (label, is_hit) in [
                ("clean name", !hits.is_empty()),
                ("clean name as an organization", organization.is_some()),
            ] {
                outcomes.entry(label).or_default().push(is_hit);
            }
            total_ms += ms;
        }
        print_shares(part, outcomes);
        println!("OFAC, clean names with a node's caches, {part}: CPU time {total_ms:.0} ms");
    }
    Ok(())
}

fn measure_strict_thresholds(data: &Data) -> Result<()> {
    let index = Index::new([data.ofac()?]);
    let thresholds = [0.71, 0.79, DEFAULT_THRESHOLD];
    let best_score = |name: &String| {
        index
            .search(name, thresholds[0])
            .first()
            .map_or(0.0, |hit| hit.score)
    };
    let scores: Vec<f32> = data.clean_names()?.iter().step_by(5).map(best_score).collect();
    for threshold in thresholds {
        let flagged = scores.iter().filter(|score| **score >= threshold).count();
        println!(
            "OFAC, threshold {threshold}: {flagged} of {} clean names flagged",
            scores.len()
        );
    }
    Ok(())
}

fn measure_latency(data: &Data) -> Result<()> {
    let list = data.ofac()?;
    let (index, build_ms) = cpu_time_ms(|| Index::new([Arc::clone(&list)]));
    let listed = listed_names(&list);
    let (entries, stored_bytes) = (list.entries.len(), list.encode().len());
    println!(
        "OFAC: {entries} entries, {} names, {stored_bytes} bytes stored, indexed in {build_ms:.0} ms",
        listed.len()
    );
    for (kind, names) in [
        ("clean names", &data.clean_names()?),
        ("its own names", &listed),
        ("4 KiB texts", &long_texts(&listed)),
    ] {
        let search = |name: &String| cpu_time_ms(|| !index.search(name, DEFAULT_THRESHOLD).is_empty());
        let (flagged, mut times): (Vec<bool>, Vec<f64>) = names.iter().map(search).unzip();
        times.sort_by(f64::total_cmp);
        let mean = times.iter().sum::<f64>() / times.len() as f64;
        let [median, p99, max] = [50, 99, 100].map(|percent| times[(times.len() - 1) * percent / 100]);
        println!(
            "OFAC, {kind}: {} of {} flagged, CPU time mean {mean:.3} ms, P50 {median:.3} ms, P99 {p99:.3} ms, maximum {max:.3} ms",
            flagged.iter().filter(|is_flagged| **is_flagged).count(),
            names.len()
        );
    }
    Ok(())
}

fn listed_names(list: &List) -> Vec<String> {
    list.entries
        .iter()
        .flat_map(|entry| &entry.names)
        .map(|name| name.text.clone())
        .collect()
}

/// Inputs of the largest size that are slow to search: listed names in a row, and repetitions of frequent words.
fn long_texts(listed: &[String]) -> Vec<String> {
    let repeated = [
        "al ",
        "ali ",
        "mohammed ali ",
        "a b ",
        "de la co ",
        "bank of ",
        "金",
        "김",
        "ﷺ",
        "аlI сo 김 ",
    ];
    let texts = listed
        .chunks(2000)
        .map(|names| names.join(" "))
        .chain(repeated.map(|word| word.repeat(NAME_BYTES_MAX)));
    texts
        .map(|text| text[..text.floor_char_boundary(NAME_BYTES_MAX)].to_owned())
        .collect()
}

/// Measures the CPU time of this thread, which excludes the time that other processes take from it.
fn cpu_time_ms<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let now = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
    };
    let start = now();
    (work(), now() - start)
}
