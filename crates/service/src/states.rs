//! The one check of whether an instance's state allows a request. See `docs/design/api.md#allowed-states`.

pub(crate) mod refusal;

use cetcd_api::{Action, Case, Error, State, States, Target};
use cetcd_core::{
    Instance, Status, Task,
    desired::{
        migration::{Goal, Migration},
        task::TaskKind,
    },
    report::condition::ConditionKind,
};
use jiff::Timestamp;
use serde_json::Value;

use crate::{
    Context, Handler, InstanceStateCheck, Parameters, Service, changes::waiting::is_finish_under_way,
    steps::SuggestionExt,
};

/// The parameters that [`Case::LabelsOnly`] permits.
const LABEL_PARAMETERS: &[&str] = &["InstanceId", "Name", "Description", "EnableDeleteCos"];

/// Everything that an instance's states are derived from.
#[derive(Clone, Copy)]
struct StateInputs<'a> {
    instance: &'a Instance,
    status: &'a Status,
    /// The open task that changes the instance.
    task: Option<&'a Task>,
    now: Timestamp,
}

impl StateInputs<'_> {
    fn is_in(self, state: State) -> bool {
        let Self { instance, status, task, .. } = self;
        let spec = &instance.spec;
        match state {
            State::Hosted | State::External | State::Migrating | State::Finishing => self.hosting_state() == state,
            State::Releasing => spec.requests.releasing,
            State::Deleting => spec.requests.is_being_deleted(),
            State::Expired => status.isolated_since.is_some(),
            State::Paused => spec.meta.pause.is_some(),
            State::Busy | State::Waking | State::Restoring => self.task_state() == Some(state),
            State::Recovering => status.quorum.recovery().is_some(),
            State::Halted => task.is_none() && status.current_halt(instance).is_some(),
            State::Hibernating => spec.cluster.hibernate.is_some() && !status.is_dormant(),
            State::Hibernated => spec.cluster.hibernate.is_some() && status.is_dormant(),
        }
    }

    fn hosting_state(self) -> State {
        match Migration::while_source_remains(self.instance, self.status) {
            _ if !self.instance.spec.hosting.is_hosted() => State::External,
            Some(migration) if migration.goal == Goal::Finish => State::Finishing,
            Some(_) => State::Migrating,
            None => State::Hosted,
        }
    }

    /// The state that the open task puts the instance in.
    fn task_state(self) -> Option<State> {
        let Self { instance, status, task, .. } = self;
        let task = task.filter(|_| !instance.spec.requests.is_leaving())?;
        let is_in_place = task.kind == TaskKind::RestoreRemoteSnapshot && task.generation > 1;
        let is_committed = status.restore.is_replacing_data();
        let is_closed = status.conditions.iter().any(|one| one.kind == ConditionKind::EndpointServing && !one.holds);
        let awaits_endpoint = is_closed && status.pending_restore(instance).is_none();
        Some(if is_in_place && (is_committed || awaits_endpoint) {
            State::Restoring
        } else if status.hibernation.is_some() && instance.spec.cluster.hibernate.is_none() {
            State::Waking
        } else {
            State::Busy
        })
    }

    /// The first state that forbids a request. `applies` decides the cases that depend on the request.
    fn forbidding_state(self, allowed: States, applies: &dyn Fn(Case) -> bool) -> Option<State> {
        let holds = |case| match case {
            Case::HibernationOpen => self.task.is_some_and(|task| task.kind == TaskKind::HibernateInstance),
            Case::MigrationOpen => self.instance.spec.requests.migration.is_some(),
            Case::SourceLostData => self.status.can_abort_finish(),
            Case::RestoreChecked => self.status.pending_restore(self.instance).is_none(),
            Case::FinishUnderWay => is_finish_under_way(self.instance, self.status, self.task, self.now),
            _ => applies(case),
        };
        let mut forbidding = State::ALL.iter().copied().filter(|&state| !allowed.allows(state));
        forbidding.find(|&state| self.is_in(state) && !allowed.allowed_cases(state).any(holds))
    }
}

