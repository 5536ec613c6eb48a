//! The binary's memory allocator, which reports every allocation to the memory budget.
//!
//! Its entry points are compiled in the crate that declares it, and every allocation calls them. They have a crate of
//! their own so that they are optimized in profiles in which the binary's crate is not.

use budget::heap::record;
use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};

/// A request makes dozens of small allocations, and the index's tables gain from the huge pages that mimalloc asks for.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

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
