//! DescribeEtcdAuditLog: the records of the caller's own account, each authorized by its own region and action.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use cetcd_api::{
    Action, ActionInfo, Class, Error, Language, Product, SERVICE, Target,
    actions::{
        DescribeEtcdAuditLog, DescribeEtcdAuditLogRequest, DescribeEtcdAuditLogResponse, DescribeEtcdCredentials,
        DescribeEtcdDeletedInstances, DescribeEtcdInstances, DescribeEtcdKeys, ListAccessKeys,
    },
    contains_key_names, refusal,
    structures::{EtcdAuditDropped, EtcdAuditRecord},
    text,
};
use cetcd_core::InstanceId;
use cetcd_identity::Resource;
use tokio::sync::Semaphore;

use crate::{
    Context, Credentials, Handler, KeyAccess, Service,
    audit::{Dropped, Position, Record, RecordQuery, read_page, truncate_with_ellipsis},
};

/// The default size of a page.
const DEFAULT_PAGE_SIZE: usize = 50;
/// The most characters of parameters or of a message that are shown. Earlier releases recorded them without a limit.
const MAX_SHOWN_CHARS: usize = 4096;

/// Each request reads the whole log, so only a few may run at once.
static READER_PERMITS: Semaphore = Semaphore::const_new(2);

impl Handler<DescribeEtcdAuditLog> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdAuditLogRequest,
    ) -> Result<DescribeEtcdAuditLogResponse, Error> {
        let before = request.before.as_deref().filter(|text| !text.is_empty()).map(parse_position).transpose()?;
        let Some(options) = self.audit.clone() else {
            return Ok(DescribeEtcdAuditLogResponse {
                records: Some(Vec::new()),
                next: None,
                dropped: Some(Vec::new()),
            });
        };
        let wanted = RecordQuery {
            account: context.account.to_string(),
            instance: request.instance_id.filter(|id| !id.is_empty()),
            user: request.user.filter(|user| !user.is_empty()),
            only_changes: request.only_changes == Some(true),
            before,
            most: request.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(DEFAULT_PAGE_SIZE),
        };
        let filters = self.record_filters(context, request.action_name, request.instance_name, request.key_contains);
        let caller = context.clone();
        let may_see = move |record: &Record| {
            let there = context_in_record_region(&caller, record);
            filters.matches(&caller, record) && there.is_allowed_on(&record_resource(&there, record, SERVICE))
        };
        let complete = self.record_enricher(&context.account);
        let permit = READER_PERMITS.acquire().await;
        let read = cetcd_driver::spawn_blocking(move || {
            let _permit = permit;
            read_page(&options, &wanted, complete, may_see)
        });
        let page = read.await.map_err(std::io::Error::from).flatten().map_err(|error| {
            tracing::error!(%error, "cannot read the audit log");
            refusal!(
                InternalErrorUnexpectedInternal,
                "The audit log cannot be read. Check the server log for the cause.",
                "无法读取审计日志，原因见服务端日志。"
            )
        })?;
        let records = page.records.into_iter().map(|record| {
            let there = context_in_record_region(context, &record);
            let instance_name = record.instance().and_then(|id| self.visible_instance_name(&there, id));
            let is_withheld =
                !may_see_details(context, &record, |id| self.key_access_to(&there, id) >= KeyAccess::Read);
            to_api_record(context.language, is_withheld, instance_name, record)
        });
        Ok(DescribeEtcdAuditLogResponse {
            records: Some(records.collect()),
            next: page.next.map(|next| next.to_string()),
            dropped: Some(page.dropped.iter().map(|dropped| to_api_dropped(context, dropped)).collect()),
        })
    }
}

/// The filters that depend on the caller's permissions, or match a part of a text.
struct Filters {
    /// In lower case.
    action: String,
    instances: Option<HashSet<String>>,
    key: Option<String>,
    /// The instances whose keys the caller may read through the API.
    readable: HashSet<String>,
}

impl Filters {
    fn matches(&self, caller: &Context, record: &Record) -> bool {
        let is_about = |ids: &HashSet<String>| {
            let named = [record.instance(), record.created_instance.as_deref()];
            named.into_iter().flatten().any(|id| ids.contains(id))
        };
        // A match in a withheld record would reveal the key.
        let names_key = |wanted: &str| {
            record.named_keys().iter().any(|key| key.matches(wanted))
                && may_see_details(caller, record, |id| self.readable.contains(id))
        };

        record.action.to_lowercase().contains(&self.action)
            && self.instances.as_ref().is_none_or(is_about)
            && self.key.as_deref().is_none_or(names_key)
    }
}

