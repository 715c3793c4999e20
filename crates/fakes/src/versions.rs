//! A version catalogue without binaries.

use async_trait::async_trait;
use cetcd_core::EtcdVersion;
use cetcd_etcd::{Binaries, Installer, Result};

/// The versions that handlers offer. Panics on an installation, which is the controller's job.
pub struct FakeVersions {
    /// The versions that count as installed.
    pub installed: Vec<EtcdVersion>,
    /// The versions on offer.
    pub available: Vec<EtcdVersion>,
}

impl FakeVersions {
    /// Offers `versions`, all of them installed.
    pub fn all_installed(versions: &[EtcdVersion]) -> Self {
        Self { installed: versions.to_vec(), available: versions.to_vec() }
    }
}

#[async_trait]
impl Installer for FakeVersions {
    fn binaries(&self, version: &EtcdVersion) -> Option<Binaries> {
        self.installed.contains(version).then(|| Binaries { etcd: "etcd".into(), etcdctl: None, etcdutl: None })
    }

    async fn install(&self, version: &EtcdVersion) -> Result<Binaries> {
        unreachable!("a handler installs etcd {version}")
    }

    fn installed(&self) -> Vec<EtcdVersion> {
        self.installed.clone()
    }

    fn available(&self) -> Vec<EtcdVersion> {
        self.available.clone()
    }
}
