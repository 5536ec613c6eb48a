use crate::samples::Random;
use screening::{DEFAULT_THRESHOLD, Index, Lookup, TextKind, read_list};
use std::sync::Arc;

const SEPARATORS: [&str; 7] = ["", "", " ", " ", "-", ", ", "\n"];

fn index(name: &str, kind: &str) -> Index {
    let list = format!("name,kind\n\"{name}\",{kind}\n");
    Index::new([Arc::new(read_list(&[list.as_bytes()]).unwrap())])
}

/// Puts unknown words, and words that mean something to the matcher, on both sides of `name`.
fn surround(name: &str, random: &mut Random) -> String {
    let mut text = name.to_owned();
    for _ in 0..=random.below(5) {
        let word = random.word();
        let known = random.pick(&[
            "Ltd",
            "bin",
            "and",
            "7",
            "a b c",
            "Тверь",
            "東京",
            "حلب",
            "\u{301}",
        ]);
        let start = &word[..=random.below(6)];
        let added = random.pick(&[word.as_str(), start, known]);
        let parts = random.pick(&[[added, text.as_str()], [text.as_str(), added]]);
        text = parts.join(random.pick(&SEPARATORS));
    }
    text.to_uppercase()
}

/// Like [`surround`], but what touches the name cannot make a known word of it, as "M" does of "Ali".
fn surround_at_boundaries(name: &str, random: &mut Random) -> String {
    let [before, after] = [(); 2].map(|()| {
        let word = random.word();
        random.pick(&[" ", "7", &word]).to_owned()
    });
    surround(&format!("{before}{name}{after}"), random)
}

#[test]
fn no_surrounding_text_lowers_the_score_of_a_distinctive_name() {
    for seed in 0..400 {
        let mut random = Random(seed);
        let [first, second] = [(); 2].map(|()| random.word());
        let short = &second[..=random.below(3)];
        let names = [
            &format!("{first}x"),
            &format!("{first}x {short}"),
            &format!("{short} {first} S.A."),
            "Ali Hassan",
            "Орло Вантрек",
            "فاروق الدرباسي",
            "欧阳明岚",
        ];
        let name = random.pick(&names);
        let index = index(name, random.pick(&["individual", "entity", "vessel", "aircraft"]));
        for _ in 0..10 {
            let text = surround_at_boundaries(name, &mut random);
            assert_eq!(index.search(&text, 1.0).len(), 1, "seed {seed}: {name} in {text}");
        }
    }
}

#[test]
fn no_surrounding_text_hides_a_person_in_an_address() {
    let index = index("PAK, Ri Un", "individual");
    let lookup = Lookup::new(&index);
    for seed in 0..300 {
        let mut random = Random(seed);
        let text = surround_at_boundaries(random.pick(&["Pak Ri Un", "Ri Un Pak"]), &mut random);
        let hits = lookup.search(&index, TextKind::Address, &text, DEFAULT_THRESHOLD);
        assert_eq!(hits.len(), 1, "seed {seed}: {text}");
    }
}

#[test]
fn a_strict_threshold_finds_every_contained_name() {
    for seed in 0..400 {
        let mut random = Random(seed);
        let word = random.word();
        let start = &word[..2 + random.below(5)];
        let name = random.pick(&[start, "Anna", "Anna S", "Freedom"]);
        let index = index(name, "vessel");
        let text = surround(name, &mut random);
        assert_eq!(index.search(&text, 0.71).len(), 1, "seed {seed}: {text}");
        let text = surround(&format!(" {name} "), &mut random);
        assert_eq!(index.search(&text, 0.79).len(), 1, "seed {seed}: {text}");
    }
}

#[test]
fn a_short_or_ordinary_ship_name_stops_no_ordinary_text() {
    for (ship, text) in [
        ("Anna", "Anna Schmidt"),
        ("Daniel", "Daniel Lindqvist"),
        ("Artin", "Polina Martinez"),
        ("Justice", "Ministry of Justice court costs"),
        ("Ark", "monthly parking permit"),
    ] {
        assert_eq!(
            index(ship, "vessel").search(text, DEFAULT_THRESHOLD),
            [],
            "{text}"
        );
    }
}
