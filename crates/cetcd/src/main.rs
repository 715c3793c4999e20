//! cetcd: a managed etcd service that you run yourself.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod name_service;

fn main() -> std::process::ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") && !name_service::use_built_in_sources() {
        eprintln!("cetcd: cannot configure the C library's name lookups: {}", std::io::Error::last_os_error());
        return std::process::ExitCode::FAILURE;
    }
    // Only this crate is compiled again when the commit changes. `scripts/dist` sets the variable.
    cetcd_cli::main(option_env!("CETCD_BUILD_COMMIT"))
}
