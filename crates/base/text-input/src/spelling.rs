//! Shows how a file's words were read. Any code page decodes any file, so only a person can see that the wrong one was named.

const WORDS_MAX: usize = 8;
const WORD_CHARS_MAX: usize = 60;

/// The first distinct words that are not ASCII, quoted. They hold no digits, and so no card number.
#[derive(Debug, Default)]
pub struct SpellingSample(Vec<String>);

impl SpellingSample {
    pub fn add(&mut self, text: &str) {
        let words = text.split(|c: char| c.is_numeric() || (c.is_ascii() && !c.is_alphabetic()));
        let mut words = words.filter(|word| !word.is_ascii());
        while self.0.len() < WORDS_MAX
            && let Some(word) = words.next()
        {
            let quoted = format!("{:?}", String::from_iter(word.chars().take(WORD_CHARS_MAX)));
            if !self.0.contains(&quoted) {
                self.0.push(quoted);
            }
        }
    }

    /// `None` if all text was ASCII.
    pub fn warning(&self) -> Option<String> {
        let words = self.0.join(", ");
        (!words.is_empty())
            .then(|| format!("if these words are misspelled, the file has another encoding: {words}"))
    }
}
