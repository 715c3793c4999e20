# Every target is a script in scripts/: read that one. `make` alone says what there is.
SHELL := /bin/sh
.DEFAULT_GOAL := help
.PHONY: help up down check test e2e e2e-remote night e2e-kubernetes kubernetes-up kubernetes-down image kubernetes lint bench scale recovery sim versions console pictures dist docs
# One thing at a time: each target uses all cores by itself.
.NOTPARALLEL:

help:  ## this list
	@echo 'cetcd: a managed etcd service that you run yourself'
	@echo
	@sed -n 's/^\([a-z0-9-]*\):.*## /  make \1|/p' $(MAKEFILE_LIST) | awk -F '|' '{ printf "%-23s %s\n", $$1, $$2 }'
	@echo
	@echo 'CETCD_DATA_DIR (.cetcd here) and CETCD_LISTEN (127.0.0.1:8379) move what up and down work on.'

up:  ## build, serve in the background, make a three-member cluster, write and read a key (RELEASE=1: optimised)
	@scripts/up

down:  ## delete the clusters, stop everything, remove the data
	@scripts/down

check: lint  ## lint and the fast tests; run it before each commit
	@scripts/test --fast

test:  ## the Rust tests, then the official clients against the built server (see tests/README.md)
	@scripts/test

e2e:  ## only the official clients against the built server, in their long forms
	@scripts/test --e2e

e2e-remote:  ## the official clients against a server whose members run under an agent, in another process
	@scripts/test --remote

night:  ## seven real faults as a person on call sees them, in the console and the CLI
	@bash -c '. scripts/lib.sh && need_cargo && build_server' && tests/run -m night -s

e2e-kubernetes:  ## members as pods on a real Kubernetes with three nodes: lives, faults, the chart (as root)
	@scripts/e2e-kubernetes

kubernetes-up:  ## start that Kubernetes, with the images of cetcd and etcd (as root)
	@scripts/e2e-kubernetes --up

kubernetes-down:  ## end it, and remove all that it held
	@scripts/bed/bed down

kubernetes:  ## clusters under a real API server of Kubernetes: changes, deaths, restores (builds it first)
	@scripts/kubernetes

lint:  ## formatting, clippy, rustdoc, spelling, dependency licences, file lengths, ruff, mypy and Biome
	@scripts/lint

bench:  ## measure against hand-started etcd, bare hyper, direct connections and etcd's own tools
	@scripts/bench

scale:  ## measure a service with 1,000 and 10,000 instances of simulated members
	@scripts/scale

recovery:  ## time recoveries and planned changes against their targets, and update the page of recovery times
	@scripts/recovery

sim:  ## 100,000 seeded lives of instances against the real controller and planner
	@scripts/sim

dist:  ## pack a release: a tarball, a package for Debian and Ubuntu with its service, an OCI image, an SBOM
	@scripts/dist

image: dist  ## the same; the image is target/dist/*.oci.tar

docs:  ## write the reference pages from the code, and build the site in target/site
	@bash -c '. scripts/lib.sh && need_cargo && build_server' && scripts/docs && scripts/docs --site target/site

console:  ## build the web console into what the binary serves (needs Node)
	@scripts/console build

pictures:  ## take the pictures of docs/images anew
	@scripts/console look

versions:  ## bring every etcd version that the tests use
	@scripts/versions
