//! Explains the TLS library's errors about a member's certificate.

use cetcd_api::{Error, refusal, text};
use cetcd_cluster::ClientUrl;

const NEW_KEY_COMMAND: &str = "openssl req -newkey rsa:2048 -nodes -subj /CN=etcd -keyout server.key";
const SIGN_COMMAND: &str = "openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -days 365 -out server.crt";
const NEW_CA_COMMAND: &str =
    "openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=etcd-ca -keyout new-ca.key -out new-ca.crt";

/// Returns `None` if `cause` is not about the certificate.
pub(super) fn explain_certificate_error(url: &ClientUrl, cause: &str) -> Option<Error> {
    let kind = if url.address.socket().is_some() { "IP" } else { "DNS" };
    let reissue =
        format!("{NEW_KEY_COMMAND} | {SIGN_COMMAND} -extfile <(echo subjectAltName={kind}:{})", url.address.host());
    let has = |names: &[&str]| names.iter().any(|name| cause.contains(name));
    let problem = if has(&["CaUsedAsEndEntity"]) {
        text!(
            "is self-signed or marked as a CA, and is not in `CaCert`. Add that certificate itself to `CaCert` (--cacert).",
            "是自签名证书或被标记为 CA，且不在 `CaCert` 中。请将该证书本身加入 `CaCert`（--cacert）。"
        )
    } else if has(&["UnsupportedCertVersion"]) {
        text!(
            "or its intermediate CA is X.509 version 1, and cetcd needs version 3. Replace it with `{reissue}`.",
            "或其中间 CA 是 X.509 第 1 版，而 cetcd 需要第 3 版。请用 `{reissue}` 替换。"
        )
    } else if has(&["BadSignature", "UnsupportedSignatureAlgorithm", "HandshakeFailure"]) {
        // The rest is a debug dump of algorithm identifiers.
        let evidence = cause.split(" {").next().unwrap_or(cause);
        text!(
            "could not be verified ({evidence}). Check that `CaCert` is the cluster's CA. cetcd does not support ECDSA P-521, RSA-1024 or SHA-1, and `openssl x509 -text -in FILE` shows what a certificate uses. Replace such a CA with `{NEW_CA_COMMAND}`, and such a member's certificate with `{reissue}`.",
            "未能通过验证（{evidence}）。请确认 `CaCert` 是该集群的 CA。cetcd 不支持 ECDSA P-521、RSA-1024 和 SHA-1，可用 `openssl x509 -text -in FILE` 查看证书所用的算法。此类 CA 请用 `{NEW_CA_COMMAND}` 替换，此类成员证书请用 `{reissue}` 替换。"
        )
    } else {
        return None;
    };
    Some(refusal!(FailedOperation, [problem], "The certificate of {url} {problem}", "{url} 的证书{problem}"))
}
