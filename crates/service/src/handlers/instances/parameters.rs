//! Converts request parameters into an instance's desired state, with every check that needs no store.

use std::{collections::BTreeSet, net::IpAddr};

use cetcd_api::{
    Code, Error, Text, refusal,
    structures::{EtcdAutoCompactionSettings, EtcdBackupSettings, EtcdSecuritySettings},
    text,
    values::{AutoCompactionMode, ChargeType},
};
use cetcd_core::{
    EtcdVersion,
    desired::{
        instance::{AutoCompaction, BackupSettings, Charge, CompactionMode, Security},
        kept_history::{AUTO, KeptHistory},
        network::{Networks, Vpc},
    },
};
use cetcd_etcd::catalogue::unsupported_reason;
use zeroize::Zeroizing;

/// The longest time that etcd can count in nanoseconds, in seconds.
const MAX_RETENTION_SECONDS: u64 = i64::MAX as u64 / 1_000_000_000;

/// An instance's name without the white space around it, which nobody could see or would type.
pub(crate) fn parse_name(name: &str, parameter: &str) -> Result<String, Error> {
    let trimmed = name.trim();
    if trimmed.is_empty() {
        let expected = text!("a name that is not only white space", "不全是空白字符的名称");
        return Err(Error::wrong_value(name, parameter).with_expected(expected));
    }
    Ok(trimmed.to_owned())
}

/// Returns the VPC if it is in the region and has all the subnets, and no subnet is named twice.
pub(crate) fn check_subnets<'a>(
    wanted: &str,
    subnets: &[String],
    region: &str,
    networks: &'a Networks,
) -> Result<&'a Vpc, Error> {
    let vpc = networks.vpc(region, wanted).ok_or_else(|| {
        let here = networks.0.iter().filter(|vpc| vpc.region.as_deref().is_none_or(|r| r == region));
        let known = format_name_list(here.map(|vpc| vpc.id.as_str()));
        refusal!(
            ResourceNotFound,
            "The VPC `{wanted}` does not exist in the region `{region}`. Available VPCs: {known}.",
            "地域 `{region}` 不存在 VPC `{wanted}`，该地域的 VPC：{known}。"
        )
    })?;
    let mut seen = BTreeSet::new();
    for subnet in subnets {
        check_subnet(vpc, subnet)?;
        if !seen.insert(subnet) {
            return Err(refusal!(
                InvalidParameterParam,
                "The subnet `{subnet}` appears more than once in the parameter `SubnetIds`. List each subnet once.",
                "参数 `SubnetIds` 中子网 `{subnet}` 重复，每个子网只能出现一次。"
            ));
        }
    }
    Ok(vpc)
}

/// Checks a number of members against the sizes that the API allows.
pub(crate) fn parse_cluster_size(size: u64, parameter: &str) -> Result<u8, Error> {
    match u8::try_from(size) {
        Ok(size @ (1 | 3 | 5 | 7 | 9)) => Ok(size),
        _ => Err(Error::wrong_value(size, parameter).with_expected_one_of(&[1, 3, 5, 7, 9])),
    }
}

pub(crate) fn check_subnet(vpc: &Vpc, wanted: &str) -> Result<(), Error> {
    if vpc.subnet(wanted).is_some() {
        return Ok(());
    }
    let id = &vpc.id;
    let known = format_name_list(vpc.subnets.iter().map(|subnet| subnet.id.as_str()));
    Err(refusal!(
        ResourceNotFound,
        "The subnet `{wanted}` does not exist in the VPC `{id}`. Available subnets: {known}.",
        "VPC `{id}` 不存在子网 `{wanted}`，该 VPC 的子网：{known}。"
    ))
}

/// A list for a message: the first twenty names.
fn format_name_list<'a>(all: impl Iterator<Item = &'a str>) -> String {
    const MAX_SHOWN_NAMES: usize = 20;
    let mut all = all.peekable();
    if all.peek().is_none() {
        return "-".to_owned();
    }
    let first: Vec<String> = all.by_ref().take(MAX_SHOWN_NAMES).map(|name| format!("`{name}`")).collect();
    let more = if all.peek().is_some() { ", …" } else { "" };
    format!("{}{more}", first.join(", "))
}

