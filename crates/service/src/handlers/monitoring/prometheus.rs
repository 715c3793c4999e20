//! The handlers that list and delete Prometheus instances.

use std::{collections::BTreeMap, sync::Arc};

use cetcd_api::{
    Code, Effect, Error, Text,
    actions::{
        DeleteEtcdPrometheus, DeleteEtcdPrometheusRequest, DeleteEtcdPrometheusResponse, DescribeEtcdPrometheus,
        DescribeEtcdPrometheusAccess, DescribeEtcdPrometheusAccessRequest, DescribeEtcdPrometheusAccessResponse,
        DescribeEtcdPrometheusRequest, DescribeEtcdPrometheusResponse,
    },
    refusal,
    structures::{EtcdPrometheus, EtcdPrometheusWatched},
};
use cetcd_core::{
    Instance, PrometheusId,
    recorded::prometheus::{Prometheus, PrometheusPhase, PrometheusStatus},
    report::{reason::Fact, suggestion::Suggestion},
};
use cetcd_store::{
    MAX_CONFLICT_ATTEMPTS, Txn,
    records::{self, Record},
    retry,
};

use crate::{Context, Handler, Service, changes::commit::store_error, steps::SuggestionExt};

/// The only user of each Prometheus that cetcd runs.
const PROMETHEUS_USER: &str = "cetcd";

const NO_GRAFANA_MESSAGE: Text<&str> = Text::new(
    "The server runs no Grafana, so the Grafana user and password are stored but unused. To run one, install Grafana on the server and set `grafana.binary`.",
    "服务未运行 Grafana，因此 Grafana 用户名和密码仅被保存，不会使用。如需运行，请在服务器上安装 Grafana 并设置 `grafana.binary`。",
);

/// The Prometheus settings: whether cetcd can run one, and which external ones exist.
#[derive(Debug, Clone, Default)]
pub struct PrometheusCatalogue {
    /// Whether there is a binary to run new ones with.
    pub can_run: bool,
    /// Whether a Grafana is run beside each.
    pub grafana: bool,
    /// Those that run elsewhere, by ID, with the URL of each. Callers see it, so it contains no credentials.
    pub external: BTreeMap<PrometheusId, String>,
    /// The external ones that discover member pods themselves, and cannot scrape other members.
    pub pods_only: std::collections::BTreeSet<PrometheusId>,
}

impl Handler<DescribeEtcdPrometheus> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdPrometheusRequest,
    ) -> Result<DescribeEtcdPrometheusResponse, Error> {
        let asked = request.prometheus_ids.filter(|ids| !ids.is_empty());
        let wanted = |id: &PrometheusId| {
            asked.as_ref().is_none_or(|ids| ids.iter().any(|asked| asked == id.as_str()))
                && context.is_allowed_on(&context.prometheus_resource(id.as_str()))
        };
        let mut all = BTreeMap::new();
        for record in self.view.prometheus_instances() {
            if belongs_to_caller(context, &record) && wanted(&record.id) {
                all.insert(record.id.clone(), self.to_api_prometheus(context, &record.id, Some(&record)));
            }
        }
        for id in self.prometheus.external.keys().filter(|id| wanted(id)) {
            all.insert(id.clone(), self.to_api_prometheus(context, id, None));
        }
        Ok(DescribeEtcdPrometheusResponse { prometheus: Some(all.into_values().collect()) })
    }
}

