# dfs: one drive made of many machines. `make` alone prints the targets.
# sudo does not search where Go usually is.
GO      := $(or $(GO),$(shell PATH="$$PATH:/usr/local/go/bin"; command -v go),go)
BIN     := bin
PEERS   ?= 3
RUN     ?= run
FUZZ    ?= 3s
IN      ?= ./...
TALLY   := $(BIN)/tally
PREFIX  ?= /usr/local
DESTDIR ?=
HELPERS ?= /usr/sbin
ARCHES  ?= amd64 arm64
NFPM    ?= $(GO) run github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

# The same commit gives the same programs, wherever it is built. GOGC only makes the compiler faster.
STAMP    = $(shell .package/stamp)
BUILD    = CGO_ENABLED=0 GOGC=400 $(GO) build -trimpath -buildvcs=false
STAMPED  = -X 'dfs/cmd/internal/cli.commit=$(STAMP)'
# tally gives the same flag to the tests, so that they use what make build has compiled. Packages are built without it.
NO_DEBUG = -gcflags=all=-dwarf=false
PACKAGED = $(BUILD) -ldflags "$(STAMPED)" -o
# go test accepts a pattern that selects nothing.
SELECTED = .ci/require-tests $(GO) test

.DEFAULT_GOAL := help
# tally is built, not `go run`, so that its count stays the last line also when tests fail.
.PHONY: tally
tally:
	@$(BUILD) $(NO_DEBUG) -ldflags -w -o $(TALLY) ./integration/tally

.PHONY: help build install uninstall package run docs test test-core test-all test-guest test-wine check race fuzz bench soak programs sim windows clean

help: ## print the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# The licences need Go and the modules, so they are collected here. Their file has the time at which the build began.
NOTICES = $(BIN)/third-party-notices
build: ## dfsd, dfsplane and dfsctl into bin/
	@command -v "$(GO)" >/dev/null || echo "Go is missing: https://go.dev/dl/. Under sudo, first run make build without it." >&2
	@# After sudo make install, the owner of the tree must still be able to build and clean.
	@{ [ $(BIN) = bin ] && mkdir bin && chown -h --reference=. bin; } 2>/dev/null || mkdir -p $(BIN)
	@rm -f $(NOTICES) $(NOTICES).new
	@GO="$(GO)" .package/notices >$(NOTICES).new 2>/dev/null || rm $(NOTICES).new # make install then says why
	$(BUILD) $(NO_DEBUG) -ldflags "-w $(STAMPED)" -o $(BIN)/ ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl
	@chmod 755 $(BIN)/dfsplane 2>/dev/null || true # the sandboxes of other users start it, whatever the umask
	@ln -sf dfsd $(BIN)/mount.dfs 2>/dev/null || cp -f $(BIN)/dfsd $(BIN)/mount.dfs # exFAT has no links
	@[ ! -e $(NOTICES).new ] || mv $(NOTICES).new $(NOTICES)

# Root may have neither Go nor the modules, so make install builds only if it must.
ifneq ($(filter install,$(MAKECMDGOALS)),)
install: $(if $(or $(filter build clean,$(MAKECMDGOALS)),$(shell .package/outdated "$(BIN)")),build)
endif

INSTALL = DESTDIR="$(DESTDIR)" PREFIX="$(PREFIX)" HELPERS="$(HELPERS)" PROGRAMS="$(BIN)" TOOLS="$(BIN)" GO="$(GO)" \
	.package/install
install: ## programs, manual pages, completions and units below DESTDIR= and PREFIX=/usr/local
	$(INSTALL) add

uninstall: ## remove what make install put there; what peers store stays
	$(INSTALL) remove

package: build ## deb, rpm, tar.gz and a zip for Windows, for ARCHES="amd64 arm64" into dist/
	@ARCHES="$(ARCHES)" TOOLS="$(abspath $(BIN))" BUILD='$(subst ','\'',$(PACKAGED))' NFPM="$(NFPM)" GO="$(GO)" \
		.package/package

run: build ## a cluster of PEERS=3 real peers in RUN=run; Ctrl-C ends it
	$(BIN)/dfsd dev --peers $(PEERS) --dir "$(RUN:~/%=$(HOME)/%)" --file-managers --trust-own-tasks --sample

docs: ## docs/commands.md anew, from the programs
	$(SELECTED) -count=1 -run TestCommandsPage ./integration/manual -update

QUICK = $(TALLY) $(if $(STUCK),-stuck $(STUCK))
test: tally ## every package with few seeds, and ten tests with real daemons and mounts; IN=./fs/...
	@$(QUICK) $(IN)

test-core: tally ## check, and the slow tests of data safety, rights, freshness, the last update and the manual
	@DFS_ALL=1 DFS_RELEASES=newest $(TALLY) -slow 30s -check -list integration/tally/core.txt

test-all: tally ## check, all tests, every fuzz target for FUZZ=3s; RESUME=1 continues; DFS_SEED=new varies seeds
	@$(if $(filter 1,$(RESUME)),,rm -f $(BIN)/$@.passed)
	@DFS_ALL=1 $(TALLY) -resume $(BIN)/$@.passed -timeout 3h -check -fuzz $(FUZZ) ./...

