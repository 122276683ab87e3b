# Run `make help` to list the targets.

VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
GO      ?= go
TAGS    := e2e,e2efleet,e2ekubeadm,package,bench,experiment,crash,soak,packages,scale
GO_DIRS := cmd sync render gitsrc nodeselect internal examples packaging test

# The binary and the tests use the same flags so that they share the build cache, and the tests run the prebuilt binary.
# Omitting DWARF data cuts a test's link time by a third and its compile time by a tenth.
export CGO_ENABLED := 0
flags := -trimpath -ldflags=-w -gcflags=all=-dwarf=false
export GOFLAGS := $(strip $(flags) $(filter-out $(flags),$(GOFLAGS)))
export PERCH := $(CURDIR)/bin/perch

.DEFAULT_GOAL := help
.PHONY: help release-check build test test-product test-program test-parity simulate race e2e e2e-fleet e2e-kubeadm e2e-package crash watcher soak scale fuzz demo bench lint fmt verify install packages packages-check clean components

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## Build the static binary bin/perch
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/perch ./cmd/perch

needs-%: # Check the prerequisites before compiling anything.
	@test/needs.sh $*

AT_ONCE ?= 2
test: needs-test build ## Run the tests that need no kubelet (installs prerequisites as root on Debian; use AT_ONCE=1 on a busy machine)
	@$(MAKE) --no-print-directory -j $(AT_ONCE) test-product test-program test-parity

test-product: # These tests mostly wait, so run many in parallel.
	$(GO) test -p $$(($(AT_ONCE) * $$(getconf _NPROCESSORS_ONLN))) -parallel 16 ./...

test-program: # Disable the test cache, which does not track the binary built from the main module.
	cd test && $(GO) test -count=1 -timeout 25m -short ./...

test-parity: # Compare podcheck with the kubelet's file source.
	cd test/conformance/parity && $(GO) test -count=1 .

race: build ## Run the unit tests of concurrent packages with the race detector (requires a C compiler)
	CGO_ENABLED=1 $(GO) test -race -timeout 25m $$(test/concurrent.sh)

e2e: needs-e2e build ## Run end-to-end tests with a real kubelet, containerd, etcd and API server (requires root and Linux; pass go test flags in E2E)
	test/e2e.sh $(E2E)

e2e-fleet: needs-e2e build ## Run end-to-end tests on three control plane nodes behind a load balancer (requires root and Linux)
	test/e2e-fleet.sh $(E2E_FLEET)

e2e-kubeadm: needs-e2e build ## Test kubeadm upgrade and join on Kubernetes 1.36 nodes managed by perch (requires root and Linux; builds 1.36 on first use)
	test/framework/components/build.sh kubernetes-1.36 >/dev/null
	cd test && $(GO) test -tags e2ekubeadm -count=1 -timeout 60m -v ./e2e/kubeadm

e2e-package: needs-package ## Test the packages from install to purge on Debian with a real kubelet (requires root, debootstrap and systemd-nspawn)
	test/framework/components/build.sh >/dev/null
	cd test && $(GO) test -tags package -count=1 -timeout 20m -v -run "Guest|Package|RPM" ./framework/node ./e2e/packages

SEED ?= 0
RUNS ?= 2000
simulate: ## Run RUNS random event sequences on simulated nodes and fleets, or replay one SEED with a full trace
	$(GO) test -count=1 -v -timeout 720m -run TestEveryOrderOfEvents ./cmd/perch/internal/simulator -simulate.seed $(SEED) -simulate.runs $(RUNS) $(SIMULATE)

crash: ## Inject a kill, an error and a power loss at every system call that modifies the disk (Linux amd64, ptrace; shorten with CRASH='-every 4')
	cd test && $(GO) test -tags crash -count=1 ./integration/crash/tracer ./integration/crash/powercut # Test the harness first.
	cd test && $(GO) test -tags crash -count=1 -v -timeout 80m ./integration/crash $(CRASH)

watcher: ## Watch a directory as the kubelet does during 10,000 changes and kills (shorten with WATCHER='-applies 2000')
	cd test/conformance/parity && $(GO) test -count=1 -v -timeout 30m ./watcher $(WATCHER)

