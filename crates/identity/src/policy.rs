//! Parses and validates policy documents. A document is accepted or refused as a whole.

use std::sync::LazyLock;

use cetcd_api::{
    Action, ActionInfo, Product, Target,
    actions::{GrantEtcdAccess, SetEtcdUser},
};
use cetcd_text::{Text, text};

use crate::condition::{ConditionScope, Conditions};
use crate::json::{Json, Object};
use crate::pattern::Pattern;
use crate::resource::{Kind, Resource, ResourcePattern, has_no_resource};
use crate::{Error, Inventory, Request};

/// Every action, with its name as policies write it.
static ACTIONS: LazyLock<Vec<(String, &ActionInfo)>> = LazyLock::new(|| {
    cetcd_api::actions().iter().map(|info| (format!("{}:{}", info.product.name(), info.name), *info)).collect()
});

/// The longest document, in bytes.
pub const MAX_DOCUMENT_BYTES: usize = 6144;

/// The only version of the policy language.
const VERSION: &str = "2.0";

/// A parsed policy document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    pub(crate) statements: Vec<Statement>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Allow,
    Deny,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) effect: Effect,
    /// Patterns of the form `service:action`.
    actions: Vec<Pattern>,
    resources: Vec<(String, ResourcePattern)>,
    conditions: Conditions,
}

impl Statement {
    /// Whether the statement's actions and conditions match the request. Resources are not checked.
    pub(crate) fn matches_action_and_conditions(&self, request: &Request<'_>) -> bool {
        let name = format!("{}:{}", request.service, request.action);
        // A grant does only the work of other actions, and needs their permissions, so a policy need not name it.
        let allows_grant = || self.effect == Effect::Allow && self.matches_cetcd_action(SetEtcdUser::INFO.name);
        let is_implied = request.action == GrantEtcdAccess::INFO.name && allows_grant();
        (is_implied || self.actions.iter().any(|action| action.matches(&name)))
            && self.conditions.are_met(&request.facts)
    }

    /// Whether the statement's resources include `resource`. A deny of every possible ID, such as `instance/etcd-*` or
    /// `role/*`, also includes a resource that has no ID yet.
    pub(crate) fn matches_resource(&self, resource: &Resource) -> bool {
        let fits = |resource: &Resource| self.resources.iter().any(|(_, resources)| resources.matches(resource));
        fits(resource) || (self.effect == Effect::Deny && resource.with_any_id().as_ref().is_some_and(fits))
    }

    /// Whether the statement's actions include this cetcd action. Conditions are ignored.
    pub(crate) fn matches_cetcd_action(&self, action: &str) -> bool {
        let name = format!("{}:{action}", Product::Cetcd.name());
        self.actions.iter().any(|pattern| pattern.matches(&name))
    }

    /// Whether the statement's actions include that of the request by its full name, without a wildcard.
    pub(crate) fn names_action(&self, request: &Request<'_>) -> bool {
        let name = format!("{}:{}", request.service, request.action);
        self.actions.iter().any(|pattern| pattern.as_str() == name)
    }

    /// Whether its resources and conditions are known to match whenever those of `other` do.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let has_resources =
            self.matches_all_resources() || other.resources.iter().all(|one| self.resources.contains(one));
        has_resources && (self.conditions == other.conditions || self.conditions == Conditions::default())
    }

    pub(crate) fn matches_all_resources(&self) -> bool {
        self.resources.iter().any(|(_, resources)| *resources == ResourcePattern::All)
    }
}

impl Policy {
    /// Parses a document. Anything unknown is an error, because an ignored condition would allow more than intended.
    pub fn parse(document: &str) -> Result<Self, Error> {
        let read = |(place, statement): (String, Object)| Statement::parse(&place, statement);
        Ok(Self { statements: parse_statement_objects(document)?.into_iter().map(read).collect::<Result<_, _>>()? })
    }

