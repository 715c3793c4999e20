//! Whether the endpoint process answers.
//!
//! A process that was stopped, or that waits for something that never comes, keeps its sockets open and its files in
//! place: the system goes on accepting connections for it, and clients wait for ever. So it is asked as clients ask, by a
//! connection to an address that it serves. Its answer is that it ends the connection.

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

/// How a process is asked.
#[derive(Debug, Clone, Copy)]
pub struct Rhythm {
    /// Between two questions.
    pub every: Duration,
    /// How long an answer may take.
    pub within: Duration,
    /// So many questions in a row without an answer mean that there is none. A machine that is very busy misses some.
    pub misses: u32,
}

impl Rhythm {
    /// Of a process that answers by itself.
    pub const NORMAL: Self = Self { every: Duration::from_secs(1), within: Duration::from_secs(1), misses: 10 };
    /// The same where the system says that the process was stopped: it will not answer, however long it is given.
    pub const STOPPED: Self = Self { misses: 3, ..Self::NORMAL };
    /// Of one that has said nothing since its start, which takes long where the disk is slow.
    pub const STARTING: Self = Self { misses: 60, ..Self::NORMAL };
    /// Of a process of an earlier release, whose members are disturbed by each question. One that says within this time
    /// that it accepted the connection lives as well: the member may be the one that does not answer.
    pub const EARLIER_RELEASE: Self =
        Self { every: Duration::from_secs(20), within: Duration::from_secs(5), misses: 2 };
}

/// What was heard of one process.
#[derive(Debug, Default)]
pub struct Heartbeat(Mutex<Heard>);

#[derive(Debug, Default)]
struct Heard {
    pid: i32,
    misses: u32,
    since: Option<Instant>,
}

impl Heartbeat {
    /// Notes whether `pid` answered; says how many questions in a row it has left open.
    pub fn note(&self, pid: i32, answered: bool) -> u32 {
        let mut heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if answered || heard.pid != pid {
            *heard = Heard { pid, ..Heard::default() };
        }
        if !answered {
            heard.misses += 1;
            heard.since.get_or_insert_with(Instant::now);
        }
        heard.misses
    }

    /// Why clients cannot rely on `pid`, in words, once it has left more than one question open.
    pub fn trouble(&self, pid: i32) -> Option<String> {
        let heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let unresponsive = heard.since.filter(|_| heard.pid == pid && heard.misses > 1)?;
        let seconds = unresponsive.elapsed().as_secs().max(1);
        Some(format!("the endpoint process (pid {pid}) is not accepting connections: no response for {seconds} s"))
    }
}

/// Whether something ends a connection to `address` that is ended without a word. An error tells nothing about the
/// process: nothing listens there, or no connection can be opened from here.
pub async fn answers(address: SocketAddr, within: Duration) -> io::Result<bool> {
    let asked = async {
        let mut connection = TcpStream::connect(address).await?;
        connection.shutdown().await?;
        let mut rest = [0; 256];
        // Reset is an end like any other.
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
        assert!(!answers(address, Duration::from_millis(50)).await.unwrap());
        std::thread::spawn(move || while socket.accept().is_ok() {});
        assert!(answers(address, Duration::from_secs(10)).await.unwrap());
    }

    #[test]
    fn silence_is_reported_after_more_than_one_miss_and_forgotten_with_an_answer_or_another_process() {
        let heartbeat = Heartbeat::default();
        assert_eq!((heartbeat.note(7, false), heartbeat.trouble(7)), (1, None));
        assert_eq!(heartbeat.note(7, false), 2);
        assert!(heartbeat.trouble(7).unwrap().contains("pid 7"));
        assert_eq!(heartbeat.trouble(8), None);
        assert_eq!(heartbeat.note(8, false), 1);
        assert_eq!(heartbeat.note(8, true), 0);
    }
}
