//! Resources by name: `qcs::cetcd:{region}:uin/{account}:instance/{InstanceId}`.

use std::fmt;

use cetcd_api::{
    Action as _, ActionInfo, Product, Target,
    actions::{CreateSignInCode, GetFederationToken},
};
use cetcd_text::{Text, text};

use crate::pattern::Pattern;
use crate::{Error, Inventory};

/// The resource types that a policy can name, each with the `/` that its IDs follow.
const TYPES: [&str; 4] = ["instance/", "prometheus/", ROLE_BY_ID, ROLE_BY_NAME];
const ROLE_BY_ID: &str = "role/";
const ROLE_BY_NAME: &str = "roleName/";

/// A pattern that matches this text matches the ID of every instance.
const ANY_INSTANCE_ID: &str = "instance/etcd-*";

/// Actions that describe what the server offers. An allow on any resource permits them, and only a deny on `*` refuses
/// them.
const ACTIONS_WITHOUT_RESOURCE: [&str; 4] =
    ["DescribeEtcdAvailableVersions", "DescribeEtcdQuota", "DescribeEtcdRegions", "DescribeEtcdSubnets"];

/// Returns true if an allow of `action` applies whatever resources the statement names.
pub(crate) fn has_no_resource(action: &ActionInfo) -> bool {
    action.target == Target::Caller || ACTIONS_WITHOUT_RESOURCE.contains(&action.name)
}

/// Returns true if `action` needs no allow, but an explicit deny on the whole service refuses it.
///
/// The other actions about the caller cannot be denied. `GetCallerIdentity` and `EndCallerSession` grant nothing, a
/// caller who is signing in has no policies yet, and `ApproveDeviceSignIn` only copies the caller's own session.
pub fn is_allowed_unless_denied(action: &ActionInfo) -> bool {
    [CreateSignInCode::INFO.name, GetFederationToken::INFO.name].contains(&action.name)
}

/// The resource that an action applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    service: &'static str,
    region: String,
    account: String,
    path: String,
    /// Other names of the same resource. A statement applies if it matches any name.
    aliases: Vec<Resource>,
}

impl Resource {
    /// An instance. The ID `*` stands for one that does not exist yet, which only a pattern for all instances matches.
    pub fn instance(region: &str, account: &str, id: &str) -> Self {
        Self::cetcd(region, account, format!("instance/{id}"))
    }

    /// A Prometheus instance.
    pub fn prometheus(region: &str, account: &str, id: &str) -> Self {
        Self::cetcd(region, account, format!("prometheus/{id}"))
    }

    /// A role, by its name. Roles have no region.
    pub fn role_named(account: &str, name: &str) -> Self {
        Self { service: Product::Cam.name(), ..Self::cetcd("", account, format!("{ROLE_BY_NAME}{name}")) }
    }

    /// A role, by its ID.
    pub fn role(account: &str, id: u64) -> Self {
        Self { service: Product::Cam.name(), ..Self::cetcd("", account, format!("{ROLE_BY_ID}{id}")) }
    }

    /// The ID of the instance, if this resource is one. It comes from a request, so it may be any text.
    pub fn instance_id(&self) -> Option<&str> {
        self.path.strip_prefix("instance/")
    }

    /// Adds another name of the same resource. Messages show only the first name.
    #[must_use]
    pub fn with_alias(mut self, alias: Self) -> Self {
        self.aliases.push(alias);
        self
    }

    /// All of `account`'s resources in a service. Only a pattern for all resources matches it.
    pub fn everything(service: &'static str, region: &str, account: &str) -> Self {
        Self { service, ..Self::cetcd(region, account, "*".to_owned()) }
    }

