"""The changing actions of the API that the drills send. `test_drills.py` checks that no other action is left out by accident."""

# The step that sends each action. A drill fails if the audit log does not have it after a planned step.
SENT_BY = {
    "AbortEtcdMigration": "abort",
    "AcceptEtcdDataLoss": "accept-loss",
    "CreateEtcdSnapshot": "back-up",
    "DeleteEtcdArchive": "renew-archive",
    "DeleteEtcdBackups": "copy",
    "DeleteEtcdInstance": "copy",
    "DeleteEtcdKey": "delete-keys",
    "DeleteEtcdRole": "dismiss",
    "DeleteEtcdUser": "dismiss",
    "DisableEtcdArchive": "renew-archive",
    "EnableEtcdArchive": "renew-archive",
    "FinishEtcdMigration": "finish",
    "GrantEtcdAccess": "grant",
    "HibernateEtcdInstance": "hibernate",
    "ImportEtcdSnapshot": "import-snapshot",
    "ModifyEtcdAttachment": "accept-loss",
    "RecoverEtcdInstance": "lose-quorum",
    "ResizeEtcdInstance": "resize",
    "RestoreEtcdSnapshot": "roll-back",
    "RevokeEtcdCertificate": "revoke",
    "RevokeEtcdLease": "end-lease",
    "RotateEtcdCredentials": "rotate",
    "SetEtcdKey": "lease",
    "SetEtcdRole": "issue-early",
    "SetEtcdUser": "issue-early",
    "UndoEtcdKeys": "undo",
    "WakeEtcdInstance": "wake",
}
# A drill of the matching kind begins with these.
SENT_AT_THE_START = {"AttachEtcdCluster", "CreateEtcdInstance", "StartEtcdMigration"}

# The actions that are a step of neither the drills nor the simulation, with the reason.
LEFT_OUT = {
    "AssignEtcdInstance": "It needs Kubernetes, and changes only who owns the instance.",
    "CreateEtcdSilence": "It changes only the Alertmanager.",
    "CreateEtcdSnapshotPolicy": "It changes only a schedule. Every instance of a drill has the default policy.",
    "DeleteEtcdPrometheus": "It changes only a Prometheus.",
    "DeleteEtcdSilence": "It changes only the Alertmanager.",
    "DeleteEtcdSnapshotPolicy": "It changes only a schedule, and deletes no snapshot.",
    "DisarmEtcdAlarm": "It applies only to an attached cluster with an alarm, and no source of a drill fills its quota.",
    "ModifyEtcdKeyAccess": "It changes only which of cetcd's users may reach the keys.",
    "ModifyEtcdSnapshotPolicy": "A lower count deletes only scheduled snapshots, and a drill ends before a policy has taken two.",
    "ModifyEtcdSnapshotRetention": "A lower count deletes only scheduled snapshots, and a drill ends before a policy has taken two.",
    "RecordEtcdKeyImport": "It only labels the writes of an import that went directly to etcd.",
    "ScanEtcdBackups": "It only reads the storage, and updates cetcd's records of it.",
    "ShareEtcdSnapshot": "It changes only who may restore a snapshot, and a drill has one account.",
    "VerifyEtcdArchive": "It only reads the archive, and records the result.",
    "VerifyEtcdSnapshot": "It only reads a snapshot, and records the result.",
}