    /// Refuses a policy with a part that no request can match, because that part would silently do nothing. A stored
    /// policy that fails this check still loads and applies as written.
    pub fn check(&self, inventory: &Inventory) -> Result<(), Error> {
        let mut statements = self.statements.iter().enumerate();
        statements.try_for_each(|(index, statement)| statement.check(&format!("statement[{index}]"), inventory))
    }
}

/// One entry of a statement's `action`, with the actions that it matches.
struct MatchedActions<'a> {
    written: &'a str,
    actions: Vec<&'static ActionInfo>,
}

impl MatchedActions<'_> {
    fn applies_to(&self, kind: Kind) -> bool {
        self.actions.iter().any(|action| kind.is_target_of(action))
    }

    fn only_creates_instances(&self) -> bool {
        self.actions.iter().all(|action| action.target == Target::NewInstance)
    }

    /// The error for an entry that applies to none of the statement's resources.
    fn resource_mismatch_error(&self, place: &str) -> Error {
        let advice = match Kind::ALL.into_iter().find(|kind| self.applies_to(*kind)).map(Kind::example) {
            Some(example) => text!(
                "The action applies to none of the statement's resources. It needs a resource such as `{example}`.",
                "该接口不适用于此语句中的任何资源，它需要形如 `{example}` 的资源。"
            ),
            None => text!(
                "The action needs no permission, so a policy cannot deny it. Remove it from the statement.",
                "该接口无需授权，因此策略无法拒绝它。请将其从语句中删除。"
            ),
        };
        Error::never_matches(&format!("{place}.action"), self.written, advice)
    }
}

impl Statement {
    fn check(&self, place: &str, inventory: &Inventory) -> Result<(), Error> {
        let mut entries = Vec::new();
        for pattern in &self.actions {
            let matching = ACTIONS.iter().filter(|(name, _)| pattern.matches(name));
            let entry =
                MatchedActions { written: pattern.as_str(), actions: matching.map(|(_, info)| *info).collect() };
            if entry.actions.is_empty() {
                return Err(Error::NoSuchAction { place: format!("{place}.action"), action: entry.written.to_owned() });
            }
            entries.push(entry);
        }
        for (name, resources) in &self.resources {
            resources.check(&format!("{place}.resource"), name, inventory)?;
        }
        self.check_action_resource_pairs(place, &entries, &inventory.account)?;
        let includes = |region: &str| self.resources.iter().any(|(_, resources)| resources.includes_region(region));
        self.conditions.check(&format!("{place}.condition"), inventory, includes)
    }

