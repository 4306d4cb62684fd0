# What a developer does with freshet. "make" alone lists it.

# Paths are relative, because make splits one that has a space. Where a recipe needs the checkout's path,
# it takes that from the shell, in quotes.
BIN      := bin
CLIENTS  := cmd/freshet/testdata/clients
EXAMPLES := docs/examples
ORIGINS  := cmd/freshet/internal/realorigins/testdata
FUZZTIME ?= 20s
ATTACK   ?= 30s
ARGS     ?=
# For all tests of a package, on a slow machine. testreport stops a hung test much sooner.
TIMEOUT  ?= 90m
# How many packages are tested at once. Many tests mostly wait, so this is more than a small machine's cores.
JOBS     ?= 3
# A file that lists the tests that may be skipped. Without one, any may be.
SKIPS    ?=

PREFIX    ?= /usr/local
INSTALLED  = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))/bin
DIST      ?= $(BIN)/dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

# Go's race detector crashes when two threads run timers of one synctest bubble (https://go.dev/issue/78156).
# It checks happens-before order, so it finds races on one thread too.
RACE  := -race -cpu 1
# This package and its scenarios run in one goroutine, so they cannot race. Only its simulator plays several
# schedules at once, and "quickrace" runs a few of those.
SEQUENTIAL := freshet/cluster/agree

# The packages that take longest start first, so that none of them runs alone at the end.
LONGEST := ./cmd/freshet/story ./relay ./cmd/freshet ./cluster ./cmd/freshet/feeds ./relay/mirror ./relay/internal/admission

REPORT  = $(BIN)/testreport $(if $(SKIPS),-skips "$(SKIPS)")
# "make lint" runs all of vet.
TESTFLAGS = -json -vet=off -p $(JOBS) -timeout $(TIMEOUT)
GOTEST    = go test $(TESTFLAGS)

APIDIFF     := golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5
BUN         := bun@1.4.4
CENTRIFUGO  := github.com/centrifugal/centrifugo/v6@v6.9.1
NFPM        := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
NATS        := github.com/nats-io/natscli/nats@v0.5.1
NATS_MODULE := github.com/nats-io/nats-server/v2@v2.15.3
NODE_LTS    := nodejs=26
PEBBLE      := github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3
PYLINTERS   := ruff=0.16.9 mypy=1.20.0
STARLETTE   := sse-starlette=3.5.0 uvicorn
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.8.0

# What the tests start besides Go: a command and the Debian package that has it.
NEEDS   := chromium:chromium nghttp:nghttp2-client gtlsclient:ngtcp2-client node:nodejs npm:npm python3:python3 php:php-cli curl:curl ip:iproute2 iptables:iptables buildah:buildah cc:gcc
SERVERS := nginx:nginx nginx:libnginx-mod-nchan haproxy:haproxy varnishd:varnish traffic_server:trafficserver caddy:caddy prometheus:prometheus promtool:prometheus nats-server:nats-server redis-server:redis-server
# For the database guide. Libraries are named by their path.
NEEDS   += $(foreach library,gunicorn psycopg,/usr/lib/python3/dist-packages/$(library):python3-$(library))
SERVERS += initdb:postgresql postgres:postgresql psql:postgresql

export PATH := $(CURDIR)/$(BIN):$(PATH)
# The seed of the property tests; 0 draws a new one for each run.
export RAPID_SEED ?= 1

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9]+:.*## / { printf "  make %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo "JOBS=$(JOBS) packages are tested at once. With SKIPS=.ci/skips.txt, a skipped test fails unless that file lists it."

.PHONY: build
build: ## build bin/freshet, a static binary that says which commit it is of
	@echo "building bin/freshet, which takes a while the first time"
	@CGO_ENABLED=0 go build -trimpath -buildvcs=auto -o $(BIN)/freshet ./cmd/freshet

.PHONY: install
install: build ## install the binary as PREFIX/bin/freshet (PREFIX=/usr/local)
	mkdir -p "$(INSTALLED)" && install -m 755 $(BIN)/freshet "$(INSTALLED)/freshet"

.PHONY: uninstall
uninstall: ## remove what install has installed
	rm -f "$(INSTALLED)/freshet"

