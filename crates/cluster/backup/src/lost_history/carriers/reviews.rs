//! Carries over the payments in review, and the outcomes of those that ended in lost history.

use super::{Comparison, Outcome};
use controls_state::recovery::Restriction;
use ledger::ActorId;

impl Comparison<'_> {
    pub(super) fn reviews(&self, out: &mut Outcome) {
        let [current, before, after] = self.controls();
        let maker_of = |state: &super::Governance, maker: u64| {
            state
                .access
                .actor(ActorId(maker.into()))
                .map(|it| it.name.clone())
        };
        for review in after.proposals().filter(|it| it.is_review()) {
            if [before, current]
                .iter()
                .any(|it| it.proposal(review.id) == Some(review))
            {
                continue;
            }
            // A maker whose review was missing for a while may have paid in another way.
            let is_revived =
                self.has_continued && (review.awaits_end() || review.is_payable(self.after.time));
            if is_revived || maker_of(self.current, review.maker) != maker_of(self.after, review.maker) {
                out.undo_if(
                    review.awaits_end(),
                    format!("the open proposal {}; its maker must propose it again", review.id),
                );
            } else {
                out.carry(
                    format!("review:{}", review.id),
                    Restriction::Review(Box::new((**review).clone())),
                );
            }
        }
    }
}
