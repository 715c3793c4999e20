//! Skips a test that needs a missing program. Tests of other crates include this file by its path.

use std::io::Write;

/// Reports the current test as skipped; the caller then returns. In CI the test fails instead.
///
/// Rust's test harness cannot skip at run time, so `scripts/test` counts these lines and corrects the totals.
pub fn because(reason: &str) {
    let reason = reason.trim().replace('\n', " ");
    assert!(std::env::var("CI").as_deref() != Ok("true"), "this test must run in CI, but: {reason}");
    let line = format!("\nSKIPPED {}: {reason}\n", std::thread::current().name().unwrap_or("a test"));
    // The harness would capture `eprintln!` and show nothing.
    let _ = std::io::stderr().write_all(line.as_bytes());
}
