//! From an action's name to its typed handler.
//!
//! Rust compiles generic functions and `async fn` bodies in the crate that uses them. Other crates therefore reach the
//! handlers of [`Service`] through plain functions that return boxed futures, and the handlers are compiled only here.

use std::future::Future;

use cetcd_api::{Action, ActionInfo, DRY_RUN, Error, Input, actions};
use futures::future::BoxFuture;
use serde::Serialize;
use serde_json::Value;

use crate::{Context, Service, audit, authorize, dry_run};

/// Carries out one action. The request is decoded and checked as far as its declaration goes; the response has no
/// RequestId, which the envelope adds.
pub trait Handler<A: Action>: Send + Sync {
    /// Answers a request.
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
pub trait Screen {
    /// Runs after authorization and before the handler.
    fn screen(&self, context: &Context, request: &impl Serialize) -> Result<(), Error>;
}

/// What became of a request that reached its action.
#[derive(Debug)]
pub struct Outcome {
    /// The body to send, envelope and all, or the error to answer.
    pub result: Result<Vec<u8>, Error>,
    /// The parameters for the audit log, secrets taken out; only for actions that are recorded, and only if
    /// they could be decoded.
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

/// The caller's own check of a request. It runs after decoding and authorization.
pub type Admit<'a> = Box<dyn FnOnce() -> Result<(), Error> + Send + 'a>;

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
    admit: Admit<'a>,
) -> BoxFuture<'a, Outcome> {
    route(service, context, action, input, admit)
}

async fn run<A: Action, S: Handler<A> + Screen>(
    service: &S,
    context: &Context,
    input: Input<'_>,
    admit: Admit<'_>,
) -> Outcome {
    let (request, is_dry_run) = match cetcd_api::decode_change::<A>(input) {
        Ok(decoded) => decoded,
        Err(error) => return Outcome::failed(error),
    };
    let context = &Context { action: Some(A::INFO), ..context.clone() };
    let parameters = audit::is_recorded(A::INFO).then(|| cetcd_api::redacted(A::INFO.request, &request));
    let admitted = authorize::admit(context, &request).and_then(|()| admit());
    let result = match admitted.and_then(|()| service.screen(context, &request)) {
        Ok(()) if is_dry_run => Err(dry_run::check(service.handle(context, request)).await.as_listed(A::INFO)),
        Ok(()) => service.handle(context, request).await.map_err(|error| error.as_listed(A::INFO)),
        Err(error) => Err(error),
    };
    let mut id = uuid::Uuid::encode_buffer();
    let id = context.request_id.as_hyphenated().encode_lower(&mut id);
    // An action that declares `DryRun` itself handles it too.
    let is_dry_run = is_dry_run || parameters.as_ref().is_some_and(|parameters| parameters[DRY_RUN.name] == true);
    Outcome { result: result.map(|response| cetcd_api::success(&response, id)), parameters, is_dry_run }
}

/// A separate function keeps each action's future out of the stack frame of [`route`] in unoptimised builds.
fn run_boxed<'a, A: Action, S: Handler<A> + Screen>(
    service: &'a S,
    context: &'a Context,
    input: Input<'a>,
    admit: Admit<'a>,
) -> BoxFuture<'a, Outcome> {
    Box::pin(run::<A, S>(service, context, input, admit))
}

macro_rules! dispatch_all {
    ($($action:ident),* $(,)?) => {
        /// Implements [`Dispatch`] for a type that has every handler.
        pub fn route<'a, S: Screen $(+ Handler<actions::$action>)*>(
            service: &'a S,
            context: &'a Context,
            action: &'static ActionInfo,
            input: Input<'a>,
            admit: Admit<'a>,
        ) -> BoxFuture<'a, Outcome> {
            match action.name {
                $(stringify!($action) => run_boxed::<actions::$action, S>(service, context, input, admit),)*
                // The registry and this list are one and the same, so this is never reached.
                _ => Box::pin(async { Outcome::failed(Error::internal()) }),
            }
        }

        $(impl BoxedHandler<actions::$action> for Service {
            #[inline(never)]
            fn handle_boxed<'a>(
                &'a self,
                context: &'a Context,
                request: <actions::$action as Action>::Request,
            ) -> BoxFuture<'a, Result<<actions::$action as Action>::Response, Error>> {
                Box::pin(self.perform::<actions::$action>(context, request))
            }
        })*
    };
}

cetcd_api::for_each_action!(dispatch_all);
