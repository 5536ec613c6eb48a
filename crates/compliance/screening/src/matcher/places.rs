//! Recognizes streets and well-known places. Only a list can tell "Christina Hamburg" from "Christina Cardenas".

use super::name::Token;
use super::vocabulary::Uses;
use super::words::{Place, Script, Word};
use std::sync::LazyLock;

/// The fewest letters of a word that may consist of a name and a place. "Halima" does not end in Lima.
const COMPOUND_LETTERS_MIN: usize = 7;

/// Large cities, ports and flag states, without their spaces. Unlike the vocabulary's places, they count even inside a word, or if
/// they are also personal names.
const PLACES: &str = "\
    abidjan abudhabi abuja accra addisababa aden aktau aleppo alexandria algeciras algiers alicante almaty amman \
    amsterdam ankara antwerp aqaba ashgabat astana astrakhan asuncion athens auckland baghdad bahamas baku bamako \
    bandarabbas bangkok barcelona barranquilla basel basra batumi beijing beirut belgrade belize benghazi berlin \
    bilbao bishkek bogota bratislava bremen brussels bucharest budapest buenosaires busan bushehr cairo cali callao \
    cameroon cancun capetown caracas cartagena casablanca chennai chicago china chisinau chittagong colombia colombo \
    comoros constanta copenhagen cuba culiacan cyprus dakar dalian damascus dammam daressalaam delhi dhaka djibouti \
    doha donetsk dubai dublin durban dushanbe dusseldorf erbil frankfurt freetown fujairah gabon gdansk geneva genoa \
    gibraltar gothenburg greece guadalajara guangzhou guayaquil haifa haiphong hamburg hanoi harare havana helsinki \
    hongkong houston incheon iran iraq islamabad istanbul izmir jakarta jebelali jeddah johannesburg kabul \
    kaliningrad kampala kaohsiung karachi khartoum kiev kinshasa klaipeda kualalumpur kuwait kyiv lagos lahore lapaz \
    larnaca latakia lebanon lehavre liberia libya lima limassol lisbon liverpool ljubljana london losangeles luanda \
    luxembourg madrid majuro malta managua manama manila maputo maracaibo marseille marshallislands medellin \
    melbourne mersin mexico miami minsk mogadishu mombasa monaco monrovia monterrey montevideo montreal moscow \
    mumbai munich murmansk muscat nairobi nakhodka nampo naples nassau newdelhi newyork nicosia ningbo northkorea \
    novorossiysk odesa odessa osaka oslo palau panama paris piraeus portsaid prague pyongyang qingdao quito riga \
    riodejaneiro riyadh rome rostov rotterdam russia sanaa saopaulo sarajevo seoul sevastopol shanghai sharjah \
    shenzhen sierraleone singapore skopje southampton stockholm stpetersburg suez sydney syria taipei tallinn \
    tangier tanzania tartus tashkent tbilisi tehran telaviv thessaloniki tianjin tijuana tirana togo tokyo toronto \
    trieste tripoli tunis turkey uae valletta valparaiso vancouver varna venezuela veracruz vienna vilnius \
    vladivostok warsaw wonsan yangon yemen yerevan yokohama zagreb zurich";

#[rustfmt::skip]
const STREET_PREFIXES: &[&str] = &[
    "acceso", "alameda", "aleja", "allee", "av", "avda", "avenida", "avenue", "bd", "boulevard", "bulevar", "calle", "callejon", "calzada",
    "camino", "carrer", "carrera", "carretera", "chemin", "corso", "cours", "cuesta", "estrada", "glorieta", "impasse", "jalan", "largo",
    "pasadizo", "pasaje", "paseo", "piazza", "piazzale", "plaza", "praca", "privada", "prospekt", "quai", "rambla", "rua", "rue", "strada",
    "travesia", "travessa", "ulica", "ulitsa", "urbanizacion", "viale", "vicolo",
];
#[rustfmt::skip]
const STREET_SUFFIXES: &[&str] = &[
    "allee", "caddesi", "drive", "gasse", "gatan", "laan", "lane", "platz", "road", "sokak", "square", "str", "straat", "strasse", "street", "weg",
];

/// The places, grouped by [`group_of`].
static GROUPS: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
    let mut groups = vec![Vec::new(); 32 * 32];
    for place in PLACES.split_whitespace() {
        groups[group_of(place)].push(place);
    }
    groups
});

/// A number for the first two letters.
fn group_of(word: &str) -> usize {
    word.bytes()
        .take(2)
        .fold(0, |group, letter| group * 32 + usize::from(letter % 32))
}

/// Whether `first` names a place, alone or with the next words.
pub(super) fn is_place<'a>(first: &str, next: &(impl Iterator<Item = &'a str> + Clone)) -> bool {
    GROUPS[group_of(first)].iter().any(|place| {
        let (mut rest, mut next) = (place.strip_prefix(first), next.clone());
        while let Some(letters) = rest.filter(|it| !it.is_empty()) {
            rest = next.next().and_then(|word| letters.strip_prefix(word));
        }
        rest.is_some()
    })
}

/// Whether the first of the tokens name a place.
pub(super) fn starts_with_place(tokens: &[Token]) -> bool {
    if tokens
        .first()
        .is_some_and(|it| it.uses.has(Uses::PLACE) && !it.uses.has(Uses::PERSONAL_NAME) && !it.is_everyday())
    {
        return true;
    }
    let mut words = tokens.iter().map(|token| &*token.spelling.text);
    words.next().is_some_and(|first| is_place(first, &words))
}

pub(super) fn precedes_street_name(token: &Token) -> bool {
    STREET_PREFIXES.contains(&&*token.spelling.text)
}

pub(super) fn follows_street_name(token: &Token) -> bool {
    STREET_SUFFIXES.contains(&&*token.spelling.text)
}

/// Whether the first of the tokens name a street.
pub(super) fn starts_with_street(tokens: &[Token]) -> bool {
    let is_compound = |it: &Token| {
        !it.uses.has(Uses::PERSONAL_NAME) && STREET_SUFFIXES.iter().any(|end| it.spelling.text.ends_with(end))
    };
    tokens
        .first()
        .is_some_and(|it| precedes_street_name(it) || is_compound(it))
        || tokens.get(1).is_some_and(follows_street_name)
}

/// Splits each word that ends in a place, as "KIMHAMBURG" does. Returns `None` if none does.
pub(super) fn detach_places(words: &[Word]) -> Option<Vec<Word>> {
    let mut detached = None;
    for (position, word) in words.iter().enumerate().rev() {
        let text = word.ascii.as_str();
        if word.script != Script::Alphabet || text.len() < COMPOUND_LETTERS_MIN {
            continue;
        }
        let next = words[position + 1..].iter().map(|it| it.ascii.as_str());
        if let Some(start) = (2..text.len() - 1).find(|&start| is_place(&text[start..], &next)) {
            let part = |letters: &str, place| Word {
                written: letters.into(),
                ascii: letters.into(),
                script: word.script,
                place,
            };
            let attached = Place {
                gap: 0,
                delimiter: None,
                ..word.place
            };
            let words = detached.get_or_insert_with(|| words.to_vec());
            words[position] = part(&text[..start], word.place);
            words.insert(position + 1, part(&text[start..], attached));
        }
    }
    detached
}
