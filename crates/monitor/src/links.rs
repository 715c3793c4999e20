//! Finds the links between members whose round trips take too long, and the member that they have in common.

use std::collections::BTreeMap;

use cetcd_core::report::{
    margin,
    reason::{Fact, Reason},
};

use crate::{history::History, judge::whole, text::Reading};

/// etcd's own alert begins at this round-trip time, in milliseconds.
const SLOW_MILLIS: u64 = 150;

/// A link that was slow in every sample from `since` to `until`, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SlowLink {
    to: u64,
    millis: u64,
    pub since: i64,
    pub until: i64,
}

/// Updates one member's slow links. etcd samples a link only every 30 seconds, and one without a sample stays as it is.
pub fn update(slow: &mut Vec<SlowLink>, before: &Reading, reading: &Reading, now: i64) {
    slow.retain(|link| reading.round_trips.iter().any(|trips| trips.to == link.to));

    for trips in &reading.round_trips {
        let Some(former) = before.round_trips.iter().find(|former| former.to == trips.to) else { continue };
        let count = trips.count - former.count;
        if count <= 0.0 {
            continue;
        }

        let millis = whole((trips.seconds - former.seconds) / count * 1000.0);
        let known = slow.iter().position(|link| link.to == trips.to).map(|place| slow.remove(place));
        if millis > margin::LATENCY.upper_limit(SLOW_MILLIS, known.is_some()) {
            let since = known.map_or(now, |link| link.since.min(now));
            slow.push(SlowLink { to: trips.to, millis, since, until: now });
        }
    }
}

/// Describes the slow links that match. A link has two ends, so a member is named only if several links lead to it.
pub fn blame(members: &[(u32, &History)], is_wanted: impl Fn(&SlowLink) -> bool) -> Reason {
    let ordinal_of =
        |id| members.iter().find(|(_, history)| history.member_id() == Some(id)).map(|(ordinal, _)| *ordinal);

    let mut links: BTreeMap<[u32; 2], u64> = BTreeMap::new();
    for &(from, history) in members {
        for link in history.slow_links().iter().filter(|link| is_wanted(link)) {
            let Some(to) = ordinal_of(link.to) else { continue };
            let millis = links.entry([from.min(to), from.max(to)]).or_default();
            *millis = link.millis.max(*millis);
        }
    }

    let is_common = |ordinal: &u32| links.len() > 1 && links.keys().all(|ends| ends.contains(ordinal));
    if let Some(ordinal) = members.iter().map(|(ordinal, _)| *ordinal).find(is_common) {
        return Fact::PeersSlow { ordinal, millis: links.into_values().max().unwrap_or_default() }.into();
    }
    links.into_iter().map(|([ordinal, other], millis)| Fact::LinkSlow { ordinal, other, millis }).collect()
}
