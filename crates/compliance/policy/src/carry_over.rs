//! Applies only the restricting part of a change to the policies.

use crate::source::{split_statements, tokens};

/// A policy's text, and its tokens without annotations, comments and white space.
struct Policy<'a> {
    text: &'a str,
    id: Option<&'a str>,
    body: Vec<&'a str>,
}

impl Policy<'_> {
    fn is_forbid(&self) -> bool {
        self.body.first() == Some(&"forbid")
    }

    fn is_in(&self, policies: &[Policy<'_>]) -> bool {
        policies.iter().any(|it| it.body == self.body)
    }
}

fn parse(text: &str) -> Vec<Policy<'_>> {
    let policies = split_statements(text).into_iter().map(|statement| {
        let tokens: Vec<&str> = tokens(statement.text).collect();
        let (mut body, mut id) = (&tokens[..], None);
        loop {
            body = match body {
                ["@", name, "(", value, ")", rest @ ..] => {
                    id = id.or((*name == "id").then_some(*value));
                    rest
                }
                ["@", _, rest @ ..] => rest,
                _ => {
                    return Policy {
                        text: statement.text,
                        id,
                        body: body.to_vec(),
                    };
                }
            };
        }
    });
    policies.collect()
}

/// Returns `current` with every `forbid` that the change from `before` to `after` added, and without every `permit` that
/// it removed. An edited policy counts as removed and added.
#[must_use]
pub fn with_restrictions(current: &str, before: &str, after: &str) -> String {
    let [in_force, before, later] = [current, before, after].map(parse);
    let mut text = current.to_owned();
    for removed in in_force
        .iter()
        .rev()
        .filter(|it| !it.is_forbid() && it.is_in(&before) && !it.is_in(&later))
    {
        let start = removed.text.as_ptr().addr() - current.as_ptr().addr();
        text.replace_range(start..start + removed.text.len(), "");
    }
    for added in later
        .iter()
        .filter(|it| it.is_forbid() && !it.is_in(&before) && !it.is_in(&in_force))
    {
        let id = added.id.unwrap_or_default();
        let mut unique = id.to_owned();
        while unique.len() > 2 && parse(&text).iter().any(|it| it.id == Some(&unique)) {
            unique.insert_str(unique.len() - 1, "-carried");
        }
        text += &format!("\n{}\n", added.text.replacen(id, &unique, 1));
    }
    if have_same_effect(&text, after) && text != current {
        after.to_owned()
    } else {
        text
    }
}

/// Whether two texts hold the same policies, apart from order, layout and annotations.
#[must_use]
pub fn have_same_effect(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(parse);
    one.iter().all(|it| it.is_in(&other)) && other.iter().all(|it| it.is_in(&one))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_added_prohibitions_and_removed_permissions_are_kept() {
        for (before, after, expected) in [
            ("", "forbid(a);", "forbid(a);"),
            ("", "permit(a);", ""),
            ("forbid(a);", "", "forbid(a);"),
            (
                "permit(a); permit(b);",
                "// why\npermit (b); permit(c);",
                " permit(b);",
            ),
            ("", "@forbid permit(a);", ""),
            (
                r#"@id("x") forbid(a);"#,
                r#"@id("x") forbid(b);"#,
                "@id(\"x\") forbid(a);\n@id(\"x-carried\") forbid(b);\n",
            ),
        ] {
            assert_eq!(with_restrictions(before, before, after), expected, "{after}");
        }
    }
}
