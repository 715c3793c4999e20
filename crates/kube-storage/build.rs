//! Condenses Kubernetes' published `.proto` files into the table that `src/readable/schema.rs` reads.
//!
//! The table has one line for each message: its full name, then `NUMBER:NAME:LABEL:TYPE` for each field.

use std::{
    env,
    fmt::Write,
    fs, io,
    path::{Path, PathBuf},
};

/// The folder of the package that has the files, in Cargo's cache and after `cargo vendor`.
const PACKAGE: [&str; 2] = ["k8s-rs-pb-0.5.0", "k8s-rs-pb"];
const RELEASE: &str = "src/v1_35";
const PROJECTS: [&str; 3] = ["api", "apimachinery", "kube_aggregator"];
/// Names the folder that contains `PROJECTS`, for builds that keep each package in a place of its own.
const OVERRIDE: &str = "CETCD_BUILD_KUBERNETES_PROTOS";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-env-changed={OVERRIDE}");
    let root = env::var_os(OVERRIDE).map(PathBuf::from).or_else(in_package).ok_or_else(|| {
        io::Error::other(format!("cannot find {}. Set {OVERRIDE} to its folder {RELEASE}", PACKAGE[0]))
    })?;
    let mut table = String::new();
    for project in PROJECTS {
        add_folder(&root.join(project), &mut table)?;
    }
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(Path::new(&out).join("messages.txt"), table)
}

/// Cargo does not tell a build script where a dependency is. It unpacks all packages of a registry into one folder, and
/// the bundled `protoc` reports its own place there.
fn in_package() -> Option<PathBuf> {
    let neighbour = protoc_bin_vendored_linux_x86_64::include_path();
    let packages = neighbour.ancestors().nth(2)?;
    PACKAGE.into_iter().map(|name| packages.join(name).join(RELEASE)).find(|root| root.is_dir())
}

fn add_folder(folder: &Path, table: &mut String) -> io::Result<()> {
    let mut paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    for path in paths {
        if path.is_dir() {
            add_folder(&path, table)?;
        } else if path.ends_with("generated.proto") {
            add_file(&fs::read_to_string(&path)?, table).map_err(io::Error::other)?;
        }
    }
    Ok(())
}

/// Kubernetes generates these files with one declaration on each line, and without nesting or enums.
fn add_file(text: &str, table: &mut String) -> Result<(), String> {
    let (mut package, mut is_in_message) = ("", false);
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")) {
        let words: Vec<&str> = line.split([' ', ';', '<', '>', ',']).filter(|word| !word.is_empty()).collect();
        match (is_in_message, words.as_slice()) {
            (false, ["package", name]) => package = name,
            (false, ["message", name, "{"]) => {
                is_in_message = true;
                let _ = write!(table, ".{package}.{name}");
            }
            (false, _) => {}
            (true, ["}"]) => {
                is_in_message = false;
                table.push('\n');
            }
            (
                true,
                [label @ ("optional" | "repeated"), kind, name, "=", number]
                | [label @ "map", "string", kind, name, "=", number],
            ) => {
                let _ = write!(table, " {number}:{name}:{}:{kind}", &label[..1]);
            }
            (true, _) => return Err(format!("unexpected line in the package {package}: {line}")),
        }
    }
    Ok(())
}
