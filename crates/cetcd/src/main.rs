//! cetcd: a managed etcd service that you run yourself.

mod advisories;
mod agent;
mod audit_copy;
mod bundle;
mod cli;
mod copies;
mod disks;
mod launcher;
mod live;
mod log;
mod metering;
mod metrics;
mod serve;
mod settings;
mod state;
mod storage;
mod supervisor;
mod system;
mod tls;
mod watching;

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments = cli::parse();
    match cli::run(arguments) {
        Ok(code) => code,
        Err(error) if error.is::<cli::output::NoReader>() => ExitCode::SUCCESS,
        Err(error) => {
            cli::output::note(format_args!("cetcd: {error:#}"));
            cli::Exit::of(&error).into()
        }
    }
}
