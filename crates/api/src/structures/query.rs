//! Filters, regions, versions and subnets.

structure! {
    /// A filter for a list. An item must match every filter, and it matches a filter if it has any of the filter's
    /// values.
    in Filter {
        /// Name of the attribute to filter by.
        "Name" name: String => length(1, 64), example("instance-id");
        /// 1 to 100 values to match.
        "Values" values: Vec<String> => items(1, 100), example("[\"abc\"]");
    }
}

structure! {
    /// A region.
    out RegionInstance {
        /// Code of the region.
        "RegionName" region_name: Option<String> => example("ap-guangzhou");
        /// Numeric ID of the region.
        "RegionId" region_id: Option<i64> => example("1");
        /// Status of the region.
        "Status" status: Option<String> => example("ALL");
        /// The optional features of the region, as a JSON object of booleans in a string: Billing, CustomNetworks,
        /// CustomRegions, Grafana, Kubernetes, Prometheus, PublicAddress, ReadKeys, Silences and WriteKeys.
        "FeatureGates" feature_gates: Option<String> => example("ALL");
        /// Short code of the region.
        "Alias" alias: Option<String> => example("gz");
        /// A note about the region.
        "Remark" remark: Option<String> => example("广州地域");
    }
}

structure! {
    /// An etcd version available for instances.
    out VersionInstance {
        /// Family of the version.
        "Name" name: Option<String> => example("etcd");
        /// The version.
        "Version" version: Option<String> => example("v3.4.13.tke.2");
        /// A note about the version.
        "Remark" remark: Option<String> => example("");
    }
}

structure! {
    /// A subnet available for instances and their members. This structure is a cetcd extension.
    out EtcdSubnet {
        /// ID of the VPC that the subnet belongs to.
        "VpcId" vpc_id: String => example("vpc-abcd1234");
        /// ID of the subnet.
        "SubnetId" subnet_id: String => example("subnet-abcd1234");
        /// Availability zone of the subnet.
        "Zone" zone: String => example("ap-guangzhou-1");
        /// Whether the server can keep a WAL archive of an instance in this subnet.
        "ArchiveSupported" archive_supported: Option<bool> => example("true");
        /// Whether the server's setting `backup.archive` gives new instances a WAL archive.
        "ArchiveByDefault" archive_by_default: Option<bool> => example("true");
        /// The etcd version that the CLI and the console choose for a new instance in this subnet.
        "DefaultVersion" default_version: Option<String> => example("v3.6.18");
    }
}
