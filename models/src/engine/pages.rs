//! Allocates large tables on huge pages.
//!
//! Successive look-ups in a hash table are never close to each other. With small pages, the
//! processor waits twice: for the page's address, and for the value.

pub(super) fn alloc_table<T>(count: usize, value: impl Fn() -> T) -> Box<[T]> {
    let mut values = Vec::with_capacity(count);
    // Give the advice before the memory is first written.
    #[cfg(target_os = "linux")]
    prefer_large_pages(values.spare_capacity_mut());
    values.extend((0..count).map(|_| value()));
    values.into()
}

#[cfg(target_os = "linux")]
fn prefer_large_pages<T>(memory: &mut [std::mem::MaybeUninit<T>]) {
    const PAGE: usize = 2 << 20;
    let start = memory.as_mut_ptr().cast::<u8>();
    // Only whole, aligned huge pages qualify.
    let skipped = start.addr().next_multiple_of(PAGE) - start.addr();
    let bytes = size_of_val(memory).saturating_sub(skipped) / PAGE * PAGE;
    if bytes > 0 {
        // SAFETY: the range lies within `memory`, and its content does not change. The system may
        // ignore the advice.
        unsafe { libc::madvise(start.add(skipped).cast(), bytes, libc::MADV_HUGEPAGE) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_values_are_there_however_many_pages_they_take() {
        for count in [0, 1, 1 << 20] {
            let values = alloc_table(count, || 7_u64);
            assert_eq!(values.len(), count);
            assert!(values.iter().all(|value| *value == 7));
        }
    }
}
