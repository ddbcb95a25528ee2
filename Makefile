# Bulkhead. `make help` lists the targets; README.md needs two of them: demo and test.
SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
export PATH := $(PATH):/usr/local/go/bin:/usr/sbin:/sbin
# What is compiled, is compiled one way and so once, whoever asks: these targets, or a test that calls go.
export CGO_ENABLED := 0
# gRPC's debug pages use text/template, which makes the linker keep every exported method: 7 MiB of the daemon.
export GOFLAGS += -trimpath -tags=grpcnotrace
# Programs and tests are linked without debug information, so the compiler need not write it.
export GOFLAGS += -gcflags=all=-dwarf=false

BIN        := $(CURDIR)/bin
PROGRAMS   := bulkhead bulkheadd bulkhead-cni bulkhead-lab
export GOTESTSUM := gotest.tools/gotestsum@v1.13.0
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
DEADCODE   := golang.org/x/tools/cmd/deadcode@v0.54.0
EXHAUSTIVE := github.com/nishanths/exhaustive/cmd/exhaustive@v0.18.0
# All build tags, so that the tests of the long evaluations are linted too.
LINT_TAGS  := grpcnotrace,clickhouse,compose,docker,e2e,faults,man,nomad,nri,resolvers,rollback,stories,threenodes,upgrade
# The previous release, for `make upgrade`, `make compare` and `make rollback`. OLD_BIN=DIR supplies its programs instead of Git's history.
PREVIOUS   ?= e50208ca
PREVIOUS_BIN   = $(abspath $(or $(OLD_BIN),.cache/$(PREVIOUS)))
BUILD_PREVIOUS = $(if $(OLD_BIN),,scripts/build-release.sh $(PREVIOUS) $(PREVIOUS_BIN))
FUZZTIME   ?= 20s
PKG        ?=
BUDGET     ?= 10m
SEED       ?=
CHAINS     ?= bandwidth calico kata
export KUBE_BIN ?= $(CURDIR)/.cache/kube/bin

.PHONY: help quick build tools web docs site screenshots test test-system test-programs test-platforms slow bench bench-policy bench-cluster bench-nodes bench-scale bench-kube e2e upgrade compare protect probe transitions history incident clickhouse docker compose limits race nomad resolvers engines kernels eval daytwo timelapse attack lint demo cover fuzz netpol soak stories rollback age release clean

# The targets for everyday work. `make help` lists them first, and all others as evaluations and upkeep.
EVERYDAY := build quick test race test-system lint docs web demo release clean

help: ## this list
	@awk -F ':.*## ' -v everyday='$(EVERYDAY)' '/^[a-z0-9-]+:.*## / && $$1 != "help" { text[$$1] = $$2; names[++n] = $$1 } \
	  function show(name) { printf "  %-14s %s\n", name, text[name]; delete text[name] } \
	  END { print "Everyday work:"; count = split(everyday, first, " "); for (i = 1; i <= count; i++) show(first[i]); \
	        print "\nEvaluations and upkeep:"; for (i = 1; i <= n; i++) if (names[i] in text) show(names[i]) }' $(MAKEFILE_LIST)

# For the compiler: a sixth less work, for some more memory.
build lint quick test race test-programs test-platforms: export GOGC := 400
build: ## build the programs into bin/
	@scripts/need.sh build
	@mkdir -p $(BIN)
	go build -ldflags '-s -w' -o $(BIN)/ $(addprefix ./cmd/,$(PROGRAMS)) ./examples/...

tools: build ## build the reference CNI plugins (pinned in test/tools) into bin/cni/
	@test/tools/build.sh $(BIN)/cni

web: ## type-check, lint and test the map, and build it into web/dist, which is committed (Node)
	@scripts/need.sh web
	cd web && npm ci --silent && npm run --silent build
	@gzip -n9 <web/node_modules/axe-core/axe.min.js >test/ui/testdata/axe.min.js.gz
	@go test ./web -run TestDistIsOfTheseSources -built

