//! TestUserAccess: what would be decided about a request that is not made.

use cetcd_api::{
    Error,
    actions::{TestUserAccess, TestUserAccessRequest, TestUserAccessResponse},
};

use super::refusal;
use crate::accounts::policies;
use crate::{Access, Context, Handler, Service};

impl Handler<TestUserAccess> for Service {
    async fn handle(&self, context: &Context, request: TestUserAccessRequest) -> Result<TestUserAccessResponse, Error> {
        let action = cetcd_api::find(&request.action_name).ok_or_else(|| {
            Error::wrong_value(&request.action_name, "ActionName")
                .expected("an action name, such as DescribeEtcdInstances", "接口名称，如 DescribeEtcdInstances")
        })?;
        let source_ip = match request.source_ip.as_deref().filter(|ip| !ip.is_empty()) {
            Some(ip) => ip.parse().map_err(|_| {
                Error::wrong_value(ip, "SourceIp").expected("an IP address, such as 10.0.0.5", "IP 地址，如 10.0.0.5")
            })?,
            None => context.source_ip,
        };
        let user = request.target_uin.to_string();
        // The user has to be there, also where its policies are known already.
        policies::attached(self.records(), &context.account, &user).await.map_err(refusal)?;
        let access = match Access::of(action, self.accounts.rights_of(&context.account, &user, source_ip), None) {
            Ok(access) => access,
            Err(refusal) => {
                let reason = Error::from(refusal).message(context.language).to_owned();
                return Ok(TestUserAccessResponse { allowed: false, reason, resource: "*".to_owned() });
            }
        };
        let region = request.resource_region.filter(|region| !region.is_empty());
        let asking = Context {
            user: user.into(),
            access,
            region: region.map_or_else(|| context.region.clone(), Into::into),
            source_ip,
            ..context.clone()
        };
        let id = request.resource_id.as_deref().filter(|id| !id.is_empty());
        let (resource, decision) = asking.decision(id);
        Ok(TestUserAccessResponse {
            allowed: decision.is_allowed(),
            reason: match context.language {
                cetcd_api::Language::En => decision.because().english(),
                cetcd_api::Language::Zh => decision.because().chinese(),
            },
            resource: resource.map_or_else(|| "*".to_owned(), |resource| resource.to_string()),
        })
    }
}
