//! The binary's memory allocator.
//!
//! Its entry points are compiled in the crate that declares it, and every allocation calls them. They have a crate of
//! their own so that they are optimized in profiles in which the binary's crate is not.

/// A request makes dozens of small allocations, and the index's tables gain from the huge pages that mimalloc asks for.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
