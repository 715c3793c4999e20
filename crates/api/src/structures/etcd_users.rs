//! Structures for etcd's users and roles. All are extensions.

structure! {
    /// An etcd user. This structure is a cetcd extension.
    out EtcdUser {
        /// Name of the user.
        "Name" name: String => example("app");
        /// Names of the user's roles.
        "Roles" roles: Vec<String> => example("[\"app\"]");
    }
}

structure! {
    /// An etcd role. This structure is a cetcd extension.
    out EtcdRole {
        /// Name of the role.
        "Name" name: String => example("app");
        /// Permissions of the role.
        "Permissions" permissions: Vec<EtcdPermission>;
    }
}

structure! {
    /// The permission of a role on a range of keys. This structure is a cetcd extension.
    both EtcdPermission {
        /// Type of access: read, write or readwrite.
        "Type" kind: String => values(&["read", "write", "readwrite"]), example("readwrite");
        /// The key. If Scope is `prefix`, this is the prefix, and an empty prefix matches all keys.
        "Key" key: String => length(0, 4096), example("/app/");
        /// Which keys the permission covers: `key` (only Key, the default), `prefix` (all keys that start with Key),
        /// `onward` (Key and all keys after it) or `range` (from Key to RangeEnd).
        "Scope" scope: Option<String> => values(&["key", "prefix", "onward", "range"]), example("prefix");
        /// End of the range (exclusive), if Scope is `range`.
        "RangeEnd" range_end: Option<String> => length(0, 4096), example("/apq");
        /// Encoding of Key and RangeEnd: utf-8 (the default), or base64 for binary keys.
        "Encoding" encoding: Option<String> => values(&["utf-8", "base64"]), example("utf-8");
    }
}

structure! {
    /// A known bug of an instance's etcd version that lets users bypass their permissions. This structure is a cetcd
    /// extension.
    out EtcdPermissionBypass {
        /// The affected version.
        "Version" version: String => example("v3.5.16");
        /// The first patch that fixes all its known bypasses.
        "FixedVersion" fixed_version: String => example("v3.5.37");
        /// How to get a fixed version on this server, in the language of the request.
        "Advice" advice: String => example("To upgrade, run `cetcd upgrade etcd-abcd1234 v3.5.37`.");
    }
}
