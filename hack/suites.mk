# The Makefile includes this file. test/README.md says what each suite proves.

##@ Single suites

.PHONY: test-integration
test-integration: needs-test user-namespaces ## Run the API tests on the reference PDS, with known bugs of other servers, rate limits and the PDS client's contract
	@$(MAKE) --no-print-directory test PKGS="$(REPEATED_PKGS) $(INTEGRATION_PKGS)"

# These tests run on both stores: the upstream storage suite, the crash matrix, and the failures
# that guests must survive.
STORE_PKGS := ./internal/storage/repostore ./internal/storage/quota ./internal/storage/watchresume ./test/components ./internal/apiserver
STORE_TESTS := ^Test(StorageSuite|Crash|Order|Resum|Count|Compacted|Bound|Fault)

.PHONY: test-postgres
test-postgres: needs-postgres user-namespaces $(REFERENCE_PDS) ## Run the tests that require PostgreSQL, and the storage tests on PostgreSQL
	hack/test-tagged.sh postgres env $(GO_TEST) -timeout 25m $(ARGS)
	TEST_STORE=postgres $(GO_TEST) -p $(PACKAGES) -timeout 25m -run '$(STORE_TESTS)' $(ARGS) $(STORE_PKGS)

# The packages whose tests also run on macOS and Windows. The CI workflow reads the same file.
PORTABLE_PKGS = $(if $(filter ./...,$(PKGS)),$(shell grep '^\./' hack/portable-packages.txt),$(PKGS))
WINE := .cache/wine

.PHONY: test-windows
test-windows: needs-windows $(WINE)/installed ## Run the Windows build of the portable unit tests under Wine (PKGS=…, requires root)
	GOOS=windows GOARCH=amd64 $(GO_TEST) -p 1 -exec '$(CURDIR)/hack/wine.sh run $(CURDIR)/$(WINE)' $(ARGS) $(PORTABLE_PKGS)

# These packages require a node with a kubelet. test/node/run.sh creates one that they share.
NODE_PKGS := ./test/node/install ./test/node/network ./internal/provider/kubernetes
ON_NODE = $(if $(filter ./...,$(PKGS)),$(NODE_PKGS),$(filter $(NODE_PKGS),$(PKGS)))

# Each package starts its own control plane, so two packages at a time are enough.
# Go's cache does not notice the programs in bin that these tests start.
E2E_TEST = $(GO_TEST) -count=1 -tags e2e -p 2 -timeout $(E2E_TIMEOUT) $(ARGS)
E2E_TIMEOUT := 15m
CONTROL_PLANE := needs-e2e build $(KUBE_PROGRAMS) $(REFERENCE_PDS)
# The script that builds this image first builds services-bare.qcow2.
SERVICE_IMAGES := bin/machine/services-installed.qcow2
BROWSER := needs-console user-namespaces $(XTERM) $(WEB_TOOLS) build
SERVICES := needs-qemu build bin/released bin/kubectl bin/weed bin/miniflux.app $(SERVICE_IMAGES)
STANDALONE := needs-qemu needs-standalone $(XTERM) $(WEB_TOOLS) build bin/kubectl bin/nfpm bin/weed bin/miniflux.app bin/machine/initrd $(SERVICE_IMAGES) $(REFERENCE_PDS)

.PHONY: test-console
test-console: $(BROWSER) ## Create a guest in the console, serve a page from its terminal and open it, in Chromium
	$(E2E_TEST) -run '^TestServePage$$' ./test/console

.PHONY: screenshot
screenshot: $(BROWSER) ## Regenerate the README's screenshot, docs/console.png
	TEST_README_SCREENSHOT=$(CURDIR)/docs/console.png $(E2E_TEST) -run '^TestOverview$$' ./test/console