    /// Returns this resource with a wildcard in the form of the ID that it has or will get, such as `instance/etcd-*`.
    /// Returns `None` unless it is a new instance, a new Prometheus instance or a role that is given by name.
    pub(crate) fn with_any_id(&self) -> Option<Self> {
        let path = match self.path.as_str() {
            "instance/*" => ANY_INSTANCE_ID,
            "prometheus/*" => "prometheus/prom-*",
            path if path.starts_with(ROLE_BY_NAME) => "role/*",
            _ => return None,
        };
        Some(Self { service: self.service, ..Self::cetcd(&self.region, &self.account, path.to_owned()) })
    }

    fn cetcd(region: &str, account: &str, path: String) -> Self {
        Self { service: "cetcd", region: region.to_owned(), account: account.to_owned(), path, aliases: Vec::new() }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, region, account, path, .. } = self;
        write!(formatter, "qcs::{service}:{region}:uin/{account}:{path}")
    }
}

/// A kind of resource that requests are authorized on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Instance,
    NewInstance,
    Prometheus,
    Role,
    /// A role of another account, which can only be assumed.
    ForeignRole,
    Account(Product),
    /// Matched only by the resource `*`.
    Everything,
}

impl Kind {
    pub(crate) const ALL: [Self; 9] = [
        Self::Instance,
        Self::NewInstance,
        Self::Prometheus,
        Self::Role,
        Self::ForeignRole,
        Self::Account(Product::Cetcd),
        Self::Account(Product::Cam),
        Self::Account(Product::Sts),
        Self::Everything,
    ];

    /// Returns true if `action` is authorized on this kind of resource.
    pub(crate) fn is_target_of(self, action: &ActionInfo) -> bool {
        if ACTIONS_WITHOUT_RESOURCE.contains(&action.name) {
            return self == Self::Everything;
        }
        match (self, action.target) {
            (Self::Instance, Target::Instance(_) | Target::Each)
            | (Self::NewInstance, Target::NewInstance)
            | (Self::Prometheus, Target::Prometheus(_) | Target::Each)
            | (Self::Role, Target::Role(_)) => true,
            (Self::ForeignRole, Target::Role(_)) => action.product == Product::Sts,
            (Self::Account(product), Target::Account | Target::Role(_)) => action.product == product,
            (Self::Account(product), Target::Caller) => action.product == product && is_allowed_unless_denied(action),
            _ => false,
        }
    }

    /// A resource of this kind, for messages.
    pub(crate) const fn example(self) -> &'static str {
        match self {
            Self::Instance => "qcs::cetcd:::instance/etcd-abcd1234",
            Self::NewInstance => "qcs::cetcd:::instance/*",
            Self::Prometheus => "qcs::cetcd:::prometheus/prom-abcd1234",
            Self::Role | Self::ForeignRole => "qcs::cam:::roleName/deployer",
            Self::Account(_) | Self::Everything => "*",
        }
    }
}

/// One entry of a statement's `resource`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ResourcePattern {
    All,
    Named { service: Pattern, region: Pattern, account: Pattern, path: Pattern },
}

