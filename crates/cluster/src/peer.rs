//! Whether a member serves its peers.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use cetcd_core::member::MemberCertificates;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::{
    ClientCredentials,
    metrics::{exchange, tls},
};

/// Between two tries to connect.
const PAUSE: Duration = Duration::from_millis(5);

/// Waits until the member at `peer` answers a request of a peer; false where it does not within `longest`.
///
/// etcd binds its peer address before it asks the others (whether the cluster exists already, or for hashes of their
/// data), and serves it after. What connects meanwhile waits, in TLS handshakes too. It is asked with its own certificate
/// for peers.
pub async fn serves_peers(peer: SocketAddr, certificates: &MemberCertificates, longest: Duration) -> bool {
    let credentials = ClientCredentials { ca: certificates.peer_ca.clone(), client: Some(certificates.peer.clone()) };
    let Ok(config) = tls(&credentials) else { return false };
    let connector = TlsConnector::from(Arc::new(config));
    let answered = async {
        loop {
            if let Ok(stream) = TcpStream::connect(peer).await
                && let Ok(stream) = connector.connect(ServerName::IpAddress(peer.ip().into()), stream).await
                && exchange(stream, &peer.into(), "/version").await.is_ok()
            {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(longest, answered).await.is_ok()
}
