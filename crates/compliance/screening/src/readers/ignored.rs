//! The fields of the publishers' formats that are deliberately not read. An import reports every other field that it does not read.
//!
//! A payment states none of these, or they identify no party: street addresses, identity documents, titles, ship data, legal references
//! and the publishers' own bookkeeping. A remark that may hold the party's BIC, account number or date of birth does not belong here.
//!
//! OFAC's CSV files have no header and a fixed width, so `ofac` names their columns, and a further one is an error.

use crate::input::table::Row;
use crate::list::Source;

/// The elements of an XML format, each with its ignored attributes and children.
type Elements = &'static [(&'static str, &'static str)];

#[rustfmt::skip]
const OFAC: Elements = &[
    ("sdnEntry", "title"),
    ("aka", "uid type"),
    ("id", "uid idCountry issueDate expirationDate"),
    ("address", "uid address1 address2 address3 city stateOrProvince postalCode region"),
    ("nationality citizenship dateOfBirthItem", "uid mainEntry"),
    ("placeOfBirthItem", "uid mainEntry placeOfBirth"),
    ("vesselInfo", "callSign vesselType vesselFlag vesselOwner tonnage grossRegisteredTonnage"),
];

#[rustfmt::skip]
const UN: Elements = &[
    ("INDIVIDUAL ENTITY", "DATAID VERSIONNUM LISTED_ON GENDER SUBMITTED_BY SORT_KEY SORT_KEY_LAST_MOD HAS_INTERPOL_LINK INTERPOL_LINK"),
    ("LIST_TYPE LAST_DAY_UPDATED LAST_REVIEWED_ON DESIGNATION TITLE", "VALUE"),
    ("INDIVIDUAL_ALIAS", "CITY_OF_BIRTH COUNTRY_OF_BIRTH"),
    ("INDIVIDUAL_ADDRESS ENTITY_ADDRESS INDIVIDUAL_PLACE_OF_BIRTH", "STREET CITY STATE_PROVINCE ZIP_CODE"),
    ("INDIVIDUAL_DOCUMENT", "TYPE_OF_DOCUMENT2 ISSUING_COUNTRY COUNTRY_OF_ISSUE CITY_OF_ISSUE DATE_OF_ISSUE DATE_OF_EXPIRY"),
];

#[rustfmt::skip]
const EU: Elements = &[
    ("export", "globalFileId"),
    ("sanctionEntity", "designationDate designationDetails unitedNationId"),
    ("subjectType", "classificationCode"),
    ("regulation regulationSummary",
     "regulationType organisationType publicationDate entryIntoForceDate numberTitle publicationUrl logicalId"),
    ("nameAlias citizenship birthdate address identification", "regulationLanguage logicalId"),
    ("citizenship birthdate address identification", "region countryIso2Code"),
    ("nameAlias", "function gender title nameLanguage"),
    // A year of another calendar is too small to be read as a date of birth.
    ("birthdate", "calendarType dayOfMonth monthOfYear city zipCode place"),
    ("address", "street poBox city zipCode place asAtListingTime"),
    ("contactInfo", "key"),
    ("identification",
     "diplomatic knownExpired knownFalse reportedLost revokedByIssuer issuedBy issueDate validFrom validTo nameOnDocument countryDescription"),
];

#[rustfmt::skip]
const UK: Elements = &[
    // The statement of reasons also describes parties that are not listed.
    ("Designation", "LastUpdated DateDesignated OFSIGroupID UNReferenceNumber DesignationSource SanctionsImposed UKStatementofReasons"),
    ("SanctionsImposedIndicators",
     "ArmsEmbargo AssetFreeze CharteringOfShips ClosureOfRepresentativeOffices CrewServicingOfShipsAndAircraft Deflag \
      DirectorDisqualificationSanction PreventionOfBusinessArrangements PreventionOfCharteringOfShips \
      PreventionOfCharteringOfShipsAndAircraft ProhibitionOfPortEntry TargetedArmsEmbargo TechnicalAssistanceRelatedToAircraft TravelBan \
      TrustServicesSanctions"),
    ("NonLatinName", "NonLatinScriptType NonLatinScriptLanguage"),
    ("Address", "AddressLine1 AddressLine2 AddressLine3 AddressLine4 AddressLine5 AddressLine6 AddressPostalCode"),
    ("Titles PhoneNumbers EmailAddresses Websites", "Title PhoneNumber EmailAddress Website"),
    ("Genders Positions Location Passport NationalIdentifier", "Gender Position TownOfBirth PassportNumber NationalIdentifierNumber"),
    ("TypeOfEntities ParentCompanies Subsidiaries", "TypeOfEntity ParentCompany Subsidiary"),
    ("IMONumbers HullIdentificationNumbers YearsBuilt", "IMONumber HullIdentificationNumber YearBuilt"),
    ("CurrentOwnerOperators PreviousOwnerOperators", "CurrentOwnerOperator PreviousOwnerOperator"),
    ("CurrentBelievedFlagOfShips PreviousFlags", "CurrentBelievedFlagOfShip PreviousFlag"),
    ("TypeOfShipDetails TonnageOfShipDetails LengthOfShipDetails", "TypeOfShip TonnageOfShip LengthOfShip"),
];

