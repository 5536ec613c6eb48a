//! A `Searcher` must give exactly the results of `Lookup::search`, which has neither caches nor ceilings.

use crate::samples::Random;
use screening::{Index, Lookup, Searcher, TextKind, read_list};
use std::sync::Arc;

const THRESHOLDS: [f32; 6] = [0.0, 0.7, 0.71, 0.79, 0.8, 0.95];
#[rustfmt::skip]
const KNOWN_WORDS: &[&str] = &[
    "Ali", "Anna", "Maria", "Mohammed", "William", "Bill", "Jürgen", "Xiu", "Ivanovich", "Oil", "Ldt", "Ben", "Trading", "Bank",
    "International", "Ltd", "S.A.", "GmbH", "al", "bin", "de", "and", "&", ",", "Dr", "Invoice", "Hamburg", "Street", "12", "2021",
    "II", "V", "B.", "M", "Орлов", "فاروق", "欧阳", "김",
];

fn mutate(name: &str, vocabulary: &[String], random: &mut Random) -> String {
    let mut words: Vec<String> = name.split(' ').map(str::to_owned).collect();
    for _ in 0..random.below(4) {
        let position = random.below(words.len());
        let letters: Vec<char> = words[position].chars().collect();
        let (start, end) = letters.split_at(1 + random.below(letters.len()));
        let other = &vocabulary[random.below(vocabulary.len())];
        match random.below(8) {
            0 if words.len() > 1 => drop(words.remove(position)),
            1 => words[position] = letters[0].into(),
            2 => words[position] = start.iter().collect(),
            3 => {
                words[position] = start
                    .iter()
                    .chain(&[random.pick(&['e', 'h', 't', '0'])])
                    .chain(end.iter().skip(1))
                    .collect()
            }
            4 => words[position].push_str(other),
            5 => words.rotate_left(position),
            6 => words.insert(position, format!("and {other}")),
            _ => words.insert(position, other.clone()),
        }
    }
    words
        .join(random.pick(&[" ", " ", " ", " ", "-", ""]))
        .chars()
        .take(random.pick(&[35, 400]))
        .collect()
}

/// A list whose names share many words, and texts that resemble them.
fn sample() -> (Arc<Index>, Arc<Lookup>, Vec<String>) {
    let random = &mut Random(1);
    let mut vocabulary: Vec<String> = (0..80)
        .map(|_| random.word()[..4 + random.below(4)].to_owned())
        .collect();
    vocabulary.extend(KNOWN_WORDS.iter().map(|it| (*it).to_owned()));
    let (mut names, mut csv) = (Vec::new(), "name,kind\n".to_owned());
    for number in 0..200 {
        let more_words = if number % 100 == 0 {
            30
        } else {
            random.pick(&[0, 1, 1, 2, 2, 3, 6])
        };
        let mut name = vocabulary[random.below(90)].clone();
        for _ in 0..more_words {
            name = format!("{name} {}", vocabulary[random.below(vocabulary.len())]);
        }
        csv += &format!(
            "\"{name}\",{}\n",
            random.pick(&["individual", "individual", "entity", "vessel"])
        );
        names.push(name);
    }
    let mut list = read_list(&[csv.as_bytes()]).unwrap();
    for entry in list.entries.iter_mut().skip(1).step_by(7) {
        entry.names[0].is_weak = true;
    }
    let texts = (0..3_000).map(|number| {
        let parts = if number % 251 == 0 {
            20
        } else {
            random.pick(&[1, 1, 1, 2])
        };
        Vec::from_iter((0..parts).map(|_| mutate(&names[random.below(names.len())], &vocabulary, random)))
            .join(" ")
    });
    let index = Arc::new(Index::new([Arc::new(list)]));
    (index.clone(), Arc::new(Lookup::new(&index)), texts.collect())
}

/// Both searches share the tokenizer, the keys and the score, so only fixed results can reveal a change in those.
#[test]
fn the_results_of_the_reference_search_are_pinned() {
    let (index, lookup, texts) = sample();
    let mut digest = 0_u64;
    for (text, threshold) in texts.iter().zip(THRESHOLDS.into_iter().cycle()) {
        for hit in lookup.search(&index, TextKind::Name, text, threshold) {
            let line = format!("{} {} {}", hit.listed_name, hit.score, hit.explanation.concat());
            digest = line.bytes().fold(digest, |hash, byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            });
        }
    }
    assert_eq!(digest, 3_410_888_324_326_879_882);
}

#[test]
fn a_searcher_agrees_with_the_reference_with_empty_warm_and_tiny_caches() {
    let (index, lookup, texts) = sample();
    let searchers = THRESHOLDS.map(|threshold| {
        [0, 64 << 20].map(|bytes| Searcher::new(index.clone(), lookup.clone(), threshold, [7; 16], bytes))
    });
    for (text, (threshold, [tiny, large])) in texts.iter().zip(THRESHOLDS.iter().zip(&searchers).cycle()) {
        // A text that is clean as an address can be a hit as a name.
        for kind in [TextKind::Address, TextKind::FreeText, TextKind::Name] {
            let expected = lookup.search(&index, kind, text, *threshold);
            for searcher in [tiny, large, large] {
                assert_eq!(
                    searcher.search(kind, text, &|| false).unwrap(),
                    expected,
                    "{kind:?} at {threshold}: {text}"
                );
            }
        }
    }
}

/// A bound that is slightly too low loses only the hits just above the threshold.
#[test]
fn no_hit_is_pruned_at_the_highest_threshold_that_it_reaches() {
    let (index, lookup, texts) = sample();
    let searchers = Vec::from_iter((71..=100_u8).map(|percent| {
        let threshold = f32::from(percent) / 100.0;
        (
            threshold,
            Searcher::new(index.clone(), lookup.clone(), threshold, [7; 16], 0),
        )
    }));
    for text in texts.iter().filter(|it| it.len() < 100) {
        for hit in lookup.search(&index, TextKind::Name, text, 0.71) {
            let (threshold, searcher) = searchers.iter().rfind(|it| it.0 <= hit.score).unwrap();
            let expected = lookup.search(&index, TextKind::Name, text, *threshold);
            assert_eq!(
                searcher.search(TextKind::Name, text, &|| false).unwrap(),
                expected,
                "{threshold}: {text}"
            );
        }
    }
}

#[test]
fn a_cancelled_search_is_not_remembered_as_clean() {
    let index = Arc::new(Index::new([Arc::new(
        read_list(&[b"name\nOrlo Vantrek\n"]).unwrap(),
    )]));
    let searcher = Searcher::new(
        index.clone(),
        Arc::new(Lookup::new(&index)),
        0.8,
        [7; 16],
        1 << 20,
    );
    assert_eq!(searcher.search(TextKind::Name, "Orlo Vantreck", &|| true), None);
    assert_eq!(
        searcher
            .search(TextKind::Name, "Orlo Vantreck", &|| false)
            .unwrap()
            .len(),
        1
    );
}
