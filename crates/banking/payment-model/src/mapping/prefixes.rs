//! Finds the rules whose patterns match the start of a text, without trying every rule.

/// This many patterns are tried one by one.
const SCANNED_MAX: usize = 8;

/// Patterns with the positions of their rules, in the order of the patterns.
#[derive(Debug, Default)]
pub(super) struct PrefixIndex(Vec<(String, usize)>);

impl FromIterator<(String, usize)> for PrefixIndex {
    fn from_iter<I: IntoIterator<Item = (String, usize)>>(patterns: I) -> Self {
        let mut patterns = Vec::from_iter(patterns);
        patterns.sort_unstable();
        Self(patterns)
    }
}

impl PrefixIndex {
    /// Keeps only the first rule of each pattern.
    pub(super) fn without_repeats(mut self) -> Self {
        self.0.dedup_by(|later, first| later.0 == first.0);
        self
    }

    /// The position of the first rule that matches.
    pub(super) fn first_match(&self, text: &str) -> Option<usize> {
        let mut first = None;
        self.for_each_match(text, |rule| first = Some(rule.min(first.unwrap_or(rule))));
        first
    }

    /// Visits the positions of the rules that match, in any order.
    pub(super) fn for_each_match(&self, text: &str, mut visit: impl FnMut(usize)) {
        // The patterns of a group share their first `matched` bytes, and `rest` follows what those have matched.
        let (mut next, mut groups) = (Some((self.0.as_slice(), 0, text)), Vec::new());
        while let Some((patterns, matched, rest)) = next.take().or_else(|| groups.pop()) {
            let first_letter = |pattern: &(String, usize)| pattern.0[matched..].chars().next();
            let (scanned, searched) = patterns.split_at(match patterns.len() {
                count @ ..=SCANNED_MAX => count,
                _ => patterns.partition_point(|it| first_letter(it).is_none()),
            });
            for (pattern, rule) in scanned {
                if matches_prefix(&pattern[matched..], rest) {
                    visit(*rule);
                }
            }
            let mut letters = rest.chars();
            let Some(letter) = letters.next().filter(|_| !searched.is_empty()) else {
                continue;
            };
            for expected in std::iter::once('?').chain((letter != '?').then_some(letter)) {
                let start = searched.partition_point(|it| first_letter(it) < Some(expected));
                let end = searched.partition_point(|it| first_letter(it) <= Some(expected));
                groups.push((
                    &searched[start..end],
                    matched + expected.len_utf8(),
                    letters.as_str(),
                ));
            }
        }
    }
}

/// `?` matches any single character, such as an IBAN check digit.
pub(super) fn matches_prefix(pattern: &str, text: &str) -> bool {
    let mut letters = text.chars();
    pattern.chars().all(|expected| {
        letters
            .next()
            .is_some_and(|letter| expected == '?' || expected == letter)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts through all texts over four letters, shortest first.
    fn text(number: usize) -> String {
        match number.checked_sub(1) {
            None => String::new(),
            Some(rest) => text(rest / 4) + ["1", "?", "A", "ж"][rest % 4],
        }
    }

    #[test]
    fn the_index_finds_what_a_scan_of_all_rules_finds() {
        for (count, step) in [(5, 7), (40, 11), (400, 3), (400, 1)] {
            let patterns = Vec::from_iter((1..count).map(|it| text(it * step % 341)));
            let index = || PrefixIndex::from_iter(patterns.iter().cloned().zip(0..));
            let (all, first) = (index(), index().without_repeats());
            for given in (0..400).map(text) {
                let expected =
                    Vec::from_iter((0..patterns.len()).filter(|it| matches_prefix(&patterns[*it], &given)));
                let mut found = Vec::new();
                all.for_each_match(&given, |it| found.push(it));
                found.sort_unstable();
                assert_eq!(found, expected, "{given}");
                assert_eq!(first.first_match(&given), expected.first().copied(), "{given}");
            }
        }
    }
}