/// A CSV format. Headings are compared by their letters and digits, in lower case.
struct Columns {
    /// The headings that tell this format from the others, and from an own list.
    signature: &'static str,
    /// Each row has the starts of headings, and the endings that are ignored after each of them.
    ignored: &'static [(&'static [&'static str], &'static str)],
}

#[rustfmt::skip]
const EU_CSV: Columns = Columns {
    signature: "entitylogicalid namealiaswholename",
    ignored: &[
        (&["entity"], "unitednationid designationdate designationdetails subjecttypeclassificationcode"),
        (&["entity", "namealias", "address", "birthdate", "identification", "citizenship"],
         "logicalid regulationlanguage regulationtype regulationorganisationtype regulationpublicationdate regulationentryintoforcedate \
          regulationnumbertitle regulationprogramme regulationpublicationurl"),
        (&["address", "birthdate", "identification", "citizenship"], "region countryiso2code"),
        (&["namealias"], "function gender title namelanguage"),
        (&["birthdate"], "calendartype day month city zipcode place"),
        (&["address"], "street pobox city zipcode place asatlistingtime"),
        (&["identification"],
         "diplomatic knownexpired knownfalse reportedlost revokedbyissuer issuedby issueddate validfrom validto nameondocument \
          countrydescription"),
    ],
};

/// What the UK Sanctions List and OFSI's list share, and what only one of them has.
#[rustfmt::skip]
const UK_IGNORED: &[(&[&str], &str)] = &[
    (&[""], "lastupdated listedon datedesignated uksanctionslistdatedesignated ofsigroupid unreferencenumber designationsource \
             sanctionsimposed ukstatementofreasons nonlatinscripttype nonlatinscriptlanguage"),
    (&[""], "title position gender townofbirth passportnumber ninumber nationalidentifiernumber nationalidentificationnumber"),
    (&["address", "addressline"], "1 2 3 4 5 6"),
    (&[""], "addresspostalcode postzipcode phonenumber website emailaddress typeofentity subsidiaries parentcompany"),
    (&[""], "imonumber hullidentificationnumberhin currentowneroperators previousowneroperators currentbelievedflagofship previousflags \
             typeofship tonnageofship lengthofship yearbuilt"),
];

#[rustfmt::skip]
const US_CSV: Columns = Columns {
    signature: "source entitynumber altnames",
    ignored: &[
        (&[""], "id title addresses placesofbirth federalregisternotice startdate enddate standardorder licenserequirement licensepolicy \
                 sourcelisturl sourceinformationurl callsign vesseltype vesselowner grosstonnage grossregisteredtonnage"),
    ],
};

#[rustfmt::skip]
const CSV_FORMATS: [Columns; 4] = [
    EU_CSV,
    Columns { signature: "name6 uniqueid", ignored: UK_IGNORED },
    Columns { signature: "name6 groupid", ignored: UK_IGNORED },
    US_CSV,
];

/// Whether the XML format of `source` ignores this attribute or child of the element `parent`.
pub(super) fn has_field(source: Source, parent: &str, name: &str) -> bool {
    let elements = match source {
        Source::Ofac | Source::OfacConsolidated => OFAC,
        Source::Un => UN,
        Source::Eu => EU,
        Source::Uk => UK,
        _ => &[],
    };
    let has = |words: &str, word| words.split(' ').any(|it| it == word);
    elements
        .iter()
        .any(|(parents, names)| has(parents, parent) && has(names, name))
}

/// The positions of the ignored columns, if the header is a publisher's.
pub(super) fn columns(header: &Row) -> Vec<usize> {
    let is_format = |format: &&Columns| {
        format
            .signature
            .split(' ')
            .all(|it| header.column(&[it]).is_some())
    };
    let mut positions = Vec::new();
    for (starts, endings) in CSV_FORMATS
        .iter()
        .find(is_format)
        .map_or(&[][..], |it| it.ignored)
    {
        for ending in endings.split(' ') {
            positions.extend(
                starts
                    .iter()
                    .filter_map(|start| header.column(&[&format!("{start}{ending}")])),
            );
        }
    }
    positions
}
