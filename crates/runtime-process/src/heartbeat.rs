//! Health checks of the endpoint process.
//!
//! A stopped or hung process keeps its sockets and files. The kernel continues to accept connections for it, and
//! clients wait for ever. So a check connects to one of its addresses as a client would, and passes if the process
//! closes the connection.

use std::{
    io,
    net::SocketAddr,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, timeout},
};

/// The interval, timeout and failure threshold of the health checks.
#[derive(Debug, Clone, Copy)]
pub struct CheckSchedule {
    /// The interval between checks.
    pub every: Duration,
    /// The timeout of one check.
    pub within: Duration,
    /// The number of consecutive failures after which the process counts as hung. A very busy machine causes a few.
    pub misses: u32,
}

impl CheckSchedule {
    /// For a process that runs and has written its status.
    pub const NORMAL: Self = Self { every: Duration::from_secs(1), within: Duration::from_secs(1), misses: 10 };
    /// For a process that the kernel reports as stopped. More time would not help it.
    pub const STOPPED: Self = Self { misses: 3, ..Self::NORMAL };
    /// For a process that has written no status since its start, which can take long on a slow disk.
    pub const STARTING: Self = Self { misses: 60, ..Self::NORMAL };
}

/// The recent health check results of one process.
#[derive(Debug, Default)]
pub struct HealthTracker(Mutex<FailureStreak>);

#[derive(Debug, Default)]
struct FailureStreak {
    pid: i32,
    misses: u32,
    since: Option<Instant>,
}

impl HealthTracker {
    /// Records the result of a check of `pid`, and returns the number of consecutive failures.
    pub fn record_check(&self, pid: i32, answered: bool) -> u32 {
        let mut heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if answered || heard.pid != pid {
            *heard = FailureStreak { pid, ..FailureStreak::default() };
        }
        if !answered {
            heard.misses += 1;
            heard.since.get_or_insert_with(Instant::now);
        }
        heard.misses
    }

    /// Describes the problem once `pid` has failed more than one check in a row.
    pub fn describe_problem(&self, pid: i32) -> Option<String> {
        let heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let unresponsive = heard.since.filter(|_| heard.pid == pid && heard.misses > 1)?;
        let seconds = unresponsive.elapsed().as_secs().max(1);
        Some(format!("the endpoint process (pid {pid}) is not accepting connections: no response for {seconds} s"))
    }
}

/// Connects to `address`, sends nothing, and returns whether the other side closes the connection in time.
///
/// An error says nothing about the process's health: nothing listens there, or we cannot open a connection.
pub async fn probe(address: SocketAddr, within: Duration) -> io::Result<bool> {
    let asked = async {
        let mut connection = TcpStream::connect(address).await?;
        connection.shutdown().await?;
        let mut rest = [0; 256];
        // A reset counts as a close.
        while connection.read(&mut rest).await.is_ok_and(|length| length > 0) {}
        Ok(())
    };
    match timeout(within, asked).await {
        Ok(answered) => answered.map(|()| true),
        Err(_) => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn a_socket_that_no_one_accepts_from_does_not_answer() {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        assert!(!probe(address, Duration::from_millis(50)).await.unwrap());
        std::thread::spawn(move || while socket.accept().is_ok() {});
        assert!(probe(address, Duration::from_secs(10)).await.unwrap());
    }

    #[test]
    fn silence_is_reported_after_more_than_one_miss_and_forgotten_with_an_answer_or_another_process() {
        let heartbeat = HealthTracker::default();
        assert_eq!((heartbeat.record_check(7, false), heartbeat.describe_problem(7)), (1, None));
        assert_eq!(heartbeat.record_check(7, false), 2);
        assert!(heartbeat.describe_problem(7).unwrap().contains("pid 7"));
        assert_eq!(heartbeat.describe_problem(8), None);
        assert_eq!(heartbeat.record_check(8, false), 1);
        assert_eq!(heartbeat.record_check(8, true), 0);
    }
}
