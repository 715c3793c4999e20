"""Waiting for a thing to come true, with a word on what it was where it does not."""

import time

# Restore tests run at the lowest priority, so other tests on the same cores can delay them by minutes.
RESTORE_TEST_TIMEOUT = 400


def until(what, true, patience=30.0, pause=None):
    """Calls `true` until it answers something true, and gives that back. Without a `pause` it asks less often the longer it
    waits, since the service and what waits share a processor: an answer is seen a twentieth late at the most."""
    begun = time.monotonic()
    end = begun + patience
    while True:
        answer = true()
        if answer:
            return answer
        if time.monotonic() > end:
            raise AssertionError(f"not within {patience:g} s: {what} (last answer: {answer!r})")
        time.sleep(pause or min(max(0.1, (time.monotonic() - begun) / 20), 0.5))
