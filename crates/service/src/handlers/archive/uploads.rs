//! Refuses to enable a WAL archive whose uploads the storage rejects.

use cetcd_api::{Error, Text, refusal, text};
use cetcd_archive::{RefusalCause, UploadRefusal};
use cetcd_core::{Instance, recorded::backup::bucket_for_requests};

use crate::Service;

impl Service {
    /// Tries the uploads that the instance's archive would make, also in a dry run. The instance need not be stored yet.
    pub(super) async fn require_archive_uploads(&self, instance: &Instance) -> Result<(), Error> {
        let Some(archives) = self.storage.archives() else { return Ok(()) };
        let bucket = bucket_for_requests(instance, &self.view.policies_of(&instance.id));
        archives
            .try_uploads(instance.spec.hosting.kubernetes().is_some(), bucket.as_deref())
            .await
            .map(drop)
            .map_err(upload_refused_error)
    }
}

fn upload_refused_error(UploadRefusal { response, cause }: UploadRefusal) -> Error {
    let advice = match cause {
        RefusalCause::Settings(settings) => Text::new(
            format!(
                "The upload succeeds with `{}`. Change the server's settings accordingly.",
                settings.join("` and `")
            ),
            format!("使用 `{}` 时上传可以成功，请相应修改服务器的配置。", settings.join("` 和 `")),
        ),
        RefusalCause::NoFormUploads => text!(
            "It accepts PUT, but not the POST uploads that pods use. Give the pods credentials with the server's setting \
             `backup.pod_credentials_dir` (the chart value `backup.podSecret`).",
            "该存储接受 PUT，但不接受 Pod 使用的 POST 上传。请通过服务器的配置项 `backup.pod_credentials_dir`\
             （chart 参数 `backup.podSecret`）为 Pod 提供凭证。"
        ),
        RefusalCause::PodCredentials => text!(
            "It accepts the server's credentials, but not those in `backup.pod_credentials_dir` (the chart value \
             `backup.podSecret`). Correct them, and allow them to write below `archive/`.",
            "该存储接受服务器的凭证，但不接受 `backup.pod_credentials_dir`（chart 参数 `backup.podSecret`）中的凭证。\
             请更正该凭证，并允许其写入 `archive/` 下的对象。"
        ),
        RefusalCause::Unknown => text!(
            "Check that the bucket or container exists, has space and accepts the server's credentials. With S3, also check \
             `backup.kms_key_id`.",
            "请确认存储桶或容器存在、仍有空间，并且接受服务器的凭证。使用 S3 时，还请检查 `backup.kms_key_id`。"
        ),
    };
    refusal!(
        OperationDenied,
        [advice],
        "The backup storage refused a trial upload of the WAL archive ({response}). {advice}",
        "备份存储拒绝了 WAL 归档的试传（{response}）。{advice}"
    )
}
