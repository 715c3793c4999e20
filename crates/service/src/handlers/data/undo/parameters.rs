//! Parses the parameters that DescribeEtcdUndo and UndoEtcdKeys share.

use cetcd_api::{
    Error,
    actions::{DescribeEtcdUndoRequest, UndoEtcdKeysRequest},
    text,
};
use cetcd_history::KeySelector;
use cetcd_kube_storage::{layout::DEFAULT_ROOT, name::Pattern, undo::Subject};
use cetcd_undo::{Options, Selection, Skip};

use super::super::{changes::LiveCluster, clusters::unresponsive_error, etcd_users::invalid_parameter, history};

/// The request that applies a preview. A revision that is not given is 0.
pub(super) fn apply_request_from_preview(request: &DescribeEtcdUndoRequest) -> UndoEtcdKeysRequest {
    let request = request.clone();
    UndoEtcdKeysRequest {
        instance_id: request.instance_id,
        key: request.key,
        prefix: request.prefix,
        keep_new: request.keep_new,
        drop_leases: request.drop_leases,
        after: request.after,
        namespace: request.namespace,
        object: request.object,
        change_ids: request.change_ids,
        exclude: request.exclude,
        only_deleted: request.only_deleted,
        snapshot_name: request.snapshot_name,
        order: request.order,
        allow: request.allow,
        reverse: request.reverse,
        timeline: request.timeline,
        revision: request.revision.unwrap_or(0),
        preview_revision: request.preview_revision.unwrap_or(0),
        based_on: None,
    }
}

/// An empty text counts as absent.
pub(super) fn non_empty(text: Option<&String>) -> Option<&str> {
    text.map(String::as_str).filter(|text| !text.is_empty())
}

fn has_changes(request: &UndoEtcdKeysRequest) -> bool {
    request.change_ids.as_ref().is_some_and(|ids| !ids.is_empty())
}

fn allows(request: &UndoEtcdKeysRequest, word: &str) -> bool {
    request.allow.iter().flatten().any(|allowed| allowed == word)
}

pub(super) fn allows_no_room(request: &UndoEtcdKeysRequest) -> bool {
    allows(request, "no-room")
}

pub(super) async fn parse_selection(
    request: &UndoEtcdKeysRequest,
    cluster: LiveCluster<'_>,
) -> Result<Selection, Error> {
    let bad_object = || {
        invalid_parameter(
            "Object",
            text!("must be KIND/NAME, such as deployment/web", "应为 KIND/NAME，例如 deployment/web"),
        )
    };
    let object = non_empty(request.object.as_ref())
        .map(|text| Pattern::parse(text).filter(|one| one.name.is_some()).ok_or_else(bad_object));
    let namespace = non_empty(request.namespace.as_ref()).map(str::to_owned);
    if namespace.as_ref().is_some_and(|name| name.contains('/')) {
        return Err(invalid_parameter(
            "Namespace",
            text!("must be the name of a namespace, such as shop", "应为命名空间的名称，例如 shop"),
        ));
    }
    let subject = Subject::new(object.transpose()?, namespace);
    match (subject, history::parse_key_selection(request.key.as_deref(), request.prefix.as_deref())?) {
        (None, KeySelector::One(key)) => Ok(Selection::Key(key)),
        (None, keys) if keys.lowest_key().is_empty() && !has_changes(request) => Err(invalid_parameter(
            "Prefix",
            text!(
                "give a change, a key, a prefix that is not empty, a namespace or an object",
                "请提供变更、键、非空的前缀、命名空间或对象"
            ),
        )),
        (None, keys) => Ok(Selection::Prefix(keys.lowest_key().to_vec())),
        (Some(_), KeySelector::One(_)) => Err(invalid_parameter(
            "Key",
            text!("cannot be combined with `Namespace` or `Object`", "不能与 `Namespace` 或 `Object` 同时使用"),
        )),
        (Some(subject), keys) => {
            Ok(Selection::Objects(subject, resolve_kubernetes_root(keys.lowest_key(), cluster).await?))
        }
    }
}

/// The Kubernetes root that `prefix` names. Without a prefix, this is the only root in the etcd cluster.
async fn resolve_kubernetes_root(prefix: &[u8], cluster: LiveCluster<'_>) -> Result<Vec<u8>, Error> {
    let LiveCluster { id, live, through, .. } = cluster;
    if !prefix.is_empty() {
        let root = [prefix.strip_suffix(b"/").unwrap_or(prefix), b"/"].concat();
        let above = cetcd_undo::roots::find_root_of_key(live, through, &root)
            .await
            .map_err(|error| unresponsive_error(id, &error))?;
        if above.is_some_and(|above| above != root) {
            return Err(invalid_parameter(
                "Prefix",
                text!(
                    "with a namespace or an object, it can only be the API server's --etcd-prefix. To leave out objects, use --exclude",
                    "与命名空间或对象同时使用时，只能是 API 服务器的 --etcd-prefix。如需排除对象，请使用 --exclude"
                ),
            ));
        }
        return Ok(root);
    }
    let mut roots = cetcd_undo::roots::find(live, through).await.map_err(|error| unresponsive_error(id, &error))?;
    if roots.len() > 1 {
        let names = roots.iter().take(10).map(|root| cetcd_etcd::keyspace::escape(root)).collect::<Vec<_>>().join(", ");
        return Err(invalid_parameter(
            "Prefix",
            text!(
                "several Kubernetes clusters use this instance. Choose one with --prefix: {names}",
                "有多个 Kubernetes 集群使用此实例，请用 --prefix 选择其一：{names}"
            ),
        ));
    }
    Ok(roots.pop().unwrap_or_else(|| DEFAULT_ROOT.to_vec()))
}

pub(super) fn parse_options(request: &UndoEtcdKeysRequest, selection: &Selection) -> Result<Options, Error> {
    let bad_pattern = || {
        invalid_parameter(
            "Exclude",
            text!(
                "must be KIND or KIND/NAME, such as jobs or secret/old",
                "应为 KIND 或 KIND/NAME，例如 jobs 或 secret/old"
            ),
        )
    };
    let has_subject = matches!(selection, Selection::Objects(..));
    Ok(Options {
        keep_new: request.keep_new == Some(true),
        drop_leases: request.drop_leases == Some(true),
        only_deleted: has_subject && !has_changes(request) || request.only_deleted == Some(true),
        by_dependencies: has_subject || has_changes(request) || request.order.as_deref() == Some("dependencies"),
        exclude: request
            .exclude
            .iter()
            .flatten()
            .map(|text| Pattern::parse(text).ok_or_else(bad_pattern))
            .collect::<Result<_, _>>()?,
        allow: Skip::overridable_reasons().filter(|skip| allows(request, skip.as_str())).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_declares_every_reason_that_can_be_overridden() {
        let declared = UndoEtcdKeysRequest::FIELDS.iter().find(|field| field.name == "Allow").expect("declared").values;
        assert_eq!(
            declared,
            ["no-room"].into_iter().chain(Skip::overridable_reasons().map(Skip::as_str)).collect::<Vec<_>>()
        );
    }
}
