//! Keeps a statically linked glibc from loading the host's name-service modules.
//!
//! The modules in `/etc/nsswitch.conf` are linked against the host's glibc, and crash a process that contains another
//! version. `files` and `dns` are part of glibc since 2.34, so they load nothing.

#![allow(unsafe_code, reason = "glibc offers this setting only as a C function")]

use std::ffi::{CStr, c_char, c_int};

const SOURCES: [(&CStr, &CStr); 7] = [
    (c"hosts", c"files dns"),
    (c"services", c"files"),
    (c"protocols", c"files"),
    (c"passwd", c"files"),
    (c"shadow", c"files"),
    (c"group", c"files"),
    (c"initgroups", c"files"),
];

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Overrides `/etc/nsswitch.conf` for this process, and returns whether that succeeded. Call it before any thread starts.
pub fn use_built_in_sources() -> bool {
    SOURCES.iter().all(|(database, sources)| {
        // SAFETY: The declaration matches `<nss.h>`, both strings are static and end in NUL, and no other thread exists.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) == 0 }
    })
}
