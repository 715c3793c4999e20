//! The CPU and memory of a member, as Kubernetes' requests and limits.

use std::ops::RangeInclusive;

use cetcd_text::{Text, text};
use serde::{Deserialize, Serialize};

const GIB: u64 = 1 << 30;
const MILLICORES_RANGE: RangeInclusive<u64> = 10..=128_000;
const MEMORY_BYTES_RANGE: RangeInclusive<u64> = 64 << 20..=1024 * GIB;
/// The suffixes of quantities, in the order in which they are preferred for writing.
const UNITS: [(&str, u64); 8] = [
    ("Ti", 1 << 40),
    ("Gi", GIB),
    ("Mi", 1 << 20),
    ("T", 1_000_000_000_000),
    ("G", 1_000_000_000),
    ("M", 1_000_000),
    ("Ki", 1 << 10),
    ("k", 1000),
];

/// The requests or the limits of a member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantities {
    /// CPU in thousandths of a core.
    pub millicores: Option<u64>,
    /// Memory in bytes.
    pub memory_bytes: Option<u64>,
}

/// The CPU and memory of a member. Each limit has a request, which is at most as large.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Resources {
    /// The amounts that are reserved for the member.
    pub requests: Quantities,
    /// The amounts that the member cannot exceed.
    pub limits: Quantities,
}

/// Requests or limits that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{english}", english = .0.en)]
pub struct InvalidResources(pub Text);

/// Reads a Kubernetes quantity in units of `1 / scale`, rounded up as Kubernetes does.
fn parse_quantity(text: &str, scale: u128) -> Option<u64> {
    let text = text.trim();
    let text = text.strip_prefix('+').unwrap_or(text);
    let (number, suffix) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let (factor, exponent) = match (suffix, UNITS.iter().find(|(unit, _)| *unit == suffix)) {
        (_, Some((_, factor))) => (*factor, 0),
        ("", _) => (1, 0),
        ("m", _) => (1, -3),
        _ => (1, suffix.strip_prefix(['e', 'E'])?.parse::<i8>().ok()?),
    };
    let exponent = i32::from(exponent) - i32::try_from(fraction.len()).ok()?;
    let digits = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(scale * u128::from(factor))?;
    let power = 10_u128.checked_pow(exponent.unsigned_abs())?;
    u64::try_from(if exponent < 0 { digits.div_ceil(power) } else { digits.checked_mul(power)? }).ok()
}

impl Quantities {
    /// Reads Kubernetes quantities, such as `500m` and `512Mi`.
    pub fn parse(cpu: Option<&str>, memory: Option<&str>) -> Result<Self, InvalidResources> {
        let read_cpu = |text: &str| {
            parse_quantity(text, 1000).filter(|amount| MILLICORES_RANGE.contains(amount)).ok_or_else(|| {
                InvalidResources(text!(
                    "CPU must be a quantity from 10m to 128, such as `500m` or `2` (got `{text}`).",
                    "CPU 应为 10m 到 128 之间的数量，例如 `500m` 或 `2`（当前为 `{text}`）。"
                ))
            })
        };
        let read_memory = |text: &str| {
            parse_quantity(text, 1).filter(|amount| MEMORY_BYTES_RANGE.contains(amount)).ok_or_else(|| {
                InvalidResources(text!(
                    "Memory must be a quantity from 64Mi to 1Ti, such as `512Mi` or `2Gi` (got `{text}`).",
                    "内存应为 64Mi 到 1Ti 之间的数量，例如 `512Mi` 或 `2Gi`（当前为 `{text}`）。"
                ))
            })
        };
        Ok(Self { millicores: cpu.map(read_cpu).transpose()?, memory_bytes: memory.map(read_memory).transpose()? })
    }

    /// The CPU as a Kubernetes quantity.
    pub fn cpu(self) -> Option<String> {
        self.millicores.map(|n| if n.is_multiple_of(1000) { (n / 1000).to_string() } else { format!("{n}m") })
    }

    /// The memory as a Kubernetes quantity.
    pub fn memory(self) -> Option<String> {
        let bytes = self.memory_bytes?;
        let (unit, factor) = UNITS.into_iter().find(|(_, factor)| bytes.is_multiple_of(*factor)).unwrap_or(("", 1));
        Some(format!("{}{unit}", bytes / factor))
    }

    /// The CPU in cores, rounded up.
    pub fn cores(self) -> Option<u32> {
        self.millicores.map(|n| u32::try_from(n.div_ceil(1000)).unwrap_or(u32::MAX))
    }

    /// The memory in GiB, rounded up.
    pub fn memory_gib(self) -> Option<u32> {
        self.memory_bytes.map(|n| u32::try_from(n.div_ceil(GIB)).unwrap_or(u32::MAX))
    }

    /// Takes absent amounts from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            millicores: self.millicores.or(other.millicores),
            memory_bytes: self.memory_bytes.or(other.memory_bytes),
        }
    }
}

impl Resources {
    /// Whole cores and GiB, with the requests equal to the limits.
    pub const fn from_cores_and_gib(cores: u32, memory_gib: u32) -> Self {
        let both = Quantities { millicores: Some(cores as u64 * 1000), memory_bytes: Some(memory_gib as u64 * GIB) };
        Self { requests: both, limits: both }
    }

