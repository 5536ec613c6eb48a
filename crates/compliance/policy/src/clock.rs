//! Finds the times at which time comparisons change their result, so that the lint can detect an empty time
//! window.

use crate::Environment;
use crate::cedar::{Expression, InputsRead, PLACEHOLDER_ENVIRONMENT, attribute_path};
use crate::condition::{Condition, Inputs};
use serde_json::Value;
use std::collections::BTreeSet;

/// A condition with more comparisons of one clock than this is assumed to match at some time.
const COMPARISONS_MAX: usize = 16;

/// A time input that policies can compare with a constant, measured in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clock {
    Time,
    TimeOfDay,
    SecondFactorAge,
}

impl Clock {
    pub(crate) const ALL: [Self; 3] = [Self::Time, Self::TimeOfDay, Self::SecondFactorAge];

    /// The clock that an expression orders against a constant.
    pub(crate) fn compared_by(node: &Value) -> Option<Self> {
        let operands = ["<", "<=", ">", ">="]
            .iter()
            .find_map(|operator| node.get(operator))?;
        let match_clock = |clock: &Value, constant: &Value| {
            let paths = (attribute_path(clock), attribute_path(&clock["toTime"][0]));
            match (paths.0.as_deref(), paths.1.as_deref()) {
                _ if !InputsRead::from_expression(constant).is_empty() => None,
                (Some("context.time"), _) => Some(Self::Time),
                (_, Some("context.time")) => Some(Self::TimeOfDay),
                (Some("context.second_factor_age"), _) => Some(Self::SecondFactorAge),
                _ => None,
            }
        };
        match_clock(&operands["left"], &operands["right"])
            .or_else(|| match_clock(&operands["right"], &operands["left"]))
    }

    fn max_value_s(self) -> u64 {
        match self {
            // The end of the year 9999.
            Self::Time => 253_402_300_799,
            Self::TimeOfDay => 86_399,
            Self::SecondFactorAge => u64::MAX,
        }
    }

    /// The condition as it evaluates in each interval of this clock. `None` if it does not compare this
    /// clock, or does so too often.
    pub(crate) fn conditions_per_interval(
        self,
        condition: &Condition,
    ) -> Option<impl Iterator<Item = Condition>> {
        let mut comparisons = Vec::new();
        condition.for_each_leaf(&mut |leaf| match leaf {
            Condition::Cedar(expression) if expression.clock == Some(self) => comparisons.push(expression),
            _ => {}
        });
        (1..=COMPARISONS_MAX).contains(&comparisons.len()).then(|| {
            let changes = comparisons.iter().map(|comparison| self.first_change(comparison));
            let starts: BTreeSet<u64> = changes.chain([0]).collect();
            starts.into_iter().map(move |start| {
                condition.map_leaves(&|leaf| match leaf {
                    Condition::Cedar(expression) if expression.clock == Some(self) => {
                        result_at(expression, start).map_or_else(|| leaf.clone(), Condition::Constant)
                    }
                    _ => leaf.clone(),
                })
            })
        })
    }

    /// The first second at which the comparison has its final result. The result changes at most once.
    fn first_change(self, comparison: &Expression) -> u64 {
        let (mut low, mut high) = (0, self.max_value_s());
        let final_result = result_at(comparison, high);
        while low < high {
            let middle = low.midpoint(high);
            match result_at(comparison, middle) == final_result {
                true => high = middle,
                false => low = middle + 1,
            }
        }
        low
    }
}

fn result_at(comparison: &Expression, seconds: u64) -> Option<bool> {
    let environment = Environment {
        time_s: seconds,
        second_factor_age_s: Some(seconds),
        ..PLACEHOLDER_ENVIRONMENT
    };
    comparison.evaluate(&Inputs {
        environment: Some(&environment),
        ..Inputs::default()
    })
}
