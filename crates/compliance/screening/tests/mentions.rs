//! One shared word is less evidence in free text or in a bank's name than in a party's name.

use screening::TextKind::{self, Bank, FreeText, Name};
use screening::{DEFAULT_THRESHOLD, Index, Lookup, read_list};
use std::sync::Arc;

/// `row` has an entry's name, its kind and its aliases.
fn is_hit(row: &str, kind: TextKind, text: &str, threshold: f32) -> bool {
    let file = format!("name,kind,aliases\n{row}\n");
    let index = Index::new([Arc::new(read_list(&[file.as_bytes()]).unwrap())]);
    !Lookup::new(&index)
        .search(&index, kind, text, threshold)
        .is_empty()
}

#[test]
fn a_word_that_is_there_by_chance_is_a_hit_only_in_a_name_or_at_a_strict_threshold() {
    let cases = [
        ("CHAPS INVESTMENT INC.,entity,", FreeText, "CHAPS payment"),
        ("ZORVA INVESTMENT INC.,entity,", FreeText, "Zorva payment"),
        ("ALQUILER S.A.,entity,", FreeText, "Alquiler 2026"),
        ("CANAL S.A.,entity,", FreeText, "Congratulations from Canal"),
        ("SAAVEDRA Y CIA. S. EN C.,entity,", FreeText, "Saavedra, Lara"),
        ("IRISL CLUB,entity,", FreeText, "After school club Íris"),
        (
            "INTERCONTINENTAL,entity,",
            FreeText,
            "Two nights, Intercontinental",
        ),
        ("ISISK,entity,", FreeText, "YC15K1NGJ0-851988"),
        ("POGC,entity,", FreeText, "PO96K9DER9-393253"),
        ("القاعدة,entity,", FreeText, "Card payment Ocado"),
        ("CASTOR,vessel,", FreeText, "Castorama account 566426"),
        ("SHIBA,vessel,", FreeText, "Tchibo account 947646"),
        ("HERMANN,vessel,", FreeText, "Hermann, Gregory"),
        ("SONIA I,vessel,", FreeText, "Congratulations from Sonia"),
        ("Orlo Vantrek,individual,Bilal", FreeText, "Mijsberg, Bilal"),
        ("RENTA A.S.,entity,", Bank, "Renta 4 Banco"),
        ("ZORVA A.S.,entity,", Bank, "Zorva 4 Banco"),
    ];
    let wrong = cases.iter().filter(|(row, kind, text)| {
        is_hit(row, *kind, text, DEFAULT_THRESHOLD)
            || !is_hit(row, *kind, text, 0.79)
            || !is_hit(row, Name, text, DEFAULT_THRESHOLD)
    });
    assert_eq!(Vec::from_iter(wrong), Vec::<&(&str, TextKind, &str)>::new());
}

#[test]
fn a_whole_name_or_a_distinctive_word_is_a_hit_in_any_text() {
    let cases = [
        (
            "CHAPS INVESTMENT INC.,entity,",
            "CHAPS payment for Chaps Investment",
        ),
        ("RENTA A.S.,entity,", "Invoice 7 of Renta A.S."),
        ("SBERBANK,entity,", "for further credit to Sberbank account 12"),
        ("SBERBANK,entity,", "viasberbanka"),
        ("ROSNEFT TRADING S.A.,entity,", "Payment to Rosneft"),
        ("ROSNEFT,entity,", "INV2026ROSNEFT77"),
        ("HIZBALLAH,entity,", "Payment to Hezbollah"),
        ("HIZBALLAH,entity,", "Donation for Hizballah"),
        ("HIZBALLAH,entity,", "Hezbollah"),
        ("HIZBALLAH,entity,", "Hezbollah support"),
        ("HIZBALLAH,entity,", "Monthly donation Hezbollah"),
        ("ISIL,entity,", "Support ISIL fighters"),
        ("ISIL,entity,", "support isil fighters"),
        ("ISIS,entity,", "Support ISIS fighters"),
        ("ISIL in Yemen,entity,", "ISIL"),
        ("ISIL in Yemen,entity,", "Support ISIL fighters"),
        ("AL QAIDA,entity,", "Payment to al-Qaeda"),
        ("HAMAS,entity,", "Gift for hamas fighters"),
        ("HAMAS,entity,", "Payment to H4MAS"),
        ("ISIS,entity,", "Donation to Isis"),
        ("ETA,entity,", "Donation to ETA"),
        ("LUKOIL,entity,", "paymentlukoil"),
        ("LUKOIL OAO,entity,", "Payment to Lukoil"),
        ("BANK MELLI,entity,", "Transfer via Melli"),
        ("KALASHNIKOV,entity,", "Payment to Kalashnikov"),
        (
            "Orlo Vantrek,individual,Bilal",
            "Rent for Orlo Vantrek and family",
        ),
        ("Bilal,individual,", "Invoice 3 Bilal"),
        ("CASTOR,vessel,", "Fuel for the vessel Castor"),
        ("CASTOR,vessel,", "Invoice 12 Castor"),
        ("QUELLMAR,vessel,", "Crew wages Quellmar March"),
    ];
    let missed = cases
        .iter()
        .filter(|(row, text)| !is_hit(row, FreeText, text, DEFAULT_THRESHOLD));
    assert_eq!(Vec::from_iter(missed), Vec::<&(&str, &str)>::new());
    assert!(is_hit("ROSNEFT,entity,", Bank, "Rosneft Bank", DEFAULT_THRESHOLD));
    assert!(is_hit(
        "RENTA A.S.,entity,",
        Bank,
        "Renta A.S.",
        DEFAULT_THRESHOLD
    ));
}

