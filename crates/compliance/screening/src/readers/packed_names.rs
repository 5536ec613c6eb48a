//! Splits a field into which a publisher has packed several names, as in "X including Y" or "X (a.k.a. Y)".

/// What introduces another name, with longer phrases first. "Aka" without dots or a parenthesis is a given name.
#[rustfmt::skip]
const MARKERS: [&str; 13] = [
    "also known as", "formerly known as", "previously known as", "now known as", "doing business as", "formerly",
    "including", "a.k.a", "f.k.a", "n.k.a", "a/k/a", "f/k/a", "d/b/a",
];
const MARKERS_IN_PARENTHESES: [&str; 3] = ["aka", "fka", "dba"];
/// What starts a description, as in "including its branches".
const DESCRIPTIONS: [&str; 6] = ["all", "any", "branches", "its", "subsidiaries", "their"];

/// The names in `text`, or nothing if it is only one name.
pub(super) fn parts(text: &str) -> Vec<String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let (mut names, mut position, mut depth) = (vec![Vec::new()], 0, 0);
    // The first name continues after a parenthesis with other names, as in "Quellmar (formerly Norvia) Ltd".
    let (mut current, mut is_enclosed) = (0, false);
    while let Some(word) = words.get(position) {
        let marker = marker_length(&words[position..]).filter(|_| position > 0);
        depth += word.matches('(').count();
        depth = depth.saturating_sub(word.matches(')').count());
        position += marker.unwrap_or(1);
        match marker {
            Some(_) => is_enclosed |= word.starts_with('('),
            None => names[current].push(*word),
        }
        if marker.is_some() || current > 0 && word.ends_with(';') {
            current = names.len();
            names.push(Vec::new());
        } else if is_enclosed && depth == 0 {
            (current, is_enclosed) = (0, false);
        }
    }
    if names.len() == 1 {
        return Vec::new();
    }
    let is_name = |words: &&Vec<&str>| {
        words.first().is_some_and(|first| {
            !DESCRIPTIONS
                .iter()
                .any(|it| it.eq_ignore_ascii_case(first.trim_end_matches(')')))
        })
    };
    names
        .iter()
        .filter(is_name)
        .map(|it| trim(&it.join(" ")).to_owned())
        .collect()
}

/// The number of words of the marker with which `words` start.
fn marker_length(words: &[&str]) -> Option<usize> {
    let is_same = |word: &str, wanted: &str| {
        word.trim_matches(['(', '.', ',', ':'])
            .eq_ignore_ascii_case(wanted)
    };
    let enclosed = MARKERS_IN_PARENTHESES
        .iter()
        .filter(|_| words[0].starts_with('('));
    MARKERS.iter().chain(enclosed).find_map(|marker| {
        let mut rest = words.iter();
        let is_found = marker
            .split(' ')
            .all(|wanted| rest.next().is_some_and(|word| is_same(word, wanted)));
        is_found.then(|| words.len() - rest.len())
    })
}

fn trim(name: &str) -> &str {
    let name = name.trim_end_matches([',', ';', ' ', '-']);
    match name.matches(')').count() > name.matches('(').count() {
        true => name.strip_suffix(')').unwrap_or(name),
        false => name,
    }
}
