# Run `make help` to list the targets. CONTRIBUTING.md explains which tests to run, and test/README.md what they prove.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

GO ?= go
# cgo is disabled so that you do not need a C compiler, and so that the project shares its build
# cache with the Kubernetes programs that the tests use.
export CGO_ENABLED := 0

# The linker discards debug information, so the compiler does not produce it. Inlining is off in generated API
# code and in the code of kubectl, which are slow to compile and rarely run. Releases and images use Go's defaults.
NOT_INLINED := k8s.io/api $(addprefix k8s.io/client-go/,applyconfigurations informers kubernetes listers) \
	k8s.io/kubectl k8s.io/kubernetes sigs.k8s.io/kustomize socialweb.computer/infra-apiserver/pkg/generated
FAST_COMPILE := -gcflags=all=-dwarf=false $(foreach path,$(NOT_INLINED),'-gcflags=$(path)/...=-dwarf=false -l')
# Your own flags come last, so they take precedence.
export GOFLAGS := $(strip $(FAST_COMPILE) $(subst $(FAST_COMPILE),,$(shell $(GO) env GOFLAGS)))

# Compilers, linkers and most tests are short processes, so they trade memory for less garbage collection.
FAST_GC := GOGC=400 GOMEMLIMIT=2GiB

# The packages to test or lint, and extra arguments for the target's command.
PKGS ?= ./...
ARGS ?=

# The version of the Kubernetes programs. The API server also reports it at /version.
KUBE_VERSION := v1.37.2
KUBE_LDFLAGS := -s -w -X k8s.io/component-base/version.gitVersion=$(KUBE_VERSION) \
	-X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=37 \
	-X k8s.io/component-base/version.gitTreeState=clean -X k8s.io/component-base/version.buildDate=1970-01-01T00:00:00Z

# The oldest Kubernetes that the chart accepts, as packaged by conda-forge.
OLDEST_KUBE_VERSION := 1.31.4
OLDEST_KUBE := .cache/kubernetes-$(OLDEST_KUBE_VERSION)

# Sets the version that --version and infra_apiserver_build_info report.
VERSION_FLAG := -X socialweb.computer/infra-apiserver/internal/util/buildinfo.version
OWN_LDFLAGS = $(KUBE_LDFLAGS) $(VERSION_FLAG)=$(shell git describe --tags --always --dirty 2>/dev/null)

KUBE_PROGRAMS := bin/etcd bin/kube-apiserver bin/kube-controller-manager bin/kubectl
# The additional programs of the test node.
NODE_PROGRAMS := bin/kubelet bin/kube-scheduler bin/kube-proxy bin/etcdctl bin/etcdutl
NODE_RUNTIME := bin/containerd bin/containerd-shim-runc-v2 bin/ctr bin/runc bin/kube-router

# npm writes this file at the end of a successful installation.
REFERENCE_PDS := test/pds/node_modules/.package-lock.json

# The console's page, the copy of xterm.js that the plugin embeds, and the page's linters and axe-core.
WEB := internal/console/web
XTERM := $(WEB)/static/terminal/xterm/LICENSE.xterm
WEB_TOOLS := $(WEB)/node_modules/.package-lock.json

# The applications that e2e-webapps runs in a guest.
WEBAPPS := .cache/webapps/bin/code-server
VITE := test/webapps/node_modules/.package-lock.json

##@ Develop

# The help begins with these targets.
DAILY_TARGETS := run build test lint generate gate

.PHONY: help
help: ## List the targets
	@awk -v daily='$(DAILY_TARGETS)' -f hack/help.awk $(MAKEFILE_LIST)

.PHONY: env
env: ## Print the variables that let go share the build cache with make: eval "$(make -s env)"
	@printf 'export CGO_ENABLED=%q GOFLAGS=%q\n' "$$CGO_ENABLED" "$$GOFLAGS"

PROGRAMS := infra-apiserver infra-controller kubectl-infra
# These programs run only on Linux.
GUEST_PROGRAMS := infra-guest infra-vm infra-container

