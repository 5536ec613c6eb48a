//! Fuzzing entry points. They must return without panicking for any input.

use crate::demo;
use payment_model::Mapping;

/// Parses the bytes as pain.001 and plans the payments, discarding the result.
pub fn fuzz_pain001(bytes: &[u8]) {
    if let (Ok(file), Ok(mapping)) = (crate::readers::read_pain001(bytes, &mut |_| ()), demo_mapping()) {
        crate::planning::plan::plan_everything(&mapping, &file);
    }
}

/// Parses the bytes as CSV under two sets of CSV options and plans the payments. It also reads them as the rows of a journal and of a chart.
pub fn fuzz_csv(bytes: &[u8]) {
    const ALTERNATIVE_OPTIONS: &str = "[csv]\nencoding = 'windows-1251'\ndecimal_comma = true\nthousands_separator = '.'\n\
                          date_order = 'dmy'\ncolumns.amount = ['Betrag']\n";
    let text = String::from_utf8_lossy(bytes);
    let _ =
        crate::readers::accounting_files::read_journal(&format!("entry,date,account,debit,credit\n{text}"));
    let _ = crate::readers::accounting_files::read_chart(&format!("code,name,type,opposite_code\n{text}"));
    let alternative = Mapping::parse(&format!("{}\n{ALTERNATIVE_OPTIONS}", demo::MAPPING_TOML), "demo");
    for mapping in [demo_mapping(), alternative].into_iter().flatten() {
        if let Ok(file) = crate::readers::read_csv(bytes, &mapping, &mut |_| ()) {
            crate::planning::plan::plan_everything(&mapping, &file);
        }
    }
}

/// Detects the file type and walks the file twice. Both walks must give the same result.
pub fn fuzz_payments(bytes: &[u8]) {
    let Ok(mapping) = demo_mapping() else { return };
    if let Ok(mut file) = crate::readers::open_payments_from_bytes(bytes.to_vec(), &mapping) {
        let mut walk = || file.walk(&mut |_| Ok(())).map_err(|error| error.to_string());
        assert_eq!(walk(), walk(), "two walks differ");
    }
}

/// Parses the bytes as a mapping file, discarding the result.
pub fn fuzz_mapping(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = Mapping::parse(text, "fuzz");
    }
}

fn demo_mapping() -> Result<Mapping, payment_model::PaymentsError> {
    Mapping::parse(demo::MAPPING_TOML, "demo")
}
