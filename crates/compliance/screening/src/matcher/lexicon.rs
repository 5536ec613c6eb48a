//! What the matcher knows about words: titles, particles, legal forms, common names and equivalents.
//!
//! Words are in lower-case ASCII, and those of other scripts are written as `words` transliterates them.

use super::spelling::{Sounds, Spelling};
use super::vocabulary::Uses;
use super::words::Script;
use foldhash::{HashMap, HashSet};
use std::sync::LazyLock;

const TITLES: &str = "\
    mr mrs ms miss mister madam madame mme mlle monsieur herr frau senor senora sra signor sir dame lord lady dr doctor \
    doktor prof professor eng engineer ing hon honorable honourable excellency rev reverend president presidente \
    prasident minister senator governor ambassador prince princess general gen colonel col major maj captain capt \
    lieutenant lt brigadier brig admiral commander marshal sergeant sgt sheikh shaikh shaykh sheik cheikh haji hajji \
    hadji hajj haj alhaj alhaji mullah mulla maulavi mawlawi maulana mawlana moulavi mufti imam qari hafiz ustad ustadz \
    ayatollah sayyid sayyed sayed syed seyed seyyed shri smt datuk dato jr sr junior senior esq phd gospodin mv mt";

const PARTICLES: &str = "\
    al el ul ur ud us ad ar ash az bin ben ibn bn abn bint bnt binti ould wa van von der den ter de del della di da dos \
    das du la le los las the of and for und et y des fur";

/// The particles that mean "son of" or "daughter of".
const LINEAGE_PARTICLES: &[&str] = &["bin", "ben", "ibn", "bn", "abn", "bint", "bnt", "binti", "ould"];

/// Words that surround a name in the name field of a payment.
const PAYMENT_WORDS: &str = "\
    payment pay pmt transfer invoice inv ref reference attn attention beneficiary account acct to from via behalf \
    favor favour fbo re aka dba salary rent fee refund order";

/// Words that say what an organization is or does, but not which one it is.
const GENERIC_WORDS: &str = "\
    agency air aircraft airline airlines airways army association authority aviation bank banking banca banco banque \
    brigade brigades bureau business capital cargo center central centre chemical chemicals commerce commercial \
    committee communications complex concern construction consulting council credit department design development \
    electric electronic electronics energy engineering enterprise enterprises equipment establishment exchange export \
    factory federal federation finance financial force forces foundation front fund gas global government group groupe \
    grupo gruppe gruppa health holding holdings import industrial industries industry institute insurance \
    international intl investment investments invest logistics machinery management manufacturing marine maritime mfg \
    mining ministry motor motors movement national network office oil organisation organization partners party \
    petrochemical petroleum plant production products properties research resources scientific service services \
    shipping society solutions state steel supply system systems tech technical technologies technology trade trading \
    transport travel trust union united university ventures works zavod";

/// Each row is one legal form and its equivalents in other languages.
const LEGAL_FORMS: &[&str] = &[
    "ltd, limited, llc, limited liability company, limited liability, ooo, gmbh, sarl, srl, ltda, limitada, \
     lda, bv, pty, pte, pvt, private limited, sdn bhd, oy, aps, kft, sro, doo, tov, wll, sp z oo, sp zoo, s de rl, \
     s de rl de cv, srl de cv, sl, slu, eirl, eurl, sprl, bvba, ug, eood, ood, sia, uab, ltd sti, limited sirketi, \
     spolka z ograniczona odpowiedzialnoscia, sociedad limitada, sociedad de responsabilidad limitada, \
     gesellschaft mit beschrankter haftung, obshchestvo s ogranichennoy otvetstvennostyu, \
     societe a responsabilite limitee, you xian gong si",
    "jsc, ojsc, cjsc, pjsc, pjs, ao, oao, zao, pao, plc, ag, sa, spa, nv, se, ab, as, asa, oyj, sas, sac, bhd, berhad, \
     kk, pt, tbk, sal, sa de cv, sab de cv, sapi de cv, sau, sasu, saic, saog, psc, zrt, nyrt, ca, \
     compania anonima, sociedad anonima de capital variable, spolka akcyjna, societa per azioni, joint stock company, open joint stock company, closed joint stock company, \
     public joint stock company, public limited company, aktiengesellschaft, societe anonyme, sociedad anonima, \
     anonim sirketi, kabushiki kaisha, aktsionernoe obshchestvo, otkrytoe aktsionernoe obshchestvo, \
     zakrytoe aktsionernoe obshchestvo, publichnoe aktsionernoe obshchestvo, inc, incorporated, corp, corporation",
    "lp, llp, kg, ohg, gmbh co kg, gmbh und co kg, sc, snc, scs, sca, s en c, s en cs, vof, limited partnership, \
     limited liability partnership",
    "fze, fzc, fzco, fzllc, fz llc, dmcc, free zone establishment, free zone company",
    "fgup, fsue, gup, federal state unitary enterprise, state unitary enterprise",
    "co, company, cie, cia, y cia, e cia, et cie, compania, y compania, compagnie, kompaniya",
];

