//! Follows all writes of a cluster with one long watch. Nothing here changes the cluster.

use async_trait::async_trait;
use futures::{StreamExt, stream::BoxStream};

use crate::{
    Error, Result, Target,
    answers::{Failure, Kind},
    client::not_serving,
    large::Connections,
    messages::{CountKey, CreateWatch, GetLease, Header, Watch, Watched},
    session::Session,
};

/// A write of one key. It has no `Debug`, because a value may be a secret.
#[derive(Clone)]
pub struct Write {
    /// Its revision.
    pub revision: u64,
    /// The key.
    pub key: Vec<u8>,
    /// The value and the lease. `None` for a deletion.
    pub state: Option<(Vec<u8>, i64)>,
}

/// One response of a watch.
#[derive(Clone)]
pub struct Part {
    /// The member's revision when it collected the writes.
    pub revision: u64,
    /// The writes, in their order.
    pub writes: Vec<Write>,
    /// Whether the next part may have more writes of the last revision.
    pub is_fragment: bool,
}

/// One connection to a member. Its reads and its watch reach the same member, even through a load balancer.
#[async_trait]
pub trait Feed: Send + Sync {
    /// The cluster's revision, from a read that needs a quorum.
    async fn revision(&self) -> Result<u64>;

    /// Whether a revision that the cluster has reached can still be read. Every later revision then has all its writes.
    async fn has(&self, revision: u64) -> Result<bool>;

    /// The TTL that a lease was granted with, or `None` if it is gone.
    async fn lease_seconds(&self, id: i64) -> Result<Option<u64>>;

    /// Watches all keys from a revision on. The stream fails if the member loses its leader.
    async fn watch(&self, from: u64) -> Result<BoxStream<'static, Result<Part>>>;
}

struct Member {
    session: Session,
    cluster_id: u64,
}

pub(crate) fn open(session: Session, cluster_id: u64) -> Box<dyn Feed> {
    Box::new(Member { session: Session { large: Connections::default(), ..session }, cluster_id })
}

/// The revision in a header, if that comes from the wanted cluster.
fn revision_in(header: Option<&Header>, target: &Target, cluster_id: u64) -> Result<u64> {
    let own = header.filter(|header| header.cluster_id == cluster_id).map(|header| header.revision);
    own.ok_or_else(|| not_serving(target, "another cluster responded at this address".to_owned()))
}

impl Member {
    async fn read(&self, revision: u64) -> Result<Option<u64>> {
        match self.session.ask_large(CountKey { key: vec![0], revision, count_only: true }).await {
            Ok(reply) => revision_in(reply.header.as_ref(), &self.session.target, self.cluster_id).map(Some),
            Err(failure) if failure.kind == Kind::Compacted => Ok(None),
            Err(failure) => Err(self.explain(failure)),
        }
    }

    fn explain(&self, failure: Failure) -> Error {
        self.session.target.explain(failure.into())
    }
}

#[async_trait]
impl Feed for Member {
    async fn revision(&self) -> Result<u64> {
        self.read(0).await?.ok_or(Error::Compacted { revision: 0 })
    }

    async fn has(&self, revision: u64) -> Result<bool> {
        Ok(self.read(revision).await?.is_some())
    }

    async fn lease_seconds(&self, id: i64) -> Result<Option<u64>> {
        let lease = self.session.ask_large(GetLease { id, with_keys: false }).await;
        let lease = lease.map_err(|failure| self.explain(failure))?;
        Ok(u64::try_from(lease.granted_ttl).ok().filter(|seconds| *seconds > 0))
    }

    async fn watch(&self, from: u64) -> Result<BoxStream<'static, Result<Part>>> {
        // This read also logs in, which a refused watch would not cause.
        self.revision().await?;
        let create = CreateWatch { key: vec![0], range_end: vec![0], start_revision: from, fragment: true };
        let responses = self.session.watch_large(Watch { create: Some(create) }).await;
        let (target, cluster_id) = (self.session.target.clone(), self.cluster_id);
        let parts = responses.map_err(|failure| self.explain(failure))?.map(move |response| match response {
            Ok(response) => part(response, &target, cluster_id),
            Err(status) => Err(target.explain(Failure::new(target.address(), &status.into()).into())),
        });
        Ok(parts.boxed())
    }
}

fn part(response: Watched, target: &Target, cluster_id: u64) -> Result<Part> {
    if response.compact_revision != 0 {
        return Err(Error::Compacted { revision: response.compact_revision - 1 });
    }
    if response.canceled {
        let reason: String = response.cancel_reason.chars().take(200).collect();
        return Err(not_serving(target, format!("it cancelled the watch: {reason}")));
    }
    let revision = revision_in(response.header.as_ref(), target, cluster_id)?;
    let writes = response.events.into_iter().filter_map(|event| {
        let pair = event.pair?;
        let state = (event.kind == 0).then_some((pair.value, pair.lease));
        Some(Write { revision: pair.mod_revision, key: pair.key, state })
    });
    Ok(Part { revision, writes: writes.collect(), is_fragment: response.fragment })
}
