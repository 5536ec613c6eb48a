//! Keeps lists with millions of elements small, and within the memory budget of the request.

pub(crate) use budget::list::{collect, extend, push};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A list of texts in one allocation. It serializes like a `Vec<String>`.
///
/// Each text follows its length, which is the sum of ASCII bytes up to the first that is less than [`LENGTH_STEP`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Texts(Box<str>);

const LENGTH_STEP: usize = 127;

impl Texts {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        let mut rest = &*self.0;
        std::iter::from_fn(move || {
            let steps = rest.bytes().position(|byte| usize::from(byte) < LENGTH_STEP)?;
            let length = steps * LENGTH_STEP + usize::from(rest.as_bytes()[steps]);
            let text;
            (text, rest) = rest[steps + 1..].split_at(length);
            Some(text)
        })
    }

    pub(crate) fn first(&self) -> Option<&str> {
        self.iter().next()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.0.len()
    }
}

impl<T: AsRef<str>> FromIterator<T> for Texts {
    fn from_iter<I: IntoIterator<Item = T>>(texts: I) -> Self {
        let mut packed = String::new();
        for text in texts {
            let text = text.as_ref();
            let steps = std::iter::repeat_n(LENGTH_STEP, text.len() / LENGTH_STEP);
            packed.extend(
                steps
                    .chain([text.len() % LENGTH_STEP])
                    .map(|part| char::from(part as u8)),
            );
            packed.push_str(text);
        }
        // The allocator would not reclaim the spare capacity if the string merely shrank.
        Self(packed.as_str().into())
    }
}

impl Serialize for Texts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Texts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<String>::deserialize(deserializer).map(Self::from_iter)
    }
}
