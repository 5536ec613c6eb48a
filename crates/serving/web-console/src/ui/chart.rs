//! Line charts as SVG. The drawing stretches to its container, and the labels are HTML so that they do not.

use maud::{Html, ToHtml, html};

const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;

/// A line through evenly spaced values. The top of the chart is the largest value, and the bottom is zero or
/// the smallest value, whichever is lower.
pub(crate) struct Chart<'a> {
    /// What the chart shows, for screen readers.
    pub(crate) label: &'a str,
    pub(crate) values: &'a [f64],
    /// The labels of the top and the bottom.
    pub(crate) y_labels: [String; 2],
    /// The labels of the first and the last value.
    pub(crate) x_labels: [String; 2],
}

/// The `points` attribute of a polyline.
fn points(values: &[f64]) -> String {
    let finite = || values.iter().copied().filter(|value| value.is_finite());
    let (low, high) = (finite().fold(0.0, f64::min), finite().fold(f64::MIN, f64::max));
    let span = if high > low { high - low } else { 1.0 };
    let step = WIDTH / (values.len().max(2) - 1) as f64;
    let point = |(index, value): (usize, &f64)| {
        format!(
            "{:.1},{:.1} ",
            index as f64 * step,
            HEIGHT - (value - low) / span * HEIGHT
        )
    };
    values
        .iter()
        .enumerate()
        .filter(|(_, value)| value.is_finite())
        .map(point)
        .collect()
}

impl ToHtml for Chart<'_> {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(self.render());
    }
}

impl Chart<'_> {
    fn render(&self) -> Html {
        let points = points(self.values);
        html! {
            div.chart {
                div.chart-y { @for label in &self.y_labels { span { (label) } } }
                svg role="img" aria-label=(self.label) viewBox="0 0 600 100" preserveAspectRatio="none" {
                    path.rules d="M0 0H600M0 50H600M0 100H600" {}
                    polygon points={ "0,100 " (points) "600,100" } {}
                    polyline points=(points) {}
                }
                div.chart-x { @for label in &self.x_labels { span { (label) } } }
            }
        }
    }
}

/// A small line without labels. It is decorative, so state the figure beside it.
pub(crate) fn sparkline(values: &[f64]) -> Html {
    html! {
        svg.sparkline aria-hidden="true" viewBox="0 0 600 100" preserveAspectRatio="none" {
            polyline points=(points(values)) {}
        }
    }
}

/// One series of a [`TimeChart`]. Each point has its position from 0 to 1, and its value.
pub(crate) struct Line {
    pub(crate) label: String,
    /// One of six appearances, which repeat: 1 is orange, and 3 is red.
    pub(crate) style: usize,
    pub(crate) points: Vec<(f64, f64)>,
}

/// Several series on one scale from zero, with a legend. They differ in colour and in dash pattern.
pub(crate) struct TimeChart<'a> {
    /// What the chart shows, for screen readers.
    pub(crate) label: &'a str,
    pub(crate) lines: &'a [Line],
    /// Evenly spaced.
    pub(crate) x_labels: &'a [String],
    pub(crate) format: &'a dyn Fn(f64) -> String,
}

impl ToHtml for TimeChart<'_> {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(self.render());
    }
}

impl TimeChart<'_> {
    fn render(&self) -> Html {
        let values = self.lines.iter().flat_map(|line| &line.points);
        let high = values.map(|(_, value)| *value).fold(1.0, f64::max);
        let point = |(x, value): &(f64, f64)| {
            format!(
                "{:.1},{:.1} ",
                x.clamp(0.0, 1.0) * WIDTH,
                HEIGHT * (1.0 - value / high)
            )
        };
        let classes = || {
            self.lines
                .iter()
                .map(|line| (format!("series-{}", line.style % 6), line))
        };
        html! {
            div.chart {
                div.chart-y { span { ((self.format)(high)) } span { "0" } }
                svg role="img" aria-label=(self.label) viewBox="0 0 600 100" preserveAspectRatio="none" {
                    path.rules d="M0 0H600M0 50H600M0 100H600" {}
                    @for (class, line) in classes() { polyline class=(class) points=(line.points.iter().map(point).collect::<String>()) {} }
                }
                div.chart-x { @for label in self.x_labels { span { (label) } } }
                div.legend {
                    @for (class, line) in classes() {
                        span { svg aria-hidden="true" viewBox="0 0 24 4" { polyline class=(class) points="0,2 24,2" {} } (line.label) }
                    }
                }
            }
        }
    }
}
