//! Actions for etcd's users and roles. All are extensions.

use crate::{
    structures::{EtcdCertificate, EtcdCredential, EtcdPermission, EtcdPermissionBypass, EtcdRole, EtcdUser},
    values::OpenConnections,
};

action! {
    /// Lists the etcd users of an instance with their roles, sorted by name. To list the users of the cetcd API, call
    /// ListUsers.
    reads DescribeEtcdUsers in "etcd" {
        access: Read on Instance("InstanceId"),
        states: MEMBERS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound, ResourceUnavailable],
        request: DescribeEtcdUsersRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Lists only the user with this name, 1 to 128 characters. Offset and Limit then have no effect.
            "Name" name: Option<String> => length(1, 128), example("app");
            /// Number of users to skip. Default: 0.
            "Offset" offset: Option<u64> => example("0");
            /// Maximum number of users to return, 1 to 100. Default: 100.
            "Limit" limit: Option<u64> => range(1, 100), example("100");
        }
        response: DescribeEtcdUsersResponse {
            /// The users.
            "Users" users: Option<Vec<EtcdUser>>;
            /// Total number of users.
            "TotalCount" total_count: u64 => example("1");
            /// Whether etcd authentication is on. While it is off, every client that can connect has full access.
            "AuthEnabled" auth_enabled: bool => example("true");
            /// Set if a member of a hosted instance runs an etcd version that lets users bypass their permissions.
            "PermissionBypass" permission_bypass: Option<EtcdPermissionBypass>;
            /// With Name: whether cetcd has deleted that user, and has not created it again.
            "WasDeleted" was_deleted: Option<bool> => example("false");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Users":[{"Name":"app","Roles":["app"]}],"TotalCount":1,"AuthEnabled":true,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Lists the etcd roles of an instance with their permissions, sorted by name.
    reads DescribeEtcdRoles in "etcd" {
        access: Read on Instance("InstanceId"),
        states: MEMBERS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound, ResourceUnavailable],
        request: DescribeEtcdRolesRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Number of roles to skip. Default: 0.
            "Offset" offset: Option<u64> => example("0");
            /// Maximum number of roles to return, 1 to 100. Default: 100.
            "Limit" limit: Option<u64> => range(1, 100), example("100");
        }
        response: DescribeEtcdRolesResponse {
            /// The roles.
            "Roles" roles: Option<Vec<EtcdRole>>;
            /// Total number of roles.
            "TotalCount" total_count: u64 => example("1");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Roles":[{"Name":"app","Permissions":[{"Type":"readwrite","Key":"/app/","Scope":"prefix","RangeEnd":null,"Encoding":"utf-8"}]}],"TotalCount":1,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Creates or updates an etcd user. Omitted parameters are not changed. To change the password of root, call
    /// ModifyEtcdAttribute. A new password locks out the user's clients at once. To avoid that outage, create a second
    /// user with the same roles, move the clients to it, and delete the first. After a new password or the removal of
    /// a role, all clients must reconnect.
    changes SetEtcdUser in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS except [External, Migrating, Finishing, Restoring],
        effects: [GIVES_DATA_ACCESS],
        extension: true,
        errors: [
            FailedOperationResourceExistAlready, InternalErrorUnexpectedInternal, OperationDenied, ResourceInUse,
            ResourceNotFound, ResourceUnavailable,
        ],
        request: SetEtcdUserRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the user, 1 to 128 characters.
            "Name" name: String => length(1, 128), example("app");
            /// Password of the user, 1 to 72 characters. A new user without a password can authenticate only with a
            /// certificate. Call IssueEtcdCertificate with the user's name to get one.
            "Password" password: Option<String> => length(1, 72), sensitive(), example("123");
            /// Roles of the user, at most 100. Replaces the current list.
            "Roles" roles: Option<Vec<String>> => items(0, 100), example("[\"app\"]");
            /// Refuses the request if the user exists. Default: false.
            "CreateOnly" create_only: Option<bool> => example("false");
            /// Refuses the request unless the user exists and has exactly these roles, at most 100, in any order. Cannot
            /// be combined with CreateOnly.
            "ExpectedRoles" expected_roles: Option<Vec<String>> => items(0, 100), example("[\"app\"]");
            /// Creates a new user although its name has valid certificates, which then get its access. Default: false.
            "KeepCertificates" keep_certificates: Option<bool> => example("false");
        }
        response: SetEtcdUserResponse {
            /// How the open client connections end. Null if the change took no access away, so they stay open.
            "OpenConnections" open_connections: Option<OpenConnections> => example("closing");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Name":"app","Roles":["app"]}"#,
        example_response: r#"{"Response":{"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Creates an etcd role or replaces its permissions. The root role has full access and cannot be changed. If users
    /// lose a permission, all clients must reconnect.
    changes SetEtcdRole in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS except [External, Migrating, Finishing, Restoring],
        effects: [GIVES_DATA_ACCESS],
        extension: true,
        errors: [
            FailedOperationResourceExistAlready, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied,
            ResourceInUse, ResourceNotFound, ResourceUnavailable,
        ],
        request: SetEtcdRoleRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the role, 1 to 128 characters.
            "Name" name: String => length(1, 128), example("app");
            /// Permissions of the role, at most 100 key ranges. Replaces the current list.
            "Permissions" permissions: Vec<EtcdPermission> => items(0, 100),
                example(r#"[{"Type":"readwrite","Key":"/app/","Scope":"prefix"}]"#);
            /// Refuses the request if the role exists. Default: false.
            "CreateOnly" create_only: Option<bool> => example("false");
            /// Refuses the request unless the role exists and has exactly these permissions, at most 100, in any order.
            /// Cannot be combined with CreateOnly.
            "ExpectedPermissions" expected_permissions: Option<Vec<EtcdPermission>> => items(0, 100),
                example(r#"[{"Type":"read","Key":"/app/","Scope":"prefix"}]"#);
        }
        response: SetEtcdRoleResponse {
            /// How the open client connections end. Null if the change took no access away, so they stay open.
            "OpenConnections" open_connections: Option<OpenConnections> => example("closing");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Name":"app","Permissions":[{"Type":"readwrite","Key":"/app/","Scope":"prefix"}]}"#,
        example_response: r#"{"Response":{"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Revokes the certificates that were issued for an etcd user, and deletes the user. Succeeds if the user does not
    /// exist. While authentication is off, the request is refused if the user has valid certificates, because their
    /// clients still work. All clients must reconnect.
    changes DeleteEtcdUser in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: MEMBERS except [External, Migrating, Finishing, Restoring],
        effects: [REVOKES_CERTIFICATES by ["Name"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound, ResourceUnavailable],
        request: DeleteEtcdUserRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the user.
            "Name" name: String => length(1, 128), example("app");
        }
        response: DeleteEtcdUserResponse {
            /// The revoked certificates that some members still accept. Null if the caller may not call
            /// DescribeEtcdCertificates, or if they could not be read.
            "Certificates" certificates: Option<Vec<EtcdCertificate>>;
            /// Number of certificates that this request revoked.
            "RevokedCount" revoked_count: Option<u64> => example("1");
            /// How the open client connections end. Null if the change took no access away, so they stay open.
            "OpenConnections" open_connections: Option<OpenConnections> => example("closing");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Name":"app"}"#,
        example_response: r#"{"Response":{"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Deletes an etcd role and revokes it from its users. Succeeds if the role does not exist. If it had users, all
    /// clients must reconnect.
    changes DeleteEtcdRole in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: MEMBERS except [External, Migrating, Finishing, Restoring],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound, ResourceUnavailable],
        request: DeleteEtcdRoleRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the role.
            "Name" name: String => length(1, 128), example("app");
        }
        response: DeleteEtcdRoleResponse {
            /// How the open client connections end. Null if the change took no access away, so they stay open.
            "OpenConnections" open_connections: Option<OpenConnections> => example("closing");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Name":"app"}"#,
        example_response: r#"{"Response":{"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Gives an application access in one request: a role and a user of the same name, and optionally a certificate. An
    /// existing user and role keep their other roles and permissions. The request can be repeated after any failure. A
    /// first certificate or wider access is refused if etcd would not enforce the limits. A policy that allows
    /// SetEtcdUser and SetEtcdRole need not name this action.
    changes GrantEtcdAccess in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS except [External, Migrating, Finishing, Restoring],
        effects: [
            GIVES_DATA_ACCESS, SETS_USER_AND_ROLE, ISSUES_CERTIFICATE by ["Days"], ENABLES_AUTH by ["EnableAuth"],
            SETS_ROOT_PASSWORD by ["RootPassword"],
        ],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceInUse, ResourceNotFound,
            ResourceUnavailable,
        ],
        request: GrantEtcdAccessRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the user and of its role, 1 to 128 characters, or to 64 with a certificate.
            "Name" name: String => length(1, 128), example("app");
            /// The permissions to add, 1 to 100. The role can have 100 in all.
            "Permissions" permissions: Vec<EtcdPermission> => items(1, 100),
                example(r#"[{"Type":"readwrite","Key":"/app/","Scope":"prefix"}]"#);
            /// Removes the role's other permissions and the user's other roles. Default: false.
            "Exclusive" exclusive: Option<bool> => example("false");
            /// Issues a certificate for the user that is valid for this many days, 1 to 3650. Default: no certificate.
            "Days" days: Option<u64> => range(1, 3650), example("365");
            /// The password of a new user, 1 to 72 characters. An existing user keeps its password.
            "InitialPassword" initial_password: Option<String> => length(1, 72), sensitive(), example("123");
            /// Creates a new user although its name has valid certificates, which then get its access. Default: false.
            "KeepCertificates" keep_certificates: Option<bool> => example("false");
            /// Turns on etcd authentication if it is off. A task does that after the response. Default: false.
            "EnableAuth" enable_auth: Option<bool> => example("false");
            /// Continues although authentication is off, so that the user has full access until it is turned on.
            /// Default: false.
            "EnableAuthLater" enable_auth_later: Option<bool> => example("false");
            /// Continues although the instance's etcd version lets users bypass their permissions. Default: false.
            "AcceptBypass" accept_bypass: Option<bool> => example("false");
            /// With EnableAuth: the password of root, 1 to 72 characters. Default: the stored one, or a random one if
            /// root does not exist.
            "RootPassword" root_password: Option<String> => length(1, 72), sensitive(), example("123");
        }
        response: GrantEtcdAccessResponse {
            /// Whether the user was created, and so has InitialPassword.
            "Created" created: bool => example("true");
            /// All roles of the user.
            "Roles" roles: Vec<String> => example("[\"app\"]");
            /// All permissions of the role.
            "Permissions" permissions: Vec<EtcdPermission>;
            /// Whether etcd authentication is on, or is being turned on.
            "AuthEnabled" auth_enabled: bool => example("true");
            /// With Days: the certificate and its private key, which is returned only this once.
            "Credential" credential: Option<EtcdCredential>;
            /// Serial number of that certificate, in hexadecimal.
            "SerialNumber" serial_number: Option<String> => example("4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12");
            /// When that certificate expires.
            "ExpiresAt" expires_at: Option<String> => example("2027-12-23T10:54:12Z");
            /// How the open client connections end. Null if the request took no access away.
            "OpenConnections" open_connections: Option<OpenConnections> => example("closing");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Name":"app","Permissions":[{"Type":"readwrite","Key":"/app/","Scope":"prefix"}]}"#,
        example_response: r#"{"Response":{"Created":true,"Roles":["app"],"Permissions":[{"Type":"readwrite","Key":"/app/","Scope":"prefix","RangeEnd":null,"Encoding":"utf-8"}],"AuthEnabled":true,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}