docs: ## regenerate the generated parts of the manual
	@scripts/need.sh build
	@go test -count=1 -p 1 -run 'Reference$$|TestLimits$$' ./test/structure ./alert ./cmd/bulkhead ./cmd/bulkhead-cni ./cmd/bulkhead-lab \
	  ./daemon ./firewall ./internal/node/platform/config ./policy/lint ./test/manual ./test/story -update

site: ## build the manual as a site into .cache/site, and check its links; SITE_BASE=/PATH/, PROJECT=OWNER/NAME (Node)
	@scripts/need.sh web
	cd docs/site && npm ci --silent && PROJECT='$(PROJECT)' SITE_BASE='$(SITE_BASE)' npm run --silent build

screenshots: ## regenerate the pictures of `bulkhead ui` in docs/ from the demo's shop; FLAGS="-to DIR -width 1920 -height 1080" (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	@go build -C test/ui -o $(BIN)/ ./shots
	@$(BIN)/shots -bin $(BIN) $(FLAGS)

demo: ## a narrated demo on one machine; KEEP=1 leaves it running, KEEP=learn stops after learning (root)
	@scripts/need.sh demo
	@$(MAKE) --no-print-directory -s tools
	@KEEP=$(KEEP) $(BIN)/demo

quick: ## vet and test the packages that changed and their importers, without root; BASE=COMMIT compares with that commit, PKG= names them
	@scripts/need.sh build
	@BASE=$(BASE) scripts/quick.sh $(PKG)

test race test-programs test-platforms: export BULKHEAD_REQUIRE_ROOT := 1
test race test-programs test-platforms: export BULKHEAD_BIN := $(BIN)
race test-programs test-platforms: export TESTCACHE := off
# The packages of a target, unless PKG names others, which includes their integration tests. The browser tests are a separate module.
TESTED   = $(if $(PKG),$(PKG) $(wildcard $(addsuffix /integration,$(PKG:/=))),$$(scripts/packages.sh $@))
TEST_UI  = (cd test/ui && ../../scripts/test.sh ui ./...)
# The one test that `make test` leaves to test-programs, although it tests its package.
MORE_STORIES := '^TestMoreStories$$'

test: ## the tests of the packages, real packets, the conformance corpus and ten stories; PKG=./daemon tests any package completely; SHUFFLE=on, TESTCACHE=off (root)
	@scripts/need.sh build
	@scripts/prepare-tests.sh $(BIN) $(TESTED)
	@$(if $(filter-out ./test/ui%,$(TESTED)),scripts/test.sh test $(if $(PKG),,-skip $(MORE_STORIES)) $(filter-out ./test/ui%,$(TESTED)))
	@$(if $(filter ./test/ui%,$(PKG)),$(TEST_UI))

# The tests hardly run the largest dependencies, so the second build of those is not optimized.
RARELY_RUN := k8s.io google.golang.org golang.org/x/text golang.org/x/tools \
  $(addprefix github.com/,containerd gogo google/gnostic-models klauspost leodido miekg)
race: ## the race detector on the packages that start goroutines; PKG= names others (root)
	@scripts/need.sh race
	@scripts/prepare-tests.sh $(BIN) $(TESTED)
	@CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 scripts/test.sh race -race \
	  $(foreach module,$(RARELY_RUN),'-gcflags=$(module)/...=-N -l -dwarf=false') $(TESTED)

test-system: ## all tests that `make test` leaves out: test-programs and test-platforms (root)
	@$(MAKE) --no-print-directory --keep-going test-programs test-platforms

test-programs: ## the suites that run whole programs, such as daemon and most of test/, and the other fixed stories (root)
	@scripts/need.sh build
	@scripts/prepare-tests.sh $(BIN) $$(scripts/packages.sh $@) ./test/story
	@failed=; \
	scripts/test.sh programs $$(scripts/packages.sh $@) || failed=1; \
	scripts/test.sh stories ./test/story -run $(MORE_STORIES) || failed=1; \
	[ -z "$$failed" ]