.PHONY: archive
archive: build ## pack bin/freshet.tar.gz for this platform: binary, unit, configuration and manual
	@deploy/dist/pack archive $(BIN)/freshet $(BIN)/freshet.tar.gz

.PHONY: dist
dist: $(BIN)/nfpm ## write archives, .deb files, the npm package and checksums to bin/dist
	@deploy/dist/pack all "$(DIST)" $(PLATFORMS)

.PHONY: npm
npm: ## write only the npm package to bin/dist
	@deploy/dist/pack npm "$(DIST)"

.PHONY: script
script: .ci/node_modules/.package-lock.json ## regenerate freshet.js and react.js from relay/script/src
	node relay/script/build.mjs

.PHONY: docs
docs: ## regenerate the CLI and configuration references, and the chart's version
	deploy/dist/pack chart deploy/helm/freshet/Chart.yaml
	go test -run '^TestManualIsGenerated$$' ./cmd/freshet -manual.update

.PHONY: run
run: build ## run the demo: three relays, live matches and tickers, and a page (ARGS="..." passes flags)
	@$(BIN)/freshet demo -relays 3 $(ARGS)

# With the settings of "build", so that each package is compiled once.
SHARED_BUILD := tools test alltests nodetests deploytests golint clients $(BIN)/testreport
$(SHARED_BUILD): export CGO_ENABLED := 0
$(SHARED_BUILD) racebuild quickrace race: export GOFLAGS := $(shell go env GOFLAGS) -trimpath
# The tests of deploy spend more time compiling these libraries than running them, so inlining is off.
LARGE := k8s.io sigs.k8s.io helm.sh github.com/envoyproxy
deploytests golint: export GOFLAGS += $(LARGE:%=-gcflags=%/...=-l)
# Race reports need no DWARF. chromedp is large and the quick tests start no browser, so its inlining is off.
racebuild quickrace race: export GOFLAGS += -gcflags=all=-dwarf=false -gcflags=github.com/chromedp/...=-l
# With their small heaps, the tests spend a quarter of their time collecting garbage. Not for "alltests": the relays
# that it starts must run with their defaults.
tools test racebuild quickrace golint: export GOGC := 400
# By default the race detector maps fresh shadow memory for each large allocation, and takes a fault for each page.
quickrace: export GORACE := clear_shadow_mmap_threshold=67108864 $(GORACE)

.PHONY: test
test: $(BIN)/testreport ## run the quick tests, which need only Go
	@echo "running the quick tests; the first run also compiles them"
	@$(REPORT) -short $(GOTEST) -short $(LONGEST) ./...
	@echo "make fulltest runs those too, and the tests of deploy, the race detector, the linters and the clients for apps."

.PHONY: fulltest
fulltest: ## run all tests, the race detector and the linters; it installs what it can, and lists what it skips
	@MAKE="$(MAKE_COMMAND)" SKIPS="$(SKIPS)" .ci/fulltest

# Steps of "fulltest". They use the programs that "make tools" has installed.
.PHONY: alltests deploytests racebuild
alltests: $(BIN)/testreport
	@$(REPORT) $(GOTEST) -skip '^TestApps' $(LONGEST) ./...

deploytests: build $(BIN)/testreport
	@$(REPORT) go -C deploy test $(TESTFLAGS) ./...

racebuild:
	@CGO_ENABLED=1 go list -race -export -test ./... >/dev/null

# Of the tables that all publishers share, only Node's rows run.
NODE_TESTS := ^Test(Node|ResumableStream|ReferenceClientPasses|Script(Modules|Keys|Options|SurvivesFaults)$$)
NODE_TESTS := $(NODE_TESTS)|^TestPublishersAgree$$/./^node$$|^Test(BatchingPublishers|PublishersLimitRetriesOf404)$$/^node$$

.PHONY: nodetests
nodetests: $(BIN)/testreport $(BIN)/node-lts/bin/node ## run the npm package's tests on Node 26, which micromamba installs
	@[ -x $(BIN)/node-lts/bin/node ] || { echo "Node 26 is not in $(BIN)/node-lts; installing it needs micromamba"; exit 1; }
	@PATH="$$PWD/$(BIN)/node-lts/bin:$$PATH" $(REPORT) $(GOTEST) -count 1 -run '$(NODE_TESTS)' \
		./cmd/freshet/story ./cmd/freshet/internal/conform ./relay

