//! The transfers of a payment that a refund can return.

use crate::Leg;
use ledger::{TimestampNs, Transfer, TransferFlags, TransferId};
use std::collections::{HashMap, HashSet};

/// A transfer that has posted one of a leg's holds.
#[derive(Clone, Copy, Debug)]
pub struct Post {
    pub transfer: Transfer,
    /// The id of the request that booked it: that of its transaction, or else its own.
    pub capture_id: u128,
}

/// A leg with all of its posts.
#[derive(Clone, Debug)]
pub struct PostedLeg {
    pub leg: Leg,
    /// Oldest first.
    pub posts: Vec<Post>,
}

/// What the legs of a payment have posted. A hold stands for its posts, or for itself while it has none.
#[derive(Clone, Debug, Default)]
pub struct Originals {
    /// Leg by leg, in the order in which they were booked.
    pub transfers: Vec<Transfer>,
    /// For each transfer, the hold with which its leg began, or 0.
    pub(crate) first_holds: Vec<TransferId>,
    /// For each transfer that is a post, when its capture began. Otherwise 0.
    pub(crate) captured_at: Vec<TimestampNs>,
    /// Whether any hold is open or was renewed, so that another attempt can find other posts.
    pub is_captured_in_parts: bool,
    pub has_open_hold: bool,
}

impl Originals {
    #[must_use]
    pub fn of(payment: &[PostedLeg]) -> Self {
        let mut capture_times = HashMap::new();
        for post in payment.iter().flat_map(|it| &it.posts) {
            let at = post.transfer.timestamp;
            let first = capture_times.entry(post.capture_id).or_insert(at);
            *first = at.min(*first);
        }
        let (mut originals, mut seen) = (Self::default(), HashSet::new());
        for PostedLeg { leg, posts } in payment {
            let is_hold = leg.first.flags.contains(TransferFlags::PENDING);
            let first_hold = if is_hold {
                leg.first.id
            } else {
                leg.first.pending_id
            };
            let mut posted = Vec::from_iter(
                posts
                    .iter()
                    .map(|it| (it.transfer, capture_times[&it.capture_id])),
            );
            if posted.is_empty() {
                posted.push((leg.first, TimestampNs(0)));
            }
            originals.has_open_hold |= is_hold && leg.is_open();
            originals.is_captured_in_parts |= is_hold && (leg.is_open() || leg.renewal_count > 0);
            // A chain can contain both a hold and its post.
            for (transfer, captured_at) in posted.into_iter().filter(|(it, _)| seen.insert(it.id)) {
                originals.transfers.push(transfer);
                originals.first_holds.push(first_hold);
                originals.captured_at.push(captured_at);
            }
        }
        originals
    }
}
