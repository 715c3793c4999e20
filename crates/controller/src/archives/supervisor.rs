//! Keeps an instance's archivers or its watcher running, and collects their reports.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use cetcd_archive::{
    Point,
    archiver::{BASE_FILE, CONFIG_FILE, Config, Destination, Report, STORAGE_FILE},
    plan::{self, is_archived},
    record::{ArchiveRecord, Current, Shipped},
};
use cetcd_backup::store::Credentials;
use cetcd_core::{Backoff, Instance, InstanceId, Status, observed::Process, recorded::status::MemberRecord};
use cetcd_driver::{NextRun, Task};
use cetcd_runtime::{Files, ManagedObjects, OnChange, Workload, WorkloadId, WorkloadSpec, Workloads};
use cetcd_store::migrate;
use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use super::{Archives, POLL_INTERVAL, lock, unavailable, wakes::Wake, watch::WatcherSlot};
use crate::{Result, backups::source};

/// How often an archiver's access to storage is renewed. A grant expires with the temporary credentials that signed it.
const ACCESS_RENEWAL_INTERVAL: Duration = Duration::from_mins(4);
/// The shorter renewal interval while an archiver reports an error, because the environment's credentials may have been
/// rotated.
const ACCESS_RENEWAL_INTERVAL_ON_ERROR: Duration = Duration::from_secs(15);
/// How often reports are stored for other replicas.
const REPORT_SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// How long the start of an archiver waits for a listing.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two reads of a new archiver's report. It is a file, possibly in a pod, so no event announces it.
const FIRST_REPORT_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the first segment of a timeline is awaited at that pace.
const FIRST_REPORT_POLL_PERIOD: Duration = Duration::from_secs(2);
/// How long a release waits for the last uploads from pods. The members keep those writes.
const MAX_RELEASE_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// A machine that runs an archiver, with the members on it.
type ArchiverHost<'a> = (Result<Arc<dyn Workloads>>, &'a [MemberRecord]);

pub(super) struct Supervisor {
    archives: Arc<Archives>,
    id: InstanceId,
    /// Keeps the connections to the agents in pods.
    pods: Option<Arc<dyn ManagedObjects>>,
    /// The archiver's cached access to storage: the timeline and credentials it was made for, when it was made, and its
    /// encoded form.
    destination: Option<(String, Option<Credentials>, Instant, Vec<u8>)>,
    /// The workload spec that was last applied on each machine.
    given: Vec<Option<WorkloadSpec>>,
    saved_at: Instant,
    /// The last stored index in the report that was saved at `saved_at`.
    saved_end: Option<u64>,
    /// The [`Shipped::flushed_at`] of that report.
    saved_flush: Option<Timestamp>,
    /// When the archivers stopped being needed. They run until they have stored the writes from before that time.
    unwanted_since: Option<Timestamp>,
    /// The timeline that a stopped archiver is to resume, and its end in storage.
    stored_end: Option<(String, Point)>,
    /// The last timeline that had a base but no stored segment, and when that was first seen.
    starting: Option<(String, Instant)>,
    watch: WatcherSlot,
}

impl Task for Supervisor {
    async fn step(&mut self) -> NextRun {
        self.supervise().await.unwrap_or_else(|error| {
            tracing::warn!(instance = %self.id, %error, "cannot manage the archiver; retrying");
            NextRun::Retry(Backoff::seconds(1, 30))
        })
    }
}

impl Supervisor {
    pub fn new(archives: Arc<Archives>, id: InstanceId) -> Self {
        Self {
            archives,
            id,
            pods: None,
            destination: None,
            given: Vec::new(),
            saved_at: Instant::now(),
            saved_end: None,
            saved_flush: None,
            unwanted_since: None,
            stored_end: None,
            starting: None,
            watch: WatcherSlot::default(),
        }
    }

