use crate::samples::{ALL, Random, gzip_members};
use screening::{compare, fuzz_list, read_list};

#[test]
fn mutated_lists_never_cause_a_panic() {
    const TOKENS: &[&str] = &[
        "\"",
        ",",
        ";",
        "\n",
        "<",
        ">",
        "</",
        "&",
        "&#0;",
        "<![CDATA[",
        "\u{1a}",
        "\u{feff}",
        "é",
        "(",
    ];
    let mut originals: Vec<Vec<u8>> = ALL.iter().map(|text| text.as_bytes().to_vec()).collect();
    originals.extend(ALL.map(|text| read_list(&[text.as_bytes()]).unwrap().encode()));
    originals.extend(gzip_members());
    let mut random = Random(7);
    for round in 0..6000 {
        let mut bytes = originals[round % originals.len()].clone();
        for _ in 0..=random.below(3) {
            let start = random.below(bytes.len() + 1);
            let end = bytes.len().min(start + random.below(3) * random.below(8));
            let replacement = match random.below(3) {
                0 => random.pick(TOKENS).into(),
                1 => vec![random.below(256) as u8; end - start],
                _ => bytes[start..end].repeat(random.below(3)),
            };
            bytes.splice(start..end, replacement);
        }
        fuzz_list(&bytes);
    }
}

#[test]
fn arbitrary_text_has_a_score_from_zero_to_one() {
    const PIECES: &[&str] = &[
        " ",
        " ",
        " ",
        ",",
        "/",
        "(",
        ")",
        "a",
        "x",
        "7",
        "al",
        "ltd",
        "orlo",
        "Я",
        "ال",
        "ﷺ",
        "金",
        "김",
        "\u{301}",
        "\u{202e}",
        "\u{a0}",
        "@",
        "xxxxxxxxxxxxxxxxxxxxxxxx",
        "ß",
        "क्",
    ];
    for seed in 0..600 {
        let mut random = Random(seed);
        let length = random.pick(&[3, 10, 200]);
        let [query, other] = [(); 2].map(|()| (0..length).map(|_| random.pick(PIECES)).collect::<String>());
        for listed in [&query, &other] {
            assert!(
                (0.0..=1.0).contains(&compare(&query, listed).score),
                "seed {seed}"
            );
        }
    }
}