.PHONY: browsers
browsers: NEEDS += firefox-esr:firefox-esr WebKitWebDriver:webkit2gtk-driver Xvfb:xvfb
browsers: packages ## run the page script's tests in Chromium, Firefox and WebKit
	go test -count 1 -run '^TestScript' -timeout $(TIMEOUT) ./cmd/freshet/story
	go test -count 1 -run '^TestScript' -timeout $(TIMEOUT) ./cmd/freshet/story -firefox
	go test -count 1 -run '^TestScript' -timeout $(TIMEOUT) ./cmd/freshet/story -webkit

APPS ?= java dart swift

.PHONY: clients
clients: $(BIN)/testreport ## lint the clients for apps and run the conformance suite, with their toolchains installed first (APPS="java dart swift")
	@set -e; for app in $(APPS); do echo "== $$app"; relay/apps/toolchains/$$app build; done
	$(REPORT) -expect '$(APPS:%=TestAppsPass/%)' $(GOTEST) -count 1 -run '^TestApps' ./cmd/freshet/internal/conform -apps "$(APPS)"

.PHONY: quickclients
quickclients: APPS := java dart
quickclients: clients ## the same without Swift, whose toolchain is large

.PHONY: race
race: tools ## run every test under the race detector
	go test $(RACE) -timeout $(TIMEOUT) ./...

.PHONY: quickrace
quickrace: $(BIN)/testreport ## run the quick tests under the race detector
	@CGO_ENABLED=1 RAPID_CHECKS=5 $(REPORT) -short $(GOTEST) $(RACE) -short $(LONGEST) $$(go list ./... | grep -vx $(SEQUENTIAL))
	@CGO_ENABLED=1 $(REPORT) -short -expect TestSchedulesWithSmallBounds $(GOTEST) -race -short -run SchedulesWithSmallBounds $(SEQUENTIAL)
	@CGO_ENABLED=1 $(REPORT) $(GOTEST) -race -run 'OneWriter|Watch|While|During|MadeOnce' ./ringbuf
	@CGO_ENABLED=1 $(REPORT) $(GOTEST) $(RACE) -run 'ClusterKeepsNothingOfAReusedRequest' ./relay

.PHONY: bench
bench: build ## run the comparison, the load suites and the microbenchmarks (ARGS="..." passes flags to the suites)
	$(MAKE) compare ARGS=
	$(BIN)/freshet bench -suite $(ARGS)
	$(BIN)/freshet bench -cluster $(ARGS)
	go test -run '^$$' -bench . -timeout $(TIMEOUT) ./...

.PHONY: compare
compare: build $(BIN)/servers/.unpacked $(BIN)/bun $(BIN)/centrifugo $(BIN)/freshet-release ## benchmark freshet beside nginx with nchan, Centrifugo, Bun and its last release (ARGS="-h" lists the flags)
	go run ./cmd/freshet/internal/tools/compare $(ARGS)

.PHONY: kickoff
kickoff: build ## benchmark 100,000 viewers at seven relays through a kill, at one event in 10 s and pulse: 15s, in about five minutes (ARGS="-h" lists the flags)
	go run ./cmd/freshet/internal/tools/kickoff $(ARGS)

.PHONY: chaos
chaos: ## kill, stop and part real relays for two minutes (ARGS="-seed 7" repeats a schedule, "-chaos 10m" goes on)
	go test -run '^TestChaos' -v -timeout $(TIMEOUT) ./cmd/freshet/story -chaos 2m -soon 2s $(ARGS)

.PHONY: season
season: ## take a cluster with a feed, an edge and a mirror through 300 failovers, in about 15 minutes
	go test -count 1 -run '^TestSeason$$' -v -timeout 2h ./cmd/freshet/story -season.failovers 300 $(ARGS)

KUBECTL ?= kubectl
HELM    ?= helm