test-platforms: ## the tests that need a container engine, a Kubernetes cluster, a systemd host or a browser (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	@failed=; \
	scripts/report.sh cluster sh -c 'test/kube/chart.sh -json 2>&1' || failed=1; \
	scripts/test.sh slow-stories -tags grpcnotrace,stories ./test/story -run TestSlowStories || failed=1; \
	scripts/test.sh engines $$(scripts/packages.sh engines) || failed=1; \
	$(TEST_UI) || failed=1; \
	[ -z "$$failed" ]

slow: ## build and test time of each package, and the slowest tests, of the last `make test`; RUN=programs, race or engines
	@scripts/need.sh build
	@scripts/slow.sh $(or $(RUN),test)
	@go run $(GOTESTSUM) tool slowest --jsonfile .cache/$(or $(RUN),test).json --threshold 3s

# The folder is named by the commit, so that a branch as the baseline is built again when it moves.
BASELINE_BIN   = .cache/$(shell git rev-parse --short=7 '$(BASELINE)^{commit}' 2>/dev/null)
BUILD_BASELINE = $(if $(BASELINE),scripts/build-release.sh '$(BASELINE)' $(BASELINE_BIN))

bench: ## CPU ratios against no rules, in the same interleaved run; BASELINE=COMMIT compares with that build (root)
	@scripts/need.sh bench
	@mkdir -p .cache
	@$(MAKE) --no-print-directory -s tools
	@$(BUILD_BASELINE)
	@BULKHEAD_BIN=$(BIN) go run ./test/bench $(if $(BASELINE),-baseline $(BASELINE_BIN),-plot .cache/rules-cost.png)
	@go test -run '^$$' -bench QueryFilter -benchtime 1x ./firewall

bench-policy: ## cost of adding one workload, by number of workloads and policies: table, .cache/policy-cost.svg
	@scripts/need.sh build
	@mkdir -p .cache
	@go test -run '^$$' -bench BenchmarkChange -benchtime 300ms ./policy | go run ./test/bench/curves .cache/policy-cost.svg

bench-cluster: ## how long a change takes to reach all nodes: real ones with loss, then many simulated (root)
	@scripts/need.sh test
	@mkdir -p .cache
	@$(MAKE) --no-print-directory -s tools
	@BULKHEAD_BIN=$(BIN) go run ./test/cluster/measure
	@go run ./test/bench/swarm -nodes 10,30,100,300,1000 -loss 0,5,20 -plot .cache/cluster-spread.svg
	@go run ./test/bench/swarm -nodes 10000 -loss 0 -changes 30
	@go test -run '^$$' -bench 'ColdStart|EndpointMemory' -benchtime 1x ./gossip ./internal/node/share/cluster | grep -E '/op|/endpoint'

bench-nodes: ## memory, gossip and CPU time of one daemon among simulated members; NODES="100 1000 1000-elected 1000-wide 5000 real" (root)
	@scripts/need.sh demo
	@$(MAKE) --no-print-directory -s tools
	@BULKHEAD_BIN=$(BIN) go run ./test/scale $(addprefix nodes-,$(or $(NODES),100 1000 5000 real))

bench-scale: ## memory, CPU time and disk writes of a node in clusters of up to 50,000 pods; CASES="prod large", BASELINE=COMMIT, PAIRS=3 (root)
	@scripts/need.sh demo
	@$(MAKE) --no-print-directory -s tools
	@$(BUILD_BASELINE)
	@BULKHEAD_BIN=$(BIN) go run ./test/scale $(if $(BASELINE),-baseline $(BASELINE_BIN) $(if $(PAIRS),-pairs $(PAIRS))) $(CASES)
	@$(if $(CASES)$(BASELINE),,BULKHEAD_BIN=$(BIN) go run ./test/bench -only adds -adds 40)

