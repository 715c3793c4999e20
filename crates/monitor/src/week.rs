//! Seven days of metrics on disk, with the largest value of each five minutes.
//!
//! The folder has a subfolder for each day, and in it a file for each instance. A file is a sequence of records: the member's
//! ordinal, a sample, and the CRC-32C of both. Damaged records are skipped. Nothing is flushed, because losing them harms nothing.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use cetcd_core::InstanceId;
use cetcd_host::files;

use crate::{
    history::{History, Sample},
    metric::Metric,
    saved::take_bytes,
};

/// The seconds that one record covers.
pub const INTERVAL_SECONDS: i64 = 300;

const SECONDS_PER_DAY: i64 = 86_400;
/// Seven whole days and today.
const KEPT_DAYS: usize = 8;

const RECORD_BYTES: usize = size_of::<u32>() + Sample::ENCODED_BYTES + size_of::<u32>();
/// The limit for one file. Nine members need half of it, and each restart of the service adds a record for each.
const MAX_FILE_BYTES: u64 = 256 << 10;

/// The folder is deleted when the free space is within this margin of a WAL archive's reserve. That leaves room for
/// members and snapshots.
const MARGIN_BYTES: u64 = 64 << 20;

/// The start of the interval that contains `second`.
pub fn interval_start(second: i64) -> i64 {
    second - second.rem_euclid(INTERVAL_SECONDS)
}

/// Returns one sample with the maximum values for each interval in which the member was scraped, for the Unix times
/// `from..to`.
pub fn max_per_interval(history: &History, from: i64, to: i64) -> Vec<Sample> {
    let samples: Vec<&Sample> =
        history.samples_since_restart().filter(|sample| (from..to).contains(&sample.second())).collect();
    let intervals = samples.chunk_by(|one, next| interval_start(one.second()) == interval_start(next.second()));
    intervals.filter_map(|all| Some(Sample::max_per_metric(interval_start(all.first()?.second()), all))).collect()
}

/// The folder with the metrics of past days.
#[derive(Debug, Clone)]
pub struct WeekHistory(pub PathBuf);

impl WeekHistory {
    /// Deletes old days, or everything if the disk is filling up. Fails in the latter case.
    pub fn make_room(&self, now: i64) -> io::Result<()> {
        let parent = self.0.parent().ok_or(io::ErrorKind::InvalidInput)?;
        match files::require_free_space_for_archive(parent, MARGIN_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                files::ignore_not_found(fs::remove_dir_all(&self.0))?;
                Err(io::Error::new(
                    error.kind(),
                    "its disk has little space left, so the metrics of past days are not kept",
                ))
            }
            result => result.and_then(|()| self.prune(now)),
        }
    }

    /// Keeps the days that are nearest to today, so that a wrong clock costs one day at most.
    fn prune(&self, now: i64) -> io::Result<()> {
        let today = now.div_euclid(SECONDS_PER_DAY);
        let folders = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let days = folders.filter_map(|folder| folder.file_name().to_str()?.parse().ok());
        let mut days: Vec<i64> = days.filter(|day| *day != today).collect();

        days.sort_by_key(|day| day.abs_diff(today));
        days.into_iter().skip(KEPT_DAYS - 1).try_for_each(|day| fs::remove_dir_all(self.day_dir(day)))
    }

    fn day_dir(&self, day: i64) -> PathBuf {
        self.0.join(day.to_string())
    }

    /// Appends samples of an instance, each with its member's ordinal.
    pub fn append(&self, id: &InstanceId, samples: &[(u32, Sample)]) -> io::Result<()> {
        let day_of = |(_, sample): &(u32, Sample)| sample.second().div_euclid(SECONDS_PER_DAY);
        for records in samples.chunk_by(|one, next| day_of(one) == day_of(next)) {
            let Some(dir) = records.first().map(|first| self.day_dir(day_of(first))) else { continue };
            files::private_dir(&dir)?;
            append(&dir.join(id.as_str()), &records.iter().flat_map(encode).collect::<Vec<u8>>())?;
        }
        Ok(())
    }

    /// Returns the samples of an instance between the Unix times `from` and `to`, oldest first. Unreadable files are
    /// skipped.
    pub fn read(&self, id: &InstanceId, from: i64, to: i64) -> Vec<(u32, Sample)> {
        let mut samples = Vec::new();
        for day in (from.div_euclid(SECONDS_PER_DAY)..=to.div_euclid(SECONDS_PER_DAY)).rev().take(KEPT_DAYS) {
            let mut bytes = Vec::new();
            let read = File::open(self.day_dir(day).join(id.as_str()))
                .and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
            if read.is_ok() {
                samples.extend(bytes.as_chunks::<RECORD_BYTES>().0.iter().filter_map(decode));
            }
        }

        samples.retain(|(_, sample)| (from..=to).contains(&sample.second()));
        samples.sort_by_key(|(_, sample)| sample.second());
        samples
    }
}