/// The row of [`LEGAL_FORMS`] that is compatible with every other.
pub(super) const ANY_LEGAL_FORM: u16 = LEGAL_FORMS.len() as u16 - 1;

/// Words that only form a name together with the next word.
const NAME_PREFIXES: &str =
    "abu abou abo abd abdul abdel abdal abdoul abdur abdol umm din deen allah ullah mac mc";

/// Names that so many people share that they identify almost nobody. The public data has few of their Latin spellings.
const MUSLIM_NAMES: &str = "\
    muhammad mohammed mohamed mohamad mahmud ahmad ahmed ali hasan husain husein hussein abdullah abdallah ibrahim omar \
    khalid said saeed saleh salem salim yusuf yousef mustafa rahman aziz karim hamid rashid khan shah amir reza abbas \
    ismail jamal kamal adel nasser mansur tariq faisal majid mehdi mahdi musa nur sultan osman uthman sulaiman yahya \
    amin akbar anwar bilal hamza habib jafar javad mohsen sami saad salah samir walid yasin fatima abdulrahman \
    abdelrahman abdulaziz bakr qasim rahim sharif malik gul mir jan";

/// Each group holds the forms of one name or word that spelling alone does not relate.
const EQUIVALENTS: &str = "\
    muhammad mohammed mohammad mohamed muhammed mohd muhd md mhd mehmet mehmed magomed mamadou, ahmad ahmed ahmet akhmed, \
    abd abdul abdel abdal abdoul abdur abdol, uthman othman osman usman ousmane, yusuf youssef yousef jusuf, \
    sulaiman suleiman sulayman suleyman souleymane, hussein husayn hossein hussain huseyin, \
    lee ri yi rhee, park pak bak, choi choe, alexander aleksandr alexandre alejandro alessandro oleksandr alex sasha, \
    aleksey alexei alexey oleksiy, vladimir volodymyr uladzimir volodya, sergey sergei serhiy serhii siarhei, \
    dmitry dmitri dmitriy dmytro dima, mikhail mykhailo misha, nikolai nikolay mykola, yevgeny evgeny evgeniy yevhen eugene, \
    olga olha, elena yelena olena, pyotr petr piotr petro peter pete, william bill billy will, robert bob bobby rob, \
    richard dick rick, james jim jimmy, john jack johnny, joseph joe, michael mike mick, thomas tom tommy, \
    edward ed eddie, theodore ted teddy theo, charles charlie chuck, anthony tony, andrew andy, daniel dan danny, \
    david dave, christopher chris, nicholas nick, matthew matt, stephen steven steve, benjamin benny, samuel sam, \
    timothy tim, jeffrey jeff, gregory greg, kenneth ken, ronald ron, donald don, lawrence larry, henry harry hank, \
    frederick fred, jonathan jon, joshua josh, elizabeth liz beth betty, margaret maggie peggy, \
    katherine catherine kate kathy, jennifer jenny, susan sue, rebecca becky, victoria vicky, francisco paco pancho, \
    jose pepe, guillermo memo, ignacio nacho, enrique quique, \
    international intl, manufacturing mfg, brothers bros, saint st, group groupe grupo gruppe gruppa grp, \
    bank banco banque banca, technology technologies tech, industry industries industrial ind, service services svcs, \
    national natl, management mgmt, department dept, association assn, plant zavod factory, trading trade, \
    investment investments invest, holding holdings hldg, university univ, institute inst";

/// What kind of word the lexicon takes a word for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Title,
    Particle,
    Payment,
    Generic,
    Prefix,
}

/// How many people share a name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Frequency {
    VeryCommon,
    Common,
    Rare,
}

pub(super) struct Lexicon {
    classes: HashMap<&'static str, Class>,
    frequencies: HashMap<Sounds, Frequency>,
    very_common_consonants: HashSet<Sounds>,
    equivalents: HashMap<&'static str, u16>,
    /// The words and the row of each legal form, longest first.
    legal_forms: Vec<(Vec<&'static str>, u16)>,
    /// The letters of each legal form, without its spaces.
    joined_legal_forms: HashSet<String>,
    /// For each length of a word, the positions of the legal forms that can begin with it, and their first word's [`ends`].
    legal_forms_by_length: Vec<Vec<(u8, Ends)>>,
}

pub(super) static LEXICON: LazyLock<Lexicon> = LazyLock::new(Lexicon::new);

impl Lexicon {
    fn new() -> Self {
        let classes = [
            (TITLES, Class::Title),
            (PARTICLES, Class::Particle),
            (PAYMENT_WORDS, Class::Payment),
            (GENERIC_WORDS, Class::Generic),
            (NAME_PREFIXES, Class::Prefix),
        ];
        let spelling = |word| Spelling::new(word, Script::Alphabet);
        let common = Uses::COMMON_NAME.words().map(|word| (word, Frequency::Common));
        let frequencies = common.chain(tagged([(MUSLIM_NAMES, Frequency::VeryCommon)]));
        let forms = LEGAL_FORMS
            .iter()
            .zip(0..)
            .flat_map(|(forms, row)| forms.split(',').map(move |form| (form, row)));
        let mut legal_forms: Vec<(Vec<_>, _)> = forms
            .map(|(form, row)| (form.split_whitespace().collect(), row))
            .collect();
        legal_forms.sort_by_key(|(words, _)| std::cmp::Reverse(words.len()));
        Self {
            classes: tagged(classes).collect(),
            frequencies: frequencies
                .map(|(word, frequency)| (spelling(word).broad_sounds(), frequency))
                .collect(),

            very_common_consonants: MUSLIM_NAMES
                .split_whitespace()
                .map(|word| spelling(word).consonants())
                .collect(),
            equivalents: tagged(EQUIVALENTS.split(',').zip(0..)).collect(),
            joined_legal_forms: legal_forms.iter().map(|(form, _)| form.concat()).collect(),
            legal_forms_by_length: by_length(&legal_forms),
            legal_forms,
        }
    }

