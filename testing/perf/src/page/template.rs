//! Puts the figures of benchmark reports into Markdown. `benchmarks/page.toml` describes the placeholders.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeMap;

const END_MARKER: &str = "<!-- end -->";

/// Replaces what follows each `<!-- measured: NAME -->` of the page, up to the next `<!-- end -->`.
pub fn fill_blocks(page: &str, blocks: &BTreeMap<String, String>, reports: &Value) -> Result<String> {
    let mut page = page.to_owned();
    for (name, template) in blocks {
        let marker = format!("<!-- measured: {name} -->");
        let start = page
            .find(&marker)
            .with_context(|| format!("the page lacks {marker}"))?
            + marker.len();
        let length = page[start..]
            .find(END_MARKER)
            .with_context(|| format!("{marker} has no end"))?;
        let text = fill(template, reports).with_context(|| format!("block {name}"))?;
        page.replace_range(start..start + length, &format!("\n\n{}\n\n", text.trim()));
    }
    Ok(page)
}

fn fill(template: &str, reports: &Value) -> Result<String> {
    let mut parts = template.split('{');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (placeholder, rest) = part.split_once('}').context("a placeholder is not closed")?;
        text += &evaluate(placeholder, reports)?;
        text += rest;
    }
    Ok(text)
}

fn evaluate(placeholder: &str, reports: &Value) -> Result<String> {
    if let Some(Value::String(text)) = find(placeholder, reports) {
        return Ok(text.clone());
    }
    let (value, is_missed) = if let Some((figure, minimum)) = placeholder.split_once(" >= ") {
        let value = calculate(figure, reports)?;
        (value, value < minimum.parse()?)
    } else if let Some((figure, maximum)) = placeholder.split_once(" <= ") {
        let value = calculate(figure, reports)?;
        (value, value > maximum.parse()?)
    } else {
        (calculate(placeholder, reports)?, false)
    };
    ensure!(value.is_finite(), "{placeholder} is not finite");
    let emphasis = if is_missed { "**" } else { "" };
    Ok(format!("{emphasis}{}{emphasis}", format_figure(value)))
}

fn calculate(expression: &str, reports: &Value) -> Result<f64> {
    if let Some((left, right)) = expression.rsplit_once(" * ") {
        return Ok(calculate(left, reports)? * calculate(right, reports)?);
    }
    if let Some((left, right)) = expression.rsplit_once(" / ") {
        return Ok(calculate(left, reports)? / calculate(right, reports)?);
    }
    let number = expression.parse().ok();
    number
        .or_else(|| find(expression, reports)?.as_f64())
        .with_context(|| format!("no report has the figure {expression}"))
}

fn find<'a>(path: &str, reports: &'a Value) -> Option<&'a Value> {
    reports.pointer(&format!("/{}", path.replace('.', "/")))
}

/// Rounds to three significant digits, and separates the thousands.
pub fn format_figure(value: f64) -> String {
    let rounded: f64 = format!("{value:.2e}").parse().expect("a formatted number parses");
    let mut text = rounded.to_string();
    let mut position = text.find('.').unwrap_or(text.len());
    while position > 3 + usize::from(rounded < 0.0) {
        position -= 3;
        text.insert(position, ',');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn reports() -> Value {
        json!({ "a": { "rate": 1_234_567, "runs": [{ "p99_us": 14_049 }], "name": "EPYC" }, "failed": null })
    }

    #[test]
    fn placeholders_become_rounded_figures_and_a_missed_target_is_bold() {
        for (template, expected) in [
            ("{a.rate}/s on {a.name}", "1,230,000/s on EPYC"),
            ("{a.runs.0.p99_us / 1000 <= 14.1} ms", "14 ms"),
            ("{a.runs.0.p99_us / 1000 <= 14} ms", "**14** ms"),
            ("{a.runs.0.p99_us / a.rate * 100 >= 2} %", "**1.14** %"),
            ("{999.6} {0.01234} {0} {-123}", "1,000 0.0123 0 -123"),
        ] {
            assert_eq!(fill(template, &reports()).unwrap(), expected);
        }
    }

    #[test]
    fn a_figure_that_was_not_measured_is_an_error() {
        for template in ["{failed.rate}", "{a.rate / 0}", "{a.name >= 1}", "{a.rate"] {
            assert!(fill(template, &reports()).is_err(), "{template}");
        }
    }

    #[test]
    fn only_the_marked_block_changes() {
        let page = "Above\n<!-- measured: x -->\nold\n<!-- end -->\nBelow {a.rate}\n";
        let blocks = BTreeMap::from([("x".to_owned(), "{a.name}".to_owned())]);
        assert_eq!(
            fill_blocks(page, &blocks, &reports()).unwrap(),
            page.replace("old", "\nEPYC\n")
        );
        assert!(fill_blocks("Above", &blocks, &reports()).is_err());
    }
}
