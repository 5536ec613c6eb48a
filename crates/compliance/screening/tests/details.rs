use crate::samples::{EU_XML, UK_XML, UN};
use screening::TextKind::{Address, Bank, Identifier, Name, Place};
use screening::{BirthDate, Index, Lookup, Places, canonical_place, read_list};
use std::sync::Arc;

#[test]
fn countries_are_found_in_numbers_and_at_the_end_of_addresses() {
    let places = Places::new(
        ["ir", "PRK", "Sudan", "Cuba", "VI", "Crimea", "SY", "AG"].map(|it| canonical_place(it).unwrap()),
    );
    for (kind, text, expected) in [
        (Identifier, "iban: ir06 2960 0000 0010 0324 2000 01", "IR"),
        (Identifier, "BMJIIRTHXXX", "IR"),
        (Identifier, "NOTPROVIDED", ""),
        (Identifier, "DE89370400440532013000", ""),
        (Place, "Korea, Democratic People's Republic of", "KP"),
        (Place, "Иран", "IR"),
        (Place, "364", "IR"),
        (Address, "IR-11369 Tehran", "IR"),
        (Address, "Pierre, SD, United States", ""),
        (Name, "to IR062960000000100324200001", "IR"),
        (Address, "3/IR/Tehran", "IR"),
        (Address, "5 Azadi Street Tehran Iran 11369", "IR"),
        (Address, "12 Cuba Street, Wellington", ""),
        (Address, "Juba, South Sudan", ""),
        (Address, "Pierre, SD 57501", ""),
        (Address, "Ferdowsi Avenue, Tehran", "IR"),
        (Address, "Ferdowsi Ave Tehran, 11369", "IR"),
        (Address, "Obispo 5, La Habana", "CU"),
        (Place, "Damascus", "SY"),
        (Place, "평양", "KP"),
        (Address, "Damascus, Maryland, US", ""),
        (Address, "Damascus, MD 20872", ""),
        (Address, "12 rue de Téhéran", ""),
        (Address, "Paseo de la Habana 12", ""),
        (Bank, "Bank Foo, Tehran, Iran", "IR"),
        (Bank, "Bank Foo, Tehran branch", "IR"),
        (Bank, "Bank Foo, BIC BMJIIRTH", "IR"),
        (Bank, "Bank Foo, Crimea", "Crimea"),
        (Bank, "Foo Bank AG", ""),
        (Bank, "Foo Teachers CU, Ohio", ""),
        (Name, "Flight to Tehran", ""),
        (Address, "Yalta, CRIMEA 298600", "Crimea"),
    ] {
        assert_eq!(places.find(kind, text).concat(), expected, "{text}");
    }
    assert_eq!(
        ["XQ", "IR,KP", "IR KP", ""].map(canonical_place),
        [const { None }; 4]
    );
}

#[test]
fn only_a_clearly_different_date_of_birth_rules_a_person_out() {
    for (listed, is_ruled_out) in [
        ("02 Mar 1978", true),
        ("1979-12-30", false),
        ("1974", true),
        ("00/00/1976", false),
        ("circa 07 Jul 1977", false),
        ("circa 1950", false),
        ("ca. 1950", false),
        ("~1950", false),
        ("1940 to 1945", false),
        ("1940-1945", false),
        ("1954;1940 to 1945", false),
        ("dd/mm/1950", true),
        ("1960 to 1990", false),
        ("1960;1990", false),
        ("1954;unclear", false),
        ("1359", false),
        ("after 1960", false),
        ("", false),
    ] {
        let list =
            read_list(&[format!("name,date_of_birth\nOrlo Vantrek,\"{listed}\"\n").as_bytes()]).unwrap();
        let hits = Index::new([Arc::new(list)]).search("Orlo Vantrek", 1.0);
        assert_eq!(
            BirthDate::parse("1980-06-15").unwrap().rules_out(&hits[0]),
            is_ruled_out,
            "{listed}"
        );
    }
    assert_eq!(
        ["1900-01-01", "1970-01-01", "15-06-1980", "1980"].map(BirthDate::parse),
        [None; 4]
    );
}

