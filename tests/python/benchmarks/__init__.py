"""The benchmarks that `scripts/bench-everyday` and `scripts/bench-upkeep` run. bench/README.md has their methods."""
