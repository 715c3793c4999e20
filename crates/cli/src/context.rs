//! Selects the service to call and the credentials to use: from a saved context, or else from flags, the environment
//! and the data directory.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use cetcd_host::files::{private_dir, write_private};
use cetcd_store::state::CREDENTIALS_FILE;
pub use cetcd_text::non_empty_env_var;
use cetcd_text::{Environment, TextError, command, limits, trim};
use serde::{Deserialize, Serialize};

use super::{Global, client::DEFAULT_REGION, output::Ui};
use cetcd_server::{command::DATA_DIRS, serve::ADDRESS_FILE};

/// A service and the credentials for it. It does not implement `Debug`, because it contains a secret.
#[derive(Default, Serialize, Deserialize)]
pub struct Context {
    /// URL of the API.
    pub endpoint: String,
    /// The region for commands that name none.
    pub region: String,
    /// The CA of the API.
    pub ca_file: Option<PathBuf>,
    /// The ID of the key pair.
    pub secret_id: String,
    /// The secret half of the key pair.
    pub secret_key: String,
    /// The session token of a temporary key pair.
    pub token: Option<String>,
    /// The user and account at the time of `cetcd login`, for messages.
    pub caller: Option<String>,
}

/// The file of contexts.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Saved {
    pub current: Option<String>,
    pub contexts: BTreeMap<String, Context>,
}

/// The directory of this user's contexts and saved credentials.
pub fn config_dir() -> Option<PathBuf> {
    let config = non_empty_env_var("XDG_CONFIG_HOME").or_else(|| Some(non_empty_env_var("HOME")? + "/.config"))?;
    Some(Path::new(&config).join("cetcd"))
}

impl Saved {
    fn path() -> Option<PathBuf> {
        Some(config_dir()?.join("contexts.toml"))
    }

