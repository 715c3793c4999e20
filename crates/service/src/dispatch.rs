//! Routes a request from its action's name to the typed handler.
//!
//! Rust compiles generic functions and `async fn` bodies in the crate that uses them. Other crates therefore reach the
//! handlers of [`Service`] through plain functions that return boxed futures, and the handlers are compiled only here.

use std::future::Future;

use cetcd_api::{Action, ActionInfo, Error, Input, actions};
use futures::future::BoxFuture;
use serde::Serialize;
use serde_json::Value;

use crate::{Context, Service, audit, authorize, dry_run};

/// Handles one action. The request was already decoded and checked against its declaration. The envelope adds the
/// RequestId to the response.
pub trait Handler<A: Action>: Send + Sync {
    /// Handles a request.
    fn handle(&self, context: &Context, request: A::Request)
    -> impl Future<Output = Result<A::Response, Error>> + Send;
}

/// Calls a [`Handler`] from another crate without compiling the handler again.
pub trait BoxedHandler<A: Action> {
    /// Checks the instance's state, then calls [`Handler::handle`].
    fn handle_boxed<'a>(
        &'a self,
        context: &'a Context,
        request: A::Request,
    ) -> BoxFuture<'a, Result<A::Response, Error>>;
}

/// Refuses a request that the state of its instance does not allow.
pub trait InstanceStateCheck: Sync {
    /// Runs after authorization and before the handler.
    fn check_instance_state(&self, context: &Context, request: &dyn Parameters) -> Result<(), Error>;
}

/// The request of any action. Code that takes this is compiled once, and not for each action.
pub trait Parameters {
    /// The request as JSON.
    fn to_json(&self) -> Value;
}

impl<T: Serialize> Parameters for T {
    fn to_json(&self) -> Value {
        // Requests consist of strings, numbers and lists, which always serialize.
        serde_json::to_value(self).unwrap_or_default()
    }
}

/// The result of a request that reached its action.
#[derive(Debug)]
pub struct Outcome {
    /// The response body with its envelope, or the error.
    pub result: Result<Vec<u8>, Error>,
    /// The redacted parameters for the audit log. Present only if the action is recorded and they could be decoded.
    pub parameters: Option<Value>,
    /// Whether the request asked for a dry run.
    pub is_dry_run: bool,
}

impl Outcome {
    /// The outcome of a request that failed without decoded parameters.
    pub fn failed(error: Error) -> Self {
        Self { result: Err(error), parameters: None, is_dry_run: false }
    }
}

/// An extra check that the caller of the dispatch supplies. It runs after decoding and authorization.
pub type AdmissionCheck<'a> = Box<dyn FnOnce() -> Result<(), Error> + Send + 'a>;

/// Carries out every action of the registry. Implementations call [`route`].
pub trait Dispatch: Send + Sync + 'static {
    /// Decodes `input`, authorizes the caller, calls `admit` and runs the handler.
    fn dispatch<'a>(
        &'a self,
        context: &'a Context,
        action: &'static ActionInfo,
        input: Input<'a>,
        admit: impl FnOnce() -> Result<(), Error> + Send + 'a,
    ) -> BoxFuture<'a, Outcome>;
}

impl Dispatch for Service {
    fn dispatch<'a>(
        &'a self,
        context: &'a Context,
        action: &'static ActionInfo,
        input: Input<'a>,
        admit: impl FnOnce() -> Result<(), Error> + Send + 'a,
    ) -> BoxFuture<'a, Outcome> {
        route_to_service(self, context, action, input, Box::new(admit))
    }
}

#[inline(never)]
fn route_to_service<'a>(
    service: &'a Service,
    context: &'a Context,
    action: &'static ActionInfo,
    input: Input<'a>,
    admit: AdmissionCheck<'a>,
) -> BoxFuture<'a, Outcome> {
    route(service, context, action, input, admit)
}

/// A decoded request with its handler.
trait DecodedCall: Send {
    fn request(&self) -> &dyn Parameters;

