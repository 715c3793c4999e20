//! Lists the actions that the caller may call. The list is only advisory: each request is still authorized separately.

use cetcd_api::{
    Action, ActionInfo, Effect, Error, Product, Target,
    actions::{
        DeleteEtcdKey, DescribeEtcdKeys, DescribeEtcdLeases, GetCallerPermissions, GetCallerPermissionsRequest,
        GetCallerPermissionsResponse, RevokeEtcdLease, SetEtcdKey,
    },
};

use crate::{Context, Handler, KeyAccess, Service};

/// The effects that handlers check on every request, if the action declares them for the `InstanceId` parameter.
const REQUIRED_BY_HANDLERS: [&Effect; 4] =
    [Effect::READS_KEY_NAMES, Effect::WRITES_KEYS, Effect::TAKES_CLUSTER, Effect::ASSIGNS_NAMESPACE];

impl Handler<GetCallerPermissions> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: GetCallerPermissionsRequest,
    ) -> Result<GetCallerPermissionsResponse, Error> {
        let id = request.instance_id.as_deref();
        if id.is_some() && context.region.is_empty() {
            return Err(Error::missing_parameter("Region"));
        }

        let allowed = cetcd_api::actions().iter().filter(|action| self.is_permitted(context, action, id));
        Ok(GetCallerPermissionsResponse { actions: allowed.map(|action| action.name.to_owned()).collect() })
    }
}

impl Service {
    /// Makes the checks of access that the handler of `action` makes for every request about the instance `id`.
    pub(super) fn require_handler_admits(
        &self,
        context: &Context,
        action: &'static ActionInfo,
        id: &str,
    ) -> Result<(), Error> {
        let caller = Context { action: Some(action), ..context.with_action(action) };
        let instance = caller.instance_resource(id);
        required_effects(action).try_for_each(|effect| caller.require_effect(effect, &instance))?;
        self.require_key_access(&caller, id, needed_key_access(action))
    }

    fn is_permitted(&self, context: &Context, action: &'static ActionInfo, id: Option<&str>) -> bool {
        let caller = context.with_action(action);

        match (action.target, id) {
            (Target::Instance(_), Some(id)) => {
                caller.may_call(action, &caller.instance_resource(id))
                    && self.require_handler_admits(&caller, action, id).is_ok()
            }
            // A list is only filtered, but a change such as a cancel needs permission on the instance.
            (Target::Each, Some(id)) if action.changes && action.product == Product::Cetcd => {
                caller.is_allowed_on(&caller.instance_resource(id))
            }
            (Target::Instance(_) | Target::Prometheus(_) | Target::Role(_) | Target::Each, _) => {
                caller.is_allowed_on_any_resource()
            }
            (Target::NewInstance | Target::Account | Target::Caller, _) => caller.decide_for_id(None).1.is_allowed(),
        }
    }
}

fn required_effects(action: &'static ActionInfo) -> impl Iterator<Item = &'static Effect> {
    let of_instance = action.effects.iter().filter(|declared| declared.parameters == ["InstanceId"]);
    of_instance.map(|declared| declared.effect).filter(|effect| REQUIRED_BY_HANDLERS.contains(effect))
}

pub(super) fn needed_key_access(action: &'static ActionInfo) -> KeyAccess {
    let has = |wanted: &Effect| required_effects(action).any(|effect| effect == wanted);
    let writers = [SetEtcdKey::INFO.name, DeleteEtcdKey::INFO.name, RevokeEtcdLease::INFO.name];
    let readers = [DescribeEtcdKeys::INFO.name, DescribeEtcdLeases::INFO.name];

    if has(Effect::WRITES_KEYS) || writers.contains(&action.name) {
        KeyAccess::Write
    } else if has(Effect::READS_KEY_NAMES) || readers.contains(&action.name) {
        KeyAccess::Read
    } else {
        KeyAccess::Off
    }
}
