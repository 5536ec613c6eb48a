//! An upper bound of the score, which rules out most candidates and spans before they are aligned.
//!
//! It lets each listed token take its cheapest option, as if no two competed for a token of the query. A score falls
//! with `cost / weight`, so a limit on that ratio is a limit on the sum of each token's `cost - ratio × weight`.

use super::alignment::{Pair, Relation};
use super::name::{INITIAL_WEIGHT, Name, TOKENS_MAX};
use super::score::{
    ATTACHED_TEXT, CUT_OFF, EQUIVALENT, INITIAL, JOINT_SHORT_NAME, LOW_WEIGHT, MISSING_END,
    ORGANIZATION_INITIAL, SCALE_MAX, SCALE_MIN, SHORT_NAME, TRUNCATED, TYPICAL_WEIGHT, WEAK_ALIAS,
    is_short_name, missing_token_cost, spelling_cost,
};
use super::{Positions, ends, positions};

/// Covers the rounding of scores to three decimals.
const ROUNDING: f32 = 0.001;

/// What a query may do for a listed name apart from its links. The positions are those of the listed name.
#[derive(Clone, Copy, Default)]
pub(super) struct Reach {
    /// The tokens that may be paired at no cost.
    pub minor: Positions,
    /// The words that an initial may stand for.
    pub by_initial: Positions,
    /// The tokens whose beginning may follow the span.
    pub by_fragment: Positions,
    pub may_be_cut_off: bool,
    pub may_be_joint: bool,
    /// The least that the query's unpaired tokens cost.
    pub extra_cost: f32,
}

/// Decides whether one listed name can score at least `floor`.
#[derive(Clone, Copy)]
pub(super) struct Ceiling<'a> {
    pub listed: &'a Name,
    pub is_weak: bool,
    pub floor: f32,
}

/// The least `cost - ratio × weight`, for three ratios.
#[derive(Clone, Copy, Default)]
struct NetCost {
    /// For the ratio 0.
    plain: f32,
    /// For [`LOW_WEIGHT`], which decides where the scale is at its maximum.
    if_light: f32,
    /// For the highest ratio that reaches the floor.
    scaled: f32,
}

impl NetCost {
    fn combine(self, other: Self, operation: impl Fn(f32, f32) -> f32) -> Self {
        Self {
            plain: operation(self.plain, other.plain),
            if_light: operation(self.if_light, other.if_light),
            scaled: operation(self.scaled, other.scaled),
        }
    }

    fn min(self, other: Self) -> Self {
        // No value is NaN, so this needs fewer instructions than `f32::min`.
        self.combine(other, |left, right| if left < right { left } else { right })
    }

    fn plus(self, other: Self) -> Self {
        self.combine(other, |left, right| left + right)
    }

    /// `surcharge` is a further cost, which does not make a match inexact.
    fn is_within(self, loss_max: f32, surcharge: f32) -> bool {
        let if_light = if self.plain > 0.0 {
            self.plain.max(self.if_light + LOW_WEIGHT)
        } else {
            0.0
        };
        (if_light + surcharge) * SCALE_MAX <= loss_max
            || (self.plain + surcharge) * SCALE_MIN <= loss_max && self.scaled + surcharge <= 0.0
    }
}

impl Ceiling<'_> {
    /// False only if no alignment of these pairs and this reach has the score.
    pub fn allows<'p>(&self, pairs: impl Iterator<Item = &'p Pair>, reach: Reach) -> bool {
        let (listed, loss_max) = (self.listed, 1.0 - self.floor + ROUNDING);
        let ratio = loss_max / TYPICAL_WEIGHT;
        let net = |cost, weight| NetCost {
            plain: cost,
            if_light: cost - LOW_WEIGHT * weight,
            scaled: cost - ratio * weight,
        };
        let fixed = net(reach.extra_cost, 0.0);
        let mut link_costs = [f32::INFINITY; TOKENS_MAX];
        for pair in pairs {
            let cost = self.pair_cost(pair, reach) / pair.listed.count_ones() as f32;
            positions(pair.listed).for_each(|position| link_costs[position] = link_costs[position].min(cost));
        }
        // In the second sum, a flat cost replaces those of the missing tokens.
        let (mut itemized, mut flat, mut covered) = (fixed, fixed, 0);
        for (position, token) in listed.tokens.iter().enumerate() {
            let has = |set: Positions| set >> position & 1 == 1;
            let cost = match () {
                () if has(reach.minor) => 0.0,
                () if has(reach.by_fragment) => link_costs[position].min(truncation_cost(reach)),
                () => link_costs[position],
            };
            let mut paired = net(cost, token.weight);
            if has(reach.by_initial) {
                let cost = if listed.is_organization {
                    ORGANIZATION_INITIAL
                } else {
                    INITIAL
                };
                paired = paired.min(net(cost, INITIAL_WEIGHT));
            }
            covered |= Positions::from(paired.plain.is_finite()) << position;
            itemized = itemized.plus(paired.min(net(self.missing_cost(position), 0.0)));
            flat = flat.plus(paired.min(NetCost::default()));
        }
        let surcharge = if self.is_weak { WEAK_ALIAS } else { 0.0 };
        let short_name = net(
            if reach.may_be_joint {
                JOINT_SHORT_NAME
            } else {
                SHORT_NAME
            },
            0.0,
        );
        itemized.is_within(loss_max, surcharge)
            || reach.may_be_cut_off && flat.is_within(loss_max, surcharge + CUT_OFF)
            || !listed.is_organization
                && flat.plus(short_name).is_within(loss_max, surcharge)
                && is_short_name(listed, covered)
    }

    fn pair_cost(&self, pair: &Pair, reach: Reach) -> f32 {
        match pair.relation {
            Relation::Spelling(distance) => spelling_cost(self.listed, pair, distance),
            Relation::Equivalent => EQUIVALENT,
            Relation::Truncated => truncation_cost(reach),
            Relation::TextAfter | Relation::TextBefore if self.listed.is_organization => ATTACHED_TEXT,
            _ => 0.0,
        }
    }

    fn missing_cost(&self, position: usize) -> f32 {
        let listed = self.listed;
        let cost = |is_organization| missing_token_cost(listed, &listed.tokens[position], is_organization);
        if listed.is_organization {
            cost(true)
        } else if listed.required.is_power_of_two() {
            // The query decides whether one word names an organization.
            cost(true).min(cost(false))
        } else {
            cost(false) + MISSING_END * (ends(listed.required) >> position & 1) as f32
        }
    }
}

fn truncation_cost(reach: Reach) -> f32 {
    if reach.may_be_cut_off { 0.0 } else { TRUNCATED }
}
