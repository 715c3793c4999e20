//! Documents that load, but that cannot be saved because a part of them never matches.

use cetcd_identity::{Error, Inventory, KnownInstance, Policy, TrustPolicy};
use serde_json::{Value, json};

const INSTANCE: &str = "qcs::cetcd:::instance/etcd-abcd1234";
const PROMETHEUS: &str = "qcs::cetcd:::prometheus/prom-abcd1234";
const FOREIGN_ROLE: &str = "qcs::cam::uin/100000000002:roleName/deployer";

fn inventory() -> Inventory {
    let [id, name, region] = ["etcd-abcd1234", "etcd-postgres", "ap-guangzhou"].map(str::to_owned);
    Inventory {
        account: "100000000001".to_owned(),
        regions: ["ap-guangzhou", "on-premises"].map(str::to_owned).into(),
        providers: [("github".to_owned(), "https://github.example".to_owned())].into(),
        instances: vec![KnownInstance { id, name, region }],
        users: vec!["100000000011".to_owned()],
    }
}

fn document(statement: Value) -> String {
    json!({ "version": "2.0", "statement": statement }).to_string()
}

fn check(effect: &str, action: Value, resource: Value) -> Result<(), Error> {
    let statement = json!({ "effect": effect, "action": action, "resource": resource });
    Policy::parse(&document(statement)).unwrap().check(&inventory())
}

