//! Saves the credentials and the address of one client in a directory.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use cetcd_api::{structures::EtcdCredential, values::ClientAuth};
use cetcd_host::files::{private_dir, write_private};
use secrecy::{ExposeSecret, SecretString};

use super::{Owner, pem_texts, replace};
use crate::{
    address::{Addresses, Choice, is_loopback},
    client::Client,
    client_needs::{self, Connection, Login},
    confirm,
    output::{self, Ui, inform, say},
};

/// The CA, the certificate and its key.
pub const TLS_FILES: [&str; 3] = ["ca.crt", "client.crt", "client.key"];
const ADDRESS_FILE: &str = "endpoint";
const USER_FILE: &str = "user";
const PASSWORD_FILE: &str = "password";
const ALL_FILES: [&str; 6] = [TLS_FILES[0], TLS_FILES[1], TLS_FILES[2], USER_FILE, PASSWORD_FILE, ADDRESS_FILE];

/// A directory for credentials, and the addresses to use them with.
pub struct CredentialsDir {
    dir: PathBuf,
    auth: ClientAuth,
    /// The address for this machine.
    here: String,
    /// The address for a copy of the directory.
    elsewhere: String,
    addresses: Addresses,
    owner: Option<Owner>,
}

impl CredentialsDir {
    /// Finds the addresses, creates the directory, and checks that the files can be written and given to `owner`.
    pub fn prepare(
        client: &Client,
        id: &str,
        choice: Option<Choice>,
        dir: &Path,
        owner: Option<Owner>,
    ) -> Result<Self> {
        let addresses = Addresses::fetch(client, &*client.instance(id)?)?;
        let here = addresses.for_credentials(client.ui(), choice)?;
        let elsewhere = addresses.public().filter(|_| choice.is_none()).unwrap_or(&here).to_owned();
        let auth = client_needs::fetch_client_auth(client, id)?;

        let dir = create_private_dir(dir)?;
        require_writable(&dir, owner)?;
        Ok(Self { dir, auth, here, elsewhere, addresses, owner })
    }

    /// Writes the three files of a credential, if the instance has TLS.
    pub fn save(&self, ui: &Ui, credential: Option<&EtcdCredential>) -> Result<Connection> {
        let files = credential.map(|credential| write_credential(ui, credential, &self.dir, self.owner)).transpose()?;
        Ok(Connection { auth: self.auth, endpoint: self.here.clone(), files, login: None })
    }

    /// Writes the files of a user who logs in with a password. Without `password`, an earlier file stays as it is.
    pub fn save_login(&self, user: &str, password: Option<&SecretString>, ca: Option<&str>) -> Result<Connection> {
        let write = |name: &str, text: &str| write(&self.dir.join(name), text, self.owner);
        write(USER_FILE, user)?;
        password.map(|password| write(PASSWORD_FILE, password.expose_secret())).transpose()?;
        ca.map(|ca| write(TLS_FILES[0], ca)).transpose()?;

        let password_file = Some(self.dir.join(PASSWORD_FILE)).filter(|file| file.exists());
        Ok(Connection {
            auth: ClientAuth::Password,
            endpoint: self.here.clone(),
            files: ca.map(|_| TLS_FILES.map(|name| self.dir.join(name))),
            login: Some(Login { user: user.to_owned(), password_file }),
        })
    }

    /// The password that an earlier [`save_login`](Self::save_login) wrote.
    pub fn saved_password(&self) -> Result<Option<SecretString>> {
        Ok(read_first_line(&self.dir.join(PASSWORD_FILE))?.map(Into::into))
    }

    /// Writes the last file, `endpoint`, and gives all files to their owner.
    pub fn save_address(&self) -> Result<()> {
        write(&self.dir.join(ADDRESS_FILE), &format!("{}\n", self.elsewhere), self.owner)?;

        let Some(owner) = self.owner else { return Ok(()) };
        let files = ALL_FILES.iter().map(|name| self.dir.join(name)).filter(|file| file.exists());
        for path in files.chain([self.dir.clone()]) {
            owner.apply_to(&path).with_context(|| format!("cannot change the owner of {}", path.display()))?;
        }
        Ok(())
    }

    /// Saves the address. Prints the command for this machine on stdout, and the one for a copy on stderr.
    pub fn finish(&self, ui: &Ui, saved: &Connection) -> Result<()> {
        self.save_address()?;
        say!(ui, "{}", saved.etcdctl_command())?;
        if let Some(sentence) = client_needs::auth_explanation(saved.auth).filter(|_| saved.login.is_none()) {
            confirm::print_wrapped(ui, sentence);
        }

        let relative = |login: &Login| Login {
            user: login.user.clone(),
            password_file: login.password_file.as_ref().map(|_| PASSWORD_FILE.into()),
        };
        let copy = Connection {
            auth: saved.auth,
            endpoint: self.elsewhere.clone(),
            files: saved.files.as_ref().map(|_| TLS_FILES.map(PathBuf::from)),
            login: saved.login.as_ref().map(relative),
        };
        inform!(ui, "If you copy the directory elsewhere, run this inside the copy:\n  {}", copy.etcdctl_command());

        if self.addresses.public().is_none() && is_loopback(&self.elsewhere) {
            let command = self.addresses.command_to_open();
            let advice = format!("For other machines, first run `{command}`, which prints the address to use.");
            confirm::print_wrapped(ui, &advice);
        }
        Ok(())
    }
}