impl InstanceStateCheck for Service {
    fn check_instance_state(&self, context: &Context, request: &dyn Parameters) -> Result<(), Error> {
        let Some(action) = context.action else { return Err(Error::internal()) };
        let Target::Instance(parameter) = action.target else { return Ok(()) };
        if State::ALL.iter().all(|&state| action.states.allows(state)) {
            return Ok(());
        }
        self.check_state_for_parameters(context, parameter, &request.to_json())
    }
}

impl Service {
    /// Runs an action for a caller that needs no decoding or authorization, such as a background task.
    pub(crate) async fn run_internal_action<A: Action>(
        &self,
        context: &Context,
        request: A::Request,
    ) -> Result<A::Response, Error>
    where
        Self: Handler<A>,
    {
        let context = Context { action: Some(A::INFO), ..context.clone() };
        self.check_instance_state(&context, &request)?;
        Box::pin(Handler::<A>::handle(self, &context, request)).await
    }

    /// A [`Case`] that the parameters cannot decide is assumed to apply here. It is checked later, when the handler
    /// knows the change.
    fn check_state_for_parameters(
        &self,
        context: &Context,
        id_parameter: &str,
        parameters: &Value,
    ) -> Result<(), Error> {
        let Some(instance) = parameters[id_parameter].as_str().and_then(|id| self.find_instance(context, id)) else {
            return Ok(());
        };
        let beyond_labels = first_non_label_parameter(parameters);
        let may_apply = |case| match case {
            Case::LabelsOnly => beyond_labels.is_none(),
            Case::NewInstance => !parameters["NewInstance"].is_null(),
            Case::FromArchive => !parameters["PointInTime"].is_null(),
            Case::Preview => parameters["DryRun"] == true,
            _ => true,
        };
        self.check_states(context, &instance, self.open_change_task(&instance.id).as_deref(), &may_apply, beyond_labels)
    }

    /// Refuses the request if a state of `instance` forbids its action in every case.
    pub(crate) fn require_allowed_in_some_case(&self, context: &Context, instance: &Instance) -> Result<(), Error> {
        self.require_state_allows(context, instance, Case::ALL)
    }

    /// Refuses the request unless every state of `instance` allows it. `cases` are those that the request meets.
    pub(crate) fn require_state_allows(
        &self,
        context: &Context,
        instance: &Instance,
        cases: &[Case],
    ) -> Result<(), Error> {
        self.require_state_allows_with_task(context, instance, self.open_change_task(&instance.id).as_deref(), cases)
    }

    /// Like [`Self::require_state_allows`], for a caller that has read the open task itself.
    pub(crate) fn require_state_allows_with_task(
        &self,
        context: &Context,
        instance: &Instance,
        task: Option<&Task>,
        cases: &[Case],
    ) -> Result<(), Error> {
        self.check_states(context, instance, task, &|case| cases.contains(&case), None)
    }

    fn check_states(
        &self,
        context: &Context,
        instance: &Instance,
        task: Option<&Task>,
        applies: &dyn Fn(Case) -> bool,
        beyond_labels: Option<&str>,
    ) -> Result<(), Error> {
        let Some(action) = context.action else {
            // Outside an action, the service may change only its own records.
            return if applies(Case::RecordsOnly) { Ok(()) } else { Err(Error::internal()) };
        };
        let status = self.view.status(&instance.id).unwrap_or_default();
        let subject = StateInputs { instance, status: &status, task, now: self.clock.now() };
        let Some(state) = subject.forbidding_state(action.states, applies) else { return Ok(()) };
        let restore = match (state, action.name) {
            (State::Halted, _) | (State::External, "RecoverEtcdInstance") => self.needed_restore(instance, context.now),
            (State::Restoring, "RecoverEtcdInstance") => self.newest_restore(&instance.id),
            _ => None,
        };
        Err(subject.refusal(state, action.name, beyond_labels).with_restore_advice(&instance.id, restore))
    }
}

/// The first parameter that rules out [`Case::LabelsOnly`].
fn first_non_label_parameter(parameters: &Value) -> Option<&str> {
    // Some SDKs send null, false or an empty list for parameters that the caller did not set.
    let is_default = |value: &Value| value.is_null() || *value == false || value.as_array().is_some_and(Vec::is_empty);
    let mut given = parameters.as_object().into_iter().flatten();
    given
        .find(|(name, value)| !LABEL_PARAMETERS.contains(&name.as_str()) && !is_default(value))
        .map(|(name, _)| name.as_str())
}
