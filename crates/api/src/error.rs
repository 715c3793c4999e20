//! Errors that callers see: a code and a text in two languages.

use std::fmt::Display;

use crate::{
    ActionInfo, Code, Language, Text, parameter_name,
    structures::{EtcdNextStep, EtcdTextSpan},
    text,
};

/// Makes an [`Error`] from a variant of [`Code`] and the arguments of [`text!`](cetcd_text::text).
///
/// ```
/// use cetcd_api::{Code, Language, refusal};
///
/// let id = 7;
/// let error = refusal!(ResourceNotFound, "Task {id} does not exist.", "任务 {id} 不存在。");
/// assert_eq!(error.code(), Code::ResourceNotFound);
/// assert_eq!(error.message(Language::En), "Task 7 does not exist.");
/// ```
#[macro_export]
macro_rules! refusal {
    ($code:ident, $($text:tt)+) => {
        $crate::Error::new($crate::Code::$code, $crate::text!($($text)+))
    };
}

/// The maximum number of characters of a caller's input that an error message quotes.
const MAX_ECHO_CHARS: usize = 64;

/// The maximum number of characters of a path that an error message quotes. The longest declared path has 72.
const MAX_PATH_CHARS: usize = 128;

/// An error as the API returns it. Its text goes to the caller, so it contains no internal details.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {en}", en = text.en)]
pub struct Error {
    code: Code,
    text: Text,
    /// The suggested next steps, each in English and in Chinese.
    steps: Vec<Text<EtcdNextStep>>,
    /// The name of what a dry run's request would do. The text's last line describes it.
    outcome: Option<&'static str>,
}

/// Prepares a caller's text for an error message, by shortening it and removing control characters.
fn sanitize_input(text: impl Display) -> String {
    sanitize_and_truncate(text, MAX_ECHO_CHARS)
}

/// Prepares a parameter's path for an error message. The path may come from the caller too.
fn sanitize_path(path: impl Display) -> String {
    sanitize_and_truncate(path, MAX_PATH_CHARS)
}

fn sanitize_and_truncate(text: impl Display, characters: usize) -> String {
    text.to_string().chars().filter(|c| !c.is_control()).take(characters).collect()
}

/// The flag that a message gives for a parameter, if its parentheses begin at the byte `start`.
fn flag_in_parentheses(text: &str, start: usize, language: Language) -> Option<EtcdTextSpan> {
    let (open, close) = language.select(Text::new((" (`", "`)"), ("（`", "`）")));
    let (flag, rest) = text[start..].strip_prefix(open)?.split_once(close)?;
    flag.starts_with("--").then(|| EtcdTextSpan::new(EtcdTextSpan::FLAG, text, start..text.len() - rest.len(), flag))
}

impl Error {
    /// An error with a text of its own. [`refusal!`](crate::refusal) formats one.
    pub fn new(code: Code, text: impl Into<Text>) -> Self {
        Self { code, text: text.into(), steps: Vec::new(), outcome: None }
    }

    /// An error with the code's general text.
    pub fn from_code(code: Code) -> Self {
        Self::new(code, Text::from_fn(|language| code.text(language)))
    }

    /// The code.
    pub const fn code(&self) -> Code {
        self.code
    }

    /// Gives an internal error the code that the published API lists for `action`. That is
    /// `InternalError.UnexpectedInternal` if it is listed, and otherwise `InternalError`.
    #[must_use]
    pub fn with_published_internal_code(self, action: &ActionInfo) -> Self {
        let unexpected = Code::InternalErrorUnexpectedInternal;
        if ![unexpected, Code::InternalError].contains(&self.code) {
            return self;
        }
        let is_listed = action.error_codes.contains(&unexpected);
        Self { code: if is_listed { unexpected } else { Code::InternalError }, ..self }
    }

    /// The text in a language.
    pub fn message(&self, language: Language) -> &str {
        language.select(self.text.as_ref()).as_str()
    }

    /// The text in both languages.
    pub const fn text(&self) -> &Text {
        &self.text
    }

    /// Adds a step that the text suggests, for English and for Chinese.
    #[must_use]
    pub fn with_step(mut self, step: Text<EtcdNextStep>) -> Self {
        self.steps.push(step);
        self
    }

    /// Appends sentences to the text.
    #[must_use]
    pub fn with_appended_text(self, more: Text) -> Self {
        Self { text: self.text.followed_by(more), ..self }
    }

