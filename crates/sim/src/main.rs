//! Runs simulated scenarios from the command line.
//!
//! `--seed N [--trace]` and `--seeds A..B` run the general scenario. Each of these options runs another for `A..B`:
//!
//! - `--replicas`: several control planes
//! - `--services`: lost stores
//! - `--storage`: failing backup storage
//! - `--upkeep`: expiry and patching
//! - `--dead-ends`: a user who follows the suggested commands
//! - `--advice`: the same user, and faults that destroy nothing
//! - `--jobs`: jobs that hang, and full disks
//! - `--deletions`: deleted Kubernetes objects and instances
//! - `--unmanaged`: attached and released clusters
//! - `--attached-upkeep`: the automatic defragmentation of attached clusters
//! - `--migrations`: migrations of attached clusters
//! - `--divergence`: members that lack a write
//! - `--archives`: weeks of an archive
//! - `--planned`: reboots and new pods
//! - `--sickness`: slow disks and failing links
//! - `--crossings`: one long operation during another
//!
//! `--crossing CASE [--trace]` runs one scripted crossing. `--crossing OPERATION` runs all those that begin with that
//! operation, and `--crossing all` runs the whole table.

use std::{
    fmt::Debug,
    io::Write,
    ops::{ControlFlow, Range},
    panic::{AssertUnwindSafe, catch_unwind},
    process::ExitCode,
};

use cetcd_sim::{
    PlantedFlaw, archives, attached_upkeep,
    crossings::{self, Case, Operation},
    dead_ends::{self, PlantedBug},
    deletions, divergence, jobs, migration, planned, replicas,
    scenario::{self, Options},
    services::{self, DisabledProtection},
    sickness, storage, unmanaged, upkeep,
};

const USAGE: &str = "usage: cetcd-sim --seed N [--trace] | --seeds A..B | --replicas A..B | --services A..B | --storage A..B | --upkeep A..B | --dead-ends A..B | --advice A..B | --jobs A..B | --deletions A..B | --unmanaged A..B | --attached-upkeep A..B | --migrations A..B | --divergence A..B | --archives A..B | --planned A..B | --sickness A..B | --crossings A..B | --crossing CASE [--trace] | --crossing OPERATION | --crossing all";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if let [flag, range] = words.as_slice()
        && let Some(seeds) = parse_seed_range(range)
    {
        match *flag {
            "--replicas" => {
                return run_seeds(seeds, "three control planes", |seed, counts| replicas::run(seed, true, counts));
            }
            "--services" => {
                return run_seeds(seeds, "lost stores", |seed, counts| {
                    services::run(seed, DisabledProtection::Nothing, counts)
                });
            }
            "--storage" => {
                return run_seeds(seeds, "failing storage", |seed, counts| {
                    storage::run(seed, PlantedFlaw::None, counts)
                });
            }
            "--migrations" => return run_seeds(seeds, "migrations and cut links", migration::run),
            "--unmanaged" => return run_seeds(seeds, "attached and released clusters", unmanaged::run),
            "--attached-upkeep" => return run_seeds(seeds, "fragmented attached clusters", attached_upkeep::run),
            "--archives" => {
                return run_seeds(seeds, "an archive", |seed, counts| {
                    archives::run(seed, archives::Bug::None, counts)?;
                    archives::rebuilds::run(seed, archives::Bug::None, counts)?;
                    archives::attached::run(seed, archives::Bug::None, counts)
                });
            }
            "--planned" => return run_seeds(seeds, "planned stops", planned::run),
            "--sickness" => return run_seeds(seeds, "sick members", sickness::run),
            "--crossings" => return run_seeds(seeds, "crossed operations", crossings::run),
            "--upkeep" => return run_seeds(seeds, "expiry and patching", upkeep::run),
            "--divergence" => {
                return run_seeds(seeds, "diverging members", |seed, counts| {
                    divergence::run(seed, PlantedFlaw::None, counts)
                });
            }
            "--jobs" => {
                return run_seeds(seeds, "hanging jobs and full disks", |seed, counts| {
                    jobs::run(seed, PlantedFlaw::None, counts)
                });
            }
            "--deletions" => {
                return run_seeds(seeds, "deleted Kubernetes objects and instances", |seed, counts| {
                    deletions::run(seed, None, counts)
                });
            }
            "--dead-ends" => {
                return run_seeds(seeds, "disasters during tasks", |seed, counts| {
                    dead_ends::run(seed, PlantedBug::None, counts)
                });
            }
            "--advice" => {
                return run_seeds(seeds, "faults that destroy nothing", |seed, counts| {
                    dead_ends::harmless::run(seed, PlantedBug::None, counts)
                });
            }
            _ => {}
        }
    }
    let (seeds, trace) = match words.as_slice() {
        ["--crossing", "all"] => return walk_crossings(&Operation::ALL),
        ["--crossing", row] if let Some(first) = Operation::ALL.into_iter().find(|first| first.name() == *row) => {
            return walk_crossings(&[first]);
        }
        ["--crossing", case] => return run_crossing(case, false),
        ["--crossing", case, "--trace"] => return run_crossing(case, true),
        ["--seed", seed] => (parse_single_seed(seed), false),
        ["--seed", seed, "--trace"] | ["--trace", "--seed", seed] => (parse_single_seed(seed), true),
        ["--seeds", range] => (parse_seed_range(range), false),
        _ => (None, false),
    };
    let Some(seeds) = seeds else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if trace { trace_scenario(seeds.start) } else { run_scenarios(seeds) }
}