impl Service {
    fn record_filters(
        &self,
        caller: &Context,
        action: Option<String>,
        instance_name: Option<String>,
        key: Option<String>,
    ) -> Filters {
        let name = instance_name.filter(|name| !name.is_empty()).map(|name| name.to_lowercase());
        let key = key.filter(|key| !key.is_empty());
        let needs_instances = name.is_some() || key.is_some();
        let known = if needs_instances { self.known_instances(caller) } else { Vec::new() };

        let mut named = HashSet::new();
        let mut readable = HashSet::new();
        for (id, there) in known {
            let shown = self.visible_instance_name(&there, &id).unwrap_or_default().to_lowercase();
            if name.as_ref().is_some_and(|name| shown.contains(name.as_str())) {
                named.insert(id.clone());
            }
            if key.is_some() && self.key_access_to(&there, &id) >= KeyAccess::Read {
                readable.insert(id);
            }
        }

        let instances = name.is_some().then_some(named);
        Filters { action: action.unwrap_or_default().to_lowercase(), instances, key, readable }
    }

    /// The IDs of the account's instances, also of deleted ones with snapshots, each with the caller's context in its region.
    fn known_instances(&self, caller: &Context) -> Vec<(String, Context)> {
        let in_region = |region: &str| Context { region: region.into(), ..caller.clone() };
        let present = self.view.instances_where(|instance| instance.account == *caller.account);
        let mut known: Vec<_> = present.iter().map(|one| (one.id.to_string(), in_region(&one.region))).collect();

        for id in self.view.deleted_ids_with_backups() {
            let snapshots = self.view.snapshots_of(&id);
            let own = snapshots.iter().find(|one| one.account == *caller.account);
            known.extend(own.map(|one| (id.to_string(), in_region(&one.region))));
        }
        known
    }

    /// Returns a function that adds the instance of a task that a record names. To the records of earlier releases, it also
    /// adds the user's name and the created instance.
    fn record_enricher(&self, account: &str) -> impl Fn(&mut Record) + Send + use<> {
        let (accounts, view) = (Arc::clone(&self.accounts), Arc::clone(&self.view));
        // An instance's time of creation is that of the request that created it.
        let instances = self.view.instances_where(|instance| instance.account == account);
        let created: HashMap<_, _> = instances.iter().map(|one| (one.created_at, one.id.to_string())).collect();
        move |record| {
            if record.user_name.is_none() {
                record.user_name = accounts.user_name(&record.account, &record.user);
            }
            if record.action == "CreateEtcdInstance" && record.created_instance.is_none() && record.has_effect() {
                record.created_instance = created.get(&record.time).cloned();
            }
            let task = record.parameter("TaskID").and_then(|id| view.task(id));
            record.task_instance =
                task.filter(|task| task.account == record.account).map(|task| task.instance.to_string());
        }
    }
}

fn parse_position(text: &str) -> Result<Position, Error> {
    Position::parse(text).ok_or_else(|| {
        Error::wrong_value(text, "Before")
            .with_expected(text!("a time such as 2026-12-24T18:00:00Z", "时间，如 2026-12-24T18:00:00Z"))
    })
}

/// The caller's context in the record's region, so that choosing another region for the request cannot bypass a policy.
fn context_in_record_region(caller: &Context, record: &Record) -> Context {
    Context { region: record.region.as_str().into(), ..caller.clone() }
}

/// The resource that a record is about. If it names none, this is everything that the account has in `service`.
fn record_resource(context: &Context, record: &Record, service: &'static str) -> Resource {
    let prometheus = match cetcd_api::find(&record.action).map(|action| action.target) {
        Some(Target::Prometheus(parameter)) => record.parameter(parameter),
        _ => None,
    };
    match (prometheus, record.instance()) {
        (Some(id), _) if service == SERVICE => context.prometheus_resource(id),
        (_, Some(id)) if service == SERVICE => context.instance_resource(id),
        _ => Resource::everything(service, &context.region, &context.account),
    }
}

