//! State that few accounts ever change, and that takes one pointer until they do.

use std::ops::Deref;

pub(super) trait HasInitial: Clone + 'static {
    const INITIAL: &'static Self;
}

pub(super) struct Rare<T>(Option<Box<T>>);

impl<T> Default for Rare<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: HasInitial> Rare<T> {
    pub fn make_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(|| Box::new(T::INITIAL.clone()))
    }

    /// `None` if the state was never changed.
    pub fn get_mut(&mut self) -> Option<&mut T> {
        self.0.as_deref_mut()
    }
}

impl<T: HasInitial> Deref for Rare<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::INITIAL)
    }
}

impl<T: Clone + 'static> HasInitial for Vec<T> {
    const INITIAL: &'static Self = &Vec::new();
}

impl<const N: usize> HasInitial for [u64; N] {
    const INITIAL: &'static Self = &[0; N];
}
