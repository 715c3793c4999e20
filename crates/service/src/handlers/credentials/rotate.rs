//! RotateEtcdCredentials: a new CA and all that it issues, while the former is good for a while.

use cetcd_api::{
    Code, Error,
    actions::{RotateEtcdCredentials, RotateEtcdCredentialsRequest, RotateEtcdCredentialsResponse},
};
use cetcd_core::{InstanceId, plan::overlap_end, status::Rotation, task::TaskKind};

use crate::{Context, Handler, Service, handlers::lookup::time};

impl Handler<RotateEtcdCredentials> for Service {
    /// Begins a rotation, or ends the overlap of the last one at once. Where there is none to end, nothing changes.
    async fn handle(
        &self,
        context: &Context,
        request: RotateEtcdCredentialsRequest,
    ) -> Result<RotateEtcdCredentialsResponse, Error> {
        let ends = request.end_overlap == Some(true);
        let overlap_seconds = request.overlap_seconds.unwrap_or(self.overlap_seconds);
        self.converge(context, &request.instance_id, TaskKind::RotateCredentials, |instance| {
            let rotation = self.view.status(&instance.id).map_or_else(Rotation::default, |status| status.rotation);
            let credentials = &mut instance.spec.requests.credentials;
            match rotation.overlap_since {
                Some(_) if ends => credentials.end_overlap = rotation.trust,
                None if ends => {}
                Some(since) => {
                    return Err(overlaps(&instance.id, &time(overlap_end(since, credentials.overlap_seconds))));
                }
                None => {
                    credentials.rotations += 1;
                    credentials.overlap_seconds = overlap_seconds;
                }
            }
            Ok(())
        })
        .await?;
        Ok(RotateEtcdCredentialsResponse {})
    }
}

/// Credentials that were given out before the last rotation were promised to be good until then.
fn overlaps(id: &InstanceId, until: &str) -> Error {
    Error::new(
        Code::OperationDenied,
        format!(
            "The previous rotation of `{id}` is still in its overlap period: the old credentials are valid until {until}. Wait until then, or invalidate them now with `EndOverlap`."
        ),
        format!(
            "实例 `{id}` 的上一次轮换仍处于重叠期：旧凭证在 {until} 之前仍然有效。请等待至该时间，或使用 `EndOverlap` 使其立即失效。"
        ),
    )
}
