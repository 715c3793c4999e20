//! Decides whether a new or migrating instance has an archive. See `docs/design/archive.md#the-default-archive`.

use cetcd_api::{Effect, Error, Text, text};
use cetcd_core::{
    Instance,
    desired::{
        default_archive::{DEFAULT_RETENTION_DAYS, Obstacle},
        instance::Spec,
    },
    recorded::backup::bucket_for_requests,
};

use super::watched::append_to_error;
use crate::{Context, Service};

/// Explains why an instance has no archive, unless that was its owner's choice.
pub(super) async fn describe_obstacle(service: &Service, instance: &Instance) -> Option<Text> {
    let obstacle = instance.spec.meta.archive_off_because()?;
    let (en, zh) = obstacle.cause();
    let id = &instance.id;
    Some(if service.has_obstacle_gone(instance, obstacle).await {
        text!(
            "The archive was left off for a cause that has gone. To turn it on, run `cetcd archive enable {id}`.",
            "归档此前未能开启，其原因现已消除。如需开启，请执行 `cetcd archive enable {id}`。"
        )
    } else {
        text!(
            "The archive is off, because {en}. Once that is solved, run `cetcd archive enable {id}`.",
            "归档未开启，原因是{zh}。解决后请执行 `cetcd archive enable {id}`。"
        )
    })
}

/// The effect of a request that turns a new instance's archive on or off.
pub(crate) fn archive_effect(is_on: bool) -> &'static Effect {
    if is_on { Effect::STARTS_ARCHIVE } else { Effect::OMITS_ARCHIVE }
}

impl Service {
    /// Whether the service's settings give new instances an archive.
    pub(crate) fn archives_by_default(&self) -> bool {
        self.storage.archives().is_some_and(super::Archives::is_enabled_by_default)
    }

    /// The retention that a new instance gets if its storage is suitable. A copy has that of its original.
    pub(crate) fn expected_archive_days(&self, spec: &Spec, choice: Option<bool>) -> Option<u32> {
        let inherited = spec.meta.archive_days;
        let is_on = choice.unwrap_or(inherited.is_some() || self.archives_by_default());
        (is_on && self.archiver_obstacle(spec).is_none()).then(|| inherited.unwrap_or(DEFAULT_RETENTION_DAYS))
    }

    /// Turns a new instance's archive on or off. `choice` is the request's. A requested archive that cannot work is
    /// refused, and the default one stays off.
    pub(crate) async fn set_up_archive(
        &self,
        context: &Context,
        instance: &mut Instance,
        choice: Option<bool>,
    ) -> Result<(), Error> {
        let days = self.expected_archive_days(&instance.spec, choice);
        let Some(is_on) = choice else {
            self.set_up_default_archive(instance, days).await;
            return Ok(());
        };

        context.require_effect(archive_effect(is_on), &context.instance_resource("*"))?;
        if is_on {
            self.require_archiver(&instance.spec)?;
            self.require_archive_uploads(instance).await?;
        }
        instance.spec.meta.choose_archive(days);
        Ok(())
    }

    async fn set_up_default_archive(&self, instance: &mut Instance, days: Option<u32>) {
        let meta = &instance.spec.meta;
        if meta.archive_days.is_none() && !self.archives_by_default() {
            instance.spec.meta.choose_archive(None);
            return;
        }
        // The owner of a copy's original may have chosen the limit, or to have none.
        let inherits_limit = meta.archive_days.is_some() && !meta.is_archive_unrequested;
        let limit = self.check_default_archive(instance).await;

        let meta = &mut instance.spec.meta;
        meta.is_archive_unrequested = true;
        meta.archive_obstacle = limit.err();
        meta.archive_days = days.filter(|_| limit.is_ok());
        if !inherits_limit {
            meta.archive_max_mib = limit.ok().flatten();
        }
    }

    /// Whether the archive could be turned on now. This makes no request to a bucket, so a refusal counts as lasting.
    async fn has_obstacle_gone(&self, instance: &Instance, obstacle: Obstacle) -> bool {
        let Some(archives) = self.storage.archives().filter(|_| self.archiver_obstacle(&instance.spec).is_none())
        else {
            return false;
        };
        let bucket = bucket_for_requests(instance, &self.view.policies_of(&instance.id));
        match archives.disk(bucket.as_deref()).await {
            Some(disk) => disk.default_limit_mib().is_ok(),
            None => !matches!(obstacle, Obstacle::UploadRefused | Obstacle::DeletionRefused),
        }
    }

    /// Checks that an archive can work and expire. Returns its size limit, if it needs one. Storage that does not
    /// respond is no obstacle.
    async fn check_default_archive(&self, instance: &Instance) -> Result<Option<u64>, Obstacle> {
        if let Some(obstacle) = self.archiver_obstacle(&instance.spec) {
            return Err(obstacle);
        }
        let Some(archives) = self.storage.archives() else { return Ok(None) };
        let bucket = bucket_for_requests(instance, &self.view.policies_of(&instance.id));
        if let Some(disk) = archives.disk(bucket.as_deref()).await {
            return disk.default_limit_mib().map(Some);
        }

        let in_pods = instance.spec.hosting.kubernetes().is_some();
        match archives.try_uploads(in_pods, bucket.as_deref()).await {
            Ok(trial) if trial.is_deletion_denied => Err(Obstacle::DeletionRefused),
            Ok(_) => Ok(None),
            Err(_) => Err(Obstacle::UploadRefused),
        }
    }

    /// Checks that the archive can continue from the WAL after a migration. `hosted` is the instance at that time. If
    /// the archive cannot, a requested one refuses the migration. For the default one, this returns the obstacle.
    pub(crate) async fn check_archive_after_migration(&self, hosted: &Instance) -> Result<Option<Obstacle>, Error> {
        if hosted.spec.meta.archive_days.is_none() {
            return Ok(None);
        }
        let (error, obstacle) = match self.require_archiver(&hosted.spec) {
            Err(error) => (error, self.archiver_obstacle(&hosted.spec)),
            Ok(()) => match self.require_archive_uploads(hosted).await {
                Err(error) => (error, Some(Obstacle::UploadRefused)),
                Ok(()) => return Ok(None),
            },
        };
        if hosted.spec.meta.is_archive_unrequested {
            return Ok(obstacle);
        }

        let id = &hosted.id;
        let way_out = text!(
            "To migrate without an archive, run `cetcd archive disable {id}` first. Its moments stay restorable.",
            "如需在不归档的情况下迁移，请先执行 `cetcd archive disable {id}`。已归档的时间点仍可恢复。"
        );
        Err(append_to_error(&error, &way_out, " "))
    }
}
