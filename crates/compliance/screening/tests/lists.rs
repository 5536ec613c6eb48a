//! What lists say besides names, and how identifiers and addresses are screened.

use crate::samples::*;
use screening::{DEFAULT_THRESHOLD, Details, Index, List, Lookup, Source, TextKind, read_list_with_warnings};
use std::sync::Arc;

fn read(text: &str) -> (List, Vec<String>) {
    read_list_with_warnings(&[text.as_bytes()], None).unwrap()
}

fn assert_hits(list: &str, kind: TextKind, cases: &[(&str, usize)]) {
    let index = Index::new([Arc::new(read(list).0)]);
    let lookup = Lookup::new(&index);
    for (text, count) in cases {
        assert_eq!(
            lookup.search(&index, kind, text, DEFAULT_THRESHOLD).len(),
            *count,
            "{text}"
        );
    }
}

#[test]
fn a_title_with_the_word_name_is_not_taken_for_the_header() {
    let list = "Name;Fraud team;\nDate;2026-11-30;\n;;\nreference;name;country\nFR-B;Quellmar Vantrek;PL\n";
    assert_eq!(read(list).0.entries.len(), 1);
    assert_hits(list, TextKind::Name, &[("Quellmar Vantrek", 1)]);
    let unclear = "Name;Fraud team\nnotes;name\nnew;Quellmar Vantrek\n";
    let error = read_list_with_warnings(&[unclear.as_bytes()], None)
        .err()
        .unwrap();
    assert!(error.to_string().contains("could both be the header"), "{error}");
}

#[test]
fn a_list_of_one_column_may_have_titles_that_cannot_be_names() {
    let clean = "name\nVantrek, Orlo\nQuellmar Trading\n";
    for titles in [
        "Sanctions list\n",
        "Fraud team\n\n",
        "Blocked parties, Almaty\nAs of: 2026-11-30\n",
    ] {
        assert_eq!(read(&format!("{titles}{clean}")), read(clean), "{titles}");
    }
    let sorted = "Bram Heron\nName\nOrlo Vantrek\n";
    let error = read_list_with_warnings(&[sorted.as_bytes()], None).err().unwrap();
    assert!(error.to_string().contains("a title or a name"), "{error}");
}

#[test]
fn identifiers_match_exactly_and_an_institution_includes_its_branches() {
    let list = "name,bic,account\nQuellmar,QUELDEFFXXX;BRAMGB2L123,0012-345\n,,DE89 3704 0044 0532 0130 00\n";
    let cases = [
        ("queldeff", 1),
        ("QUELDEFF500", 1),
        ("QUELDEFX", 0),
        ("BRAMGB2L123", 1),
        ("BRAMGB2L", 0),
        ("BBAN:12345", 1),
        ("123456", 0),
        ("DE89370400440532013000", 1),
        ("DE89370400440532013001", 0),
    ];
    assert_hits(list, TextKind::Identifier, &cases);
    assert_hits(list, TextKind::Name, &cases);
}

#[test]
fn an_address_hits_a_party_but_not_a_town() {
    let list = "name,kind,alias\nOrlo Vantrek,,Dostrand\nPort Brumhalt,vessel,\nQuellmar Ltd,entity,\n";
    let cases = [
        ("c/o Orlo Vantrek", 1),
        ("Orlo Vantrek, 5 Mill Road", 1),
        ("C/O Quellmar, 5 Mill Road", 1),
        ("5 Mill Road, Dostrand", 0),
        ("Port Brumhalt", 0),
        ("1234 Quellmar", 0),
    ];
    assert_hits(list, TextKind::Address, &cases);
}

