//! The choices for a new instance: regions, subnets, versions and the quota.

use cetcd_api::{
    Error, Text,
    actions::{
        DescribeEtcdAvailableVersions, DescribeEtcdAvailableVersionsRequest, DescribeEtcdAvailableVersionsResponse,
        DescribeEtcdQuota, DescribeEtcdQuotaRequest, DescribeEtcdQuotaResponse, DescribeEtcdRegions,
        DescribeEtcdRegionsRequest, DescribeEtcdRegionsResponse, DescribeEtcdSubnets, DescribeEtcdSubnetsRequest,
        DescribeEtcdSubnetsResponse,
    },
    structures::{EtcdSubnet, RegionInstance, VersionInstance},
    text,
};
use cetcd_core::{EtcdVersion, desired::network::Networks};
use serde_json::json;

use crate::{Context, Handler, KeyAccess, Service};

/// The cloud's public regions: code, number, short code, name.
pub(crate) const KNOWN_REGIONS: &[(&str, i64, &str, &str)] = &[
    ("ap-guangzhou", 1, "gz", "广州地域"),
    ("ap-shanghai", 4, "sh", "上海地域"),
    ("ap-hongkong", 5, "hk", "中国香港地域"),
    ("ap-shanghai-fsi", 7, "shjr", "上海金融地域"),
    ("ap-beijing", 8, "bj", "北京地域"),
    ("ap-singapore", 9, "sg", "新加坡地域"),
    ("ap-shenzhen-fsi", 11, "szjr", "深圳金融地域"),
    ("na-siliconvalley", 15, "usw", "硅谷地域"),
    ("ap-chengdu", 16, "cd", "成都地域"),
    ("eu-frankfurt", 17, "de", "法兰克福地域"),
    ("ap-seoul", 18, "kr", "首尔地域"),
    ("ap-chongqing", 19, "cq", "重庆地域"),
    ("na-ashburn", 22, "use", "弗吉尼亚地域"),
    ("ap-bangkok", 23, "th", "曼谷地域"),
    ("ap-tokyo", 25, "jp", "东京地域"),
    ("ap-nanjing", 33, "nj", "南京地域"),
    ("ap-jakarta", 72, "jkt", "雅加达地域"),
    ("sa-saopaulo", 74, "sao", "圣保罗地域"),
];

impl Handler<DescribeEtcdRegions> for Service {
    async fn handle(
        &self,
        _context: &Context,
        _request: DescribeEtcdRegionsRequest,
    ) -> Result<DescribeEtcdRegionsResponse, Error> {
        let gates = self.feature_gates();
        Ok(DescribeEtcdRegionsResponse {
            regions: Some(self.regions.iter().map(|name| to_api_region(name, &gates)).collect()),
        })
    }
}

impl Service {
    /// The words that name a region in a message, in English and in Chinese. They are empty for the default region of a
    /// server without configured regions.
    pub(crate) fn region_phrase(&self, region: &str) -> Text {
        if self.regions == cetcd_api::REGIONS && region == "ap-guangzhou" {
            return Text::default();
        }
        text!(" in the region `{region}`", "在地域 `{region}` ")
    }

    /// Returns a JSON object of the features that depend on the server's settings. They are the same in every region.
    fn feature_gates(&self) -> String {
        let has_kubernetes = !self.images.is_empty();
        json!({
            "Billing": !self.charging.prices.currency.is_empty() || self.charging.deletes_expired,
            "CustomNetworks": *self.networks != Networks::default(),
            "CustomRegions": self.regions != cetcd_api::REGIONS,
            "Grafana": self.prometheus.can_run && self.prometheus.grafana,
            "Kubernetes": has_kubernetes,
            "Prometheus": self.prometheus.can_run,
            // On Kubernetes, a load balancer provides the address.
            "PublicAddress": self.limits.public_ports > 0 || has_kubernetes,
            "ReadKeys": self.key_access >= Some(KeyAccess::Read),
            "Silences": self.alertmanager.is_some(),
            "WriteKeys": self.key_access >= Some(KeyAccess::Write),
        })
        .to_string()
    }
}

/// A custom region has no number and no short code.
fn to_api_region(name: &str, feature_gates: &str) -> RegionInstance {
    let known = KNOWN_REGIONS.iter().find(|known| known.0 == name);
    RegionInstance {
        region_name: Some(name.to_owned()),
        region_id: known.map(|known| known.1),
        status: Some("ALL".to_owned()),
        feature_gates: Some(feature_gates.to_owned()),
        alias: known.map(|known| known.2.to_owned()),
        remark: known.map(|known| known.3.to_owned()),
    }
}

impl Service {
    /// Whether members can run the version without a download by cetcd.
    pub(crate) fn is_installed(&self, version: &EtcdVersion) -> bool {
        self.images.contains(version) || self.versions.binaries(version).is_some()
    }
}

impl Handler<DescribeEtcdAvailableVersions> for Service {
    /// Newest first. The remark says whether the version is on the machine already.
    async fn handle(
        &self,
        _context: &Context,
        _request: DescribeEtcdAvailableVersionsRequest,
    ) -> Result<DescribeEtcdAvailableVersionsResponse, Error> {
        let shown = |version: EtcdVersion| VersionInstance {
            name: Some("etcd".to_owned()),
            version: Some(version.to_string()),
            remark: Some(if self.is_installed(&version) { "installed" } else { "downloadable" }.to_owned()),
        };
        Ok(DescribeEtcdAvailableVersionsResponse {
            versions: Some(self.offered_versions().into_iter().map(shown).collect()),
        })
    }
}

impl Handler<DescribeEtcdQuota> for Service {
    async fn handle(
        &self,
        _context: &Context,
        _request: DescribeEtcdQuotaRequest,
    ) -> Result<DescribeEtcdQuotaResponse, Error> {
        Ok(DescribeEtcdQuotaResponse { quota_limit: self.limits.instances_per_region as u64 })
    }
}

impl Handler<DescribeEtcdSubnets> for Service {
    async fn handle(
        &self,
        context: &Context,
        _request: DescribeEtcdSubnetsRequest,
    ) -> Result<DescribeEtcdSubnetsResponse, Error> {
        let here = self.networks.0.iter().filter(|vpc| vpc.region.as_deref().is_none_or(|r| r == &*context.region));
        let mut subnets = Vec::new();
        for vpc in here.collect::<Vec<_>>() {
            let default_version = self.default_version(vpc.on_kubernetes().is_some()).await;
            subnets.extend(vpc.subnets.iter().map(|subnet| EtcdSubnet {
                vpc_id: vpc.id.clone(),
                subnet_id: subnet.id.clone(),
                zone: format!("{}-{}", context.region, subnet.zone),
                archive_by_default: Some(self.archives_by_default()),
                archive_supported: Some(self.can_archive(vpc.on_kubernetes().is_some())),
                default_version: default_version.as_ref().map(EtcdVersion::to_string),
            }));
        }
        Ok(DescribeEtcdSubnetsResponse { subnets: Some(subnets) })
    }
}
