//! Draws latency against the offered throughput as an SVG image, with logarithmic axes.

use super::template::format_figure;
use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use std::fmt::Write;

const COLOURS: [&str; 2] = ["#0072b2", "#d55e00"];
const LEFT: f64 = 70.0;
const RIGHT: f64 = 720.0;
const TOP: f64 = 60.0;
const BOTTOM: f64 = 370.0;
const FRAME: &str = r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 430" font-family="sans-serif" font-size="13">
<rect width="760" height="430" fill="#fff"/>
<text x="395" y="415" text-anchor="middle">offered per second</text>
<text transform="translate(20 215) rotate(-90)" text-anchor="middle">latency of a request (ms)</text>
"##;

#[derive(Deserialize, Serialize)]
pub struct Series {
    pub label: String,
    pub points: Vec<Point>,
}

#[derive(Deserialize, Serialize)]
pub struct Point {
    pub rate: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// Maps the whole decades that contain some values to a range of pixels.
struct Axis {
    lowest_exponent: i32,
    highest_exponent: i32,
    pixels: (f64, f64),
}

impl Axis {
    fn new(values: impl Iterator<Item = f64> + Clone, pixels: (f64, f64)) -> Self {
        let lowest_exponent = values.clone().fold(f64::MAX, f64::min).log10().floor() as i32;
        let highest_exponent = values.fold(0.0, f64::max).log10().ceil() as i32;
        Self {
            lowest_exponent,
            highest_exponent: highest_exponent.max(lowest_exponent + 1),
            pixels,
        }
    }

    fn position(&self, value: f64) -> f64 {
        let decades = f64::from(self.highest_exponent - self.lowest_exponent);
        let share = (value.log10() - f64::from(self.lowest_exponent)) / decades;
        (self.pixels.0 + share * (self.pixels.1 - self.pixels.0)).round()
    }

    /// The position and the label of each power of ten.
    fn ticks(&self) -> impl Iterator<Item = (f64, String)> {
        let values = (self.lowest_exponent..=self.highest_exponent).map(|exponent| 10_f64.powi(exponent));
        values.map(|value| (self.position(value), format_figure(value)))
    }
}

pub fn draw(all_series: &[Series]) -> Result<String> {
    let points = all_series.iter().flat_map(|series| &series.points);
    let rates = Axis::new(points.clone().map(|it| it.rate), (LEFT, RIGHT));
    let latencies_ms = points.flat_map(|it| [it.p50_us / 1e3, it.p99_us / 1e3]);
    let latencies = Axis::new(latencies_ms, (BOTTOM, TOP));
    let mut marks = String::new();
    for (index, series) in all_series.iter().enumerate() {
        ensure!(
            !series.points.is_empty(),
            "no rate of {} was served",
            series.label
        );
        draw_series(&mut marks, series, index, &rates, &latencies)?;
    }
    let mut svg = FRAME.to_owned();
    for (x, label) in rates.ticks() {
        writeln!(svg, r##"<path d="M{x} {TOP}V{BOTTOM}" stroke="#ddd"/>"##)?;
        writeln!(
            svg,
            r#"<text x="{x}" y="{BOTTOM}" dy="20" text-anchor="middle">{label}</text>"#
        )?;
    }
    for (y, label) in latencies.ticks() {
        writeln!(svg, r##"<path d="M{LEFT} {y}H{RIGHT}" stroke="#ddd"/>"##)?;
        writeln!(
            svg,
            r#"<text x="{LEFT}" y="{y}" dx="-8" dy="4" text-anchor="end">{label}</text>"#
        )?;
    }
    Ok(svg + &marks + "</svg>\n")
}

/// Draws the lines of P50 and P99, and their entries in the legend.
fn draw_series(
    svg: &mut String,
    series: &Series,
    index: usize,
    rates: &Axis,
    latencies: &Axis,
) -> Result<()> {
    let colour = COLOURS[index % COLOURS.len()];
    let legend_x = LEFT + 330.0 * index as f64;
    for (percentile, dashes, legend_y) in [("P99", "6 4", 20), ("P50", "none", 40)] {
        let mut line = String::new();
        for point in &series.points {
            let latency_us = if percentile == "P99" {
                point.p99_us
            } else {
                point.p50_us
            };
            let (x, y) = (rates.position(point.rate), latencies.position(latency_us / 1e3));
            writeln!(svg, r#"<circle cx="{x}" cy="{y}" r="3.5" fill="{colour}"/>"#)?;
            write!(line, " {x},{y}")?;
        }
        let stroke = format!(r#"fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}""#);
        writeln!(svg, r#"<path d="M{line} M{legend_x} {legend_y}h28" {stroke}/>"#)?;
        let label = &series.label;
        writeln!(
            svg,
            r#"<text x="{legend_x}" y="{legend_y}" dx="36" dy="4">{percentile} of {label}</text>"#
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_lie_on_logarithmic_axes_and_an_empty_series_is_an_error() {
        let point = |rate, p50_us, p99_us| Point { rate, p50_us, p99_us };
        let mut series = [Series {
            label: "transfers".to_owned(),
            points: vec![point(1e3, 100.0, 1e3), point(1e4, 1e3, 1e4), point(1e5, 1e3, 1e4)],
        }];
        let svg = draw(&series).unwrap();
        for expected in [
            "M 70,370 395,215 720,215 ",
            "M 70,215 395,60 720,60 ",
            ">100,000<",
            ">0.1<",
        ] {
            assert!(svg.contains(expected), "{expected} is not in {svg}");
        }
        series[0].points.clear();
        assert!(draw(&series).is_err());
    }
}