# The server is useful without guests, so blocked user namespaces cause only a warning.
.PHONY: run
run: PROGRAMS := infra-apiserver kubectl-infra
run: GUEST_PROGRAMS := infra-guest $(if $(findstring qemu,$(ARGS)),infra-vm) $(if $(findstring container,$(ARGS)),infra-container)
run: programs ## Start the dev server: etcd, PDS, API server, controllers and guests in one process (ARGS="--pds …")
	@hack/check-user-namespaces.sh || true
	@exec bin/infra-apiserver dev --guests=local $(ARGS)

# A directory that already has kube-apiserver and kube-controller-manager, which run-cluster otherwise builds.
KUBERNETES_DIR ?=
# zsh does not expand the tilde in an argument of make.
KUBERNETES_PATH = $(patsubst ~/%,$(HOME)/%,$(or $(KUBERNETES_DIR),bin))
CLUSTER_PROGRAMS := kube-apiserver kube-controller-manager
KCP_REMEDY := Download kcp v0.32.3 from https://github.com/kcp-dev/kcp/releases, and put it on your PATH.

.PHONY: run-cluster run-kcp
run-cluster run-kcp: GUEST_PROGRAMS := infra-guest
run-cluster: cluster-programs devcluster ## Start a real kube-apiserver with this server behind its APIService (KUBERNETES_DIR=…, ARGS=--help)
	@hack/check-user-namespaces.sh || true
	@exec bin/devcluster cluster --kubernetes-dir "$(KUBERNETES_PATH)" $(ARGS)

run-kcp: kcp-program devcluster ## Start the kcp on your PATH, with a workspace that binds this server's APIExport (ARGS=--help)
	@hack/check-user-namespaces.sh || true
	@exec bin/devcluster kcp $(ARGS)

.PHONY: cluster-programs
cluster-programs:
ifeq ($(KUBERNETES_DIR),)
	@test -e bin/kube-controller-manager || printf '%s\n' \
	  "The first start builds Kubernetes $(KUBE_VERSION) from source, which takes up to 20 minutes on two cores, and 4 GB of cache." \
	  "To skip that, set KUBERNETES_DIR to a directory with kube-apiserver and kube-controller-manager from https://kubernetes.io/releases/download/."
	@$(MAKE) --no-print-directory --silent bin/kubectl $(addprefix bin/,$(CLUSTER_PROGRAMS))
else
	@for program in $(CLUSTER_PROGRAMS); do test -x "$(KUBERNETES_PATH)/$$program" || \
	  { echo "KUBERNETES_DIR $(KUBERNETES_DIR) has no executable $$program: add it, or omit the variable to build it from source." >&2; exit 1; }; done
endif

.PHONY: kcp-program
kcp-program:
	@command -v kcp >/dev/null || { echo "The program kcp is missing. $(KCP_REMEDY)" >&2; exit 1; }

.PHONY: devcluster
devcluster: programs
	$(FAST_GC) $(GO) build -ldflags '-s -w' -o bin/ ./hack/devcluster

.PHONY: build
build: programs ## Build the server, the controller, the plugin, the agent and the providers' helpers: bin/

# The build requires only Go, so it continues if npm is missing or offline.
.PHONY: programs
programs:
	@test -e bin/infra-apiserver || echo "The first build downloads and compiles the Kubernetes libraries, which takes several minutes."
	@$(MAKE) --silent $(XTERM) NPM_FLAGS='--fetch-retries=0 --fetch-timeout=15000' 2>/dev/null || \
	  echo "npm is missing or has failed, so the console may have no terminal. To see the reason, run make xterm."
	$(FAST_GC) $(GO) build $(COVER_BUILD) -ldflags '$(OWN_LDFLAGS)' -o bin/ $(addprefix ./cmd/,$(PROGRAMS))
	$(FAST_GC) GOOS=linux $(GO) build -ldflags '-s -w' -o bin/ $(addprefix ./cmd/,$(GUEST_PROGRAMS))

