//! Refuses to start an empty instance under the name of a StatefulSet whose data still exists.
//!
//! A release that swaps Bitnami's etcd chart for ours keeps the name of its Service, so its clients would read an empty
//! etcd. Our chart refuses that itself, except when it is rendered without access to the cluster, as by Argo CD.

use cetcd_api::values::ClientAuth;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::{Error, client_auth, instance::Reconciler, schema::InstanceSpec};

/// Annotation: `true` starts an empty instance although the old claim exists.
const START_EMPTY_ANNOTATION: &str = "cetcd.io/start-empty";

/// The flags of `cetcd import` for an instance that a resource with this spec can take over.
fn import_flags(spec: &InstanceSpec) -> String {
    let mut flags = vec![format!("--version {}", spec.version)];
    flags.extend(spec.size.map(|size| format!("--size {size}")));
    flags.extend(spec.disk_size_gb.map(|size| format!("--disk-size {size}")));

    let choice = spec.client_auth.unwrap_or(ClientAuth::Certificate);
    flags.push(format!("--client-auth {}", choice.as_str()));
    if choice == ClientAuth::Password {
        flags.push("--password-stdin".to_owned());
    }
    if !client_auth::initial_security(spec).https {
        flags.push("--no-tls".to_owned());
    }
    flags.join(" ")
}

impl Reconciler<'_> {
    /// Fails if the new instance would be empty, unless the old claim is known to be absent.
    pub async fn check_old_claim(self) -> Result<(), Error> {
        let Self { round, resource } = self;
        let may_start_empty = resource.annotation(START_EMPTY_ANNOTATION) == Some("true");
        if may_start_empty || resource.spec.bootstrap.is_some() {
            return Ok(());
        }

        let (name, namespace) = (resource.name(), resource.namespace());
        let claim = format!("data-{name}-0");
        match round.client.get::<PersistentVolumeClaim>(namespace, &claim).await {
            Ok(None) => Ok(()),
            Ok(Some(_)) => Err(Error::OldClaim {
                name: name.to_owned(),
                namespace: namespace.to_owned(),
                flags: import_flags(&resource.spec),
            }),
            Err(error) => Err(Error::from(error).with_advice(
                "No instance is created until cetcd can check that this PVC has no data of an earlier etcd. It needs \
                 the permission to get PVCs in this namespace.",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn flags(spec: Value) -> String {
        import_flags(&serde_json::from_value(spec).expect("a spec"))
    }

    #[test]
    fn the_import_gets_the_settings_that_cannot_change_later() {
        assert_eq!(flags(json!({ "version": "v3.6.18" })), "--version v3.6.18 --client-auth certificate");

        let tls = json!({ "enabled": false });
        let spec = json!({ "version": "v3.5.37", "size": 1, "diskSizeGB": 9, "clientAuth": "password", "tls": tls });
        assert_eq!(
            flags(spec),
            "--version v3.5.37 --size 1 --disk-size 9 --client-auth password --password-stdin --no-tls"
        );
    }
}