#[test]
fn ranges_and_estimates_are_read_in_each_format() {
    let eu = |attributes: &str| {
        EU_XML.replace(
            "</sanctionEntity>",
            &format!("<birthdate year='1966'/><birthdate {attributes}/></sanctionEntity>"),
        )
    };
    let eu_csv = |cells: &str| {
        format!(
            "Entity_LogicalId;Entity_SubjectType;NameAlias_WholeName;BirthDate_Year;BirthDate_YearRangeFrom;\
             BirthDate_YearRangeTo;BirthDate_Circa\n5;P;Orlo Vantrek;{cells}\n"
        )
    };
    let un = |content: &str| {
        UN.replace(
            "</INDIVIDUAL>",
            &format!("<INDIVIDUAL_DATE_OF_BIRTH>{content}</INDIVIDUAL_DATE_OF_BIRTH></INDIVIDUAL>"),
        )
    };
    let uk = |date: &str, remark: &str| {
        let details = format!(
            "<OtherInformation>{remark}</OtherInformation>\
             <IndividualDetails><Individual><DOBs><DOB>{date}</DOB></DOBs></Individual></IndividualDetails></Designation>"
        );
        UK_XML
            .replace(">Ship<", ">Individual<")
            .replace("QUELLMAR", "Orlo Vantrek")
            .replace("</Designation>", &details)
    };
    for (file, dates, is_ruled_out) in [
        (eu("year='1967' circa='false'"), "1966;1967", true),
        (
            eu("yearRangeFrom='1958' yearRangeTo='1964'"),
            "1966;1958 to 1964",
            false,
        ),
        (eu("yearRangeFrom='1958'"), "1966;after 1958", false),
        (eu("year='1958' circa='true'"), "1966;circa 1958", false),
        (eu_csv("1966;;;NO"), "1966", true),
        (eu_csv(";1958;1964;YES"), "circa 1958 to 1964", false),
        (
            un("<FROM_YEAR>1958</FROM_YEAR><TO_YEAR>1964</TO_YEAR>"),
            "1958 to 1964",
            false,
        ),
        (
            un("<YEAR>1958</YEAR><NOTE>Approximately</NOTE>"),
            "1958;approximate",
            false,
        ),
        (
            uk("02/03/1958", "DOB is approximate."),
            "02/03/1958;approximate",
            false,
        ),
        (
            uk("02/03/1958", "Has a passport as Heron, born 4 May 1981."),
            "02/03/1958;1981",
            false,
        ),
        (uk("", "His father was born in 1930."), "", false),
    ] {
        let hits = Index::new([Arc::new(read_list(&[file.as_bytes()]).unwrap())]).search("Orlo Vantrek", 1.0);
        assert_eq!(hits[0].dates_of_birth.join(";"), dates);
        assert_eq!(
            BirthDate::parse("1980-06-15").unwrap().rules_out(&hits[0]),
            is_ruled_out,
            "{dates}"
        );
    }
}

#[test]
fn a_date_that_becomes_an_estimate_dismisses_no_more_people() {
    let read = |date: &str| read_list(&[format!("name,dob\nOrlo Vantrek,{date}\n").as_bytes()]).unwrap();
    assert_eq!(read("1958").entries_redated_by(&read("circa 1958")), []);
    assert_eq!(read("circa 1958").entries_redated_by(&read("1958")).len(), 1);
}

#[test]
fn removed_names_stay_in_force_until_they_are_dropped() {
    let read = |rows: &str| read_list(&[format!("reference,name,aliases,kind\n{rows}").as_bytes()]).unwrap();
    let earlier =
        read("1,Orlo Vantrek,Orlo Brumhalt,individual\n2,Quellmar,,entity\n3,Ilka Dostrand,,individual\n");
    let edition = read("1,Orlo Vantrek,,individual\n2,Quellmar,,vessel\n");
    let mut stored = edition.clone();
    stored.entries.extend(earlier.entries_removed_by(&edition));
    assert_eq!(earlier.removed_by(&edition).len(), 3);
    assert!(earlier.removed_by(&stored.clone().in_force(2, true)).is_empty());
    assert_eq!(stored.in_force(2, false), edition);
}