impl Handler<DescribeEtcdPrometheusAccess> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdPrometheusAccessRequest,
    ) -> Result<DescribeEtcdPrometheusAccessResponse, Error> {
        let record = self.load_managed_prometheus(context, &request.prometheus_id).await?.value;
        for (instance, _) in self.view.instances_scraped_by(&record.id) {
            context.require_effect(Effect::EXPOSES_METRICS, &context.instance_resource(instance.id.as_str()))?;
        }
        let status = self.view.prometheus_status(&record.id);
        let address = status.as_ref().and_then(|status| status.address);
        let secrets = records::prometheus_secrets(self.store.as_ref(), &self.sealer, &record.id).await;
        let secrets = secrets.map_err(|error| store_error("read the secrets of a Prometheus instance", &error))?;
        let (Some(address), Some(secrets)) = (address, secrets) else {
            return Err(refusal!(
                ResourceUnavailable,
                "The Prometheus instance `{}` is being created. Try again.",
                "Prometheus 实例 `{}` 正在创建，请重试。",
                record.id
            ));
        };
        Ok(DescribeEtcdPrometheusAccessResponse {
            url: format!("http://{address}"),
            user: PROMETHEUS_USER.to_owned(),
            password: secrets.password,
            grafana_url: self.grafana_url(status.as_deref()),
            grafana_reason: self.grafana_unavailable_reason(context, status.as_deref(), false),
            grafana_user_name: record.grafana_user,
        })
    }
}

impl Handler<DeleteEtcdPrometheus> for Service {
    /// Choosing a Prometheus also rewrites its record, so an instance that chooses it meanwhile causes a retry here.
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdPrometheusRequest,
    ) -> Result<DeleteEtcdPrometheusResponse, Error> {
        let done = retry(MAX_CONFLICT_ATTEMPTS, || async {
            let Record { value: mut record, revision } =
                self.load_managed_prometheus(context, &request.prometheus_id).await?;
            if record.deleting {
                return Ok(Some(DeleteEtcdPrometheusResponse {}));
            }
            self.require_view_revision(revision).await?;
            let watched = self.view.instances_scraped_by(&record.id);
            if let Some((first, _)) = watched.first() {
                return Err(in_use_error(&record.id, &first.id, watched.len()));
            }
            record.deleting = true;
            let txn = Txn::new().replace_prometheus(&record, revision);
            Ok(self.commit(txn).await?.then_some(DeleteEtcdPrometheusResponse {}))
        });
        done.await?.ok_or_else(|| Error::from_code(Code::ResourceInUse))
    }
}

impl Service {
    /// Reads the caller's managed Prometheus from the store.
    pub(crate) async fn load_managed_prometheus(
        &self,
        context: &Context,
        id: &str,
    ) -> Result<Record<Prometheus>, Error> {
        let parsed = PrometheusId::parse(id).ok_or_else(|| not_found(id))?;
        if self.prometheus.external.contains_key(&parsed) {
            return Err(external_prometheus_error(&parsed));
        }
        records::get::<Prometheus>(self.store.as_ref(), &records::prometheus_key(&parsed))
            .await
            .map_err(|error| store_error("read a Prometheus instance", &error))?
            .filter(|record| belongs_to_caller(context, &record.value))
            .ok_or_else(|| not_found(id))
    }

    fn to_api_prometheus(
        &self,
        context: &Context,
        id: &PrometheusId,
        record: Option<&Arc<Prometheus>>,
    ) -> EtcdPrometheus {
        let status = self.view.prometheus_status(id);
        let status = status.as_deref();
        let phase = match status {
            _ if record.is_some_and(|record| record.deleting) => PrometheusPhase::Deleting,
            Some(status) => status.phase,
            None => PrometheusPhase::Creating,
        };
        let watched = self.view.instances_scraped_by(id).into_iter().map(|(instance, _)| instance);
        // An external Prometheus may also scrape other accounts' instances.
        let watched = watched
            .filter(|instance| instance.account == *context.account && instance.region == *context.region)
            .filter(|instance| context.is_allowed_on(&context.instance_resource(instance.id.as_str())))
            .map(|instance| to_api_scrape_status(context, status, &instance));
        EtcdPrometheus {
            prometheus_id: id.to_string(),
            status: phase.as_str().to_owned(),
            reason: status.map_or_default(|status| context.localized_reason(&status.reason)),
            url: match self.prometheus.external.get(id) {
                Some(url) => Some(url.clone()),
                None => status.and_then(|status| status.address).map(|address| format!("http://{address}")),
            },
            grafana_url: record.and_then(|_| self.grafana_url(status)),
            grafana_reason: self.grafana_unavailable_reason(context, status, record.is_none()),
            subnet_id: record.map(|record| record.subnet_id.clone()),
            data_retention: record.map(|record| record.retention_days.into()),
            external: record.is_none(),
            watched: Some(watched.collect()),
        }
    }