impl ResourcePattern {
    /// Returns `None` for a name that no resource can have, with which the statement would silently do nothing.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self::All);
        }
        let parts: Vec<&str> = text.splitn(6, ':').collect();
        let &["qcs", "", service, region, account, path] = &parts[..] else { return None };
        let (service, any) =
            (Pattern::new(service), |text: &str| Pattern::new(if text.is_empty() { "*" } else { text }));
        let is_ours = Product::ALL.iter().any(|product| service.matches(product.name()));
        let is_account = ["", "*"].contains(&account) || account.starts_with("uin/");
        let is_path = path == "*" || TYPES.iter().any(|kind| path.starts_with(kind) && path.len() > kind.len());
        (is_ours && is_account && is_path).then(|| Self::Named {
            service,
            region: any(region),
            account: any(account),
            path: Pattern::new(path),
        })
    }

    pub(crate) fn matches(&self, resource: &Resource) -> bool {
        match self {
            Self::All => true,
            Self::Named { service, region, account, path } => {
                let is_match = service.matches(resource.service)
                    && region.matches(&resource.region)
                    && account.matches(&format!("uin/{}", resource.account))
                    && path.matches(&resource.path);
                is_match || resource.aliases.iter().any(|alias| self.matches(alias))
            }
        }
    }

    /// Returns true if a request for `region` can match.
    pub(crate) fn includes_region(&self, region: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named { region: pattern, .. } => pattern.matches(region),
        }
    }

    /// Returns true if the last part has no wildcard.
    pub(crate) fn names_single_resource(&self) -> bool {
        matches!(self, Self::Named { path, .. } if !path.as_str().contains('*'))
    }

    /// Returns true if the last part matches the ID of every instance.
    pub(crate) fn includes_every_instance(&self) -> bool {
        match self {
            Self::All => true,
            Self::Named { path, .. } => path.matches(ANY_INSTANCE_ID),
        }
    }

    /// The kinds of resources that can match in a policy of the account `owner`.
    pub(crate) fn matchable_kinds(&self, owner: &str) -> Vec<Kind> {
        let Self::Named { service, region, account, path } = self else { return Kind::ALL.into() };
        let is_own = account.matches(&format!("uin/{owner}"));
        let is_in = |product: Product| is_own && service.matches(product.name());
        let is_numeric = |id: &str| id.bytes().all(|byte| byte.is_ascii_digit() || byte == b'*');
        let is_role_path = path.as_str() == "*"
            || path.as_str().starts_with(ROLE_BY_NAME)
            || path.as_str().strip_prefix(ROLE_BY_ID).is_some_and(is_numeric);
        let is_role = is_role_path && service.matches(Product::Cam.name()) && region.matches("");
        let can_match = |kind: &Kind| match *kind {
            Kind::Instance => is_in(Product::Cetcd) && path.can_match_id("instance/etcd-"),
            Kind::NewInstance => is_in(Product::Cetcd) && path.matches("instance/*"),
            Kind::Prometheus => is_in(Product::Cetcd) && path.can_match_id("prometheus/prom-"),
            Kind::Role => is_role && is_own,
            Kind::ForeignRole => is_role && account.can_match_uin(),
            Kind::Account(product) => is_in(product) && path.as_str() == "*",
            Kind::Everything => false,
        };
        Kind::ALL.into_iter().filter(can_match).collect()
    }

    /// Refuses a resource, written as `name` at `place`, that no request can match.
    pub(crate) fn check(&self, place: &str, name: &str, inventory: &Inventory) -> Result<(), Error> {
        let Self::Named { region, account, path, .. } = self else { return Ok(()) };
        if Pattern::new(name).has_space_or_invisible() {
            return Err(Error::Misspelt { place: place.to_owned(), value: name.to_owned() });
        }
        if !inventory.request_regions().any(|served| region.matches(served)) {
            return Err(Error::never_matches(place, name, inventory.region_advice()));
        }
        if !self.matchable_kinds(&inventory.account).is_empty() {
            return self.check_instances(place, name, inventory);
        }
        if [ROLE_BY_ID, ROLE_BY_NAME].iter().any(|prefix| path.as_str().starts_with(prefix)) {
            let advice = Text::new(
                "Write a role as `qcs::cam::uin/ACCOUNT:roleName/NAME` or `qcs::cam::uin/ACCOUNT:role/ID`, without a region.",
                "角色应写作 `qcs::cam::uin/ACCOUNT:roleName/NAME` 或 `qcs::cam::uin/ACCOUNT:role/ID`，且不带地域。",
            );
            Err(Error::never_matches(place, name, advice))
        } else if account.matches(&format!("uin/{}", inventory.account)) {
            Err(Error::NotAnId { place: place.to_owned(), resource: name.to_owned() })
        } else {
            Err(Error::OtherAccount { account: inventory.account.clone(), resource: name.to_owned() })
        }
    }

    /// Refuses an instance in the wrong region, and a name that looks like an ID, such as `etcd-postgres`.
    fn check_instances(&self, place: &str, name: &str, inventory: &Inventory) -> Result<(), Error> {
        let Self::Named { region, path, .. } = self else { return Ok(()) };
        let Some(id) = path.as_str().strip_prefix("instance/").map(Pattern::new) else { return Ok(()) };
        let advice = match inventory.instances.iter().find(|instance| id.matches(&instance.id)) {
            Some(instance) if self.names_single_resource() && !region.matches(&instance.region) => {
                let region = &instance.region;
                text!(
                    "That instance is in `{region}`. Use that region, or leave the region empty.",
                    "该实例位于 `{region}`。请使用该地域，或将地域留空。"
                )
            }
            Some(_) => return Ok(()),
            None => {
                let Some(instance) = inventory.instances.iter().find(|instance| id.matches(&instance.name)) else {
                    return Ok(());
                };
                let (name, id) = (&instance.name, &instance.id);
                text!(
                    "A resource names an instance by its ID, not by its name. The ID of `{name}` is `{id}`.",
                    "资源须用实例 ID 而非名称指定。`{name}` 的实例 ID 是 `{id}`。"
                )
            }
        };
        Err(Error::never_matches(place, name, advice))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn fits(pattern: &str) -> bool {
        ResourcePattern::parse(pattern).unwrap().matches(&Resource::instance(
            "ap-guangzhou",
            "100000000001",
            "etcd-abcd1234",
        ))
    }

    #[test]
    fn an_instance_is_named_as_the_cloud_names_it() {
        let name = Resource::instance("ap-guangzhou", "100000000001", "etcd-abcd1234").to_string();
        assert_eq!(name, "qcs::cetcd:ap-guangzhou:uin/100000000001:instance/etcd-abcd1234");
        assert!(fits(&name));
    }

    #[test]
    fn an_empty_region_or_account_means_any() {
        assert!(fits("qcs::cetcd:::instance/etcd-abcd1234"));
        assert!(fits("qcs::cetcd:ap-*:uin/*:instance/etcd-*") && fits("qcs::cetcd:*:*:*"));
        assert!(!fits("qcs::cetcd:ap-shanghai::instance/*") && !fits("qcs::cam:::*"));
        assert!(!fits("qcs::cetcd::uin/100000000002:instance/*") && !fits("qcs::cetcd:::prometheus/*"));
    }

    #[test]
    fn an_instance_that_does_not_exist_yet_is_meant_by_all_instances_only() {
        let new = Resource::instance("ap-guangzhou", "100000000001", "*");
        assert!(ResourcePattern::parse("qcs::cetcd:::instance/*").unwrap().matches(&new));
        assert!(!ResourcePattern::parse("qcs::cetcd:::instance/etcd-abcd1234").unwrap().matches(&new));
    }

    #[test]
    fn role_matches_by_any_of_its_names() {
        let role = Resource::role_named("100000000001", "deployer").with_alias(Resource::role("100000000001", 42));
        assert_eq!(role.to_string(), "qcs::cam::uin/100000000001:roleName/deployer");
        let fits = |pattern: &str| ResourcePattern::parse(pattern).unwrap().matches(&role);
        assert!(fits(&role.to_string()) && fits("qcs::cam:::role/42") && fits("qcs::cam:::roleName/dep*"));
        assert!(!fits("qcs::cam:::role/43") && !fits("qcs::cam::uin/100000000002:roleName/deployer"));
    }

    #[test]
    fn a_name_that_nothing_can_have_is_none() {
        for text in [
            "",
            "instance/etcd-abcd1234",
            "qcs::cvm:::instance/*",
            "qcs::cetcd:::instances/etcd-abcd1234",
            "qcs::cetcd:::instance/",
            "qcs:1:cetcd:::*",
            "qcs::cetcd::100000000001:*",
            "qcs::cetcd:*",
        ] {
            assert_eq!(ResourcePattern::parse(text), None, "{text}");
        }
    }
}
