//! Reads and validates a request's choice of the Prometheus that scrapes an instance.

use cetcd_api::{Effect, Error, Text, refusal, structures::EtcdMonitorSettings, text};
use cetcd_core::{
    PrometheusId,
    desired::{
        instance::MonitorSettings,
        network::{RuntimeKind, Vpc},
    },
    recorded::prometheus::Prometheus,
    report::suggestion::Suggestion,
};
use cetcd_store::{
    Compare, Op, Txn,
    records::{self, PrometheusSecrets, Record},
};
use zeroize::Zeroizing;

use super::prometheus::belongs_to_caller;
use crate::{
    Context, Service, changes::commit::store_error, handlers::instances::parameters::check_subnet, steps::SuggestionExt,
};

/// The length of generated passwords and tokens, which gives 165 bits.
const SECRET_LENGTH: usize = 32;

/// The Prometheus that a request chooses for the instance.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum PrometheusChoice {
    /// None.
    #[default]
    Unwatched,
    /// One that exists, by its ID.
    Existing(String),
    /// One to create.
    New(NewPrometheus),
}

/// The parameters of a new Prometheus.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct NewPrometheus {
    subnet_id: String,
    retention_days: u32,
    grafana_user: String,
    grafana_password: Zeroizing<String>,
}

impl std::fmt::Debug for NewPrometheus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewPrometheus").field("subnet_id", &self.subnet_id).finish_non_exhaustive()
    }
}

/// Further writes and preconditions for the transaction that writes an instance.
#[derive(Debug, Default)]
pub(crate) struct ExtraWrites {
    /// The preconditions.
    pub when: Vec<Compare>,
    /// Written in the same transaction.
    pub then: Vec<Op>,
}

impl ExtraWrites {
    /// Adds these to `txn`.
    pub fn add_to(self, txn: Txn) -> Txn {
        let txn = self.when.into_iter().fold(txn, Txn::when);
        self.then.into_iter().fold(txn, Txn::then)
    }
}

/// The choice that the settings make. `None` if they make none.
pub(crate) fn parse_prometheus_choice(
    settings: EtcdMonitorSettings,
    vpc: Option<&Vpc>,
) -> Result<Option<PrometheusChoice>, Error> {
    match (settings.prometheus_creation_param, settings.existed_prometheus_instance_id) {
        (None, None) => Ok(None),
        (None, Some(id)) if id.is_empty() => Ok(Some(PrometheusChoice::Unwatched)),
        (None, Some(id)) => Ok(Some(PrometheusChoice::Existing(id))),
        (Some(_), Some(id)) if !id.is_empty() => Err(refusal!(
            InvalidParameterParam,
            "`PrometheusCreationParam` and `ExistedPrometheusInstanceId` cannot be specified together. Either create a Prometheus instance or use an existing one.",
            "`PrometheusCreationParam` 与 `ExistedPrometheusInstanceId` 不能同时指定。请新建 Prometheus 实例或使用已有实例，二者择一。"
        )),
        (Some(wanted), _) => {
            if let Some(vpc) = vpc {
                check_subnet(vpc, &wanted.subnet_id)?;
            }
            let days = wanted.data_retention;
            let retention_days = u32::try_from(days).map_err(|_| Error::wrong_value(days, "DataRetention"))?;
            Ok(Some(PrometheusChoice::New(NewPrometheus {
                subnet_id: wanted.subnet_id,
                retention_days,
                grafana_user: wanted.grafana_user_name,
                grafana_password: Zeroizing::new(wanted.grafana_password),
            })))
        }
    }
}

impl Service {
    /// Validates the choice, and returns the settings and the writes that it needs.
    pub(crate) async fn prepare_prometheus(
        &self,
        context: &Context,
        watch: &PrometheusChoice,
    ) -> Result<(Option<MonitorSettings>, ExtraWrites), Error> {
        let (id, extra) = match watch {
            PrometheusChoice::Unwatched => return Ok((None, ExtraWrites::default())),
            PrometheusChoice::Existing(id) => self.use_existing_prometheus(context, id).await?,
            PrometheusChoice::New(wanted) => self.prepare_new_prometheus(context, wanted)?,
        };
        Ok((Some(MonitorSettings { prometheus: Some(id.into()) }), extra))
    }

    /// Finds a Prometheus that serves, and is the caller's own or an external one.
    async fn use_existing_prometheus(
        &self,
        context: &Context,
        text: &str,
    ) -> Result<(PrometheusId, ExtraWrites), Error> {
        context.require_effect(Effect::USES_PROMETHEUS, &context.prometheus_resource(text))?;
        let (id, extra) = self.pin_prometheus(context, text).await?;
        match self.view.prometheus_status(&id) {
            Some(status) if status.serves() => Ok((id, extra)),
            Some(status) => {
                let (phase, reason) = (status.phase.as_str(), &status.reason);
                Err(status_error(
                    text,
                    text!([cause = reason.text()], "it is {phase} ({cause})", "当前状态为 {phase}（{cause}）"),
                ))
            }
            None => Err(status_error(text, text!("it is being created", "实例正在创建"))),
        }
    }

