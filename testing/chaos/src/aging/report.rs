//! Prints each figure as soon as it is known, and the table of targets at the end.

use anyhow::{Result, ensure};

#[derive(Clone, Copy)]
pub enum Target {
    AtMost(f64),
    AtLeast(f64),
}

#[derive(Default)]
pub struct Report {
    rows: Vec<String>,
    missed: usize,
}

/// Prints a figure, and returns it.
pub fn figure(name: &str, value: f64) -> f64 {
    println!("{name:<72} {value:>12.2}");
    value
}

impl Report {
    pub fn check(&mut self, name: &str, value: f64, target: Target) {
        let (is_within, bound) = match target {
            Target::AtMost(bound) => (value <= bound, format!("at most {bound}")),
            Target::AtLeast(bound) => (value >= bound, format!("at least {bound}")),
        };
        let is_met = is_within && value.is_finite();
        self.missed += usize::from(!is_met);
        let verdict = if is_met { "met" } else { "MISSED" };
        let row = format!("{name:<72} {value:>12.2}  {bound:<13} {verdict}");
        println!("{row}");
        self.rows.push(row);
    }

    pub fn check_ratio(&mut self, name: &str, value: f64, baseline: f64, target: Target) {
        self.check(
            &format!("{name}: {value:.2} / {baseline:.2}"),
            value / baseline,
            target,
        );
    }

    pub fn finish(self) -> Result<()> {
        println!("\n== Targets\n{}", self.rows.join("\n"));
        ensure!(
            self.missed == 0,
            "missed {} of {} targets",
            self.missed,
            self.rows.len()
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_target_or_an_empty_baseline_fails_the_run() {
        let passes = |value, baseline, target| {
            let mut report = Report::default();
            report.check_ratio("figure", value, baseline, target);
            report.finish().is_ok()
        };
        assert!(passes(3.0, 2.0, Target::AtMost(1.5)));
        assert!(!passes(4.0, 2.0, Target::AtMost(1.5)));
        assert!(!passes(4.0, 1.0, Target::AtLeast(5.0)));
        assert!(!passes(4.0, 0.0, Target::AtLeast(5.0)));
    }
}