pub(crate) fn parse_offered_version(text: &str, offered: &[EtcdVersion]) -> Result<EtcdVersion, Error> {
    let wanted: Option<EtcdVersion> = text.parse().ok();
    if let Some(version) = wanted.as_ref().filter(|version| offered.contains(version)) {
        return Ok(version.clone());
    }
    let known: Vec<String> = offered.iter().map(ToString::to_string).collect();
    let known = format_name_list(known.iter().map(String::as_str));
    let Text { mut en, mut zh } = if offered.is_empty() {
        text!(
            "The version `{text}` in the parameter `EtcdVersion` is not available, because the server has no etcd version. On an offline server, run `cetcd versions import BUNDLE`.",
            "参数 `EtcdVersion` 的版本 `{text}` 不可用：服务器上没有任何 etcd 版本。离线服务器请运行 `cetcd versions import BUNDLE`。"
        )
    } else {
        text!(
            "The version `{text}` in the parameter `EtcdVersion` is not available. Available: {known}.",
            "参数 `EtcdVersion` 的版本 `{text}` 不可用，可用版本：{known}。"
        )
    };
    if let Some(version) = wanted.filter(|version| version.suffix.is_empty() && unsupported_reason(version).is_none()) {
        en = format!(
            "{en} To install it, run `cetcd versions add {version}` on the server. On Kubernetes, add its image to the Helm chart's values."
        );
        zh = format!(
            "{zh}如需安装，请在服务器上运行 `cetcd versions add {version}`；在 Kubernetes 上，请把它的镜像加入 Helm chart 的 values。"
        );
    }
    Err(Error::new(Code::InvalidParameterParam, Text { en, zh }))
}

/// By default, clients need a certificate exactly if TLS is on.
pub(crate) fn parse_security(settings: Option<EtcdSecuritySettings>) -> Result<Security, Error> {
    let settings = settings.unwrap_or_default();
    let https = settings.https.unwrap_or(true);
    let client_cert_auth = settings.client_cert_auth.unwrap_or(https);
    if client_cert_auth && !https {
        return Err(refusal!(
            InvalidParameterParam,
            "`ClientCertAuth` cannot be true while `Https` is false, because client certificates require TLS.",
            "`Https` 为 false 时 `ClientCertAuth` 不能为 true，因为客户端证书需要 TLS。"
        ));
    }
    Ok(Security { https, client_cert_auth })
}

/// The history that cetcd keeps. `None` if the settings turn on etcd's own compaction.
pub(crate) fn kept_history(settings: &EtcdAutoCompactionSettings) -> Option<KeptHistory> {
    match settings.auto_compaction_retention.as_str() {
        "" => Some(KeptHistory::All),
        AUTO => Some(KeptHistory::Budget),
        _ => None,
    }
}

/// Returns `None` if the settings turn etcd's own compaction off.
pub(crate) fn parse_auto_compaction(settings: EtcdAutoCompactionSettings) -> Result<Option<AutoCompaction>, Error> {
    if kept_history(&settings).is_some() {
        return Ok(None);
    }
    let retention = settings.auto_compaction_retention;
    let mode = match settings.auto_compaction_mode {
        AutoCompactionMode::Periodic => CompactionMode::Periodic,
        AutoCompactionMode::Revision => CompactionMode::Revision,
    };
    // In revision mode, etcd would read a duration as a number of nanoseconds. In periodic mode, it overflows at 292
    // years.
    let fits = match mode {
        CompactionMode::Revision => retention.bytes().all(|b| b.is_ascii_digit()),
        CompactionMode::Periodic => parse_retention_seconds(&retention).is_some_and(|s| s <= MAX_RETENTION_SECONDS),
    };
    if !fits {
        let mode = mode.as_str();
        return Err(refusal!(
            InvalidParameterParam,
            "The `AutoCompactionRetention` `{retention}` is not valid for the `AutoCompactionMode` `{mode}`. For periodic, use a duration such as 5m or 2h (at most 292 years). For revision, use a number of revisions.",
            "`AutoCompactionRetention` `{retention}` 不适用于 `AutoCompactionMode` `{mode}`。periodic 应为时长，如 5m、2h（最长 292 年）；revision 应为修订版本数。"
        ));
    }
    Ok(Some(AutoCompaction { mode, retention }))
}