eval: ## learning, policies and alerts on six shops whose true graph is known: a table, 4 minutes a shop; SHOPS=DIR, FLAGS=-quick (root)
	@scripts/need.sh test
	@$(MAKE) --no-print-directory -s tools
	@BULKHEAD_BIN=$(BIN) go run ./test/eval $(FLAGS) $(or $(SHOPS),test/eval/shops)

daytwo: ## generated policy under scaling and failover of five real clustered servers, which it installs; FLAGS=-observed-only (root)
	@scripts/need.sh daytwo
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test ./test/daytwo -count=1 -timeout 0 -v -servers '*' $(FLAGS)

timelapse: ## false alerts and attacks found, in simulated weeks of CLUSTERS (5) clusters; SEED=N
	@scripts/need.sh build
	@BULKHEAD_CLUSTERS=$(or $(CLUSTERS),5) BULKHEAD_SEED=$(SEED) go test ./internal/node/enforce/dataplane/integration -run 'TestTimelapse$$' -count=1 -timeout 0 -v | grep -vE '^ *(=== |--- PASS)'

e2e: ## upstream's NetworkPolicy and ClusterNetworkPolicy suites on real clusters; the first run builds them, a quarter of an hour; KINDS="1:ipv4 3:dual" (root)
	@scripts/need.sh test-system
	@scripts/need.sh e2e
	@$(MAKE) --no-print-directory -s tools
	@test/kube/build.sh $(KUBE_BIN)
	@test/kube/e2e.sh $(KINDS)

upgrade: ## an upgrade from the previous release under traffic on every path, and then `make compare`; PREVIOUS=COMMIT or OLD_BIN=DIR (root)
	@scripts/need.sh test
	@$(MAKE) --no-print-directory -s tools
	@$(BUILD_PREVIOUS)
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test -tags grpcnotrace,upgrade ./test/netpol -run TestUpgrade -count=1 -timeout 30m -v \
	  -old $(PREVIOUS_BIN)
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) BULKHEAD_OLD_BIN=$(PREVIOUS_BIN) \
	  go test -tags grpcnotrace,upgrade ./test/cluster -run TestMixedReleases -count=1
	@$(MAKE) --no-print-directory compare

compare: ## the previous release and this code play the same stories: scripts, fixed ones, and generated ones for BUDGET (10m); RUN=scripts, STORY=FILE, SEED=N, PREVIOUS, OLD_BIN (root)
	@scripts/need.sh engines
	@$(MAKE) --no-print-directory -s build
	@$(BUILD_PREVIOUS)
	@test/kube/programs.sh $(KUBE_BIN)
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) BULKHEAD_OLD_BIN=$(PREVIOUS_BIN) BULKHEAD_SEED=$(or $(SEED),new) \
	  go test -tags grpcnotrace,stories,upgrade ./test/story -run 'TestReleasesAgree/$(RUN)' -count=1 -timeout 0 -v \
	  -budget $(BUDGET) -platforms '$(PLATFORMS)' -story '$(abspath $(STORY))' $(FLAGS) | grep --line-buffered -vE '^ *(=== (RUN|PAUSE|CONT)|--- PASS)'

docker: ## the .deb and a Compose estate on a systemd host: learning, enforcement, redeploy, restarts, outages, removal, an upgrade from v0.4.0 (OLD_BIN=DIR) (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test -tags grpcnotrace,docker ./test/runtime -run 'TestDocker|TestCompose' -count=1 -timeout 30m
	@$(if $(OLD_BIN),,scripts/build-release.sh 3ae761d1 .cache/3ae761d1)
	BULKHEAD_OLD_BIN=$(abspath $(or $(OLD_BIN),.cache/3ae761d1)) go test -C deploy/release -tags e2e,docker -run TestHostDocker -count=1 -timeout 30m -v .