impl Service {
    /// The name of an instance, if the caller could list it. A refused request may name another account's instance.
    fn visible_instance_name(&self, there: &Context, id: &str) -> Option<String> {
        let may_call = |action| there.may_call(action, &there.instance_resource(id));
        if let Some(instance) = self.find_instance(there, id) {
            return may_call(DescribeEtcdInstances::INFO).then(|| instance.spec.meta.name.clone());
        }

        let deleted = InstanceId::parse(id)?;
        let snapshots = self.view.snapshots_of(&deleted);
        let is_own = snapshots.iter().any(|one| one.account == *there.account && one.region == *there.region);
        let outline = self.view.last_outline(&deleted)?;
        (is_own && may_call(DescribeEtcdDeletedInstances::INFO)).then_some(outline.name)
    }
}

/// Whether the caller may see the parameters and the message of a record. The decision uses the current declaration
/// of the record's action, so it also applies to the records of earlier releases. `is_readable` returns whether
/// the API shows the caller the keys of the instance with that ID.
fn may_see_details(caller: &Context, record: &Record, is_readable: impl Fn(&str) -> bool) -> bool {
    let there = context_in_record_region(caller, record);
    let may_call =
        |action: &'static ActionInfo| there.may_call(action, &record_resource(&there, record, action.product.name()));
    // A caller who can get the instance's credentials can read its keys, regardless of the `console.keys` setting.
    let may_read_keys = || {
        may_call(DescribeEtcdKeys::INFO)
            && (may_call(DescribeEtcdCredentials::INFO) || is_readable(record.instance().unwrap_or_default()))
    };
    // Commands on the host are not in the registry. They concern the account's key pairs or the whole service.
    let Some(action) = cetcd_api::find(&record.action) else { return may_call(ListAccessKeys::INFO) };
    // The message of an action on keys can name a key that appears in no parameter.
    if action.class == Class::Secret && contains_key_names(action.request, None) {
        return may_read_keys();
    }
    // A message can also quote a parameter that was not recorded.
    let parameters = record.parameters.as_ref().filter(|_| !record.truncated);
    let is_guarded = action.class == Class::Secret || action.product != Product::Cetcd;
    (!is_guarded || may_call(action)) && (!contains_key_names(action.request, parameters) || may_read_keys())
}

fn to_api_record(
    language: Language,
    is_withheld: bool,
    instance_name: Option<String>,
    record: Record,
) -> EtcdAuditRecord {
    let key = record.named_keys().into_iter().next().filter(|_| !is_withheld);
    let (instance_id, dry_run) =
        (record.instance().map(|id| truncate_with_ellipsis(id, 64)), Some(record.is_dry_run()));
    let mut parameters = record.parameters.filter(|_| !is_withheld).map(|parameters| parameters.to_string());
    let message = record.message_zh.filter(|_| language == Language::Zh).or(record.message);
    let mut is_truncated = record.truncated;
    if let Some(text) = &mut parameters
        && let Some((end, _)) = text.char_indices().nth(MAX_SHOWN_CHARS)
    {
        text.truncate(end);
        is_truncated = true;
    }
    EtcdAuditRecord {
        time: record.time.to_string(),
        action: record.action,
        outcome: record.outcome,
        message: message.filter(|_| !is_withheld).map(|message| truncate_with_ellipsis(&message, MAX_SHOWN_CHARS)),
        user: record.user,
        secret_id: record.secret_id,
        region: record.region,
        source_ip: record.source_ip,
        decided: record.decided,
        parameters,
        milliseconds: record.milliseconds,
        request: record.request_id,
        user_name: record.user_name,
        instance_id,
        dry_run,
        actor: record.actor,
        actor_id: record.actor_id,
        truncated: Some(is_truncated),
        withheld: Some(is_withheld),
        actor_name: record.actor_name,
        instance_name,
        key_is_prefix: key.as_ref().map(|key| key.is_prefix),
        key_name: key.map(|key| key.text()),
    }
}

fn to_api_dropped(context: &Context, dropped: &Dropped) -> EtcdAuditDropped {
    let message = match context.language {
        Language::En => dropped.reason.english(),
        Language::Zh => dropped.reason.chinese(),
    };
    EtcdAuditDropped {
        reason: dropped.reason.as_str().to_owned(),
        message: message.to_owned(),
        count: dropped.records,
        from: dropped.from.to_string(),
        to: dropped.to.to_string(),
    }
}
