//! The arguments of `cetcd undo`, and the command that repeats a request.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdKeysRequest, DescribeEtcdUndoRequest, UndoEtcdKeysRequest},
    structures::EtcdChange,
};
use cetcd_text::command;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser};

use crate::{
    client::Client,
    commands::history::key_or_prefix,
    declaration::{CalledElsewhere, Common, Examples, InstanceName, Rare},
    exit::UsageError,
    moment,
    value_display::ValueDisplay,
};

/// Put keys back as they were earlier, while the cluster serves
#[derive(Debug, Clone, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
#[command(add = Common(12))]
#[command(add = Examples(&[
    ("Choose one of the recent changes", "undo shop"),
    ("Put back a deleted key", "undo shop /config/mode --deleted"),
    ("Put a folder back as it was (needs the archive)", "undo shop /config/ --prefix --to '10 minutes ago'"),
]))]
pub struct Undo {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    pub(super) id: String,
    /// The key. Write any byte as \xNN, and a backslash as \\
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    key: Option<String>,
    /// Revert this change of `cetcd history` (repeatable). A key, --prefix, --namespace or --object narrows it
    #[arg(long, value_name = "ID", group = "moment", conflicts_with = "from_snapshot", value_parser = NonEmptyStringValueParser::new())]
    change: Vec<String>,
    /// Put back all keys with this prefix. Without a value, KEY is the prefix
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    #[expect(clippy::option_option, reason = "clap's form of a flag with an optional value")]
    prefix: Option<Option<String>>,
    /// Bring back a deleted Kubernetes namespace with its objects. With --object, the object's namespace
    #[arg(long, short = 'n', conflicts_with = "key", value_parser = NonEmptyStringValueParser::new())]
    namespace: Option<String>,
    /// Bring back a deleted Kubernetes object with what it owned, or a CRD with its resources
    #[arg(long, value_name = "KIND/NAME", conflicts_with = "key", value_parser = NonEmptyStringValueParser::new())]
    object: Option<String>,
    /// Put back only missing keys and objects that are being deleted, and change nothing else
    #[arg(long)]
    deleted: bool,
    /// A revision, or a time such as "10 minutes ago", which needs the archive [default with --deleted, --namespace or
    /// --object: before the most recent deletion]
    #[arg(long, value_name = "TIME|REVISION", group = "moment", value_parser = parse_target)]
    #[arg(add = CalledElsewhere(&["at", "revision"]))]
    to: Option<Target>,
    /// Read the earlier keys from this snapshot of the instance, or from the latest
    #[arg(long, value_name = "NAME", conflicts_with = "timeline", value_parser = NonEmptyStringValueParser::new())]
    #[arg(add = CalledElsewhere(&["snapshot"]))]
    from_snapshot: Option<String>,
    /// The archive's timeline, or current for the running cluster. Needed if several have the revision
    #[arg(long, requires = "moment", add = Rare)]
    timeline: Option<String>,
    /// Leave out a Kubernetes kind, or one object (repeatable)
    #[arg(long, value_name = "KIND[/NAME]", value_delimiter = ',', add = Rare)]
    exclude: Vec<String>,
    /// Do not delete keys that were created later
    #[arg(long)]
    keep_new: bool,
    /// Also write keys whose lease is gone. They get no lease, and never expire
    #[arg(long, add = Rare)]
    drop_leases: bool,
    /// Override a safety check that the preview names (repeatable). This can cause an outage or lose data
    #[arg(long, value_name = "REASON", value_delimiter = ',', value_parser = allow_reason_parser())]
    allow: Vec<String>,
    /// Apply an earlier preview, and skip the keys that changed after it
    #[arg(long, value_name = "REVISION", add = Rare)]
    preview_revision: Option<u64>,
    /// Reverse the undo with these arguments and this preview revision. Every undo prints that command
    #[arg(long, value_name = "REVISION", requires = "moment", add = Rare)]
    reverse: Option<u64>,
    /// Show the values in the preview
    #[arg(long)]
    pub(super) values: bool,
    #[command(flatten)]
    pub(super) display: ValueDisplay,
    /// Number of keys to list in the preview. It does not limit the undo
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(super) show: usize,
}

