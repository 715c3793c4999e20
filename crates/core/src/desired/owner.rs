//! Instances that a custom resource describes, and which of their settings it owns.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    InstanceId,
    desired::{
        instance::Spec,
        policy::{DEFAULT_POLICY, Policy},
    },
};

/// The `EtcdInstance` that created an instance or took it over.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent stored facts")]
pub struct Owner {
    /// `namespace/name`. The name is empty until a resource takes an assigned instance over.
    pub name: String,
    /// The resource was deleted, and the instance retained. A resource of the same name takes it over again.
    pub released: bool,
    /// An administrator gave the instance to the namespace.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub assigned: bool,
    /// The optional fields that the resource sets.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub fields: BTreeSet<Field>,
    /// Whether the resource also sets [`Field::StorageClass`]. This is stored separately, because earlier releases also
    /// read owners and could not parse that name in `fields`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sets_storage_class: bool,
    /// Whether the resource has `spec.users`. It is no [`Field`] for the same reason.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lists_users: bool,
    /// The restores in place. They outlive a resource, so that one with the same manifest does not repeat them.
    #[serde(default, skip_serializing_if = "Restores::is_empty")]
    pub restores: Restores,
    /// The resource's `spec.restore` as JSON, if it named a future moment or a backup that did not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub premature_restore: Option<String>,
}

/// The restores in place of an instance that has an owner. Unlike the request itself, a cancellation does not revert them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Restores {
    /// How many were accepted, from any caller.
    pub count: u64,
    /// The last one that the resource requested.
    pub own: Option<OwnRestore>,
    /// The instance from whose backup this instance was created. It is kept here because the first restore in place
    /// replaces the original restore request.
    pub origin: Option<InstanceId>,
}

/// A restore that a resource requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnRestore {
    /// [`Restores::count`] after it was accepted.
    pub number: u64,
    /// [`crate::desired::instance::Restore::id`].
    pub id: String,
}

impl Restores {
    fn is_empty(&self) -> bool {
        self.count == 0
    }
}

/// The namespace in a resource's `namespace/name`.
pub fn namespace_of(name: &str) -> &str {
    name.split_once('/').map_or(name, |(namespace, _)| namespace)
}

macro_rules! fields {
    ($($field:ident = $path:literal,)+) => {
        /// A field of an `EtcdInstance` that the API could change too.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Field {
            $(#[doc = concat!("`spec.", $path, "`.")] #[serde(rename = $path)] $field,)+
        }

        impl Field {
            /// Every field.
            pub const ALL: &'static [Self] = &[$(Self::$field),+];

            /// The path below the resource's `spec`, with dots.
            pub fn path(self) -> &'static str {
                match self {
                    $(Self::$field => $path,)+
                }
            }
        }
    };
}

fields! {
    Version = "version",
    Size = "size",
    DiskSize = "diskSizeGB",
    Subnets = "subnetIds",
    Resources = "resources",
    Pods = "pods",
    StorageClass = "storageClass",
    ServiceAnnotations = "serviceAnnotations",
    Compaction = "compaction",
    MaxRequestBytes = "tuning.maxRequestBytes",
    MaxTxnOps = "tuning.maxTxnOps",
    SnapshotCount = "tuning.snapshotCount",
    HeartbeatInterval = "tuning.heartbeatIntervalMs",
    ElectionTimeout = "tuning.electionTimeoutMs",
    LeaseCheckpoints = "tuning.leaseCheckpoints",
    Options = "options",
    Auth = "auth",
    Ca = "tls.caSecret",
    Hibernate = "hibernate",
    MaintenanceWindow = "maintenanceWindow",
    Archive = "archive",
    BackupInterval = "backup.intervalSeconds",
    KeepLast = "backup.keepLast",
    KeepHourly = "backup.keepHourly",
    KeepDaily = "backup.keepDaily",
    KeepWeekly = "backup.keepWeekly",
}

impl Field {
    /// The fields that every resource has, because they are required or have a default.
    pub const ALWAYS_OWNED: [Self; 3] = [Self::Version, Self::Size, Self::DiskSize];