protect: export PATH := $(PATH):$(CURDIR)/.cache/traefik/bin
protect: ## `protect` on a real cluster of three nodes, then rollouts, an upgrade, and releases behind Traefik; RUN=TestProtectReleases (root)
	@scripts/need.sh test-system
	@command -v traefik >/dev/null || micromamba create -y -q -p $(CURDIR)/.cache/traefik -c conda-forge traefik || \
	  { echo "traefik: not found, and Debian has no package; put it in PATH, or install micromamba"; exit 1; }
	@$(MAKE) --no-print-directory -s tools
	KUBE_NODES=3 test/kube/chart.sh -tags e2e,threenodes -run $(or $(RUN),TestProtect) -v

probe: ## break an installation on a real cluster in five ways, which `doctor --probe` must name (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	test/kube/chart.sh -tags e2e,faults -run TestProbeFaults -v

transitions: ## CHANGES (2000) changes of policy on three nodes under traffic; no call may change its verdict (root)
	@scripts/need.sh test
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) BULKHEAD_SEED=$(or $(SEED),new) go test ./test/cluster -run TestChangesUnderTraffic \
	  -count=1 -timeout 0 -v -changes $(or $(CHANGES),2000)

history: ## open a namespace twice on a real cluster and replace the daemons; the history must report both (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	test/kube/chart.sh -tags e2e,faults -run TestHistoryOutlastsDaemons -v

incident: ## a segmentation test, a dropped client and a quarantined replica on a real cluster (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	test/kube/chart.sh -tags e2e,faults -run TestIncident -v

clickhouse: export PATH := $(PATH):$(CURDIR)/.cache/clickhouse:$(CURDIR)/.cache/duckdb/bin
clickhouse: ## the history in ClickHouse: replace the server and all nodes under traffic, read ten million rows, and compare with DuckDB (root)
	@scripts/need.sh demo
	@command -v clickhouse-server >/dev/null || scripts/clickhouse.sh .cache/clickhouse
	@command -v duckdb >/dev/null || micromamba create -y -q -p $(CURDIR)/.cache/duckdb -c conda-forge duckdb-cli || \
	  { echo "duckdb: not found, and Debian has no package; put it in PATH, or install micromamba"; exit 1; }
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test -tags grpcnotrace,clickhouse ./test/audit -run TestClickHouse -count=1 -v

compose: export PATH := $(CURDIR)/.cache/compose/bin:$(PATH)
compose: ## the release check of Compose files against that of `docker compose config`; without Docker's plugin, it installs conda-forge's
	@scripts/need.sh build
	@[ -x .cache/compose/bin/docker-compose ] || docker compose version >/dev/null 2>&1 || \
	  micromamba create -y -q -p $(CURDIR)/.cache/compose -c conda-forge docker-compose || \
	  { echo "docker compose: not found; install it, or install micromamba"; exit 1; }
	go test -tags grpcnotrace,compose ./internal/cli/release -run TestSameAsComposeConfig -count=1

limits: ## memory and CPU time of the commands for input just within the limits, and above them
	@scripts/need.sh build
	go test ./cmd/bulkhead -run 'TestInputLimits$$' -count=1 -timeout 0 -v -at-limits

nomad: export PATH := $(PATH):$(CURDIR)/.cache/nomad/bin
nomad: ## allocations of a real Nomad agent: the one in PATH, or conda-forge's if micromamba is installed (root)
	@scripts/need.sh engines
	@command -v nomad >/dev/null || micromamba create -y -q -p $(CURDIR)/.cache/nomad -c conda-forge nomad || \
	  { echo "nomad: not found, and Debian has no package; put it in PATH, or install micromamba"; exit 1; }
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test -tags grpcnotrace,nomad ./test/runtime -run TestNomad -count=1

