# All development tasks. `make` lists the main ones, and `make targets` all.
#
# Tests and daily work use the profile dev, `make build` uses release, and packages and published figures use dist. make and plain
# cargo share one build, in target/. Tools and RocksDB are installed once per machine, outside of the clone: see .ci/rocksdb.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/flotilla
# make cannot handle paths with spaces.
export CARGO_TARGET_DIR ?= $(if $(word 2,$(CURDIR)),$(CACHE)/target-$(firstword $(shell pwd | cksum)),$(CURDIR)/target)
ifneq ($(word 2,$(CACHE))$(word 2,$(CARGO_TARGET_DIR)),)
$(error the path of the build cache has a space: set XDG_CACHE_HOME and CARGO_TARGET_DIR to paths without one)
endif
DEV := $(CARGO_TARGET_DIR)/debug
DIST := $(CARGO_TARGET_DIR)/dist
# The profile of `make build`, and of the images, benchmarks and long runs that depend on it.
BUILD_PROFILE ?= release
OPTIMISED := $(CARGO_TARGET_DIR)/$(BUILD_PROFILE)
BINARY := $(DEV)/flotilla

# Debian packages for the build, in addition to Rust: a C++ compiler, libclang to parse the header of RocksDB, and Python for the tests.
PACKAGES := build-essential ccache libclang-dev python3

# Through PATH, because cargo would compile the crates with C code again if CC differed from that of a plain `cargo build`.
export PATH := /usr/lib/ccache:$(PATH)
export CCACHE_DIR ?= $(CACHE)/ccache

# Always for the default members, or for the whole workspace. Cargo selects the features of dependencies according to the packages
# that it builds, and another selection would compile most crates again. tests/tiers/features_test.py checks that these two agree.
BUILD = cargo build --locked --workspace
TESTED = $(if $(WITH_TOOLS),--workspace)
# Tests use this binary, unless a recipe names another one.
NEXTEST = FLOTILLA_BIN=$${FLOTILLA_BIN:-$(BINARY)} .ci/nextest
LONG_TESTS = $(NEXTEST) long $(TESTED)
INTEGRATION = $(LONG_TESTS) --test integration --
TIERS = python3 -B -m tests.tiers
# One package at a time, so that the binary gets no feature that only tests or benchmarks need.
BUILD_OPTIMISED = cargo build --locked --profile $(BUILD_PROFILE) --package

# Images and long runs with faults use the optimised binary. `make check` and .ci/run set NODE_PROFILE=dev, because that build takes
# longer than all their stages.
ifeq ($(NODE_PROFILE),dev)
NODE_TARGET := dev
NODE_DIRECTORY := $(DEV)
BUILD_CHAOS = $(BUILD) --bin chaos
BUILD_DRIVER = $(BUILD) --bin flotilla
# Unoptimised nodes on two slow cores do not catch up after the faults at a higher rate.
CHAOS_RATE := --rate 500
else
NODE_TARGET := build
NODE_DIRECTORY := $(OPTIMISED)
BUILD_CHAOS = $(BUILD_OPTIMISED) flotilla-chaos
BUILD_DRIVER = $(BUILD_OPTIMISED) flotilla-examples
endif
CHAOS = FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla $(NODE_DIRECTORY)/chaos

# History, report and logs of the last run of the target that was asked for, which may call `make chaos` in turn.
export CHAOS_OUT ?= $(CACHE)/chaos/$(firstword $(MAKECMDGOALS))

AVRO_CLASSES := $(CACHE)/avro
CONNECT_CLASSES := $(CACHE)/transformations

MAIN_TARGETS := demo dev build image fix check test test-one verify nightly reference chaos sim bench clean
.PHONY: help
help:
	@for target in $(MAIN_TARGETS); do \
		awk -F ':.*## ' -v target=$$target '$$1 == target { printf "  make %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST); \
	done
	@printf '\n`make targets` lists all others.\n'

.PHONY: targets
targets:
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-26s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Build

.PHONY: deps
deps: ## Install missing Debian packages, and compile RocksDB if necessary
	@.ci/deps $(PACKAGES)
	@.ci/rocksdb build
	@.ci/rocksdb configure

.PHONY: build
build: deps ## Build the optimised binary `flotilla`, and print its path
	@.ci/timed "build" $(BUILD_OPTIMISED) flotilla
	@.ci/split-symbols $(OPTIMISED)/flotilla
	@echo "built $(OPTIMISED)/flotilla"

.PHONY: dist
dist: ## Build the binary of a release, with link-time optimisation, and print its path
	@$(MAKE) build BUILD_PROFILE=dist

.PHONY: dev
dev: deps ## Build the binary quickly and without optimisation, and print its path
	@.ci/timed "build" $(BUILD) --bin flotilla
	@echo "built $(BINARY)"

.PHONY: image
image: $(NODE_TARGET) ## Build the Docker image flotilla:latest (and its base image, if no registry is reachable)
	@.ci/with-docker cluster/image $(NODE_DIRECTORY)/flotilla

.PHONY: package
package: dist ## Build a Debian package and a tarball
	@rm -f $(CACHE)/package/flotilla_*.deb $(CACHE)/package/flotilla-*.tar.gz
	@cluster/package/build $(DIST)/flotilla $(CACHE)/package

.PHONY: libraries
libraries: ## Build the packages of the libraries for Python, TypeScript and Go
	@.ci/languages --without-java
	@clients/package $(CACHE)/libraries
	@ls $(CACHE)/libraries/*

.PHONY: release
release: dist ## Build package, tarball, image, chart and libraries of this commit, with checksums and a list of dependencies (needs Helm or micromamba)
	@.ci/languages --without-java
	@.ci/with-docker cluster/release/build $(DIST)/flotilla $(CACHE)/release

# The crates of the workspace that others can require by version.
LIBRARIES = $(shell sed -n 's/^\(flotilla-[a-z-]*\) = .* version = .*/\1/p' Cargo.toml)
.PHONY: crates
crates: ## Package the Rust libraries and the crates that they need, and compile each from its package
	@cargo package --locked $(addprefix --package=,$(LIBRARIES))

.PHONY: reference
reference: dev ## Write the generated pages in docs/, the dashboards, and their copies in the Helm chart
	@WRITE_REFERENCE_PAGES=1 $(INTEGRATION) reference_pages_match_the_code
	@$(BINARY) generate dashboards --directory cluster/monitoring/grafana >/dev/null
	@cluster/helm/update-files
	@git status --short docs cluster/monitoring cluster/helm