bin/kubectl: ## Build the kubectl that the tests use

.PHONY: xterm
xterm: ## Install xterm.js, which the next build embeds as the console's terminal (requires npm)
	hack/update-xterm.sh

# The image is reproducible: every checkout of a commit builds the same bytes.
ARCH ?= amd64,arm64

.PHONY: image
image: ## Build the container image as an OCI layout: dist/image (ARCH=amd64 for one architecture)
	cd hack/deploy && $(GO) run . image -arch $(ARCH) -module $(CURDIR) -out $(CURDIR)/dist/image -ldflags '$(OWN_LDFLAGS)' \
	  -version "$$(git describe --tags --always --dirty)" -revision "$$(git rev-parse HEAD)" -created "$$(git log -1 --format=%ct)"

.PHONY: push
push: ## Push dist/image to a registry, as docker or podman would (IMAGE=registry/name:tag)
	cd hack/deploy && $(GO) run . push $(CURDIR)/dist/image $(IMAGE)

# Without a tag, the version contains the commit's time, so that package managers order the builds.
VERSION ?= $(shell git describe --tags --exact-match --dirty --match 'v*' 2>/dev/null || TZ=UTC git log -1 --abbrev=12 --date=format-local:%Y%m%d%H%M%S --format=v0.0.0-%cd.g%h)
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
RELEASE_URL ?= https://releases.invalid/$(VERSION)

