//! Applies the deletion policy of an `EtcdInstance`.

use cetcd_core::{Instance, desired::owner::Owner};
use serde_json::json;

use super::{
    Error,
    instance::{Reconciler, ReconcilerState},
    requests,
    schema::DeletionPolicy,
    status::{DELETION_POLICY_APPLIED, NoteCondition, Report},
};

/// Only resources with `deletionPolicy: Delete` have this finalizer. The others can be deleted while cetcd is not
/// running.
const FINALIZER: &str = "cetcd.io/instance";
/// Annotation: `true` deletes the instance without a final snapshot.
const DISCARD_DATA_ANNOTATION: &str = "cetcd.io/discard-data";

const RETAIN_ADVICE: &str = "To remove only the resource and keep the instance, set `spec.deletionPolicy: Retain`.";

impl Reconciler<'_> {
    /// Sets or removes the finalizer.
    ///
    /// A resource that is deleted before it has the finalizer does not wait for cetcd. The returned condition shows
    /// when the policy is in effect.
    pub async fn apply_deletion_policy(self) -> Result<NoteCondition, Error> {
        let deletes = self.resource.spec.deletion_policy == DeletionPolicy::Delete;
        self.set_finalizer(deletes).await?;
        let (reason, message) = if deletes {
            ("DeleteInEffect", "`deletionPolicy: Delete` is in effect. Deleting this resource deletes the instance.")
        } else {
            ("RetainInEffect", "`deletionPolicy: Retain` is in effect. The instance outlives this resource.")
        };
        Ok(NoteCondition { kind: DELETION_POLICY_APPLIED, holds: true, reason, message: message.to_owned() })
    }

    /// Handles a resource that is being deleted.
    ///
    /// The finalizer stays until the instance is gone, unless it would block the deletion of the namespace. That can
    /// happen if the instance is protected or paused, or if cetcd has lost its permissions there.
    pub async fn finalize(self, instance: Option<&Instance>, memory: &mut ReconcilerState) -> Result<(), Error> {
        let Self { round, resource } = self;
        let Some(instance) = instance else {
            if resource.spec.deletion_policy == DeletionPolicy::Delete {
                self.delete_user_secrets().await;
            }
            return self.set_finalizer(false).await;
        };
        if resource.spec.deletion_policy == DeletionPolicy::Retain {
            return self.release_ownership(instance).await;
        }
        let must_go = round.client.is_namespace_terminating(resource.namespace()).await.unwrap_or(false);
        let outcome = self.request_deletion(instance).await;
        // Any other failure may be temporary, and is retried.
        if must_go && outcome.as_ref().err().is_none_or(Error::is_denial) {
            if let Err(error) = outcome {
                let (instance, resource) = (&instance.id, resource.key());
                tracing::warn!(%instance, resource, %error, "keeping an instance whose resource is deleted with its namespace");
            }
            return self.release_ownership(instance).await;
        }
        let mut report = Report { is_pending: true, ..self.observe(instance).await? };
        if let Err(error) = outcome {
            report.refusal = Some(error.with_advice(RETAIN_ADVICE));
        }
        self.write_status(report, memory).await
    }

    /// Asks for the deletion, unless it was accepted. The annotation also ends one that is saving the data.
    async fn request_deletion(self, instance: &Instance) -> Result<(), Error> {
        let discards = self.resource.annotation(DISCARD_DATA_ANNOTATION) == Some("true");
        let asked = &instance.spec.requests;
        if asked.is_being_deleted() && !(discards && asked.deletion.is_some()) {
            return Ok(());
        }
        self.send_change(requests::deletion(&instance.id, discards)).await
    }

    /// Gives up the resource's ownership of the instance, so that API users can manage it, and removes the resource's
    /// finalizer.
    async fn release_ownership(self, instance: &Instance) -> Result<(), Error> {
        if let Some(owner) = instance.spec.meta.owner.clone() {
            self.round.api.set_owner(instance, Owner { released: true, ..owner }).await?;
        }
        self.set_finalizer(false).await
    }

    pub async fn set_finalizer(self, is_wanted: bool) -> Result<(), Error> {
        let metadata = &self.resource.metadata;
        let mut finalizers = metadata.finalizers.clone().unwrap_or_default();
        if finalizers.iter().any(|name| name == FINALIZER) == is_wanted {
            return Ok(());
        }
        finalizers.retain(|name| name != FINALIZER);
        finalizers.extend(is_wanted.then(|| FINALIZER.to_owned()));
        let patch = json!({ "finalizers": finalizers, "resourceVersion": metadata.resource_version });
        Ok(self.round.client.patch_metadata(self.resource, patch).await?)
    }
}
