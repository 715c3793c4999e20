//! Tests of token verification, key fetching and the code exchange.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicU32, Ordering};

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use cetcd_http::{Bytes, Response};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use secrecy::SecretString;
use serde_json::{Value, json};

use super::{
    discovery::{DISCOVERY_PATH, is_under_issuer},
    *,
};

const ISSUER: &str = "https://login.example.com";

/// A fake provider, which counts the requests for its keys.
struct Login {
    pair: EcdsaKeyPair,
    asked: Arc<AtomicU32>,
}

fn now() -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap()
}

impl Login {
    fn new() -> Self {
        let random = SystemRandom::new();
        let document = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, document.as_ref(), &random).unwrap();
        Self { pair, asked: Arc::default() }
    }

    fn providers(&self) -> Providers {
        let point = self.pair.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|part| URL_SAFE_NO_PAD.encode(part));
        let key = json!({ "kty": "EC", "crv": "P-256", "kid": "one", "alg": "ES256", "use": "sig", "x": x, "y": y });
        let asked = Arc::clone(&self.asked);
        let ask = move |question: ProviderRequest<'_>| {
            let answer = match question.url.strip_prefix(ISSUER) {
                Some(DISCOVERY_PATH) => json!({
                    "issuer": ISSUER,
                    "jwks_uri": format!("{ISSUER}/keys"),
                    "authorization_endpoint": format!("{ISSUER}/auth"),
                    "token_endpoint": format!("{ISSUER}/token"),
                }),
                Some("/keys") => {
                    asked.fetch_add(1, Ordering::Relaxed);
                    json!({ "keys": [key] })
                }
                Some("/token") if question.form.is_some_and(|form| form.contains(&("code", "good"))) => {
                    json!({ "id_token": "signed" })
                }
                _ => return Ok(response(404, &json!({}))),
            };
            Ok(response(200, &answer))
        };
        let issuers = BTreeMap::from([("ci".to_owned(), ISSUER.to_owned())]);
        Providers::with_transport(issuers, "cetcd", Box::new(ask))
    }

    fn token(&self, header: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(header), part(claims));
        let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
    }
}

fn response(status: u16, body: &Value) -> Response<Bytes> {
    Response::builder().status(status).body(body.to_string().into()).unwrap()
}

fn header() -> Value {
    json!({ "alg": "ES256", "kid": "one", "typ": "JWT" })
}

/// Valid claims, overridden by `other`.
fn claims(other: &Value) -> Value {
    let mut claims = json!({ "iss": ISSUER, "sub": "repo:me/app", "aud": "cetcd", "exp": now().as_second() + 60 });
    claims.as_object_mut().unwrap().extend(other.as_object().unwrap().clone());
    claims
}

#[test]
fn a_token_of_the_provider_for_this_service_says_who_it_is() {
    let login = Login::new();
    let providers = login.providers();
    for audience in [json!("cetcd"), json!(["other", "cetcd"])] {
        let token = login.token(&header(), &claims(&json!({ "aud": audience })));
        let said = providers.verify("ci", &token, now()).unwrap();
        assert_eq!((said.issuer.as_str(), said.subject.as_str()), (ISSUER, "repo:me/app"));
        assert!(said.audiences.contains(&"cetcd".to_owned()));
    }
    assert_eq!(login.asked.load(Ordering::Relaxed), 1, "keys are kept");
}

#[test]
fn whatever_is_not_right_is_refused() {
    let login = Login::new();
    let providers = login.providers();
    let second = now().as_second();
    for wrong in [
        json!({ "aud": "other" }),
        json!({ "iss": "https://elsewhere.example.com" }),
        json!({ "exp": second - 120 }),
        json!({ "exp": "1900000000" }),
        json!({ "exp": null }),
        json!({ "sub": null }),
        json!({ "nbf": second + 120 }),
    ] {
        let token = login.token(&header(), &claims(&wrong));
        assert!(matches!(providers.verify("ci", &token, now()), Err(Error::Refused(_))), "{wrong}");
    }
    let good = login.token(&header(), &claims(&json!({})));
    let forged = Login::new().token(&header(), &claims(&json!({})));
    let unsigned = login.token(&json!({ "alg": "none" }), &claims(&json!({})));
    let shared = login.token(&json!({ "alg": "HS256", "kid": "one" }), &claims(&json!({})));
    for token in [forged.as_str(), &unsigned, &shared, &good[..good.len() - 4], "", "a.b.c"] {
        assert!(matches!(providers.verify("ci", token, now()), Err(Error::Refused(_))), "{token}");
    }
    assert_eq!(providers.verify("nobody", &good, now()), Err(Error::UnknownProvider("nobody".to_owned())));
}

