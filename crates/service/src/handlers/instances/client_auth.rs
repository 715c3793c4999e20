//! The credentials that the clients of an instance need.

use cetcd_api::{Error, refusal, structures::EtcdSecuritySettings, text, values::ClientAuth};
use cetcd_core::{
    desired::instance::{Auth, Security, Spec},
    recorded::internet::requires_client_certificates,
};
use cetcd_store::passwords::RootPasswords;

use super::parameters;

/// etcd hashes passwords with bcrypt, which reads at most 72 bytes.
const MAX_PASSWORD_BYTES: usize = 72;

/// The credentials that a client of a hosted instance needs. The CLI and the console derive their commands and samples
/// from this.
pub(crate) fn required_credentials(spec: &Spec) -> ClientAuth {
    if requires_client_certificates(spec.cluster.security) {
        ClientAuth::Certificate
    } else if spec.should_have_auth() {
        ClientAuth::Password
    } else {
        ClientAuth::None
    }
}

/// The validated client authentication settings of a request.
pub(crate) struct ClientAuthSettings {
    pub security: Security,
    pub auth: Auth,
    pub root_passwords: Option<RootPasswords>,
}

impl ClientAuthSettings {
    pub fn from_parameters(
        choice: Option<ClientAuth>,
        root_password: Option<&str>,
        settings: Option<EtcdSecuritySettings>,
    ) -> Result<Self, Error> {
        let mut settings = settings.unwrap_or_default();
        if let Some(choice) = choice {
            let needs_certificate = choice == ClientAuth::Certificate;
            if settings.client_cert_auth.replace(needs_certificate) == Some(!needs_certificate) {
                return Err(refusal!(
                    InvalidParameterParam,
                    "`ClientAuth` and `ClientCertAuth` contradict each other. Leave out `ClientCertAuth`.",
                    "`ClientAuth` 与 `ClientCertAuth` 相互矛盾。请省略 `ClientCertAuth`。"
                ));
            }
        }
        let security = parameters::parse_security(Some(settings))?;

        if (choice == Some(ClientAuth::Password)) != root_password.is_some() {
            return Err(refusal!(
                InvalidParameterParam,
                "`RootPassword` must be given if `ClientAuth` is `password`, and only then.",
                "当且仅当 `ClientAuth` 为 `password` 时，才必须提供 `RootPassword`。"
            ));
        }
        let Some(password) = root_password else {
            let auth = Auth { is_anonymous: choice == Some(ClientAuth::None), ..Auth::default() };
            return Ok(Self { security, auth, root_passwords: None });
        };

        check_password(password, "RootPassword")?;
        let mut passwords = RootPasswords::default();
        let password_generation = passwords.add(password, None);
        let auth = Auth { enabled: Some(true), password_generation, ..Auth::default() };
        Ok(Self { security, auth, root_passwords: Some(passwords) })
    }
}

pub(crate) fn check_password(password: &str, parameter: &str) -> Result<(), Error> {
    if password.len() <= MAX_PASSWORD_BYTES {
        return Ok(());
    }
    Err(Error::wrong_value("[redacted]", parameter).with_expected(text!(
        "at most {MAX_PASSWORD_BYTES} bytes in UTF-8",
        "UTF-8 编码后最多 {MAX_PASSWORD_BYTES} 字节"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(
        choice: Option<ClientAuth>,
        password: Option<&str>,
        settings: [Option<bool>; 2],
    ) -> Option<ClientAuthSettings> {
        let [https, client_cert_auth] = settings;
        ClientAuthSettings::from_parameters(choice, password, Some(EtcdSecuritySettings { https, client_cert_auth }))
            .ok()
    }

    #[test]
    fn only_an_explicit_choice_makes_an_instance_anonymous() {
        let plain = [Some(false), None];
        assert!(!read(None, None, plain).unwrap().auth.is_anonymous);
        assert!(read(Some(ClientAuth::None), None, plain).unwrap().auth.is_anonymous);
    }

    #[test]
    fn password_keeps_tls_and_turns_authentication_on() {
        let clients = read(Some(ClientAuth::Password), Some("secret"), [None; 2]).unwrap();
        assert_eq!(clients.security, Security { https: true, client_cert_auth: false });
        assert_eq!(clients.auth.enabled, Some(true));
        assert_eq!(
            clients.root_passwords.unwrap().password_of_generation(clients.auth.password_generation),
            Some("secret")
        );
    }

    #[test]
    fn contradictions_are_refused() {
        let long = "密".repeat(25);
        for (choice, password, settings) in [
            (Some(ClientAuth::Password), None, [None; 2]),
            (Some(ClientAuth::Password), Some(long.as_str()), [None; 2]),
            (Some(ClientAuth::None), Some("secret"), [None; 2]),
            (None, Some("secret"), [None; 2]),
            (Some(ClientAuth::None), None, [None, Some(true)]),
            (Some(ClientAuth::Certificate), None, [Some(false), None]),
        ] {
            assert!(read(choice, password, settings).is_none(), "{choice:?} {settings:?}");
        }
    }
}
