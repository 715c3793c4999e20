//! Formats the numbers in facts with their units. Records store the plain numbers.

use super::value::Value;

/// A size in bytes, shown in binary units with at most one decimal: `512 B`, `1.5 MiB`, `20 GiB`.
pub(super) struct Bytes(pub u64);

impl Value for Bytes {
    fn english(&self) -> String {
        cetcd_text::format_bytes(self.0)
    }

    fn chinese(&self) -> String {
        self.english()
    }
}

/// A size in MiB, shown like [`Bytes`].
pub(super) struct Mebibytes(pub u64);

impl Value for Mebibytes {
    fn english(&self) -> String {
        Bytes(self.0.saturating_mul(1024 * 1024)).english()
    }

    fn chinese(&self) -> String {
        self.english()
    }
}

/// A duration in seconds, shown in its largest unit and the next smaller one: `45 s`, `2 h 5 min`.
pub(super) struct Seconds(pub i64);

impl Seconds {
    fn text(&self, units: [&str; 4]) -> String {
        let seconds = self.0.max(0);
        let counts = [seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60];
        let largest = counts.iter().position(|count| *count > 0).unwrap_or(3);
        let parts = counts.into_iter().zip(units).skip(largest).take(2);
        let parts = parts.filter(|(count, _)| *count > 0 || seconds == 0);
        parts.map(|(count, unit)| format!("{count} {unit}")).collect::<Vec<_>>().join(" ")
    }
}

impl Value for Seconds {
    fn english(&self) -> String {
        self.text(["d", "h", "min", "s"])
    }

    fn chinese(&self) -> String {
        self.text(["天", "小时", "分钟", "秒"])
    }
}

/// A number of members, shown with its noun: `1 member`, `3 members`.
pub(super) struct Members(pub usize);

impl Value for Members {
    fn english(&self) -> String {
        if self.0 == 1 { "1 member".to_owned() } else { format!("{} members", self.0) }
    }

    fn chinese(&self) -> String {
        format!("{} 个成员", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_use_binary_units() {
        let sizes = [0, 512, 1024, 1_572_864, 1_048_575, 20 << 30].map(|bytes| Bytes(bytes).english());
        assert_eq!(sizes, ["0 B", "512 B", "1 KiB", "1.5 MiB", "1 MiB", "20 GiB"]);
        assert_eq!([64, 4096].map(|size| Mebibytes(size).english()), ["64 MiB", "4 GiB"]);
    }

    #[test]
    fn durations_use_at_most_two_units() {
        let durations = [0, 45, 90, 3600, 7530, 86_400].map(|seconds| Seconds(seconds).english());
        assert_eq!(durations, ["0 s", "45 s", "1 min 30 s", "1 h", "2 h 5 min", "1 d"]);
        assert_eq!(Seconds(7530).chinese(), "2 小时 5 分钟");
    }
}
