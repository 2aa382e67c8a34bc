//! Grows and splits the vectors of tree nodes with little spare capacity. `Vec`'s doubling would waste memory.

/// A full vector grows by this many elements.
const GROWTH: usize = 4;

pub(super) fn insert_tightly<T>(elements: &mut Vec<T>, at: usize, element: T) {
    if elements.len() == elements.capacity() {
        elements.reserve_exact(GROWTH);
    }
    elements.insert(at, element);
}

/// Like `Vec::split_off`, but reallocates the left half too. `shrink_to_fit` is not enough, because allocators do not
/// shrink a block that is still half full.
pub(super) fn split_tightly<T>(elements: &mut Vec<T>, at: usize) -> Vec<T> {
    let right = elements.split_off(at);
    let mut left = Vec::with_capacity(at);
    left.append(elements);
    *elements = left;
    right
}