# Only from the command line: a variable that happens to be in the environment must not choose a cluster.
.PHONY: kubernetes
kubernetes: ## operate the Helm chart under checked traffic, on the cluster that you name (CONTEXT=... IMAGE=... OLD_IMAGE=...)
	@[ "$(origin CONTEXT)" = "command line" ] && [ -n "$(CONTEXT)" ] && [ -n "$(IMAGE)" ] || { \
		echo "usage: make kubernetes CONTEXT=KUBECONFIG_CONTEXT IMAGE=REPOSITORY:TAG [OLD_IMAGE=REPOSITORY:TAG]"; \
		echo "The current context is never used. See deploy/kubernetes/README.md."; exit 2; }
	$(MAKE) build
	cd deploy && go test -v -failfast -count 1 -timeout 1h ./kubernetes -context "$(CONTEXT)" -image "$(IMAGE)" \
		-old-image "$(OLD_IMAGE)" -kubectl "$(KUBECTL)" -helm "$(HELM)" $(ARGS)

.PHONY: hunt
hunt: ## play 100,000 schedules of faults with the cluster's protocol, in an hour or more (ARGS="-sim.from 200001" plays others)
	GOGC=800 go test -run '^TestSchedules(WithSmallBounds|WithVersions)?$$' -v -timeout 24h ./cluster/agree -sim.seeds 100000 $(ARGS)

.PHONY: attack
attack: ## attack relays beside honest clients, ATTACK (30s) an attack (ARGS="-run TestAttackSilent" chooses)
	ATTACK=$(ATTACK) go test -run '^TestAttack' -v -count 1 -p 1 -timeout $(TIMEOUT) $(ARGS) ./...

.PHONY: fuzz
fuzz: ## fuzz each target for FUZZTIME (20s)
	@set -e; for package in $$(go list ./...); do \
		for target in $$(go test -list '^Fuzz' $$package | grep '^Fuzz' || true); do \
			echo "== $$package $$target"; \
			go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$package; \
		done; \
	done

.PHONY: lint
lint: golint scriptlint pythonlint ## gofmt, vet, staticcheck, ESLint, tsc, Ruff, mypy, and govulncheck where its data can be reached

.PHONY: scriptlint
scriptlint: .ci/node_modules/.package-lock.json $(EXAMPLES)/node_modules/.package-lock.json
	.ci/node_modules/.bin/eslint --config .ci/eslint.config.mjs .
	.ci/node_modules/.bin/tsc --project .ci
	.ci/node_modules/.bin/tsc --project .ci/tsconfig.examples.json

.PHONY: pythonlint
pythonlint: $(BIN)/pylinters/bin/ruff
	@.ci/pythonlint

.PHONY: golint
golint:
	@unformatted=$$(gofmt -l cmd relay origin cluster ringbuf deploy); \
		[ -z "$$unformatted" ] || { echo "not gofmt-ed:"; echo "$$unformatted"; exit 1; }
	go vet ./... && cd deploy && go vet ./...
	go run $(STATICCHECK) ./... && cd deploy && go run $(STATICCHECK) ./...
	@if out=$$(go run $(GOVULNCHECK) ./... 2>&1); then echo "govulncheck: nothing known"; \
	elif echo "$$out" | grep -q -e 'fetching vulnerabilities' -e 'dial tcp' -e 'Forbidden'; then \
		echo "govulncheck: not run, its data cannot be reached from here"; \
	else echo "$$out"; exit 1; fi

# Downloads and the compiler work side by side.
.PHONY: tools
tools:
	@$(MAKE) --no-print-directory -j 3 downloads compiled

.PHONY: downloads
downloads: packages $(BIN)/servers/.unpacked $(BIN)/node-lts/bin/node $(BIN)/starlette/bin/uvicorn $(BIN)/pylinters/bin/ruff $(addsuffix /node_modules/.package-lock.json,.ci $(CLIENTS) $(EXAMPLES) $(ORIGINS))

# "go list -export" compiles the tests without linking them.
.PHONY: compiled
compiled: build $(addprefix $(BIN)/,testreport h2spec mercure pebble nfpm apidiff nats nats-server-current)
	@go list -export -test ./... >/dev/null

# After the build, which compiles the standard library for all of them.
$(addprefix $(BIN)/,h2spec mercure pebble nfpm apidiff nats nats-server-current): | build

# Quiet where everything is there; else as root, or through sudo.
.PHONY: packages
packages:
	@.ci/install packages $(NEEDS)