    /// Whether two desired states differ in this field.
    pub fn differs(self, one: &Spec, other: &Spec) -> bool {
        let (a, b) = (&one.cluster, &other.cluster);
        let (tuning_a, tuning_b) = (a.tuning.with_defaults(), b.tuning.with_defaults());
        match self {
            Self::Version => a.version != b.version || one.meta.auto_patch != other.meta.auto_patch,
            Self::Size => a.size != b.size,
            Self::DiskSize => a.disk_size_gb != b.disk_size_gb,
            Self::Subnets => a.subnet_ids != b.subnet_ids,
            Self::Resources => a.resources != b.resources,
            Self::Pods => a.pod_settings != b.pod_settings,
            Self::StorageClass => a.storage_class != b.storage_class,
            Self::ServiceAnnotations => a.service_annotations != b.service_annotations,
            Self::Compaction => {
                a.auto_compaction != b.auto_compaction || one.has_history_budget() != other.has_history_budget()
            }
            Self::MaxRequestBytes => tuning_a.max_request_bytes != tuning_b.max_request_bytes,
            Self::MaxTxnOps => tuning_a.max_txn_ops != tuning_b.max_txn_ops,
            Self::SnapshotCount => tuning_a.snapshot_count != tuning_b.snapshot_count,
            Self::HeartbeatInterval => tuning_a.heartbeat_interval != tuning_b.heartbeat_interval,
            Self::ElectionTimeout => tuning_a.election_timeout != tuning_b.election_timeout,
            Self::LeaseCheckpoints => tuning_a.lease_checkpoints != tuning_b.lease_checkpoints,
            Self::Options => a.options != b.options,
            Self::Auth => (a.auth.enabled, a.auth.password_generation) != (b.auth.enabled, b.auth.password_generation),
            // API users may still end the overlap of a rotation, and skip the backup of a hibernation.
            Self::Ca => one.requests.credentials.rotations != other.requests.credentials.rotations,
            Self::Hibernate => a.hibernate.is_some() != b.hibernate.is_some(),
            Self::Archive => {
                (one.meta.archive_days, one.meta.archive_max_mib)
                    != (other.meta.archive_days, other.meta.archive_max_mib)
            }
            Self::MaintenanceWindow => one.meta.window != other.meta.window,
            Self::BackupInterval | Self::KeepLast | Self::KeepHourly | Self::KeepDaily | Self::KeepWeekly => false,
        }
    }

    /// The value in a backup policy. `None` for fields that are not about backups.
    fn value_in_policy(self, policy: &Policy) -> Option<u64> {
        match self {
            Self::BackupInterval => Some(policy.settings.interval_seconds),
            Self::KeepLast => Some(policy.settings.max_count.into()),
            Self::KeepHourly => Some(policy.tiers.hourly.into()),
            Self::KeepDaily => Some(policy.tiers.daily.into()),
            Self::KeepWeekly => Some(policy.tiers.weekly.into()),
            _ => None,
        }
    }
}

impl Owner {
    /// The resource `namespace/name`, which sets these optional fields.
    pub fn with_fields(name: String, mut fields: BTreeSet<Field>) -> Self {
        let sets_storage_class = fields.remove(&Field::StorageClass);
        Self { name, fields, sets_storage_class, ..Self::default() }
    }

    /// All the fields that the resource sets.
    pub fn owned_fields(&self) -> impl Iterator<Item = Field> {
        let optional = self.fields.iter().copied().chain(self.sets_storage_class.then_some(Field::StorageClass));
        Field::ALWAYS_OWNED.into_iter().chain(optional)
    }

    /// The owner of an instance that any resource in `namespace` may take over.
    pub fn assigned_to(namespace: &str) -> Self {
        Self { name: format!("{namespace}/"), released: true, assigned: true, ..Self::default() }
    }

    /// The resource's name without its namespace. `None` until a resource takes an assigned instance over.
    pub fn resource_name(&self) -> Option<&str> {
        self.name.split_once('/').map(|(_, name)| name).filter(|name| !name.is_empty())
    }

    /// Whether the instance has outlived its resource.
    pub fn is_retained(&self) -> bool {
        self.released && self.resource_name().is_some()
    }

