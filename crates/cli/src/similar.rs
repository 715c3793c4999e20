//! Finds the word that a typing error stands for.

/// Returns the word of `known` that `typed` is a likely misspelling of, if there is exactly one. Letter case is
/// ignored.
pub fn closest_match<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase();
    let length = typed.chars().count();
    // Almost any short word is two edits away from another.
    let most = match length {
        0..3 => 0,
        3..7 => 1,
        _ => 2,
    };

    let rank = |word: &'a str| {
        let other = word.to_lowercase();
        if length.abs_diff(other.chars().count()) <= most {
            // A swap of neighbours counts as one edit.
            let distance = strsim::osa_distance(&typed, &other);
            if distance <= most {
                return Some((distance, word));
            }
        }
        (length >= 3 && other.starts_with(&typed)).then_some((most + 1, word))
    };
    let mut ranked: Vec<_> = known.into_iter().filter_map(rank).collect();
    ranked.sort_unstable();
    ranked.dedup();

    match ranked[..] {
        [(best, _), (second, _), ..] if best == second => None,
        _ => ranked.first().map(|(_, word)| *word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_close_word_is_likely() {
        let known = ["status", "store", "shop-1", "shop-2", "credentials", "ls"];
        for (typed, meant) in [
            ("sattus", Some("status")),
            ("STATUS", Some("status")),
            ("credenitlas", Some("credentials")),
            ("cred", Some("credentials")),
            ("shop-3", None),
            ("shop", None),
            ("stage", None),
            ("ps", None),
            ("", None),
        ] {
            assert_eq!(closest_match(typed, known), meant, "{typed}");
        }
    }
}
