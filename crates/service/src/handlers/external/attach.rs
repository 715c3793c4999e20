//! The handlers of the actions that exist only for external clusters.

use cetcd_api::{
    Effect, Error,
    actions::{
        AttachEtcdCluster, AttachEtcdClusterRequest, AttachEtcdClusterResponse, DescribeEtcdAttachment,
        DescribeEtcdAttachmentRequest, DescribeEtcdAttachmentResponse, DisarmEtcdAlarm, DisarmEtcdAlarmRequest,
        DisarmEtcdAlarmResponse, ModifyEtcdAttachment, ModifyEtcdAttachmentRequest, ModifyEtcdAttachmentResponse,
    },
    refusal, text,
    values::AlarmType,
};
use cetcd_core::{
    Instance, InstanceId,
    base::window::OwnWindow,
    desired::{
        external::{Attachment, FIRST_SNAPSHOT, VPC_ID},
        instance::{DEFAULT_SIZE, Hosting, Spec},
        operation::OperationKind,
    },
    recorded::backup::{Origin, Snapshot},
};
use cetcd_store::{MAX_CONFLICT_ATTEMPTS, Op, Txn, external, records, retry};

use super::check::{CheckedAttachment, ConnectionParams};
use crate::{
    Context, Handler, KeyAccess, Service,
    handlers::{
        archive::default::archive_effect,
        data::key_access,
        instances::{create::creation_conflict_error, parameters::parse_name},
        lookup::format_api_time,
    },
    states::refusal::only_for_external,
};

fn require_attachment<'a>(instance: &'a Instance, action: &str) -> Result<&'a Attachment, Error> {
    instance.spec.attachment().ok_or_else(|| only_for_external(&instance.id, action))
}

impl Service {
    /// Warns of the caller's instances with the same cluster ID. This is no refusal, because separate clusters with the
    /// same peer URLs and token have the same ID too.
    fn duplicate_warnings(&self, context: &Context, attachment: &Attachment) -> Vec<String> {
        let mut others = self.visible_instances(context);
        others.retain(|other| other.spec.attachment().is_some_and(|known| known.cluster_id == attachment.cluster_id));

        let warn = |id: &InstanceId| {
            context.language.select(text!(
                "the instance `{id}` is already attached to a cluster with the same cluster ID. If it is the same cluster, both instances back it up and send its alerts, so detach one of them",
                "实例 `{id}` 已接入集群 ID 相同的集群。如果是同一个集群，两个实例都会对它备份并发送告警，请解除其中一个的接入"
            ))
        };
        others.iter().map(|other| warn(&other.id)).collect()
    }

    /// Records a snapshot for the backup controller to take. Retention never deletes it.
    pub(crate) fn snapshot_request_op(&self, context: &Context, instance: &Instance, name: String) -> Op {
        let object = Snapshot::generate_object_id(self.entropy.as_ref());
        records::put_snapshot(&Snapshot::new_pending(instance, name, Origin::Manual, context.now, object))
    }
}

impl Handler<AttachEtcdCluster> for Service {
    /// There is no task: the cluster has been checked when the response is sent.
    async fn handle(
        &self,
        context: &Context,
        request: AttachEtcdClusterRequest,
    ) -> Result<AttachEtcdClusterResponse, Error> {
        let allowed_keys = request.allow_keys.map(key_access::from_wire);
        if allowed_keys > Some(KeyAccess::Off) {
            context.require_effect(Effect::OPENS_KEYS, &context.instance_resource("*"))?;
        }
        let archive = request.archive;
        if let Some(is_on) = archive {
            context.require_effect(archive_effect(is_on), &context.instance_resource("*"))?;
        }
        let AttachEtcdClusterRequest { name, description, endpoints, ca_cert, cert, key, user, password, .. } = request;
        let name = parse_name(&name, "Name")?;
        self.require_quota(context).await?;
        let given = ConnectionParams { endpoints, ca_cert, cert, key, user, password };
        let CheckedAttachment { attachment, secrets, version, failed } =
            self.check_attachment(context, given, None).await?;
        let warnings = self.duplicate_warnings(context, &attachment);
        let mut spec = Spec { hosting: Hosting::External(Box::new(attachment)), ..Spec::new(version) };
        (spec.meta.name, spec.meta.description) = (name, description.unwrap_or_default());
        spec.meta.allowed_keys = allowed_keys;
        // The size is only the default for an instance that is restored from this one's snapshots.
        (spec.cluster.vpc_id, spec.cluster.size) = (VPC_ID.to_owned(), DEFAULT_SIZE);

        let attempts = self.limits.instances_per_region.saturating_add(MAX_CONFLICT_ATTEMPTS);
        let attached = retry(attempts, || async {
            let (quota_key, revision) = self.require_quota(context).await?;
            let mut instance = Instance {
                id: InstanceId::generate(self.entropy.as_ref()),
                account: context.account.as_ref().to_owned(),
                region: context.region.as_ref().to_owned(),
                created_at: context.now,
                generation: 1,
                spec: spec.clone(),
            };
            self.set_up_archive(context, &mut instance, archive).await?;
            let txn = Txn::new()
                .create_instance(&instance)
                .then(external::put(&self.sealer, &instance.id, &secrets))
                .then(self.snapshot_request_op(context, &instance, FIRST_SNAPSHOT.to_owned()))
                .replace(quota_key, instance.id.as_str().to_owned(), revision);
            Ok::<_, Error>(self.commit(txn).await?.then_some(instance.id))
        });
        Ok(AttachEtcdClusterResponse {
            instance_id: attached.await?.ok_or_else(creation_conflict_error)?.into(),
            failed_endpoints: Some(failed),
            warnings: Some(warnings),
        })
    }
}

