//! Reads the memory use of this process and the memory size of the host, on each operating system.

/// The memory use of this process in bytes, if the system reports it.
#[cfg(target_os = "linux")]
pub fn resident() -> Option<u64> {
    /// The page size of every common Linux host. A wrong value only scales the result.
    const PAGE: u64 = 4096;
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    // The second field is the number of resident pages.
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    Some(pages * PAGE)
}

/// The memory use of this process in bytes, if the system reports it.
#[cfg(target_os = "macos")]
pub fn resident() -> Option<u64> {
    let mut task = std::mem::MaybeUninit::<libc::proc_taskinfo>::zeroed();
    let size = size_of::<libc::proc_taskinfo>() as i32;
    // SAFETY: the call writes at most `size` bytes, which fit.
    let written = unsafe {
        let (pid, to) = (libc::getpid(), task.as_mut_ptr().cast());
        libc::proc_pidinfo(pid, libc::PROC_PIDTASKINFO, 0, to, size)
    };
    // SAFETY: the struct only contains numbers, for which zeros are valid too.
    (written == size).then(|| unsafe { task.assume_init() }.pti_resident_size)
}

/// The memory use of this process in bytes, if the system reports it.
#[cfg(windows)]
pub fn resident() -> Option<u64> {
    use windows_sys::Win32::System::ProcessStatus::{
        K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS,
    };
    use windows_sys::Win32::System::Threading::GetCurrentProcess;

    let size = size_of::<PROCESS_MEMORY_COUNTERS>() as u32;
    let mut counters = PROCESS_MEMORY_COUNTERS {
        cb: size,
        ..PROCESS_MEMORY_COUNTERS::default()
    };
    // SAFETY: the call writes at most `size` bytes, which fit.
    let known = unsafe { K32GetProcessMemoryInfo(GetCurrentProcess(), &mut counters, size) };
    (known != 0).then_some(counters.WorkingSetSize as u64)
}

/// The memory of the host in bytes, or the container's limit if that is lower.
#[cfg(any(target_os = "linux", target_os = "macos"))]
pub(crate) fn installed_memory() -> Option<u64> {
    let asked = [libc::_SC_PHYS_PAGES, libc::_SC_PAGESIZE];
    // SAFETY: the call only reads a constant.
    let [pages, size] = asked.map(|name| u64::try_from(unsafe { libc::sysconf(name) }).ok());
    let physical = pages? * size?;
    Some(container_limit().map_or(physical, |limit| limit.min(physical)))
}

/// Reads a container's memory limit from cgroup v2 or v1. A container sees its own control group as
/// the root.
#[cfg(any(target_os = "linux", target_os = "macos"))]
fn container_limit() -> Option<u64> {
    let files = ["memory.max", "memory/memory.limit_in_bytes"];
    files.into_iter().find_map(|file| {
        let text = std::fs::read_to_string(format!("/sys/fs/cgroup/{file}")).ok()?;
        text.trim().parse().ok()
    })
}

#[cfg(windows)]
pub(crate) fn installed_memory() -> Option<u64> {
    None
}
