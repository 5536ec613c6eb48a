//! The difference between two texts, line by line.

use maud::{Html, html};

/// Bounds the time and memory of a comparison. Above it, the changed part is shown as replaced entirely.
const LINE_PAIRS_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line<'a> {
    Kept(&'a str),
    Removed(&'a str),
    Added(&'a str),
}

/// Shows every line of both texts. A sign marks the changed ones, so that colour is not the only cue.
pub(super) fn render(before: &str, after: &str) -> Html {
    html! {
        pre.diff {
            @for line in compare(before, after) {
                @match line {
                    Line::Kept(text) => { span { "  " (text) "\n" } }
                    Line::Removed(text) => { del.bad { "- " (text) "\n" } }
                    Line::Added(text) => { ins.good { "+ " (text) "\n" } }
                }
            }
        }
    }
}

fn compare<'a>(before: &'a str, after: &'a str) -> Vec<Line<'a>> {
    let (old, new): (Vec<_>, Vec<_>) = (before.lines().collect(), after.lines().collect());
    let start = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let ends = old[start..].iter().rev().zip(new[start..].iter().rev());
    let end = ends.take_while(|(a, b)| a == b).count();
    let mut lines: Vec<_> = old[..start].iter().copied().map(Line::Kept).collect();
    lines.extend(align(&old[start..old.len() - end], &new[start..new.len() - end]));
    lines.extend(old[old.len() - end..].iter().copied().map(Line::Kept));
    lines
}

/// Keeps a longest common subsequence.
fn align<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Line<'a>> {
    let (mut lines, mut i, mut j) = (Vec::new(), 0, 0);
    if old.len().saturating_mul(new.len()) <= LINE_PAIRS_MAX {
        // `common[i][j]` is the length of that subsequence for `old[i..]` and `new[j..]`.
        let mut common = vec![vec![0_u32; new.len() + 1]; old.len() + 1];
        for (i, a) in old.iter().enumerate().rev() {
            for (j, b) in new.iter().enumerate().rev() {
                common[i][j] = match a == b {
                    true => common[i + 1][j + 1] + 1,
                    false => common[i + 1][j].max(common[i][j + 1]),
                };
            }
        }
        while i < old.len() && j < new.len() {
            let line;
            (line, i, j) = match () {
                () if old[i] == new[j] => (Line::Kept(old[i]), i + 1, j + 1),
                () if common[i + 1][j] >= common[i][j + 1] => (Line::Removed(old[i]), i + 1, j),
                () => (Line::Added(new[j]), i, j + 1),
            };
            lines.push(line);
        }
    }
    lines.extend(old[i..].iter().copied().map(Line::Removed));
    lines.extend(new[j..].iter().copied().map(Line::Added));
    lines
}

#[cfg(test)]
mod tests {
    use super::Line::{Added, Kept, Removed};
    use super::*;

    #[test]
    fn only_changed_lines_are_marked() {
        assert_eq!(
            compare("a\nb\nc\nd\ne", "a\nx\nc\ne"),
            [
                Kept("a"),
                Removed("b"),
                Added("x"),
                Kept("c"),
                Removed("d"),
                Kept("e")
            ]
        );
        assert_eq!(compare("", "a"), [Added("a")]);
        assert_eq!(compare("a\na", "a"), [Kept("a"), Removed("a")]);
    }

    #[test]
    fn texts_that_are_too_long_to_align_lose_no_line() {
        let (before, after) = ("a\n".repeat(2_000), "b\n".repeat(2_000));
        let lines = compare(&before, &after);
        assert_eq!(
            lines,
            [vec![Removed("a"); 2_000], vec![Added("b"); 2_000]].concat()
        );
    }
}
