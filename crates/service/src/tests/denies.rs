//! Wildcard denies, for every action of every service and for every type of resource.

use cetcd_api::{ActionInfo, Target};
use serde_json::json;

use super::{
    authorize::{call, is_refusal, with},
    settled,
};

/// Returns the actions among `selected` that an administrator can still call after this deny.
async fn not_refused(action: &str, resource: &str, selected: impl Fn(&ActionInfo) -> bool) -> Vec<&'static str> {
    let (bench, id) = settled().await;
    let allow = json!({ "effect": "allow", "action": "*", "resource": "*" });
    let deny = json!({ "effect": "deny", "action": action, "resource": resource });
    let document = json!({ "version": "2.0", "statement": [allow, deny] }).to_string();
    let mut found = Vec::new();
    for info in cetcd_api::actions().iter().filter(|info| selected(info)) {
        if !is_refusal(&call(&bench, &with(info, &[("test", &document)]), info, &id).await) {
            found.push(info.name);
        }
    }
    found.sort_unstable();
    found
}

#[tokio::test]
async fn deny_of_a_service_refuses_its_actions() {
    for product in cetcd_api::Product::ALL {
        let name = product.name();
        // Signing in is unsigned, or copies the caller's own session. A deny stops a sign-in code at CreateSignInCode.
        let exempt: &[&str] = if name == "sts" {
            &[
                "ApproveDeviceSignIn",
                "AssumeRoleWithWebIdentity",
                "CreateDeviceSignIn",
                "DescribeDeviceSignIn",
                "EndCallerSession",
                "GetCallerIdentity",
                "GetCallerPermissions",
                "ListWebIdentityRoles",
                "RedeemDeviceSignIn",
                "RedeemSignInCode",
            ]
        } else if name == "cam" {
            // This action reads only its own request.
            &["CheckPolicy"]
        } else {
            &[]
        };
        for action in ["*".to_owned(), format!("{name}:*"), format!("name/{name}:*")] {
            assert_eq!(not_refused(&action, "*", |info| info.product == *product).await, exempt, "{action}");
        }
        // A deny on resources filters lists instead of refusing them.
        let is_no_list = |info: &ActionInfo| info.product == *product && info.target != Target::Each;
        for resource in ["qcs::*:::*".to_owned(), format!("qcs::{name}:::*")] {
            assert_eq!(not_refused("*", &resource, is_no_list).await, exempt, "{resource}");
        }
    }
}

#[tokio::test]
async fn deny_of_a_resource_type_refuses_its_actions() {
    for resource in [
        "qcs::cetcd:::instance/*",
        "qcs::cetcd:ap-*:uin/*:instance/etcd-*",
        "qcs::cetcd:::prometheus/*",
        "qcs::*:::prometheus/prom-*",
        "qcs::cam:::roleName/*",
        "qcs::cam:::role/*",
    ] {
        let is_of_type = |info: &ActionInfo| match info.target {
            Target::Instance(_) | Target::NewInstance => resource.contains(":instance/"),
            Target::Prometheus(_) => resource.contains(":prometheus/"),
            Target::Role(_) => resource.contains(":role"),
            Target::Each | Target::Account | Target::Caller => false,
        };
        let found = not_refused("*", resource, is_of_type).await;
        assert!(found.is_empty(), "{resource}: {found:?}");
    }
}