/// Parses a duration such as `1h30m`, `90s` or `2` (hours) into seconds.
pub(crate) fn parse_retention_seconds(retention: &str) -> Option<u64> {
    if let Ok(hours) = retention.parse::<u64>() {
        return hours.checked_mul(3600);
    }
    let (mut total, mut rest) = (0u64, retention);
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let unit = match after.as_bytes().first()? {
            b'h' => 3600,
            b'm' => 60,
            b's' => 1,
            _ => return None,
        };
        total = total.checked_add(number.parse::<u64>().ok()?.checked_mul(unit)?)?;
        rest = &after[1..];
    }
    Some(total)
}

/// Refuses a `CosBucketName` that no storage accepts. `parameter` is the path of the settings in the request.
pub(crate) fn check_bucket(settings: Option<&EtcdBackupSettings>, parameter: &str) -> Result<(), Error> {
    let name = settings.and_then(|settings| settings.cos_bucket_name.as_deref());
    let Some(name) = name.filter(|name| !name.is_empty() && !cetcd_core::recorded::backup::is_bucket_name(name)) else {
        return Ok(());
    };
    Err(refusal!(
        InvalidParameterValue,
        "The value `{name}` of `{parameter}.CosBucketName` is not a bucket name. Use 3 to 63 lowercase letters, digits, `-`, `_` and single dots, starting with a letter or digit.",
        "参数 `{parameter}.CosBucketName` 的取值 `{name}` 不是有效的存储桶名称。名称须为 3 到 63 个字符，以字母或数字开头，只能包含小写字母、数字、`-`、`_` 和不连续的 `.`。"
    ))
}

/// Returns the backup settings and the password. A null parameter counts as omitted, as it does everywhere in the API.
pub(crate) fn parse_backup_settings(settings: EtcdBackupSettings) -> (BackupSettings, Option<Zeroizing<String>>) {
    let default = BackupSettings::default();
    let named = |text: Option<String>| text.filter(|text| !text.is_empty());
    let positive = |number: i64| u64::try_from(number).ok().filter(|number| *number > 0);
    let count = positive(settings.max_backup_count).and_then(|count| u32::try_from(count).ok());
    let kept = BackupSettings {
        interval_seconds: positive(settings.backup_interval).unwrap_or(default.interval_seconds),
        max_count: count.unwrap_or(default.max_count),
        user: named(settings.user),
        cos_bucket_name: named(settings.cos_bucket_name),
    };
    (kept, named(settings.password).map(Zeroizing::new))
}

/// `parameter` is the name of the request parameter with the prepaid period's settings, for the error if it is missing.
pub(crate) fn parse_charge(
    kind: Option<ChargeType>,
    prepaid: Option<cetcd_api::structures::ChargePrepaidConfig>,
    parameter: &str,
) -> Result<Charge, Error> {
    let kind = kind.unwrap_or_default();
    // Period settings do not apply to an instance that is billed by the hour.
    let prepaid = match kind {
        ChargeType::PostpaidByHour => None,
        ChargeType::Prepaid => Some(prepaid.ok_or_else(|| Error::missing_parameter(parameter))?),
    };
    Ok(Charge {
        kind: kind.as_str().to_owned(),
        period: prepaid.as_ref().map(|prepaid| prepaid.period),
        // The first prepaid period begins when the instance is created.
        paid_until: None,
        renew_flag: prepaid.map(|prepaid| prepaid.renew_flag.as_str().to_owned()),
    })
}

/// The entries of a comma-separated list, each once.
fn split_unique_entries(text: Option<&str>) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    text.unwrap_or_default().split(',').map(str::trim).filter(|e| !e.is_empty()).filter(|e| seen.insert(*e)).collect()
}

/// Additional DNS names for the server certificate.
pub(crate) fn parse_domains(text: &str) -> Vec<String> {
    split_unique_entries(Some(text)).into_iter().map(str::to_owned).collect()
}

/// Additional IP addresses for the server certificate.
pub(crate) fn parse_ip_addresses(text: Option<&str>, parameter: &str) -> Result<Vec<IpAddr>, Error> {
    let parse = |entry: &str| entry.parse().map_err(|_| Error::wrong_value(entry, parameter));
    split_unique_entries(text).into_iter().map(parse).collect()
}