    /// The result of a dry run that says, on a line of its own, what the request would do.
    pub fn dry_run_with_outcome(name: &'static str, sentences: &Text) -> Self {
        let passed = Self::from_code(Code::DryRunOperation);
        let text = text!([first = passed.text, sentences], "{first}\n{sentences}", "{first}\n{sentences}");
        Self { text, outcome: Some(name), ..passed }
    }

    /// The steps that the text suggests.
    pub fn next_steps(&self, language: Language) -> impl Iterator<Item = &EtcdNextStep> {
        self.steps.iter().map(move |step| language.select(step.as_ref()))
    }

    /// The parameters and numbers that the text quotes. In every message, they are inline code.
    pub fn spans(&self, language: Language) -> Vec<EtcdTextSpan> {
        let text = self.message(language);
        let backticks: Vec<usize> = text.match_indices('`').map(|(at, _)| at).collect();

        let last_line = text.rfind('\n').map_or(0, |at| at + 1)..text.len();
        let mut spans =
            Vec::from_iter(self.outcome.map(|name| EtcdTextSpan::new(EtcdTextSpan::OUTCOME, text, last_line, name)));
        for pair in backticks.as_chunks::<2>().0 {
            let (open, close) = (pair[0], pair[1]);
            let code = &text[open + 1..close];
            if parameter_name(code).is_some() {
                spans.push(EtcdTextSpan::new(EtcdTextSpan::PARAMETER, text, open + 1..close, code));
                spans.extend(flag_in_parentheses(text, close + 1, language));
            } else if code.parse::<u64>().is_ok() {
                let end = close + 1;
                spans.push(EtcdTextSpan::new(EtcdTextSpan::NUMBER, text, open..end, code));
            }
        }
        spans
    }

    /// Whether the same request may succeed later without anyone changing anything.
    pub const fn is_retryable(&self) -> bool {
        self.code.is_retryable()
    }

    /// A common or action parameter is missing.
    pub fn missing_parameter(path: impl Display) -> Self {
        let path = sanitize_path(path);
        refusal!(
            MissingParameter,
            "The request is missing a required parameter `{path}`.",
            "请求缺少必填参数 `{path}`。"
        )
    }

    /// No such action.
    pub fn invalid_action(action: &str, service: &str, version: &str) -> Self {
        let (action, service, version) = (sanitize_input(action), sanitize_input(service), sanitize_input(version));
        refusal!(
            InvalidAction,
            "The request action=`{action}` is invalid or not found in service=`{service}` and version=`{version}`.",
            "接口 `{action}` 非法，或在服务 `{service}` 的版本 `{version}` 中不存在。"
        )
    }

    /// No such version of the API.
    pub fn no_such_version(version: &str, service: &str) -> Self {
        let (version, service) = (sanitize_input(version), sanitize_input(service));
        refusal!(
            NoSuchVersion,
            "The specified api version=`{version}` does not exist in service=`{service}`.",
            "服务 `{service}` 不存在版本 `{version}`。"
        )
    }

    /// The region is unknown, or the action is not offered there.
    pub fn unsupported_region() -> Self {
        Self::from_code(Code::UnsupportedRegion)
    }

    /// A parameter has the wrong type.
    pub fn wrong_type(path: impl Display) -> Self {
        let path = sanitize_path(path);
        refusal!(InvalidParameter, "The value type of parameter `{path}` is not valid.", "参数 `{path}` 的类型不正确。")
    }

    /// A parameter has a value that is not allowed. Never pass a secret as the value.
    pub fn wrong_value(value: impl Display, path: impl Display) -> Self {
        let (value, path) = (sanitize_input(value), sanitize_path(path));
        refusal!(
            InvalidParameterValue,
            "The value `{value}` specified in the parameter `{path}` is not valid.",
            "参数 `{path}` 的取值 `{value}` 不正确。"
        )
    }

    /// Appends the accepted form or limit. The published text stays first, because clients may match on it.
    #[must_use]
    pub fn with_expected(self, expected: Text) -> Self {
        let text = text!([known = self.text, expected], "{known} Expected {expected}.", "{known}应为：{expected}。");
        Self::new(self.code, text)
    }

    /// Appends the list of accepted values.
    #[must_use]
    pub fn with_expected_one_of(self, values: &[impl Display]) -> Self {
        let values = values.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        self.with_expected(text!("one of: {values}", "{values} 之一"))
    }

    /// A parameter that the action does not have.
    pub fn unknown_parameter(path: impl Display) -> Self {
        let path = sanitize_path(path);
        refusal!(UnknownParameter, "The parameter `{path}` is not recognized.", "未知参数 `{path}`。")
    }