.PHONY: e2e
e2e: ## Run all end-to-end suites below except e2e-kcp, or some packages of them (PKGS=…)
ifeq ($(PKGS),./...)
e2e: needs-node e2e-guests e2e-console e2e-control-planes e2e-oldest-kubernetes e2e-helm e2e-memory e2e-backups e2e-webapps e2e-tools e2e-containers e2e-qemu e2e-debian e2e-services e2e-standalone node
else
E2E_PKGS := $(filter-out $(NODE_PKGS),$(PKGS))
e2e: E2E_TIMEOUT := 90m
e2e: $(if $(filter ./test/console ./internal/testutil/testbrowser,$(E2E_PKGS)),$(BROWSER))
e2e: $(if $(filter ./test/devcluster,$(E2E_PKGS)),devcluster)
e2e: $(if $(filter ./test/webapps,$(E2E_PKGS)),needs-webapps $(BROWSER) $(WEBAPPS) $(VITE))
e2e: $(if $(filter ./internal/backup/% ./test/e2e/backups,$(E2E_PKGS)),needs-test bin/weed)
e2e: $(if $(filter ./test/services,$(E2E_PKGS)),$(SERVICES))
e2e: $(if $(filter ./test/standalone,$(E2E_PKGS)),$(STANDALONE))
e2e: $(if $(filter ./test/qemu ./internal/provider/qemu% ./internal/provider/container%,$(E2E_PKGS)),needs-qemu $(SERVICE_IMAGES))
e2e: $(if $(filter ./internal/% ./test/qemu ./test/debian ./test/standalone,$(filter-out ./internal/backup/%,$(E2E_PKGS))),needs-qemu bin/machine/initrd bin/machine/cloud.qcow2) $(CONTROL_PLANE) $(if $(ON_NODE),node)
	$(if $(E2E_PKGS),$(E2E_TEST) $(E2E_PKGS))
endif

.PHONY: e2e-guests
e2e-guests: $(CONTROL_PLANE) devcluster ## Run the lifecycle of deployments and real guests on a real control plane, and follow the README on run-cluster
	$(E2E_TEST) ./test/e2e/guests ./test/e2e/recovery ./test/e2e/contracts ./test/devcluster

.PHONY: e2e-memory
e2e-memory: needs-test user-namespaces build bin/kubectl ## Run standalone within 512 MiB while a followed account writes its costliest records
	$(E2E_TEST) ./test/memory

.PHONY: e2e-kcp
e2e-kcp: kcp-program needs-test user-namespaces devcluster bin/kubectl $(REFERENCE_PDS) ## Run TestKCP, and follow the README on run-kcp (requires kcp on the PATH)
	TEST_KCP=1 $(E2E_TEST) -p 1 -run '^TestKCP$$' ./test/kcp ./test/devcluster

.PHONY: e2e-console
e2e-console: needs-test $(BROWSER) ## Check every screen of the console in Chromium (TEST_SCREENSHOTS=/some/directory saves them)
	$(E2E_TEST) -p 1 ./internal/testutil/testbrowser ./test/console

# The longest package comes first, so that it does not run alone at the end.
.PHONY: e2e-control-planes
e2e-control-planes: $(CONTROL_PLANE) ## Run the other tests on real control planes: API behavior, outages, manifests, kubectl
	$(E2E_TEST) ./test/cases $$($(GO) list -tags e2e ./test/e2e/... | grep -vE '/(guests|recovery|contracts|backups)$$') ./test/kubectl

.PHONY: e2e-helm
e2e-helm: bin/helm bin/oldest-etcd $(CONTROL_PLANE) ## Upgrade and roll back the chart and real guests with Helm, stop kube-apiserver, and run on the oldest etcd
	$(E2E_TEST) -tags e2e,helm -run '^Test(Helm|Cluster)' ./test/e2e/guests ./test/e2e/deploy

.PHONY: e2e-backups
e2e-backups: E2E_TIMEOUT := 30m
e2e-backups: needs-test needs-postgres user-namespaces bin/weed $(CONTROL_PLANE) ## Back up, move and recover real guests, report their problems, and test S3 with SeaweedFS (requires micromamba)
	$(E2E_TEST) ./test/e2e/backups ./internal/backup/...

.PHONY: e2e-oldest-kubernetes
e2e-oldest-kubernetes: $(OLDEST_KUBE)/bin/kube-apiserver ## Run e2e-control-planes and e2e-guests on the oldest supported Kubernetes (requires micromamba)
	TEST_KUBERNETES_DIR=$(CURDIR)/$(<D) $(MAKE) --no-print-directory --keep-going e2e-control-planes e2e-guests

