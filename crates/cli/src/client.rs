//! The API client of a command. It adds instance names, confirmation prompts and the outcome for `--output`.

use std::{
    collections::HashMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use anyhow::Result;
use cetcd_api::{
    Action, ActionInfo, RequestOf,
    actions::{DeleteEtcdInstance, DescribeEtcdInstancesRequest, DescribeEtcdRegionsRequest, ReleaseEtcdInstance},
    structures::{Etcd, Filter},
};
pub use cetcd_client::Error;
use cetcd_client::{Document, Key, Paged, Reply};
use secrecy::SecretString;
use serde_json::{Map, Value};

use super::{
    clock,
    output::{Ui, excerpt},
};

/// The region of a key pair that was saved without one.
pub const DEFAULT_REGION: &str = "ap-guangzhou";

/// Calls one service, as one user, in one region.
pub struct Client {
    api: cetcd_client::Client,
    ui: Ui,
    /// Whether the user has confirmed this command's destructive requests.
    is_confirmed: AtomicBool,
    /// Maps each name or ID that the user gave to the ID of its instance.
    names: Mutex<HashMap<String, String>>,
    /// The results of `instance_once`, by the name or ID that the user gave.
    instances: Mutex<HashMap<String, Reply<Etcd>>>,
    has_responded: AtomicBool,
    /// How many requests that can change something were sent.
    changes_sent: AtomicU64,
    steps: RequestHooks,
}

/// Hooks that run before each request. They call the client themselves, so they are defined outside it and passed in.
#[derive(Clone, Copy)]
pub struct RequestHooks {
    /// Replaces the names of instances with their IDs.
    pub resolve: fn(&Client, &mut Map<String, Value>) -> Result<()>,
    /// Asks a person to confirm a request that destroys something.
    pub confirm: fn(&Client, &ActionInfo, &Map<String, Value>) -> Result<()>,
}

impl Client {
    /// `is_confirmed` skips every prompt.
    pub fn new(api: cetcd_client::Client, ui: Ui, is_confirmed: bool, steps: RequestHooks) -> Self {
        Self {
            api,
            ui,
            is_confirmed: is_confirmed.into(),
            names: Mutex::default(),
            instances: Mutex::default(),
            has_responded: false.into(),
            changes_sent: 0.into(),
            steps,
        }
    }

    /// A client of the same service that uses another key pair, and asks for no confirmation.
    pub fn with_key(&self, secret_id: &str, secret_key: SecretString) -> Self {
        let mut client = self.without_prompts();
        client.api.key = Key { secret_id: secret_id.to_owned(), secret_key, token: None };
        client
    }

    /// The same client, without confirmation prompts.
    pub fn without_prompts(&self) -> Self {
        Self::new(self.api.clone(), self.ui.clone(), true, self.steps)
    }

    /// The same client for another region.
    pub fn in_region(&self, region: &str) -> Self {
        let mut api = self.api.clone();
        region.clone_into(&mut api.region);
        let ui = if region == self.region() { self.ui.clone() } else { self.ui.in_region(region) };
        Self { has_responded: self.has_responded().into(), ..Self::new(api, ui, self.is_confirmed(), self.steps) }
    }

    /// The underlying client, for a call whose response must not become the command's output.
    pub fn api(&self) -> &cetcd_client::Client {
        &self.api
    }

    pub fn ui(&self) -> &Ui {
        &self.ui
    }

    /// The URL of the API.
    pub fn endpoint(&self) -> &str {
        self.api.endpoint()
    }

    pub fn region(&self) -> &str {
        &self.api.region
    }

    /// The region, if the user chose one or the server has regions configured. Otherwise messages leave it out.
    pub fn chosen_region(&self) -> Option<&str> {
        let is_configured = || {
            let reply = self.api.call(&DescribeEtcdRegionsRequest {}).ok()?;
            let gates = reply.items(|f| f.regions).first()?.json_of(|f| f.feature_gates).as_str()?.parse::<Value>();
            gates.ok()?["CustomRegions"].as_bool()
        };
        (self.region() != DEFAULT_REGION || is_configured() == Some(true)).then(|| self.region())
    }

    /// The ID of the client's key pair.
    pub fn secret_id(&self) -> &str {
        &self.api.key.secret_id
    }

    /// Whether the service has responded to any request of this command.
    pub fn has_responded(&self) -> bool {
        self.has_responded.load(Ordering::Relaxed)
    }

    /// How many requests that can change something this client has sent, with or without a response.
    pub fn changes_sent(&self) -> u64 {
        self.changes_sent.load(Ordering::Relaxed)
    }

    /// Whether requests for changes are only validated, and not carried out.
    pub fn is_dry_run(&self) -> bool {
        self.api.dry_run
    }

    /// Asks for confirmation once, before a command calls a destructive action for several instances.
    pub fn confirm<A: Action>(&self) -> Result<()> {
        (self.steps.confirm)(self, A::INFO, &Map::new())
    }

    /// Asks for the confirmation that `request` needs, before a wait in which it is sent.
    pub fn confirm_request<A: Action>(&self, request: &impl RequestOf<A>) -> Result<()> {
        (self.steps.confirm)(self, A::INFO, &self.resolved_parameters(request)?)
    }

    /// Returns true if `--yes` was given or a prompt was answered already.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Records that the command has asked for confirmation itself, so that its requests do not prompt again.
    pub fn set_confirmed(&self) {
        self.is_confirmed.store(true, Ordering::Relaxed);
    }

    /// The cache that maps each name or ID that the user gave to the ID of its instance.
    pub fn instance_id_cache(&self) -> MutexGuard<'_, HashMap<String, String>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The cache of `instance_once`.
    pub fn instance_cache(&self) -> MutexGuard<'_, HashMap<String, Reply<Etcd>>> {
        self.instances.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls an action. Instances in the request may be given by name.
    pub fn call<A: Action>(&self, request: &impl RequestOf<A>) -> Result<Reply<A::Response>> {
        Ok(cetcd_client::parse_reply::<A>(self.send(A::INFO, cetcd_client::parameters(request))?)?)
    }

    fn send(&self, action: &ActionInfo, parameters: Result<Map<String, Value>, Error>) -> Result<Value> {
        let ui = &self.ui;
        let response = self.call_raw(action.name, parameters?)?;
        if action.changes {
            ui.set_outcome(response.clone());
        }
        if [DeleteEtcdInstance::INFO.name, ReleaseEtcdInstance::INFO.name].contains(&action.name) {
            ui.forget_names();
        }
        Ok(response)
    }

    /// Calls an action by its name, which this release may not know.
    pub fn call_raw(&self, action: &str, mut parameters: Map<String, Value>) -> Result<Value> {
        (self.steps.resolve)(self, &mut parameters)?;
        let info = cetcd_api::find(action);
        if let Some(info) = info {
            (self.steps.confirm)(self, info, &parameters)?;
        }

        if info.is_none_or(|info| info.changes) {
            self.changes_sent.fetch_add(1, Ordering::Relaxed);
        }
        self.observe_response(self.api.call_raw(action, parameters))
    }

    fn observe_response<T>(&self, response: Result<T, Error>) -> Result<T> {
        if !response.as_ref().is_err_and(Error::is_unanswered) {
            self.has_responded.store(true, Ordering::Relaxed);
        }
        clock::warn_if_skewed(&self.ui, self.api.clock_offset().unwrap_or(0));
        Ok(response?)
    }

    /// Validates a change with a dry run.
    pub fn check_with_dry_run<A: Action>(&self, request: &impl RequestOf<A>) -> Result<()> {
        self.observe_response(self.api.check_with_dry_run(&Document::<A>::new(self.resolved_parameters(request)?)))
    }

    /// Returns the response for the last page, with the items of all pages.
    pub fn call_all_pages<A: Paged>(&self, request: &impl RequestOf<A>) -> Result<Reply<A::Response>> {
        self.observe_response(self.api.call_all_pages(&Document::<A>::new(self.resolved_parameters(request)?)))
    }

    /// Returns the items of all pages.
    pub fn list<A: Paged>(&self, request: &impl RequestOf<A>) -> Result<Vec<Reply<A::Item>>> {
        self.observe_response(self.api.list(&Document::<A>::new(self.resolved_parameters(request)?)))
    }

    /// Returns true if the service reports that no instance has this ID. Returns false if the service refuses the
    /// request.
    pub fn is_instance_id_missing(&self, id: &str) -> Result<bool> {
        let request = DescribeEtcdInstancesRequest { instance_ids: Some(vec![id.into()]), ..Default::default() };
        Ok(unless_refused(self.api.call(&request).map_err(Into::into))?.is_some_and(|found| found.total_count == 0))
    }

    /// The request's parameters, with IDs in the place of instance names.
    fn resolved_parameters<A: Action>(&self, request: &impl RequestOf<A>) -> Result<Map<String, Value>> {
        let mut parameters = cetcd_client::parameters(request)?;
        (self.steps.resolve)(self, &mut parameters)?;
        Ok(parameters)
    }

    /// The instance with this name or ID.
    pub fn instance(&self, id: &str) -> Result<Reply<Etcd>> {
        let answer =
            self.call(&DescribeEtcdInstancesRequest { instance_ids: Some(vec![id.into()]), ..Default::default() })?;
        answer.items(|f| f.etcds).into_iter().next().ok_or_else(|| {
            let region = self.chosen_region().map_or_default(|region| format!(" in {region}"));
            let id = excerpt(id);
            let message = format!("instance {id} does not exist{region}. List the instances with `cetcd list`");
            not_found(message, answer.request_id())
        })
    }
}

/// The error for a resource that is missing from a list. It has the same form and exit code as the service's own error.
pub fn not_found(message: String, request_id: &str) -> anyhow::Error {
    Error::Refused {
        code: "ResourceNotFound".to_owned(),
        message,
        steps: Vec::new(),
        spans: Vec::new(),
        request_id: request_id.to_owned(),
    }
    .into()
}

/// Turns the service's refusal into `None`, for an optional lookup that a policy may deny.
pub fn unless_refused<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if matches!(error.downcast_ref(), Some(Error::Refused { .. })) => Ok(None),
        result => result.map(Some),
    }
}

/// The `Filters` of a request that has a single filter.
#[allow(clippy::unnecessary_wraps, reason = "it is the type of the requests' field")]
pub fn single_filter(name: &str, values: &[&str]) -> Option<Vec<Filter>> {
    Some(vec![Filter { name: name.to_owned(), values: values.iter().map(|&value| value.to_owned()).collect() }])
}

/// Whether the service refused a request with this code.
pub fn is_refusal(error: &anyhow::Error, wanted: cetcd_api::Code) -> bool {
    matches!(error.downcast_ref(), Some(Error::Refused { code, .. }) if code == wanted.as_str())
}