.PHONY: reference-transformations
reference-transformations: ## Record what Kafka Connect makes of the chains in tests/transformations (needs Java and Maven)
	@mvn --quiet --batch-mode --file tests/transformations/pom.xml dependency:copy-dependencies -DoutputDirectory=$(CONNECT_CLASSES)
	@javac -encoding UTF-8 -classpath '$(CONNECT_CLASSES)/*' -d $(CONNECT_CLASSES) tests/transformations/*.java
	@java -Duser.timezone=UTC -classpath '$(CONNECT_CLASSES):$(CONNECT_CLASSES)/*' Reference tests/transformations
	@git status --short tests/transformations

.PHONY: clean
clean: ## Delete the build of the workspace; RocksDB is kept
	@cargo clean --workspace
	@cargo clean --workspace --release
	@cargo clean --workspace --profile dist

##@ Demos and examples

.PHONY: demo
demo: deps ## Write to a cluster of three nodes, kill one during the run, and compare all records
	@.ci/timed "build" $(BUILD) --bin flotilla --bin demo
	@$(DEV)/demo $(DEMO_ARGS)

.PHONY: demo-reference
demo-reference: deps $(NODE_TARGET) ## The same on the reference deployment: three zones, TLS, a team's key and a memory limit (needs root)
	@.ci/deps iproute2
	@.ci/timed "build" $(BUILD) --bin flotilla --bin demo
	@examples/demo/reference $(NODE_DIRECTORY)/flotilla $(DEV)/demo $(DEMO_ARGS)

.PHONY: docker-demo
docker-demo: image ## Test a container without settings, then run the demo with three containers
	@.ci/with-docker sh -c 'cluster/test-image && cluster/test-health-check'
	@.ci/timed "build" $(BUILD) --bin flotilla --bin demo
	@.ci/with-docker cluster/demo $(DEV)/demo $(DEMO_ARGS)

.PHONY: docker-capture
docker-capture: image dev ## Run the example of change capture in cluster/cdc with containers
	@.ci/with-docker cluster/test-capture $(BINARY)

.PHONY: example-orders
example-orders: dev ## Run and test the order system of the manual in Python, TypeScript, Go and Java (LANGUAGES=, FLOTILLA_PORT=; needs Go 1.26)
	@.ci/languages openssl
	@FLOTILLA_BIN=$(BINARY) python3 -B -m examples.orders.run $(LANGUAGES)

.PHONY: example-testcontainers
example-testcontainers: image ## Run the Testcontainers recipe of the manual with the image (needs Python)
	@TESTCONTAINERS_RYUK_DISABLED=true .ci/with-docker examples/testcontainers/run

.PHONY: example-outbox
example-outbox: dev ## Run the outbox example, kill its parts, and compare orders and stock (ORDERS=; needs Go and PostgreSQL)
	@FLOTILLA_BIN=$(BINARY) examples/outbox/run

.PHONY: example-outbox-kafka
example-outbox-kafka: dev ## The same with Kafka Connect, Debezium and a Kafka consumer, at the ports 29092 and 8083 (needs Java and Maven)
	@FLOTILLA_BIN=$(BINARY) FLOTILLA_PORT=27400 WORKER=kafka CAPTURE=debezium examples/outbox/run

.PHONY: move-from-debezium
move-from-debezium: dev ## Take over from Debezium under load, and count lost and repeated changes (ROWS=; needs Java, Maven and PostgreSQL)
	@FLOTILLA_BIN=$(BINARY) FLOTILLA_PORT=27400 examples/debezium/move

.PHONY: example-mariadb
example-mariadb: dev ## Capture a table of MariaDB with Debezium, kill Kafka Connect, and compare topic and table (needs Java and Maven)
	@.ci/deps mariadb-server curl jq
	@FLOTILLA_BIN=$(BINARY) FLOTILLA_PORT=27400 examples/mariadb/run

.PHONY: example-outbox-docker
example-outbox-docker: image dev ## The same with the databases and Flotilla in containers
	@.ci/with-docker bash -c 'POSTGRES_IMAGE=$$(cluster/database/make-image) CONTAINERS=1 FLOTILLA_BIN=$(BINARY) \
		examples/outbox/run'

.PHONY: example-changes
example-changes: dev ## Capture the changes of a table and push them to a Go handler (needs Go and PostgreSQL)
	@FLOTILLA_BIN=$(BINARY) examples/changes/run

.PHONY: example-services
example-services: dev ## Run two services that exchange a message, and kill one of them (FLOTILLA_PORT=)
	@.ci/deps curl
	@.ci/timed "build of the example" $(BUILD) --bin flotilla --example auth_and_profile
	@FLOTILLA_BIN=$(BINARY) FLOTILLA_PORT=$(or $(FLOTILLA_PORT),28400) \
		examples/services/run $(DEV)/examples/auth_and_profile

##@ Checks

.PHONY: check
check: deps test-deps ## Check the working tree quickly: format, linters, and the tests that your changes affect (BASE=)
	@NODE_PROFILE=dev $(TIERS) check $(if $(BASE),--base $(BASE))

.PHONY: verify
verify: ## Run all checks that a change must pass, on the committed files
	@.ci/run

.PHONY: nightly
nightly: deps ## Run the long tests, in parts of at most 40 minutes (PARTS="browsers upgrades"; needs root)
	@$(TIERS) nightly $(PARTS)

.PHONY: fix
fix: deps ## Format all files, and apply the automatic fixes of clippy
	@cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@cargo fmt --all
	@cargo fmt --manifest-path tests/sim/Cargo.toml

.PHONY: format
format: ## Check the formatting of all files
	@cargo fmt --all --check
	@cargo fmt --manifest-path tests/sim/Cargo.toml --check

.PHONY: lint
lint: lint-workspace lint-sim ## Run clippy with warnings as errors

# tests/contracts/rust/check.py repeats this command, and uses its results.
.PHONY: lint-workspace
lint-workspace: deps
	@cargo clippy --locked --workspace --all-targets --keep-going -- -D warnings

.PHONY: lint-sim
lint-sim: deps
	@cargo clippy --release --locked --manifest-path tests/sim/Cargo.toml --all-targets -- -D warnings

.PHONY: lint-scripts
lint-scripts: ## Run the linters for Go, Python, shell, TypeScript, JavaScript and GitHub's workflows (FILES=)
	@.ci/lint-scripts $(FILES)

.PHONY: docs
docs: deps ## Build the API documentation with warnings as errors
	@RUSTDOCFLAGS="-D warnings" cargo doc --locked --workspace --no-deps

.PHONY: deny
deny: ## Check the licences and sources of all dependencies, and find banned crates
	@.ci/deny

.PHONY: advisories
advisories: ## Check all dependencies against the current RustSec advisories
	@deny=$$(.ci/tool cargo-deny) && "$$deny" --locked check advisories

.PHONY: contracts
contracts: deps ## Compare the API of the Rust libraries and the Go modules with the releases, and compile programs of each (needs Go 1.26)
	@python3 -B -m unittest discover --quiet --start-directory tests/contracts/rust
	@python3 -B tests/contracts/rust/check.py
	@tests/contracts/programs/check
	@tests/contracts/go/check

.PHONY: record-contracts
record-contracts: dev ## After a release: add its interfaces to tests/contracts (run it on the released commit)
	@RECORD_CONTRACTS=1 $(INTEGRATION) releases::contracts
	@python3 -B tests/contracts/rust/check.py --record

.PHONY: console
console: ## Check the sources of the console, and that console/dist is built from them (needs Node.js)
	@.ci/console-build

.PHONY: test-tiers
test-tiers: ## Test the tiers of checks, and that .ci/run compiles all changed files although it reuses its build directory
	@python3 -B -m unittest discover --quiet --top-level-directory . --start-directory tests/tiers --pattern '*_test.py'
	@.ci/test-checkout

##@ Tests

# Before any stage of a tier, because sudo cannot ask for a password there.
.PHONY: test-deps
test-deps:
	@.ci/deps curl libfaketime openssl postgresql

.PHONY: test
test: test-deps build-tests ## Run all tests of the product (WITH_TOOLS=1 adds those of benches/ and jepsen/)
	@$(TIERS) run test-rust test-docs test-crossings

.PHONY: test-rust
test-rust: test-deps build-tests ## Run the unit and integration tests, or those that a filter of nextest selects (TEST_FILTER='package(flotilla-raft)')
	@$(NEXTEST) default $(TESTED) --tests --filterset "$${TEST_FILTER:-all()}"

.PHONY: test-docs
test-docs: deps ## Run the examples in the documentation of the libraries
	@cargo test --locked --quiet $(TESTED) --doc

.PHONY: test-crossings
test-crossings: dev ## Check each cell of docs/internals/crossings.md with real nodes (CROSSINGS_ARGS="--column restored --row quotas")
	@.ci/deps postgresql python3
	@python3 -B -m tests.crossings $(BINARY) $(CROSSINGS_ARGS)

.PHONY: test-one
test-one: ## Run the tests whose path contains NAME (NAME=push::delivery)
	@TEST_FILTER='test($(or $(NAME),$(error name a test: make test-one NAME=push::delivery)))' $(MAKE) test-rust

.PHONY: build-tests
build-tests: deps ## Build the binary and all tests, without running them
	@.ci/timed "build of the tests" cargo build --locked $(TESTED) --bins --tests

.PHONY: test-upgrade
test-upgrade: dev ## Test rolling upgrades from the last release, under load (RELEASE=04de259 for the one before)
	@released=$$(.ci/released-binary build) && FLOTILLA_RELEASED_BIN=$$released \
		FLOTILLA_RELEASED_LEVEL=$$(.ci/released-binary level) $(INTEGRATION) --ignored rolling_upgrade

.PHONY: test-overload
test-overload: dev ## Restart nodes that have 1,200 partitions and one core together, in about a minute (PARTITIONS=)
	@FLOTILLA_OVERLOAD_PARTITIONS=$(or $(PARTITIONS),1200) $(INTEGRATION) --ignored overloaded_nodes

.PHONY: test-compaction
test-compaction: dev $(NODE_TARGET) ## Run the tests of compaction with 1,000,000 changes instead of 100,000 (CHANGES=)
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_COMPACTION_CHANGES=$(or $(CHANGES),1000000) $(INTEGRATION) log::compaction

.PHONY: test-chaos-runs
test-chaos-runs: $(NODE_TARGET) ## Test short runs of chaos with its default workloads, and that its checker notices a hidden record (needs root)
	@.ci/deps e2fsprogs xfsprogs libfaketime postgresql
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla .ci/nextest long --workspace --lib --run-ignored all --filterset 'package(flotilla-chaos) & test(/^tests::runs::/)'

.PHONY: test-memory
test-memory: dev $(NODE_TARGET) ## Load a node of 512 MiB with 300 readers, 32 producers and 10 searches for 10 minutes (SECONDS=, MIB=)
	@ulimit -n 4096 && FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_TEST_MEMORY_SECONDS=$(or $(SECONDS),600) FLOTILLA_TEST_MEMORY_MIB=$(or $(MIB),512) \
		$(INTEGRATION) --ignored small_node_serves

.PHONY: bench-quotas
bench-quotas: dev $(NODE_TARGET) ## Flood a node through each interface under a quota, and measure the rate and the latency of others, in 7 minutes (SECONDS=)
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_QUOTA_SECONDS=$(or $(SECONDS),60) $(INTEGRATION) --ignored floods_stay_within

.PHONY: bench-cost
bench-cost: dev $(NODE_TARGET) ## Send a node the costliest filters, payloads and expressions, and measure the latency of others, in 3 minutes
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla $(INTEGRATION) --ignored costly_input_does_not

.PHONY: bench-failover
bench-failover: dev $(NODE_TARGET) ## Make one of two instances of a service unhealthy under load, and measure for how long calls fail, in 2 minutes
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla $(INTEGRATION) --ignored failover_under_load

.PHONY: bench-outage
bench-outage: dev $(NODE_TARGET) ## Measure push with 1 % poison messages, and with an endpoint that answers 500 for 10 minutes, in 30 minutes (PART=outage or poison, SECONDS=)
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_OUTAGE_SECONDS=$(or $(SECONDS),600) $(INTEGRATION) --ignored outage_figures::$(PART)

.PHONY: test-manual
test-manual: dev ## Run the commands of the README and of docs/ with real nodes (PAGES="README getting-started"; needs root or user namespaces)
	@.ci/deps curl iproute2 jq kcat netcat-openbsd openssl postgresql python3
	@python3 -Bu tests/manual/run.py $(BINARY) $(PAGES)

.PHONY: test-first-steps
test-first-steps: ## The same for the README and Getting started only
	@$(MAKE) test-manual PAGES="README getting-started"

.PHONY: test-clients
test-clients: dev ## Build the examples in Go, Java, Node.js and Python, and run them with a node
	@examples/languages/test $(BINARY)

.PHONY: test-generated-clients
test-generated-clients: dev ## Generate HTTP clients for Go, Java, Python and TypeScript, and call a node through each (CLIENTS="go java"; needs Go 1.23 or newer)
	@.ci/languages
	@python3 -B -m tests.generated.run $(BINARY) $(CLIENTS)

.PHONY: test-services
test-services: example-services ## Run the example of services, and test the Go module for services with real nodes
	@.ci/languages
	@cd clients/go/broker && FLOTILLA_BIN=$(BINARY) go test -count 1 ./...

.PHONY: test-go
test-go: dev ## Test all Go modules with real nodes, and install them from a local Git repository (needs Go 1.23 or newer)
	@for module in . broker interop kbroker; do \
		(cd clients/go/$$module && FLOTILLA_BIN=$(BINARY) FLOTILLA_BINARY=$(BINARY) go test -count 1 ./...) || exit; \
	done

.PHONY: test-libraries
test-libraries: $(NODE_TARGET) ## Install the libraries of all four languages, and test them on the reference deployment (QUICK=1; needs root)
	@.ci/languages --without-java iproute2 git
	@.ci/timed "build of the driver" $(BUILD_DRIVER) --example queue_driver
	@python3 -B -m tests.libraries $(NODE_DIRECTORY)/flotilla $(if $(QUICK),--quick)

.PHONY: test-kafka
test-kafka: $(NODE_TARGET) ## Write and read with Kafka's clients for Java, Go, Node.js and Python on the reference deployment, while a node is killed (CLIENTS=go,node; needs root)
	@.ci/languages iproute2
	@python3 -B -m unittest --quiet tests.kafka.history_test
	@python3 -B -m tests.kafka $(NODE_DIRECTORY)/flotilla $(if $(CLIENTS),--clients $(CLIENTS))

.PHONY: test-kafka-acls
test-kafka-acls: $(NODE_TARGET) ## Compare the verdicts on 2,000 generated sets of ACLs with those of a real Kafka (SETS=, SEED=; needs Java and Maven)
	@.ci/languages
	@python3 -B -m tests.kafka_acls $(NODE_DIRECTORY)/flotilla $(if $(SETS),--sets $(SETS)) $(if $(SEED),--seed $(SEED))

.PHONY: test-kafka-import
test-kafka-import: $(NODE_TARGET) chaos-librdkafka ## Import from a real Kafka with TLS, kills, bad sources and planted differences, and go back (needs Java and Maven)
	@.ci/languages
	@FLOTILLA_BIN=$(abspath $(NODE_DIRECTORY)/flotilla) $(CACHE)/chaos-kafka/bin/python -B -m unittest tests.kafka_import.import_test

.PHONY: test-kafka-reference
test-kafka-reference: ## The same with librdkafka and Java's client only
	@$(MAKE) test-kafka CLIENTS=java,python

.PHONY: test-deployment
test-deployment: dev ## Test the harness of the reference deployment, and the commands that prepare it (needs root)
	@.ci/deps iproute2 openssl
	@FLOTILLA_BIN=$(BINARY) python3 -B -m unittest --quiet tests.deployment.deployment_test tests.production.files_test

.PHONY: test-production
test-production: dev chaos-librdkafka ## Run docs/production.md with the package, and replace all certificates under load (needs root)
	@.ci/deps curl dpkg-dev iproute2 kcat
	@.ci/servers prometheus
	@FLOTILLA_BIN=$(BINARY) $(CACHE)/chaos-kafka/bin/python -B -m unittest --quiet tests.production.page_test tests.production.renewal_test

.PHONY: test-round-trips
test-round-trips: dev chaos-librdkafka ## Count the round trips of requests on the reference deployment, in two minutes (needs root)
	@.ci/deps iproute2
	@FLOTILLA_BIN=$(BINARY) $(CACHE)/chaos-kafka/bin/python -B -m unittest --quiet tests.round_trips.kafka_test tests.round_trips.http_test

.PHONY: test-soak-verdict
test-soak-verdict: ## Test that `make soak` fails on slopes and lost records
	@python3 -B -m unittest --quiet tests.soak.verdict_test

.PHONY: test-benchmarks
test-benchmarks: ## Test the method of the benchmarks, and that their pages match the published readings
	@python3 -B -m unittest --quiet benches.sustained.method_test benches.pages_test benches.comparison.job_history_test benches.workers.history_test

.PHONY: test-avro
test-avro: ## Compare verdicts, texts and bytes with Java's Avro on 10,000 generated pairs of schemas (PAIRS=; needs Java and Maven)
	@mvn --quiet --batch-mode --file tests/avro/pom.xml dependency:copy-dependencies -DoutputDirectory=$(AVRO_CLASSES)
	@javac -encoding UTF-8 -classpath '$(AVRO_CLASSES)/*' -d $(AVRO_CLASSES) tests/avro/*.java
	@AVRO_CLASSPATH='$(AVRO_CLASSES):$(AVRO_CLASSES)/*' AVRO_PAIRS=$(or $(PAIRS),10000) \
		cargo test --locked --package flotilla-avro -- --ignored --nocapture

.PHONY: test-registry
test-registry: dev ## Use the schema registry with its clients and serializers for Go, Java, Node.js and Python (needs Go 1.21 or newer)
	@tests/registry/run $(BINARY)

.PHONY: test-serializers
test-serializers: dev ## Use Confluent's Java serializers with generated classes, references and each naming strategy (CONFLUENT_JARS= a directory with their jars)
	@.ci/languages
	@tests/registry/serializers/run $(BINARY) $(CONFLUENT_JARS)

.PHONY: test-avro-capture
test-avro-capture: dev ## Capture a table as Avro through an ALTER TABLE and a killed node, for Confluent's deserializer and a filtered subscription
	@.ci/deps postgresql python3
	@tests/avro_capture/run $(BINARY)

APPLICATION = .ci/languages && tests/applications/run $(@:test-%=%) $(NODE_DIRECTORY)/flotilla $(APPLICATION_ARGS)
.PHONY: test-streams
test-streams: $(NODE_TARGET) ## Count 1,000,000 words with Kafka Streams and exactly_once_v2 while nodes and instances are killed (APPLICATION_ARGS=--help)
	@$(APPLICATION)

.PHONY: test-flink
test-flink: $(NODE_TARGET) ## The same with Flink and its exactly-once sink
	@$(APPLICATION)

.PHONY: test-spring
test-spring: $(NODE_TARGET) ## Copy 1,000,000 records with transactions of Spring Kafka, under the same kills
	@$(APPLICATION)

.PHONY: test-connect
test-connect: $(NODE_TARGET) ## The same with an exactly-once source of Kafka Connect
	@$(APPLICATION)

.PHONY: test-browser
test-browser: dev ## Test web pages that follow a topic and publish records, in Chromium
	@.ci/test-browser $(BINARY)

.PHONY: test-console
test-console: dev console ## Test the console in Chromium with real nodes (CONSOLE_TESTS=all adds failures and large clusters)
	@.ci/test-console $(BINARY) $(CONSOLE_TESTS)

.PHONY: test-alerts
test-alerts: ## Test the alert rules and the dashboards with promtool
	@.ci/servers prometheus
	@cd cluster/monitoring && promtool check config prometheus.yml && promtool test rules alerts_test.yaml
	@tests/monitoring/dashboards.py

.PHONY: test-stores
test-stores: dev ## Test an archive with Azurite, and with mocks of Google Cloud Storage and of strict S3 buckets (needs Node.js)
	@[ -d $(CACHE)/azurite ] || npm install --silent --prefix $(CACHE)/azurite azurite@3.37.0
	@python3 -B -m tests.stores.run $(BINARY) $(CACHE)/azurite/node_modules/.bin/azurite-blob

.PHONY: test-incident
test-incident: dev test-alerts ## Cause each critical alert on real nodes with a real Prometheus, in about 7 minutes (needs root)
	@tests/monitoring/incident.py $(BINARY)

.PHONY: test-chart
test-chart: $(NODE_TARGET) ## Render the Helm chart with many values, and compare it with the released charts (needs Helm or micromamba)
	@.ci/deps python3 python3-yaml
	@helm=$$(.ci/tool helm) && HELM=$$helm BINARY=$(NODE_DIRECTORY)/flotilla /usr/bin/python3 -B -m unittest --quiet tests/kubernetes/test_render.py

.PHONY: test-kubernetes
test-kubernetes: test-chart ## Install the Helm chart on a real Kubernetes, then update, disturb and grow it under load (needs root, cgroup v1 and micromamba)
	@.ci/servers containerd
	@.ci/deps runc containernetworking-plugins busybox-static iproute2 kcat openssl python3
	@tests/kubernetes/with-cluster $(NODE_DIRECTORY)/flotilla python3 -Bu $(CURDIR)/tests/kubernetes/chart.py

.PHONY: test-package
test-package: dist ## Test installation, restart, upgrade and removal of the package in Debian containers
	@.ci/with-docker cluster/package/test $(DIST)/flotilla

##@ Faults

.PHONY: kills
kills: dev $(NODE_TARGET) ## Write 10,000,000 records while 20 leaders are killed, and check that each is stored once (RECORDS=, KILLS=)
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_KILLS_RECORDS=$(or $(RECORDS),10000000) FLOTILLA_KILLS=$(or $(KILLS),20) \
		$(INTEGRATION) leader_kills_lose_and_duplicate_no_records

.PHONY: capture-gaps
capture-gaps: dev $(NODE_TARGET) ## Restore and promote a captured database, and check that the connector stops or copies again
	@.ci/deps postgresql
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla $(INTEGRATION) --include-ignored capture::continuity

.PHONY: capture-kills
capture-kills: dev $(NODE_TARGET) ## Capture 1,000,000 changes while 20 nodes and databases are killed, and check that each is stored once (CHANGES=, KILLS=)
	@.ci/deps postgresql
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_CAPTURE_CHANGES=$(or $(CHANGES),1000000) FLOTILLA_CAPTURE_KILLS=$(or $(KILLS),20) \
		$(INTEGRATION) --ignored node_kills_lose_no_change

.PHONY: capture-failover
capture-failover: dev $(NODE_TARGET) ## Fail over to a standby of PostgreSQL 18 under load 10 times, and capture from a standby (FAILOVERS=, PG_BIN=)
	@.ci/deps postgresql
	@programs=$$(.ci/newest-postgres) && PG_BIN=$$programs FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_FAILOVERS=$(or $(FAILOVERS),10) \
		$(INTEGRATION) --ignored capture::database::failover

.PHONY: capture-databases
capture-databases: dev $(NODE_TARGET) ## Test change capture with virtual columns of PostgreSQL 18, slow queries and lost queries (PG_BIN=)
	@.ci/deps postgresql
	@programs=$$(.ci/newest-postgres) && PG_BIN=$$programs FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla \
		$(INTEGRATION) --ignored capture::migrations capture::database::connector capture::database::silence

.PHONY: capture-migrations
capture-migrations: $(NODE_TARGET) ## Run migrations of three tools and rotate partitions under writes, and compare topics and tables (PG_BIN=)
	@jepsen/migrations/run $(NODE_DIRECTORY)/flotilla

.PHONY: capture-histories
capture-histories: $(NODE_TARGET) build-chaos ## Play 500 seeded histories of a database and its connector: topics equal tables, or its state names them (HISTORIES=, SEED=)
	@.ci/deps postgresql
	@$(CHAOS) histories --seed $(or $(SEED),1) --count $(or $(HISTORIES),500) $(CHAOS_ARGS)

.PHONY: capture-verify
capture-verify: dev $(NODE_TARGET) ## Verify 5,000,000 rows with 10 planted differences, and compare the time with that of the copy (ROWS=)
	@.ci/deps postgresql
	@FLOTILLA_BIN=$(NODE_DIRECTORY)/flotilla FLOTILLA_VERIFY_ROWS=$(or $(ROWS),5000000) \
		$(INTEGRATION) --ignored capture::verify

.PHONY: chaos
chaos: $(NODE_TARGET) build-chaos ## Inject faults into a cluster for 10 minutes, and check the results of its clients (SECONDS=, CHAOS_ARGS="--seed 7"; power failures need root)
	@.ci/deps e2fsprogs xfsprogs libfaketime postgresql
	@$(CHAOS) run --seconds $(or $(SECONDS),600) \
		--out $(CHAOS_OUT) $(CHAOS_ARGS)

# Without the faults that take long to repair: damaged disks, lost nodes and membership changes.
SHORT_FAULTS := kill,kill-leader,pause,power-cut,power-cut-all,pause-then-power-cut,cut-one-way,isolate,minority-leader,bridge,delay,client-cut,disk-full,rolling-restart
.PHONY: chaos-short
chaos-short: ## Run chaos for 3 minutes, with a fixed seed and short faults (needs root)
	@$(MAKE) chaos SECONDS=180 CHAOS_ARGS="--seed 3 --faults $(SHORT_FAULTS) $(CHAOS_RATE)"

KAFKA_FAULTS := kill,kill-leader,pause,cut-one-way,isolate,minority-leader,client-cut
.PHONY: chaos-librdkafka
chaos-librdkafka:
	@.ci/languages
	@python3 -m venv $(CACHE)/chaos-kafka
	@$(CACHE)/chaos-kafka/bin/pip install --quiet --disable-pip-version-check -r tests/kafka/requirements.txt

.PHONY: chaos-all
chaos-all: chaos-librdkafka ## Run chaos for 15 minutes with all workloads together (SECONDS=, CHAOS_ARGS=)
	@PATH=$(CACHE)/chaos-kafka/bin:$$PATH $(MAKE) chaos SECONDS=$(or $(SECONDS),900) CHAOS_ARGS="--workloads all --rate 6750 $(CHAOS_ARGS)"

.PHONY: chaos-kafka
chaos-kafka: chaos-librdkafka ## Run chaos for 30 minutes with producers and consumer groups of librdkafka (SECONDS=, CHAOS_ARGS=)
	@PATH=$(CACHE)/chaos-kafka/bin:$$PATH $(MAKE) chaos SECONDS=$(or $(SECONDS),1800) \
		CHAOS_ARGS="--workloads kafka --rate 1000 --faults $(KAFKA_FAULTS) $(CHAOS_ARGS)"

.PHONY: chaos-transactions
chaos-transactions: chaos-librdkafka ## Run chaos for 30 minutes with transactions of Rust's and Kafka's clients, and late EndTxn (SECONDS=, CHAOS_ARGS=)
	@PATH=$(CACHE)/chaos-kafka/bin:$$PATH $(MAKE) chaos SECONDS=$(or $(SECONDS),1800) \
		CHAOS_ARGS="--workloads transactions,kafka-transactions,tail --rate 800 --faults $(KAFKA_FAULTS) $(CHAOS_ARGS)"

RELEASED_WORKLOADS := services,assigned,compacted,idempotent,pipelined,groups,jobs,http,tail,topics,subscriptions,scheduled,capture,steady,kafka
LEVEL_2_WORKLOADS := ,transactions,kafka-transactions,conditional
UPGRADE_WORKLOADS = $(RELEASED_WORKLOADS)$(if $(filter-out 0 1,$(shell RELEASE=$(RELEASE) .ci/released-binary level)),$(LEVEL_2_WORKLOADS))
.PHONY: chaos-upgrade
chaos-upgrade: chaos-librdkafka ## Upgrade from the previous release node by node, and back from half way, while all its workloads run, in 5 minutes (RELEASE=, CHAOS_ARGS=)
	@released=$$(.ci/released-binary build) && PATH=$(CACHE)/chaos-kafka/bin:$$PATH $(MAKE) chaos SECONDS=220 \
		CHAOS_ARGS="--upgrade-from $$released --workloads $(UPGRADE_WORKLOADS) --rate 1500 --faults rolling-restart $(CHAOS_ARGS)"

.PHONY: chaos-archive
chaos-archive: $(NODE_TARGET) chaos-librdkafka ## Delete all disks under load and restore them from S3, 20 times (ROUNDS=, SEED=, FAULTS=1 for a faulty store; needs micromamba)
	@.ci/seaweedfs >/dev/null
	@python3 -B -m unittest --quiet jepsen.archive.checker_test
	@$(CACHE)/chaos-kafka/bin/python -B -m jepsen.archive $(NODE_DIRECTORY)/flotilla --rounds $(or $(ROUNDS),20) \
		$(if $(SEED),--seed $(SEED)) $(if $(filter-out 0,$(FAULTS)),--faults)

.PHONY: chaos-standby
chaos-standby: $(NODE_TARGET) chaos-librdkafka ## Hand a cluster over to a standby under load 20 times, and fail over 5 times, with S3 (CHAOS_ARGS=--help; needs micromamba)
	@.ci/seaweedfs >/dev/null
	@$(CACHE)/chaos-kafka/bin/python -B -m jepsen.archive.standby $(NODE_DIRECTORY)/flotilla $(CHAOS_ARGS)

.PHONY: chaos-takeovers
chaos-takeovers: $(NODE_TARGET) ## Run 50 handovers and failovers on the reference deployment, each with a second fault (ROUNDS=, SEED=; needs root and micromamba)
	@.ci/deps iproute2 haproxy
	@.ci/seaweedfs >/dev/null
	@python3 -B -m unittest --quiet jepsen.takeover.checker_test
	@python3 -B -m jepsen.takeover $(NODE_DIRECTORY)/flotilla faults --rounds $(or $(ROUNDS),50) $(if $(SEED),--seed $(SEED))

.PHONY: test-kafka-handover
test-kafka-handover: $(NODE_TARGET) chaos-librdkafka ## Run Kafka's clients through a handover, behind HAProxy (needs root, Java and micromamba)
	@.ci/deps iproute2 haproxy
	@.ci/seaweedfs >/dev/null
	@$(CACHE)/chaos-kafka/bin/python -B -m jepsen.takeover $(NODE_DIRECTORY)/flotilla clients

.PHONY: chaos-teams
chaos-teams: $(NODE_TARGET) chaos-librdkafka ## Run two teams with all features through random events for 10 minutes (SECONDS=, SEED=, PG_BIN=)
	@.ci/deps postgresql
	@python3 -B -m unittest --quiet jepsen.teams.checker_test
	@$(CACHE)/chaos-kafka/bin/python -B -m jepsen.teams $(NODE_DIRECTORY)/flotilla --seconds $(or $(SECONDS),600) $(if $(SEED),--seed $(SEED))

.PHONY: soak
soak: $(NODE_TARGET) ## Age a cluster by a year in 30 minutes, and fail if its memory, disk, files or idle work grow (MINUTES=, SOAK_ARGS=; needs root)
	@.ci/deps iproute2 libfaketime
	@python3 -B -m tests.soak $(NODE_DIRECTORY)/flotilla --minutes $(or $(MINUTES),30) --out $(CACHE)/soak $(SOAK_ARGS)

.PHONY: chaos-subjects
chaos-subjects: $(NODE_TARGET) ## Register schemas through kills, pauses, recoveries and restores for 3 minutes (ROUNDS=, SEED=)
	@python3 -B -m unittest --quiet jepsen.subjects.checker_test
	@python3 -B -m jepsen.subjects $(NODE_DIRECTORY)/flotilla --rounds $(or $(ROUNDS),3) $(if $(SEED),--seed $(SEED))

.PHONY: chaos-volumes
chaos-volumes: $(NODE_TARGET) ## Empty, swap and roll back the volumes of nodes with a separate journal for 4 minutes (ROUNDS=, SEED=)
	@python3 -B -m unittest --quiet jepsen.volumes.checker_test
	@python3 -B -m jepsen.volumes $(NODE_DIRECTORY)/flotilla --rounds $(or $(ROUNDS),3) $(if $(SEED),--seed $(SEED))

.PHONY: chaos-import
chaos-import: $(NODE_TARGET) chaos-librdkafka ## Move 5 GB and three applications from Kafka into the reference deployment, with kills (KAFKA=3.9, CHAOS_ARGS=--help; needs root, Java, Maven and 35 GB)
	@.ci/deps iproute2
	@python3 -B -m unittest --quiet jepsen.moving.checker_test
	@$(CACHE)/chaos-kafka/bin/python -B -m jepsen.moving $(NODE_DIRECTORY)/flotilla $(if $(KAFKA),--kafka $(KAFKA)) $(CHAOS_ARGS)

.PHONY: chaos-conditional
chaos-conditional: ## Run chaos for 5 minutes with 16 writers that race with conditional appends (SECONDS=, CHAOS_ARGS=)
	@$(MAKE) chaos SECONDS=$(or $(SECONDS),300) CHAOS_ARGS="--workloads conditional --rate 800 --faults kill-leader,minority-leader $(CHAOS_ARGS)"

.PHONY: chaos-services
chaos-services: ## Run chaos for 5 minutes with services that send each other messages, and that crash (SECONDS=, CHAOS_ARGS=)
	@$(MAKE) chaos SECONDS=$(or $(SECONDS),300) CHAOS_ARGS="--workloads services,groups --rate 200 --faults $(SHORT_FAULTS) $(CHAOS_ARGS)"

QUEUE_FAULTS := kill,kill-leader,kill-all,pause,power-cut,isolate,client-cut,rolling-restart
.PHONY: chaos-queues
chaos-queues: chaos-librdkafka ## Run chaos for 5 minutes with workers and share consumers of queues (SECONDS=, CHAOS_ARGS=)
	@PATH=$(CACHE)/chaos-kafka/bin:$$PATH $(MAKE) chaos SECONDS=$(or $(SECONDS),300) \
		CHAOS_ARGS="--workloads queues,share-groups --rate 200 --faults $(QUEUE_FAULTS) $(CHAOS_ARGS)"

REWRITING_FAULTS := kill,kill-all,power-cut,power-cut-all,bit-flips,live-bit-flips
.PHONY: chaos-rewriting
chaos-rewriting: ## Run chaos for 10 minutes with kills, power failures and flipped bits while segments are rewritten (SECONDS=, CHAOS_ARGS=; needs root)
	@$(MAKE) chaos CHAOS_ARGS="--rewriting --rate 2000 --faults $(REWRITING_FAULTS) $(CHAOS_ARGS)"

ZONE_FAULTS := zone-lost,disk-wiped,old-copy
.PHONY: chaos-zones
chaos-zones: ## Run chaos for 5 minutes on six nodes in three zones, of which one is killed or loses its disks (SECONDS=, CHAOS_ARGS=)
	@$(MAKE) chaos SECONDS=$(or $(SECONDS),300) CHAOS_ARGS="--nodes 6 --zones 3 --rate 1000 --faults $(ZONE_FAULTS) $(CHAOS_ARGS)"

# The runs are sequential, because each history must fit into memory.
.PHONY: chaos-long
chaos-long: ## Run chaos 8 times for 15 minutes, with different seeds
	@status=0; for seed in 1 2 3 4 5 6 7 8; do \
		$(MAKE) chaos SECONDS=900 CHAOS_OUT=$(CHAOS_OUT)/long-$$seed CHAOS_ARGS="--seed $$seed $(CHAOS_ARGS)" || status=$$?; \
	done; exit $$status

# In a directory of its own, so that nothing else uses that binary by accident.
WITH_DEFECTS := $(CARGO_TARGET_DIR)/with-defects
.PHONY: build-defects
build-defects: deps
	@.ci/timed "build with defects" $(BUILD_OPTIMISED) flotilla --features planted-defects --target-dir $(WITH_DEFECTS)

.PHONY: build-chaos
build-chaos: deps
	@.ci/timed "build of chaos" $(BUILD_CHAOS)

.PHONY: chaos-defects
chaos-defects: build-defects build-chaos ## Check that chaos detects 16 planted defects in real nodes, in 30 minutes (needs root)
	@.ci/deps e2fsprogs xfsprogs postgresql
	@mkdir -p $(CACHE)/chaos-defects
	@jepsen/defects $(NODE_DIRECTORY)/chaos $(WITH_DEFECTS)/$(BUILD_PROFILE)/flotilla $(CACHE)/chaos-defects

.PHONY: chaos-docker
chaos-docker: image build-chaos ## Inject faults into three containers for 3 minutes, and check the results of their clients (SECONDS=, CHAOS_ARGS=)
	@.ci/with-docker $(NODE_DIRECTORY)/chaos run --world containers --seconds $(or $(SECONDS),180) \
		--out $(CHAOS_OUT) $(CHAOS_ARGS)

.PHONY: chaos-figures
chaos-figures: build ## Measure the figures of the guarantees under faults, in about an hour (FIGURES="power-cuts soak"; needs root)
	@.ci/deps e2fsprogs xfsprogs
	@.ci/servers prometheus
	@.ci/timed "build" $(BUILD_OPTIMISED) flotilla-chaos
	@FLOTILLA_BIN=$(OPTIMISED)/flotilla $(OPTIMISED)/chaos figure $(or $(FIGURES),all) \
		--out $(CHAOS_OUT)/figures $(CHAOS_ARGS)

# A separate workspace, because its crates are built with support for planted defects. It is optimised, because it only computes.
SIM := $(CARGO_TARGET_DIR)/release/flotilla-sim
.PHONY: sim-build
sim-build: deps
	@.ci/timed "build of the simulation" cargo build --release --locked --manifest-path tests/sim/Cargo.toml

.PHONY: sim
sim: sim-build ## Simulate clusters with faults, from 1,500 seeds, in about an hour (SEEDS=, SIM_ARGS="--from 5000")
	@mkdir -p $(CACHE)/sim
	@$(SIM) run --seeds $(or $(SEEDS),1500) --report $(CACHE)/sim/report.html $(SIM_ARGS)

.PHONY: sim-transactions
sim-transactions: ## Simulate transactions and conditional appends, from 1,500 seeds (SEEDS=)
	@$(MAKE) sim SIM_ARGS="--scenario transactions $(SIM_ARGS)"

.PHONY: sim-archive
sim-archive: deps ## Simulate an archive with a faulty store, lost objects, jumps of clocks, twins and takeovers, from 1,500 seeds (SEEDS=)
	@FLOTILLA_ARCHIVE_SEEDS=$(or $(SEEDS),1500) $(LONG_TESTS) --lib -- archive_has_no_gap no_disaster_

# The other two packages have no library. They select the usual features of the dependencies, so that these are not compiled again.
TEST_PUSH = $(LONG_TESTS) --lib --package flotilla-push --package flotilla --package flotilla-tests
.PHONY: sim-queues
sim-queues: deps ## Simulate a queue with faulty workers, failing saves, crashes and hand-overs, from 1,500 seeds, and check 3 planted defects (SEEDS=)
	@FLOTILLA_QUEUE_SEEDS=$(or $(SEEDS),1500) $(TEST_PUSH) -- simulated_queue_
	@$(TEST_PUSH) --features flotilla-push/planted-defects -- --ignored simulation_detects_planted_defects

.PHONY: sim-short
sim-short: ## Simulate clusters from 60 seeds, and check the planted defects, in about 10 minutes
	@$(MAKE) sim SEEDS=60
	@$(MAKE) sim-defects

.PHONY: sim-defects
sim-defects: sim-build ## Check that the simulation detects 42 planted defects
	@$(SIM) defects $(SIM_ARGS)

.PHONY: fuzz
fuzz: deps ## Fuzz the parsers of record batches, requests, Kafka's protocol, lines, tokens, expressions and database changes (SECONDS=60 each, or TARGET= and RUNS=; needs nightly Rust)
	@.ci/fuzz $(or $(SECONDS),60) $(TARGET) $(RUNS)

##@ Benchmarks

.PHONY: bench
bench: build ## Measure speed and resource usage beside Kafka (BENCH_ARGS=list, --help or --quick; needs root)
	@.ci/languages kcat fio valgrind iproute2 libeatmydata1 protobuf-compiler
	@FLOTILLA_BIN=$(OPTIMISED)/flotilla python3 -B -m benches $(BENCH_ARGS)

.PHONY: bench-jobs
bench-jobs: $(if $(FLOTILLA_BIN),,build) ## Take 1,000,000 keyed jobs from a queue while nodes and workers are killed, then hold one for 10 minutes (FLOTILLA_BIN=, BENCH_ARGS=; needs Go 1.26)
	@.ci/deps kcat protobuf-compiler
	@python3 -B -m unittest --quiet benches.comparison.job_history_test
	@FLOTILLA_BIN=$(or $(FLOTILLA_BIN),$(OPTIMISED)/flotilla) python3 -B -m benches jobs $(BENCH_ARGS)

.PHONY: bench-workers
bench-workers: $(if $(FLOTILLA_BIN),,build) chaos-librdkafka ## Measure share consumers and the libraries with slow jobs, crashes and restarts, beside Kafka and NATS (FLOTILLA_BIN=, BENCH_ARGS=--help; needs root)
	@.ci/deps iproute2 protobuf-compiler
	@$(if $(FLOTILLA_BIN),,$(BUILD_OPTIMISED) flotilla-examples --example queue_driver)
	@FLOTILLA_BIN=$(or $(FLOTILLA_BIN),$(OPTIMISED)/flotilla) $(CACHE)/chaos-kafka/bin/python -B -m benches.workers $(BENCH_ARGS)

.PHONY: bench-import
bench-import: $(NODE_TARGET) chaos-librdkafka ## Measure the import from Kafka beside MirrorMaker 2, and the pause of the applications (BENCH_ARGS=--help; needs root, Java and Maven)
	@.ci/deps iproute2
	@$(CACHE)/chaos-kafka/bin/python -B -m benches.kafka_import $(NODE_DIRECTORY)/flotilla $(BENCH_ARGS)

.PHONY: bench-takeover
bench-takeover: $(NODE_TARGET) ## Measure the pause of a handover and of a failover with 10 GB in 300 partitions (BENCH_ARGS=--help; needs root, micromamba and 50 GB)
	@.ci/deps iproute2 haproxy
	@.ci/seaweedfs >/dev/null
	@python3 -B -m jepsen.takeover $(NODE_DIRECTORY)/flotilla pause $(BENCH_ARGS)

.PHONY: bench-disk-space
bench-disk-space: $(NODE_TARGET) ## Write 20 GB to 1,000 partitions of mixed retention, and compare disk space with live bytes, in 13 minutes (BENCH_ARGS=--help)
	@python3 -B -m benches.disk_space $(NODE_DIRECTORY)/flotilla $(BENCH_ARGS)

.PHONY: compare
compare: ## Run `make bench` with the binary of a release, and write the figures into the documentation (BENCH_ARGS=)
	@$(MAKE) bench BUILD_PROFILE=dist BENCH_ARGS="--publish $(BENCH_ARGS)"

# `make bench` calls this for the rows that need the load driver, and reads its path from the last line.
.PHONY: bench-driver
bench-driver: deps
	@.ci/deps postgresql
	@.ci/timed "build of the load driver" $(BUILD_OPTIMISED) flotilla-benches
	@echo $(OPTIMISED)/flotilla-benches