#[test]
fn an_unknown_key_is_looked_for_once_in_a_while_only() {
    let login = Login::new();
    let providers = login.providers();
    let token = login.token(&json!({ "alg": "ES256", "kid": "two" }), &claims(&json!({})));
    for seconds in [0, 1, 5, 11] {
        let at = now() + SignedDuration::from_secs(seconds);
        assert!(matches!(providers.verify("ci", &token, at), Err(Error::Refused(_))));
    }
    assert_eq!(login.asked.load(Ordering::Relaxed), 2);
}

#[test]
fn keys_come_by_https_or_from_this_machine() {
    for good in ["https://a.example", "http://127.0.0.1:80/x", "http://localhost", "http://[::1]:9/"] {
        assert!(is_https_or_loopback(good), "{good}");
    }
    for bad in [
        "http://a.example",
        "http://127.0.0.1.example",
        "ftp://localhost",
        "http://localhost@a.example/",
        "http://localhost:80@a.example/",
    ] {
        assert!(!is_https_or_loopback(bad), "{bad}");
    }
}

#[test]
fn a_code_is_exchanged_at_the_provider_as_its_client() {
    let login = Login::new();
    let client =
        Client { id: "console".to_owned(), secret: Some(ClientSecret::Text("secret".into())), userinfo_groups: false };
    let providers = login.providers().with_clients([("ci".to_owned(), client)]);
    assert_eq!(
        providers.authorization_endpoint("ci", now()).unwrap(),
        AuthorizationEndpoint { url: format!("{ISSUER}/auth"), prompt: "login" }
    );
    let code = |code| AuthorizationCode { code, verifier: "v", redirect_uri: "https://cetcd.example.com/sign-in" };
    assert_eq!(providers.redeem_code("ci", code("good"), now()).unwrap(), "signed");
    assert!(matches!(providers.redeem_code("ci", code("used"), now()), Err(Error::Exchange(_))));
    assert!(matches!(providers.redeem_code("other", code("good"), now()), Err(Error::UnknownProvider(_))));
}

/// The URL, the `Authorization` header and the body of each request.
type Sent = Arc<Mutex<Vec<(String, Option<String>, String)>>>;

/// Returns the providers `ci` and `other`, which have the same issuer. Its discovery document has `fields` in place of
/// the usual ones, and every other URL returns `rest`.
fn recording(fields: &Value, rest: (u16, Value)) -> (Providers, Sent) {
    let mut document = json!({
        "issuer": ISSUER,
        "jwks_uri": format!("{ISSUER}/keys"),
        "authorization_endpoint": format!("{ISSUER}/auth"),
        "token_endpoint": format!("{ISSUER}/token"),
    });
    document.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let sent = Sent::default();
    let log = Arc::clone(&sent);
    let ask = move |question: ProviderRequest<'_>| {
        let request = transport::build_request(question)?;
        let authorization = request.headers().get("authorization").map(|value| value.to_str().unwrap().to_owned());
        let body = String::from_utf8(request.body().to_vec()).unwrap();
        log.lock().unwrap().push((question.url.to_owned(), authorization, body));
        Ok(if question.url.ends_with(DISCOVERY_PATH) { response(200, &document) } else { response(rest.0, &rest.1) })
    };
    let issuers = ["ci", "other"].map(|name| (name.to_owned(), ISSUER.to_owned()));
    (Providers::with_transport(issuers.into(), "cetcd", Box::new(ask)), sent)
}

fn redeem(providers: Providers, secret: Option<&str>) -> Result<String, Error> {
    let secret = secret.map(SecretString::from).map(ClientSecret::Text);
    let client = Client { id: "my-app".to_owned(), secret, userinfo_groups: false };
    let code = AuthorizationCode { code: "a&b=c+d é", verifier: "v", redirect_uri: "r" };
    providers.with_clients([("ci".to_owned(), client)]).redeem_code("ci", code, now())
}

#[test]
fn client_credentials_are_sent_in_exactly_one_place() {
    let both = json!(["client_secret_post", "client_secret_basic"]);
    for (methods, secret, basic, fields) in [
        (Value::Null, Some("gloas-a_b.c~d"), Some("my-app:gloas-a_b.c~d"), ""),
        (both.clone(), Some("a:b+c%"), Some("my-app:a%3Ab%2Bc%25"), ""),
        (both, None, None, "&client_id=my-app"),
        (json!(["client_secret_post"]), Some("a+b"), None, "&client_id=my-app&client_secret=a%2Bb"),
    ] {
        let document = json!({ "token_endpoint_auth_methods_supported": methods });
        let (providers, sent) = recording(&document, (200, json!({ "id_token": "signed" })));
        assert_eq!(redeem(providers, secret).unwrap(), "signed");
        let (_, authorization, body) = sent.lock().unwrap().pop().unwrap();
        assert_eq!(authorization, basic.map(|pair| format!("Basic {}", STANDARD.encode(pair))));
        let form = "grant_type=authorization_code&code=a%26b%3Dc%2Bd%20%C3%A9&code_verifier=v&redirect_uri=r";
        assert_eq!(body, format!("{form}{fields}"));
    }
}