impl Handler<ModifyEtcdAttachment> for Service {
    /// Stored credentials are never reused here, because they could be sent to an endpoint that the caller controls. An open
    /// task does not block the request, since that task may be waiting for the new credentials.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdAttachmentRequest,
    ) -> Result<ModifyEtcdAttachmentResponse, Error> {
        let ModifyEtcdAttachmentRequest { instance_id, endpoints, ca_cert, cert, key, user, password, .. } = request;
        let known = self.visible_instance(context, &instance_id)?;
        let current = require_attachment(&known, "ModifyEtcdAttachment")?;
        let endpoints = endpoints.filter(|all| !all.is_empty()).unwrap_or_else(|| current.endpoints.clone());
        let given = ConnectionParams { endpoints, ca_cert, cert, key, user, password };
        let CheckedAttachment { attachment, secrets, version, failed } =
            self.check_attachment(context, given, Some(&known.id)).await?;
        self.retry_on_conflict(&instance_id, || async {
            let _alone = self.queues.lock_instance(&instance_id).await;
            let stored = self.load_instance_for_change(context, &instance_id).await?;
            let mut instance = stored.value.clone();
            let current = require_attachment(&stored.value, "ModifyEtcdAttachment")?;
            if current.cluster_id != attachment.cluster_id {
                if request.accept_new_cluster != Some(true) || instance.spec.hosting.is_hosted() {
                    return Err(different_cluster_error(current, &attachment));
                }
                // An operation that was requested for the old cluster must not run on the new one.
                self.require_view_revision(stored.revision).await?;
                self.require_state_allows(context, &instance, &[])?;
            }
            instance.spec.requests.rebuilds_accepted += u64::from(request.accept_new_cluster == Some(true));
            let mut txn = Txn::new();
            if request.accept_new_cluster == Some(true) {
                let has_fallen = self.view.status(&instance.id).is_some_and(|status| status.has_lost_history());
                if has_fallen || current.cluster_id != attachment.cluster_id {
                    txn = self.accept_loss_txn(context, &stored.value).await?;
                }
                // The owner allowed key access and the upkeep for the previous cluster.
                instance.spec.meta.auto_defrag = false;
                instance.spec.meta.allowed_keys = instance.spec.meta.allowed_keys.and(Some(KeyAccess::Off));
            }
            // Objects of earlier restore tests are removed from this namespace when the cluster is detached.
            let restore_tests = current.restore_tests.clone();
            let attachment = Attachment { restore_tests, ..attachment.clone() };
            if let Some(migration) = &mut instance.spec.requests.migration {
                migration.source = attachment;
            } else {
                instance.spec.hosting = Hosting::External(Box::new(attachment));
                instance.spec.cluster.version = version.clone();
            }
            let txn = txn.replace_instance(&instance, stored.revision).then(external::put(
                &self.sealer,
                &instance.id,
                &secrets,
            ));
            Ok(self.commit(txn).await?.then(|| ModifyEtcdAttachmentResponse { failed_endpoints: Some(failed.clone()) }))
        })
        .await
    }
}

impl Handler<DescribeEtcdAttachment> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdAttachmentRequest,
    ) -> Result<DescribeEtcdAttachmentResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let attachment = require_attachment(&instance, "DescribeEtcdAttachment")?;
        Ok(DescribeEtcdAttachmentResponse {
            endpoints: attachment.endpoints.clone(),
            cluster_id: format!("{:x}", attachment.cluster_id),
            user: attachment.user.clone(),
            cert_expires_at: attachment.client_certificate.map(|validity| format_api_time(validity.until)),
            ca_expires_at: attachment.ca.map(|validity| format_api_time(validity.until)),
            allow_keys: instance.spec.allowed_keys().map(key_access::to_wire),
            key_access: Some(key_access::to_wire(self.key_access_to(context, &request.instance_id))),
            auto_defrag: Some(instance.spec.meta.auto_defrag),
            maintenance_window: Some(instance.spec.meta.window.as_ref().map_or("", OwnWindow::as_str).to_owned()),
        })
    }
}

impl Handler<DisarmEtcdAlarm> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DisarmEtcdAlarmRequest,
    ) -> Result<DisarmEtcdAlarmResponse, Error> {
        let kind = match request.alarm {
            AlarmType::NoSpace => OperationKind::DisarmNoSpace,
            AlarmType::Corrupt => OperationKind::DisarmCorrupt,
        };
        self.request_operation(context, &request.instance_id, kind, None).await?;
        Ok(DisarmEtcdAlarmResponse {})
    }
}

fn different_cluster_error(current: &Attachment, found: &Attachment) -> Error {
    let (current, found) = (current.cluster_id, found.cluster_id);
    refusal!(
        OperationDenied,
        "The endpoints belong to the cluster {found:x}, but the instance is attached to {current:x}. If the cluster was rebuilt, set `AcceptNewCluster`.",
        "这些地址属于集群 {found:x}，而该实例接入的是集群 {current:x}。若集群已重建，请设置 `AcceptNewCluster`。"
    )
}