fn require_writable(dir: &Path, owner: Option<Owner>) -> Result<()> {
    let trial = tempfile::NamedTempFile::new_in(dir)
        .map_err(|error| std::io::Error::from(error.kind()))
        .with_context(|| format!("nothing was changed: cannot write to {}", dir.display()))?;
    for path in ALL_FILES.map(|name| dir.join(name)) {
        let is_login = path.ends_with(USER_FILE) || path.ends_with(PASSWORD_FILE);
        ensure!(is_login || !path.is_dir(), "nothing was changed: {} is a directory", path.display());
        if owner.is_none() && !is_login {
            replace::create_replacement(&path).with_context(|| {
                format!("nothing was changed: cannot keep the owner of {}. Run the command as root", path.display())
            })?;
        }
    }

    let Some(owner) = owner else { return Ok(()) };
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        ensure!(
            entry.path() == trial.path() || ALL_FILES.iter().any(|own| entry.file_name() == *own),
            "nothing was changed: --owner also changes {}, which has other files. Use a directory of its own",
            dir.display()
        );
    }
    let advice = "nothing was changed: cannot use --owner. Run the command as root, or name one of your groups as :GID";
    owner.apply_to(trial.path()).context(advice)
}

/// Describes the certificate in `dir`, if it still has its key and belongs to another user or another instance.
pub fn describe_foreign_certificate(
    client: &Client,
    id: &str,
    user: Option<&str>,
    dir: &Path,
) -> Result<Option<String>> {
    let [_, certificate, key] = TLS_FILES.map(|name| dir.join(name));
    let found = cetcd_text::read_pem(&certificate).ok().and_then(|pem| cetcd_pki::inspect(&pem).ok());
    let Some(found) = found.filter(|_| key.exists()) else { return Ok(None) };
    // A generated CA is named after its instance.
    let is_elsewhere =
        found.issuer.starts_with("CN=etcd-") && !found.issuer.contains(&client.instance(id)?.instance_id);
    let owner = found.common_name.as_deref().filter(|name| !name.is_empty());
    Ok((is_elsewhere || owner != user).then(|| {
        let owner = owner.map_or_else(|| "a client".to_owned(), |name| format!("the user {}", output::one_line(name)));
        let instance = if is_elsewhere { " of another instance" } else { "" };
        format!("{} has the certificate and the key of {owner}{instance}", dir.display())
    }))
}

/// Describes the login in `dir`, if it is not that of `user`.
pub fn describe_other_users_login(user: &str, dir: &Path) -> Result<Option<String>> {
    let has_files = [USER_FILE, PASSWORD_FILE].iter().any(|name| dir.join(name).exists());
    let is_foreign = has_files && read_first_line(&dir.join(USER_FILE))?.as_deref() != Some(user);
    Ok(is_foreign.then(|| format!("{} has the name or the password of another user", dir.display())))
}

/// Fails if `dir` has another client's files, unless a person agrees to replace them.
pub fn confirm_replacing(client: &Client, id: &str, user: Option<&str>, dir: &Path) -> Result<()> {
    let ui = client.ui();
    let Some(foreign) = describe_foreign_certificate(client, id, user, dir)? else { return Ok(()) };

    inform!(ui, "{foreign}.");
    confirm::require_person(client, "Choose another directory, or add --replace")?;
    ensure!(confirm::ask_yes_no(ui, "Replace them? [y/N]"), "nothing was changed");
    Ok(())
}

pub(super) fn create_private_dir(dir: &Path) -> Result<PathBuf> {
    private_dir(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(std::fs::canonicalize(dir)?)
}

/// Writes one credential: the CA, the certificate and its key.
///
/// An instance without client certificates gets all three too. Its clients may still name those files.
pub(super) fn write_credential(
    ui: &Ui,
    credential: &EtcdCredential,
    dir: &Path,
    owner: Option<Owner>,
) -> Result<[PathBuf; 3]> {
    let paths = TLS_FILES.map(|name| dir.join(name));
    for (path, pem) in paths.iter().zip(pem_texts(credential)) {
        write(path, pem, owner)?;
    }

    let [.., key] = &paths;
    if replace::is_world_readable(key) {
        inform!(ui, "warning: {} is readable by all users, like the file that it replaces.", key.display());
    }
    Ok(paths)
}

/// Writes a file. With an `owner`, the file is created private. Otherwise it keeps the owner and permissions of the
/// file that it replaces.
fn write(path: &Path, text: &str, owner: Option<Owner>) -> Result<()> {
    let write = if owner.is_some() { write_private } else { replace::write };
    write(path, text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))
}

/// Returns the first line of a file, or `None` if the file is missing or empty.
fn read_first_line(path: &Path) -> Result<Option<String>> {
    match cetcd_text::read(path, cetcd_text::limits::SECRET) {
        Ok(text) => Ok(text.lines().next().filter(|line| !line.is_empty()).map(str::to_owned)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}
