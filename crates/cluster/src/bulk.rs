//! A connection for gigabytes that come beside what the member has to do otherwise.

use hyper_util::rt::TokioIo;
use tokio::io::BufReader;
use tonic::transport::{Channel, Endpoint};

use crate::{Target, dial::dial};

/// What a member may send ahead of what was taken from it. The less it is, the shorter are the moments for which the
/// member sends and does nothing else; a network of half a millisecond carries half a gigabyte a second with it.
const WINDOW: u32 = 256 << 10;
/// What is read from the network at once. TLS asks for 4 KiB at a time, and each question to the system costs as much as
/// opening what comes of it.
const READ: usize = 128 << 10;

/// Returns a channel that connects when it is first used.
pub(crate) fn channel(endpoint: Endpoint, target: &Target) -> Channel {
    let target = target.clone();
    let connect = move |_| {
        let target = target.clone();
        async move { dial(&target).await.map(|stream| TokioIo::new(BufReader::with_capacity(READ, stream))) }
    };
    let endpoint = endpoint.initial_stream_window_size(WINDOW).initial_connection_window_size(WINDOW);
    endpoint.connect_with_connector_lazy(tower::service_fn(connect))
}
