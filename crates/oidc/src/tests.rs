#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicU32, Ordering};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use serde_json::{Value, json};

use super::*;

const ISSUER: &str = "https://login.example.com";

/// A provider in memory, which counts how often its keys were asked for.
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
        let ask = move |question: Question<'_>| {
            let answer = match question.url.strip_prefix(ISSUER) {
                Some(DISCOVERY) => json!({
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
                    json!({ "id_token": question.client.map(|(id, _)| id) })
                }
                _ => return Err("not found".to_owned()),
            };
            Ok(answer.to_string().into_bytes())
        };
        let issuers = BTreeMap::from([("ci".to_owned(), ISSUER.to_owned())]);
        Providers::with_ask(issuers, "cetcd", Box::new(ask))
    }

    fn token(&self, header: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(header), part(claims));
        let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
    }
}

fn header() -> Value {
    json!({ "alg": "ES256", "kid": "one", "typ": "JWT" })
}

/// Good claims with `other` in place of some.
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
        assert!(is_private(good), "{good}");
    }
    for bad in ["http://a.example", "http://127.0.0.1.example", "ftp://localhost", "http://localhost@a.example/"] {
        assert!(!is_private(bad), "{bad}");
    }
}

#[test]
fn a_code_is_exchanged_at_the_provider_as_its_client() {
    let login = Login::new();
    let client = Client { id: "console".to_owned(), secret: Some("secret".to_owned().into()) };
    let providers = login.providers().with_clients([("ci".to_owned(), client)]);
    assert_eq!(providers.authorization_endpoint("ci", now()).unwrap(), format!("{ISSUER}/auth"));
    let code = |code| Code { code, verifier: "v", redirect_uri: "https://cetcd.example.com/sign-in" };
    assert_eq!(providers.redeem("ci", code("good"), now()).unwrap(), "console");
    assert!(matches!(providers.redeem("ci", code("used"), now()), Err(Error::Refused(_))));
    assert!(matches!(providers.redeem("other", code("good"), now()), Err(Error::UnknownProvider(_))));
}

#[test]
fn an_id_and_a_secret_are_one_header_whatever_is_in_them() {
    assert_eq!(login::basic("a:b", "c d"), "Basic YSUzQWI6YyUyMGQ=");
}

#[test]
fn token_request_is_a_form_with_basic_authentication() {
    let secret = SecretString::from("secret");
    let form = [("grant_type", "authorization_code"), ("code", "a&b=c+d é")];
    let question = Question { url: "https://idp.example/token", form: Some(&form), client: Some(("id", &secret)) };
    let request = crate::request(question).unwrap();
    assert_eq!(request.method(), "POST");
    assert_eq!(request.headers()["content-type"], "application/x-www-form-urlencoded");
    assert_eq!(request.headers()["authorization"], "Basic aWQ6c2VjcmV0");
    assert_eq!(request.body(), "grant_type=authorization_code&code=a%26b%3Dc%2Bd%20%C3%A9");
}
