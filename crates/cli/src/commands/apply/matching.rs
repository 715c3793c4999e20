//! Finds the existing instance that each document describes, in linear time. No I/O.

use std::{
    collections::HashMap,
    hash::{Hash, Hasher},
};

use cetcd_api::structures::Etcd;

use cetcd_text::{command, trim};

use super::{manifest::DesiredInstance, syntax::ManifestError};

/// A name or an ID. Tests count its comparisons, because searching a list for each document takes quadratic time.
#[derive(Eq)]
struct Key<'a>(&'a str);

impl PartialEq for Key<'_> {
    fn eq(&self, other: &Self) -> bool {
        #[cfg(test)]
        tests::COMPARISONS.set(tests::COMPARISONS.get() + 1);
        self.0 == other.0
    }
}

impl Hash for Key<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

/// Returns each document's index in `instances`, or `None` for a new instance.
///
/// An `InstanceId` that does not exist is ignored, so that the output of `get` also works on another service.
pub fn match_to_instances(
    documents: &[DesiredInstance],
    instances: &[&Etcd],
) -> Result<Vec<Option<usize>>, ManifestError> {
    let (mut by_id, mut by_name) = (HashMap::new(), HashMap::<_, Vec<_>>::new());
    for (index, instance) in instances.iter().enumerate() {
        by_id.insert(Key(&instance.instance_id), index);
        by_name.entry(Key(trim(&instance.name))).or_default().push(index);
    }
    let (mut assigned, mut lines) = (Vec::new(), HashMap::new());
    for DesiredInstance { line, name, id, .. } in documents {
        let refuse = |problem: String| Err(ManifestError::at_line(*line, problem));
        let named = by_name.get(&Key(name)).map_or(&[][..], Vec::as_slice);
        let found = match (id.as_deref().and_then(|id| by_id.get(&Key(id))), named) {
            // Renaming would be wrong if the user copied the document to make a second instance.
            (Some(&index), _) if trim(&instances[index].name) != name => {
                let Etcd { instance_id: id, name: actual, .. } = instances[index];
                return refuse(format!(
                    "{id} is named {actual}, not {name}. Remove `InstanceId` to describe another instance, \
                     or rename this one with `{}`",
                    command!("settings", id; "--name" = "NAME")
                ));
            }
            (Some(&index), _) | (None, &[index]) => Some(index),
            (None, []) => None,
            (None, several) => {
                let ids: Vec<_> = several.iter().map(|&index| instances[index].instance_id.as_str()).collect();
                return refuse(format!(
                    "several instances are named {name}: {}. Add `InstanceId` to the document, or rename one with \
                     `cetcd settings ID --name NAME`",
                    ids.join(", ")
                ));
            }
        };
        if let Some(first) = lines.insert((found, Key(name)), line) {
            return refuse(format!(
                "instance {name} is described twice (first on line {first}). Merge the two documents"
            ));
        }
        assigned.push(found);
    }
    Ok(assigned)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::{super::manifest::read, *};

    thread_local! {
        pub static COMPARISONS: Cell<usize> = const { Cell::new(0) };
    }

    fn assigned(source: &str, names: &[impl ToString]) -> Result<Vec<Option<usize>>, ManifestError> {
        let instances = names.iter().enumerate().map(|(index, name)| Etcd {
            instance_id: format!("etcd-{index:08}"),
            name: name.to_string(),
            ..Etcd::default()
        });
        let instances: Vec<_> = instances.collect();
        match_to_instances(&read(source).unwrap(), &instances.iter().collect::<Vec<_>>())
    }

    #[test]
    fn id_selects_among_equal_names_and_unknown_id_is_ignored() {
        let source = "[{Name: a, InstanceId: etcd-00000001}, {Name: a, InstanceId: etcd-00000000}, \
                      {Name: b, InstanceId: etcd-deleted1}, {Name: B}]";
        assert_eq!(assigned(source, &["a", "a", "b "]).unwrap(), [Some(1), Some(0), Some(2), None]);
    }

    #[test]
    fn repeated_ambiguous_and_renamed_instances_are_refused() {
        for (source, expected) in [
            ("Name: new\n---\nName: 'new '", "line 3: instance new is described twice (first on line 1)"),
            ("[{Name: b}, {Name: b, InstanceId: etcd-00000002}]", "described twice"),
            ("Name: a", "several instances are named a: etcd-00000000, etcd-00000001"),
            ("{Name: c, InstanceId: etcd-00000002}", "is named b, not c"),
        ] {
            let error = assigned(source, &["a", "a", "b"]).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn comparisons_grow_linearly_with_the_documents() {
        for count in [1000, 10_000] {
            let names: Vec<_> = (0..count).map(|index| format!("n{index}")).collect();
            let source = format!("Name: {}", names.join("\n---\nName: "));
            COMPARISONS.set(0);
            assert_eq!(assigned(&source, &names).unwrap().len(), count);
            assert!((count..5 * count).contains(&COMPARISONS.get()), "{} for {count}", COMPARISONS.get());
        }
    }
}