    async fn supervise(&mut self) -> Result<NextRun> {
        let archives = Arc::clone(&self.archives);
        let Some(record) = archives.read_record(&self.id).await? else { return Ok(NextRun::Done) };
        let instance = archives.parts.view.instance(&self.id).map(|found| found.value);
        if record.is_watched() {
            return self.supervise_watch(instance.as_deref(), &record).await;
        }
        self.watch.stop().await;
        let Some(current) = &record.current else { return Ok(NextRun::After(POLL_INTERVAL)) };
        let status = archives.parts.view.status(&self.id).unwrap_or_default();
        let sites = self.archiver_hosts(instance.as_deref(), &status);
        let (is_enabled, now) = (instance.as_deref().is_some_and(is_archived), archives.parts.world.clock.now());
        let has_delayed_release = instance.as_deref().is_some_and(plan::is_releasing_pods)
            && self.unwanted_since.is_some_and(|since| now.duration_since(since) >= MAX_RELEASE_DELAY);
        if (record.is_discarded && !is_enabled) || has_delayed_release {
            return self.remove_archivers(sites).await;
        }
        let is_unwanted = !is_enabled || status.is_asleep();
        self.unwanted_since = is_unwanted.then(|| self.unwanted_since.map_or(now, |since| since.min(now)));
        let Shipped { stored, resumed_at, disarmed_at, spool_bytes, .. } = record.shipped;
        let (timeline, uploaded) = (current.timeline.clone(), record.shipped.uploaded.clone());
        let logged = record.shipped.logged.clone();
        let mut shipped = Shipped {
            timeline,
            stored,
            resumed_at,
            disarmed_at,
            uploaded,
            logged,
            flushed_at: Some(now),
            ..Shipped::default()
        };
        let mut is_finished = is_unwanted;
        if status.is_asleep() && self.pods.is_some() {
            // The spools wait on the volumes until the pods return.
            (shipped.spool_bytes, is_finished) = (spool_bytes, false);
        } else if current.start.is_some() || is_unwanted {
            self.given.resize(sites.len(), None);
            for (position, site) in sites.into_iter().enumerate() {
                match self.supervise_archiver(position, site, instance.as_deref(), &record, &mut shipped).await {
                    Ok(has_finished) => is_finished &= has_finished,
                    Err(error) => (shipped.error, is_finished) = (error.to_string(), false),
                }
            }
        }
        // A hibernation waits for the saved report. In a copy of the store, that report also shows how far the archive
        // must reach.
        let is_awaited = status.is_dormant() && self.saved_end != Some(shipped.stored.index);
        let (end, flushed_at) = (shipped.stored.index, shipped.flushed_at);
        let is_starting = current.start.is_some() && end == 0 && shipped.error.is_empty() && !is_unwanted;
        lock(&archives.reports).insert(self.id.clone(), shipped);
        if stored.index == 0 && end > 0 {
            archives.wake(Wake::Maintainer(self.id.clone()));
        }
        if is_finished && !is_enabled {
            let sites = self.archiver_hosts(instance.as_deref(), &status);
            return self.remove_archivers(sites).await;
        }
        if let Some(local) = archives.parts.local.as_ref().filter(|_| is_finished) {
            local.stop(&WorkloadId::Archiver(self.id.clone())).await?;
        }
        if is_awaited || self.is_report_save_due(flushed_at) {
            self.saved_at = Instant::now();
            archives.update_record(&self.id, &|record| archives.add_reports(&self.id, record)).await?;
            (self.saved_end, self.saved_flush) = (Some(end), flushed_at);
        }
        Ok(NextRun::After(if is_starting { self.pause_while_starting(&current.timeline) } else { POLL_INTERVAL }))
    }

    /// The pause before the next step, while the first segment of `timeline` is awaited.
    fn pause_while_starting(&mut self, timeline: &str) -> Duration {
        self.starting.take_if(|(earlier, _)| earlier.as_str() != timeline);
        let (_, since) = self.starting.get_or_insert_with(|| (timeline.to_owned(), Instant::now()));
        if since.elapsed() < FIRST_REPORT_POLL_PERIOD { FIRST_REPORT_POLL_INTERVAL } else { POLL_INTERVAL }
    }