.PHONY: e2e-webapps
e2e-webapps: needs-test needs-webapps $(BROWSER) $(WEBAPPS) $(VITE) ## Compare the gateway with Caddy alone, and use code-server, JupyterLab, Vite and git behind both (requires micromamba)
	$(E2E_TEST) -p 1 -run '^Test(SameAsCaddyAlone|ChromiumUploadsAndLoadsAGallery|Applications|GuestWithDataFromCreateToUndelete)$$' ./internal/gateway ./test/webapps ./test/console

.PHONY: e2e-tools
e2e-tools: needs-test needs-tools user-namespaces ## Reach guests with rsync and Ansible after `kubectl infra ssh-config`
	$(E2E_TEST) -run '^TestRsyncAndAnsible$$' ./internal/cmd/kubectlinfra

.PHONY: e2e-qemu
e2e-qemu: E2E_TIMEOUT := 60m
e2e-qemu: needs-qemu build bin/machine/initrd $(SERVICE_IMAGES) ## Run guests as QEMU virtual machines, and test disk image conversion (requires root)
	$(E2E_TEST) ./internal/provider/qemu/... ./internal/guest/disk ./test/qemu

.PHONY: e2e-containers
e2e-containers: E2E_TIMEOUT := 30m
e2e-containers: needs-qemu build bin/machine/initrd $(SERVICE_IMAGES) ## Run guests as system containers, and test their limits (requires root)
	$(E2E_TEST) ./internal/provider/container/...

.PHONY: e2e-debian
e2e-debian: E2E_TIMEOUT := 45m
e2e-debian: needs-qemu build bin/kubectl bin/machine/cloud.qcow2 ## Compare the agent with Debian's OpenSSH and cloud-init, and rent a Debian machine (requires root)
	$(E2E_TEST) ./test/debian

# 12f41927 is the last release that ran Compose projects with a script. The tests let it write backups and a project's state.
bin/released:
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive 12f41927 | tar -C "$$source" -x && \
	  $(GO) build -C "$$source" -ldflags '-s -w' -o $(CURDIR)/$@/ ./cmd/...

.PHONY: e2e-services
e2e-services: E2E_TIMEOUT := 90m
e2e-services: $(SERVICES) ## Update, move, roll back, undelete and lose PostgreSQL and a Compose project under a client's writes (requires root)
	$(E2E_TEST) ./test/services

.PHONY: e2e-standalone
e2e-standalone: E2E_TIMEOUT := 60m
e2e-standalone: $(STANDALONE) ## Run the tutorial and the Miniflux recipe behind NAT, log in with OAuth, and install the package (requires root)
	$(E2E_TEST) ./test/standalone

# The node has no external network, so `go list` downloads the tests' modules first.
.PHONY: node
node: needs-node build $(KUBE_PROGRAMS) $(REFERENCE_PDS) $(NODE_PROGRAMS) $(NODE_RUNTIME) bin/kubevirt/definition.yaml bin/machine/disk.qcow2 ## Run guests as pods and KubeVirt machines on a real node (requires root)
	cd hack/deploy && $(GO) run . image -module $(CURDIR) -programs $(CURDIR)/bin -arch $$($(GO) env GOARCH) -out $(CURDIR)/dist/node
	$(GO) list -tags e2e -deps -test $(ON_NODE) >/dev/null
	NODE_KUBEVIRT=1 test/node/run.sh env $(GO_TEST) -tags e2e -p 1 -parallel 16 -timeout 15m $(ARGS) $(ON_NODE)

