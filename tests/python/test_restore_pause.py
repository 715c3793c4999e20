"""A pause never leaves the endpoint of a restored instance closed."""

import pytest
from support.clients import ApiError
from support.command import cetcd
from support.waiting import until
from test_restore_preparation import Subject


@pytest.mark.variant
def test_pause_during_a_restore_does_not_lock_clients_out(own_server, version, tmp_path):
    subject = Subject(own_server, version, tmp_path, 1)

    def pauses():
        try:
            subject.api.extension("PauseEtcdInstance", {"InstanceId": subject.id})
        except ApiError as error:
            if "its endpoint would stay closed" not in str(error):
                raise
            return False
        return True

    def is_committed():
        steps = subject.api.extension("DescribeEtcdTaskSteps", {"TaskID": subject.task()["TaskID"]})["Steps"]
        return any(step["Step"] == "restore_etcd" and step["LifeState"] == "success" for step in steps)

    subject.restore()
    until("the data is replaced", is_committed, 60, 0.01)
    until("the pause is accepted", pauses, 60, 0.01)
    until("the paused instance serves the restored data", lambda: subject.serves("before"))
    cetcd(own_server, "resume", subject.id)
    until("the restore finishes", lambda: subject.task()["LifeState"] == "done")