    /// Finds a Prometheus that is the caller's own or an external one. The returned writes rewrite its record, so that
    /// a concurrent deletion must check the instances again.
    pub(crate) async fn pin_prometheus(
        &self,
        context: &Context,
        text: &str,
    ) -> Result<(PrometheusId, ExtraWrites), Error> {
        let unknown = || status_error(text, text!("it does not exist", "实例不存在"));
        let id = PrometheusId::parse(text).ok_or_else(unknown)?;
        let mut extra = ExtraWrites::default();
        if !self.prometheus.external.contains_key(&id) {
            let key = records::prometheus_key(&id);
            let record: Option<Record<Prometheus>> = records::get(self.store.as_ref(), &key)
                .await
                .map_err(|error| store_error("read a Prometheus instance", &error))?;
            let record = record.filter(|record| belongs_to_caller(context, &record.value)).ok_or_else(unknown)?;
            if record.value.deleting {
                return Err(status_error(text, text!("it is being deleted", "实例正在删除")));
            }
            extra.when.push(Compare::mod_revision(key, record.revision));
            extra.then.push(records::put_prometheus(&record.value));
        }
        Ok((id, extra))
    }

    fn prepare_new_prometheus(
        &self,
        context: &Context,
        wanted: &NewPrometheus,
    ) -> Result<(PrometheusId, ExtraWrites), Error> {
        context.require_effect(Effect::CREATES_PROMETHEUS, &context.prometheus_resource("*"))?;
        if !self.prometheus.can_run && !self.networks.uses(RuntimeKind::Process) {
            return Err(refusal!(
                UnsupportedOperation,
                "Cannot create a Prometheus instance (`PrometheusCreationParam`) on Kubernetes. Use the cluster's own Prometheus with `ExistedPrometheusInstanceId`. The Helm chart registers it if `monitoring.prometheusUrl` is set.",
                "不能在 Kubernetes 上创建 Prometheus 实例（`PrometheusCreationParam`）。请通过 `ExistedPrometheusInstanceId` 使用集群自己的 Prometheus。设置 `monitoring.prometheusUrl` 后，Helm chart 会登记该实例。"
            ));
        }
        if !self.prometheus.can_run {
            return Err(refusal!(
                UnsupportedOperation,
                "Cannot create a Prometheus instance (`PrometheusCreationParam`): the server has no Prometheus binary. Install the Debian package `prometheus`, or set `prometheus.binary` (CETCD_PROMETHEUS_BINARY).",
                "服务未找到 prometheus 程序，不能创建 Prometheus 实例（`PrometheusCreationParam`）。请安装 Debian 软件包 `prometheus`，或设置 `prometheus.binary`（CETCD_PROMETHEUS_BINARY）。"
            ));
        }
        if self.prometheus.grafana {
            context.require_effect(Effect::SETS_GRAFANA_PASSWORD, &context.prometheus_resource("*"))?;
        }
        let most = self.limits.instances_per_region;
        let count = self.view.prometheus_instances().iter().filter(|record| belongs_to_caller(context, record)).count();
        if count >= most {
            let place = self.region_phrase(&context.region);
            return Err(refusal!(
                ResourceInsufficient,
                [place],
                "The account has {count} Prometheus instances{place}, and the limit is {most}. Use an existing one in `ExistedPrometheusInstanceId`, or delete one with DeleteEtcdPrometheus.",
                "账号{place}已有 {count} 个 Prometheus 实例，上限为 {most}。请在 `ExistedPrometheusInstanceId` 中指定已有实例，或通过 DeleteEtcdPrometheus 删除。"
            )
            .with_suggested_action(Suggestion::DeletePrometheus, "DeleteEtcdPrometheus"));
        }
        let draw = || self.entropy.lowercase_alphanumeric(SECRET_LENGTH);
        let record = Prometheus {
            id: PrometheusId::generate(self.entropy.as_ref()),
            account: context.account.as_ref().to_owned(),
            region: context.region.as_ref().to_owned(),
            created_at: context.now,
            subnet_id: wanted.subnet_id.clone(),
            retention_days: wanted.retention_days,
            grafana_user: wanted.grafana_user.clone(),
            deleting: false,
        };
        let grafana_password = wanted.grafana_password.as_str().to_owned();
        let secrets = PrometheusSecrets { password: draw(), token: draw(), grafana_password };
        let extra = ExtraWrites {
            when: vec![Compare::absent(records::prometheus_key(&record.id))],
            then: vec![
                records::put_prometheus(&record),
                records::put_prometheus_secrets(&self.sealer, &record.id, &secrets),
            ],
        };
        Ok((record.id, extra))
    }
}

fn status_error(id: &str, cause: Text) -> Error {
    let named = PrometheusId::parse(id).map_or_else(String::new, |id| format!(" `{id}`"));
    refusal!(
        ResourceUnavailablePrometheusStatusError,
        [cause],
        "The Prometheus instance{named} cannot be used: {cause}. List the available ones with DescribeEtcdPrometheus.",
        "Prometheus 实例{named} 不可用：{cause}。可通过 DescribeEtcdPrometheus 查看可用实例。"
    )
    .with_suggested_action(Suggestion::ListPrometheus, "DescribeEtcdPrometheus")
}
