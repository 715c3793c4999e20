"""In a directory that the user names, cetcd replaces and deletes only the files that it wrote."""

import json
import os
from pathlib import Path

from support.command import cetcd
from support.server import Server, free_port
from support.waiting import until


def write_all(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def read_all(folder: Path) -> dict[str, str]:
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}


def test_jobs_dir_loses_only_the_outdated_jobs_of_cetcd(tmp_path: Path) -> None:
    foreign = {
        "node.yml": "scrape_configs: []",
        "rules/paging.yml": "groups: []",
        # These names have the form of an instance's ID.
        "etcd-platform.yml": "scrape_configs: [{job_name: etcd-platform, tls_config: {}}]",
        "instances/etcd-platform/client.key": "key",
    }
    discovery = {"url": "http://127.0.0.1:8379/sd/prom-else1234/etcd-abcd1234", "authorization": {"credentials_file": f"{tmp_path}/token"}}
    job = {"job_name": "etcd-abcd1234", "http_sd_configs": [discovery], "tls_config": {}}
    outdated = {"etcd-abcd1234.yml": json.dumps({"scrape_configs": [job]}), "token": "old"}
    outdated |= {f"instances/etcd-abcd1234/{name}": "old" for name in ("ca.pem", "client.pem", "client.key")}
    write_all(tmp_path, foreign | outdated)
    (tmp_path / "empty").mkdir()

    with Server() as server:
        external = f'[[prometheus.external]]\nid = "prom-else1234"\nurl = "http://127.0.0.1:{free_port()}"\njobs_dir = "{tmp_path}"\n'
        server.config.write_text(f"{server.config.read_text()}\n{external}")
        server.start()
        until("the token is replaced", lambda: (tmp_path / "token").read_text() != "old")
        assert server.stop() == 0

    assert {name: text for name, text in read_all(tmp_path).items() if name != "token"} == foreign
    assert (tmp_path / "empty").exists()
    assert not (tmp_path / "instances/etcd-abcd1234").exists()


def test_probe_of_a_backup_folder_removes_only_its_leftovers(tmp_path: Path) -> None:
    foreign = {"probe/readings": "mine", "probe/2026/notes.txt": "mine"}
    leftover = tmp_path / "probe/abcdefgh1234"
    write_all(tmp_path, foreign | {"probe/abcdefgh1234": "cetcd storage probe; safe to delete\n"})
    for age, path in enumerate([*(tmp_path / name for name in foreign), leftover]):
        os.utime(path, (age, age))

    with Server({"CETCD_BACKUP_URL": str(tmp_path)}) as server:
        server.start()
        until("the probe has cleaned up", lambda: not leftover.exists() or not (tmp_path / "probe/readings").exists())
        assert all((tmp_path / name).exists() for name in foreign)


def test_export_of_dashboards_replaces_only_an_earlier_export(tmp_path: Path) -> None:
    export = ("prometheus", "dashboards", "--write", str(tmp_path))
    foreign = {"etcd.yml": "groups: [{name: etcd, rules: []}]"}
    write_all(tmp_path, foreign)
    with Server() as server:
        assert "etcd.yml is not one of cetcd's files" in cetcd(server, *export, code=1)
        assert read_all(tmp_path) == foreign

        (tmp_path / "etcd.yml").unlink()
        cetcd(server, *export)
        exported = read_all(tmp_path)
        write_all(tmp_path, {name: f"{text}\n" for name, text in exported.items()})
        cetcd(server, *export)
        assert read_all(tmp_path) == exported