fn append(path: &Path, records: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    if length + records.len() as u64 > MAX_FILE_BYTES {
        return Ok(());
    }

    // A crash may have left a part of a record, which would shift all later ones.
    let partial = length % RECORD_BYTES as u64;
    if partial > 0 {
        file.set_len(length - partial)?;
    }
    file.write_all(records)
}

fn encode((ordinal, sample): &(u32, Sample)) -> Vec<u8> {
    let mut record = ordinal.to_le_bytes().to_vec();
    sample.encode(&mut record);
    record.extend(crc32c::crc32c(&record).to_le_bytes());
    record
}

fn decode(record: &[u8; RECORD_BYTES]) -> Option<(u32, Sample)> {
    let (mut contents, checksum) = record.split_last_chunk()?;
    if crc32c::crc32c(contents) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let ordinal = u32::from_le_bytes(take_bytes(&mut contents)?);
    Some((ordinal, Sample::decode(&mut contents, Metric::ALL.len())?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use jiff::Timestamp;

    use super::*;
    use crate::{history::points, text::Reading};

    const START: i64 = 20_000 * SECONDS_PER_DAY;

    fn id() -> InstanceId {
        InstanceId::parse("etcd-abcd1234").unwrap()
    }

    /// Adds readings of member 0 with these numbers of open files.
    fn store(week: &WeekHistory, readings: &[(i64, u32)]) {
        let mut history = History::default();
        for (second, files) in readings {
            let reading = Reading::parse(&format!("process_open_fds {files}\n"));
            history.add(Timestamp::from_second(START + second).unwrap(), reading, 720);
        }
        let samples: Vec<_> = max_per_interval(&history, 0, i64::MAX).into_iter().map(|sample| (0, sample)).collect();
        week.append(&id(), &samples).unwrap();
    }

    fn stored(week: &WeekHistory, until: i64) -> Vec<(i64, f64)> {
        let samples = week.read(&id(), START + until - 7 * SECONDS_PER_DAY, START + until);
        let all = points(samples.iter().map(|(_, sample)| sample), Metric::OpenFiles, 0, i64::MAX);
        all.map(|point| (point.second - START, point.value)).collect()
    }

    #[test]
    fn each_interval_keeps_its_peak_across_midnight() {
        let dir = tempfile::tempdir().unwrap();
        let week = WeekHistory(dir.path().join("week"));
        store(
            &week,
            &[(SECONDS_PER_DAY - 20, 5), (SECONDS_PER_DAY - 10, 90), (SECONDS_PER_DAY, 7), (SECONDS_PER_DAY + 10, 6)],
        );

        assert_eq!(
            stored(&week, 2 * SECONDS_PER_DAY),
            [(SECONDS_PER_DAY - INTERVAL_SECONDS, 90.0), (SECONDS_PER_DAY, 7.0)]
        );
    }

    #[test]
    fn damaged_and_partial_records_cost_no_others() {
        let dir = tempfile::tempdir().unwrap();
        let week = WeekHistory(dir.path().join("week"));
        store(&week, &[(0, 1), (300, 2), (600, 3)]);

        let path = week.day_dir(START / SECONDS_PER_DAY).join(id().as_str());
        let mut bytes = fs::read(&path).unwrap();
        bytes[9] ^= 1;
        fs::write(&path, &bytes[..bytes.len() - 5]).unwrap();
        store(&week, &[(900, 4)]);

        assert_eq!(stored(&week, SECONDS_PER_DAY), [(300, 2.0), (900, 4.0)]);
    }

    #[test]
    fn old_days_are_deleted_and_a_wrong_clock_keeps_the_others() {
        let dir = tempfile::tempdir().unwrap();
        let week = WeekHistory(dir.path().join("week"));
        for day in 0..12 {
            week.prune(START + day * SECONDS_PER_DAY).unwrap();
            store(&week, &[(day * SECONDS_PER_DAY, 1)]);
        }
        assert_eq!(
            (fs::read_dir(&week.0).unwrap().count(), stored(&week, 11 * SECONDS_PER_DAY).len()),
            (KEPT_DAYS, KEPT_DAYS)
        );

        week.prune(START + 4000 * SECONDS_PER_DAY).unwrap();
        assert_eq!(stored(&week, 11 * SECONDS_PER_DAY).len(), KEPT_DAYS - 1);
    }

    #[test]
    fn a_member_takes_120_kilobytes() {
        let records = KEPT_DAYS * usize::try_from(SECONDS_PER_DAY / INTERVAL_SECONDS).unwrap();
        assert_eq!((records * RECORD_BYTES).div_ceil(1000), 120);
    }
}
