//! Settings of the memory allocator.

use std::hint::black_box;

/// After glibc has freed a block of this size, it keeps freed memory up to that size, and returns only free
/// memory at the end of an arena beyond twice the size. The highest size that it adapts to is 32 MiB. The
/// largest fetch response has this size.
const LARGEST_KEPT_BYTES: usize = 8 << 20;

/// Makes the process keep the memory of large freed buffers for reuse, instead of returning it to the operating
/// system each time. Getting a page from the system again costs as much as copying it many times. Call this
/// once at the start of a process that moves large amounts of data. The process then keeps up to 16 MiB of
/// unused memory at the end of each arena, and any free memory below blocks that are still in use.
///
/// This relies on glibc, which adapts to the sizes of freed blocks (`mallopt(3)`, `M_MMAP_THRESHOLD`). With
/// other allocators it has no effect.
pub fn keep_freed_memory() {
    drop(black_box(Vec::<u8>::with_capacity(LARGEST_KEPT_BYTES)));
}