    /// The legal forms that may begin with this word, longest first.
    pub fn legal_forms_near(&self, word: &str) -> impl Iterator<Item = &(Vec<&'static str>, u16)> {
        let [first, last] = ends(word);
        let forms = self.legal_forms_by_length.get(word.len()).into_iter().flatten();
        forms
            .filter(move |(_, it)| it[0] == first || it[1] == last)
            .map(|(position, _)| &self.legal_forms[usize::from(*position)])
    }

    pub fn is_legal_form(&self, letters: &str) -> bool {
        self.joined_legal_forms.contains(letters)
    }

    pub fn class(&self, word: &str) -> Option<Class> {
        self.classes.get(word).copied()
    }

    pub fn frequency(&self, spelling: &Spelling) -> Frequency {
        if spelling.script == Script::Consonantal
            && self.very_common_consonants.contains(&spelling.consonants())
        {
            return Frequency::VeryCommon;
        }
        self.frequencies
            .get(&spelling.broad_sounds())
            .copied()
            .unwrap_or(Frequency::Rare)
    }

    /// The number that a word shares with its nicknames, abbreviations and translations.
    pub fn equivalents(&self, word: &str) -> Option<u16> {
        self.equivalents.get(word).copied()
    }
}

pub(super) fn is_lineage_particle(word: &str) -> bool {
    LINEAGE_PARTICLES.contains(&word)
}

/// Whether a word can stand between the holders of a joint account.
pub(super) fn is_conjunction(word: &str) -> bool {
    [
        "and", "or", "und", "oder", "u", "et", "ou", "y", "e", "o", "i", "en", "och", "og", "ve",
    ]
    .contains(&word)
}

pub(super) fn is_given_name(word: &str) -> bool {
    Uses::of(word).has(Uses::COMMON_GIVEN_NAME)
}

/// Whether a word is spelled as a part of a Spanish or Portuguese name could be.
pub(super) fn may_be_iberian(spelling: &Spelling) -> bool {
    let word = &*spelling.text;
    (word.ends_with(|letter| "aeoyzsnlrd".contains(letter)) || word.ends_with("rri") || word.ends_with("gui"))
        && ![
            "k", "w", "sh", "dh", "gh", "zh", "qa", "qi", "dd", "mm", "oo", "ee", "abd",
        ]
        .iter()
        .any(|letters| word.contains(letters))
        && !["al", "el", "ul", "ur"].contains(&word)
        && !is_lineage_particle(word)
        && !is_patronymic(word)
        && LEXICON.frequency(spelling) != Frequency::VeryCommon
}

/// Whether a word looks like an East Slavic patronymic.
pub(super) fn is_patronymic(word: &str) -> bool {
    ["ovich", "evich", "ovych", "ovna", "evna", "ivna"]
        .iter()
        .any(|ending| word.ends_with(ending))
}

fn tagged<T: Copy>(
    lists: impl IntoIterator<Item = (&'static str, T)>,
) -> impl Iterator<Item = (&'static str, T)> {
    lists
        .into_iter()
        .flat_map(|(words, tag)| words.split_whitespace().map(move |word| (word, tag)))
}

/// Whether a word of a legal form is recognized despite a typing error.
pub(super) fn allows_typo(form: &[&str], word: &str) -> bool {
    form.len() > 1 && word.len() >= 5 || word.len() >= 7
}

/// The first and the last letter. A typing error leaves one of them intact.
type Ends = [Option<u8>; 2];

fn ends(word: &str) -> Ends {
    [word.bytes().next(), word.bytes().next_back()]
}

fn by_length(legal_forms: &[(Vec<&str>, u16)]) -> Vec<Vec<(u8, Ends)>> {
    let mut table = Vec::new();
    for ((form, _), position) in legal_forms.iter().zip(0..) {
        let (length, slack) = (form[0].len(), usize::from(allows_typo(form, form[0])));
        table.resize(table.len().max(length + slack + 1), Vec::new());
        for positions in &mut table[length - slack..=length + slack] {
            positions.push((position, ends(form[0])));
        }
    }
    table
}
