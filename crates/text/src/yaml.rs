//! Parses YAML, and JSON as its subset, into trees of bounded size.
//!
//! Scalars stay text, because only a field's type tells whether `no` is a name or a boolean. An alias shares its
//! anchor's node but counts against the limits at its full size, so any later walk of the trees is bounded too.

use std::{
    collections::{HashMap, HashSet},
    rc::Rc,
};

use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError, Tag};

/// The largest file, and the most text after aliases are expanded.
pub const MAX_BYTES: u64 = 16 << 20;
/// The maximum number of keys and values in a file after aliases are expanded.
pub const MAX_VALUES: u64 = 1_000_000;
/// The deepest nesting of lists and mappings.
const MAX_DEPTH: usize = 16;
/// The key that copies the fields of other mappings.
const MERGE_KEY: &str = "<<";

/// A mistake in a manifest.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct ManifestError {
    /// Counted from 1.
    pub line: usize,
    /// What is wrong there.
    pub problem: String,
}

impl ManifestError {
    /// The error for `problem` on `line`.
    pub fn at_line(line: usize, problem: impl Into<String>) -> Self {
        Self { line, problem: problem.into() }
    }

    fn too_deep(line: usize) -> Self {
        Self::at_line(line, format!("lists and mappings are nested deeper than the limit of {MAX_DEPTH} levels"))
    }
}

impl From<ScanError> for ManifestError {
    fn from(error: ScanError) -> Self {
        let (line, column) = (error.marker().line(), error.marker().col() + 1);
        match error.kind() {
            ErrorKind::RecursionLimitExceeded => Self::too_deep(line),
            _ => Self::at_line(line, format!("invalid YAML or JSON in column {column}: {}", error.info())),
        }
    }
}

/// A value, and the line on which it starts.
#[derive(Debug, Clone)]
pub struct Node {
    /// Counted from 1.
    pub line: usize,
    /// The value itself.
    pub content: Content,
}

/// The kinds of value.
#[derive(Debug, Clone)]
pub enum Content {
    /// `null`, `~` or nothing.
    Null,
    /// Any other scalar.
    Text(Rc<str>),
    /// A sequence.
    List(Rc<[Node]>),
    /// A mapping, with `<<` resolved.
    Mapping(Rc<[Entry]>),
}

/// A key of a mapping, with its line and its value.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Counted from 1.
    pub line: usize,
    /// The key, which is unique in its mapping.
    pub key: Rc<str>,
    /// The value.
    pub value: Node,
}

/// An amount of content, with aliases expanded.
#[derive(Clone, Copy, Default)]
struct ExpandedSize {
    values: u64,
    bytes: u64,
}

/// A finished node, with the measures that an alias of it needs.
#[derive(Clone)]
struct MeasuredNode {
    node: Node,
    size: ExpandedSize,
    depth: usize,
}

/// A list or mapping whose end has not been read yet.
struct OpenCollection {
    line: usize,
    anchor: usize,
    /// Keys and values alternate in a mapping.
    children: Vec<Node>,
    deepest_child: usize,
    total_before: ExpandedSize,
}

#[derive(Default)]
struct Builder {
    open: Vec<OpenCollection>,
    anchors: HashMap<usize, MeasuredNode>,
    total: ExpandedSize,
}

/// Passes each document to `visit` as soon as it is complete, and stops at the first error.
pub fn parse(source: &str, mut visit: impl FnMut(Node) -> Result<(), ManifestError>) -> Result<(), ManifestError> {
    let mut options = granit_parser::Options::default();
    options.set_emit_comments(false);
    options.block_scalar_eof_without_line_feed = true;
    let mut builder = Builder::default();
    for event in Parser::new_from_str_with_options(source, options) {
        let (event, span) = event?;
        if let Some(document) = builder.accept(event, span.start.line())? {
            visit(document)?;
        }
    }
    Ok(())
}

