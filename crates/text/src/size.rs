//! Shows sizes to people.

/// A number of bytes in binary units: 512 B, 1.5 MiB, 20 GiB.
pub fn format_bytes(bytes: u64) -> String {
    let mut unit = 1_u128;
    let mut shown = String::new();
    for name in ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"] {
        let tenths = (u128::from(bytes) * 10 + unit / 2) / unit;
        shown = match (tenths / 10, tenths % 10) {
            (whole, 0) => format!("{whole} {name}"),
            (whole, tenth) => format!("{whole}.{tenth} {name}"),
        };
        if tenths < 10_240 {
            break;
        }
        unit *= 1024;
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_use_binary_units_with_a_space() {
        let sizes = [0, 512, 1023, 1024, (1 << 20) - 1, 3 << 19, 20 << 30, u64::MAX].map(format_bytes);
        assert_eq!(sizes, ["0 B", "512 B", "1023 B", "1 KiB", "1 MiB", "1.5 MiB", "20 GiB", "16 EiB"]);
    }
}