    /// Checks that the actions apply to the resources. In a deny, every action and every resource must take effect. An
    /// allow needs only one such pair, because its other parts grant nothing.
    fn check_action_resource_pairs(
        &self,
        place: &str,
        entries: &[MatchedActions<'_>],
        account: &str,
    ) -> Result<(), Error> {
        let is_allow = self.effect == Effect::Allow;
        let kinds_of = |resources: &ResourcePattern| {
            let mut kinds = resources.matchable_kinds(account);
            if !is_allow && kinds.contains(&Kind::Instance) && resources.includes_every_instance() {
                kinds.push(Kind::NewInstance);
            }
            // A caller of CAM or STS would escape a deny for one region by sending no region.
            if !is_allow && !resources.includes_region("") {
                kinds.retain(|kind| !matches!(kind, Kind::Account(Product::Cam | Product::Sts)));
            }
            kinds
        };
        let kinds: Vec<Vec<Kind>> = self.resources.iter().map(|(_, resources)| kinds_of(resources)).collect();
        let named: Vec<Kind> = Kind::ALL.into_iter().filter(|kind| kinds.iter().any(|of| of.contains(kind))).collect();
        let (effective, ineffective): (Vec<_>, Vec<_>) = entries.iter().partition(|entry| {
            named.iter().any(|kind| entry.applies_to(*kind))
                || (is_allow && entry.actions.iter().any(|action| has_no_resource(action)))
        });
        // Nobody can create an instance with a given ID. So a deny of specific instances may list a create action
        // beside other actions: it has no effect, but leaves nothing unprotected.
        let all_exist = self.resources.iter().all(|(_, resources)| resources.names_single_resource());
        let is_harmless = |entry: &MatchedActions<'_>| is_allow || (all_exist && entry.only_creates_instances());
        if let Some(entry) = ineffective.iter().find(|entry| effective.is_empty() || !is_harmless(entry)) {
            return Err(entry.resource_mismatch_error(place));
        }
        let used: Vec<Kind> =
            named.into_iter().filter(|kind| effective.iter().any(|entry| entry.applies_to(*kind))).collect();
        match self.resources.iter().zip(&kinds).find(|(_, of)| !of.iter().any(|kind| used.contains(kind))) {
            Some(((name, _), _)) if !is_allow => {
                let advice = Text::new(
                    "None of the statement's actions applies to this resource. Add such an action, or remove the resource.",
                    "此语句中没有适用于该资源的接口。请添加相应的接口，或删除该资源。",
                );
                Err(Error::never_matches(&format!("{place}.resource"), name, advice))
            }
            _ => Ok(()),
        }
    }

    fn parse(place: &str, object: Object) -> Result<Self, Error> {
        let [effect, action, resource, condition] =
            extract_members(place, object, ["effect", "action", "resource", "condition"])?;
        let within = |name: &str| format!("{place}.{name}");
        let effect = self::parse_effect(&within("effect"), effect)?;
        let wanted = Text::new(
            "an action or a list of actions, such as `cetcd:Describe*`",
            "接口或接口列表，如 `cetcd:Describe*`",
        );
        let actions = required_strings(&within("action"), action, wanted)?;
        // Tencent Cloud's own policies also use the form `name/cetcd:…`.
        let pattern = |action: String| Pattern::new(action.strip_prefix("name/").unwrap_or(&action));
        let wanted = Text::new("a resource or a list of resources (`*` for all)", "资源或资源列表（`*` 表示全部）");
        let read = |name: String| match ResourcePattern::parse(&name) {
            Some(resources) => Ok((name, resources)),
            None => Err(Error::Resource { place: within("resource"), resource: name }),
        };
        let resources = required_strings(&within("resource"), resource, wanted)?.into_iter().map(read);
        Ok(Self {
            effect,
            actions: actions.into_iter().map(pattern).collect(),
            resources: resources.collect::<Result<_, _>>()?,
            conditions: Conditions::from_json(&within("condition"), condition, ConditionScope::Request)?,
        })
    }
}

/// Returns the statements of a document, each with its path for error messages.
pub(crate) fn parse_statement_objects(document: &str) -> Result<Vec<(String, Object)>, Error> {
    if document.len() > MAX_DOCUMENT_BYTES {
        return Err(Error::TooLong { most: MAX_DOCUMENT_BYTES });
    }
    let object: Object = serde_json::from_str(document).map_err(|error| Error::NotJson {
        reason: cetcd_text::explain_syntax(&error.to_string(), document, error.line()),
    })?;
    let [version, statements] = extract_members("", object, ["version", "statement"])?;
    match version {
        Some(Json::Text(version)) if version == VERSION => {}
        Some(_) => return Err(Error::WrongKind { place: "version".to_owned(), wanted: Text::from_fn(|_| r#""2.0""#) }),
        None => return Err(Error::Missing { place: "version".to_owned(), wanted: Text::from_fn(|_| r#""2.0""#) }),
    }
    let wanted = Text::new(
        r#"a list of statements like {"effect":"allow","action":"cetcd:Describe*","resource":"*"}"#,
        r#"语句列表，语句形如 {"effect":"allow","action":"cetcd:Describe*","resource":"*"}"#,
    );
    let place = || "statement".to_owned();
    let statements = match statements {
        Some(Json::List(statements)) if !statements.is_empty() => statements,
        Some(Json::Object(statement)) => vec![Json::Object(statement)],
        Some(_) => return Err(Error::WrongKind { place: place(), wanted }),
        None => return Err(Error::Missing { place: place(), wanted }),
    };
    let read = |(index, statement)| {
        let place = format!("statement[{index}]");
        match statement {
            Json::Object(statement) => Ok((place, statement)),
            _ => Err(Error::WrongKind { place, wanted: Text::new("an object", "对象") }),
        }
    };
    statements.into_iter().enumerate().map(read).collect()
}

pub(crate) fn parse_effect(place: &str, value: Option<Json>) -> Result<Effect, Error> {
    let (place, wanted) = (place.to_owned(), Text::new("`allow` or `deny`", "`allow` 或 `deny`"));
    match value {
        Some(Json::Text(effect)) if effect == "allow" => Ok(Effect::Allow),
        Some(Json::Text(effect)) if effect == "deny" => Ok(Effect::Deny),
        Some(_) => Err(Error::WrongKind { place, wanted }),
        None => Err(Error::Missing { place, wanted }),
    }
}

/// Returns the members of an object in the order of `names`. Unknown and duplicate members are errors.
pub(crate) fn extract_members<const N: usize>(
    place: &str,
    object: Object,
    names: [&str; N],
) -> Result<[Option<Json>; N], Error> {
    let mut found = [const { None }; N];
    for (name, value) in object.0 {
        let Some(index) = names.iter().position(|known| *known == name) else {
            let place = if place.is_empty() { "(top level)" } else { place }.to_owned();
            return Err(Error::Unknown { place, name, known: names.join(", ") });
        };
        if found[index].replace(value).is_some() {
            let place = if place.is_empty() { name } else { format!("{place}.{name}") };
            return Err(Error::Twice { place });
        }
    }
    Ok(found)
}

pub(crate) fn required_strings(
    place: &str,
    value: Option<Json>,
    wanted: Text<&'static str>,
) -> Result<Vec<String>, Error> {
    match value {
        Some(value) => parse_strings(place, value, wanted),
        None => Err(Error::Missing { place: place.to_owned(), wanted }),
    }
}

/// Accepts a string, or a non-empty list of strings.
pub(crate) fn parse_strings(place: &str, value: Json, wanted: Text<&'static str>) -> Result<Vec<String>, Error> {
    let wrong = || Error::WrongKind { place: place.to_owned(), wanted };
    match value {
        Json::Text(text) => Ok(vec![text]),
        Json::List(list) if !list.is_empty() => {
            list.into_iter().map(|item| if let Json::Text(text) = item { Ok(text) } else { Err(wrong()) }).collect()
        }
        _ => Err(wrong()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn inventory() -> Inventory {
        let regions = ["ap-guangzhou", "on-premises"].map(str::to_owned).into();
        Inventory { account: "100000000001".to_owned(), regions, ..Inventory::default() }
    }

    fn refused(document: &str) -> Error {
        let error = Policy::parse(document).and_then(|policy| policy.check(&inventory())).unwrap_err();
        assert_ne!(error.text().en, error.text().zh);
        error
    }

    fn statement(members: &str) -> String {
        format!(r#"{{"version":"2.0","statement":[{{{members}}}]}}"#)
    }

    #[test]
    fn a_text_may_stand_for_a_list_of_one() {
        let short = r#"{"version":"2.0","statement":{"effect":"allow","action":"name/cetcd:*","resource":"*"}}"#;
        let long = r#"{"statement":[{"resource":["*"],"action":["cetcd:*"],"effect":"allow"}],"version":"2.0"}"#;
        assert_eq!(Policy::parse(short), Policy::parse(long));
        assert!(Policy::parse(short).unwrap().check(&inventory()).is_ok());
    }

    #[test]
    fn what_is_not_understood_is_refused_and_named() {
        let text = refused(&statement(r#""effect":"allow","action":"*","resource":"*","principal":"*""#)).to_string();
        assert!(text.contains("`principal`") && text.contains("effect, action, resource, condition"), "{text}");
        let text = refused(r#"{"version":"2.0","Statement":[]}"#).to_string();
        assert!(text.contains("`Statement`") && text.contains("version, statement"), "{text}");
        let text = refused(&statement(r#""effect":"Allow","action":"*","resource":"*""#)).to_string();
        assert!(text.contains("`statement[0].effect`") && text.contains("`allow` or `deny`"), "{text}");
    }

    #[test]
    fn what_is_missing_is_named_with_an_example() {
        for (document, missing) in [
            ("{}", "`version`"),
            (r#"{"version":"2.0"}"#, "`statement`"),
            (&statement(r#""effect":"allow","resource":"*""#), "`statement[0].action`"),
            (&statement(r#""effect":"allow","action":"*""#), "`statement[0].resource`"),
        ] {
            let error = refused(document);
            assert!(matches!(error, Error::Missing { .. }) && error.to_string().contains(missing), "{error}");
        }
    }

    #[test]
    fn a_name_that_is_there_twice_is_refused() {
        let error = refused(&statement(r#""effect":"deny","action":"*","resource":"*","effect":"allow""#));
        assert_eq!(error, Error::Twice { place: "statement[0].effect".to_owned() });
    }

    #[test]
    fn a_misspelt_action_or_resource_is_refused() {
        let text = refused(&statement(r#""effect":"deny","action":"cetcd:DeleteEtcdInstence","resource":"*""#));
        assert!(matches!(text, Error::NoSuchAction { .. }));
        let text = refused(&statement(r#""effect":"deny","action":"*","resource":"qcs::cetcd:::instances/*""#));
        assert!(matches!(text, Error::Resource { .. }));
        let other = r#""effect":"allow","action":"*","resource":"qcs::cetcd::uin/100000000002:*""#;
        assert!(matches!(refused(&statement(other)), Error::OtherAccount { .. }));
    }

    fn deny(resource: &str) -> String {
        statement(&format!(r#""effect":"deny","action":"*","resource":"qcs::{resource}""#))
    }

    #[test]
    fn resource_that_matches_no_id_loads_but_cannot_be_written() {
        for path in ["orders", "orders-*", "etcd-abcd123", "etcd-abcd12345*", "etcd-ABCD1234", "*/*", "prom-abcd1234"] {
            let document = deny(&format!("cetcd:::instance/{path}"));
            assert!(Policy::parse(&document).is_ok());
            assert!(matches!(refused(&document), Error::NotAnId { .. }), "{path}");
        }
        assert!(matches!(refused(&deny("cam:::instance/*")), Error::NotAnId { .. }));
    }

    #[test]
    fn patterns_that_match_some_id_are_accepted() {
        for resource in [
            "cetcd:::instance/etcd-abcd1234",
            "cetcd:ap-*::instance/etcd-a*4",
            "cetcd:on-premises::instance/*1234",
            "*:::instance/e*-*",
            "cetcd:::prometheus/prom-abcd1234*",
            "cam:::*",
        ] {
            assert_eq!(Policy::parse(&deny(resource)).unwrap().check(&inventory()), Ok(()), "{resource}");
        }
    }

    #[test]
    fn invisible_character_in_a_resource_is_refused() {
        assert!(matches!(refused(&deny("cetcd:::instance/etcd-abcd1234\u{200b}")), Error::Misspelt { .. }));
    }

    #[test]
    fn byte_order_mark_sent_through_the_api_is_named() {
        assert!(refused("\u{feff}{}").to_string().contains("a byte-order mark"));
    }

    #[test]
    fn another_version_no_json_and_too_much_are_refused() {
        assert!(matches!(refused(r#"{"version":"1.0","statement":[]}"#), Error::WrongKind { .. }));
        assert!(matches!(refused("[]"), Error::NotJson { .. }));
        assert!(matches!(refused(&" ".repeat(MAX_DOCUMENT_BYTES + 1)), Error::TooLong { .. }));
    }
}
