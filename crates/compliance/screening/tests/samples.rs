//! Small lists in each format, and a seeded random generator.

pub const UN: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<CONSOLIDATED_LIST dateGenerated="2031-03-04T00:00:01.5Z"><INDIVIDUALS><INDIVIDUAL>
<FIRST_NAME>ORLO</FIRST_NAME><SECOND_NAME>VANTRÉK</SECOND_NAME><UN_LIST_TYPE>North</UN_LIST_TYPE>
<REFERENCE_NUMBER>XXi.001</REFERENCE_NUMBER><NAME_ORIGINAL_SCRIPT>Орло Вантрек</NAME_ORIGINAL_SCRIPT>
<INDIVIDUAL_ALIAS><QUALITY>Good</QUALITY><ALIAS_NAME>Orlo Vantrik; Orlo Wantrek</ALIAS_NAME></INDIVIDUAL_ALIAS>
<INDIVIDUAL_ALIAS><QUALITY>Low</QUALITY><ALIAS_NAME>Heron</ALIAS_NAME></INDIVIDUAL_ALIAS>
<INDIVIDUAL_ALIAS><QUALITY/><ALIAS_NAME/></INDIVIDUAL_ALIAS></INDIVIDUAL></INDIVIDUALS>
<ENTITIES><ENTITY><FIRST_NAME>QUELL &amp; BR&#65;M</FIRST_NAME><REFERENCE_NUMBER>XXe.001</REFERENCE_NUMBER></ENTITY>
</ENTITIES></CONSOLIDATED_LIST>"#;

pub const OFAC_XML: &str = r#"<sdnList xmlns="urn:example">
<publshInformation><Publish_Date>03/04/2031</Publish_Date><Record_Count>1</Record_Count></publshInformation>
<sdnEntry><uid>7</uid><firstName>Orlo</firstName><lastName>VANTREK</lastName><sdnType>Individual</sdnType>
<programList><program>NORTH</program></programList>
<akaList><aka><uid>8</uid><category>weak</category><lastName>HERON</lastName></aka></akaList></sdnEntry></sdnList>"#;

pub const SDN: &str = "\
7,\"VANTREK, Orlo\",\"individual\",\"NORTH] [SOUTH\",-0- ,-0- ,-0- ,-0- ,-0- ,-0- ,-0- ,\"a.k.a. 'O'HERON'; a.k.a. 'GREY \"
9,\"QUELLMAR\",-0- ,\"NORTH\",-0- ,-0- ,-0- ,-0- ,-0- ,-0- ,-0- ,-0- \n\u{1a}";
pub const ALT: &str = "9,1,\"aka\",\"QUELLMAR LINES\",-0- \n\u{1a}";
pub const ADD: &str = "9,2,-0- ,\"Port\",\"Nowhere\",-0- \n\u{1a}";
pub const COMMENTS: &str = "7,\"STORK'.\"\n";

pub const EU_XML: &str = r#"<export generationDate="2031-03-04T10:00:00+01:00">
<sanctionEntity euReferenceNumber="EU.1.2" logicalId="5"><regulation programme="NORTH"/><subjectType code="person"/>
<nameAlias wholeName="Heron" strong="false"/><nameAlias firstName="Orlo" lastName="Vantrek" wholeName="" strong="true"/>
</sanctionEntity></export>"#;

pub const EU_CSV: &str = "\
fileGenerationDate;Entity_LogicalId;Entity_EU_ReferenceNumber;Entity_SubjectType;Entity_Regulation_Programme;NameAlias_WholeName
04/03/2031;5;EU.1.2;P;NORTH;Orlo Vantrek
04/03/2031;5;EU.1.2;P;NORTH;
";

pub const OFSI: &str = "\
Last Updated,04/03/2031
Name 6,Name 1,Name 2,Name 3,Name 4,Name 5,Group Type,Alias Type,Regime,Group ID
VANTRIK,Orlo,,,,,Individual,AKA,North,41
VANTRÉK,Orlo,,,,,Individual,Prime Alias,North,41
";

pub const UK_CSV: &str = "\
Report Date: 04-Mar-2031
Unique ID,OFSI Group ID,Name 6,Name 1,Name 2,Name 3,Name 4,Name 5,Name type,Alias strength,Name non-latin script,Regime Name,Designation Type
NOR1,41,QUELLMAR,,,,,,Primary Name,,Квелмар,North,Ship
NOR1,41,HERON,,,,,,Alias,Low quality a.k.a,,North,Ship
";

pub const UK_XML: &str = "<Designations><DateGenerated>04/03/2031</DateGenerated><Designation><UniqueID>NOR1</UniqueID>
<Names><Name><Name6>HERON</Name6><NameType>Alias</NameType><AliasStrength>Low quality a.k.a</AliasStrength></Name>
<Name><Name6>QUELLMAR</Name6><NameType>Primary Name</NameType></Name></Names>
<NonLatinNames><NonLatinName><NameNonLatinScript>Квелмар</NameNonLatinScript></NonLatinName></NonLatinNames>
<RegimeName>North</RegimeName><IndividualEntityShip>Ship</IndividualEntityShip></Designation></Designations>";

pub const CUSTOM: &str = "name,reference,kind\nOrlo Vantrék,A,person\nOrlo Heron,A,\nQuellmar,,entity\n";

pub const ALL: [&str; 9] = [UN, OFAC_XML, SDN, EU_XML, EU_CSV, OFSI, UK_CSV, UK_XML, CUSTOM];

/// A list of 42 names in three gzip members, which have a dynamic, a fixed and a stored block.
pub fn gzip_members() -> [Vec<u8>; 3] {
    [DYNAMIC, FIXED, STORED].map(|hex| {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (0..hex.len()).step_by(2).map(byte).collect()
    })
}

const DYNAMIC: &str = "\
    1f8b08000000000002036591b10dc3300c047b4fe111448aa4a429dcb977e12a890318d91f71cb53f9d0eb797c5ec7e75cb6\
    fbfd5df7e3fadde76b2d594a9696e58039b256cfbae2ddf03f10df315d0ae9940e33229171109294ea74746454352ec69e48\
    6a464747862ba67803479034e868cc689cd2c931483a626a9deb4a6123222c4da65e4559bdd4e93a361dd09f1bff011d9b6b\
    10a7020000";
const FIXED: &str = "1f8b0800000000000203f3cd2c4acd495470c92f2e294acc4be102005d3f427010000000";
const STORED: &str = "1f8b0800000000000403010e00f1ff496c6b61204272756d68616c740adb0562f90e000000";

/// A linear congruential generator, which gives the same cases on every run.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// A pronounceable word of seven letters.
    pub fn word(&mut self) -> String {
        let letters: [&[u8]; 2] = [b"bdfgklmnprstz", b"aeiou"];
        (0..7)
            .map(|position| char::from(self.pick(letters[position % 2])))
            .collect()
    }
}
