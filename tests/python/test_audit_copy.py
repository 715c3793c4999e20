"""The copy of the audit log elsewhere: every record, in its order and once, also where its receiver was away."""

from support.command import cetcd
from support.receiver import Receiver
from support.server import Server
from support.waiting import until


def test_each_record_is_posted_in_its_order_also_where_the_receiver_was_away():
    receiver = Receiver()
    server = Server({"CETCD_AUDIT_URL": f"http://127.0.0.1:{receiver.port}/audit", "CETCD_AUDIT_BEARER_TOKEN": "hunter2"})

    def copied():
        return [record["parameters"]["Name"] for records in list(receiver.bodies) for record in records if record["action"] == "AddUser"]

    def add(*names):
        for name in names:
            cetcd(server, "access", "user", "create", name)

    with receiver, server:
        server.start()
        add("one", "two")
        until("the first records", lambda: copied() == ["one", "two"])
        receiver.stop()
        add("three")
        server.stop()
        server.start()
        add("four")
        receiver.start()
        until("the others", lambda: copied()[-1:] == ["four"], 90)
        assert copied() == ["one", "two", "three", "four"], "each once"
        assert set(receiver.tokens) == {"Bearer hunter2"}
