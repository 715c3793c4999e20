"""CAs that openssl writes, in the layout of a cert-manager Secret."""

import hashlib
import ssl
import subprocess
import time

from .etcd import write_credentials

PKCS1 = ("genrsa", "-traditional", "2048")
SEC1 = ("ecparam", "-name", "prime256v1", "-genkey")
ED25519 = ("genpkey", "-algorithm", "ed25519")
# Like cert-manager's CAs, these lack cRLSign.
CA = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,digitalSignature,keyCertSign"
CLIENT = "basicConstraints=CA:FALSE\nextendedKeyUsage=clientAuth"
YEAR = 365 * 24 * 3600
CONFIG = """[ca]
default_ca=own
[own]
database=index
serial=serial
new_certs_dir=.
default_md=default
policy=names
[names]
[req]
distinguished_name=names
string_mask=default
[extensions]
subjectKeyIdentifier=hash
authorityKeyIdentifier=keyid
"""


class Certificate:
    """A folder with tls.key, tls.crt (with its chain below the root) and ca.crt. Without an issuer, it is a root."""

    def __init__(self, folder, issuer=None, key=SEC1, extensions=CA, seconds=YEAR, subject=None, age=60):
        self.age = age  # seconds for which each certificate is backdated
        self.folder, self.issuer, self.extensions = folder, issuer, extensions
        # Repeated attributes, encoded as PrintableString.
        self.subject = subject or f"/C=DE/OU=platform/OU=data/CN={folder.name}"
        folder.mkdir()
        self.key = self._openssl(*key)
        (folder / "tls.key").write_text(self.key)
        self.renew(seconds)

    def _openssl(self, *arguments):
        done = subprocess.run(["openssl", *map(str, arguments)], cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def renew(self, seconds):
        """Writes a certificate for the same key that expires in `seconds`."""
        (self.folder / "index").write_text("")
        (self.folder / "config").write_text(CONFIG + self.extensions)
        self._openssl("req", "-new", "-config", "config", "-key", "tls.key", "-subj", self.subject, "-out", "request")
        signer = ("-selfsign", "-keyfile", "tls.key")
        if self.issuer:
            signer = ("-cert", self.issuer.folder / "tls.crt", "-keyfile", self.issuer.folder / "tls.key")
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset)) for offset in (-self.age, seconds))
        self.cert = self._openssl(
            "ca",
            "-batch",
            "-notext",
            "-preserveDN",
            "-rand_serial",
            "-config",
            "config",
            "-extensions",
            "extensions",
            "-startdate",
            start,
            "-enddate",
            end,
            "-in",
            "request",
            *signer,
        )
        self.chain = self.cert + self.issuer.chain if self.issuer else ""
        self.root = self.issuer.root if self.issuer else self.cert
        (self.folder / "tls.crt").write_text(self.chain or self.cert)
        (self.folder / "ca.crt").write_text(self.root)

    def parameter(self):
        """The value of `ClientCa`."""
        return {"Certificate": self.chain or self.cert, "Key": self.key, "Root": self.root}

    def fingerprint(self):
        return hashlib.sha256(ssl.PEM_cert_to_DER_cert(self.cert)).hexdigest()

    def client(self, user):
        """Issues a client certificate without cetcd. Returns a folder of credentials that trusts only the root."""
        leaf = Certificate(self.folder / user, self, extensions=CLIENT, subject=f"/CN={user}")
        key = leaf._openssl("pkey", "-in", "tls.key")
        return write_credentials({"CACert": self.root, "Cert": leaf.chain, "Key": key}, leaf.folder / "credentials")


def ca_of(api, instance):
    """The instance's client CA, as the API shows it."""
    return api.extension("DescribeEtcdCertificates", {"InstanceId": instance})["ClientCa"]
