//! Streams of server-sent events, for the console: which instances have changed, as it happens.
//!
//! A stream is opened by a ticket that the API gave to a signed request, once and soon after; so no key is in a URL,
//! and no answer of the API is a stream. It is bounded in number and age, and nothing queues up for it: one that falls
//! behind what the view keeps is asked to read everything again.

use std::any::Any;
use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use cetcd_service::{Context, Credentials, STREAM_PATH, Tickets};
use cetcd_store::view::{Change, View};
use futures::{Stream, stream};
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Uri};
use jiff::Timestamp;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::console::is_for_the_api;
use crate::metrics::Held;

/// The header that a ticket is shown in.
const TICKET: &str = "x-cetcd-ticket";

/// Streams at once.
const MOST_STREAMS: usize = 128;
/// Streams at once of an account in a region.
const MOST_OF_AN_ACCOUNT: usize = 32;
/// Streams at once of one user: the other users of the account are to have some too.
const MOST_OF_A_USER: usize = 8;
/// How long a stream lasts. After that the client asks for another, with a key that is still good.
const LIFE: Duration = Duration::from_mins(30);
/// A stream says something at least as often.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// How long changes are gathered: one thing that happens is several records.
const GATHER: Duration = Duration::from_millis(50);

/// The owner of streams: an account in a region, or one of its users there.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Owner {
    account: Arc<str>,
    region: Arc<str>,
    user: Option<Arc<str>>,
}

impl Owner {
    /// How many streams it may have at once.
    fn most(&self) -> usize {
        if self.user.is_some() { MOST_OF_A_USER } else { MOST_OF_AN_ACCOUNT }
    }
}

/// Opens streams for tickets.
#[derive(Debug)]
pub struct EventStreams {
    view: Arc<View>,
    stop: CancellationToken,
    tickets: Arc<Tickets>,
    slots: Arc<Semaphore>,
    open: Mutex<HashMap<Owner, Arc<Semaphore>>>,
    pub(crate) gauge: Gauge,
}

impl EventStreams {
    /// Streams of what changes in `view`. All end when `stop` is cancelled.
    pub fn new(view: Arc<View>, tickets: Arc<Tickets>, stop: CancellationToken) -> Arc<Self> {
        let slots = Arc::new(Semaphore::new(MOST_STREAMS));
        Arc::new(Self { view, stop, tickets, slots, open: Mutex::default(), gauge: Gauge::default() })
    }

    /// A place among all streams, among those of the account and among those of the user.
    fn slots(&self, owner: &Owner) -> Option<[OwnedSemaphorePermit; 3]> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        // An account that has none open takes no memory.
        open.retain(|owner, slots| slots.available_permits() < owner.most());
        let mut slot_of = |owner: Owner| {
            let most = owner.most();
            let slots = open.entry(owner).or_insert_with(|| Arc::new(Semaphore::new(most)));
            Arc::clone(slots).try_acquire_owned().ok()
        };
        let of_user = slot_of(owner.clone())?;
        let of_account = slot_of(Owner { user: None, ..owner.clone() })?;
        Some([of_user, of_account, Arc::clone(&self.slots).try_acquire_owned().ok()?])
    }

    /// Answers a request for a stream. `credentials` say what its caller may see by then; `busy` is held for as long as the
    /// stream goes on.
    pub(crate) fn answer(
        &self,
        headers: &HeaderMap,
        credentials: Arc<dyn Credentials>,
        busy: impl Any + Send,
    ) -> Response<Body> {
        let ticket = headers.get(TICKET).and_then(|ticket| ticket.to_str().ok()).unwrap_or_default();
        let Some(context) = self.tickets.redeem(ticket) else {
            return refused(
                StatusCode::FORBIDDEN,
                "The stream ticket is invalid, expired or already used. Request a new one with OpenEtcdEventStream.\n",
            );
        };
        let owner = Owner {
            account: Arc::clone(&context.account),
            region: Arc::clone(&context.region),
            user: Some(context.counted_as().into()),
        };
        let Some(slots) = self.slots(&owner) else {
            return refused(
                StatusCode::SERVICE_UNAVAILABLE,
                "Too many event streams are open. Close one, or try again later.\n",
            );
        };
        let until = Instant::now() + LIFE;
        let (alive, gone) = oneshot::channel();
        cetcd_driver::spawn(async move {
            // A client that does not read lets nothing of it end: then its connection is closed as an idle one is.
            let _ = tokio::time::timeout_at(until + KEEP_ALIVE, gone).await;
            drop(busy);
        });
        let feed = Feed {
            changes: self.view.changes(),
            context,
            credentials,
            until,
            stop: self.stop.clone(),
            begun: false,
            _held: (slots, Held::new(&self.gauge), alive),
        };
        let mut response = Response::new(Body::from_stream(feed.into_stream()));
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        // Proxies that gather answers would keep this one for ever.
        headers.insert(HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
        response
    }
}

