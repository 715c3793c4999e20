"""Traces, read with OpenTelemetry's own definitions, and the service's log."""

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from support.command import cetcd
from support.receiver import Receiver
from support.server import Server
from support.waiting import until


@pytest.fixture
def collector():
    receiver = Receiver(ExportTraceServiceRequest.FromString)
    yield receiver
    receiver.stop()


@pytest.fixture
def traced(collector):
    with Server({"CETCD_LOG_TRACES_URL": f"http://127.0.0.1:{collector.port}/v1/traces", "CETCD_LOG_ROTATE_MIB": "1",
                 "OTEL_BSP_SCHEDULE_DELAY": "200"}) as server:
        yield server.start()


def spans(collector, name, **wanted):
    every = (span for body in collector.bodies for resource in body.resource_spans for scope in resource.scope_spans for span in scope.spans)
    return [span for span in every if span.name == name and wanted.items() <= {(one.key, one.value.string_value) for one in span.attributes}]


def test_a_request_and_the_reconciliations_that_follow_are_traced(traced, collector, version):
    instance = cetcd(traced, "create", "traced", "--size", "1", "--version", version).strip()
    until("the request is traced", lambda: spans(collector, "request", action="CreateEtcdInstance", code="OK"))
    reconciliations = lambda: {span.span_id for span in spans(collector, "reconcile", instance=instance)}
    for step in ("observe", "act"):
        until(f"a reconciliation has the step {step}", lambda: reconciliations() & {span.parent_span_id for span in spans(collector, step)})


def test_a_collector_that_is_away_is_logged_and_the_service_goes_on(traced, collector):
    collector.stop()
    cetcd(traced, "list")
    until("the log says it", lambda: "cannot send traces" in traced.log_tail())
    cetcd(traced, "list")


def test_a_log_in_a_file_is_rotated(traced):
    with traced.log.open("ab") as log:
        log.write(b"\n" * 2**20)
    until("it is cut off", lambda: traced.log.stat().st_size < 2**20)
    assert traced.log.with_name("serve.log.1").stat().st_size > 2**20
