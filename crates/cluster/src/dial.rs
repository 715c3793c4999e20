//! Opens TCP connections. Every connection to an external cluster is opened here, so that it passes the gate.

use std::{io, sync::Arc, time::Duration};

use cetcd_pki::tls::etcd_verifier;
use etcd_client::BalancedChannelBuilder;
use http::HeaderValue;
use hyper_util::rt::TokioIo;
use tokio::{
    net::TcpStream,
    sync::mpsc::{self, Sender},
};
use tonic::{
    body::Body,
    transport::{Channel, ClientTlsConfig, Endpoint, Error, Identity, Uri, channel::Change},
};
use tower::{BoxError, ServiceExt, util::BoxCloneSyncService};

use crate::{
    Target,
    client::{TCP_KEEPALIVE, UNREADABLE_CREDENTIALS, tls_options},
    member::Member,
};

/// How long one of a name's addresses may take to accept a connection before the next one is tried as well.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// A login is sent without a token, because etcd may refuse it for an invalid one.
const AUTHENTICATE_PATH: &str = "/etcdserverpb.Auth/Authenticate";

/// Connects to the target. For an external cluster, it uses exactly the addresses that the gate has checked.
pub(crate) async fn dial(target: &Target) -> io::Result<TcpStream> {
    let stream = match &target.external {
        Some(access) => {
            let addresses = access.resolve(target.address()).await;
            let addresses = addresses.map_err(|error| io::Error::other(error.message_without_address()))?;
            let attempts = (0..).zip(addresses).map(|(place, address)| {
                Box::pin(async move {
                    if place > 0 {
                        tokio::time::sleep(NEXT_ADDRESS_DELAY * place).await;
                    }
                    TcpStream::connect(address).await
                })
            });
            futures::future::select_ok(attempts).await?.0
        }
        None => TcpStream::connect(target.address().to_string()).await?,
    };
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Returns the gRPC endpoint of a target, with its TLS settings.
///
/// A frozen member accepts connections. Without `handshake_timeout`, each would stay open after its request has left.
pub(crate) fn endpoint(
    target: &Target,
    connect_timeout: Duration,
    handshake_timeout: Duration,
) -> Result<Endpoint, String> {
    let endpoint = Endpoint::from_shared(target.url.to_string())
        .map_err(|error| error.to_string())?
        .connect_timeout(connect_timeout)
        .tcp_keepalive(Some(TCP_KEEPALIVE));
    if let Some(credentials) = target.tls_credentials()?.filter(|_| target.external.is_some()) {
        let mut tls = ClientTlsConfig::new().domain_name(target.address().host());
        if let Some(client) = &credentials.client {
            tls = tls.identity(Identity::from_pem(&client.cert, &client.key));
        }
        let verifier = etcd_verifier(credentials.ca.as_bytes()).map_err(|_| UNREADABLE_CREDENTIALS.to_owned())?;
        return endpoint
            .tls_config_with_verifier(tls.timeout(handshake_timeout), verifier)
            .map_err(|_| UNREADABLE_CREDENTIALS.to_owned());
    }
    match tls_options(target, &target.address().host())? {
        Some(tls) => endpoint.tls_config(tls.timeout(handshake_timeout)).map_err(|_| UNREADABLE_CREDENTIALS.to_owned()),
        None => Ok(endpoint),
    }
}

/// Returns a channel that connects when it is first used, and again after it was disconnected.
pub(crate) fn channel(endpoint: &Endpoint, target: &Target) -> Channel {
    if target.external.is_none() {
        return endpoint.connect_lazy();
    }
    let target = target.clone();
    endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
        let target = target.clone();
        async move { dial(&target).await.map(TokioIo::new) }
    }))
}

/// Makes `etcd-client` use this channel instead of opening its own connections, and adds the member's token to each
/// request. `etcd-client` itself can only keep a token for one connection.
pub(crate) struct PreparedChannel {
    pub channel: Channel,
    pub member: Arc<Member>,
}

fn with_token(mut request: http::Request<Body>, member: &Member) -> http::Request<Body> {
    if request.uri().path() != AUTHENTICATE_PATH
        && let Some(token) = member.token()
        && let Ok(mut value) = HeaderValue::from_bytes(token.value.as_encoded_bytes())
    {
        value.set_sensitive(true);
        request.headers_mut().insert("token", value);
    }
    request
}

impl BalancedChannelBuilder for PreparedChannel {
    type Error = Error;

    fn balanced_channel(self, buffer: usize) -> Result<(etcd_client::Channel, Sender<Change<Uri, Endpoint>>), Error> {
        let (sender, mut changes) = mpsc::channel(buffer);
        // The client announces its endpoint here, and fails if nobody receives it.
        tokio::spawn(async move { while changes.recv().await.is_some() {} });

        let Self { channel, member } = self;
        let service = channel
            .map_request(move |request: http::Request<Body>| with_token(request, &member))
            .map_err(|error: Error| -> BoxError { Box::new(error) });
        Ok((etcd_client::Channel::Custom(BoxCloneSyncService::new(service)), sender))
    }
}
