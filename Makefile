# Run `make help` to list the targets.

VERSION ?= $(shell packaging/describe.sh)
COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
GO      ?= go
PREFIX  ?= /usr
# Releases are built with this Go, which the go command downloads. TOOLCHAIN=local selects the installed one.
TOOLCHAIN ?= $(shell cat packaging/toolchain)
TAGS    := e2e,e2efleet,e2ekubeadm,package,bench,crash,soak,packages,scale,vm
GO_DIRS := cmd sync render gitsrc nodeselect internal examples packaging test

# The binary and the tests use the same flags so that they share the build cache, and the tests run the prebuilt binary.
# Omitting DWARF data cuts a test's link time by a third and its compile time by a tenth.
# `make lint` runs all of go vet, so the tests need not run a part of it on every dependency again.
export CGO_ENABLED := 0
flags := -trimpath -ldflags=-w -gcflags=all=-dwarf=false -vet=off
export GOFLAGS := $(strip $(flags) $(filter-out $(flags),$(GOFLAGS)))
export PERCH ?= $(CURDIR)/bin/perch

.DEFAULT_GOAL := help
.PHONY: help sandbox release repositories release-check suites shard-names comparisons test-results vulncheck build test test-product test-program test-servers test-long simulate mutants robustness race e2e e2e-fleet e2e-kubeadm e2e-package crash watcher soak scale fuzz demo bench lint fmt verify install packages packages-check clean components

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## Build the static binary bin/perch
	$(build_env) $(GO) build -ldflags '$(LDFLAGS)' -o bin/perch ./cmd/perch

needs-%: # Check the prerequisites before compiling anything.
	@test/needs.sh $*

# `make test` leaves these packages to the shards unit-*, which every change has to pass too. The first need sshd, Prometheus or gh.
server_tests := gitsrc gitsrc/access gitsrc/remote examples test/framework/gitrig test/integration/attack test/integration/monitoring
long_tests := cmd/perch/internal/simulator cmd/perch/internal/repo/scaffold
other_tests = $$($(GO) list ./... | grep -vxF $(foreach dir,$(server_tests) $(long_tests),-e github.com/perch-gitops/perch/$(dir)))

AT_ONCE ?= 2
# The product's tests mostly wait, so many run in parallel. A larger heap saves a third of the time spent on YAML.
test_product = GOGC=400 $(GO) test -p $$(($(AT_ONCE) * $$(getconf _NPROCESSORS_ONLN))) -parallel 16 -timeout 40m -run '$(value RUN)'
# The test cache does not track the binary that is built from the main module.
test_program = cd test && $(GO) test -count=1 -timeout 40m -short -run '$(value RUN)'

test: $(if $(PKG),,needs-test build) ## Run the short tests that need no server, or only those in one directory: PKG=./sync/guard RUN=TestName
ifdef PKG # Without PERCH, a test that needs the program builds it.
	$(if $(filter file,$(origin PERCH)),PERCH=) $(GO) test -C $(PKG) -count=1 -run '$(value RUN)' .
else
	@$(MAKE) --no-print-directory -j $(AT_ONCE) test-product test-program
	@echo 'Not run: $(server_tests) $(long_tests) test/conformance/parity'
	@echo "To run those, use PKG, or: make release-check SHARDS='unit-*'"
endif

test-product:
	@$(test_product) $(other_tests)

test-program: export GOGC = 400
test-program:
	@$(test_program) $(other_tests)

# The shards do not cache their results. For that, the go command would resolve every path that a test has opened, which takes
# more than a minute after the simulator (computeTestInputsID in cmd/go/internal/test).
test-servers: needs-servers
	$(test_product) -count=1 $(addprefix ./,$(filter-out test/%,$(server_tests)))
	$(test_program) $(patsubst test/%,./%,$(filter test/%,$(server_tests)))

test-long: # The second command compares podcheck with the kubelet's file source.
	$(test_product) -count=1 $(addprefix ./,$(long_tests))
	cd test/conformance/parity && $(GO) test -count=1 .

# These targets run shards from test/framework/suites/table.go. CONTRIBUTING.md describes the variables.
SIZE ?= full
shards = $(GO) run -C test ./framework/suites/run -size $(SIZE) -skip '$(SKIP)' -args '$(ARGS)' -since '$(or $(SINCE),$(if $(RESUME),HEAD))'
selected = $(foreach pattern,$(SHARDS),'$(pattern)')

# The shards test a binary like the released one. The quick size keeps the installed Go, to share the gate's build cache.
release-check: build_env = $(if $(filter quick,$(SIZE)),,GOTOOLCHAIN=$(TOOLCHAIN))
release-check: needs-ci build ## Run all shards, or those in SHARDS, and record the results in .suites/ (a day; see SIZE=smoke, RESUME=1 and SINCE)
	$(shards) $(selected)

suites: ## List the shards with their commands
	@$(shards) -list $(selected)

shard-names: # The nightly workflow runs one job for each.
	@$(shards) -list $(selected) | sed -n 's/^\([a-z0-9-]*\)\.[a-z]*$$/\1/p'

test-results: ## Merge the results in .suites/ and in the directories FROM into docs/development/test-results.md
	@$(shards) -merge -from '$(FROM)' -note "$$NOTE" $(selected)

comparisons: needs-e2e build ## Measure the baselines that docs/performance.md quotes, or those in SHARDS (requires root and Linux)
	$(shards) -comparisons $(selected)

race: build ## Run the unit tests of concurrent packages with the race detector (requires a C compiler)
	$(shards) -v race

e2e: needs-e2e build ## Run end-to-end tests with a real kubelet, containerd, etcd and API server (requires root and Linux)
	$(shards) 'node-*'