fn run_crossing(case: &str, prints_trace: bool) -> ExitCode {
    let case: Case = match case.parse() {
        Ok(case) => case,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::from(2);
        }
    };

    let mut counts = crossings::Counts::default();
    let (outcome, trace) = case.run(&mut counts);
    if prints_trace {
        print_lines(&trace);
    }
    if let Err(failure) = outcome {
        eprintln!("{failure}");
        return ExitCode::FAILURE;
    }
    eprintln!("{case}: no violation; {counts:?}");
    ExitCode::SUCCESS
}

/// Runs the table of crossings for these first operations, and prints the failures after each row.
fn walk_crossings(firsts: &[Operation]) -> ExitCode {
    let mut counts = crossings::Counts::default();
    let mut failed = 0;
    for &first in firsts {
        for &size in first.sizes() {
            let failures = crossings::walk(size, first, &mut counts);
            eprintln!("{} on {size} members: {} failed", first.name(), failures.len());
            print_lines(&failures);
            failed += failures.len();
        }
    }

    eprintln!("{failed} crossings failed; the others: {counts:?}");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn trace_scenario(seed: u64) -> ExitCode {
    match scenario::run(seed, Options { trace: true, ..Options::default() }) {
        Ok(outcome) => {
            print_lines(&outcome.trace);
            eprintln!("seed {seed}: {} events, hash {:016x}: nothing wrong", outcome.events, outcome.hash);
            ExitCode::SUCCESS
        }
        Err(failure) => {
            print_lines(&failure.trace);
            eprintln!("{failure}");
            ExitCode::FAILURE
        }
    }
}

/// Runs every seed, and prints each failure when it happens.
fn run_scenarios(seeds: Range<u64>) -> ExitCode {
    let (all, failures) = scenario::run_each(seeds.clone(), Options::default(), |failure| {
        eprintln!("{failure}");
        ControlFlow::Continue(())
    });
    if !failures.is_empty() {
        return report_failed_seeds(&seeds, &failures.iter().map(|failure| failure.seed).collect::<Vec<_>>());
    }
    eprintln!(
        "{} scenarios, {} instances, {} changes, {} restores, {} events, {} crashes of the control plane: nothing wrong\n\
         what went wrong: {}",
        all.scenarios, all.created, all.changed, all.restored, all.events, all.crashes, all.faults
    );
    ExitCode::SUCCESS
}

fn report_failed_seeds(seeds: &Range<u64>, failed: &[u64]) -> ExitCode {
    eprintln!("{} of the seeds {seeds:?} failed: {failed:?}", failed.len());
    ExitCode::FAILURE
}

/// Runs one of the smaller simulations and prints how often each fault occurred.
fn run_seeds<Counts: Default + Debug>(
    seeds: Range<u64>,
    faults: &str,
    run: impl Fn(u64, &mut Counts) -> Result<(), String>,
) -> ExitCode {
    let mut counts = Counts::default();
    let mut failed = Vec::new();
    for seed in seeds.clone() {
        let outcome = catch_unwind(AssertUnwindSafe(|| run(seed, &mut counts)));
        if let Err(failure) = outcome.unwrap_or_else(|_| Err(format!("seed {seed}: panicked"))) {
            print_lines(&[failure]);
            failed.push(seed);
        }
    }
    if !failed.is_empty() {
        return report_failed_seeds(&seeds, &failed);
    }
    eprintln!("seeds {seeds:?} with {faults}: no violation; {counts:?}");
    ExitCode::SUCCESS
}

/// Prints to standard output. A closed pipe is no error, because the reader may have seen enough.
fn print_lines(lines: &[String]) {
    let mut out = std::io::stdout().lock();
    for line in lines {
        if writeln!(out, "{line}").is_err() {
            return;
        }
    }
}

fn parse_single_seed(seed: &str) -> Option<Range<u64>> {
    let seed: u64 = seed.parse().ok()?;
    Some(seed..seed.checked_add(1)?)
}

fn parse_seed_range(range: &str) -> Option<Range<u64>> {
    let (from, to) = range.split_once("..")?;
    Some(from.parse().ok()?..to.parse().ok()?)
}