    fn grafana_unavailable_reason(
        &self,
        context: &Context,
        status: Option<&PrometheusStatus>,
        is_external: bool,
    ) -> String {
        if is_external {
            context
                .language
                .select(Text::new(
                    "cetcd runs no Grafana for an external Prometheus.",
                    "cetcd 不会为外部 Prometheus 运行 Grafana。",
                ))
                .to_owned()
        } else if self.prometheus.grafana {
            let problem = status.and_then(|status| status.grafana_problem.as_ref());
            problem.map_or_default(|problem| context.localized_reason(problem))
        } else {
            context.language.select(NO_GRAFANA_MESSAGE).to_owned()
        }
    }

    fn grafana_url(&self, status: Option<&PrometheusStatus>) -> Option<String> {
        let address = status.filter(|status| self.prometheus.grafana && status.grafana_problem.is_none())?.grafana?;
        Some(format!("http://{address}"))
    }
}

fn to_api_scrape_status(
    context: &Context,
    status: Option<&PrometheusStatus>,
    instance: &Instance,
) -> EtcdPrometheusWatched {
    let scraped = status.and_then(|status| status.attached.get(&instance.id));
    EtcdPrometheusWatched {
        instance_id: instance.id.to_string(),
        members: scraped.map_or(0, |scraped| scraped.members.into()),
        read: scraped.map_or(0, |scraped| scraped.up.into()),
        reason: match scraped {
            Some(scraped) => context.localized_reason(&scraped.reason),
            None => context.localized_reason(&Fact::PrometheusNotReady.into()),
        },
    }
}

pub(crate) fn belongs_to_caller(context: &Context, record: &Prometheus) -> bool {
    record.account == *context.account && record.region == *context.region
}

fn not_found(id: &str) -> Error {
    let named = PrometheusId::parse(id).map_or_else(String::new, |id| format!(" `{id}`"));
    refusal!(
        ResourceNotFound,
        "The Prometheus instance{named} does not exist. List the available ones with DescribeEtcdPrometheus.",
        "Prometheus 实例{named} 不存在，可通过 DescribeEtcdPrometheus 查看。"
    )
    .with_suggested_action(Suggestion::ListPrometheus, "DescribeEtcdPrometheus")
}

fn external_prometheus_error(id: &PrometheusId) -> Error {
    refusal!(
        UnsupportedOperation,
        "The Prometheus instance `{id}` is external and does not support this action. It is defined in the server settings and is not managed by cetcd.",
        "Prometheus 实例 `{id}` 是外部实例，不支持该操作。它在服务配置中定义，不由 cetcd 管理。"
    )
}

fn in_use_error(id: &PrometheusId, first: &cetcd_core::InstanceId, watched: usize) -> Error {
    let more = if watched > 1 { format!(" and {} more", watched - 1) } else { String::new() };
    let zh = if watched > 1 { format!(" 等 {watched} 个实例") } else { String::new() };
    refusal!(
        OperationDenied,
        "The Prometheus instance `{id}` still monitors `{first}`{more}. Detach each instance first: use ModifyEtcdConfiguration with an empty or different `ExistedPrometheusInstanceId`.",
        "Prometheus 实例 `{id}` 正在监控 `{first}`{zh}，请先通过 ModifyEtcdConfiguration（`ExistedPrometheusInstanceId` 传空或其他实例）解除关联。"
    )
    .with_suggestion_phrase(
        Suggestion::DetachPrometheus,
        Text::new(
            "ModifyEtcdConfiguration with an empty or different `ExistedPrometheusInstanceId`",
            "ModifyEtcdConfiguration（`ExistedPrometheusInstanceId` 传空或其他实例）",
        ),
    )
}
