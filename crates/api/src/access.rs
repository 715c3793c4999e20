//! What an action declares for its authorisation: the service that it is of, its class, and what it is done to.

/// A service of the API, with a name and a version of its own. All are at one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Product {
    /// etcd instances.
    Cetcd,
    /// Users, their keys and policies.
    Cam,
    /// Who is asking.
    Sts,
}

impl Product {
    /// Every service.
    pub const ALL: &'static [Self] = &[Self::Cetcd, Self::Cam, Self::Sts];

    /// The name, as in a credential scope and in policies.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Cetcd => crate::SERVICE,
            Self::Cam => "cam",
            Self::Sts => "sts",
        }
    }

    /// The version, as in `X-TC-Version`.
    pub const fn version(self) -> &'static str {
        match self {
            Self::Cetcd => crate::VERSION,
            Self::Cam => "2019-01-16",
            Self::Sts => "2018-08-13",
        }
    }

    /// The service that has this version: no two have the same, so a request needs no other sign of which it is for.
    pub fn of_version(version: &str) -> Option<Self> {
        Self::ALL.iter().find(|product| product.version() == version).copied()
    }
}

/// How much an action can do. The preset policies are made of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Class {
    /// Shows what is no secret.
    Read,
    /// Changes something that can be changed back.
    Write,
    /// Shows or gives access: credentials, keys, data.
    Secret,
    /// Deletes or replaces data, or takes away what protects it.
    Destroy,
}

/// What an action is done to: the resource that a policy has to allow it on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Target {
    /// The instance that this parameter names.
    Instance(&'static str),
    /// An instance that does not exist yet.
    NewInstance,
    /// The Prometheus instance that this parameter names.
    Prometheus(&'static str),
    /// The role whose name or ARN is in this parameter, unless the request gives the role's ID. A policy can use either
    /// the name or the ID, so the handler decides after it has looked the role up.
    Role(&'static str),
    /// Nothing that the request names by itself: the handler decides for each resource that it comes to. A policy that
    /// allows the action on anything lets the request in.
    Each,
    /// The account as a whole.
    Account,
    /// The caller itself, who needs no permission for it.
    Caller,
}
