use crate::samples::*;
use screening::{List, Source, read_list};

fn read(text: &str) -> List {
    read_list(&[text.as_bytes()]).unwrap()
}

fn code(files: &[&[u8]]) -> &'static str {
    read_list(files).map_or_else(|error| error.code(), |_| "accepted")
}

/// One line for the list and one for each entry. A tilde marks a weak alias.
fn outline(list: &List) -> Vec<String> {
    let entries = list.entries.iter().map(|entry| {
        let names = entry
            .names
            .iter()
            .map(|name| format!("{}{}", if name.is_weak { "~" } else { "" }, name.text));
        let names = names.collect::<Vec<_>>().join("|");
        format!(
            "{} {} {names} [{}]",
            entry.reference,
            entry.kind.name(),
            entry.programs.join(" ")
        )
    });
    let heading = format!(
        "{} {}",
        list.source,
        list.published.as_deref().unwrap_or("undated")
    );
    [heading].into_iter().chain(entries).collect()
}

#[test]
fn each_format_is_detected_and_read() {
    let un_person = "XXi.001 individual ORLO VANTRÉK|Орло Вантрек|Orlo Vantrik|Orlo Wantrek|~Heron [North]";
    let uk = ["uk 2031-03-04", "NOR1 vessel QUELLMAR|Квелмар|~HERON [North]"];
    let cases: [(&str, &[&str]); 8] = [
        (
            UN,
            &["un 2031-03-04", un_person, "XXe.001 entity QUELL & BRAM []"],
        ),
        (
            OFAC_XML,
            &["ofac 2031-03-04", "7 individual Orlo VANTREK|~HERON [NORTH]"],
        ),
        (
            EU_XML,
            &["eu 2031-03-04", "EU.1.2 individual Orlo Vantrek|~Heron [NORTH]"],
        ),
        (
            EU_CSV,
            &["eu 2031-03-04", "EU.1.2 individual Orlo Vantrek [NORTH]"],
        ),
        (
            OFSI,
            &["uk 2031-03-04", "41 individual Orlo VANTRÉK|Orlo VANTRIK [North]"],
        ),
        (UK_CSV, &uk),
        (UK_XML, &[uk[0], "NOR1 vessel QUELLMAR|~HERON|Квелмар [North]"]),
        (
            CUSTOM,
            &[
                "custom undated",
                "A individual Orlo Vantrék|Orlo Heron []",
                "quellmar entity Quellmar []",
            ],
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(outline(&read(text)), expected);
    }
}

#[test]
fn ofac_files_are_combined_in_any_order() {
    let mut files = [SDN, ALT, ADD, COMMENTS].map(str::as_bytes);
    for _ in 0..files.len() {
        files.rotate_left(1);
        let person = "7 individual VANTREK, Orlo|~O'HERON|~GREY STORK [NORTH SOUTH]";
        let expected = ["ofac undated", person, "9 entity QUELLMAR|QUELLMAR LINES [NORTH]"];
        assert_eq!(outline(&read_list(&files).unwrap()), expected);
    }
}

#[test]
fn the_consolidated_ofac_list_is_recognized_by_its_programs() {
    assert_eq!(
        read(&OFAC_XML.replace("NORTH", "NS-PLC")).source,
        Source::OfacConsolidated
    );
}

#[test]
fn files_that_do_not_form_one_list_are_rejected() {
    let other_edition = ALT.replace("9,1", "10,1");
    for files in [&[ALT][..], &[SDN, SDN], &[SDN, UN], &[SDN, &other_edition]] {
        let files: Vec<_> = files.iter().map(|file| file.as_bytes()).collect();
        assert_eq!(code(&files), "SCR-0006");
    }
}

#[test]
fn resaved_files_give_the_same_list() {
    for text in ALL {
        let mut variants: Vec<Vec<u8>> = vec![
            format!("\u{feff}{text}").into(),
            text.replace('\n', "\r\n").into(),
            text.replace('\n', "\r").into(),
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect(),
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_be_bytes)
                .collect(),
            encoding_rs::WINDOWS_1252
                .decode(text.as_bytes())
                .0
                .into_owned()
                .into(),
        ];
        if [OFSI, UK_CSV, CUSTOM].contains(&text) {
            variants.push(format!("sep=;\n{}", text.replace(',', ";")).into());
            variants.push(text.replace(',', "\t").into());
            variants.push(text.replace('\n', ",,\n,,,\n").into());
        }
        for (number, variant) in variants.iter().enumerate() {
            assert_eq!(read_list(&[variant]), Ok(read(text)), "variant {number}");
        }
    }
    assert_eq!(
        read_list(&[&encoding_rs::WINDOWS_1252.encode(OFSI).0]),
        Ok(read(OFSI))
    );
}