e2e-fleet: needs-e2e build ## Run end-to-end tests on three control plane nodes behind a load balancer (requires root and Linux)
	$(shards) 'fleet-*'

e2e-kubeadm: needs-e2e build ## Test kubeadm upgrade and join on Kubernetes 1.36 nodes managed by perch (requires root and Linux; builds 1.36 on first use)
	$(shards) 'kubeadm-*'

e2e-package: needs-package ## Test the packages from install to purge on Debian with a real kubelet (requires root, debootstrap and systemd-nspawn)
	$(shards) package-install package-setup package-provisioning package-repositories

crash: ## Inject a kill, an error and a power loss at every system call that modifies the disk (Linux amd64, ptrace)
	$(shards) -v 'crash-*'

watcher: ## Watch a directory as the kubelet does during 10,000 changes and kills
	$(shards) -v watcher

soak: ## Check for memory, file, goroutine and disk leaks over 100,000 polls and 1,000 commits
	$(shards) -v 'soak-*'

scale: ## Roll out across 1,000 agents on a real API server while agents and the server crash
	$(shards) -v 'scale-*'

bench: build ## Run the benchmarks behind docs/performance.md
	$(shards) -v 'bench-*'

SEED ?= 0
RUNS ?= 2000
simulate: ## Run RUNS random event sequences on simulated nodes and fleets, or replay one SEED with a full trace
	$(GO) test -count=1 -v -timeout 720m -run TestEveryOrderOfEvents ./cmd/perch/internal/simulator -simulate.seed $(SEED) -simulate.runs $(RUNS) $(SIMULATE)

mutants: ## Remove each safeguard in turn, or those whose names match RUN, and expect a test to fail
	GOGC=400 $(GO) run -C test ./framework/mutants -run '$(value RUN)'

SHAPE ?= *
robustness: needs-e2e build ## Play the jobs and faults of SEED on real clusters in use, or only on one SHAPE: stacked, external or single (requires root and Linux)
	$(shards) -v -args '-seed=$(SEED) $(ARGS)' 'robustness-$(SHAPE)'

FUZZTIME ?= 1m
fuzz: ## Run each fuzz target in turn for FUZZTIME
	test/fuzz.sh $(FUZZTIME)

demo: needs-demo ## Run a short demo that needs neither root nor a kubelet
sandbox: needs-demo ## Open a shell with the demo's simulated fleet and its web page
demo sandbox:
	@[ -x bin/perch ] || echo 'Compiling perch for the first time. This takes a few minutes.'
	@$(MAKE) --no-print-directory build
	@test/$@.sh

lint: needs-lint ## Run go vet, staticcheck, actionlint, ansible-lint, pyflakes and mypy, and golangci-lint and shellcheck on new code
	$(GO) vet -tags man ./...
	$(GO) tool -modfile=test/framework/lint/go.mod staticcheck -tags man ./...
	cd test && $(GO) vet -tags $(TAGS) ./... && $(GO) tool -modfile=framework/lint/go.mod staticcheck -tags $(TAGS) ./...
	cd test/conformance/parity && $(GO) vet ./... && $(GO) tool -modfile=../../framework/lint/go.mod staticcheck ./...
	cd test && $(GO) vet -tags next ./framework/node
	test/lint.sh man,$(TAGS)

vulncheck packages release packages-check: export GOTOOLCHAIN = $(TOOLCHAIN)

VULNDB ?= https://vuln.go.dev
vulncheck: ## Fail if perch calls code with a known vulnerability (requires the Go vulnerability database, or a copy in VULNDB)
	$(GO) run test/framework/vulncheck/main.go $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -db '$(VULNDB)' -format json ./cmd/perch

fmt: ## Format all Go files
	gofmt -w $(GO_DIRS)

verify: lint ## Run lint and check formatting, module tidiness and shell syntax
	@test -z "$$(gofmt -l $(GO_DIRS))" || { gofmt -l $(GO_DIRS); echo 'not formatted: run make fmt'; exit 1; }
	$(GO) mod tidy -diff
	cd test && $(GO) mod tidy -diff
	cd test/conformance/parity && $(GO) mod tidy -diff
	$(GO) mod verify
	$(GO) list -m all >/dev/null
	for script in test/*.sh test/demo/*.sh test/*/*/*.sh packaging/*.sh packaging/maintainer/* .ci/run; do bash -n $$script || exit; done

components: ## Build the components for end-to-end tests into the user's cache directory (once per machine)
	test/framework/components/build.sh

install: build ## Install perch with its systemd unit, configuration, man pages and completions (honors PREFIX and DESTDIR)
	packaging/install.sh "$(DESTDIR)" "$(PREFIX)" '$(LDFLAGS)'

packages: ## Build reproducible deb and rpm packages for amd64 and arm64 into dist/
	rm -rf dist
	packaging/build.sh dist

release: needs-release ## Build the files of a release into dist/, reproducibly (requires VERSION=vX.Y.Z and a clean working tree)
	rm -rf dist
	packaging/release.sh '$(VERSION)' dist

RELEASES ?= dist
repositories: needs-repositories ## Sign the releases in the directories RELEASES with the GnuPG key KEY, into apt and dnf repositories in dist/repositories/
	rm -rf dist/repositories
	packaging/repositories.sh '$(KEY)' dist/repositories $(RELEASES)

packages-check: packages ## Check the packages' reproducibility and contents, and run lintian and rpmlint (requires Debian and root)
	packaging/check.sh dist

clean: ## Remove build output, but keep the cached end-to-end components
	rm -rf bin dist
