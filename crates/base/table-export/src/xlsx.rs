//! A workbook with one worksheet. Strings are inline, so no row stays in memory.

use crate::zip::{Archive, OpenFile};
use crate::{Cell, EXACT_DIGITS_MAX, TooLarge};

const ROWS_MAX: usize = 1 << 20;
const SHEET_BYTES_MAX: usize = 1 << 31;
const SCHEMAS: &str = "http://schemas.openxmlformats.org";
const MAIN: &str = "http://schemas.openxmlformats.org/spreadsheetml/2006/main";
const MEDIA_TYPE: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml";
/// Lower ids are built in.
const FIRST_NUMBER_FORMAT: usize = 164;

pub(crate) struct Workbook {
    archive: Archive,
    sheet: OpenFile,
    row_count: usize,
}

impl Workbook {
    pub fn new(column_widths: &[u8]) -> Self {
        let mut archive = Archive::default();
        let book = format!(
            "<workbook xmlns='{MAIN}' xmlns:r='{SCHEMAS}/officeDocument/2006/relationships'>\
             <sheets><sheet name='Sheet1' sheetId='1' r:id='worksheet'/></sheets></workbook>"
        );
        for (name, xml) in [
            ("[Content_Types].xml", content_types()),
            (
                "_rels/.rels",
                relationships(&[("officeDocument", "xl/workbook.xml")]),
            ),
            (
                "xl/_rels/workbook.xml.rels",
                relationships(&[("worksheet", "worksheets/sheet1.xml"), ("styles", "styles.xml")]),
            ),
            ("xl/workbook.xml", book),
            ("xl/styles.xml", styles()),
        ] {
            let mut file = archive.open(name);
            archive.write(&mut file, &xml);
            archive.close(file);
        }
        let mut columns = String::new();
        for (column, width) in (1..).zip(column_widths) {
            columns += &format!("<col min='{column}' max='{column}' width='{width}' customWidth='1'/>");
        }
        if !columns.is_empty() {
            columns = format!("<cols>{columns}</cols>");
        }
        let mut sheet = archive.open("xl/worksheets/sheet1.xml");
        archive.write(
            &mut sheet,
            &format!("<worksheet xmlns='{MAIN}'>{columns}<sheetData>"),
        );
        Self {
            archive,
            sheet,
            row_count: 0,
        }
    }

    pub fn row(&mut self, cells: &[Cell], is_bold: bool) -> Result<(), TooLarge> {
        self.row_count += 1;
        let mut xml = format!("<row r='{}'>", self.row_count);
        for (column, cell) in cells
            .iter()
            .enumerate()
            .filter(|(_, cell)| !cell.as_str().is_empty())
        {
            let number = cell
                .decimal_places()
                .map(|places| (places, cell.as_str().to_owned()));
            let date = cell
                .date_serial()
                .map(|(days, has_time)| (EXACT_DIGITS_MAX + usize::from(has_time), days.to_string()));
            let value = number.or(date);
            let style = 2 * value.as_ref().map_or(0, |(format, _)| format + 1) + usize::from(is_bold);
            xml += &format!("<c r='{}{}' s='{style}'", column_name(column), self.row_count);
            xml += &match value {
                Some((_, number)) => format!("><v>{number}</v></c>"),
                None => format!(
                    " t='inlineStr'><is><t xml:space='preserve'>{}</t></is></c>",
                    escape(cell.as_str())
                ),
            };
        }
        xml += "</row>";
        if self.row_count > ROWS_MAX || self.sheet.size_bytes() + xml.len() > SHEET_BYTES_MAX {
            return Err(TooLarge);
        }
        self.archive.write(&mut self.sheet, &xml);
        Ok(())
    }

    pub fn take(&mut self) -> Vec<u8> {
        self.archive.take()
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.archive.write(&mut self.sheet, "</sheetData></worksheet>");
        self.archive.close(self.sheet);
        self.archive.finish()
    }
}

fn column_name(index: usize) -> String {
    let mut name = (index / 26).checked_sub(1).map(column_name).unwrap_or_default();
    name.push(char::from(b'A' + (index % 26) as u8));
    name
}

/// Spreadsheets decode `_xHHHH_`, which also carries the characters that XML forbids.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for (index, character) in text.char_indices() {
        match character {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '_' if text[index..].starts_with("_x") && text.as_bytes().get(index + 6) == Some(&b'_') => {
                escaped += "_x005F_"
            }
            '\0'..='\x08' | '\x0b'..='\x1f' | '\u{fffe}' | '\u{ffff}' => {
                escaped += &format!("_x{:04X}_", u32::from(character))
            }
            _ => escaped.push(character),
        }
    }
    escaped
}

fn content_types() -> String {
    format!(
        "<Types xmlns='{SCHEMAS}/package/2006/content-types'>\
         <Default Extension='rels' ContentType='application/vnd.openxmlformats-package.relationships+xml'/>\
         <Override PartName='/xl/workbook.xml' ContentType='{MEDIA_TYPE}.sheet.main+xml'/>\
         <Override PartName='/xl/styles.xml' ContentType='{MEDIA_TYPE}.styles+xml'/>\
         <Override PartName='/xl/worksheets/sheet1.xml' ContentType='{MEDIA_TYPE}.worksheet+xml'/></Types>"
    )
}

fn relationships(targets: &[(&str, &str)]) -> String {
    let mut xml = format!("<Relationships xmlns='{SCHEMAS}/package/2006/relationships'>");
    for (kind, target) in targets {
        xml += &format!(
            "<Relationship Id='{kind}' Type='{SCHEMAS}/officeDocument/2006/relationships/{kind}' Target='{target}'/>"
        );
    }
    xml + "</Relationships>"
}

/// A regular and a bold style for text, then for each number of decimal places, for a day and for a minute.
fn styles() -> String {
    let pair = |id: usize| {
        [0, 1]
            .map(|font| format!("<xf numFmtId='{id}' fontId='{font}' applyNumberFormat='1' applyFont='1'/>"))
            .concat()
    };
    let mut formats = String::new();
    let mut styles = pair(0);
    let numbers = (0..EXACT_DIGITS_MAX).map(|places| format!("#,##{:.places$}", 0.0));
    let dates = ["yyyy\\-mm\\-dd", "yyyy\\-mm\\-dd hh:mm"].map(str::to_owned);
    for (id, code) in (FIRST_NUMBER_FORMAT..).zip(numbers.chain(dates)) {
        formats += &format!("<numFmt numFmtId='{id}' formatCode='{code}'/>");
        styles += &pair(id);
    }
    let font = "<sz val='11'/><name val='Calibri'/>";
    format!(
        "<styleSheet xmlns='{MAIN}'><numFmts>{formats}</numFmts><fonts><font>{font}</font><font><b/>{font}</font></fonts>\
         <fills><fill><patternFill patternType='none'/></fill><fill><patternFill patternType='gray125'/></fill></fills>\
         <borders><border/></borders><cellStyleXfs><xf/></cellStyleXfs><cellXfs>{styles}</cellXfs>\
         <cellStyles><cellStyle name='Normal' xfId='0' builtinId='0'/></cellStyles></styleSheet>"
    )
}