    /// An absent request is equal to its limit. Returns `None` if no amount is given.
    pub fn new(requests: Quantities, limits: Quantities) -> Result<Option<Self>, InvalidResources> {
        let requests = requests.or(limits);
        let exceeds = |request: Option<u64>, limit: Option<u64>| limit.is_some() && request > limit;
        let (resource, request, limit) = if exceeds(requests.millicores, limits.millicores) {
            (Text::new("CPU", "CPU "), requests.cpu(), limits.cpu())
        } else if exceeds(requests.memory_bytes, limits.memory_bytes) {
            (Text::new("memory", "内存"), requests.memory(), limits.memory())
        } else {
            return Ok((requests != Quantities::default()).then_some(Self { requests, limits }));
        };
        let (request, limit) = (request.unwrap_or_default(), limit.unwrap_or_default());
        Err(InvalidResources(text!(
            [resource],
            "The {resource} request {request} must not exceed its limit {limit}.",
            "{resource}请求值 {request} 不得超过其上限 {limit}。"
        )))
    }

    /// The limits, or the request if there is no limit.
    pub fn limits_or_requests(self) -> Quantities {
        self.limits.or(self.requests)
    }

    /// The value of `limits=` in a member's configuration line. Different resources give different values.
    pub(super) fn config_token(self) -> String {
        if let Stored { cpu, memory_gib, exact: None } = self.into() {
            return format!("{cpu}c{memory_gib}g");
        }
        let Self { requests, limits } = self;
        [requests.cpu(), limits.cpu(), requests.memory(), limits.memory()].map(Option::unwrap_or_default).join("/")
    }

    /// Whether a process that was started with the configuration `line` has these resources.
    pub fn match_config_line(self, line: &str) -> bool {
        line.split(' ').find_map(|word| word.strip_prefix("limits=")).is_some_and(|word| word == self.config_token())
    }
}

/// The stored form of [`Resources`]. Pods record it, and agents of earlier releases read it. So `exact` is omitted if
/// the resources are whole cores and GiB, with requests equal to limits.
#[derive(Serialize, Deserialize)]
struct Stored {
    cpu: u32,
    memory_gib: u32,
    /// The requests and the limits, if the other fields are rounded.
    #[serde(skip_serializing_if = "Option::is_none")]
    exact: Option<(Quantities, Quantities)>,
}

impl From<Resources> for Stored {
    fn from(resources: Resources) -> Self {
        let (cpu, memory_gib) = (
            resources.limits_or_requests().cores().unwrap_or(1),
            resources.limits_or_requests().memory_gib().unwrap_or(1),
        );
        let exact = (resources != Resources::from_cores_and_gib(cpu, memory_gib))
            .then_some((resources.requests, resources.limits));
        Self { cpu, memory_gib, exact }
    }
}

impl From<Stored> for Resources {
    fn from(Stored { cpu, memory_gib, exact }: Stored) -> Self {
        exact.map_or(Self::from_cores_and_gib(cpu, memory_gib), |(requests, limits)| Self { requests, limits })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn both(cpu: &str, memory: &str) -> Quantities {
        Quantities::parse(Some(cpu), Some(memory)).unwrap()
    }

    #[test]
    fn quantities_are_read_as_kubernetes_reads_them() {
        for (text, written) in [("500m", "500m"), ("0.5", "500m"), (".25", "250m"), ("2000m", "2"), ("0.0101", "11m")] {
            assert_eq!(both(text, "1Gi").cpu().unwrap(), written);
        }
        for (text, written) in [("0.5Gi", "512Mi"), ("1e9", "1G"), ("500M", "500M"), ("100000001", "100000001")] {
            assert_eq!(both("1", text).memory().unwrap(), written);
        }
    }

    #[test]
    fn malformed_and_extreme_quantities_are_refused() {
        for text in ["", "m", "-1", "0", "1.2.3", "1 Gi", "1GB", "1mi", "1e127", "1e-128", "2Ti", &"9".repeat(50)] {
            assert!(Quantities::parse(Some(text), None).is_err(), "{text}");
            assert!(Quantities::parse(None, Some(text)).is_err(), "{text}");
        }
        assert!(Quantities::parse(None, Some("512m")).unwrap_err().0.en.contains("`512Mi`"));
    }

    #[test]
    fn a_request_defaults_to_its_limit_and_cannot_exceed_it() {
        let none = Quantities::default();
        assert_eq!(Resources::new(none, both("2", "4Gi")), Ok(Some(Resources::from_cores_and_gib(2, 4))));
        assert_eq!(Resources::new(none, none), Ok(None));
        let refusal = Resources::new(both("1", "2Gi"), both("1", "1Gi")).unwrap_err();
        assert_eq!(refusal.0.en, "The memory request 2Gi must not exceed its limit 1Gi.");
    }

    #[test]
    fn whole_resources_keep_their_stored_form_and_others_survive_storage() {
        let whole = Resources::from_cores_and_gib(2, 4);
        assert_eq!((json!(whole), whole.config_token().as_str()), (json!({ "cpu": 2, "memory_gib": 4 }), "2c4g"));
        let requested = Resources::new(both("2", "4Gi"), Quantities::default()).unwrap().unwrap();
        assert_eq!(serde_json::from_value::<Resources>(json!(requested)).unwrap(), requested);
        assert_ne!(requested.config_token(), whole.config_token());
    }
}