#[test]
fn a_named_encoding_shows_its_names_and_leaves_a_publishers_file_alone() {
    let read_as =
        |file: &[u8], label: &str| screening::read_list_with_warnings(&[file], label.parse().ok()).unwrap();
    let own = encoding_rs::WINDOWS_1250
        .encode("name\nJan Nowak\nŁukasz Wałęsa\n")
        .0;
    for (label, name) in [
        ("windows-1250", r#""Łukasz", "Wałęsa""#),
        ("windows-1252", r#""£ukasz", "êsa""#),
    ] {
        let (_, warnings) = read_as(&own, label);
        assert!(
            warnings[0].contains(name) && !warnings[0].contains("Nowak"),
            "{warnings:?}"
        );
    }
    for file in [encoding_rs::WINDOWS_1252.encode(OFSI).0, OFSI.as_bytes().into()] {
        assert_eq!(read_as(&file, "windows-1251").0, read(OFSI));
    }
}

#[test]
fn a_truncated_file_is_never_a_shorter_list() {
    for text in [UN, OFAC_XML, SDN, EU_XML, UK_XML, OFSI] {
        // OFSI's format has no end marker, so a cut between rows leaves a valid file.
        for length in
            (0..text.len()).filter(|&length| text != OFSI || !text.as_bytes()[..length].ends_with(b"\n"))
        {
            assert_ne!(
                code(&[&text.as_bytes()[..length]]),
                "accepted",
                "{length} bytes of {text}"
            );
        }
    }
}

#[test]
fn a_rejection_has_the_code_of_its_cause() {
    let cases: [(Vec<u8>, &str); 17] = [
        (" \n".into(), "SCR-0001"),
        ("name\n".into(), "SCR-0001"),
        ("<export/>".into(), "SCR-0001"),
        ("Orlo Vantrek\n".into(), "SCR-0002"),
        ("PK\x03\x04".into(), "SCR-0002"),
        ("<html></html>".into(), "SCR-0002"),
        (
            format!("<!DOCTYPE a [<!ENTITY b \"c\">]>{OFAC_XML}").into(),
            "SCR-0002",
        ),
        (
            encoding_rs::WINDOWS_1251.encode("name\nОрло Вантрек\n").0.into(),
            "SCR-0003",
        ),
        (
            encoding_rs::WINDOWS_1250.encode("name\nŁukasz Wałęsa\n").0.into(),
            "SCR-0003",
        ),
        ([OFSI.as_bytes(), "é".as_bytes(), b"\xe9"].concat(), "SCR-0003"),
        (OFAC_XML.replace(">1<", ">2<").into(), "SCR-0004"),
        (OFAC_XML.replace("Orlo", "&orlo;").into(), "SCR-0004"),
        (OFAC_XML.repeat(2).into(), "SCR-0004"),
        ("name\n\"Orlo\nIlka\n".into(), "SCR-0004"),
        ("name\n???? ???????\n".into(), "SCR-0004"),
        (format!("name\n{}", "a".repeat(5000)).into(), "SCR-0005"),
        (format!("<export>{}", "<a>".repeat(100)).into(), "SCR-0005"),
    ];
    for (bytes, expected) in cases {
        assert_eq!(code(&[&bytes]), expected, "{}", String::from_utf8_lossy(&bytes));
    }
    for (row, cause) in [
        (
            "2,\u{1b}[32mIlka Brumhalt\u{1b}[0m",
            "line 3: the invisible character U+001B",
        ),
        ("-,", "line 3: the name is empty"),
    ] {
        let text = format!("reference,name\n1,Orlo Vantrek\n{row}\n");
        let message = read_list(&[text.as_bytes()]).unwrap_err().to_string();
        assert!(message.contains(cause), "{message}");
    }
}

#[test]
fn gzip_is_read_and_verified() {
    let members = gzip_members();
    let list = read_list(&[&members.concat()]).unwrap();
    let name = |position: usize| list.entries[position].names[0].text.as_str();
    assert_eq!(
        [name(39), name(40), name(41)],
        ["Orlo Vantrek 1521", "Mirela Dostrand", "Ilka Brumhalt"]
    );
    let whole = read_list(&[&members[0]]);
    for position in 2..members[0].len() {
        assert_eq!(code(&[&members[0][..position]]), "SCR-0004");
        let mut damaged = members[0].clone();
        damaged[position] ^= 1;
        let result = read_list(&[&damaged]);
        assert!(result.is_err() || result == whole, "byte {position}");
    }
}

#[test]
fn a_stored_list_decodes_to_itself_and_only_when_whole() {
    for list in ALL.map(read) {
        let bytes = list.encode();
        assert!((0..bytes.len()).all(|length| List::decode(&bytes[..length]).is_err()));
        assert_eq!(List::decode(&bytes), Ok(list));
    }
}

#[test]
fn the_stored_form_and_the_source_names_are_stable() {
    let list = read("name,reference,kind\nAb,7,ship\n");
    assert_eq!(list.encode(), b"SQSL\x01\x06custom\0\x01\x017\x02\x01\x02Ab\0\0");
    assert_eq!(List::decode(b"SQSL\x02").unwrap_err().code(), "SCR-0007");
    for source in Source::ALL {
        assert_eq!(source.name().parse(), Ok(source));
        assert_eq!(serde_json::to_value(source).unwrap(), source.name());
    }
}
