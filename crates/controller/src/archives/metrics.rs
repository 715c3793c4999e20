//! The metrics of enabled archives.

use std::{fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

use super::{Archives, is_archived};

const GAUGES: [(&str, &str); 4] = [
    ("cetcd_archive_lag_seconds", "Age of the newest moment that the WAL archive can restore"),
    ("cetcd_archive_bytes", "Stored size of the WAL archive"),
    ("cetcd_archive_spool_bytes", "Size of the archive segments that wait for upload"),
    ("cetcd_archive_gaps", "Number of gaps in the WAL archive"),
];

pub(super) struct Metrics(pub Arc<Archives>);

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ArchiveMetrics")
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let mut rows = Vec::new();
        for instance in self.0.parts.view.instances_where(is_archived) {
            let (record, health) = self.0.health(&instance, self.0.parts.world.clock.now());
            let (lag, gaps) = (health.lag_seconds.unsigned_abs(), record.gaps().len() as u64);
            rows.push((
                [("instance", instance.id.to_string())],
                [lag, record.stored_bytes(), record.shipped.spool_bytes, gaps],
            ));
        }
        for (column, (name, help)) in GAUGES.into_iter().enumerate() {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, values) in &rows {
                ConstGauge::new(i64::try_from(values[column]).unwrap_or(i64::MAX))
                    .encode(family.encode_family(labels)?)?;
            }
        }
        Ok(())
    }
}
