//! Languages and their Fluent messages, which are embedded in the binary.

use fluent_bundle::concurrent::FluentBundle;
use fluent_bundle::{FluentArgs, FluentResource};
use std::sync::LazyLock;

/// Translates a message for a visitor: `t!(v, "key")` or `t!(v, "key", count = 3, name = text)`.
macro_rules! t {
    ($visitor:expr, $key:expr $(,)?) => {
        $visitor.language.translate($key, None)
    };
    ($visitor:expr, $key:expr, $($name:ident = $value:expr),+ $(,)?) => {{
        let mut arguments = fluent_bundle::FluentArgs::new();
        $(arguments.set(stringify!($name), $value);)+
        $visitor.language.translate($key, Some(&arguments))
    }};
}

macro_rules! sources {
    ($language:literal) => {
        sources!($language: "common", "money", "overview", "payment-files", "security", "controls", "compliance", "privacy", "operations", "diagnostics", "incidents", "reference", "webhooks")
    };
    ($language:literal: $($area:literal),+) => {
        &[$(include_str!(concat!("../locales/", $language, "/", $area, ".ftl"))),+]
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    English,
    Kazakh,
    Russian,
}

static BUNDLES: LazyLock<[FluentBundle<FluentResource>; 3]> =
    LazyLock::new(|| Language::ALL.map(Language::load));

impl Language {
    pub(crate) const ALL: [Self; 3] = [Self::English, Self::Kazakh, Self::Russian];

    pub(crate) fn tag(self) -> &'static str {
        match self {
            Self::English => "en",
            Self::Kazakh => "kk",
            Self::Russian => "ru",
        }
    }

    pub(crate) fn native_name(self) -> &'static str {
        match self {
            Self::English => "English",
            Self::Kazakh => "Қазақша",
            Self::Russian => "Русский",
        }
    }

    pub(crate) fn from_tag(tag: &str) -> Option<Self> {
        let primary = tag.trim().split(['-', ';']).next()?;
        Self::ALL
            .into_iter()
            .find(|language| language.tag().eq_ignore_ascii_case(primary))
    }

    /// The first supported language of an `Accept-Language` header, which browsers sort by preference.
    pub(crate) fn negotiate(accept_language: &str) -> Self {
        accept_language
            .split(',')
            .find_map(Self::from_tag)
            .unwrap_or(Self::English)
    }

    fn sources(self) -> &'static [&'static str] {
        match self {
            Self::English => sources!("en"),
            Self::Kazakh => sources!("kk"),
            Self::Russian => sources!("ru"),
        }
    }

    fn load(self) -> FluentBundle<FluentResource> {
        let mut bundle = FluentBundle::new_concurrent(vec![self.tag().parse().expect("the tag is valid")]);
        // Pages isolate customers' text with `bdi`, so messages need no invisible marks.
        bundle.set_use_isolating(false);
        for source in self.sources() {
            // A test rejects syntax errors and duplicate keys.
            let resource = FluentResource::try_new((*source).to_owned()).unwrap_or_else(|(valid, _)| valid);
            bundle.add_resource_overriding(resource);
        }
        bundle
    }

    /// The message, if there is one. Use this for keys that are built from the API's codes.
    pub(crate) fn lookup(self, key: &str, arguments: Option<&FluentArgs<'_>>) -> Option<String> {
        let bundle = &BUNDLES[self as usize];
        let pattern = bundle.get_message(key)?.value()?;
        Some(
            bundle
                .format_pattern(pattern, arguments, &mut Vec::new())
                .into_owned(),
        )
    }

    /// The message, or the key in brackets that the browser tests look for.
    pub(crate) fn translate(self, key: &str, arguments: Option<&FluentArgs<'_>>) -> String {
        self.lookup(key, arguments).unwrap_or_else(|| format!("⟦{key}⟧"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::path::Path;

    fn keys(language: Language) -> BTreeSet<&'static str> {
        let mut keys = BTreeSet::new();
        for source in language.sources() {
            if let Err((_, errors)) = FluentResource::try_new((*source).to_owned()) {
                panic!("{language:?}: {errors:?}");
            }
            let messages = source
                .lines()
                .filter(|line| line.starts_with(|c: char| c.is_ascii_alphabetic()));
            for (key, _) in messages.filter_map(|line| line.split_once('=')) {
                assert!(keys.insert(key.trim()), "{language:?} defines {key} twice");
            }
        }
        keys
    }

    /// The literal keys of all uses of `t!` under `directory`.
    fn used_keys(directory: &Path) -> Vec<String> {
        let mut keys = Vec::new();
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                keys.extend(used_keys(&path));
            } else if !path.ends_with("i18n.rs") {
                let text = std::fs::read_to_string(path).unwrap();
                let code: String = text
                    .lines()
                    .filter(|line| !line.trim().starts_with("//"))
                    .collect();
                let calls = code.match_indices("t!(").map(|(at, _)| code.split_at(at));
                let calls = calls.filter(|(before, _)| !before.ends_with(char::is_alphanumeric));
                keys.extend(calls.filter_map(|(_, call)| {
                    let literal = call.split_once(',')?.1.trim_start().strip_prefix('"')?;
                    Some(literal.split_once('"')?.0.to_owned())
                }));
            }
        }
        keys
    }

    #[test]
    fn every_language_has_the_same_keys() {
        let english = keys(Language::English);
        for language in Language::ALL {
            let translated = keys(language);
            let different: Vec<_> = english.symmetric_difference(&translated).collect();
            assert!(different.is_empty(), "{language:?}: {different:?}");
        }
    }

    #[test]
    fn every_key_in_the_source_has_a_message() {
        let defined = keys(Language::English);
        let mut used = used_keys(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
        assert!(!used.is_empty());
        used.extend(crate::layout::navigation_items().map(|item| item.label.to_owned()));
        used.retain(|key| !defined.contains(key.as_str()));
        assert!(used.is_empty(), "{used:?}");
    }

    #[test]
    fn the_first_supported_language_wins() {
        assert_eq!(Language::negotiate("de, kk-KZ;q=0.9, ru;q=0.8"), Language::Kazakh);
        assert_eq!(Language::negotiate("de"), Language::English);
    }
}