check: tally ## gofmt, vet for Linux and Windows, types for macOS and the BSDs, staticcheck, the rules of the tree
	@DFS_ALL=1 $(TALLY) -check ./integration/rules/...

.PHONY: lint vulncheck stress repeat
lint: ## ESLint and types, ShellCheck and flake8 on new scripts, and actionlint
	@GO="$(GO)" .ci/lint

vulncheck: ## known vulnerabilities in the code that the programs call; needs the internet, or VULNDB=URL
	@GO="$(GO)" .ci/vulncheck

stress: tally ## make test ROUNDS=10 times, under load and with pauses; IN=./fs/... ONLY=regexp
	@$(QUICK) -stress $(or $(ROUNDS),10) $(if $(ONLY),-run '$(ONLY)') $(IN)

repeat: tally ## the quick tests on fake clocks, for CPU=1h of processor time; IN=./fs/... ONLY=regexp
	@$(QUICK) -repeat $(or $(CPU),1h) $(if $(ONLY),-run '$(ONLY)') $(IN)

.PHONY: syncs
syncs: ## remove each sync of the storage packages in turn, and name a test that fails; ONLY=regexp
	@CGO_ENABLED=0 $(GO) run ./integration/syncs -only '$(ONLY)'

# race and soak note in bin/ what has passed, and run it again only after its sources have changed.
LONG = DFS_SEED=$(or $(DFS_SEED),new) $(TALLY) -by-package -resume $(BIN)/$@.passed $(if $(ONLY),-run '$(ONLY)')
race: tally ## all tests but the simulators under the race detector, with new seeds; resumes; IN=./fs/... ONLY=regexp
	DFS_ALL=1 CGO_ENABLED=1 $(LONG) -timeout 3h -race $(IN)

fuzz: tally ## every fuzz target for FUZZ=3s (make fuzz FUZZ=1m)
	@$(TALLY) -run '^$$' -fuzz $(FUZZ) ./...

bench: build ## ext4, a plain FUSE loopback and a three-peer dfs (root); ONLY=home: slow links and disks; RTT=10ms: trips
	@integration/bench/run.sh

soak: tally ## all tests in their long forms, with new seeds; resumes; IN=./fs/... ONLY=regexp
	DFS_SOAK=1 $(LONG) -timeout 6h -slow 5s -parallel 3 $(IN)

programs: ## databases, git and qemu through FAULTS=75 random faults, synced folders through CUTS=50 (root); SEED=n; ONLY=regexp
	DFS_SEED=$(or $(SEED),$(DFS_SEED),new) DFS_ALL=1 $(GO) test -count=1 -v -timeout 0 -parallel $(or $(HOMES),3) \
		./integration/programs -faults $(or $(FAULTS),75) -cuts $(or $(CUTS),50) -release '$(RELEASE)' -only '$(ONLY)' \
		-with '$(WITH)' -commit '$(COMMIT)'

test-guest: ## the package and the mount in an emulated Debian 12 (root); KERNEL=6.1 or 6.12, ONLY=regexp
	DFS_GUEST=1 $(SELECTED) -count=1 -v -timeout 6h -skip TestKernelTestsExist \
		-run '/$(if $(KERNEL),^$(KERNEL)$$)/($(ONLY))' ./integration/guest

test-wine: ## the Windows programs, and tests built for Windows, under Wine; ONLY=regexp
	DFS_WINE=1 $(SELECTED) -count=1 -p 1 -v -timeout 3h $(if $(ONLY),-run '$(ONLY)') ./integration/wine/...

sim: ## the simulators of coherence and of written bytes on thousands of seeds, and of 100 peers; make sim SEED=n replays one
ifdef SEED
	$(SELECTED) -count=1 -v -run '^TestSim$$' ./fs/coherence/sim ./fs/writeback/sim -sim.seed=$(SEED) -sim.runs=1
else
	DFS_SOAK=1 GOGC=800 $(SELECTED) -count=1 -timeout 3h -v -run '^TestSim$$' ./fs/coherence/sim ./fs/writeback/sim
	DFS_SOAK=1 $(SELECTED) -count=1 -timeout 30m -v -run 'OfHundred' ./cluster/raft ./fs/coherence/sim
	$(SELECTED) -count=1 -timeout 1h -run '^TestSimulationWithLateSyncs' ./cluster/raft -sim.runs=600
endif

windows: ## vet and build everything for Windows, amd64 and arm64
	GOOS=windows CGO_ENABLED=0 $(GO) vet ./...
	@mkdir -p $(BIN)/windows
	GOOS=windows CGO_ENABLED=0 $(GO) build -o $(BIN)/windows/ ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl
	@mkdir -p $(BIN)/windows-arm64
	@cp .package/check-windows.ps1 $(BIN)/windows/
	GOOS=windows GOARCH=arm64 CGO_ENABLED=0 $(GO) build -o $(BIN)/windows-arm64/ ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl

clean: ## remove bin/ and dist/ (data of `make run` in run/ stays)
	rm -rf $(BIN) dist