resolvers: ## glibc, musl, Go, c-ares, Netty and Unbound resolve an allowed name whose alias moves, with restricted lookups (root)
	@scripts/need.sh resolvers
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test -tags grpcnotrace,resolvers ./test/protect -run TestRealResolvers -count=1

engines: ## containers, and a cluster with our chart, under CRI-O, containerd 2, nerdctl and a newer Podman than the distribution's (root)
	@scripts/need.sh test-system
	@$(MAKE) --no-print-directory -s tools
	@test/runtime/engines.sh $(KUBE_BIN)
	PATH=$(KUBE_BIN)/podman/bin:$$PATH BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) \
	  go test -tags e2e ./test/runtime -run 'TestCRIO|TestNerdctl|TestNetavark|TestNRI' -timeout 20m -count=1 -v | grep -vE '^ *=== '
	@test/kube/programs.sh $(KUBE_BIN)
	KUBE_RUNTIME=crio test/kube/chart.sh -run TestLife
	PATH=$(KUBE_BIN)/containerd2:$$PATH KUBE_NETWORK=ptp test/kube/chart.sh -tags e2e,nri -run TestBesideExclusiveBPFNetwork

kernels: ## the demo, verdicts, restarts, attacks and the .deb on Debian's kernels under QEMU; KERNELS=6.1, CHECKS=demo (root)
	@scripts/need.sh kernels
	@$(MAKE) --no-print-directory -s tools
	@test/kernels/run.sh

bench-kube: ## ADD latency, memory, idle cost and policy latency in Kubernetes, compared with reference implementations (root)
	@scripts/need.sh e2e
	@$(MAKE) --no-print-directory -s tools
	@test/kube/build.sh $(KUBE_BIN)
	@BULKHEAD_BIN=$(BIN) go run ./test/bench -only adds,nodes -workloads 100,200
	@BULKHEAD_BIN=$(BIN) go run ./test/scale footprint
	@test/kube/bench.sh

attack: ## every attack that is promised to fail, in every state of the daemon, as a table (root)
	@scripts/need.sh test
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test ./test/attack -skip 'TestSoak|TestWorkloadCost' -count=1 -timeout 30m -v | grep -vE '^ *(=== |--- PASS)'
	@for chain in $(CHAINS); do echo; echo "on the chain $$chain"; BULKHEAD_CHAIN=$$chain BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) \
	  go test ./test/attack -run 'TestDeniedConnections|TestRawFrames' -count=1 -timeout 30m -v | grep -vE '^ *(=== |--- PASS)'; done

lint: ## gofmt, go.mod, vet, staticcheck, incomplete switches, functions that nothing calls, ShellCheck
	@scripts/need.sh lint
	scripts/shellcheck.sh
	@mkdir -p .cache
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); echo "not formatted; run: gofmt -w"; exit 1; }
	for module in . deploy/release test/ui test/bench/plot; do \
	  (cd $$module; go mod tidy -diff; go vet -tags $(LINT_TAGS) ./...; go run $(STATICCHECK) -tags $(LINT_TAGS) ./...); done
	go run $(EXHAUSTIVE) -e -test=false $$(git grep -l '^\s*//exhaustive:enforce' -- '*.go' | xargs dirname | sort -u | sed 's|^|./|')
	@go run $(DEADCODE) -test ./... >.cache/dead.txt
	@! grep -vE '/(deprecated|config_names|aliases)\.go:' .cache/dead.txt || { echo "nothing calls these: remove them, or move what programs outside may call to deprecated.go"; exit 1; }

cover: ## coverage of all packages as coverage.html (root)
	@scripts/need.sh engines
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) go test -count=1 -p 2 -coverpkg=./... -coverprofile=coverage.out ./... >/dev/null
	go tool cover -html=coverage.out -o coverage.html
	@go tool cover -func=coverage.out | tail -n 1

