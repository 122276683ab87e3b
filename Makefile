# Everything that is done to perch, one target each. `make help` lists them.

VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
GO      ?= go
TAGS    := e2e,e2efleet,e2ekubeadm,package,bench,experiment,crash,soak,packages,scale
FOLDERS := cmd sync render gitsrc nodeselect internal examples packaging test

# One way to compile, for the product and for the tests, so that nothing is compiled twice; and the tests run the program that is there. Without tables for
# debuggers a test is linked in two thirds of the time, and compiled in nine tenths.
export CGO_ENABLED := 0
flags := -trimpath -ldflags=-w -gcflags=all=-dwarf=false
export GOFLAGS := $(strip $(flags) $(filter-out $(flags),$(GOFLAGS)))
export PERCH := $(CURDIR)/bin/perch

.DEFAULT_GOAL := help
.PHONY: help release-check build test test-product test-program test-parity simulate race e2e e2e-fleet e2e-kubeadm e2e-package crash watcher soak scale fuzz demo bench lint fmt verify install packages packages-check clean components

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/perch, a static binary
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/perch ./cmd/perch

needs-%: # what is missing is found before anything is compiled
	@test/needs.sh $*

AT_ONCE ?= 2
test: needs-test build ## the quick tests, which need no kubelet; as root on Debian it installs what they need; on a busy machine with AT_ONCE=1
	@$(MAKE) --no-print-directory -j $(AT_ONCE) test-product test-program test-parity

test-product: # most of them wait
	$(GO) test -p $$(($(AT_ONCE) * $$(getconf _NPROCESSORS_ONLN))) -parallel 16 ./...

test-program: # they run what is built from the other module, which the test cache does not see
	cd test && $(GO) test -count=1 -timeout 25m -short ./...

test-parity: # podcheck against the kubelet's own file source
	cd test/conformance/parity && $(GO) test -count=1 .

race: build ## the unit tests of what has goroutines under the race detector (needs a C compiler)
	CGO_ENABLED=1 $(GO) test -race -timeout 25m $$(test/concurrent.sh)

e2e: needs-e2e build ## the proofs on a real kubelet, containerd, etcd and API server; needs root and Linux; other flags of go test in E2E
	test/e2e.sh $(E2E)

e2e-fleet: needs-e2e build ## the proofs on three real control-plane nodes behind a load balancer; needs root and Linux
	test/e2e-fleet.sh $(E2E_FLEET)

e2e-kubeadm: needs-e2e build ## upgrades and a join by the real kubeadm, on real nodes of Kubernetes 1.36 that perch looks after; needs root and Linux, and builds 1.36 the first time
	test/framework/components/build.sh kubernetes-1.36 >/dev/null
	cd test && $(GO) test -tags e2ekubeadm -count=1 -timeout 60m -v ./e2e/kubeadm

e2e-package: needs-package ## the packages' life on a booted Debian with a real kubelet, from installation to purge; needs root, debootstrap and systemd-nspawn
	test/framework/components/build.sh >/dev/null
	cd test && $(GO) test -tags package -count=1 -timeout 20m -v -run "Guest|Package|RPM" ./framework/node ./e2e/packages

SEED ?= 0
RUNS ?= 2000
simulate: ## play random sequences of events on simulated nodes and fleets; RUNS of them, or SEED alone, which is told as a story
	$(GO) test -count=1 -v -timeout 720m -run TestEveryOrderOfEvents ./cmd/perch/internal/simulator -simulate.seed $(SEED) -simulate.runs $(RUNS) $(SIMULATE)

crash: ## kill, refuse and cut perch off at every system call by which it changes a disk (Linux on amd64, ptrace); less with CRASH='-every 4'
	cd test && $(GO) test -tags crash -count=1 ./integration/crash/tracer ./integration/crash/powercut # what it looks with
	cd test && $(GO) test -tags crash -count=1 -v -timeout 80m ./integration/crash $(CRASH)

watcher: ## watch a folder as the kubelet does, through ten thousand changes and kills; less with WATCHER='-applies 2000'
	cd test/conformance/parity && $(GO) test -count=1 -v -timeout 30m ./watcher $(WATCHER)

soak: ## 100,000 polls and 1,000 commits: no growth in memory, files, goroutines or disk; flags for less in SOAK
	cd test && $(GO) test -tags soak -count=1 -v -timeout 180m ./perf/soak $(SOAK)

scale: ## a thousand agents change one after the other at a real API server, some die, and so does the server; less with SCALE='-nodes 300'
	test/framework/components/build.sh >/dev/null
	cd test && $(GO) test -tags scale -count=1 -v -timeout 60m ./perf/scale $(SCALE)

release-check: needs-ci ## what a release has to pass besides .ci/run, all of it: some ten hours on two cores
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
fuzz: ## every fuzz target for FUZZTIME, one after the other
	test/fuzz.sh $(FUZZTIME)

demo: needs-demo ## see it work in seconds, without root and without a kubelet
	@[ -x bin/perch ] || echo 'Compiling perch for the first time: a few minutes.'
	@$(MAKE) --no-print-directory build
	@test/demo.sh

bench: build ## the figures of docs/performance.md, measured on this machine
	cd test && $(GO) test -tags bench -run '^$$' -bench . -benchtime 1x -timeout 90m -v ./perf/bench

lint: ## vet and staticcheck, both modules
	$(GO) vet -tags man ./...
	$(GO) tool -modfile=test/framework/lint/go.mod staticcheck -tags man ./...
	cd test && $(GO) vet -tags $(TAGS) ./... && $(GO) tool -modfile=framework/lint/go.mod staticcheck -tags $(TAGS) ./...
	cd test/conformance/parity && $(GO) vet ./... && $(GO) tool -modfile=../../framework/lint/go.mod staticcheck ./...

fmt: ## format all Go files
	gofmt -w $(FOLDERS)

verify: lint ## lint, and nothing unformatted, untidy or unbuilt
	@test -z "$$(gofmt -l $(FOLDERS))" || { gofmt -l $(FOLDERS); echo 'not formatted: run make fmt'; exit 1; }
	$(GO) mod tidy -diff
	cd test && $(GO) mod tidy -diff
	cd test/conformance/parity && $(GO) mod tidy -diff
	$(GO) mod verify
	bash -n test/*.sh test/*/*/*.sh packaging/*.sh packaging/maintainer/* .ci/run

components: ## build what the real node consists of into the user's cache folder, once on a machine
	test/framework/components/build.sh

install: build ## install perch with its systemd unit, configuration, man pages and completions on this machine
	packaging/install.sh "$(DESTDIR)" '$(LDFLAGS)'

packages: ## build deb and rpm for amd64 and arm64 into dist/; the same commit gives the same bytes
	rm -rf dist
	packaging/build.sh dist

packages-check: packages ## build them once more elsewhere and compare; lintian, rpmlint, and what is in them (Debian, root)
	packaging/check.sh dist

clean: ## remove what was built, but not the components of the real node
	rm -rf bin dist
