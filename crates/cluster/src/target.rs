//! How a member is addressed, and how the members of an instance are found.

use std::{fmt, net::SocketAddr, slice, sync::Arc};

use async_trait::async_trait;
use cetcd_core::{Instance, InstanceId, member::KeyPair, status::MemberRecord};

use crate::{Address, ClientUrl, ClusterReader, Error, MemberStatus, Result, Scheme};

/// A member to send requests to.
#[derive(Debug, Clone)]
pub struct Target {
    /// The member's instance. Passwords and connections are kept per instance.
    pub instance: InstanceId,
    /// The member's client URL. With `https`, its certificate must be valid for the URL's host.
    pub url: ClientUrl,
    /// Required for `https`, ignored for `http`.
    pub credentials: Option<Arc<ClientCredentials>>,
}

impl Target {
    /// A member that cetcd hosts. It serves TLS if there are credentials for it.
    pub fn hosted(instance: InstanceId, address: SocketAddr, credentials: Option<Arc<ClientCredentials>>) -> Self {
        let scheme = if credentials.is_some() { Scheme::Https } else { Scheme::Http };
        Self { instance, url: ClientUrl { scheme, address: address.into() }, credentials }
    }

    /// The member's host and port, as messages show them.
    pub fn address(&self) -> &Address {
        &self.url.address
    }

    /// Returns the credentials to connect with, or `None` for plain HTTP.
    pub(crate) fn tls(&self) -> Result<Option<&Arc<ClientCredentials>>, String> {
        match (self.url.scheme, &self.credentials) {
            (Scheme::Http, _) => Ok(None),
            (Scheme::Https, Some(credentials)) => Ok(Some(credentials)),
            (Scheme::Https, None) => Err("its URL uses https, but no CA certificate was given".to_owned()),
        }
    }
}

/// The TLS material for connecting to a cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCredentials {
    /// The CAs that the members' certificates are verified against, in PEM.
    pub ca: String,
    /// The client certificate, if the cluster needs one. For a hosted cluster it has CN=root.
    pub client: Option<KeyPair>,
}

impl fmt::Debug for ClientCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientCredentials(redacted)")
    }
}

/// Turns member records into targets.
#[async_trait]
pub trait Targets: Send + Sync + 'static {
    /// Returns one target for each of `members`, in the same order, with the instance's credentials.
    async fn resolve(&self, instance: &Instance, members: &[MemberRecord]) -> Result<Vec<Target>>;
}

/// Read access to the clusters of all instances.
#[derive(Clone)]
pub struct Clusters {
    /// Finds members.
    pub targets: Arc<dyn Targets>,
    /// Reads from members.
    pub reader: Arc<dyn ClusterReader>,
}

impl Clusters {
    async fn target(&self, instance: &Instance, member: &MemberRecord) -> Result<Target> {
        self.targets.resolve(instance, slice::from_ref(member)).await?.pop().ok_or(Error::NoMemberToAsk)
    }

    /// Returns one member's status.
    pub async fn status(&self, instance: &Instance, member: &MemberRecord) -> Result<MemberStatus> {
        self.reader.status(&self.target(instance, member).await?).await
    }

    /// Returns one member's metrics in Prometheus text format.
    pub async fn metrics(&self, instance: &Instance, member: &MemberRecord) -> Result<String> {
        self.reader.metrics(&self.target(instance, member).await?).await
    }
}