    /// Runs the handler, and returns the response in its envelope.
    fn handle<'a>(self: Box<Self>, context: &'a Context) -> BoxFuture<'a, Result<Vec<u8>, Error>>
    where
        Self: 'a;
}

struct TypedCall<'s, A: Action, S> {
    service: &'s S,
    request: A::Request,
}

impl<A: Action, S: Handler<A>> DecodedCall for TypedCall<'_, A, S> {
    fn request(&self) -> &dyn Parameters {
        &self.request
    }

    fn handle<'a>(self: Box<Self>, context: &'a Context) -> BoxFuture<'a, Result<Vec<u8>, Error>>
    where
        Self: 'a,
    {
        Box::pin(async move {
            let response = self.service.handle(context, self.request).await?;
            let mut id = uuid::Uuid::encode_buffer();
            Ok(cetcd_api::success(&response, context.request_id.as_hyphenated().encode_lower(&mut id)))
        })
    }
}

/// A call, and whether it is a dry run.
type DecodeResult<'a> = Result<(Box<dyn DecodedCall + 'a>, bool), Error>;

fn decode<'a, A: Action, S: Handler<A>>(service: &'a S, input: Input<'_>) -> DecodeResult<'a> {
    let (request, is_dry_run) = cetcd_api::decode_with_dry_run::<A>(input)?;
    Ok((Box::new(TypedCall::<A, S> { service, request }), is_dry_run))
}

async fn run(
    screen: &dyn InstanceStateCheck,
    context: &Context,
    action: &'static ActionInfo,
    decoded: DecodeResult<'_>,
    admit: AdmissionCheck<'_>,
) -> Outcome {
    let (call, is_dry_run) = match decoded {
        Ok(decoded) => decoded,
        Err(error) => return Outcome::failed(error),
    };
    let context = &Context { action: Some(action), ..context.clone() };
    let parameters = audit::is_recorded(action).then(|| cetcd_api::redacted(action.request, &call.request().to_json()));
    // An action that declares a preview parameter handles it itself.
    let is_preview = parameters.as_ref().is_some_and(|parameters| action.is_preview(parameters));
    let admitted = authorize::authorize_request(context, call.request()).and_then(|()| admit());
    let result = match admitted.and_then(|()| screen.check_instance_state(context, call.request())) {
        Ok(()) if is_dry_run => {
            Err(dry_run::run_handler(call.handle(context)).await.with_published_internal_code(action))
        }
        Ok(()) => {
            if action.changes && !is_preview {
                audit::journal_current_attempt(parameters.as_ref()).await;
            }
            call.handle(context).await.map_err(|error| error.with_published_internal_code(action))
        }
        Err(error) => Err(error),
    };
    Outcome { result, parameters, is_dry_run: is_dry_run || is_preview }
}

macro_rules! dispatch_all {
    ($($action:ident),* $(,)?) => {
        /// Implements [`Dispatch`] for a type that has every handler.
        pub fn route<'a, S: InstanceStateCheck $(+ Handler<actions::$action>)*>(
            service: &'a S,
            context: &'a Context,
            action: &'static ActionInfo,
            input: Input<'a>,
            admit: AdmissionCheck<'a>,
        ) -> BoxFuture<'a, Outcome> {
            let decoded = match action.name {
                $(stringify!($action) => decode::<actions::$action, S>(service, input),)*
                // Unreachable, because the registry is generated from the same list.
                _ => Err(Error::internal()),
            };
            Box::pin(run(service, context, action, decoded, admit))
        }

        $(impl BoxedHandler<actions::$action> for Service {
            #[inline(never)]
            fn handle_boxed<'a>(
                &'a self,
                context: &'a Context,
                request: <actions::$action as Action>::Request,
            ) -> BoxFuture<'a, Result<<actions::$action as Action>::Response, Error>> {
                Box::pin(self.run_internal_action::<actions::$action>(context, request))
            }
        })*
    };
}

cetcd_api::for_each_action!(dispatch_all);
