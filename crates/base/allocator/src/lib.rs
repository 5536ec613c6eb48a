//! The binary's memory allocator, which reports every allocation to the memory budget.
//!
//! Its entry points are compiled in the crate that declares it, and every allocation calls them. They have a crate of
//! their own so that they are optimized in profiles in which the commands are not.

use budget::heap::record;
use budget::resident::AllocatorControls;
use libmimalloc_sys::{
    mi_collect, mi_option_allow_thp, mi_option_arena_purge_min_size, mi_option_get, mi_option_purge_delay,
    mi_option_set,
};
use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::ffi::c_long;
use std::sync::OnceLock;

/// A request makes dozens of small allocations, and the index's tables gain from the huge pages that mimalloc asks for.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Lets the memory budget make the allocator return what it does not use.
pub fn connect_to_budget() {
    AllocatorControls {
        set_eager_release,
        release,
    }
    .install();
}

/// Returns freed memory to the kernel at once, instead of a second later. That costs about a tenth more CPU time.
#[allow(unsafe_code)]
pub fn set_eager_release(is_eager: bool) {
    const PAGE_KIB: c_long = 4;
    static CONFIGURED_DELAY: OnceLock<c_long> = OnceLock::new();
    // SAFETY: Options are atomic integers, which mimalloc reads whenever it needs them. For `mi_collect`, see `release`.
    let allows_huge_pages = unsafe {
        let delay = *CONFIGURED_DELAY.get_or_init(|| mi_option_get(mi_option_purge_delay));

        mi_option_set(
            mi_option_arena_purge_min_size,
            if is_eager { PAGE_KIB } else { 0 },
        );
        // Without a delay, mimalloc no longer looks at what it has scheduled.
        mi_collect(is_eager);
        mi_option_set(mi_option_purge_delay, if is_eager { 0 } else { delay });
        mi_option_get(mi_option_allow_thp) != 0
    };
    let _ = rustix::thread::disable_transparent_huge_pages(is_eager || !allows_huge_pages);
}

#[allow(unsafe_code)]
fn release() {
    // SAFETY: Any thread may call it, and it touches no live allocation.
    unsafe { mi_collect(true) }
}

struct Counting;

// SAFETY: Each method passes its arguments to mimalloc unchanged and returns its result. `record` neither recurses nor unwinds.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        record(layout.size() as i64);
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        record(layout.size() as i64);
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        record((layout.size() as i64).wrapping_neg());
        unsafe { MiMalloc.dealloc(pointer, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        record((new_size as i64).wrapping_sub(layout.size() as i64));
        unsafe { MiMalloc.realloc(pointer, layout, new_size) }
    }
}
