//! etcd versions as people write them. A minor version such as `3.6` stands for its newest patch.

use anyhow::{Context, Result};
use cetcd_api::actions::DescribeEtcdAvailableVersionsRequest;
use cetcd_core::EtcdVersion;
use cetcd_text::normalize_keyword;

use super::client::Client;

/// The versions on offer, newest first, each with whether it is installed.
pub fn available_versions(client: &Client) -> Result<Vec<(String, bool)>> {
    let answer = client.call(&DescribeEtcdAvailableVersionsRequest {})?;
    let versions = answer.versions.iter().flatten();
    Ok(versions
        .map(|one| (one.version.clone().unwrap_or_default(), one.remark.as_deref() == Some("installed")))
        .collect())
}

/// The two numbers of a version without a patch.
fn parse_minor(text: &str) -> Option<(u16, u16)> {
    let text = normalize_keyword(text);
    let (major, minor) = text.strip_prefix('v').unwrap_or(&text).split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// Whether `text` is the minor version of `version`.
pub fn is_minor_of(text: &str, version: &str) -> bool {
    version.parse::<EtcdVersion>().is_ok_and(|version| parse_minor(text) == Some((version.major, version.minor)))
}

/// Completes a minor version. An installed patch is preferred, because the server may be unable to download another.
/// Any other text is left for the server to accept or refuse.
pub fn resolve_minor(client: &Client, text: &str) -> Result<String> {
    if parse_minor(text).is_none() {
        return Ok(text.to_owned());
    }
    let patches = available_versions(client)?.into_iter().filter(|(version, _)| is_minor_of(text, version));
    let best = patches.max_by_key(|(version, is_installed)| (*is_installed, version.parse::<EtcdVersion>().ok()));
    Ok(best.map_or_else(|| text.to_owned(), |(version, _)| version))
}

/// Like [`resolve_minor`], for a flag that may be absent.
pub fn resolve_minor_flag(client: &Client, text: Option<&str>) -> Result<Option<String>> {
    text.map(|text| resolve_minor(client, text)).transpose()
}

/// The value of an argument of a command that runs on the server.
#[derive(Debug, Clone)]
pub enum VersionSpec {
    Exact(EtcdVersion),
    Minor(u16, u16),
}

impl std::str::FromStr for VersionSpec {
    type Err = <EtcdVersion as std::str::FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_minor(text).map_or_else(|| text.parse().map(Self::Exact), |(major, minor)| Ok(Self::Minor(major, minor)))
    }
}

impl VersionSpec {
    /// The version itself, or the newest patch among `known`.
    pub fn resolve_among(&self, known: &[EtcdVersion]) -> Result<EtcdVersion> {
        match *self {
            Self::Exact(ref version) => Ok(version.clone()),
            Self::Minor(major, minor) => {
                let newest = known.iter().filter(|one| (one.major, one.minor) == (major, minor)).max().cloned();
                newest.with_context(|| format!("no patch of etcd {major}.{minor} is known. Give the full version"))
            }
        }
    }
}