    /// The body is empty, not JSON, or not a JSON object.
    pub fn not_json() -> Self {
        refusal!(
            InvalidParameter,
            "The request content not valid json format for specified content-type=application/json.",
            "请求内容不是 content-type=application/json 所要求的合法 JSON。"
        )
    }

    /// A pair of a form or query has no `=`.
    pub fn form_pair_without_equals() -> Self {
        refusal!(InvalidParameter, "Url key and value should be splited by `=`.", "URL 的键和值应以 `=` 分隔。")
    }

    /// The body is larger than the limit of signature v3.
    pub fn request_too_large(bytes: u64) -> Self {
        let limit = crate::limits::MAX_POST_V3_BYTES;
        // The two spaces are in the public text.
        refusal!(
            RequestSizeLimitExceeded,
            "Your current request size exceed  max {limit}B, but your {bytes}B.",
            "请求大小为 {bytes}B，超过上限 {limit}B。"
        )
    }

    /// The body is larger than the limit of signature v1.
    pub fn v1_request_too_large() -> Self {
        refusal!(
            AuthFailureSignatureFailure,
            "The provided credentials could not be validated because of exceeding request size limit, please use new signature method `TC3-HMAC-SHA256`.",
            "请求大小超过限制，无法验证签名，请使用新的签名方法 `TC3-HMAC-SHA256`。"
        )
    }

    /// The request's time is too far from the server's. `server_time` is in seconds since 1970.
    pub fn signature_expired(server_time: i64) -> Self {
        refusal!(
            AuthFailureSignatureExpire,
            "Signature expired. Please use local time and enable NTP service for time synchronization to avoid a deviation between `Timestamp` and the server time {server_time}.",
            "签名过期。请启用 NTP 服务同步本地时间，避免 `Timestamp` 与服务器时间 {server_time} 有偏差。"
        )
    }

    /// No such SecretId.
    pub fn secret_id_not_found() -> Self {
        Self::from_code(Code::AuthFailureSecretIdNotFound)
    }

    /// The signature does not match.
    pub fn wrong_signature() -> Self {
        Self::from_code(Code::AuthFailureSignatureFailure)
    }

    /// The signature does not match for `host`, which the service does not know. A proxy may have changed it.
    pub fn wrong_signature_for_host(host: &str) -> Self {
        let host = sanitize_input(host);
        Self::wrong_signature().with_appended_text(text!(
            "The request arrived with the Host header `{host}`. If a proxy rewrote that header, add the host name that clients use to the server setting `service_domains`.",
            "请求到达时的 Host 为 `{host}`，如被代理改写，请将客户端使用的域名加入服务配置 `service_domains`。"
        ))
    }

    /// The credential scope names another service.
    pub fn wrong_scope_service() -> Self {
        Self::invalid_authorization(text!(
            "The request `Authorization` header does not conform to tencentcloud standards: `Service` in Credential not valid.",
            "请求头部的 `Authorization` 不符合标准：Credential 中的 `Service` 不正确。"
        ))
    }

    /// The `Authorization` header is not of the right form.
    pub fn invalid_authorization(text: Text) -> Self {
        Self::new(Code::AuthFailureInvalidAuthorization, text)
    }

    /// Too many requests in a second. `code` says which limit was exceeded.
    pub fn rate_limited(code: Code, times: u32, limit: u32) -> Self {
        Self::new(
            code,
            text!(
                "Your current request times equals to `{times}` in a second, which exceeds the frequency limit `{limit}` for a second. Please reduce the frequency of calls.",
                "当前请求频率为每秒 `{times}` 次，超过每秒 `{limit}` 次的限制，请降低调用频率。"
            ),
        )
    }

    /// The caller may not do this.
    pub fn unauthorized() -> Self {
        Self::from_code(Code::AuthFailureUnauthorizedOperation)
    }

    /// An internal fault. Never use it for a caller's mistake, because clients fail over on it.
    pub fn internal() -> Self {
        Self::from_code(Code::InternalError)
    }

    /// Neither GET nor POST.
    pub fn unsupported_protocol() -> Self {
        Self::from_code(Code::UnsupportedProtocol)
    }

    /// Two parameters that exclude each other.
    pub fn mutually_exclusive(one: &str, other: &str) -> Self {
        refusal!(
            InvalidParameter,
            "The parameters `{one}` and `{other}` cannot be specified together.",
            "参数 `{one}` 和 `{other}` 不能同时指定。"
        )
    }

    /// No such instance in the caller's account and region.
    pub fn instance_not_found(id: &str) -> Self {
        let id = sanitize_input(id);
        refusal!(ResourceNotFound, "The instance `{id}` does not exist.", "实例 `{id}` 不存在。")
    }
}
