//! Splits policy text into statements and measures them without parsing.
//!
//! Cedar's parser, validator and evaluator are recursive. These measurements reject oversized input before it
//! reaches Cedar, and size the stack for accepted input.

use crate::Problem;

/// Maximum size of the policy text, in bytes.
pub const BYTES_MAX: usize = 2 << 20;
/// Maximum number of policies in one text.
pub const POLICIES_MAX: usize = 1_000;
/// Maximum bracket nesting depth in one policy.
pub const NESTING_MAX: usize = 32;
/// Maximum number of operators in one policy. The elements of a set do not count.
pub const OPERATORS_MAX: usize = 1_000;

/// Maximum number of operators in one interpreted expression. Cedar's memory use is quadratic in an
/// expression's depth.
pub const INTERPRETED_OPERATORS_MAX: usize = 100;
/// Maximum number of values in one expression that is interpreted per event. Cedar rebuilds sets on every
/// evaluation.
pub const INTERPRETED_VALUES_MAX: usize = 200;

/// The text of one policy, up to its semicolon.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Statement<'a> {
    pub text: &'a str,
    /// The 1-based line on which `text` begins.
    first_line: usize,
    nesting_depth: usize,
    operator_count: usize,
    token_count: usize,
}

impl Statement<'_> {
    /// The line of a byte offset into `text`.
    pub(crate) fn line_at(&self, offset: usize) -> usize {
        let preceding_bytes = self.text.bytes().take(offset);
        self.first_line + preceding_bytes.filter(|byte| *byte == b'\n').count()
    }

    pub(crate) fn problem(&self, message: impl Into<String>) -> Problem {
        Problem {
            line: self.first_line,
            message: message.into(),
        }
    }

    /// An upper bound on the stack that Cedar needs for this statement, even in an unoptimized build.
    pub(crate) fn stack_bytes(&self) -> usize {
        const BASE: usize = 512 << 10;
        const PER_BRACKET: usize = 256 << 10;
        const PER_OPERATOR: usize = 192 << 10;
        const LIMIT: usize = 1 << 30;
        (BASE + PER_BRACKET * self.nesting_depth + PER_OPERATOR * self.operator_count).min(LIMIT)
    }
}

/// Bounds the memory of compiling these policies. Cedar's syntax tree exists for one policy at a time, and needs most of it.
#[must_use]
pub fn compile_bytes_max(text: &str) -> u64 {
    const BYTES_PER_BYTE: usize = 128;
    const BYTES_PER_TOKEN: usize = 1_536;
    // A longer text is refused before it is parsed.
    if text.len() > BYTES_MAX {
        return 0;
    }
    let tokens = split_statements(text).iter().map(|it| it.token_count).max();
    (text.len() * BYTES_PER_BYTE).max(tokens.unwrap_or(0) * BYTES_PER_TOKEN) as u64
}

/// Runs `work` with at least `bytes` of free stack.
pub(crate) fn with_stack<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(bytes, bytes, work)
}

/// Splits `text` into statements. Text after the last semicolon counts as a statement, which Cedar then
/// rejects.
pub(crate) fn split_statements(text: &str) -> Vec<Statement<'_>> {
    let bytes = text.as_bytes();
    let mut statements = Vec::new();
    let (mut current, mut start, mut depth) = (Statement::default(), None, 0usize);
    let (mut offset, mut line) = (0, 1);
    while offset < bytes.len() {
        let end = offset + token_length(&bytes[offset..]);
        let token = &bytes[offset..end];
        let is_blank = token.starts_with(b"//") || is_whitespace(text, offset);
        if start.is_none() && !is_blank {
            (start, current.first_line) = (Some(offset), line);
        }
        current.token_count += usize::from(!is_blank);
        match token {
            b"(" | b"[" | b"{" => {
                depth += 1;
                current.nesting_depth = current.nesting_depth.max(depth);
                // An index, as in `context["amount"]`, deepens the tree as an operator does.
                current.operator_count += usize::from(token == b"[");
            }
            b")" | b"]" | b"}" => depth = depth.saturating_sub(1),
            b"||" | b"&&" | b"." | b"!" | b"-" | b"+" | b"*" | b"/" | b"%" | b"==" | b"!=" | b"<" | b">"
            | b"<=" | b">=" | b"if" | b"when" | b"unless" | b"in" | b"has" | b"like" | b"is" => {
                current.operator_count += 1;
            }
            b";" => {
                current.text = &text[start.take().unwrap_or(offset)..end];
                statements.push(std::mem::take(&mut current));
                depth = 0;
            }
            _ => {}
        }
        line += token.iter().filter(|byte| **byte == b'\n').count();
        offset = end;
    }
    statements.extend(start.map(|start| Statement {
        text: text[start..].trim_end(),
        ..current
    }));
    statements
}

