//! Instances that are managed by a custom resource. Identifies the resource's own requests, and refuses other callers'
//! changes that the resource would undo.

use std::sync::Arc;

use cetcd_api::{Error, Text, refusal, structures::EtcdOwner, text};
use cetcd_core::{
    Instance, InstanceId,
    desired::{
        instance::Spec,
        owner::{Field, OwnRestore, Owner, namespace_of},
        policy::Policy,
        task::TaskKind,
    },
    recorded::backup::Snapshot,
};
use cetcd_store::records;
use jiff::Timestamp;

use super::commit::store_error;
use crate::{Context, Service, accounts::ROOT_ACCOUNT};

/// Requests from a custom resource use this prefix and the resource's name as their SecretId, also in the audit log. No
/// real SecretId has a slash.
const RESOURCE_ID_PREFIX: &str = "EtcdInstance/";

/// The maximum number of retained instances that an error message lists.
const MAX_LISTED_INSTANCES: usize = 5;

/// The instance's owner, as the API shows it.
pub(crate) fn describe_owner(instance: &Instance) -> Option<EtcdOwner> {
    let owner = instance.spec.meta.owner.as_ref()?;
    Some(EtcdOwner {
        namespace: namespace_of(&owner.name).to_owned(),
        name: owner.resource_name().map(str::to_owned),
        retained: owner.is_retained() && !instance.spec.requests.is_being_deleted(),
    })
}

/// The `namespace/name` of the resource that makes this request.
pub(crate) fn calling_resource(context: &Context) -> Option<&str> {
    context.secret_id.strip_prefix(RESOURCE_ID_PREFIX)
}

/// The owner of an instance that this request creates.
pub(crate) fn owner_for_new_instance(context: &Context) -> Option<Owner> {
    calling_resource(context).map(|name| Owner { name: name.to_owned(), ..Owner::default() })
}

/// Counts an in-place restore in the same write that requests it, so that a crash cannot store one without the other.
pub(crate) fn count_restore(context: &Context, current: &Instance, wanted: &mut Spec) {
    let earlier = current.spec.requests.restore.as_ref();
    let restore = wanted.requests.restore.as_ref().filter(|restore| earlier.is_none_or(|one| one.id != restore.id));
    let (Some(restore), Some(Owner { name, restores, .. })) = (restore, &mut wanted.meta.owner) else { return };
    restores.count += 1;
    if let Some(earlier) = earlier.filter(|earlier| earlier.source != current.id) {
        restores.origin = Some(earlier.source.clone());
    }
    if calling_resource(context) == Some(name.as_str()) && restore.recovery.is_none() {
        restores.own = Some(OwnRestore { number: restores.count, id: restore.id.clone() });
    }
}

/// The resource that manages the instance, unless that resource is the caller.
fn other_owner<'a>(context: &Context, spec: &'a Spec) -> Option<&'a Owner> {
    spec.meta.owner.as_ref().filter(|owner| !owner.released && calling_resource(context) != Some(&owner.name))
}

/// Refuses a change to settings that a custom resource manages, unless that resource is the caller.
pub(crate) fn require_owner(context: &Context, current: &Spec, wanted: &Spec) -> Result<(), Error> {
    let Some(owner) = other_owner(context, current) else { return Ok(()) };
    let name = &owner.name;
    if let Some(domain) = owner.service_name_removed(current, wanted) {
        return Err(refusal!(
            OperationDenied,
            "The Service of the Kubernetes resource EtcdInstance `{name}` needs the name `{domain}`. Keep it in `CustomDomains`.",
            "Kubernetes 资源 EtcdInstance `{name}` 的 Service 需要域名 `{domain}`，请将其保留在 `CustomDomains` 中。"
        ));
    }
    if wanted.requests.deleting != current.requests.deleting || wanted.requests.deletion != current.requests.deletion {
        return Err(refusal!(
            OperationDenied,
            "The Kubernetes resource EtcdInstance `{name}` manages this instance. Delete that resource first.",
            "该实例由 Kubernetes 资源 EtcdInstance `{name}` 管理，请先删除该资源。"
        ));
    }
    owner.field_changed(current, wanted).map_or(Ok(()), |field| Err(managed_field_error(owner, field)))
}

/// Refuses a change of an etcd user or role that a custom resource declares, unless that resource is the caller.
pub(crate) fn require_undeclared(context: &Context, instance: &Instance, user: &str) -> Result<(), Error> {
    let is_declared = |owner: &&Owner| owner.lists_users && instance.spec.meta.declared_users.contains(user);
    let Some(Owner { name, .. }) = other_owner(context, &instance.spec).filter(is_declared) else { return Ok(()) };
    Err(refusal!(
        OperationDenied,
        "The Kubernetes resource EtcdInstance `{name}` manages the user and the role `{user}` in `spec.users`. Change that resource instead.",
        "用户和角色 `{user}` 由 Kubernetes 资源 EtcdInstance `{name}` 的 `spec.users` 管理，请改为修改该资源。"
    ))
}

/// Like [`require_owner`], for a backup policy. `wanted` is `None` if the policy is deleted.
pub(crate) fn require_policy_owner(
    context: &Context,
    instance: &Instance,
    current: &Policy,
    wanted: Option<&Policy>,
) -> Result<(), Error> {
    let Some(owner) = other_owner(context, &instance.spec) else { return Ok(()) };
    owner.policy_field_changed(current, wanted).map_or(Ok(()), |field| Err(managed_field_error(owner, field)))
}

fn managed_field_error(Owner { name, .. }: &Owner, field: Field) -> Error {
    let path = field.path();
    refusal!(
        OperationDenied,
        "The Kubernetes resource EtcdInstance `{name}` manages this setting as `spec.{path}`. Change that resource instead.",
        "该设置由 Kubernetes 资源 EtcdInstance `{name}` 的 `spec.{path}` 管理，请改为修改该资源。"
    )
}

