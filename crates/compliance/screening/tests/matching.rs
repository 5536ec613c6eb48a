use crate::samples::{Random, UN};
use screening::{DEFAULT_THRESHOLD, Index, compare, normalize, read_list};
use std::sync::Arc;

fn index(text: &str) -> Index {
    Index::new([Arc::new(read_list(&[text.as_bytes()]).unwrap())])
}

fn assert_verdicts(is_match: bool, pairs: &[(&str, &str)]) {
    let results = pairs
        .iter()
        .map(|(query, listed)| (query, listed, compare(query, listed)));
    let wrong: Vec<_> = results
        .filter(|result| (result.2.score >= DEFAULT_THRESHOLD) != is_match)
        .collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn other_scripts_and_romanizations_match() {
    assert_verdicts(
        true,
        &[
            ("Евгений Тарханов", "Yevgeny Tarkhanov"),
            ("Jewgenij Tarchanow", "Yevgeny Tarkhanov"),
            ("Νίκος Βαλτρέκης", "Nikos Valtrekis"),
            ("فاروق الدرباسي", "Farouk al-Darbasi"),
            ("Farooq Derbassi", "فاروق الدرباسي"),
            ("עמוס ברזילון", "Amos Barzilon"),
            ("欧阳明岚", "Ouyang Minglan"),
            ("백광람", "Paek Kwang Ram"),
        ],
    );
}

#[test]
fn other_forms_of_a_personal_name_match() {
    let queries = [
        "VANTREK, Mirela Dostrand",
        "Mirela Vantrek",
        "Mirela D. Vantrek",
        "Dr. Mirela Dostrand Vantrek",
        "Mirela Dostarnd Vantrek",
        "MirelaVantrek",
        "Mirela Dost Rand Vantrek",
        "Mirel Adostrand Vantrek",
    ];
    assert_verdicts(true, &queries.map(|query| (query, "VANTREK, Mirela Dostrand")));
    assert_verdicts(
        true,
        &[
            ("Bill Vantrek", "William Vantrek"),
            ("DARBASI, Ali Basit bin Ali", "DARBASI, Ali Basit bin Ali"),
            ("Abdulbasit Darbasi", "Abd al-Basit al-Darbasi"),
        ],
    );
}

#[test]
fn other_forms_of_a_company_name_match() {
    assert_verdicts(
        true,
        &[
            (
                "Quellmar Shipping L.L.C.",
                "Quellmar Shipping Limited Liability Company",
            ),
            ("ООО \"Вантрек\"", "Vantrek Ltd"),
            ("Quellmar", "Quellmar GmbH"),
            ("Quell & Bram Intl", "Quell and Bram International"),
        ],
    );
}

#[test]
fn disguised_names_match() {
    let padded = format!(
        "Vantrek {} Mirela Vantrek {}",
        "lorem ipsum ".repeat(200),
        "dolor ".repeat(200)
    );
    let queries = [
        "Mi\u{200b}re\u{ad}la Van\u{2060}trek",
        "Mirela\u{200b}Vantrek",
        "Mіrеlа Vаntrеk",
        "Ｍｉｒｅｌａ 𝐕𝐚𝐧𝐭𝐫𝐞𝐤",
        "M1rela V@ntr3k",
        "M i r e l a V a n t r e k",
        "V.a.n.t.r.e.k  M.i.r.e.l.a",
        "\u{202e}kertnav alerim",
        "Invoice 4471 consulting Mirela Vantrek second quarter",
        &padded,
    ];
    assert_verdicts(true, &queries.map(|query| (query, "Mirela Vantrek")));
    assert_verdicts(true, &[("ТОМАС ВЕКНОР", "Tomac Bekhop")]);
}

#[test]
fn different_parties_do_not_match() {
    assert_verdicts(
        false,
        &[
            ("Ilka Vantrek", "Mirela Vantrek"),
            ("K. Vantrek", "Mirela Vantrek"),
            ("Vantrek", "Mirela Vantrek"),
            ("Mirela Ilka Vantrek", "Mirela Dostrand Vantrek"),
            ("Mohammed Ali", "Mohammed Ali Darbasi"),
            ("Faruq bin Basit al-Darbasi", "Basit bin Faruq al-Darbasi"),
            ("Quellmar Oil Company", "Quellmar Steel Company"),
            ("Shipping Company", "Quellmar Shipping Company"),
            ("Quellmar Oil Norvia Ltd", "Quellmar Oil Ltd"),
            ("Quellmar Norvia S.A.", "Quellmar S.A."),
            ("欧阳明峦", "欧阳明岚"),
            ("백왕람", "Paek Kwang Ram"),
            ("", ""),
            ("--", "Mirela Vantrek"),
        ],
    );
}

#[test]
fn surrounding_text_never_lowers_the_score_of_a_hit() {
    let texts = [
        "Caracas",
        "La Paz",
        "12 Harbour Road",
        "c/o Lindqvist Ltd",
        "invoice 4471 for steel",
        "P.O. Box 7",
        "Москва",
        &"lorem ipsum ".repeat(23),
    ];
    let mut hits = 0;
    for seed in 0..300 {
        let mut random = Random(seed);
        let [given, middle, first, second] = [(); 4].map(|()| random.word());
        let person = format!("{first} {second}, {given} {middle}");
        let company = format!("{first} {second} International {middle} Shipping S.A.");
        let forms = [
            (format!("{given} {middle} {first} {second}"), &person),
            (format!("{given} {first}"), &person),
            (format!("{first}, {given}"), &person),
            (format!("{given}x {first} {second}"), &person),
            (format!("{given} and Polina {first}"), &person),
            (company.clone(), &company),
            (company[..35].to_owned(), &company),
        ];
        let (name, listed) = &forms[random.below(forms.len())];
        let alone = compare(name, listed).score;
        if alone < DEFAULT_THRESHOLD {
            continue;
        }
        hits += 1;
        let (before, after) = (random.pick(&texts), random.pick(&texts));
        let separator = random.pick(&[" ", ", ", "\n", " - "]);
        for parts in [&[before, name][..], &[name, after], &[before, name, after]] {
            let query = parts.join(separator);
            let found = compare(&query, listed);
            assert!(found.score >= alone, "seed {seed}: {query} | {listed}: {found:?}");
        }
    }
    assert!(hits > 270, "{hits}");
}

#[test]
fn either_holder_of_a_joint_account_matches() {
    let listed = "ZARUBANOV, Viktor Olegovich";
    let queries = [
        "Viktor and Polina Zarubanov",
        "Polina and Viktor Zarubanov",
        "Viktor & Anna Lena Zarubanov, Riga",
        "Viktor and/or Polina Zarubanov",
        "Zarubanov, Polina und Viktor",
    ];
    assert_verdicts(true, &queries.map(|query| (query, listed)));
    let others = [
        "Viktor E. Zarubanov",
        "Viktor and Polina Lindqvist",
        "Viktor Lindqvist and Polina Zarubanov",
    ];
    assert_verdicts(false, &others.map(|query| (query, listed)));
}

#[test]
fn truncated_names_match() {
    for listed in [
        "COMPANIA ZARUBAN DE NAVEGACION EXPORTADORA",
        "Public Joint Stock Company Quellmarneftegaz Vantrek Scientific and Production Association",
        "QUINTANAR BELLOZO, Evaristo Maximiliano Dostrand",
    ] {
        let index = index(&format!("name\n\"{listed}\"\n"));
        for end in 33..listed.len() {
            assert_eq!(
                index.search(&listed[..end], DEFAULT_THRESHOLD).len(),
                1,
                "{}",
                &listed[..end]
            );
        }
    }
    assert_verdicts(true, &[("Evaristo Quint", "Evaristo Quintanar")]);
    assert_verdicts(
        false,
        &[
            ("Quellm", "Quellmarneftegaz"),
            (
                "COMPANIA ALDERON DE SEGUROS GENERAL",
                "COMPANIA ZARUBAN DE NAVEGACION EXPORTADORA",
            ),
        ],
    );
}

#[test]
fn a_span_matches_unless_it_is_a_fragment_of_another_name() {
    assert_verdicts(
        true,
        &[
            ("Evaristo Quintanar Caracas", "Evaristo Quintanar Bellozo"),
            ("Quellmar, Hamburg", "Quellmar Shipping Ltd"),
            ("P-813 Hamburg", "P-813"),
        ],
    );
    assert_verdicts(
        false,
        &[
            ("Evaristo Montalvo, Caracas", "QUINTANAR BELLOZO, Evaristo"),
            ("Ilka Vantrek, Hamburg", "Hamburg Trading Ltd"),
            ("Faruq Basit al-Mosuli", "Faruq Basit al-Darbasi"),
            ("Ilka Dostrand c/o Vantrek", "Orlo Vantrek"),
        ],
    );
}

#[test]
fn a_second_given_name_is_not_taken_for_a_surname() {
    for (list, query, is_hit) in [
        ("name\nEvaristo Luis Bellozo", "Evaristo Luis Tinwick", false),
        ("name\nEvaristo Orlo Bellozo", "Evaristo Orlo Tinwick", true),
        ("name\nEvaristo Orlo Bellozo", "Evaristo Orlo Montalvo", false),
        (
            "name\nEvaristo Orlo Bellozo\nOrlo Vantrek\nOrlo Brumhalt",
            "Evaristo Orlo Tinwick",
            false,
        ),
        (
            "name,surname\nEvaristo Orlo,Bellozo",
            "Evaristo Orlo Tinwick",
            false,
        ),
        (
            "name,surname\nIlka,Vantrek Brumhalt",
            "Ilka Vantrek Tinwick",
            true,
        ),
    ] {
        let hits = index(list).search(query, DEFAULT_THRESHOLD);
        assert_eq!(!hits.is_empty(), is_hit, "{query} in {list}");
    }
}

#[test]
fn a_town_without_a_delimiter_hides_no_name() {
    let index = index("name,kind\nViktor Zarubanov,individual\nChristina,vessel\nQuellmar Oil Ltd,entity\n");
    for (query, hits) in [
        ("VIKTOR ZARUBANOVTINWICK", 1),
        ("VIKTOR ZARUBANOVRIGA LATVIA", 1),
        ("TINWICKVIKTOR ZARUBANOV", 1),
        ("VIKTORZARUBANOVTINWICK", 1),
        ("QUELLMAR OIL LTDTINWICK", 1),
        ("CHRISTINAHONG KONG", 1),
        ("Christina Bandar Abbas", 1),
        ("POLINA ZARUBANOVTINWICK", 0),
        ("Christina Cardenas", 0),
        ("Christinaland", 0),
        ("Quellmar Oil Dubai Ltd", 0),
    ] {
        assert_eq!(index.search(query, DEFAULT_THRESHOLD).len(), hits, "{query}");
    }
}

#[test]
fn an_entry_has_one_hit_which_explains_itself() {
    let hits = index(UN).search("Mr Vantrek Orloo", DEFAULT_THRESHOLD);
    assert_eq!(hits.len(), 1);
    assert_eq!(
        (&*hits[0].reference, &*hits[0].listed_name),
        ("XXi.001", "ORLO VANTRÉK")
    );
    for word in ["\"Mr\"", "\"Orloo\"", "\"VANTRÉK\""] {
        assert!(
            hits[0].explanation.concat().contains(word),
            "{:?}",
            hits[0].explanation
        );
    }
}

#[test]
fn a_short_weak_alias_alone_is_not_a_hit() {
    assert_eq!(index(UN).search("Heron", DEFAULT_THRESHOLD), []);
    assert_eq!(index(UN).search("Heron", 0.7).len(), 1);
}

#[test]
fn the_index_can_be_shared_between_threads() {
    let index = Arc::new(index(UN));
    let search = std::thread::spawn(move || index.search("Orlo Vantrek", DEFAULT_THRESHOLD).len());
    assert_eq!(search.join().unwrap(), 1);
}

#[test]
fn any_one_typing_error_in_a_full_name_is_found() {
    for seed in 0..500 {
        let mut random = Random(seed);
        let listed = format!("{} {}", random.word(), random.word());
        let mut letters: Vec<char> = listed.chars().collect();
        let position = random.below(letters.len() - 1);
        match random.below(4) {
            0 => letters.swap(position, position + 1),
            1 => letters.insert(position, random.pick(&['a', 'k', 'x'])),
            2 => letters[position] = random.pick(&['a', 'k', 'x']),
            _ => drop(letters.remove(position)),
        }
        assert_verdicts(true, &[(&String::from_iter(letters), &listed)]);
    }
}

#[test]
fn a_search_finds_exactly_what_comparing_with_each_name_finds() {
    let mut random = Random(1);
    let mut words: Vec<String> = (0..6).map(|_| random.word()).collect();
    words.extend(
        [
            "al", "ali", "bin", "ben", "k", "dr", "bank", "ltd", "sa", "2", "invoice",
        ]
        .map(String::from),
    );
    let mut name = || {
        (0..=random.below(4))
            .map(|_| &*words[random.below(words.len())])
            .collect::<Vec<_>>()
            .join(" ")
    };
    let listed: Vec<String> = (0..60).map(|_| name()).collect();
    let rows: String = listed
        .iter()
        .enumerate()
        .map(|(number, name)| format!("{name},{number}\n"))
        .collect();
    let index = index(&format!("name,reference\n{rows}"));
    for query in (0..150).map(|_| name()) {
        let scores = listed
            .iter()
            .enumerate()
            .map(|(number, name)| (number.to_string(), compare(&query, name).score));
        let mut expected: Vec<_> = scores.filter(|(_, score)| *score >= DEFAULT_THRESHOLD).collect();
        expected.sort_by(|left, right| right.1.total_cmp(&left.1));
        let hits = index.search(&query, DEFAULT_THRESHOLD).into_iter();
        assert_eq!(
            hits.map(|hit| (hit.reference, hit.score)).collect::<Vec<_>>(),
            expected,
            "{query} in {listed:?}"
        );
    }
    for name in &listed {
        assert_eq!(compare(name, name).score, 1.0, "{name}");
    }
}

#[test]
fn the_canonical_form_ignores_case_spacing_punctuation_and_accents() {
    assert_eq!(normalize(" Ørlo  O’Van-Trék, Straße 2."), "orloovantrekstrasse2");
    assert_eq!(normalize("فَارُوق"), "فاروق");
    assert_ne!(normalize("明岚"), normalize("明兰"));
    for character in '\0'..'\u{3000}' {
        let name = format!("a{character}b");
        let canonical = normalize(&name);
        assert_eq!(normalize(&name.to_lowercase()), canonical, "{character:?}");
        assert_eq!(
            normalize(&format!("A\u{301} {character}-B")),
            canonical,
            "{character:?}"
        );
        assert_eq!(normalize(&canonical), canonical, "{character:?}");
    }
}

#[test]
fn no_amount_of_padding_hides_a_name() {
    let mut random = Random(7);
    let long = [(); 30].map(|()| random.word()).join(" ");
    let longest = [(); 47].map(|()| random.word()).join(" ");
    for (name, listed) in [
        ("Mirela Vantrek", "Mirela Vantrek"),
        ("M. and Polina Vantrek", "Mirela Vantrek"),
        ("Vantrek, Polina & M.", "Mirela Vantrek"),
        (&long, &long),
        (&longest, &longest),
    ] {
        let index = index(&format!("name\n{listed}\n"));
        let score = |text: &str| index.search(text, DEFAULT_THRESHOLD).first().map(|hit| hit.score);
        let alone = score(name);
        assert!(alone.is_some(), "{name}");
        for words in 0..85 {
            let padded = format!("{}, {name}, {}", "lorem ".repeat(words), "ipsum ".repeat(25));
            assert!(score(&padded) >= alone, "{name} after {words} words");
        }
    }
}

#[test]
fn everyday_words_hit_only_as_the_whole_listed_name() {
    for (ordinary, listed) in [
        ("Maria Schäfer", "Chafer"),
        ("Weber Media GmbH", "Media-Invest OOO"),
        ("Butler Capital S.A.", "Capital S.A.L."),
        (
            "Nordic Import Export S.A.",
            "Quellmar Machinery Import/Export Corporation",
        ),
        ("12 Main Street", "Main Street 1095 Pty Ltd"),
        ("Avenida Jorge Quintanar, 77", "QUINTANAR BELLOZO, Jorge"),
    ] {
        assert_verdicts(false, &[(ordinary, listed)]);
        assert_verdicts(true, &[(&format!("Weber {listed} Leeds"), listed)]);
    }
}

#[test]
fn a_missing_surname_and_further_text_together_hide_nobody() {
    for listed in [
        "Evaristo QUINTANAR ECHAVARRI",
        "QUINTANAR ECHAVARRI, Evaristo",
        "Evaristo Quintanar Echavarri",
    ] {
        for text in [
            " Calle Real 12 Toledo",
            " Hauptstrasse 5",
            " Church Lane 4",
            " consulting fee",
            "TINWICK",
            "ULM",
            "DE",
        ] {
            assert_verdicts(
                true,
                &[(&format!("Evaristo Quintanar{text}").to_uppercase(), listed)],
            );
        }
    }
}

#[test]
fn another_legal_form_hides_no_company() {
    let forms = [
        "S.A. de C.V.",
        "S. de R.L. de C.V.",
        "y Cia. S. en C.",
        "GmbH & Co. KG",
        "FZ-LLC",
        "S.L.",
        "C.A.",
        "Sp. z o.o.",
        "Ltd",
    ];
    for listed in forms {
        for other in forms.into_iter().chain([""]) {
            assert_verdicts(
                true,
                &[(
                    &format!("Quellmar Foods {other}"),
                    &format!("Quellmar Foods, {listed}"),
                )],
            );
        }
    }
}

#[test]
fn ordinary_words_and_personal_names_hit_no_organization() {
    for (listed, kind, ordinary, hit) in [
        (
            "Amina",
            "vessel",
            "Dinner with Amina",
            "Port dues of the tanker Amina",
        ),
        (
            "Horizon",
            "vessel",
            "Horizon Immobilien S.r.l.",
            "Horizon, Limassol",
        ),
        ("Hamoon", "vessel", "Hamann 376617", "Hamoon 376617"),
        ("Sebastiano", "entity", "Sebastiano Renzi", "Sebastiano, Hamburg"),
        (
            "Valladares Ltda.",
            "entity",
            "Carmen Valladares Vargas",
            "Valladares GmbH",
        ),
        (
            "Gomez Marin Ltda.",
            "entity",
            "Marcela Maria Gomez",
            "Gomez Marin",
        ),
        ("Jin Teng", "vessel", "桃子 近藤", "Jin Teng"),
        (
            "Lerma Trading S.A.",
            "entity",
            "Lerma 981206",
            "Lerma Trading 981206",
        ),
        (
            "Golden Resources Trading LLC",
            "entity",
            "Golden Trading LLC",
            "Golden Resources Trading Ltd",
        ),
        ("OOO KBK Bank", "entity", "KBC Bank", "KBK Bank"),
        (
            "Agricultural Bank",
            "entity",
            "Agricultural Bank of China",
            "Agricultural Bank of Iran",
        ),
        (
            "Agricultural Bank",
            "entity",
            "China Agricultural Bank",
            "China Agricultural Bank for Agricultural Bank",
        ),
        (
            "Quellmar Front/Bangladesh",
            "entity",
            "Holiday in Bangladesh",
            "Quellmar Front",
        ),
        (
            "Foreign Trade Bank (FTB)",
            "entity",
            "Bank for Foreign Trade of Vietnam",
            "Bank for Foreign Trade",
        ),
        (
            "Korea United Development Bank",
            "entity",
            "Korea Development Bank",
            "Korea United Development",
        ),
        (
            "Islamic National Bank",
            "entity",
            "Abu Dhabi Islamic Bank",
            "Abu Dhabi Islamic National Bank",
        ),
        ("HM", "entity", "Direct debit H&M 266644", "HM"),
        ("AQI", "entity", "REF AN83I1AQI7", "REF 83 AQI"),
        (
            "ADF",
            "entity",
            "18e765b6-a416-4f7f-aa6d-562dc36adf13",
            "18e765b6-a416-4f7f ADF",
        ),
        (
            "Quintanar, Miguel Angel",
            "individual",
            "Dinner with Miguel Angel",
            "Dinner with Miguel Quintanar",
        ),
        (
            "Quintanar Bellozo, Jorge",
            "individual",
            "Calle de Jorge Quintanar 1",
            "Jorge Quintanar, Calle Real 1",
        ),
    ] {
        let index = index(&format!("name,kind,country\n\"{listed}\",{kind},Iran\n"));
        assert_eq!(index.search(ordinary, DEFAULT_THRESHOLD), [], "{ordinary}");
        assert_eq!(index.search(hit, DEFAULT_THRESHOLD).len(), 1, "{hit}");
    }
}