#[test]
fn failed_exchange_reports_the_providers_description() {
    let described = |description: &str| json!({ "error": "invalid_client", "error_description": description });
    for (status, body, reason) in [
        (401, described("Unknown client."), "invalid_client: Unknown client.".to_owned()),
        (200, json!({ "error": "bad_code" }), "bad_code".to_owned()),
        (400, described("s+cret\nor s%2Bcret"), "invalid_client: [redacted] or [redacted]".to_owned()),
        (400, described(&"x".repeat(9000)), format!("invalid_client: {}", "x".repeat(484))),
        (502, json!("down"), "its token endpoint returned 502 Bad Gateway without an `id_token`".to_owned()),
    ] {
        let (providers, _) = recording(&json!({}), (status, body));
        assert_eq!(redeem(providers, Some("s+cret")), Err(Error::Exchange(reason)));
    }
}

#[test]
fn token_request_is_a_posted_form() {
    let question = ProviderRequest { url: ISSUER, form: Some(&[("a", "b")]), authorization: None, trust: None };
    let request = transport::build_request(question).unwrap();
    assert_eq!(request.method(), "POST");
    assert_eq!(request.headers()["content-type"], "application/x-www-form-urlencoded");
}

/// Gives the provider `ci` a token file with this content.
fn with_token(providers: Providers, content: &str) -> (Providers, tempfile::NamedTempFile) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    let access = DiscoveryCredentials { token_file: Some(file.path().to_owned()), ca_file: None };
    (providers.with_discovery_credentials([("ci".to_owned(), access)]), file)
}

fn tokens(sent: &Sent) -> Vec<(String, Option<String>)> {
    sent.lock().unwrap().drain(..).map(|(url, authorization, _)| (url, authorization)).collect()
}

#[test]
fn discovery_token_goes_only_to_its_issuer() {
    let bearer = Some("Bearer abc".to_owned());
    let (discovery, own_keys) = (format!("{ISSUER}{DISCOVERY_PATH}"), format!("{ISSUER}/keys"));
    for (named, fetched, token) in [
        (own_keys.as_str(), own_keys.clone(), bearer.clone()),
        ("https://cdn.example.com/keys", "https://cdn.example.com/keys".to_owned(), None),
        ("https://192.0.2.1:6443/openid/v1/jwks", format!("{ISSUER}/openid/v1/jwks"), bearer.clone()),
    ] {
        let (providers, sent) = recording(&json!({ "jwks_uri": named }), (200, json!({ "keys": [] })));
        let (providers, _file) = with_token(providers, "abc\r\n");
        providers.fetch_keys("ci").unwrap();
        assert_eq!(tokens(&sent), [(discovery.clone(), bearer.clone()), (fetched, token)]);
        providers.fetch_keys("other").unwrap();
        assert_eq!(tokens(&sent), [(discovery.clone(), None), (named.to_owned(), None)]);
    }
}

#[test]
fn discovery_token_is_not_sent_to_the_token_endpoint() {
    let (providers, sent) = recording(&json!({}), (200, json!({ "id_token": "signed" })));
    let (providers, _file) = with_token(providers, "abc");
    redeem(providers, None).unwrap();
    assert_eq!(tokens(&sent).pop(), Some((format!("{ISSUER}/token"), None)));
}

#[test]
fn lookalike_urls_are_not_below_the_issuer() {
    assert!(is_under_issuer("https://a.example/one/", "https://a.example/one/keys"));
    for suffix in [".b.example/keys", ":8443/keys", "@b.example/keys"] {
        assert!(!is_under_issuer("https://a.example", &format!("https://a.example{suffix}")), "{suffix}");
    }
    for path in ["two/keys", "one-more/keys", "one/../two/keys", "one/%2E./two/keys"] {
        assert!(!is_under_issuer("https://a.example/one", &format!("https://a.example/{path}")), "{path}");
    }
}

#[test]
fn token_file_is_read_for_each_fetch() {
    let (providers, sent) = recording(&json!({}), (200, json!({ "keys": [] })));
    let (providers, file) = with_token(providers, "two\ntokens");
    let error = providers.fetch_keys("ci").unwrap_err().to_string();
    assert!(error.contains("`identity.discovery.ci.token_file` cannot be used"), "{error}");
    assert_eq!(tokens(&sent), []);
    std::fs::write(&file, "rotated").unwrap();
    providers.fetch_keys("ci").unwrap();
    assert_eq!(tokens(&sent)[0].1.as_deref(), Some("Bearer rotated"));
}