impl Builder {
    /// Returns the document that the event completes, if any.
    fn accept(&mut self, event: Event<'_>, line: usize) -> Result<Option<Node>, ManifestError> {
        if let Some(tag) = event.tag().filter(|tag| !tag.is_yaml_core_schema()) {
            let problem = format!("the tag `{}` is not supported. Quote a value that starts with `!`", tag.original());
            return Err(ManifestError::at_line(line, problem));
        }
        let (anchor, finished) = match event {
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let size = ExpandedSize { values: 1, bytes: text.len() as u64 };
                self.count_against_limits(size, line)?;
                let content = scalar(&text, style, tag.as_deref());
                (anchor, MeasuredNode { node: Node { line, content }, size, depth: 0 })
            }
            Event::Alias { anchor_id: anchor, .. } => {
                let target = self.anchors.get(&anchor).cloned();
                let mut target =
                    target.ok_or_else(|| ManifestError::at_line(line, "an alias is inside its own anchor"))?;
                self.count_against_limits(target.size, line)?;
                self.check_depth(target.depth, line)?;
                target.node.line = line;
                (0, target)
            }
            Event::SequenceStart { anchor_id: anchor, .. } | Event::MappingStart { anchor_id: anchor, .. } => {
                let total_before = self.total;
                self.count_against_limits(ExpandedSize { values: 1, bytes: 0 }, line)?;
                self.check_depth(1, line)?;
                self.open.push(OpenCollection { line, anchor, children: Vec::new(), deepest_child: 0, total_before });
                return Ok(None);
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let Some(OpenCollection { line, anchor, children, deepest_child, total_before: before }) =
                    self.open.pop()
                else {
                    return Ok(None);
                };
                let is_mapping = matches!(event, Event::MappingEnd { .. });
                let content = if is_mapping { build_mapping(&children)? } else { Content::List(children.into()) };
                let size =
                    ExpandedSize { values: self.total.values - before.values, bytes: self.total.bytes - before.bytes };
                (anchor, MeasuredNode { node: Node { line, content }, size, depth: deepest_child + 1 })
            }
            _ => return Ok(None),
        };
        // The parser numbers anchors from 1.
        if anchor != 0 {
            self.anchors.insert(anchor, finished.clone());
        }
        let Some(parent) = self.open.last_mut() else {
            self.anchors = HashMap::new();
            return Ok(Some(finished.node));
        };
        parent.deepest_child = parent.deepest_child.max(finished.depth);
        parent.children.push(finished.node);
        Ok(None)
    }

    fn count_against_limits(&mut self, size: ExpandedSize, line: usize) -> Result<(), ManifestError> {
        self.total.values += size.values;
        self.total.bytes += size.bytes;
        let limit = if self.total.values > MAX_VALUES {
            format!("{MAX_VALUES} keys and values")
        } else if self.total.bytes > MAX_BYTES {
            format!("{} MiB of text", MAX_BYTES >> 20)
        } else {
            return Ok(());
        };
        Err(ManifestError::at_line(
            line,
            format!("the file exceeds the limit of {limit}, counted with aliases expanded"),
        ))
    }

    fn check_depth(&self, added: usize, line: usize) -> Result<(), ManifestError> {
        if self.open.len() + added > MAX_DEPTH { Err(ManifestError::too_deep(line)) } else { Ok(()) }
    }
}

fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Content {
    let is_plain = matches!(style, ScalarStyle::Plain { .. });
    let is_string = !is_plain || tag.is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
    if !is_string && matches!(text, "" | "~" | "null" | "Null" | "NULL") {
        Content::Null
    } else {
        Content::Text(text.into())
    }
}

/// Pairs keys with values, refuses duplicate keys and resolves `<<`.
fn build_mapping(children: &[Node]) -> Result<Content, ManifestError> {
    let (mut entries, mut lines, mut merged) = (Vec::new(), HashMap::new(), &[][..]);
    for [key, value] in children.as_chunks().0 {
        let line = key.line;
        let Content::Text(key) = &key.content else {
            return Err(ManifestError::at_line(line, "a key must be a field name"));
        };
        if let Some(first) = lines.insert(key, line) {
            return Err(duplicate_key_error(key, first, line));
        }
        match &value.content {
            Content::List(sources) if &**key == MERGE_KEY => merged = sources,
            _ if &**key == MERGE_KEY => merged = std::slice::from_ref(value),
            _ => entries.push(Entry { line, key: Rc::clone(key), value: value.clone() }),
        }
    }
    let mut present: HashSet<_> = lines.into_keys().collect();
    for source in merged {
        let Content::Mapping(fields) = &source.content else {
            return Err(ManifestError::at_line(
                source.line,
                "`<<` must be followed by a mapping or a list of mappings",
            ));
        };
        entries.extend(fields.iter().filter(|entry| present.insert(&entry.key)).cloned());
    }
    Ok(Content::Mapping(entries.into()))
}

/// The error for a key that occurs twice in a mapping, on the lines `first` and `second`.
pub fn duplicate_key_error(key: &str, first: usize, second: usize) -> ManifestError {
    let key = excerpt(key);
    let advice = "Remove one, or separate two documents with a `---` line";
    ManifestError::at_line(second, format!("`{key}` appears twice (first on line {first}). {advice}"))
}

/// Shortens a user's text for an error message.
pub fn excerpt(text: &str) -> String {
    text.char_indices().nth(64).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(source: &str) -> String {
        parse(source, |_| Ok(())).unwrap_err().to_string()
    }

    #[test]
    fn duplicate_keys_are_refused_with_both_lines() {
        let error = refusal("Name: a\nSize: 1\nName: b\n");
        assert!(
            error.starts_with("line 3: `Name` appears twice (first on line 1)") && error.contains("---"),
            "{error}"
        );
        assert!(refusal(r#"{"A": [{"B": 1, "B": 1}]}"#).contains("`B` appears twice"));
    }

    #[test]
    fn nesting_is_limited_also_through_aliases() {
        let nested = |depth: usize, inner: &str| format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(parse(&nested(MAX_DEPTH, ""), |_| Ok(())).is_ok());
        let aliased = format!("- &a {}\n- {}", nested(10, ""), nested(10, "*a"));
        for source in [nested(MAX_DEPTH + 1, ""), "[".repeat(100_000), "- ".repeat(100_000), aliased] {
            assert!(refusal(&source).contains("limit of 16 levels"));
        }
        assert!(refusal("&a [*a]").contains("inside its own anchor"));
    }

    #[test]
    fn aliases_count_at_their_expanded_size() {
        let repeated = |anchored: &str| format!("- &a {anchored}\n- [{}]", "*a,".repeat(1000));
        assert!(refusal(&repeated(&format!("[{}]", "x,".repeat(1000)))).contains("limit of 1000000 keys and values"));
        assert!(refusal(&repeated(&"x".repeat(20_000))).contains("limit of 16 MiB"));
    }
}
