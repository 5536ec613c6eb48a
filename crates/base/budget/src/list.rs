//! Builds lists that grow with a request's input, or with the state, within the request's allowance.

use crate::{Refusal, checkpoint, reserve};

/// A full list grows by a quarter, once the budget allows its copy.
pub fn push<T>(list: &mut Vec<T>, value: T) -> Result<(), Refusal> {
    if list.len() == list.capacity() {
        let more = list.len() / 4 + 1;
        reserve((list.len() + more) * size_of::<T>())?;
        list.reserve_exact(more);
    }
    list.push(value);
    checkpoint()
}

pub fn extend<T>(list: &mut Vec<T>, values: impl IntoIterator<Item = T>) -> Result<(), Refusal> {
    values.into_iter().try_for_each(|value| push(list, value))
}

pub fn collect<T>(values: impl IntoIterator<Item = T>) -> Result<Vec<T>, Refusal> {
    let mut list = Vec::new();
    extend(&mut list, values)?;
    Ok(list)
}
