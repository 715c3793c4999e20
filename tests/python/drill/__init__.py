"""Random lives of an instance on the built binary. See docs/design/drills.md."""