#[test]
fn identifiers_are_found_in_remarks() {
    for (remark, expected) in [
        ("SWIFT: QUEL DEFF. BRAMHALT is its owner.", "QUELDEFF"),
        (
            "SWIFT/BIC codes QUELDEFF, QUELGB2L123 (London)",
            "QUELDEFF QUELGB2L123",
        ),
        ("SWIFT: (1) AADARUMM (2) AADBAEAD", "AADARUMM AADBAEAD"),
        ("SWIFT: a) AAFARUMM b) AAFBAEAD", "AAFARUMM AAFBAEAD"),
        (
            "SWIFT codes: AAAARUMM (Russia), AAABAEAD (UAE)",
            "AAAARUMM AAABAEAD",
        ),
        (
            "SWIFT/BIC: AACARUMM (head office); AACBAEAD (Dubai branch)",
            "AACARUMM AACBAEAD",
        ),
        ("S.W.I.F.T.: OSTLRUMM", "OSTLRUMM"),
        ("SWIFT/BIC QUELDEFF; Linked To: QUELBANK", "QUELDEFF"),
        ("Uses DE89 3704 0044 0532 0130 00.", "DE89370400440532013000"),
        ("Account no. 12-3456 78, 2019", "12345678"),
        ("Opened an account in 2019. ID 1027739051009.", ""),
    ] {
        let file = UN.replace("</ENTITY>", &format!("<COMMENTS1>{remark}</COMMENTS1></ENTITY>"));
        assert_eq!(read(&file).0.entries[1].details.identifiers.join(" "), expected);
    }
}

#[test]
fn every_column_is_read_or_reported() {
    for file in [
        "Name,Surname,Alias 1,Note\nOrlo,Vantrek,Heron; n/a,x\n",
        "Name,Surname,AKA,Note\nOrlo Vantrek,VANTREK,Heron,x\n",
        "Last name,First name,aliases,Note\nVantrek,Orlo,Heron,x\n",
        "source,entity_number,name,alt_names,Note\nEL,,Orlo Vantrek,Heron,x\n",
    ] {
        let (list, warnings) = read(file);
        let names: Vec<_> = list.entries[0].names.iter().map(|name| &name.text).collect();
        assert_eq!(names, ["Orlo Vantrek", "Heron"], "{file}");
        assert_eq!(list.source == Source::UsCsl, file.starts_with("source"));
        assert!(warnings[0].ends_with(": \"Note\""), "{warnings:?}");
    }
    let (list, warnings) = read("name,account\nOrlo Vantrek,closed\nIlka Brumhalt,4.07028E+19\n");
    assert!(
        !list.is_extended() && warnings[0].starts_with("line 2"),
        "{warnings:?}"
    );
}

#[test]
fn a_list_without_its_details_has_the_first_stored_form() {
    let (mut list, _) = read("name,bic,dob,country\nAb,QUELDEFF,1970,KZ\n");
    let mut plain = list.clone();
    plain.entries[0].details = Details::default();
    assert_eq!(plain.encode(), b"SQSL\x01\x06custom\0\x01\x02ab\0\x01\x02Ab\0\0");
    assert_eq!(list.removed_by(&plain), ["QUELDEFF"]);
    assert!(list.rename(Source::Un).is_err());
    list.rename("Fraud".parse().unwrap()).unwrap();
    assert_eq!(List::decode(&list.encode()), Ok(list));
}

#[test]
fn attached_text_hides_no_name_or_number() {
    let list = "name,account\nOrlo Vantrek,GB29NWBK60161331926819;40702810\n";
    let names = [
        "2231Orlo Vantrek",
        "INV2231ORLO VANTREK",
        "Orlo VantrekBelgrade",
        "ORLO VANTREKBelgrade",
        "refOrlo Vantrek11000Belgrade",
    ];
    for kind in [TextKind::Name, TextKind::Address] {
        assert_hits(list, kind, &names.map(|it| (it, 1)));
    }
    let numbers = [
        ("GB29NWBK60161331926819EUR", 1),
        ("to gb29 nwbk 6016 1331 9268 19 eur", 1),
        ("No40702810EUR", 1),
        ("407028101EUR", 0),
        ("GB29NWBK60161331926818EUR", 0),
    ];
    assert_hits(list, TextKind::Identifier, &numbers);
}

#[test]
fn a_us_name_is_found_without_its_clause_and_by_its_acronym() {
    let list = "source,entity_number,name,alt_names\n\
        ISN,,\"Quellmar Import and Export Company; and any successor, sub-unit, or subsidiary thereof\",\n\
        MEU,,Academy of Applied Solid Polymer Technology (AASPT),\n\
        EL,,SANDVRIK HEAVY GEARS (SHANGHAI),\n";
    let cases = [
        ("Quellmar Import & Export Co Ltd", 1),
        ("AASPT", 1),
        ("Shanghai", 0),
    ];
    assert_hits(list, TextKind::Name, &cases);
}

