"""A real MinIO server on loopback, with a small S3 client for looking at and changing its objects."""

import base64
import hashlib
import hmac
import http.client
import json
import os
import shutil
import ssl
import subprocess
import tempfile
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

import pytest

from .server import ROOT, free_port
from .waiting import until

BUCKET = "backups-1250000000"
PREFIX = "cetcd"
ACCESS_KEY = "AKIDEXAMPLE"
SECRET_KEY = "a-secret-for-tests"
KMS_KEY = "test-key"


class S3Error(Exception):
    def __init__(self, status, body):
        super().__init__(f"{status}: {body[:300]!r}")
        self.status = status


class Minio:
    """Starts with the empty bucket `BUCKET`. Use it in a `with` block, or call `end`.

    Objects survive `stop` and `start`. With `tls`, a pair of certificate and key files, it serves HTTPS.
    With `kms`, it can encrypt objects with the key `KMS_KEY`.
    """

    def __init__(self, secret=SECRET_KEY, tls=None, kms=False):
        found = subprocess.run([str(ROOT / "scripts/test-env"), "minio"], capture_output=True, text=True, check=False)
        if found.returncode == 3:
            pytest.skip(found.stderr.strip())
        assert found.returncode == 0, found.stderr
        self.program, self.secret, self.tls = found.stdout.strip(), secret, tls
        self.kms = {"MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{'A' * 43}="} if kms else {}
        self.folder = Path(tempfile.mkdtemp(prefix="cetcd-minio-"))
        self.port, self.process = free_port(), None
        self.endpoint = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        (self.folder / "certs").mkdir()
        for source, name in zip(tls or (), ("public.crt", "private.key"), strict=False):
            shutil.copy(source, self.folder / "certs" / name)
        try:
            self.start()
            self.make_bucket(BUCKET)
        except BaseException:
            self.end()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end()

    def start(self):
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "MINIO_ROOT_USER": ACCESS_KEY,
            "MINIO_ROOT_PASSWORD": self.secret,
            "MINIO_UPDATE": "off",
            "MINIO_BROWSER": "off",
            "MINIO_CALLHOME_ENABLE": "off",
            **self.kms,
        }
        command = [
            self.program,
            "server",
            str(self.folder / "data"),
            "--address",
            f"127.0.0.1:{self.port}",
            "--certs-dir",
            str(self.folder / "certs"),
        ]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        until("MinIO is ready", self._is_ready, 120, 0.05)

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def end(self):
        self.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def url(self, bucket=BUCKET, prefix=PREFIX, endpoint=None):
        """A value for `backup.url`."""
        return f"s3://{bucket}/{prefix}?endpoint={endpoint or self.endpoint}"

    def settings(self, bucket=BUCKET, prefix=PREFIX, endpoint=None):
        """The environment that makes serve and host commands keep backups here."""
        return {
            "CETCD_BACKUP_URL": self.url(bucket, prefix, endpoint),
            "CETCD_BACKUP_ACCESS_KEY_ID": ACCESS_KEY,
            "CETCD_BACKUP_SECRET_ACCESS_KEY": self.secret,
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def credentials_for(self, *actions):
        """Settings with temporary credentials that allow only these S3 actions."""
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::*"}]}
        form = urlencode({"Action": "AssumeRole", "Version": "2011-06-15", "Policy": json.dumps(policy)})

        def assume_role():
            try:
                return self.request("POST", "", body=form.encode(), service="sts")
            except S3Error as error:
                # MinIO serves buckets before it can issue credentials.
                if "not initialized" not in str(error):
                    raise
                return None

        issued = ElementTree.fromstring(until("MinIO issues credentials", assume_role, 60))
        names = {"ACCESS_KEY_ID": "AccessKeyId", "SECRET_ACCESS_KEY": "SecretAccessKey", "SESSION_TOKEN": "SessionToken"}
        return {f"CETCD_BACKUP_{setting}": issued.findtext(f".//{{*}}{field}") for setting, field in names.items()}

    def make_bucket(self, bucket):
        self.request("PUT", bucket)

    def list(self, prefix="", bucket=BUCKET):
        """The sorted keys that start with `prefix`."""
        keys, query = [], {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.request("GET", bucket, query=query))
            keys += [key.text for key in page.findall("{*}Contents/{*}Key")]
            if page.findtext("{*}IsTruncated") != "true":
                return sorted(keys)
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def get(self, key, bucket=BUCKET):
        return self.request("GET", bucket, key)

    def put(self, key, body, bucket=BUCKET):
        self.request("PUT", bucket, key, body=body)

    def delete(self, key, bucket=BUCKET):
        self.request("DELETE", bucket, key)

    def uploads(self, bucket=BUCKET):
        """The keys of unfinished multipart uploads."""
        page = ElementTree.fromstring(self.request("GET", bucket, query={"uploads": ""}))
        return sorted(key.text for key in page.findall("{*}Upload/{*}Key"))

    def sign(self, method, bucket, key="", query=None, body=b"", service="s3"):
        """Returns the target and the headers of a request with Signature Version 4."""
        path = quote(f"/{bucket}/{key}" if key else f"/{bucket}")
        query = "&".join(f"{quote(name, safe='')}={quote(value, safe='')}" for name, value in sorted((query or {}).items()))
        now, digest = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ"), hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now}
        names, scope = ";".join(headers), f"{now[:8]}/us-east-1/{service}/aws4_request"
        canonical = "\n".join([method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", names, digest])
        signature = f"AWS4{self.secret}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
        return f"{path}?{query}" if query else path, headers

    def request(self, method, bucket, key="", query=None, body=b"", service="s3"):
        """Sends a signed request. Returns the response body, or raises `S3Error`."""
        target, headers = self.sign(method, bucket, key, query, body, service)
        if method == "PUT" and not key and body:
            # A bucket's settings need it.
            headers["content-md5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
        if service == "sts":
            headers["content-type"] = "application/x-www-form-urlencoded"
        if self.tls:
            # The certificate may name the host only in its common name, which Python does not accept for an address.
            context = ssl.create_default_context(cafile=self.tls[0])
            context.check_hostname = False
            connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=60, context=context)
        else:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            content = response.read()
        finally:
            connection.close()
        if response.status >= 300:
            raise S3Error(response.status, content)
        return content

    def _is_ready(self):
        assert self.process.poll() is None, (self.folder / "log").read_text()
        try:
            self.request("GET", "")
        except OSError, S3Error:
            return False
        return True