/// Whether a request is for a stream, and not one of the API's.
pub(crate) fn is_stream(method: &Method, uri: &Uri, headers: &HeaderMap) -> bool {
    method == Method::GET && uri.path() == STREAM_PATH && headers.contains_key(TICKET) && !is_for_the_api(uri, headers)
}

fn refused(status: StatusCode, text: &'static str) -> Response<Body> {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(RETRY_AFTER, HeaderValue::from_static("30"));
    response
}

/// One stream that goes on.
struct Feed {
    changes: broadcast::Receiver<Change>,
    context: Context,
    credentials: Arc<dyn Credentials>,
    until: Instant,
    stop: CancellationToken,
    begun: bool,
    _held: ([OwnedSemaphorePermit; 3], Held, oneshot::Sender<()>),
}

impl Feed {
    fn into_stream(self) -> impl Stream<Item = Result<Bytes, Infallible>> {
        stream::unfold(self, |mut feed| async move { feed.next().await.map(|text| (Ok(Bytes::from(text)), feed)) })
    }

    /// What is to be sent next; `None` where the stream is over.
    async fn next(&mut self) -> Option<String> {
        if !std::mem::replace(&mut self.begun, true) {
            return Some(message("hello", "{}"));
        }
        let quiet = tokio::time::sleep(KEEP_ALIVE);
        tokio::pin!(quiet);
        loop {
            let change = tokio::select! {
                () = self.stop.cancelled() => return None,
                () = tokio::time::sleep_until(self.until) => return None,
                () = &mut quiet => return self.context.renewed(self.credentials.as_ref(), Timestamp::now()).map(|_| ":\n\n".to_owned()),
                change = self.changes.recv() => change,
            };
            let mut changed = BTreeSet::new();
            match change {
                Err(RecvError::Closed) => return None,
                Err(RecvError::Lagged(_)) => return Some(message("reset", "{}")),
                Ok(change) => {
                    if !self.note(change, &mut changed) {
                        return Some(message("reset", "{}"));
                    }
                }
            }
            if changed.is_empty() {
                continue;
            }
            tokio::time::sleep(GATHER).await;
            loop {
                match self.changes.try_recv() {
                    Ok(change) => {
                        if !self.note(change, &mut changed) {
                            return Some(message("reset", "{}"));
                        }
                    }
                    Err(TryRecvError::Lagged(_)) => return Some(message("reset", "{}")),
                    Err(TryRecvError::Empty | TryRecvError::Closed) => break,
                }
            }
            self.context = self.context.renewed(self.credentials.as_ref(), Timestamp::now())?;
            let messages = changed.iter().filter(|id| self.context.may(&self.context.instance(id)));
            let messages = messages.map(|id| message("change", &format!("{{\"InstanceId\":\"{id}\"}}")));
            let messages: String = messages.collect();
            if !messages.is_empty() {
                return Some(messages);
            }
        }
    }

    /// Takes in a change, where it is of the caller's account and region. False where anything may have changed.
    fn note(&self, change: Change, changed: &mut BTreeSet<String>) -> bool {
        match change {
            Change::Everything => false,
            Change::Instance { id, account, region } => {
                if *account == *self.context.account && *region == *self.context.region {
                    changed.insert(id.to_string());
                }
                true
            }
        }
    }
}

fn message(event: &str, data: &str) -> String {
    format!("event: {event}\ndata: {data}\n\n")
}
