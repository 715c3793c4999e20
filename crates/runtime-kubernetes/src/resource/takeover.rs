//! Lets a new resource take over a retained or an assigned instance, and reports on the fields that apply only to a new
//! instance.

use cetcd_core::{Instance, InstanceId, desired::owner::Owner};

use super::{
    Error, advice,
    instance::Reconciler,
    requests,
    schema::Bootstrap,
    status::{BOOTSTRAP_APPLIED, NAME_UNIQUE, NETWORK_APPLIED, NoteCondition},
    subject::Subject,
};

impl<'a> Reconciler<'a> {
    /// The instance with this ID, if an administrator has given it to the resource's namespace. The refusal does not
    /// reveal whether the instance exists.
    pub fn assigned_instance(self, id: String) -> Result<&'a Instance, Error> {
        // Validate the ID, because the error message puts it into a command that an administrator will run.
        let wanted = InstanceId::parse(&id).ok_or(Error::InvalidInstanceId)?;
        let namespace = self.resource.namespace().to_owned();
        let unclaimed = Owner::assigned_to(&namespace).name;
        let found = self.round.instances_owned_by(&unclaimed).find(|one| one.id == wanted);
        let instance = found.ok_or(Error::InstanceUnknown { id, namespace })?;

        let own = self.round.instances_owned_by(&self.resource.key()).next();
        own.map_or(Ok(instance), |own| Err(Error::NameInUse(own.id.clone())))
    }

    /// Whether the resource has neither had nor requested an instance.
    fn is_new_resource(self) -> bool {
        self.resource.status.instance_id.is_none() && self.resource.status.phase != "creating"
    }

    /// Whether the instance's last restore was from this source.
    ///
    /// Returns `None` if the source no longer resolves. Also returns `None` for a point in time, because the restore
    /// records only the resolved position.
    fn is_restored_from(self, instance: &Instance, bootstrap: &Bootstrap) -> Option<bool> {
        let Some(restore) = &instance.spec.requests.restore else { return Some(false) };
        let source = self.bootstrap_source(bootstrap).ok()?;
        if source.instance_id != restore.source.as_str() {
            return Some(false);
        }
        bootstrap.point_in_time.is_none().then(|| source.snapshot == restore.snapshot)
    }

    /// Whether this new resource replaces an instance that never started. Both the store and Kubernetes must show that
    /// no client can have written to it.
    pub fn replaces_unstarted_instance(self, instance: &Instance) -> bool {
        let Self { round, resource } = self;
        // An assigned instance may still be importing its data.
        let is_assigned = instance.spec.meta.owner.as_ref().is_some_and(|owner| owner.assigned);
        if !self.is_new_resource() || is_assigned {
            return false;
        }
        let (shared, status) = (&round.kubernetes.0, round.api.progress(instance, round.now()).status);
        let present = instance
            .spec
            .hosting
            .kubernetes()
            .and_then(|on| shared.cluster.cache.instance_objects(&on.namespace, &instance.id).ok());
        let has_same_source = match &resource.spec.bootstrap {
            Some(bootstrap) => self.is_restored_from(instance, bootstrap) == Some(true),
            None => instance.spec.requests.restore.is_none(),
        };
        let is_same = has_same_source && requests::would_create_same_cluster(resource, &shared.options, &instance.spec);
        advice::never_started(&status)
            && instance.generation == 1
            && present.is_some_and(|present| present.route().is_none())
            && (!is_same || status.current_halt(instance).is_some())
    }

    /// Reports whether the fields that apply only to a new instance had an effect.
    pub fn creation_notes(self, instance: &Instance) -> Vec<NoteCondition> {
        let (spec, id, vpc) = (&self.resource.spec, &instance.id, &instance.spec.cluster.vpc_id);
        let network = spec.vpc_id.as_ref().filter(|wanted| *wanted != vpc).map(|_| {
            let message = format!(
                "`spec.vpcId` has no effect, because the instance {id} already existed in {vpc}. To move its data, apply a \
                 resource with another name and `spec.bootstrap`."
            );
            NoteCondition { kind: NETWORK_APPLIED, holds: false, reason: "NetworkIgnored", message }
        });
        spec.bootstrap.iter().map(|bootstrap| self.bootstrap_note(instance, bootstrap)).chain(network).collect()
    }

    fn bootstrap_note(self, instance: &Instance, bootstrap: &Bootstrap) -> NoteCondition {
        let subject = Subject::of_bootstrap(bootstrap);
        let has_data = || !advice::never_started(&self.round.api.progress(instance, self.round.now()).status);
        // The first result is kept, because a takeover can be detected only once and the source may be deleted later.
        let holds = match self.resource.status.conditions.iter().find(|one| one.type_ == BOOTSTRAP_APPLIED) {
            Some(known) if subject.is_subject_of(&known.message) => known.status == "True",
            _ if self.is_new_resource() && has_data() => false,
            known => self.is_restored_from(instance, bootstrap).unwrap_or(known.is_none()),
        };
        if holds {
            let first = instance.spec.requests.restore.as_ref().filter(|restore| restore.source != instance.id);
            let data = first.map(|restore| match &restore.moment {
                Some(moment) => format!(" Its data is that of {} at {}.", restore.source, moment.time),
                None => format!(" Its data is the snapshot {} of {}.", restore.snapshot, restore.source),
            });
            let backups = bootstrap.backup.iter().filter_map(|name| self.find_backup(name));
            let conditions = backups.flat_map(|one| &one.status.conditions);
            let reuse = conditions.filter(|one| one.type_ == NAME_UNIQUE).map(|one| format!(" {}", one.message));
            let details: String = data.into_iter().chain(reuse).collect();
            let message = subject.message(&format!("is the source of the instance.{details}"));
            return NoteCondition { kind: BOOTSTRAP_APPLIED, holds, reason: "Bootstrapped", message };
        }
        let message = subject.message(&format!(
            "is ignored, because the instance {} already existed and keeps its data. Remove the field, or apply a \
             resource with another name to start from that source. `spec.restore` restores this instance's own backups.",
            instance.id
        ));
        NoteCondition { kind: BOOTSTRAP_APPLIED, holds, reason: "BootstrapIgnored", message }
    }
}