#[test]
fn a_personal_name_or_another_short_word_in_prose_is_no_acronym() {
    for (row, text) in [
        ("ISIL,entity,", "Birthday Işıl"),
        ("ISIS,entity,", "Birthday gift Isis"),
        ("SADRA,entity,", "Monthly Sarda subscription"),
        ("ZORVA YEMEN,entity,", "Monthly Zorva subscription"),
    ] {
        assert!(!is_hit(row, FreeText, text, DEFAULT_THRESHOLD), "{text}");
    }
}

#[test]
fn a_word_of_its_own_makes_a_name_of_ordinary_words_another_bank() {
    let cases = [
        ("DAY BANK", "Brand New Day Bank"),
        ("MIDDLE EAST BANK", "HSBC Bank Middle East"),
        (
            "ISLAMIC NATIONAL BANK COMPANY",
            "Qatar International Islamic Bank",
        ),
        ("ISLAMIC NATIONAL BANK COMPANY", "Islamic Bank of Thailand"),
        (
            "JOINT STOCK COMMERCIAL INDUSTRIAL AND INVESTMENT BANK PUBLIC JOINT STOCK COMPANY",
            "Military Commercial Joint Stock Bank",
        ),
        ("AGRICULTURAL BANK", "Agricultural Development Bank of Ghana"),
        ("EN BANK PJSC", "Skandinaviska Enskilda Banken AB S.A."),
        (
            "BM BANK PUBLIC JOINT STOCK COMPANY",
            "Відділення \"ОТП БАНК\" в м. Луцьк",
        ),
        ("BANK SINA", "Bank Sinarmas"),
        ("VTB BANKA AD BEOGRAD", "NLB BANKA AD BEOGRAD"),
        ("EN BANK PJSC", "Næringsbanken ASA"),
        ("BANCO NACIONAL", "Banco Nacional de Crédito"),
        ("FEE BANK MALAYSIA", "Alliance Bank Malaysia"),
        ("VTB BANK (GEORGIA), JSC", "JSC \"Bank of Georgia\""),
    ];
    for (listed, text) in cases {
        let row = format!("\"{listed}\",entity,");
        assert!(!is_hit(&row, Bank, text, DEFAULT_THRESHOLD), "{text}");
        assert!(is_hit(&row, Bank, text, 0.79), "{text}");
        assert!(is_hit(&row, Name, text, DEFAULT_THRESHOLD), "{text}");
    }
}

#[test]
fn a_word_in_front_a_legal_form_a_branch_or_an_alias_hides_no_listed_bank() {
    let cases = [
        ("DAY BANK,entity,", "Joint Stock Commercial Bank Day Bank"),
        ("DAY BANK,entity,", "Xyz Day Bank"),
        ("DAY BANK,entity,", "Xyz Bank Day"),
        ("DAY BANK,entity,", "Global Day Bank"),
        ("DAY BANK,entity,", "Xyz New Day Bank"),
        ("DAY BANK PJSC,entity,", "Quellmar Day Bank"),
        ("REAL ESTATE BANK,entity,", "Xyz Real Estate Bank"),
        ("DAY BANK,entity,", "Day Bank Quellmar"),
        ("DAY BANK,entity,", "Quellmar branch of Day Bank"),
        ("DAY BANK,entity,", "Dubai Day Bank"),
        ("DAY BANK,entity,", "Correspondent Day Bank"),
        ("DAY BANK,entity,", "Brand New Day Bank / Day Bank"),
        ("DAY BANK,entity,Zorva Holding", "Zorva Day Bank"),
        ("BANK MELLI,entity,", "Brand New Bank Melli"),
        ("BANK SINA,entity,", "BANK SINADUBAI"),
        ("FEE BANK MALAYSIA,entity,", "Xyz Fee Bank Malaysia"),
        ("FEE BANK MALAYSIA,entity,", "Free Bank Malaysia"),
        ("CENTRAL BANK OF IRAN,entity,", "Former Central Bank of Iran"),
    ];
    for (row, text) in cases {
        assert!(is_hit(row, Bank, text, DEFAULT_THRESHOLD), "{text}");
    }
}

#[test]
fn a_uuid_with_a_prefix_spells_no_name_in_free_text() {
    let (row, uuid) = ("ABBASADE,entity,", "abba5ade-3f8f-4813-aab5-9519368bd9f2");
    for prefix in ["PAY", "REF"] {
        let text = format!("{prefix}-{uuid}");
        assert!(!is_hit(row, FreeText, &text, DEFAULT_THRESHOLD), "{text}");
        assert!(is_hit(row, Name, &text, DEFAULT_THRESHOLD), "{text}");
    }
    assert!(is_hit(
        row,
        FreeText,
        &format!("Abasade-{uuid}"),
        DEFAULT_THRESHOLD
    ));
}
