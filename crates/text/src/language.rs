//! Texts in English and Chinese.

/// The language that a caller asks for with `X-TC-Language`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash)]
pub enum Language {
    /// English, `en-US`.
    #[default]
    En,
    /// Chinese, `zh-CN`.
    Zh,
}

impl Language {
    /// Returns the version of `text` in this language.
    pub fn select<T>(self, text: Text<T>) -> T {
        match self {
            Self::En => text.en,
            Self::Zh => text.zh,
        }
    }

    /// Reads `X-TC-Language` (or the common parameter `Language`). Whatever is not `zh-CN` is English.
    pub fn from_header(value: &str) -> Self {
        if value.trim().eq_ignore_ascii_case("zh-CN") { Self::Zh } else { Self::En }
    }
}

/// A text in both languages. [`text!`](crate::text) formats one, and a constant is a `Text<&str>`.
///
/// The type does not implement `Display`, so that a text inside another cannot end up in the wrong language.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Text<T = String> {
    /// The English version.
    pub en: T,
    /// The Chinese version.
    pub zh: T,
}

impl<T> Text<T> {
    /// Pairs the two versions as they are, without formatting.
    pub const fn new(en: T, zh: T) -> Self {
        Self { en, zh }
    }

    /// Builds the version for each language.
    pub fn from_fn(mut version: impl FnMut(Language) -> T) -> Self {
        Self::new(version(Language::En), version(Language::Zh))
    }

    /// Converts both versions.
    pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Text<U> {
        Text::new(convert(self.en), convert(self.zh))
    }

    /// Borrows both versions.
    pub const fn as_ref(&self) -> Text<&T> {
        Text::new(&self.en, &self.zh)
    }
}

impl Text {
    /// Appends further sentences.
    #[must_use]
    pub fn followed_by(self, more: Self) -> Self {
        Self::new(self.en + " " + &more.en, self.zh + &more.zh)
    }
}

impl From<Text<&str>> for Text {
    fn from(text: Text<&str>) -> Self {
        text.map(str::to_owned)
    }
}

/// Formats a [`Text`] from an English and a Chinese format string.
///
/// Both strings capture variables as in `format!`. Further arguments go to both, and are evaluated once for each.
///
/// Texts that are nested in it are listed first, as variables or as `name = value`. Each string gets their version in
/// its own language, and must use all of them. Further arguments then need names.
///
/// ```
/// use cetcd_text::{Text, text};
///
/// let (id, state) = (7, Text::new("paused", "已暂停"));
/// let nested = text!([state, noun = Text::new("Task", "任务")], "{noun} {id} is {state}.", "{noun} {id} {state}。");
/// assert_eq!([nested.en, nested.zh], ["Task 7 is paused.", "任务 7 已暂停。"]);
/// ```
#[macro_export]
macro_rules! text {
    ([$($nested:ident $(= $value:expr)?),+ $(,)?], $en:literal, $zh:literal $(, $($argument:tt)*)?) => {{
        $($(let $nested = &$value;)?)+
        let en = ::std::format!($en, $($nested = $nested.en),+ $(, $($argument)*)?);
        let zh = ::std::format!($zh, $($nested = $nested.zh),+ $(, $($argument)*)?);
        $crate::Text::new(en, zh)
    }};
    ($en:literal, $zh:literal $(, $($argument:tt)*)?) => {
        $crate::Text::new(::std::format!($en $(, $($argument)*)?), ::std::format!($zh $(, $($argument)*)?))
    };
}
