//! cetcd: a managed etcd service that you run yourself.

fn main() -> std::process::ExitCode {
    cetcd_cli::main()
}