$(BIN)/testreport: $(wildcard cmd/freshet/internal/tools/testreport/*.go)
	@go build -buildvcs=false -o $@ ./cmd/freshet/internal/tools/testreport

$(BIN)/h2spec: .ci/h2spec/go.mod
	@GOBIN="$$PWD/$(BIN)" go -C .ci/h2spec install tool

# The tags select the hub's standalone server, which builds without Caddy.
$(BIN)/mercure: .ci/mercure/go.mod
	@GOBIN="$$PWD/$(BIN)" go -C .ci/mercure install -tags deprecated_server,deprecated_transport tool

# Debian lacks sse-starlette. Without micromamba, its test uses the packages of python3, or is skipped.
# It waits for the linters, since two runs of micromamba would compete for its cache.
$(BIN)/starlette/bin/uvicorn: | $(BIN)/pylinters/bin/ruff
	@! command -v micromamba >/dev/null || \
		micromamba create -q -y -p "$$PWD/$(BIN)/starlette" --override-channels -c conda-forge $(STARLETTE) >/dev/null || \
		echo "could not install sse-starlette"

# Unlike Debian's Node, this one speaks HTTP/2 in fetch. It too waits for its turn at micromamba.
$(BIN)/node-lts/bin/node: | $(BIN)/starlette/bin/uvicorn
	@! command -v micromamba >/dev/null || \
		micromamba create -q -y -p "$$PWD/$(BIN)/node-lts" --override-channels -c conda-forge $(NODE_LTS) >/dev/null || \
		echo "could not install Node 26"

# Debian lacks Ruff. Without micromamba, the linters on the PATH are used.
$(BIN)/pylinters/bin/ruff:
	@! command -v micromamba >/dev/null || \
		micromamba create -q -y -p "$$PWD/$(BIN)/pylinters" --override-channels -c conda-forge $(PYLINTERS) >/dev/null || \
		echo "could not install Ruff and mypy"

$(BIN)/nfpm:
	@GOBIN="$$PWD/$(BIN)" CGO_ENABLED=0 go install -trimpath $(NFPM)

$(BIN)/apidiff:
	@GOBIN="$$PWD/$(BIN)" go install $(APIDIFF)

$(BIN)/bun: | packages
	@npm install --prefix $@.npm --no-save --silent --no-audit --no-fund $(BUN) && ln -sf bun.npm/node_modules/.bin/bun $@

# Only "compare" installs it, because of the time that it takes.
$(BIN)/centrifugo:
	@echo "building Centrifugo, which takes about five minutes"
	@GOBIN="$$PWD/$(BIN)" CGO_ENABLED=0 go install -trimpath $(CENTRIFUGO)

# The last release, 0.12.0. A source archive lacks its commit, and then compares without it.
LAST_RELEASE := ec506c7b
$(BIN)/freshet-release: Makefile
	@if git cat-file -e '$(LAST_RELEASE)^{commit}' 2>/dev/null; then \
		source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive $(LAST_RELEASE) | tar -x -C "$$source" && \
		CGO_ENABLED=0 go build -C "$$source" -trimpath -buildvcs=false -o "$$PWD/$@" ./cmd/freshet; \
	fi

$(BIN)/pebble:
	@GOBIN="$$PWD/$(BIN)" go install $(PEBBLE)

$(BIN)/nats:
	@GOBIN="$$PWD/$(BIN)" go install $(NATS)

# Beside the distribution's nats-server, which is years older.
$(BIN)/nats-server-current:
	@GOBIN="$$PWD/$@.tmp" go install $(NATS_MODULE) && mv $@.tmp/nats-server $@ && rmdir $@.tmp

$(BIN)/servers/.unpacked: Makefile .ci/install | packages
	@.ci/install servers $(SERVERS)

%/node_modules/.package-lock.json: %/package-lock.json | packages
	@npm ci --prefix $* --silent --no-audit --no-fund && touch $@

.PHONY: clean
clean: ## remove what was built and installed here
	rm -rf $(BIN) $(CLIENTS)/node_modules $(ORIGINS)/node_modules .ci/node_modules $(EXAMPLES)/node_modules $(EXAMPLES)/dist