    /// The first owned field that a change of the desired state alters.
    pub fn field_changed(&self, before: &Spec, after: &Spec) -> Option<Field> {
        self.owned_fields().find(|field| field.differs(before, after))
    }

    /// A name of the resource's Service that a change removes from the server certificate.
    pub fn service_name_removed<'a>(&self, before: &'a Spec, after: &Spec) -> Option<&'a str> {
        let (namespace, name) = self.name.split_once('/')?;
        let service = format!("{name}.{namespace}.svc.");
        let mut removed =
            before.cluster.custom_domains.iter().filter(|one| !after.cluster.custom_domains.contains(one));
        // `NAME`, `NAME.NAMESPACE`, `NAME.NAMESPACE.svc`, or that with the cluster's domain.
        removed.find(|one| service.starts_with(&format!("{one}.")) || one.starts_with(&service)).map(String::as_str)
    }

    /// The first owned field that a change of a backup policy alters. `after` is `None` if the policy is deleted.
    pub fn policy_field_changed(&self, before: &Policy, after: Option<&Policy>) -> Option<Field> {
        let differs = |field: &Field| {
            field.value_in_policy(before) != after.and_then(|after| field.value_in_policy(after))
                || (*field == Field::BackupInterval
                    && after.is_some_and(|after| after.time_of_day != before.time_of_day))
        };
        self.fields.iter().copied().find(differs).filter(|_| before.name == DEFAULT_POLICY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EtcdVersion, recorded::backup::testing::policy};

    fn owner(fields: &[Field]) -> Owner {
        Owner::with_fields("shop/orders".to_owned(), fields.iter().copied().collect())
    }

    #[test]
    fn only_the_fields_that_a_resource_sets_are_owned() {
        let before = Spec::new(EtcdVersion::new(3, 6, 17));
        let mut after = before.clone();
        after.cluster.tuning.max_txn_ops = Some(500);
        assert_eq!(owner(&[Field::SnapshotCount]).field_changed(&before, &after), None);
        assert_eq!(owner(&[Field::MaxTxnOps]).field_changed(&before, &after), Some(Field::MaxTxnOps));
        after.cluster.size = 3;
        assert_eq!(owner(&[]).field_changed(&before, &after), Some(Field::Size));
    }

    #[test]
    fn the_storage_class_is_owned_and_earlier_releases_read_it() {
        let (owner, before) = (owner(&[Field::StorageClass]), Spec::new(EtcdVersion::new(3, 6, 17)));
        let mut after = before.clone();
        after.cluster.storage_class = Some("fast".to_owned());
        assert_eq!(owner.field_changed(&before, &after), Some(Field::StorageClass));
        assert!(serde_json::json!(owner)["fields"].is_null());
    }

    #[test]
    fn only_the_names_of_the_service_must_stay() {
        let after = Spec::new(EtcdVersion::new(3, 6, 17));
        for (name, stays) in
            [("orders", true), ("orders.shop.svc.cluster.local", true), ("order", false), ("orders.example.com", false)]
        {
            let mut before = after.clone();
            before.cluster.custom_domains = vec![name.to_owned()];
            assert_eq!(owner(&[]).service_name_removed(&before, &after).is_some(), stays, "{name}");
        }
    }

    #[test]
    fn backup_fields_own_only_the_default_policy() {
        let (owner, default) = (owner(&[Field::Auth, Field::KeepLast]), policy(DEFAULT_POLICY, 3600, 24));
        assert_eq!(owner.policy_field_changed(&default, Some(&policy(DEFAULT_POLICY, 60, 24))), None);
        assert_eq!(owner.policy_field_changed(&default, Some(&policy(DEFAULT_POLICY, 3600, 1))), Some(Field::KeepLast));
        assert_eq!(owner.policy_field_changed(&default, None), Some(Field::KeepLast));
        assert_eq!(owner.policy_field_changed(&policy("nightly", 3600, 24), None), None);
    }

    #[test]
    fn an_owner_stored_without_fields_is_read() {
        let stored = serde_json::from_str::<Owner>(r#"{"name":"shop/orders","released":false}"#);
        assert_eq!(stored.ok(), Some(owner(&[])));
    }
}