#[test]
fn only_a_new_field_of_a_publishers_list_is_reported() {
    for (file, from, to, expected) in [
        (OFSI, "\n", ",Extra\n", "Extra"),
        (UK_CSV, "\n", ",Extra\n", "Extra"),
        (EU_CSV, "\n", ";Extra\n", "Extra"),
        (
            EU_CSV,
            ";NameAlias_WholeName\n04/03/2031;5;EU.1.2;P;NORTH;Orlo Vantrek\n04/03/2031;5;EU.1.2;P;NORTH;\n",
            ";NameAlias_WholeName;Address_City;Address_X\n;5;;P;;Orlo;Ulm;1\n",
            "Address_X",
        ),
        (
            "source,entity_number,name,alt_names,title\nEL,,Orlo,,Dr\n",
            "\n",
            ",Extra\n",
            "Extra",
        ),
        (UN, "</ENTITY>", "<DATAID>1</DATAID><X>1</X></ENTITY>", "ENTITY/X"),
        (
            UN,
            "</ENTITIES>",
            "</ENTITIES><SHIP><NAME>Heron</NAME></SHIP>",
            "SHIP/NAME",
        ),
        (UK_XML, "</Name>", "<X>1</X></Name>", "Name/X"),
        (OFAC_XML, "</aka>", "<X>1</X></aka>", "aka/X"),
        (EU_XML, "<nameAlias", "<nameAlias x='1'", "nameAlias/x"),
    ] {
        let warnings = read(&file.replace(from, to)).1.concat();
        assert!(warnings.ends_with(&format!(": {expected:?}")), "{warnings}");
    }
    for file in ALL.into_iter().filter(|it| *it != OFSI) {
        assert_eq!(read(file).1, [""; 0], "{file}");
    }
}

#[test]
fn a_bic_is_found_among_registration_numbers() {
    let uk = |numbers: &str| {
        let element = format!(
            "<EntityDetails><Entity><BusinessRegistrationNumbers><BusinessRegistrationNumber>{numbers}\
             </BusinessRegistrationNumber></BusinessRegistrationNumbers></Entity></EntityDetails></Designation>"
        );
        let header = "Unique ID,Name 6,Name 1,Name 2,Name 3,Name 4,Name 5,Designation Type,Business registration number (s)";
        [
            UK_XML
                .replace(">Ship<", ">Entity<")
                .replace("</Designation>", &element),
            format!("{header}\nN1,QUELLMAR,,,,,,Entity,\"{numbers}\"\n"),
        ]
    };
    let eu = |number: &str, remark: &str| {
        let element = format!(
            "<identification identificationTypeCode='other' number='{number}'><remark>{remark}</remark></identification></sanctionEntity>"
        );
        let header = "Entity_LogicalId;Entity_SubjectType;NameAlias_WholeName;Identification_TypeCode;Identification_Number;Identification_Remark";
        [
            EU_XML.replace("</sanctionEntity>", &element),
            format!("{header}\n5;P;Orlo;other;{number};{remark}\n"),
        ]
    };
    for (files, expected) in [
        (uk("SWIFT/BIC: QUELDEFF"), "QUELDEFF"),
        (uk("(1) INN 7710137066 (2) QUELDEFFXXX (SWIFT)"), "QUELDEFF"),
        (uk("QUELDEFF, QUELGB2L"), "QUELDEFF QUELGB2L"),
        (uk("REGISTER 1027739051009, QUELQQFF"), ""),
        (
            uk("ETH: 0x00a1b2c3d4e5f60718293a4b5c6d7e8f90a1b2c3."),
            "X00A1B2C3D4E5F60718293A4B5C6D7E8F90A1B2C3",
        ),
        (eu("QUELDEFF", "(SWIFT code)"), "QUELDEFF"),
        (eu("40702810", "bank account"), "40702810"),
        (eu("7710137066", "tax number"), ""),
    ] {
        for file in files {
            let (list, warnings) = read(&file);
            assert_eq!(list.entries[0].details.identifiers.join(" "), expected, "{file}");
            assert!(warnings.is_empty(), "{warnings:?}");
        }
    }
}
