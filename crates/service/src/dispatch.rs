//! From an action's name to its typed handler.

use std::future::Future;

use cetcd_api::{Action, ActionInfo, DRY_RUN, Error, Input};
use serde::Serialize;
use serde_json::Value;

use crate::{Context, audit, authorize, dry_run};

/// Carries out one action. The request is decoded and checked as far as its declaration goes; the response has no
/// RequestId, which the envelope adds.
pub trait Handler<A: Action>: Send + Sync {
    /// Answers a request.
    fn handle(&self, context: &Context, request: A::Request)
    -> impl Future<Output = Result<A::Response, Error>> + Send;
}

/// Refuses a request that does not apply to the kind of instance that it names.
pub trait Screen {
    /// Runs after authorization and before the handler.
    fn screen(&self, context: &Context, action: &ActionInfo, request: &impl Serialize) -> Result<(), Error>;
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

/// Carries out every action of the registry: implemented for every type that has all handlers.
pub trait Dispatch: Send + Sync + 'static {
    /// Decodes `input`, decides whether the caller may do this, asks `admit` (the last check, which needs to know that the request is whole), and lets the
    /// handler answer.
    fn dispatch(
        &self,
        context: &Context,
        action: &'static ActionInfo,
        input: Input<'_>,
        admit: impl FnOnce() -> Result<(), Error> + Send,
    ) -> impl Future<Output = Outcome> + Send;
}

async fn run<A: Action, S: Handler<A> + Screen>(
    service: &S,
    context: &Context,
    input: Input<'_>,
    admit: impl FnOnce() -> Result<(), Error> + Send,
) -> Outcome {
    let (request, is_dry_run) = match cetcd_api::decode_change::<A>(input) {
        Ok(decoded) => decoded,
        Err(error) => return Outcome::failed(error),
    };
    let parameters = audit::is_recorded(A::INFO).then(|| cetcd_api::redacted(A::INFO.request, &request));
    let admitted = authorize::admit(context, &request).and_then(|()| admit());
    let result = match admitted.and_then(|()| service.screen(context, A::INFO, &request)) {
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

macro_rules! dispatch_all {
    ($($action:ident),* $(,)?) => {
        impl<S> Dispatch for S
        where
            S: Screen + Send + Sync + 'static $(+ Handler<cetcd_api::actions::$action>)*,
        {
            async fn dispatch(
                &self,
                context: &Context,
                action: &'static ActionInfo,
                input: Input<'_>,
                admit: impl FnOnce() -> Result<(), Error> + Send,
            ) -> Outcome {
                match action.name {
                    $(
                        stringify!($action) => {
                            // In a box of its own: else every request would move what the largest of all handlers needs.
                            Box::pin(run::<cetcd_api::actions::$action, S>(self, context, input, admit)).await
                        }
                    )*
                    // The registry and this list are one and the same, so this is never reached.
                    _ => Outcome::failed(Error::internal()),
                }
            }
        }
    };
}

cetcd_api::for_each_action!(dispatch_all);
