use crate::*;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

const MIB: u64 = 1 << 20;

fn budget() -> &'static Budget {
    heap::record(0);
    Box::leak(Box::new(Budget::new(Shares::new(2_048 * MIB, 2))))
}

fn read(budget: &'static Budget) -> Allowance {
    Allowance::new(budget, Class::Other, Phase::Reading)
}

#[test]
fn one_request_borrows_and_reads_never_take_the_memory_of_payments_or_small_requests() {
    let budget = budget();
    let [borrower, filler, waiter] = [(); 3].map(|()| read(budget));
    assert_eq!(borrower.try_reserve(1_000 * MIB), Ok(true));
    assert_eq!(filler.try_reserve(budget.shares.requests), Ok(true));
    assert_eq!(waiter.try_reserve(2 * MIB), Ok(false));
    assert_eq!(read(budget).try_reserve(10_000), Ok(true));
    assert_eq!(
        Allowance::new(budget, Class::Payment, Phase::Changing).try_reserve(budget.shares.payments),
        Ok(true)
    );
    drop(borrower);
    assert_eq!(waiter.try_reserve(500 * MIB), Ok(true));
    drop((filler, waiter));
    assert!(budget.pools().all(|it| it.used_bytes() == 0));
}

#[test]
fn a_borrower_that_waits_for_a_lock_lets_its_holder_borrow() {
    let budget = budget();
    let [waiter, holder] = [(); 2].map(|()| read(budget));
    assert_eq!(waiter.try_reserve(400 * MIB), Ok(true));
    assert_eq!(holder.try_reserve(400 * MIB), Ok(false));
    waiter.in_scope(let_others_borrow);
    assert_eq!(holder.try_reserve(400 * MIB), Ok(true));
    assert_eq!(budget.large_pool(Class::Other).used_bytes(), 800 * MIB);
}

#[test]
fn a_request_is_refused_at_its_deadline_or_if_it_can_never_fit() {
    let budget = budget();
    assert!(matches!(
        read(budget).try_reserve(2_000 * MIB),
        Err(Refusal::TooLarge { .. })
    ));
    let [first, second] = [(); 2].map(|()| read(budget));
    second.set_deadline(Instant::now());
    assert_eq!(first.try_reserve(1_000 * MIB), Ok(true));
    assert_eq!(second.try_reserve(1_000 * MIB), Err(Refusal::Busy));
    drop(first);
    assert_eq!(second.may_take_step(), Err(Refusal::Busy), "a refusal is final");
    assert_eq!(second.in_scope(begin_changes), Err(Refusal::Busy));
    assert_eq!(budget.refusals(), 2);
}

#[test]
fn memory_counts_on_whichever_thread_it_is_allocated_and_freed() {
    let budget = budget();
    let (request, pool) = (read(budget), budget.large_pool(Class::Other));
    let job = request.in_scope(|| {
        inherit(|| {
            heap::record(8 * MIB as i64);
            checkpoint()
        })
    });
    assert_eq!(
        std::thread::spawn(|| {
            heap::record(0);
            job()
        })
        .join()
        .unwrap(),
        Ok(())
    );
    assert_eq!(pool.used_bytes(), 8 * MIB);
    request.in_scope(|| heap::record(-8 * MIB as i64));
    request.settle();
    assert_eq!(pool.used_bytes(), 0);
}

#[test]
fn work_ends_with_its_caller_or_its_deadline_unless_it_has_begun_changes() {
    for end in [Allowance::abandon, |it: &Allowance| {
        it.set_deadline(Instant::now())
    }] {
        let (plan, import) = (read(budget()), read(budget()));
        assert_eq!(import.in_scope(begin_changes), Ok(()));
        let work = |request: &Allowance| {
            request.in_blocking_scope(|| {
                checkpoint().unwrap();
                end(request);
                (0..1_000).try_for_each(|_| checkpoint())
            })
        };
        assert_eq!((work(&plan), work(&import)), (Err(Refusal::Cancelled), Ok(())));
    }
    assert_eq!(
        reserve(usize::MAX),
        Ok(()),
        "nothing is refused outside a request"
    );
}

#[test]
fn views_take_turns_once_another_copy_of_the_state_would_not_fit() {
    let budget = budget();
    let open = || read(budget).try_open_view().unwrap();
    let views = [open().unwrap(), open().unwrap()];
    budget.state_bytes.store(2_048 * MIB, Relaxed);
    assert!(open().is_none());
    drop(views);
    assert!(open().is_some());
}

#[test]
fn a_tight_heap_admits_a_fixed_number_of_each_kind() {
    let tight: &Budget = Box::leak(Box::new(Budget::new(Shares::new(64 * MIB, 2))));
    let fill =
        |budget: &'static Budget, kind| Vec::from_iter((0..1_000).map_while(|_| budget.try_admit(kind)));
    let slots = [
        fill(tight, Occupant::Stream),
        fill(tight, Occupant::Request(Class::Other)),
        fill(budget(), Occupant::Stream),
    ];
    assert!(tight.try_admit(Occupant::Request(Class::Payment)).is_some());
    assert_eq!(slots.map(|it| it.len()), [128, 128, 1_000]);
    assert!(tight.try_admit(Occupant::Stream).is_some());
}