#[derive(Debug, Clone)]
enum Target {
    Revision(u64),
    Time(String),
    Now,
}

fn parse_target(text: &str) -> Result<Target, String> {
    if moment::is_now(text) {
        return Ok(Target::Now);
    }
    text.trim().parse().map(Target::Revision).or_else(|_| moment::time(text).map(Target::Time))
}

fn allow_reason_parser() -> PossibleValuesParser {
    let field = UndoEtcdKeysRequest::FIELDS.iter().filter(|field| field.name == "Allow");
    PossibleValuesParser::new(field.flat_map(|field| field.values.iter().copied()))
}

/// Whether a word ends like the ID of a change, such as `shop@612-630`.
fn looks_like_change_id(word: &str) -> bool {
    let range = word.split_once('@').and_then(|(_, rest)| rest.split(':').next());
    range.is_some_and(|range| range.split('-').all(|number| number == "end" || number.parse::<u64>().is_ok()))
}

impl Undo {
    /// Fails unless the arguments say what to undo. clap would name only one of the alternatives.
    pub(super) fn check(&self) -> Result<()> {
        let has_keys = self.key.is_some() || self.prefix.is_some();
        let has_target = self.to.is_some() || self.deleted || self.from_snapshot.is_some();
        if !self.change.is_empty() || self.namespace.is_some() || self.object.is_some() || (has_keys && has_target) {
            return Ok(());
        }

        let undo = command!("undo", self.id);
        let (needed, example) = match self.key.as_deref().filter(|key| looks_like_change_id(key)) {
            Some(id) => ("a change's ID needs --change", undo.option("--change", id)),
            None if has_keys => {
                ("keys need --deleted, --to or --from-snapshot", undo.argument("KEY").flag("--deleted"))
            }
            None if has_target => ("the undo needs a key or --prefix", undo.argument("KEY").flag("--deleted")),
            None => ("the undo needs a change from `cetcd history`", undo.option("--change", "ID")),
        };
        Err(UsageError(format!("{needed}, as in `{example}`")).into())
    }

    /// Whether the arguments name neither keys nor a time.
    pub(super) fn lacks_keys_and_target(&self) -> bool {
        self.key.is_none()
            && self.prefix.is_none()
            && self.to.is_none()
            && !self.deleted
            && self.from_snapshot.is_none()
    }

    /// The same arguments, with a change that was chosen from the list.
    pub(super) fn with_change(&self, change: &EtcdChange) -> Self {
        Self { change: vec![change.id.clone()], timeline: Some(change.timeline.clone()), ..self.clone() }
    }

    /// The request for the first page of the preview.
    pub(super) fn preview_request(&self, client: &Client) -> Result<DescribeEtcdUndoRequest> {
        let (key, prefix) = key_or_prefix(self.key.as_ref(), self.prefix.as_ref())?;
        let list = |items: &[String]| (!items.is_empty()).then(|| items.to_vec());
        let mut request = DescribeEtcdUndoRequest {
            instance_id: self.id.clone(),
            key,
            prefix,
            change_ids: list(&self.change),
            keep_new: Some(self.keep_new),
            drop_leases: Some(self.drop_leases),
            namespace: self.namespace.clone(),
            object: self.object.clone(),
            exclude: list(&self.exclude),
            only_deleted: self.deleted.then_some(true),
            snapshot_name: self.from_snapshot.clone(),
            order: Some("dependencies".to_owned()),
            allow: list(&self.allow),
            reverse: self.reverse,
            timeline: self.timeline.clone(),
            preview_revision: self.preview_revision,
            with_values: Some(self.values),
            ..Default::default()
        };
        match &self.to {
            Some(Target::Revision(revision)) => {
                moment::suggest_epoch(client.ui(), &revision.to_string());
                request.revision = Some(*revision);
            }
            // The archive is always a moment behind.
            Some(Target::Now) => {
                let any =
                    DescribeEtcdKeysRequest { instance_id: self.id.clone(), limit: Some(1), ..Default::default() };
                request.revision = Some(client.call(&any)?.revision);
                request.timeline = request.timeline.or(request.snapshot_name.is_none().then(|| "current".to_owned()));
            }
            Some(Target::Time(time)) => request.time = Some(time.clone()),
            None => {}
        }
        Ok(request)
    }
}