    /// Whether this report must be saved for the other replicas. After a loss, their restores wait for the first new
    /// report.
    fn is_report_save_due(&self, flushed_at: Option<Timestamp>) -> bool {
        let is_outdated = |at| self.archives.predates_loss(&self.id, at);
        self.archives.parts.world.leadership.is_elected()
            && (self.saved_at.elapsed() >= REPORT_SAVE_INTERVAL
                || (is_outdated(self.saved_flush) && !is_outdated(flushed_at)))
    }

    async fn supervise_watch(&mut self, instance: Option<&Instance>, record: &ArchiveRecord) -> Result<NextRun> {
        let (archives, id) = (Arc::clone(&self.archives), self.id.clone());
        if record.is_discarded && !instance.is_some_and(is_archived) {
            self.watch = WatcherSlot::default();
            return self.remove_archivers(Vec::new()).await;
        }
        let timeline = record.current.as_ref().map_or_default(|current| current.timeline.clone());
        let mut shipped = Shipped { timeline, is_watching: false, watched_member: None, ..record.shipped.clone() };
        let now = archives.parts.world.clock.now();
        let is_finished =
            self.watch.reconcile(&archives, &id, instance, record, &mut shipped).await.unwrap_or_else(|error| {
                shipped.error = error.to_string();
                false
            });
        // A watch spools its last writes before it reports that it has ended.
        let flushed_at = Some(if shipped.is_watching { shipped.stored.time } else { now });
        shipped.flushed_at = flushed_at;
        // Save at once: the reconciler learns of a replaced history only from the store, and other replicas learn there
        // which member is watched.
        let is_awaited = shipped.diverged || shipped.watched_member != record.shipped.watched_member;
        lock(&archives.reports).insert(id.clone(), shipped);
        if is_finished {
            return self.remove_archivers(Vec::new()).await;
        }
        if is_awaited || self.is_report_save_due(flushed_at) {
            self.saved_at = Instant::now();
            archives.update_record(&id, &|record| archives.add_reports(&id, record)).await?;
            self.saved_flush = flushed_at;
        }
        Ok(NextRun::After(POLL_INTERVAL))
    }