#[test]
fn the_us_list_may_break_a_name_across_lines_and_has_unmarked_nicknames() {
    let file = "source,entity_number,type,name,alt_names,remarks\nEL,1,,\"Quellmar\nOil Ltd\",,SWIFT/BIC QUELDEFF\nSDN,2,Individual,Orlo Vantrek,NICOLAS,\n";
    let list = read_list(&[file.as_bytes()]).unwrap();
    assert_eq!(list.entries[0].names[0].text, "Quellmar Oil Ltd");
    assert_eq!(list.entries[0].details.identifiers, ["QUELDEFF"]);
    assert!(list.entries[1].names[1].is_weak);
}

#[test]
fn a_bank_is_a_hit_unless_it_only_looks_like_a_listed_party() {
    let file = "name,kind\nSBERBANK CAPITAL LLC,entity\nBANK SEPAH,entity\nARIAN BANK,entity\nINDUSTRIAL BANK,entity\n\
        OPTIMA OOO,entity\nQUELLMAR,vessel\n";
    let index = Index::new([Arc::new(read_list(&[file.as_bytes()]).unwrap())]);
    let lookup = Lookup::new(&index);
    for (text, is_hit) in [
        ("Sberbank", true),
        ("PAO Sberbank", true),
        ("PJSC Sberbank", true),
        ("Sberbank, Moscow", true),
        ("Sberbank Moscow branch", true),
        ("Bank Sepa", true),
        ("Arion Bank", false),
        ("IndusInd Bank", false),
        ("Optima Bank", false),
        ("Quellmar", false),
    ] {
        // The lower threshold makes each of them a hit as a party's name.
        assert!(!lookup.search(&index, Name, text, 0.7).is_empty(), "{text}");
        let hits = lookup.search(&index, Bank, text, 0.7);
        assert_eq!(!hits.is_empty(), is_hit, "{text}: {hits:?}");
    }
}

#[test]
fn a_person_whose_name_ends_like_a_legal_form_is_found_with_a_typing_error() {
    let index = Index::new([Arc::new(read_list(&[b"name\nPAK HAN SE\n".as_slice()]).unwrap())]);
    for text in ["PAAK HAN SE", "PAKK HAN SE"] {
        assert_eq!(
            index.search(text, screening::DEFAULT_THRESHOLD).len(),
            1,
            "{text}"
        );
    }
}

#[test]
fn names_that_are_packed_into_one_are_listed_separately() {
    let read = |name: &str| read_list(&[format!("name,kind\n\"{name}\",entity\n").as_bytes()]).unwrap();
    for (name, expected) in [
        ("QUELLMAR INCLUDING NORVIA", "QUELLMAR|NORVIA"),
        (
            "Quellmar, Inc. (a.k.a., Norvia, Inc.)",
            "Quellmar, Inc.|Norvia, Inc.",
        ),
        (
            "Quellmar (aka Norvia; Dostrand) Ltd",
            "Quellmar Ltd|Norvia|Dostrand",
        ),
        ("Quellmar, formerly known as Norvia (UK)", "Quellmar|Norvia (UK)"),
        ("Quellmar (including its branches)", "Quellmar"),
        ("Quellmar Aka Norvia (UK)", ""),
    ] {
        let list = read(name);
        let parts = Vec::from_iter(list.entries[0].names[1..].iter().map(|it| it.text.as_str()));
        assert_eq!(parts.join("|"), expected);
    }
    let index = Index::new([Arc::new(read("HAMAS INCLUDING IZZ-AL-DIN AL-QASSEM"))]);
    for (text, hits) in [("Hamas", 1), ("Donation to Hamas", 1), ("Trip to the Bahamas", 0)] {
        assert_eq!(index.search(text, 0.8).len(), hits, "{text}");
    }
}
