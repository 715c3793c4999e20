//! A minimal HTTP load generator, which repeats one request over a persistent connection. It must be cheap, because
//! it shares the cores with the server.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::figures::microseconds;

/// The size limit of a response's headers.
const MAX_HEAD_BYTES: usize = 16 * 1024;

/// Repeats a whole HTTP/1.1 request for `duration`, and blocks meanwhile. Returns the latency of each response, in
/// microseconds. Every response must have status 200, and a body of the same size as the first.
pub fn repeat(address: SocketAddr, request: &[u8], duration: Duration) -> Result<Vec<u32>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    runtime.block_on(time_responses(address, request, duration))
}

async fn time_responses(address: SocketAddr, request: &[u8], duration: Duration) -> Result<Vec<u32>> {
    let mut connection = Connection::open(address).await?;
    let (head, whole) = connection.exchange(request).await?;
    let body_bytes = whole - head;

    let mut latencies = Vec::new();
    let mut now = Instant::now();
    let deadline = now + duration;
    while now < deadline {
        let (head, whole) = connection.exchange(request).await?;
        let body = &connection.buffer[head..whole];
        // An API error has status 200 too, but a different size.
        ensure!(body.len() == body_bytes, "unexpected response: {}", String::from_utf8_lossy(body));
        let answered = Instant::now();
        latencies.push(microseconds(answered.duration_since(now)));
        now = answered;
    }
    Ok(latencies)
}

struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    async fn open(address: SocketAddr) -> Result<Self> {
        let stream = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: vec![0; MAX_HEAD_BYTES] })
    }

    /// Sends a request and reads the response into the buffer. Returns the length of its head and its total length.
    async fn exchange(&mut self, request: &[u8]) -> Result<(usize, usize)> {
        self.stream.write_all(request).await?;
        let mut filled = 0;
        let mut lengths = None;
        loop {
            let read = self.stream.read(&mut self.buffer[filled..]).await?;
            ensure!(read > 0, "the server closed the connection");
            filled += read;
            if lengths.is_none() {
                lengths =
                    head_length(&self.buffer[..filled]).map(|head| parse_lengths(&self.buffer[..head])).transpose()?;
                if let Some((_, whole)) = lengths
                    && whole > self.buffer.len()
                {
                    self.buffer.resize(whole, 0);
                }
            }
            match lengths {
                Some((head, whole)) if filled == whole => return Ok((head, whole)),
                Some((_, whole)) if filled > whole => bail!("more bytes than the answer has"),
                None if filled == self.buffer.len() => bail!("an answer's head is longer than {MAX_HEAD_BYTES} bytes"),
                _ => {}
            }
        }
    }
}

/// The head's length with the empty line that ends it.
fn head_length(bytes: &[u8]) -> Option<usize> {
    bytes.windows(4).position(|four| four == b"\r\n\r\n").map(|at| at + 4)
}

/// Returns the length of the head and of the whole response.
fn parse_lengths(head: &[u8]) -> Result<(usize, usize)> {
    let text = std::str::from_utf8(head).context("an answer's head is not text")?;
    ensure!(text.starts_with("HTTP/1.1 200 "), "{}", text.lines().next().unwrap_or_default());
    let headers = text.lines().filter_map(|line| line.split_once(':'));
    let mut lengths = headers.filter(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    let (_, length) = lengths.next().context("an answer without Content-Length")?;
    Ok((head.len(), head.len() + length.trim().parse::<usize>().context("Content-Length")?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_answer_is_as_long_as_its_head_says() {
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhel";
        let head = head_length(answer).unwrap();
        assert_eq!(parse_lengths(&answer[..head]).unwrap(), (38, 43));
        assert!(head_length(b"HTTP/1.1 200 OK\r\n").is_none());
        assert!(parse_lengths(b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n").is_err());
    }
}
