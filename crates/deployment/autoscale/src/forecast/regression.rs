//! Weighted ridge regression that learns online and forgets old samples exponentially.

pub(super) const FEATURES: usize = 11;
pub(super) type Features = [f64; FEATURES];

#[derive(Debug, Clone, Default)]
pub(super) struct Regression {
    /// The lower triangle of the weighted sums of feature products.
    gram: [Features; FEATURES],
    moments: Features,
    samples: f64,
    coefficients: Features,
}

fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

impl Regression {
    pub fn predict(&self, features: &Features) -> f64 {
        dot(&self.coefficients, features)
    }

    /// Adds a sample, after multiplying the weight of all earlier ones by `decay`.
    pub fn learn(&mut self, features: &Features, target: f64, weight: f64, decay: f64) {
        self.samples = self.samples * decay + 1.0;
        for (row, feature) in features.iter().enumerate() {
            let weighted = weight * feature;
            self.moments[row] = self.moments[row] * decay + weighted * target;
            for (sum, other) in self.gram[row][..=row].iter_mut().zip(features) {
                *sum = *sum * decay + weighted * other;
            }
        }
    }

    /// Solves for the coefficients by Cholesky decomposition. Few samples get a stronger ridge penalty.
    pub fn fit(&mut self) {
        let ridge = 1e-4 + 1.0 / self.samples.max(1.0);
        let trace: f64 = (0..FEATURES).map(|i| self.gram[i][i]).sum();
        let mut lower = self.gram;
        let mut solution = self.moments;
        for i in 0..FEATURES {
            for j in 0..i {
                lower[i][j] = (lower[i][j] - dot(&lower[i][..j], &lower[j][..j])) / lower[j][j];
            }
            let diagonal = lower[i][i] * (1.0 + ridge) + trace * 1e-6;
            lower[i][i] = (diagonal - dot(&lower[i][..i], &lower[i][..i])).sqrt();
            solution[i] = (solution[i] - dot(&lower[i][..i], &solution[..i])) / lower[i][i];
        }
        for i in (0..FEATURES).rev() {
            let known: f64 = (i + 1..FEATURES).map(|j| lower[j][i] * solution[j]).sum();
            solution[i] = (solution[i] - known) / lower[i][i];
        }
        if solution.iter().all(|coefficient| coefficient.is_finite()) {
            self.coefficients = solution;
        }
    }
}