/// The condition is text, so that it can repeat a key.
fn check_condition(resource: &str, condition: &str) -> Result<(), Error> {
    let statement = format!(r#"{{"effect":"allow","action":"*","resource":"{resource}","condition":{condition}}}"#);
    Policy::parse(&format!(r#"{{"version":"2.0","statement":{statement}}}"#)).unwrap().check(&inventory())
}

#[track_caller]
fn assert_refused(result: Result<(), Error>, cause: &str) {
    let error = result.expect_err(cause);
    assert!(error.text().en.contains(cause), "{error}");
    assert_ne!(error.text().en, error.text().zh);
}

#[test]
fn resources_that_never_match_are_refused() {
    for (resource, cause) in [
        ("qcs::cetcd:ap-guangzhuo::instance/*", "ap-guangzhou, on-premises"),
        ("qcs::cetcd:AP-Guangzhou::*", "ap-guangzhou, on-premises"),
        ("qcs::cetcd:eu-*::*", "ap-guangzhou, on-premises"),
        ("qcs::cetcd:on-premises::instance/etcd-abcd1234", "is in `ap-guangzhou`"),
        ("qcs::cetcd:::instance/etcd-postgres", "is `etcd-abcd1234`"),
        ("qcs::cetcd:::instance/*gres", "is `etcd-abcd1234`"),
        ("qcs::cetcd::uin/100000000002:instance/*", "another account"),
        ("qcs::cetcd:::roleName/deployer", "Write a role as"),
        ("qcs::cam:::role/deployer", "Write a role as"),
        ("qcs::cam:ap-guangzhou::roleName/deployer", "Write a role as"),
        ("qcs::cam::uin/1000:roleName/deployer", "Write a role as"),
    ] {
        assert_refused(check("deny", json!("*"), json!(resource)), cause);
    }
}

#[test]
fn actions_must_apply_to_the_resources() {
    for (action, resource, cause) in [
        ("cetcd:DeleteEtcdInstance", PROMETHEUS, "instance/etcd-abcd1234"),
        ("cetcd:DeleteEtcdPrometheus", INSTANCE, "prometheus/prom-abcd1234"),
        ("cetcd:CreateEtcdInstance", INSTANCE, "instance/*"),
        ("cam:DeleteUser", "qcs::cetcd:::*", "`*`"),
        ("cam:DeleteRole", FOREIGN_ROLE, "roleName/deployer"),
        ("sts:AssumeRole", INSTANCE, "roleName/deployer"),
    ] {
        for effect in ["allow", "deny"] {
            assert_refused(check(effect, json!(action), json!(resource)), cause);
        }
    }
}

#[test]
fn every_part_of_a_deny_must_take_effect() {
    let delete = "cetcd:DeleteEtcdInstance";
    for (action, resource, cause) in [
        (json!([delete, "cam:DeleteUser"]), json!(INSTANCE), "`cam:DeleteUser`"),
        (json!([delete, "cetcd:CreateEtcdInstance"]), json!("qcs::cetcd:::instance/etcd-a*"), "`cetcd:CreateEtcd"),
        (json!(delete), json!([INSTANCE, PROMETHEUS]), "None of the statement's actions"),
        (json!("cetcd:DescribeEtcdQuota"), json!("qcs::cetcd:::*"), "such as `*`"),
        (json!("cam:DeleteUser"), json!("qcs::cam:ap-guangzhou::*"), "such as `*`"),
        (json!("sts:GetCallerIdentity"), json!("*"), "needs no permission"),
    ] {
        assert_eq!(check("allow", action.clone(), resource.clone()), Ok(()));
        assert_refused(check("deny", action, resource), cause);
    }
}

#[test]
fn effective_denies_are_accepted() {
    for (action, resource) in [
        (json!("sts:AssumeRole"), FOREIGN_ROLE),
        (json!("sts:AssumeRole"), "qcs::sts:::*"),
        (json!("sts:GetFederationToken"), "*"),
        (json!("cetcd:CreateEtcdInstance"), "qcs::cetcd:::instance/etcd-*"),
        (json!("cam:*"), "qcs::cam::uin/100000000001:role/42"),
        (json!("cetcd:*"), "qcs::cetcd:ap-guangzhou::instance/etcd-abcd1234"),
        (json!("cetcd:*"), "qcs::cetcd:on-premises::instance/*"),
        (json!(["cetcd:DescribeEtcdCredentials", "cetcd:CreateEtcdInstance"]), INSTANCE),
    ] {
        assert_eq!(check("deny", action, json!(resource)), Ok(()), "{resource}");
    }
}

#[test]
fn conditions_that_never_match_or_restrict_nothing_are_refused() {
    for (condition, cause) in [
        (r#"{"ip_equals":{}}"#, "restricts nothing"),
        (r#"{"ip_equal":{}}"#, "restricts nothing"),
        (r#"{"ip_equal":{"qcs:ip":"10.0.0.1","qcs:ip":"10.0.0.2"}}"#, "appears twice"),
        (r#"{"ip_equal":{"qcs:ip":"0.0.0.0"}}"#, "0.0.0.0/0"),
        (r#"{"ip_not_equal":{"qcs:ip":"::ffff:10.0.0.1"}}"#, "IPv4 notation"),
        (r#"{"ip_equal":{"qcs:ip":"10.1.0.0/16"},"ip_not_equal":{"qcs:ip":"10.0.0.0/8"}}"#, "no value of `qcs:ip`"),
        (r#"{"ip_not_equal":{"qcs:ip":["0.0.0.0/0","::/0"]}}"#, "no value of `qcs:ip`"),
        (r#"{"string_not_equal":{"qcs:request_region":["on-premises","ap-guangzhuo"]}}"#, "`ap-guangzhuo`"),
        (r#"{"string_equal":{"qcs:request_region":"ap-*"}}"#, "`string_like`"),
        (
            r#"{"date_greater_than":{"qcs:current_time":"2027-01-02T00:00:00Z"},"date_less_than":{"qcs:current_time":"2027-01-01T00:00:00Z"}}"#,
            "no value of `qcs:current_time`",
        ),
    ] {
        assert_refused(check_condition("*", condition), cause);
    }
    let elsewhere = r#"{"string_equal":{"qcs:request_region":"on-premises"}}"#;
    assert_refused(check_condition("qcs::cetcd:ap-guangzhou::*", elsewhere), "no value of `qcs:request_region`");
}

#[test]
fn satisfiable_conditions_are_accepted() {
    for condition in [
        "{}",
        r#"{"ip_equal":{"qcs:ip":["0.0.0.0/0","::/0"]}}"#,
        r#"{"ip_equal":{"qcs:ip":"10.0.0.0/8"},"ip_not_equal":{"qcs:ip":"10.0.0.0/16"}}"#,
        r#"{"string_equal_ignore_case":{"qcs:request_region":"AP-Guangzhou"}}"#,
        r#"{"string_not_like":{"qcs:request_region":"ap-*"}}"#,
        r#"{"date_greater_than":{"qcs:current_time":"2027-01-01T00:00:00Z"},"date_less_than":{"qcs:current_time":"2027-01-01T00:00:01Z"}}"#,
    ] {
        assert_eq!(check_condition("*", condition), Ok(()), "{condition}");
    }
}

#[test]
fn trust_policy_cannot_deny_a_user_that_cannot_exist() {
    let deny = |principal: &str| {
        let principal = json!({ "qcs": format!("qcs::cam::uin/{principal}") });
        let statement = json!({ "effect": "deny", "action": "sts:AssumeRole", "principal": principal });
        TrustPolicy::parse(&document(statement)).unwrap().check(&inventory())
    };
    for principal in ["100000000001:root", "100000000001:uin/100000000011", "100000000002:uin/100000000012"] {
        assert_eq!(deny(principal), Ok(()), "{principal}");
    }
    assert_refused(deny("10000000001:root"), "12 digits");
    assert_refused(deny("100000000001:uin/100000000012"), "no user with this ID");
}

#[test]
fn trust_policy_cannot_deny_a_login_that_cannot_occur() {
    let deny = |provider: &str, condition: Value| {
        let statement = json!({
            "effect": "deny",
            "action": "sts:AssumeRoleWithWebIdentity",
            "principal": { "federated": format!("qcs::cam::uin/100000000001:oidc-provider/{provider}") },
            "condition": condition,
        });
        TrustPolicy::parse(&document(statement)).unwrap().check(&inventory())
    };
    assert_eq!(deny("github", json!({ "string_equal": { "oidc:iss": "https://github.example" } })), Ok(()));
    assert_refused(deny("gihtub", json!({})), "`identity.providers`");
    for (condition, cause) in [
        (json!({ "string_equal": { "oidc:iss": "github.example" } }), "issuer URL"),
        (json!({ "string_equal": { "oidc:sub": "repo:me/*" } }), "`string_like`"),
        (json!({ "string_equal": { "oidc:sub": "ann " } }), "remove spaces"),
        (json!({ "string_equal": { "oidc:aud": "" } }), "is empty"),
        (json!({ "string_eqal": {} }), "restricts nothing"),
    ] {
        assert_refused(deny("github", condition), cause);
    }
}