soak: ## Check for memory, file, goroutine and disk leaks over 100,000 polls and 1,000 commits (shorten with flags in SOAK)
	cd test && $(GO) test -tags soak -count=1 -v -timeout 180m ./perf/soak $(SOAK)

scale: ## Roll out across 1,000 agents on a real API server while agents and the server crash (shorten with SCALE='-nodes 300')
	test/framework/components/build.sh >/dev/null
	cd test && $(GO) test -tags scale -count=1 -v -timeout 60m ./perf/scale $(SCALE)

release-check: needs-ci ## Run all release checks that .ci/run does not cover (about ten hours on two cores)
	$(MAKE) e2e
	cd test && $(GO) test -tags e2e -count=1 -timeout 30m -v ./conformance/sops
	cd test && $(GO) test -tags e2e -count=1 -timeout 30m -v -run TestAKilledEtcd ./integration/etcdmembers -kills 50
	cd test && $(GO) test -tags e2e -count=1 -timeout 30m -v -run 'TestUpdatesInPlace$$/(Bootstrap|MirrorPods)' ./e2e/singlenode -updates 50
	$(MAKE) e2e-fleet
	$(MAKE) e2e-kubeadm
	$(MAKE) packages-check
	cd test && $(GO) test -count=1 -v ./integration/attack
	$(MAKE) crash
	$(MAKE) watcher
	$(MAKE) soak
	$(MAKE) scale
	$(GO) test -count=1 -timeout 60m -run TestAnyEditOfBase ./cmd/perch/internal/repo/scaffold -fleets 1000
	$(GO) test -count=1 -run TheIndexIsTheOneThatGitMakes ./gitsrc/pack -times 5
	$(MAKE) simulate RUNS=100000
	$(MAKE) fuzz FUZZTIME=2m

FUZZTIME ?= 1m
fuzz: ## Run each fuzz target in turn for FUZZTIME
	test/fuzz.sh $(FUZZTIME)

demo: needs-demo ## Run a short demo that needs neither root nor a kubelet
	@[ -x bin/perch ] || echo 'Compiling perch for the first time. This takes a few minutes.'
	@$(MAKE) --no-print-directory build
	@test/demo.sh

bench: build ## Run the benchmarks behind docs/performance.md
	cd test && $(GO) test -tags bench -run '^$$' -bench . -benchtime 1x -timeout 90m -v ./perf/bench

lint: ## Run go vet and staticcheck on all modules
	$(GO) vet -tags man ./...
	$(GO) tool -modfile=test/framework/lint/go.mod staticcheck -tags man ./...
	cd test && $(GO) vet -tags $(TAGS) ./... && $(GO) tool -modfile=framework/lint/go.mod staticcheck -tags $(TAGS) ./...
	cd test/conformance/parity && $(GO) vet ./... && $(GO) tool -modfile=../../framework/lint/go.mod staticcheck ./...

fmt: ## Format all Go files
	gofmt -w $(GO_DIRS)

verify: lint ## Run lint and check formatting, module tidiness and shell syntax
	@test -z "$$(gofmt -l $(GO_DIRS))" || { gofmt -l $(GO_DIRS); echo 'not formatted: run make fmt'; exit 1; }
	$(GO) mod tidy -diff
	cd test && $(GO) mod tidy -diff
	cd test/conformance/parity && $(GO) mod tidy -diff
	$(GO) mod verify
	bash -n test/*.sh test/*/*/*.sh packaging/*.sh packaging/maintainer/* .ci/run

components: ## Build the components for end-to-end tests into the user's cache directory (once per machine)
	test/framework/components/build.sh

install: build ## Install perch with its systemd unit, configuration, man pages and completions on this machine
	packaging/install.sh "$(DESTDIR)" '$(LDFLAGS)'

packages: ## Build reproducible deb and rpm packages for amd64 and arm64 into dist/
	rm -rf dist
	packaging/build.sh dist

packages-check: packages ## Check the packages' reproducibility and contents, and run lintian and rpmlint (requires Debian and root)
	packaging/check.sh dist

clean: ## Remove build output, but keep the cached end-to-end components
	rm -rf bin dist