    pub fn read() -> Result<Self> {
        let Some(path) = Self::path() else { return Ok(Self::default()) };
        let text = match cetcd_text::read_toml(&path) {
            Err(error) if error.is_not_found() => return Ok(Self::default()),
            read => read?,
        };
        // The parser would quote the line, which may hold a key.
        toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let line = before.matches('\n').count() + 1;
            let place = cetcd_text::explain_syntax(&format!("line {line}"), &text, line);
            anyhow!("{} is invalid ({place}). Correct or delete it", path.display())
        })
    }

    pub fn write(&self) -> Result<()> {
        let path = Self::path().context("cannot find the directory for contexts. Set HOME or XDG_CONFIG_HOME")?;
        path.parent().map_or(Ok(()), private_dir)?;
        write_private(&path, toml::to_string(self)?.as_bytes())
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

pub fn unknown_context_message(name: &str) -> String {
    format!("context {name} does not exist. List the contexts with `cetcd context list`")
}

impl Context {
    /// The context that this command uses. A saved context's key pair is sent only to that context's endpoint.
    pub fn resolve(global: &Global) -> Result<Self> {
        let ui = &global.ui;
        let Some((name, context)) = selected(global)? else {
            let context = Self::from_flags_and_env(global)?;
            warn_if_default_is_overridden(ui, &context);
            return Ok(context);
        };

        if non_empty_env_var("TENCENTCLOUD_SECRET_ID").is_some_and(|exported| exported != context.secret_id) {
            let step = if global.context_name().is_some() { "select no context and set" } else { "set" };
            ui.warn_once(
                "credentials",
                format_args!(
                    "using {}, and ignoring the other key pair in TENCENTCLOUD_SECRET_ID. To use that one, {step} \
                 CETCD_ENDPOINT={}.",
                    context.label(&name),
                    context.endpoint
                ),
            );
        }
        Ok(Self { region: global.region.clone().unwrap_or(context.region), ..context })
    }

    fn label(&self, name: &str) -> String {
        let caller = self.caller.as_ref().map_or_default(|caller| format!(" ({caller})"));
        format!("context {name}{caller}")
    }

    /// Builds a context from flags and the environment, and takes any missing values from the data directory.
    pub fn from_flags_and_env(global: &Global) -> Result<Self> {
        let dir = global.data_dir();
        let path = dir.join(CREDENTIALS_FILE);
        // The file need not be readable if the environment has the key pair.
        let file = read_env(&path);
        let named = |name: &str| -> Result<Option<String>> {
            let value = match (non_empty_env_var(name), &file) {
                (None, Ok(file)) => {
                    let value = file.get(name).with_context(|| format!("cannot use {}", path.display()))?;
                    value.map(trim).filter(|value| !value.is_empty()).map(str::to_owned)
                }
                (value, _) => value,
            };
            if let Some(character) =
                value.iter().flat_map(|value| value.chars()).find_map(cetcd_text::describe_confusable)
            {
                bail!("{name} contains {character}. Correct it in the environment or in {}", path.display());
            }
            Ok(value)
        };
        let required = |name: &str| -> Result<String> {
            named(name)?.with_context(|| {
                let cause = match &file {
                    Ok(_) => format!("{} does not set {name}", path.display()),
                    Err(error) if error.is_not_found() => format!("{} has no {CREDENTIALS_FILE}", dir.display()),
                    Err(error) => error.to_string(),
                };
                if global.endpoint.is_none() && file.as_ref().is_err_and(TextError::is_not_found) {
                    return format!(
                        "no key pair found: {cause}.\nTo start a server here, run `cetcd serve`. To use one that runs \
                         already, run `cetcd login URL`, pass its data directory with --data-dir, or set \
                         TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY"
                    );
                }
                format!(
                    "no key pair found: {cause}. Set TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY, run \
                     `cetcd login URL`, or pass the service's data directory with --data-dir"
                )
            })
        };
        let (secret_id, secret_key) = (required("TENCENTCLOUD_SECRET_ID")?, required("TENCENTCLOUD_SECRET_KEY")?);
        let endpoint = endpoint_from_flags_and_env(global);
        let region = match &global.region {
            Some(region) => region.clone(),
            None => named("TENCENTCLOUD_REGION")?.unwrap_or_else(|| DEFAULT_REGION.to_owned()),
        };
        let ca_file = global.ca_file.clone().or_else(|| Some(dir.join("tls/ca.crt")).filter(|path| path.exists()));
        // The data directory's key is long-term, also when a shell has exported it. The API refuses it with a token.
        let token =
            non_empty_env_var("TENCENTCLOUD_TOKEN").filter(|_| data_dir_secret_id(&dir).as_ref() != Some(&secret_id));
        Ok(Self { endpoint, region, ca_file, secret_id, secret_key, token, caller: None })
    }
}

/// The URL that the service in `dir` listens on. Its generated certificate names `localhost`, and no wildcard address.
pub fn announced_endpoint(dir: &Path) -> Option<String> {
    let url = cetcd_text::read(&dir.join(ADDRESS_FILE), limits::ENVIRONMENT).ok()?;
    if !dir.join("tls/ca.crt").exists() {
        return Some(url);
    }
    Some(url.replace("//0.0.0.0:", "//localhost:").replace("//[::]:", "//localhost:"))
}

/// The URL of the API from flags, the environment or the data directory.
fn endpoint_from_flags_and_env(global: &Global) -> String {
    let endpoint = global.endpoint.clone().or_else(|| announced_endpoint(&global.data_dir()));
    let endpoint = endpoint.as_deref().unwrap_or("http://127.0.0.1:8379").trim().trim_end_matches('/');
    if endpoint.contains("://") { endpoint.to_owned() } else { format!("http://{endpoint}") }
}

/// The URL of the API that commands use. Unlike [`Context::resolve`], this needs no key pair.
pub fn endpoint(global: &Global) -> Result<String> {
    Ok(selected(global)?.map_or_else(|| endpoint_from_flags_and_env(global), |(_, context)| context.endpoint))
}

/// The URL of the API that a command without flags and variables uses, if there is one.
pub fn default_endpoint() -> Option<String> {
    let mut saved = Saved::read().unwrap_or_default();
    let current = saved.current.and_then(|name| saved.contexts.remove(&name));
    let announced = || DATA_DIRS.iter().find_map(|dir| announced_endpoint(Path::new(dir)));
    current.map(|context| context.endpoint).or_else(|| Some(announced()?.trim().to_owned()))
}

/// The region that this command would use if no flag and no variable named one.
pub fn default_region(global: &Global) -> String {
    let saved = selected(global).ok().flatten().map(|(_, context)| context.region);
    saved
        .or_else(|| data_dir_variable(&global.data_dir(), "TENCENTCLOUD_REGION"))
        .unwrap_or_else(|| DEFAULT_REGION.to_owned())
}

/// The saved context that commands use, with its name.
pub fn selected(global: &Global) -> Result<Option<(String, Context)>> {
    if global.context_name().is_none() && global.selects_service() {
        return Ok(None);
    }

    let mut saved = Saved::read()?;
    let Some(name) = global.context_name().map(str::to_owned).or(saved.current) else { return Ok(None) };
    let context = saved.contexts.remove(&name).with_context(|| unknown_context_message(&name))?;
    Ok(Some((name, context)))
}

/// Warns if the default context has another key pair for the same server.
fn warn_if_default_is_overridden(ui: &Ui, used: &Context) {
    // This command does not need the file, so it may be unreadable.
    let saved = Saved::read().unwrap_or_default();
    let Some((name, default)) = saved.current.as_ref().and_then(|name| saved.contexts.get_key_value(name)) else {
        return;
    };

    if default.endpoint == used.endpoint && default.secret_id != used.secret_id {
        let source =
            non_empty_env_var("TENCENTCLOUD_SECRET_ID").map_or("the data directory", |_| "TENCENTCLOUD_SECRET_ID");
        ui.warn_once(
            "credentials",
            format_args!("using the key pair in {source}, and ignoring the default {}.", default.label(name)),
        );
    }
}

/// The variables that make later commands use an exported key pair on the same server, although a context is selected.
pub fn override_variables(global: &Global) -> Result<Vec<(&'static str, String)>> {
    if global.context_name().is_none() && Saved::read().unwrap_or_default().current.is_none() {
        return Ok(Vec::new());
    }

    let context = Context::resolve(global)?;
    let mut variables = vec![("TENCENTCLOUD_REGION", context.region), ("CETCD_ENDPOINT", context.endpoint)];
    if let Some(path) = context.ca_file {
        variables.push(("CETCD_CA_FILE", std::path::absolute(path)?.display().to_string()));
    }
    if non_empty_env_var("CETCD_CONTEXT").is_some() {
        variables.push(("CETCD_CONTEXT", String::new()));
    }
    Ok(variables)
}

/// Fails if saving temporary credentials as `name` would overwrite a long-term key pair, which may have no other copy.
pub fn require_no_long_term_key(name: &str) -> Result<()> {
    ensure!(
        Saved::read()?.contexts.get(name).is_none_or(|saved| saved.token.is_some()),
        "context {name} has a long-term key pair. Keep it by choosing another name with --name, or remove it \
         with `{}`",
        command!("context delete", name)
    );
    Ok(())
}

/// Saves `context` and makes it the default. An existing context is replaced only if it is for the same URL.
pub fn save_as_default(name: &str, context: Context) -> Result<()> {
    let mut saved = Saved::read()?;
    if let Some(other) = saved.contexts.get(name).filter(|other| other.endpoint != context.endpoint) {
        bail!("context {name} already exists for {}. Choose another name with --name", other.endpoint);
    }
    saved.contexts.insert(name.to_owned(), context);
    saved.current = Some(name.to_owned());
    saved.write()
}

/// The ID of the key pair that the service wrote to its data directory, if this user can read it.
pub fn data_dir_secret_id(dir: &Path) -> Option<String> {
    data_dir_variable(dir, "TENCENTCLOUD_SECRET_ID")
}

fn data_dir_variable(dir: &Path, name: &str) -> Option<String> {
    let file = read_env(&dir.join(CREDENTIALS_FILE)).ok()?;
    Some(trim(file.get(name).ok()??).to_owned())
}

fn read_env(path: &Path) -> Result<Environment, TextError> {
    cetcd_text::read(path, limits::ENVIRONMENT).map(|text| Environment::parse(&text))
}
