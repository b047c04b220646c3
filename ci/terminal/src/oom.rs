//! Prints a verdict if the system runs out of memory, before Rust aborts the program: `unknown`, unless a
//! violation is known by then. The text is a constant, because nothing can be allocated any more.

use std::alloc::{GlobalAlloc, Layout, System};
use std::io::{self, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use super::exit::{self, Conclusion};
use super::output::OutputFormat;

/// An allocator that reports a failure before the program ends.
pub struct OomAllocator;

/// The output of a command that has run out of memory.
struct OomReport {
    conclusion: Conclusion,
    verdict: &'static str,
    json: &'static str,
}

const VERIFY: OomReport = OomReport {
    conclusion: Conclusion::Unknown,
    verdict: "verdict: unknown: out of memory",
    json: "{\"command\":\"verify\",\"verdict\":\"unknown\",\
           \"reason\":\"out of memory\",\"files\":[]}\n",
};

const REFUTED: OomReport = OomReport {
    conclusion: Conclusion::Invalid,
    verdict: "verdict: invalid; out of memory before the report was complete",
    json: "{\"command\":\"verify\",\"verdict\":\"invalid\",\
           \"reason\":\"out of memory before the report was complete\",\"files\":[]}\n",
};

const CHECK: OomReport = OomReport {
    conclusion: Conclusion::Unknown,
    verdict: "verdict: unknown: out of memory; `--spill DIR --memory SIZE` moves states to a disk",
    json: "{\"command\":\"check\",\"verdict\":\"unknown\",\
           \"reason\":\"out of memory; `--spill DIR --memory SIZE` moves states to a disk\"}\n",
};

const CHECK_REFUTED: OomReport = OomReport {
    json: "{\"command\":\"check\",\"verdict\":\"invalid\",\
           \"reason\":\"out of memory before the report was complete\"}\n",
    ..REFUTED
};

/// The outputs before and after a violation is known.
type OomReports = [OomReport; 2];

static OOM_REPORT: OnceLock<(OomReports, OutputFormat)> = OnceLock::new();
static IS_REFUTED: AtomicBool = AtomicBool::new(false);

/// Prints an unknown verdict of `verify` from now on if memory runs out.
pub fn report_as_unknown(format: OutputFormat) {
    OOM_REPORT.get_or_init(|| ([VERIFY, REFUTED], format));
}

/// Prints an unknown verdict of `check` from now on if memory runs out.
pub fn report_check_as_unknown(format: OutputFormat) {
    OOM_REPORT.get_or_init(|| ([CHECK, CHECK_REFUTED], format));
}

/// Records that a violation is known, so that running out of memory prints the verdict invalid.
pub fn keep_violation() {
    IS_REFUTED.store(true, Ordering::Relaxed);
}

// SAFETY: all calls go to the system's allocator, or the program ends.
unsafe impl GlobalAlloc for OomAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same promises.
        check_alloc(unsafe { System.alloc(layout) })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same promises.
        check_alloc(unsafe { System.alloc_zeroed(layout) })
    }

    #[inline]
    unsafe fn realloc(&self, old: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller keeps the same promises.
        check_alloc(unsafe { System.realloc(old, layout, size) })
    }

    #[inline]
    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same promises.
        unsafe { System.dealloc(old, layout) }
    }
}

#[inline]
fn check_alloc(memory: *mut u8) -> *mut u8 {
    if memory.is_null()
        && let Some((reports, format)) = OOM_REPORT.get()
    {
        report_oom(reports, *format);
    }
    memory
}

#[cold]
fn report_oom([unknown, refuted]: &OomReports, format: OutputFormat) -> ! {
    let report = if IS_REFUTED.load(Ordering::Relaxed) {
        refuted
    } else {
        unknown
    };
    let _ = writeln!(io::stderr(), "{}", report.verdict);
    let text = match format {
        OutputFormat::Human => "",
        OutputFormat::Json => report.json,
    };
    leave(text, report.conclusion)
}

/// Writes to stdout without its buffer, which may not exist yet, and ends the program.
#[cfg(unix)]
fn leave(text: &str, conclusion: Conclusion) -> ! {
    use nix::libc;
    // SAFETY: the pointer and the length belong to the same text.
    unsafe {
        libc::write(libc::STDOUT_FILENO, text.as_ptr().cast(), text.len());
        libc::_exit(i32::from(exit::code(conclusion)))
    }
}

#[cfg(not(unix))]
fn leave(text: &str, conclusion: Conclusion) -> ! {
    let _ = io::stdout().write_all(text.as_bytes());
    std::process::exit(i32::from(exit::code(conclusion)))
}
