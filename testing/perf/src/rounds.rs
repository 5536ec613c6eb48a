//! Measures several variants in alternating rounds, so that a drift of the machine affects them alike.

use anyhow::Result;

/// Returns the results of each variant. Every second round runs in reverse order.
pub fn alternate<V, R>(
    rounds: u32,
    variants: &[V],
    mut measure: impl FnMut(&V) -> Result<R>,
) -> Result<Vec<Vec<R>>> {
    let mut results: Vec<Vec<R>> = variants.iter().map(|_| Vec::new()).collect();
    for round in 0..rounds {
        let mut turns: Vec<_> = variants.iter().zip(&mut results).collect();
        if round % 2 == 1 {
            turns.reverse();
        }
        for (variant, results) in turns {
            results.push(measure(variant)?);
        }
    }
    Ok(results)
}

/// The lower median.
pub fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len().checked_sub(1)? / 2).copied()
}
