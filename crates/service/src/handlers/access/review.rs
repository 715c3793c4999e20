//! Checks policy documents against this server and account: before they are saved, and for ListPolicyProblems.

use cetcd_api::{
    Error,
    actions::{
        CheckPolicy, CheckPolicyRequest, CheckPolicyResponse, ListPolicyProblems, ListPolicyProblemsRequest,
        ListPolicyProblemsResponse,
    },
    structures::PolicyProblem,
};
use cetcd_core::Instance;
use cetcd_identity::{Inventory, Policy};

use super::to_api_error;
use crate::accounts::review::{self, Documents, Kind, Problem};
use crate::{Context, Handler, Service};

impl Handler<CheckPolicy> for Service {
    async fn handle(&self, _context: &Context, request: CheckPolicyRequest) -> Result<CheckPolicyResponse, Error> {
        let policy = Policy::parse(&request.policy_document).map_err(|error| to_api_error(error.into()))?;
        Ok(CheckPolicyResponse { gives_root_certificate: policy.gives_root_certificate() })
    }
}

impl Handler<ListPolicyProblems> for Service {
    async fn handle(
        &self,
        context: &Context,
        _request: ListPolicyProblemsRequest,
    ) -> Result<ListPolicyProblemsResponse, Error> {
        let documents = Documents::read(self.account_store(), &context.account).await.map_err(to_api_error)?;
        let inventory = self.policy_inventory(&context.account, |_| true).await?;
        // Check on a blocking thread, because an account can have two thousand documents.
        let checking = cetcd_driver::spawn_blocking(move || documents.problems(&inventory));
        let shown = |Problem { kind, name, error, .. }| PolicyProblem {
            kind: match kind {
                Kind::Policy => "Policy".to_owned(),
                Kind::Role => "Role".to_owned(),
            },
            name,
            message: context.language.select(error.text()),
        };
        let problems = checking.await.map_err(|_| Error::internal())?;
        Ok(ListPolicyProblemsResponse { problems: problems.into_iter().map(shown).collect() })
    }
}

impl Service {
    /// Refuses a document of the caller's account that is malformed, or has a part that can never match.
    pub(super) async fn require_valid_policy(
        &self,
        context: &Context,
        kind: Kind,
        document: &str,
    ) -> Result<(), Error> {
        let inventory = self.policy_inventory(&context.account, |_| true).await?;
        review::check(kind, document, &inventory).map_err(|error| to_api_error(error.into()))
    }

    /// The names that the policies of `account` can refer to. Errors may show the instances that are `visible`.
    pub(super) async fn policy_inventory(
        &self,
        account: &str,
        visible: impl Fn(&Instance) -> bool,
    ) -> Result<Inventory, Error> {
        let own = self.view.instances_where(|instance| instance.account == account);
        let instances = own
            .iter()
            .filter(|instance| visible(instance))
            .map(|instance| review::to_known_instance(instance))
            .collect();
        review::inventory(self.account_store(), account, &self.regions, self.logins.issuers(), instances)
            .await
            .map_err(to_api_error)
    }
}