.PHONY: release
release: export GOGC := 400
release: release-tools bin/nfpm xterm ## Build archives, Debian packages, the krew manifest and the chart: dist/VERSION (PLATFORMS=linux/amd64 for one platform)
	rm -f 'dist/$(VERSION)'/*.{tar.gz,tgz,deb}
	VERSION='$(VERSION)' PLATFORMS='$(PLATFORMS)' RELEASE_URL='$(RELEASE_URL)' LDFLAGS='$(KUBE_LDFLAGS) $(VERSION_FLAG)=$(VERSION)' hack/release.sh 'dist/$(VERSION)'

.PHONY: release-tools
release-tools:
	@hack/check-release-tools.sh

.PHONY: generate
generate: ## Regenerate the code, the manifests and the reference pages
	hack/update-lexicons.sh
	hack/update-codegen.sh
	cd hack/deploy && $(GO) run . manifests $(CURDIR)/artifacts/deploy
	@$(MAKE) --no-print-directory reference

.PHONY: reference
reference: build ## Regenerate only the references of conditions, fields and flags in docs/reference
	$(GO) run ./hack/refdocs bin docs/reference

.PHONY: clean
clean: ## Remove the build output and the dev servers' data, but not Go's caches
	rm -rf bin dist hack/bin .cache .infra .infra-cluster .infra-kcp test/pds/node_modules test/webapps/node_modules $(WEB)/node_modules $(dir $(XTERM))

##@ Test

# The store that most tests use: etcd or postgres.
STORE ?= etcd
export TEST_STORE := $(STORE)
ON_POSTGRES := $(filter postgres,$(STORE))

# The number of packages to test in parallel. Tests often wait, so three packages fit on two cores.
PACKAGES := 3

PACKAGE_FLAGS = $(if $(ON_POSTGRES),-tags postgres) -p $(PACKAGES) -timeout 25m

# Every package is in one of four tiers. `make test` runs those that none of these lists names, which are mainly
# the API server and the controllers. A build tag would save the same linking time, but every file and every other tag
# would depend on it. With lists, a new package joins the quick tier, and `go test ./PACKAGE` runs all its ordinary tests.
#
# `make test-units` runs the unit tests of guests, providers, backups, the gateway and the development tools.
UNIT_PKGS := ./internal/guest/... ./internal/cmd/infraguest $(addprefix ./internal/compose/,runner verdict transfer docker) \
	./internal/provider/... ./internal/gateway/... \
	./internal/backup/... ./internal/controller/backup ./internal/client/rescue \
	./internal/cmd/controller ./cmd/infra-controller ./internal/installation/... \
	./internal/atproto/devpds ./test/bench/... ./test/scripts ./hack/...
# `make test-rest` runs the packages that start servers, or that wait long for guests. Go starts them
# in this order. The longest come first, so that none runs alone at the end.
REST_PKGS := ./test/components ./internal/cmd/kubectlinfra ./test/api ./test/kcp ./internal/storage/repostore ./internal/cmd/dev \
	./test/kubectl ./internal/provider/supervisor ./internal/guest/peer ./internal/cmd/standalone ./test/simulation \
	./cmd/infra-apiserver ./internal/console ./examples/notes
# `make test-integration` runs the tests of known bugs, of entryways and moves, of rate limits and of the PDS client, and repeats REPEATED_PKGS on the reference PDS.
INTEGRATION_PKGS := ./test/cases ./test/network ./test/ratelimit ./internal/atproto/contracttest ./internal/testutil/testpds
REPEATED_PKGS := ./test/api ./test/kcp ./test/kubectl ./internal/atproto

# `make test` also runs these tests of REST_PKGS, so that it covers the product from kubectl to a shell.
SAMPLE_PKGS := ./test/kubectl ./test/api ./internal/storage/repostore ./test/simulation
SAMPLE_TESTS := TestReadmeTranscripts|TestLateEventsChangeNoAnswer|TestStorageSuiteRaw|TestStorageSuiteCached|TestChain|TestChainWithData|TestReleasedRoutesAndFields

# With STRICT=1, a test fails if the machine cannot run it. Only the quick tiers leave that to the caller.
REQUESTED_STRICT := $(STRICT)
ifneq ($(filter-out 0 1,$(STRICT)),)
$(error STRICT is "$(STRICT)": set it to 1, or leave it out)
endif
export STRICT := 1
test test-units test-rest test-quick-packages test-samples reference-pds-if-possible: STRICT := $(REQUESTED_STRICT)

# With UNCACHED=1, no earlier result is accepted. The quick tiers and the gate leave that to the caller.
REQUESTED_UNCACHED := $(UNCACHED)
export UNCACHED := 1
gate test test-units test-rest test-quick-packages test-samples test-postgres verify: UNCACHED := $(REQUESTED_UNCACHED)
# `make lint` runs go vet, so the tests do not run it again.
GO_TEST = $(FAST_GC) $(GO) test -vet=off $(COVER_TEST) $(if $(UNCACHED),-count=1)

# The tests start every service that they need, on loopback.
.PHONY: test
test: $(if $(ON_POSTGRES),needs-postgres)
test: ## Run the quick tests, or all tests of some packages (PKGS=…, ARGS="-run …", STORE=postgres, STRICT=1)
ifeq ($(PKGS),./...)
	@hack/report-left-out.sh $(MAKE) --no-print-directory --keep-going test-quick-packages test-samples
ifeq ($(MAKELEVEL),0)
	@echo "Left out: the unit tests of guests, providers, backups and the gateway. To run them: make test-units."
	@echo "Left out: most tests that start a server. To run them: make test-rest, or make test PKGS=./PACKAGE for one package."
	@echo "Left out: the linters, and the tests with PostgreSQL, a browser or a cluster. To run them too: make gate."
	@echo "Left out: the slow suites. To run everything: make test-all."
endif
else
	@targets=$$(hack/test-requirements.sh $(PKGS)); test -z "$$targets" || $(MAKE) --no-print-directory --silent $$targets
	hack/report-left-out.sh env $(GO_TEST) $(PACKAGE_FLAGS) $(PKGS) $(ARGS)
endif

# Lists the packages with tests that match the first argument, but not the second.
packages_except = $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(1) | grep -vxFf <($(GO) list $(2)))

.PHONY: test-quick-packages
test-quick-packages:
	@TEST_PDS=embedded $(GO_TEST) $(PACKAGE_FLAGS) $(ARGS) $(call packages_except,./...,$(UNIT_PKGS) $(REST_PKGS) $(INTEGRATION_PKGS))

.PHONY: test-units
test-units: ## Run the unit tests of guests, providers, backups, the gateway and the development tools
	@hack/report-left-out.sh env TEST_PDS=embedded $(GO_TEST) $(PACKAGE_FLAGS) $(ARGS) $(call packages_except,$(UNIT_PKGS),$(REST_PKGS))

.PHONY: test-samples
test-samples: bin/kubectl
	@TEST_PDS=embedded $(GO_TEST) $(PACKAGE_FLAGS) -run '^($(SAMPLE_TESTS))$$' $(ARGS) $(SAMPLE_PKGS)

.PHONY: test-rest
test-rest: ## Run the remaining tests that start servers
	@TEST_PDS=embedded $(MAKE) --no-print-directory test PKGS="$(REST_PKGS)"

# verify mostly computes, so it runs beside the targets that mostly wait. test-rest includes the samples of `make test`.
GATE := gate-tools test-quick-packages test-units +verify e2e-guests test-console test-postgres test-rest

.PHONY: gate
gate: needs-gate user-namespaces ## Run what every change must pass: test, test-units, verify, e2e-guests, test-console, test-postgres and test-rest (UNCACHED=1)
	@hack/run-targets.sh $(GATE)

# Builds the files that the gate's concurrent targets share. npm waits for the disk while Go compiles.
.PHONY: gate-tools
gate-tools: $(XTERM)
	@$(MAKE) --no-print-directory --jobs=2 $(REFERENCE_PDS) build $(WEB_TOOLS)

# Each slow suite belongs to one group. A group skips the suites that have passed on this commit.
CODE_SUITES := cross race fuzz
# Nothing here builds or downloads kcp, so the summary lists its suite as left out if the program is missing.
KCP_SUITE = $(shell command -v kcp >/dev/null || echo -)e2e-kcp
SERVER_SUITES = test-integration verify-monitoring e2e-control-planes e2e-oldest-kubernetes e2e-helm e2e-memory $(KCP_SUITE)
CONTROLLER_SUITES := simulation e2e-backups
WEB_SUITES := e2e-console e2e-webapps
MACHINE_SUITES := test-windows e2e-tools e2e-containers e2e-qemu e2e-debian e2e-services e2e-standalone node
RUN_SUITES := hack/run-targets.sh --resume

.PHONY: test-code
test-code: ## Run the slow suites cross, race and fuzz
	@$(RUN_SUITES) $(CODE_SUITES)

.PHONY: test-server
test-server: ## Run the slow suites test-integration, verify-monitoring, e2e-control-planes, e2e-oldest-kubernetes, e2e-helm, e2e-memory and e2e-kcp
	@$(RUN_SUITES) $(SERVER_SUITES)

.PHONY: test-controllers
test-controllers: ## Run the slow suites simulation and e2e-backups
	@$(RUN_SUITES) $(CONTROLLER_SUITES)

.PHONY: test-web
test-web: ## Run the slow suites e2e-console and e2e-webapps
	@$(RUN_SUITES) $(WEB_SUITES)

.PHONY: test-machines
test-machines: ## Run the slow suites test-windows, e2e-tools, e2e-containers, e2e-qemu, e2e-debian, e2e-services, e2e-standalone and node (requires root)
	@$(RUN_SUITES) $(MACHINE_SUITES)

.PHONY: test-all
test-all: needs-all ## Run the gate and all slow suites that have not passed on this commit (requires root)
	@$(RUN_SUITES) $(GATE) $(CODE_SUITES) $(SERVER_SUITES) $(CONTROLLER_SUITES) $(WEB_SUITES) $(MACHINE_SUITES)

SUITES ?= test test-units test-rest test-postgres e2e-guests

# The script sets COVER_BUILD and COVER_TEST.
.PHONY: coverage
coverage: ## Measure which statements the tests and their programs run: .cache/coverage (SUITES="test e2e-backups")
	@hack/coverage.sh $(SUITES)

# Names the missing Debian packages of a suite before anything is built.
needs-%:
	@hack/packages.sh check $*

.PHONY: user-namespaces
user-namespaces:
	@hack/check-user-namespaces.sh --all-users

.PHONY: reference-pds
reference-pds: ## Install the reference PDS again (requires npm)
	@$(MAKE) --no-print-directory --always-make $(REFERENCE_PDS)

# Without npm, `make test` leaves out the tests of the reference PDS.
.PHONY: reference-pds-if-possible
reference-pds-if-possible:
	@if command -v npm >/dev/null; then $(MAKE) --no-print-directory $(REFERENCE_PDS) || test "$(STRICT)" != 1; fi

include hack/suites.mk

##@ Check

# The cheap checks come first, so that it fails fast. go vet is one of the linters.
.PHONY: verify
verify: export GOGC := 400
verify: ## Check formatting, file sizes, modules and generated files, and run the linters
	hack/verify-files.sh
	shellcheck internal/compose/guest.sh
	hack/verify-modules.sh
	$(GO) mod tidy -diff
	hack/licenses.sh ./cmd/... >/dev/null
	hack/unless-unchanged.sh lexicons 'go.mod go.sum hack lexicons internal/atproto/socialweb' hack/verify-lexicons.sh
	hack/unless-unchanged.sh codegen 'go.mod go.sum hack pkg/apis pkg/generated artifacts/kcp' hack/verify-codegen.sh
	cd hack/deploy && $(GO) mod tidy -diff && $(GO_TEST) -count=1 ./...
	@$(MAKE) --no-print-directory lint-web verify-reference verify-example lint

# The reports of 2026-11-05. The result changes with the reports, so the audit is not part of the gate.
VULNDB_VERSION ?= v0.0.0-20261105234957-e22db6528018

.PHONY: audit
audit: bin/govulncheck ## Check the programs for published vulnerabilities (VULNDB_VERSION=latest for the newest reports)
	hack/audit.sh $(VULNDB_VERSION)

.PHONY: lint-web
lint-web: $(WEB_TOOLS) ## Run ESLint on the console's page, and check its JSDoc types with TypeScript
	cd $(WEB) && npm run --silent lint

.PHONY: verify-example
verify-example: build user-namespaces
	cd examples/provider && $(GO) mod tidy -diff && $(GO_TEST) -count=1 ./...

# The end-to-end tests use the same programs, so the gate builds them only once.
.PHONY: verify-reference
verify-reference: build
	$(GO) run ./hack/refdocs bin .cache/reference
	@for page in conditions.md fields.md flags.md; do \
	  diff -u docs/reference/$$page .cache/reference/$$page || { echo "docs/reference is out of date: run make reference" >&2; exit 1; }; \
	done

.PHONY: cross
cross: ## Type-check all code and tests for macOS and for arm64, and the plugin for Windows
	$(GO) build -o bin/typecheck ./hack/typecheck
	GOOS=darwin GOARCH=arm64 bin/typecheck -tests ./...
	GOOS=windows GOARCH=amd64 bin/typecheck ./cmd/kubectl-infra
	GOOS=linux GOARCH=arm64 bin/typecheck -tests -tags e2e,helm,postgres,soak ./...

.PHONY: lint
lint: bin/golangci-lint ## Run golangci-lint (PKGS=./internal/…)
	bin/golangci-lint run $(PKGS)
ifeq ($(PKGS),./...)
	cd hack/deploy && $(CURDIR)/bin/golangci-lint run --config $(CURDIR)/.golangci.yml
	cd examples/provider && $(CURDIR)/bin/golangci-lint run --config $(CURDIR)/.golangci.yml
endif

.PHONY: verify-monitoring
verify-monitoring: bin/golangci-lint ## Test the alert rules, and check that they and the dashboard use only existing metrics
	cd hack/monitoring && $(GO_TEST) ./...
	cd hack/monitoring && $(CURDIR)/bin/golangci-lint run --config $(CURDIR)/.golangci.yml

include hack/tools.mk
