"""Random lives of an instance on the built binary. See docs/design/build-and-tests.md#drills."""