# Measures idle and loaded servers. With the default arguments, this takes about 2.5 hours.
.PHONY: soak
soak: build $(KUBE_PROGRAMS) $(REFERENCE_PDS) bin/machine/cloud.qcow2 ## Run the tests that take hours (ARGS="-idle 10m -quiet 1m -load 10s")
	INFRA_SOAK=1 $(GO) test -tags e2e -count=1 -v -timeout 30m -run '^TestRollingRestart$$' ./test/e2e/lifecycle
	INFRA_SOAK=1 $(GO) test -count=1 -v -timeout 30m -run '^Test(ProbesMakeNoSeries|WatchesLeaveNothing)$$' ./test/api
	$(GO) test -tags e2e,soak -count=1 -v -run '^TestCloudImage$$' ./internal/provider/qemu
	NODE_CLOUD_IMAGE=bin/machine/cloud.qcow2 $(MAKE) --no-print-directory node ON_NODE=./internal/provider/kubernetes \
	  ARGS='-tags e2e,soak -parallel 3 -timeout 30m -run "TestMachines|TestCloudImage"'
	$(GO) test -tags e2e,soak -count=1 -v -timeout 4h ./test/e2e/soak $(ARGS)

.PHONY: simulation
simulation: ## Run the seeded simulations with more schedules than the gate does
	$(GO_TEST) -timeout 45m ./test/simulation -chain.seeds=1000 -network.seeds=1000 -rapid.checks=1000 $(ARGS)
	$(GO_TEST) -timeout 30m ./internal/storage/repostore -run '^TestSchedules$$' -schedules=500
	TEST_PDS=embedded $(GO_TEST) -timeout 30m ./test/api -run '^TestLateEvents' -late.seeds=1000
	$(GO_TEST) -timeout 30m ./internal/compose/runner -run '^TestRulesHoldInRandom' -seeds=500
	$(GO_TEST) -timeout 30m ./internal/gateway -run '^TestHoldInRandom' -parallel 8 -hold.seeds=100

# The race detector skips the server command, whose tests start it as a process. It also skips slow
# packages that other tests exercise: the PDS implementations, the PDS client's contract tests, and
# the process supervisor. The recipe runs the plugin's package separately.
RACE_PKGS = ./test/components $$($(GO) list ./cmd/... ./internal/... ./pkg/apis/... ./pkg/provider/... ./pkg/registry/... ./test/simulation | grep -vE '/internal/(testutil/testpds|atproto/devpds|atproto/contracttest|provider/supervisor|cmd/kubectlinfra$$)|/cmd/infra-apiserver')
RACE_TEST = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 TEST_PDS=embedded $(GO_TEST) -race -tags postgres -timeout 40m

# Each test of the plugin runs a whole installation, which needs several times as much CPU under the
# race detector. The package therefore runs alone, and with fewer tests at once than it chooses itself.
.PHONY: race
race: $(if $(filter ./...,$(PKGS)),needs-race) bin/kubectl ## Run the tests with the race detector (PKGS=./internal/…)
ifeq ($(PKGS),./...)
	$(RACE_TEST) -parallel 3 $(ARGS) ./internal/cmd/kubectlinfra
	$(RACE_TEST) -p $(PACKAGES) $(ARGS) $(RACE_PKGS)
else
	$(RACE_TEST) -parallel 3 -p $(PACKAGES) $(ARGS) $(PKGS)
endif

# A count instead of a duration makes a run do the same work on a busy machine.
FUZZTIME ?= 100000x

.PHONY: fuzz
fuzz: ## Run each fuzz target with mutated inputs (PKGS=…, FUZZTIME=1m for longer)
	$(FAST_GC) hack/fuzz.sh $(FUZZTIME) $(PKGS)

BENCH_PKGS = $(if $(filter ./...,$(PKGS)),./test/bench ./test/bench/controlplane ./test/bench/databases ./test/memory ./test/e2e/backups ./test/services,$(PKGS))

# Packages run one at a time, so that they do not disturb each other's measurements.
.PHONY: bench
bench: needs-test needs-postgres needs-relay needs-webapps needs-qemu $(BROWSER) bin/weed bin/miniflux.app bin/machine/initrd $(SERVICE_IMAGES) $(KUBE_PROGRAMS) $(REFERENCE_PDS) ## Compare performance with a PDS and a CRD, and write docs/benchmarks.md (PKGS=…, ARGS=…)
	$(GO) test -tags e2e -run '^$$' -bench . -benchtime 1x -p 1 -timeout 2h $(BENCH_PKGS) -report $(CURDIR)/docs/benchmarks.md $(ARGS)