impl Service {
    /// Describes the retained instances that use up the quota, in English and in Chinese. If the caller is a custom
    /// resource, only instances in its own namespace are named.
    pub(crate) fn retained_instances_note(&self, context: &Context) -> Text {
        let mut retained = self.visible_instances(context);
        retained.retain(|instance| describe_owner(instance).is_some_and(|owner| owner.retained));
        let count = retained.len();
        if count == 0 {
            return Text::default();
        }

        let namespace = calling_resource(context).map(namespace_of);
        retained
            .retain(|instance| namespace.is_none_or(|namespace| self.belongs_to_namespace(namespace, &instance.id)));
        let name = |one: &Arc<Instance>| Some(format!("{} ({})", one.id, one.spec.meta.owner.as_ref()?.name));
        let names = retained.iter().take(MAX_LISTED_INSTANCES).filter_map(name).collect::<Vec<_>>().join(", ");
        let including = if names.is_empty() { Text::new("", "") } else { Text::new(", including ", "，包括 ") };
        text!(
            [including],
            " Instances that are retained after the deletion of their EtcdInstance: {count}{including}{names}. To delete one, run `cetcd delete ID`, or apply its resource with `deletionPolicy: Delete` and delete it again.",
            "其中 {count} 个是 EtcdInstance 删除后保留的实例{including}{names}。如需删除，请执行 `cetcd delete ID`，或带上 `deletionPolicy: Delete` 重新创建其资源后再删除。"
        )
    }

    /// The instances that belong to a namespace, including retained and assigned ones.
    pub fn owned_instances(&self) -> Vec<Arc<Instance>> {
        self.view.instances_where(|one| one.spec.meta.owner.is_some())
    }

    /// The deleted instances that have backups and that resources created, each with the resource's `namespace/name`.
    pub fn deleted_owned_instances(&self) -> Vec<(InstanceId, String)> {
        let owned = |id: InstanceId| self.view.last_outline(&id)?.owner.map(|owner| (id, owner));
        self.view.deleted_ids_with_backups().into_iter().filter_map(owned).collect()
    }

    /// The context of a request that this resource makes, in the first account.
    pub fn resource_context(&self, name: &str, region: &str, now: Timestamp) -> Context {
        Context {
            secret_id: format!("{RESOURCE_ID_PREFIX}{name}").into(),
            ..self.root_context(ROOT_ACCOUNT, region, now)
        }
    }

    /// Records which fields the instance's resource owns, or that the resource has released it. The recorded restores
    /// and the assignment stay as they are. Fails if the instance has got another owner since it was read.
    pub async fn set_owner(&self, instance: &Instance, owner: Owner, now: Timestamp) -> Result<(), Error> {
        let wanted = |instance: &Instance| {
            let Owner { restores, assigned, .. } = instance.spec.meta.owner.clone().unwrap_or_default();
            Some(Owner { assigned, restores, ..owner.clone() })
        };
        if instance.spec.meta.owner == wanted(instance) {
            return Ok(());
        }
        let name_of = |instance: &Instance| instance.spec.meta.owner.as_ref().map(|known| known.name.clone());
        let change = |current: &mut Instance| {
            if name_of(current) != name_of(instance) {
                return Err(Error::instance_not_found(instance.id.as_str()));
            }
            current.spec.meta.owner = wanted(current);
            Ok(())
        };
        let context = self.root_context(&instance.account, &instance.region, now);
        self.change_desired_state(&context, instance.id.as_str(), TaskKind::ModifyAttribute, change).await
    }

    /// Whether `password` is the one that the instance's root user should have.
    pub async fn is_root_password(&self, instance: &Instance, password: &str) -> Result<bool, Error> {
        let known = records::root_passwords(self.store.as_ref(), &self.sealer, &instance.id).await;
        let known = known.map_err(|error| store_error("read the passwords of an instance", &error))?;
        Ok(known.value.generation_of_newest(password) == Some(instance.spec.cluster.auth.password_generation))
    }

    /// The snapshots of an instance, if it belongs to `namespace`.
    pub fn snapshots_in_namespace(&self, namespace: &str, id: &InstanceId) -> Vec<Arc<Snapshot>> {
        if self.belongs_to_namespace(namespace, id) { self.view.snapshots_of(id) } else { Vec::new() }
    }

    /// Refuses to give a resource the data of an instance that does not belong to its namespace.
    pub(crate) fn require_same_namespace(&self, context: &Context, source: &InstanceId) -> Result<(), Error> {
        let namespace = calling_resource(context).map(namespace_of);
        let Some(namespace) = namespace.filter(|namespace| !self.belongs_to_namespace(namespace, source)) else {
            return Ok(());
        };
        Err(refusal!(
            ResourceNotFound,
            "The namespace `{namespace}` has no instance `{source}`. A resource can use only the backups of instances that belong to its own namespace. If the instance was imported or created through the API, an administrator can run `cetcd assign {source} {namespace}`.",
            "命名空间 `{namespace}` 中没有实例 `{source}`。资源只能使用属于其所在命名空间的实例的备份。若该实例是导入的或通过 API 创建的，管理员可执行 `cetcd assign {source} {namespace}`。"
        ))
    }

    /// For a deleted instance, the owner is read from its backups.
    fn belongs_to_namespace(&self, namespace: &str, id: &InstanceId) -> bool {
        let owner = match self.view.instance(id) {
            Some(instance) => instance.value.spec.meta.owner.as_ref().map(|owner| owner.name.clone()),
            None => self.view.last_outline(id).and_then(|outline| outline.owner),
        };
        owner.is_some_and(|owner| namespace_of(&owner) == namespace)
    }
}
