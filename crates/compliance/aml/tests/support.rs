//! Helpers that several test modules share.

use aml::Rules;

pub const SECOND_NS: u64 = 1_000_000_000;

pub fn rules(json: &str) -> Rules {
    let rules: Rules = serde_json::from_str(json).expect("the rules have the right shape");
    rules.validate().expect("the rules are valid");
    rules
}

/// A linear congruential generator, so that a seed always gives the same test.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % limit
    }
}