/// The tokens of a text, without comments and white space.
pub(crate) fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    let all = std::iter::from_fn(move || {
        let (token, after) = rest.split_at(token_length(Some(rest.as_bytes()).filter(|it| !it.is_empty())?));
        rest = after;
        Some(token)
    });
    all.filter(|token| !token.starts_with("//") && !is_whitespace(token, 0))
}

fn is_whitespace(text: &str, offset: usize) -> bool {
    text[offset..].starts_with(char::is_whitespace)
}

/// The length of the leading comment, string, word or operator. The token ends at a character boundary.
fn token_length(rest: &[u8]) -> usize {
    let scan_until = |from: usize, is_end: fn(u8) -> bool| {
        let length = rest[from..].iter().position(|byte| is_end(*byte));
        length.map_or(rest.len(), |length| from + length)
    };
    match rest {
        [b'/', b'/', ..] => scan_until(2, |byte| matches!(byte, b'\n' | b'\r')),
        [b'"', ..] => {
            let mut offset = 1;
            while offset < rest.len() && rest[offset] != b'"' {
                offset += if rest[offset] == b'\\' { 2 } else { 1 };
            }
            rest.len().min(offset + 1)
        }
        [b'|', b'|', ..] | [b'&', b'&', ..] | [b'=' | b'!' | b'<' | b'>', b'=', ..] => 2,
        [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
            scan_until(1, |byte| !byte.is_ascii_alphanumeric() && byte != b'_')
        }
        // Keep the continuation bytes of a UTF-8 character in the same token.
        _ => scan_until(1, |byte| byte & 0xC0 != 0x80),
    }
}

/// Checks the size limits and reports the first one that the text exceeds.
pub(crate) fn check_size(text: &str) -> Result<(), Problem> {
    if text.len() > BYTES_MAX {
        return Err(Problem {
            line: text.bytes().take(BYTES_MAX).filter(|byte| *byte == b'\n').count() + 1,
            message: format!("the policies have {} bytes; the limit is {BYTES_MAX}", text.len()),
        });
    }
    let statements = split_statements(text);
    if let Some(first_excess) = statements.get(POLICIES_MAX) {
        let count = statements.len();
        return Err(first_excess.problem(format!(
            "there are {count} policies; the limit is {POLICIES_MAX}. {USE_A_SET_HINT}"
        )));
    }
    for statement in &statements {
        let Statement {
            nesting_depth: nesting,
            operator_count: operators,
            ..
        } = *statement;
        if nesting > NESTING_MAX {
            return Err(statement.problem(format!(
                "brackets are nested {nesting} deep; the limit is {NESTING_MAX}"
            )));
        }
        if operators > OPERATORS_MAX {
            return Err(statement.problem(format!(
                "the policy has {operators} operators; the limit is {OPERATORS_MAX}. {USE_A_SET_HINT}"
            )));
        }
    }
    Ok(())
}

const USE_A_SET_HINT: &str = r#"Write a long list as one set: ["1", "2"].contains(context.credit.id)"#;
