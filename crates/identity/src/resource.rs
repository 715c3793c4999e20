//! Resources by name: `qcs::cetcd:{region}:uin/{account}:instance/{InstanceId}`.

use std::fmt;

use crate::Error;
use crate::pattern::Pattern;

/// The kinds of resources that a policy can name, each with the `/` that its IDs follow.
const KINDS: [&str; 2] = ["instance/", "prometheus/"];

/// What an action is done to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    service: &'static str,
    region: String,
    account: String,
    path: String,
}

impl Resource {
    /// An instance. The ID `*` stands for one that does not exist yet, which only a pattern for all instances fits.
    pub fn instance(region: &str, account: &str, id: &str) -> Self {
        Self::cetcd(region, account, format!("instance/{id}"))
    }

    /// A Prometheus instance.
    pub fn prometheus(region: &str, account: &str, id: &str) -> Self {
        Self::cetcd(region, account, format!("prometheus/{id}"))
    }

    /// Everything that `account` has in a service: what only a pattern for everything fits.
    pub fn everything(service: &'static str, region: &str, account: &str) -> Self {
        Self { service, ..Self::cetcd(region, account, "*".to_owned()) }
    }

    fn cetcd(region: &str, account: &str, path: String) -> Self {
        Self { service: "cetcd", region: region.to_owned(), account: account.to_owned(), path }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, region, account, path } = self;
        write!(formatter, "qcs::{service}:{region}:uin/{account}:{path}")
    }
}

/// The resources that a statement is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Resources {
    All,
    Named { service: Pattern, region: Pattern, account: Pattern, path: Pattern },
}

impl Resources {
    /// `None` where no resource can ever have such a name: the statement would silently do nothing.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self::All);
        }
        let parts: Vec<&str> = text.splitn(6, ':').collect();
        let &["qcs", "", service, region, account, path] = &parts[..] else { return None };
        let (service, any) =
            (Pattern::new(service), |text: &str| Pattern::new(if text.is_empty() { "*" } else { text }));
        let is_ours = cetcd_api::Product::ALL.iter().any(|product| service.matches(product.name()));
        let is_account = ["", "*"].contains(&account) || account.starts_with("uin/");
        let is_path = path == "*" || KINDS.iter().any(|kind| path.starts_with(kind) && path.len() > kind.len());
        (is_ours && is_account && is_path).then(|| Self::Named {
            service,
            region: any(region),
            account: any(account),
            path: Pattern::new(path),
        })
    }

    pub(crate) fn fit(&self, resource: &Resource) -> bool {
        match self {
            Self::All => true,
            Self::Named { service, region, account, path } => {
                service.matches(resource.service)
                    && region.matches(&resource.region)
                    && account.matches(&format!("uin/{}", resource.account))
                    && path.matches(&resource.path)
            }
        }
    }

    /// Refuses a resource, written as `name` at `place`, that no request can match.
    pub(crate) fn check(&self, place: String, name: &str) -> Result<(), Error> {
        let Self::Named { service, region, path, .. } = self else { return Ok(()) };
        let has_ids = ["instance/etcd-", "prometheus/prom-"].iter().any(|prefix| path.can_match_id(prefix));
        if name.contains(|character| character == ' ' || cetcd_text::is_invisible(character))
            || is_misspelt_region(region, Pattern::matches)
        {
            Err(Error::Misspelt { place, value: name.to_owned() })
        } else if path.as_str() == "*" || (has_ids && service.matches("cetcd")) {
            Ok(())
        } else {
            Err(Error::NotAnId { place, resource: name.to_owned() })
        }
    }

    /// Whether a resource of `account` can be meant.
    pub(crate) fn may_be_of(&self, account: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named { account: pattern, .. } => pattern.matches(&format!("uin/{account}")),
        }
    }
}

/// Returns true if `written` fits a public region only after its case and spaces are corrected. Other unknown regions
/// are accepted, because the settings may define them.
pub(crate) fn is_misspelt_region(written: &Pattern, fits: impl Fn(&Pattern, &str) -> bool) -> bool {
    let is_known = |pattern: &Pattern| cetcd_api::REGIONS.iter().any(|region| fits(pattern, region));
    !is_known(written) && is_known(&Pattern::new(&cetcd_text::keyword(written.as_str())))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn fits(pattern: &str) -> bool {
        Resources::parse(pattern).unwrap().fit(&Resource::instance("ap-guangzhou", "100000000001", "etcd-abcd1234"))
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
        assert!(Resources::parse("qcs::cetcd:::instance/*").unwrap().fit(&new));
        assert!(!Resources::parse("qcs::cetcd:::instance/etcd-abcd1234").unwrap().fit(&new));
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
            assert_eq!(Resources::parse(text), None, "{text}");
        }
    }
}
