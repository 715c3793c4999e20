"""The refusals of container mode, which need no Docker. test_compose.py covers the rest."""

import subprocess

from support.server import BINARY


def test_start_is_refused_if_it_could_lose_or_expose_data(tmp_path):
    def refusal(**more):
        variables = {
            "HOME": str(tmp_path),
            "CETCD_DATA_DIR": str(tmp_path / "data"),
            "CETCD_CONTAINER_NAME": "etcd",
            "CETCD_CONTAINER_KEY_DIR": str(tmp_path / "key"),
            "CETCD_BACKUP_URL": str(tmp_path / "backups"),
            "CETCD_LISTEN": "127.0.0.1:0",
            "CETCD_INTERNET_ADDRESS": "127.0.0.1",
        }
        done = subprocess.run([BINARY, "serve"], env=variables | more, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 1 and not (tmp_path / "data/cetcd.db").exists(), done
        return done.stderr

    for mount in ("key", "backups"):
        assert f"{mount} is not mounted" in refusal()
        (tmp_path / mount).mkdir()
    assert "set CETCD_ROOT_PASSWORD" in refusal()
    assert "Remove one of them" in refusal(CETCD_ROOT_PASSWORD="secret", CETCD_CONTAINER_CLIENT_AUTH="none")
    assert "no member/snap/db" in refusal(CETCD_ROOT_PASSWORD="secret", CETCD_CONTAINER_IMPORT=str(tmp_path / "backups"))

    (tmp_path / "key/container-instance").write_text("served\n")
    assert "store recover" in refusal(CETCD_ROOT_PASSWORD="secret")
    (tmp_path / "key/container-instance").unlink()
    (tmp_path / "backups/store").mkdir()
    assert "store recover" in refusal(CETCD_ROOT_PASSWORD="secret")
