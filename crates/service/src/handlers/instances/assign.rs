//! AssignEtcdInstance: gives an instance to the custom resources of a Kubernetes namespace.

use cetcd_api::{
    Effect, Error,
    actions::{AssignEtcdInstance, AssignEtcdInstanceRequest, AssignEtcdInstanceResponse},
    refusal,
};
use cetcd_core::{
    Instance,
    desired::{
        network::preferred_region,
        owner::{Owner, namespace_of},
        pods::is_object_name,
        task::TaskKind,
    },
};

use crate::{Context, Handler, Service, accounts::ROOT_ACCOUNT};

impl Handler<AssignEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: AssignEtcdInstanceRequest,
    ) -> Result<AssignEtcdInstanceResponse, Error> {
        context.require_effect(Effect::ASSIGNS_NAMESPACE, &context.instance_resource(&request.instance_id))?;
        let namespace = request.namespace.as_deref();
        if let Some(invalid) = namespace.filter(|name| !is_object_name(name) || name.contains('.')) {
            return Err(invalid_namespace(invalid));
        }

        let change = |instance: &mut Instance| {
            require_unowned(instance, namespace)?;
            let former = instance.spec.meta.owner.take();
            if let Some(namespace) = namespace {
                require_usable_by_resources(instance, preferred_region(&self.regions))?;
                // The count of restores keeps a used restore token from becoming valid again.
                let restores = former.map_or_default(|owner| owner.restores);
                instance.spec.meta.owner = Some(Owner { restores, ..Owner::assigned_to(namespace) });
            }
            Ok(())
        };
        self.change_desired_state(context, &request.instance_id, TaskKind::ModifyAttribute, change).await?;
        Ok(AssignEtcdInstanceResponse {})
    }
}

/// Moving an instance between namespaces takes two requests: unassign, then assign. A single request would be unsafe,
/// because any namespace can make cetcd suggest the assign command.
fn require_unowned(instance: &Instance, namespace: Option<&str>) -> Result<(), Error> {
    let Some(Owner { name, released, .. }) = &instance.spec.meta.owner else { return Ok(()) };
    if !released {
        return Err(refusal!(
            OperationDenied,
            "The Kubernetes resource EtcdInstance `{name}` manages this instance. Set its `spec.deletionPolicy` to `Retain`, and delete that resource first.",
            "该实例由 Kubernetes 资源 EtcdInstance `{name}` 管理。请先将其 `spec.deletionPolicy` 设为 `Retain`，再删除该资源。"
        ));
    }

    let id = &instance.id;
    let current = namespace_of(name);
    if namespace.is_none_or(|namespace| namespace == current) {
        return Ok(());
    }
    Err(refusal!(
        OperationDenied,
        "The instance belongs to the namespace `{current}`. To give its data to another namespace, first run `cetcd assign {id} --none`.",
        "该实例属于命名空间 `{current}`。若要将其数据交给其他命名空间，请先执行 `cetcd assign {id} --none`。"
    ))
}

fn require_usable_by_resources(instance: &Instance, region: &str) -> Result<(), Error> {
    if instance.spec.hosting.kubernetes().is_none() {
        return Err(refusal!(
            OperationDenied,
            "Only an instance whose members are pods can belong to a namespace. Restore a snapshot into a new instance in a Kubernetes network, and assign that one.",
            "只有成员以 Pod 运行的实例才能分配给命名空间。请将快照恢复到 Kubernetes 网络中的新实例，再分配该实例。"
        ));
    }
    if instance.account == ROOT_ACCOUNT && instance.region == region {
        return Ok(());
    }
    Err(refusal!(
        OperationDenied,
        "Kubernetes resources can use only instances of the first account in the region {region}. Import a snapshot there, and assign that instance.",
        "Kubernetes 资源只能使用第一个账号在地域 {region} 中的实例。请在那里导入快照，再分配导入的实例。"
    ))
}

fn invalid_namespace(name: &str) -> Error {
    refusal!(
        InvalidParameterParam,
        "`{name}` is not the name of a namespace. Use lowercase letters, digits and hyphens, and start and end with a letter or digit.",
        "`{name}` 不是有效的命名空间名称。只能包含小写字母、数字和连字符，且须以字母或数字开头和结尾。"
    )
}
