use autoscale::{AutoscaleError, CsvOptions, DateOrder, DecimalMark, MAX_CSV_BYTES, Sample, read_csv};
use jiff::tz::TimeZone;

const PLAIN: &str = "timestamp,value\n2027-03-21 00:00:00,1250.5\n2027-03-21 14:30:00,7\n";

fn read(text: &str) -> Result<Vec<Sample>, AutoscaleError> {
    read_csv(text.as_bytes(), &CsvOptions::default())
}

#[test]
fn every_common_spelling_gives_the_same_series() {
    let expected = [("2027-03-21T00:00:00Z", 1250.5), ("2027-03-21T14:30:00Z", 7.0)];
    let expected = expected.map(|(time, value)| Sample {
        time: time.parse().unwrap(),
        value,
    });
    for text in [
        PLAIN,
        "\u{FEFF}timestamp,value\r\n2027-03-21,1250.5\r\n\r\n2027-03-21T14:30,7",
        "2027-03-21T05:00:00+05:00,1.2505e3\r2027-03-21T14:30:00.000Z,7\r",
        "sep=;\nВремя;Запросы;\n21.03.2027 0:00;1 250,5;\n21.03.2027 14:30;7;\n;;\n",
        "\"Time\",\"reads, total\"\n\"3/21/27 12:00 AM\",\"1,250.5\"\n\"3/21/27 2:30 PM\",\"7\"\n",
        "Load report\nExported,2027-04-01\n\nreads,when\n1250.5,1805587200\n7,1805639400000\n",
        "date\ttime\thost\treads\n21-Mar-2027\t00:00\th1\t1250,5\n21-Mar-2027\t14:30\th1\t7\n",
        ",ds,y\n0,2027/03/21 14:30,7\n1,2027/03/21 01:00,\n2,2027/03/21 02:00,NaN\n3,2027/03/21,1250.5\n",
        "t,v\n20270321,1250.5\nt,v\n20270321,1250.5\n# a comment\n20270321T143000Z,7\n",
    ] {
        assert_eq!(read(text).as_deref(), Ok(&expected[..]), "{text:?}");
    }
}

#[test]
fn gzip_is_read() {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, PLAIN.as_bytes()).unwrap();
    assert_eq!(
        read_csv(&encoder.finish().unwrap(), &CsvOptions::default()),
        read(PLAIN)
    );
}

#[test]
fn utf16_is_read_only_with_a_byte_order_mark() {
    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = format!("\u{FEFF}{PLAIN}")
            .encode_utf16()
            .flat_map(to_bytes)
            .collect();
        assert_eq!(read_csv(&bytes, &CsvOptions::default()), read(PLAIN));
        let error = read_csv(&bytes[2..], &CsvOptions::default()).unwrap_err();
        assert!(error.to_string().contains("byte order mark"), "{error}");
    }
}

#[test]
fn a_code_page_is_read_only_if_it_is_named() {
    let file = b"Zeit;Gr\xf6\xdfe;b\n2027-03-21;1;2\n";
    let error = read_csv(file, &CsvOptions::default()).unwrap_err().to_string();
    assert!(
        error.starts_with("ASC-0002: line 1: ") && error.contains("encoding"),
        "{error}"
    );
    let options = CsvOptions {
        encoding: "windows-1252".parse().ok(),
        value_column: Some("Größe".to_owned()),
        ..CsvOptions::default()
    };
    assert_eq!(read_csv(file, &options), read("2027-03-21,1"));
}

#[test]
fn a_bad_or_ambiguous_row_is_refused_with_its_line() {
    for (text, expected) in [
        ("t,v\n2027-03-21,1\n\n2027-02-30,2\n", 4),
        ("2027-13-21,1\n2027-03-22,2\n", 1),
        ("2027-03-21,many\n2027-03-22,2\n", 1),
        ("t,v\n2027-03-21,1\n2027-03-22,-2\n", 3),
        ("t,v\n2027-03-21,1\n2027-03-22,12 req/s\n", 3),
        ("t,v\n2027-03-21,1,5\n", 2),
        ("t,v\n2027-03-21,1\n2027-03-21,2\n", 3),
        ("t,v\n01/02/2027,1\n", 2),
        ("t;v\n2027-03-21;1,234\n", 2),
        ("t;v\n2027-03-21;1,5\n2027-03-22;2.5\n", 3),
        ("t,v\n21/03/2027,1\n03/22/2027,2\n", 3),
        ("t,v\n2027-03-21,1\n2027-03-22,\"2\n2027-03-23,3\n", 3),
        ("t,v\n46467.5,1\n", 2),
        ("t,v\n2027-03-21,ca. 1\n2027-03-22,2\n", 2),
        ("t,v\nx2027-03-21,1\n2027-03-22,2\n", 2),
    ] {
        let result = read(text);
        assert!(
            matches!(result, Err(AutoscaleError::InvalidRow { line, .. }) if line == expected),
            "{text:?}: {result:?}"
        );
    }
}

#[test]
fn a_file_without_one_clear_series_is_refused() {
    let too_large = " ".repeat(MAX_CSV_BYTES + 1);
    for text in [
        "",
        "timestamp,value\n",
        "t,v\n2027-03-21,NaN\n",
        "t,a,b\n2027-03-21,1,2\n",
        "PK\x03\x04",
        &too_large,
    ] {
        assert_eq!(read(text).unwrap_err().code(), "ASC-0002");
    }
}

#[test]
fn options_settle_what_a_file_leaves_open() {
    let options = CsvOptions {
        value_column: Some("B".to_owned()),
        decimal_mark: Some(DecimalMark::Comma),
        date_order: Some(DateOrder::Dmy),
        ..CsvOptions::default()
    };
    assert_eq!(
        read_csv(b"t;a;b\n01/02/2027;9;1,234\n", &options),
        read("2027-02-01,1.234")
    );
}

#[test]
fn the_repeated_hour_of_a_clock_change_keeps_its_order_and_the_skipped_hour_is_refused() {
    let time_zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").ok();
    let options = CsvOptions {
        time_zone,
        ..CsvOptions::default()
    };
    let expected = read("2027-10-30T23:00Z,1\n2027-10-31T00:00Z,2\n2027-10-31T01:00Z,3\n2027-10-31T02:00Z,4");
    let mut rows = [
        "2027-10-31 01:00,1",
        "2027-10-31 02:00,2",
        "2027-10-31 02:00,3",
        "2027-10-31 03:00,4",
    ];
    assert_eq!(read_csv(rows.join("\n").as_bytes(), &options), expected);
    rows.reverse();
    assert_eq!(read_csv(rows.join("\n").as_bytes(), &options), expected);
    assert_eq!(
        read_csv(b"2027-03-28 02:30,1", &options).unwrap_err().code(),
        "ASC-0003"
    );
}

#[test]
fn a_row_of_units_does_not_hide_the_header() {
    assert_eq!(
        read("time,errors,value\nUTC,count,req/s\n2027-03-21,2,7\n").unwrap(),
        read("2027-03-21,7").unwrap()
    );
}

#[test]
fn a_serial_date_is_named() {
    for text in ["t,v\n46467.5,1\n", "t;v\n2027-03-21;1\n46468,5;2\n"] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.contains("serial date"), "{error}");
    }
}