    fn archiver_hosts<'a>(&mut self, instance: Option<&Instance>, status: &'a Status) -> Vec<ArchiverHost<'a>> {
        let Some(instance) = instance.filter(|instance| instance.spec.hosting.kubernetes().is_some()) else {
            self.pods = None;
            return self
                .archives
                .parts
                .local
                .iter()
                .map(|local| (Ok(Arc::clone(local)), status.members.as_slice()))
                .collect();
        };
        if self.pods.is_none() {
            self.pods = self.archives.parts.world.for_instance(instance).and_then(|world| world.objects);
        }
        let agent = |ordinal: u32| -> Result<Arc<dyn Workloads>> {
            Ok(self
                .pods
                .as_ref()
                .ok_or_else(|| unavailable("this server has no access to the instance's pods"))?
                .workloads(ordinal)?)
        };
        status.members.chunks(1).map(|member| (agent(member[0].ordinal), member)).collect()
    }

    /// Removes every archiver that can be reached, and ends the timeline once none is left.
    async fn remove_archivers(&mut self, sites: Vec<ArchiverHost<'_>>) -> Result<NextRun> {
        let (workload, mut result) = (WorkloadId::Archiver(self.id.clone()), Ok(()));
        for (workloads, _) in sites {
            match workloads {
                Ok(workloads) => workloads.remove(&workload).await?,
                Err(error) => result = Err(error),
            }
        }
        result?;
        self.unwanted_since = None;
        let (archives, id) = (&self.archives, &self.id);
        let end = |record: &mut ArchiveRecord| {
            archives.add_reports(id, record);
            record.end_timeline();
        };
        archives.update_record(id, &end).await?;
        lock(&archives.reports).remove(id);
        Ok(NextRun::After(POLL_INTERVAL))
    }

    /// Adds one archiver's report to `all`, and starts or reconfigures it if necessary. Returns true if it is no longer
    /// wanted and has nothing left to upload.
    async fn supervise_archiver(
        &mut self,
        position: usize,
        (workloads, members): ArchiverHost<'_>,
        instance: Option<&Instance>,
        record: &ArchiveRecord,
        all: &mut Shipped,
    ) -> Result<bool> {
        let workloads = workloads?;
        let view = workloads.observe(&WorkloadId::Archiver(self.id.clone())).await?;
        let Report { shipped: own, flushed_at, uploaded_bytes, logged_bytes, is_final, .. } =
            serde_json::from_str(&view.report).unwrap_or_default();
        let is_crash_looping = matches!(view.process, Process::Exited { quick_exits: 2.., .. });
        let is_down =
            is_crash_looping || view.process == Process::Absent || (is_final && view.process != Process::Running);
        let is_flushed =
            self.unwanted_since.is_some_and(|since| flushed_at >= since || (is_down && own.spool_bytes == 0));
        // A hibernated instance's archive is idle only once its spool is empty, even if the spool holds only reads.
        let has_finished = is_flushed && (own.spool_bytes == 0 || !instance.is_some_and(is_archived));
        let own_end = if own.timeline == all.timeline { own.stored } else { Point::default() };
        if own.timeline == all.timeline {
            if own.stored.index > all.stored.index {
                all.stored = own.stored;
            }
            all.stored.advance(own.stored);
            all.resumed_at = all.resumed_at.max(own.resumed_at);
            all.disarmed_at = all.disarmed_at.max(own.disarmed_at);
            all.recent.add(&own.recent);
            all.spool_bytes += own.spool_bytes;
            all.uploaded.insert(position, uploaded_bytes);
            all.logged.insert(position, logged_bytes);
            all.diverged |= own.diverged;
            if !own.error.is_empty() {
                all.error = own.error;
            }
        }
        if has_finished {
            return Ok(true);
        }
        // Waiting for the report of an archiver that cannot be started would not help.
        let with_own = all.flushed_at.min(Some(flushed_at));
        if view.process == Process::Running {
            all.flushed_at = with_own;
        }
        let mut members = members;
        // Archivers in pods compare their log with the object `head` themselves.
        if let Some(instance) = instance.filter(|_| self.pods.is_none() && !members.is_empty())
            && ((view.process != Process::Running && self.given[position].is_none()) || self.stored_end.is_some())
            && !self.may_resume(instance, record, own_end).await?
        {
            members = &[];
        }
        let spec = self.archiver_spec(instance, record, members).await?;
        // While uploads are withheld, an archiver that an earlier run started keeps its access to the storage.
        let is_left_alone = self.given[position].is_none() && self.are_uploads_withheld(record);
        if view.process != Process::Running || (!is_left_alone && self.given[position].as_ref() != Some(&spec)) {
            let incarnation = migrate::incarnation(self.archives.parts.store.as_ref()).await?;
            if incarnation != record.incarnation && self.unwanted_since.is_none() {
                return Err(unavailable("the store was recovered, and the next timeline has not started"));
            }
            // A pod's agent seals the files with its own key.
            let files = if self.pods.is_some() { spec.clone() } else { self.archives.parts.programs.seal(&spec)? };
            workloads.ensure(&files).await?;
            self.given[position] = Some(spec);
        }
        if is_crash_looping {
            return Err(unavailable(format!("the archiver is crash-looping: {}", view.last_output.trim())));
        }
        all.flushed_at = with_own;
        Ok(false)
    }

    /// Whether an archiver that was stopped may read the members' logs. Ends the timeline if the host was rolled back.
    async fn may_resume(&mut self, instance: &Instance, record: &ArchiveRecord, mut reported: Point) -> Result<bool> {
        let (archives, id) = (&self.archives, &self.id);
        let Some(Current { timeline, start: Some(start), .. }) = &record.current else { return Ok(true) };
        reported.advance(*start);
        let stored = if let Some((_, end)) = self.stored_end.take().filter(|(of, _)| of == timeline) {
            end
        } else {
            // Unavailable storage must not keep writes out of the spool, so the record is used then.
            let listed = tokio::time::timeout(LISTING_TIMEOUT, archives.list(id, true)).await;
            let summary =
                listed.ok().and_then(Result::ok).map_or_else(|| record.summary(), |(listed, _)| listed.summary());
            summary.timelines.iter().find(|one| one.id == *timeline).map_or_default(|one| one.reached)
        };
        let mut verdict = plan::may_resume_timeline(stored, reported, None);
        if verdict.is_none() {
            let status = archives.parts.view.status(id).unwrap_or_default();
            verdict = plan::may_resume_timeline(
                stored,
                reported,
                source::cluster_revision(&archives.parts.world, instance, &status).await,
            );
        }
        if verdict == Some(false) {
            tracing::warn!(instance = %id, timeline, "the WAL archive has later writes than the cluster; ending its timeline");
            let end = |record: &mut ArchiveRecord| {
                if record.current.as_ref().is_some_and(|current| current.timeline == *timeline) {
                    record.end_timeline();
                }
            };
            archives.update_record(id, &end).await?;
        }
        self.stored_end = (verdict != Some(true)).then(|| (timeline.clone(), stored));
        Ok(verdict == Some(true))
    }

    /// Whether uploads must wait, because another service may be using the storage.
    fn are_uploads_withheld(&self, record: &ArchiveRecord) -> bool {
        let in_own_bucket = record.locations.first().is_some_and(|place| place.bucket.is_some());
        self.archives.parts.backups.tenure().must_writes_wait(in_own_bucket)
    }

    async fn archiver_spec(
        &mut self,
        instance: Option<&Instance>,
        record: &ArchiveRecord,
        members: &[MemberRecord],
    ) -> Result<WorkloadSpec> {
        let Current { timeline, cluster_id, start, .. } =
            record.current.clone().ok_or_else(|| unavailable("no timeline is open"))?;
        let archives = &self.archives;
        let credentials = archives.parts.backups.archiver_credentials(self.pods.is_some());
        let life =
            if record.shipped.error.is_empty() { ACCESS_RENEWAL_INTERVAL } else { ACCESS_RENEWAL_INTERVAL_ON_ERROR };
        let destination = match &self.destination {
            _ if self.are_uploads_withheld(record) => encode(&Destination::Withheld)?,
            Some((of, with, at, encoded)) if *of == timeline && *with == credentials && at.elapsed() < life => {
                encoded.clone()
            }
            _ => {
                let bucket = record.locations.first().and_then(|place| place.bucket.as_deref());
                let backups = &archives.parts.backups;
                let encoded =
                    encode(&backups.archive_destination(&self.id, self.pods.is_some(), bucket, &timeline).await?)?;
                self.destination = Some((timeline.clone(), credentials, Instant::now(), encoded.clone()));
                encoded
            }
        };
        // Without members, an archiver only uploads its spool.
        let members = if start.is_some() { members } else { &[] };
        let target = match instance.filter(|_| !members.is_empty()) {
            Some(instance) => {
                archives.parts.world.clusters().targets.resolve(instance, members).await.map_err(unavailable)?.pop()
            }
            None => None,
        };
        let key = archives.require_archive(&self.id).await?.key();
        // A pod that connects to its own Service arrives with its node's address, which a network policy may not admit.
        let local = |client: SocketAddr| match self.pods {
            Some(_) => SocketAddr::from((Ipv4Addr::LOCALHOST, client.port())),
            None => client,
        };
        let config = Config {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            instance: self.id.clone(),
            timeline,
            cluster_id,
            start: start.unwrap_or_default(),
            members: members.iter().map(|member| (member.ordinal, local(member.client))).collect(),
            has_peers: self.pods.is_some(),
            tls: target.and_then(|target| target.credentials).map(|tls| (tls.ca.clone(), tls.client.clone())),
            key,
            interval: archives.parts.interval,
            spool_bytes: archives.parts.spool_bytes,
            folder: archives.parts.backups.known_folder(),
        };
        Ok(WorkloadSpec {
            workload: Workload::Archiver(self.id.clone()),
            files: Files::from([
                (CONFIG_FILE.into(), encode(&config)?),
                (STORAGE_FILE.into(), destination),
                (BASE_FILE.into(), encode(&record.scan.base.as_ref().map_or(0, |(base, _)| base.index))?),
            ]),
            on_change: OnChange::RestartFor(CONFIG_FILE.into()),
        })
    }
}

fn encode(value: &impl serde::Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(unavailable)
}