fuzz: ## every fuzz target for FUZZTIME (20s) each, then random tests with new seeds
	@scripts/need.sh build
	@for t in $$(grep -rlE '^func Fuzz' --include='*_test.go' . | xargs -n1 dirname | sort -u); do \
	  for f in $$(grep -hoE '^func Fuzz[A-Za-z0-9]+' $$t/*_test.go | sed 's/func //'); do \
	    echo "$$t $$f"; go test $$t -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) || exit 1; done; done
	BULKHEAD_SEED=new go test -count=20 -timeout 30m $$(grep -rl testseed.Get --include='*_test.go' identity internal policy | xargs -n1 dirname | sort -u | sed 's|^|./|')

netpol: ## random policies, kernel against evaluator, for BUDGET (10m); SEED=N repeats a run (root)
	@scripts/need.sh test
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) BULKHEAD_BUDGET=$(BUDGET) BULKHEAD_SEED=$(or $(SEED),new) \
	  go test ./test/netpol -run 'TestEvaluator|TestKernel|TestRandom' -count=1 -timeout 0 -v | grep -vE '^ *(=== |--- PASS)'

stories: ## generated stories against their laws, for BUDGET (10m); SEED=N is the first seed, and with BUDGET=0 the only one; STORY=FILE plays a file; PLATFORMS=compose,cni (root)
	@scripts/need.sh engines
	@$(MAKE) --no-print-directory -s build
	@test/kube/programs.sh $(KUBE_BIN)
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) BULKHEAD_SEED=$(or $(SEED),new) go test -tags grpcnotrace,stories ./test/story -run TestExplore \
	  -count=1 -timeout 0 -v -budget $(BUDGET) -platforms '$(PLATFORMS)' -story '$(abspath $(STORY))' $(FLAGS)

soak: ## random attacks and crashes, traffic with and without Bulkhead, and the growth of memory, descriptors and disk, each for BUDGET (10m); SEED=N repeats a run; CHURN, FLOWS, REUSES (root)
	@scripts/need.sh test
	@$(MAKE) --no-print-directory -s tools
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_BIN=$(BIN) BULKHEAD_BUDGET=$(BUDGET) BULKHEAD_SEED=$(or $(SEED),new) \
	  BULKHEAD_CHURN=$(or $(CHURN),2000) BULKHEAD_FLOWS=$(or $(FLOWS),1000000) BULKHEAD_REUSES=$(or $(REUSES),50) \
	  go test -p 1 ./test/attack ./test/traffic -run 'TestDifferential|TestSoak|TestReusedAddresses|TestFlood' -count=1 -timeout 0 -v | grep -vE '^ *=== '
	BULKHEAD_BIN=$(BIN) BULKHEAD_BUDGET=$(BUDGET) go run ./test/scale age

rollback: ## run the previous release on the state and rules that this code leaves; PREVIOUS=COMMIT or OLD_BIN=DIR (root)
	@scripts/need.sh test
	@$(BUILD_PREVIOUS)
	BULKHEAD_REQUIRE_ROOT=1 BULKHEAD_OLD_BIN=$(PREVIOUS_BIN) go test -tags grpcnotrace,rollback ./daemon -run TestRollbackToRelease -count=1

age: ## memory and disk over 100,000 uniquely named jobs, on a simulated clock and kernel; JOBS=N
	@scripts/need.sh build
	go test ./internal/node/enforce/dataplane/integration -run 'TestAge$$' -count=1 -timeout 0 -v -jobs $(or $(JOBS),100000)

release: ## image, packages, chart, manifests and kubectl plugin of the last commit into dist/; PLATFORMS=linux/amd64,darwin/arm64
	@scripts/need.sh build
	go run -C deploy/release . -out $(CURDIR)/dist -platforms '$(PLATFORMS)' -project '$(PROJECT)' -publish '$(PUBLISH)'

clean: ## remove what was built
	rm -rf bin dist .cache coverage.out coverage.html
