# Each target runs a script in scripts/. `make` lists the targets.
SHELL := /bin/sh
.DEFAULT_GOAL := help
.PHONY: help up down check test test-rest test-all e2e e2e-remote night e2e-kubernetes kubernetes-up kubernetes-debug kubernetes-down image kubernetes lint bench bench-compose scale ageing recovery sim drill fuzz test-tools versions console pictures dist install-test boot-test docs
# One thing at a time: each target uses all cores by itself.
.NOTPARALLEL:
# These come only from the command line, so that a variable in the environment cannot narrow a test run.
CRATE :=
SUITE :=
ARGS :=
AREA :=
FORM :=
DEBIAN :=
SEEDS :=
STEPS :=

help:  ## list the targets
	@echo 'cetcd: a managed etcd service that you run yourself'
	@echo
	@sed -n 's/^\([a-z0-9-]*\):.*## /  make \1|/p' $(MAKEFILE_LIST) | awk -F '|' '{ printf "%-23s %s\n", $$1, $$2 }'
	@echo
	@echo 'Set CETCD_DATA_DIR (default .cetcd) and CETCD_LISTEN (default 127.0.0.1:8379) to run up and down with another directory or address.'

up:  ## build, start the service, create a three-member cluster, write and read a key (RELEASE=1: optimised build)
	@scripts/up

down:  ## delete the clusters, stop the service and remove its data
	@scripts/down

check:  ## run the linters except rustdoc, and the fast tests; do this before each commit
	@scripts/lint --quick
	@scripts/test --fast

test:  ## run the Rust tests and one scenario for each feature (CRATE=core or SUITE=life: only that one; ARGS goes to the test runner)
	@scripts/test $(if $(CRATE),--crate '$(CRATE)' $(ARGS),$(if $(SUITE),--suite '$(SUITE)' $(ARGS)))

test-rest:  ## run the client tests of the first tier that `make test` leaves out
	@scripts/test --rest

test-all:  ## run both tiers, which takes hours (AREA=migration: one area of tests/areas.txt; FORM=short|long|agent|variants)
	@scripts/test $(if $(filter variants,$(FORM)),--variants '$(AREA)',--all '$(AREA)' '$(FORM)')

e2e:  ## the same as test-all FORM=long
	@scripts/test --all '' long

e2e-remote:  ## the same as test-all FORM=agent
	@scripts/test --all '' agent

night:  ## inject eight faults, and check how the console and the CLI report them
	@scripts/test --suite night -s

e2e-kubernetes:  ## test members as pods, node failures and the chart on a local three-node Kubernetes (needs root)
	@scripts/e2e-kubernetes

kubernetes-up:  ## start that Kubernetes cluster, with the cetcd and etcd images (needs root)
	@scripts/e2e-kubernetes --up

kubernetes-debug:  ## start that cluster from the debug build; with ARGS='-k NAME', run those pod tests and stop it
	@scripts/e2e-kubernetes --debug $(or $(ARGS),--up)

kubernetes-down:  ## stop that Kubernetes cluster and delete its data
	@scripts/bed/bed down

kubernetes:  ## build kube-apiserver, and test it on a cetcd cluster during changes, crashes and restores
	@scripts/kubernetes

lint:  ## check formatting, clippy, rustdoc, spelling, dependency licences, file lengths, ruff, mypy and Biome
	@scripts/lint

bench:  ## compare with etcd started by hand, direct connections, HAProxy and etcd's backup tools
	@scripts/bench

scale:  ## measure a service with 1,000 and 10,000 instances of simulated members
	@scripts/scale

bench-compose:  ## compare the Compose service with a plain etcd container (needs root)
	@scripts/bench-compose

ageing:  ## measure the cost of a lock after a million clients have held it
	@scripts/ageing

recovery:  ## time recoveries and planned changes against their targets, and update docs/recovery-times.md
	@scripts/recovery

sim:  ## run 100,000 simulated scenarios against the real controller and planner
	@scripts/sim

drill:  ## run 40 random disaster drills on the real binary (SEEDS=7,100..120 or new; STEPS='...' repeats one)
	@scripts/drill '$(or $(STEPS),$(SEEDS))'

fuzz:  ## fuzz the WAL reader (needs cargo-fuzz; ARGS=600: seconds)
	@scripts/fuzz $(ARGS)

dist:  ## build the release files: a tarball, a Debian package, an OCI image, the chart, the API schema and an SBOM
	@scripts/dist

install-test:  ## install from the tarball, on Debian 11 and 13 and with cargo, and serve a key with each (ONLY=tarball|debian|git|dockerfile, TARBALL=FILE, PROFILE=quick)
	@scripts/install-test $(if $(ONLY),--only '$(ONLY)') $(if $(TARBALL),--tarball '$(TARBALL)') $(if $(PROFILE),--profile '$(PROFILE)')

boot-test:  ## boot the package in QEMU, and test limits, a reboot and a power cut (needs root; DEBIAN=bookworm|trixie)
	@scripts/boot-test '$(DEBIAN)' $(ARGS)

image:  ## build the release files and both images: target/dist/*.oci.tar, and *.with-etcd.tar for Compose
	@scripts/dist --with-etcd

docs:  ## generate the reference pages, and build the site in target/site
	@bash -c '. scripts/lib.sh && need_cargo && build_server' && scripts/docs && scripts/docs --site target/site

console:  ## build the web console into crates/gateway/assets (needs Node)
	@scripts/console build

pictures:  ## retake the screenshots in docs/images
	@scripts/console look

test-tools:  ## install every program and etcd version that the first tier uses
	@scripts/test --install

versions:  ## install every etcd version that the tests use
	@scripts/versions
