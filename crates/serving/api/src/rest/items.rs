//! Splits an array or an object whose JSON syntax was checked already. That is several times cheaper than parsing it again.

/// The elements of an array, or the names and the values of an object in turns, each as its JSON text.
pub(super) struct Items<'a>(&'a str);

impl<'a> Items<'a> {
    /// `container` must be a valid array or object.
    pub(super) fn of(container: &'a str) -> Self {
        Self(&container[1..container.len() - 1])
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let start = self.0.bytes().position(|it| !is_separator(it))?;
        let item;
        (item, self.0) = self.0[start..].split_at(value_length(&self.0.as_bytes()[start..]));
        Some(item)
    }
}

fn is_separator(byte: u8) -> bool {
    matches!(byte, b',' | b':' | b' ' | b'\t' | b'\n' | b'\r')
}

fn value_length(json: &[u8]) -> usize {
    if !matches!(json[0], b'"' | b'{' | b'[') {
        return json.iter().position(|it| is_separator(*it)).unwrap_or(json.len());
    }
    let (mut end, mut depth) = (0, 0_usize);
    loop {
        match json[end] {
            b'"' => end = closing_quote(json, end + 1),
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        end += 1;
        if depth == 0 {
            return end;
        }
    }
}

fn closing_quote(json: &[u8], mut from: usize) -> usize {
    loop {
        from += memchr::memchr2(b'"', b'\\', &json[from..]).expect("a valid string ends");
        match json[from] {
            b'"' => return from,
            _ => from += 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt as _, SeedableRng as _};
    use serde_json::{Value, json};

    fn random_value(random: &mut rand::rngs::StdRng, depth: u32) -> Value {
        let letters = ['"', '\\', ']', '}', '[', '{', ',', ':', ' ', '\n', 'ж', 'a'];
        let text = String::from_iter(
            (0..random.random_range(0..4)).map(|_| letters[random.random_range(0..letters.len())]),
        );
        let (kind, count) = (
            random.random_range(0..4 + 4 * depth.min(1)),
            random.random_range(0..4),
        );
        let children = (0..count).map(|_| random_value(random, depth - 1));
        match kind {
            0 => json!(null),
            1 => json!(-1.5e30),
            2 | 3 => json!(text),
            4 | 5 => children.collect(),
            _ => Value::from_iter(
                children
                    .zip(0..)
                    .map(|(it, number)| (format!("{number}{text}"), it)),
            ),
        }
    }

    #[test]
    fn the_items_are_those_that_a_parser_finds() {
        for seed in 0..2_000 {
            let value = random_value(&mut rand::rngs::StdRng::seed_from_u64(seed), 3);
            let expected = match &value {
                Value::Array(elements) => elements.clone(),
                Value::Object(members) => members
                    .iter()
                    .flat_map(|(name, it)| [json!(name), it.clone()])
                    .collect(),
                _ => continue,
            };
            for text in [format!("{value}"), format!("{value:#}").replace('\n', "\r\n\t")] {
                let items = Items::of(&text).inspect(|it| assert_eq!(*it, it.trim()));
                let items = Vec::from_iter(items.map(|it| serde_json::from_str::<Value>(it).unwrap()));
                assert_eq!(items, expected, "seed {seed}");
            }
        }
    }
}
