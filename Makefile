# make            build, test and lint
# make help       list the other targets

# The options are a part of SHELL, since the make of macOS, version 3.81, ignores .SHELLFLAGS.
SHELL := /bin/bash -euo pipefail
.DEFAULT_GOAL := all

# Tests find MNIST in the directory mnist of this one, or in the user's cache.
DLNODE_TEST_DATA ?= $(if $(wildcard ../shared/data/mnist),$(abspath ../shared/data),)
export DLNODE_TEST_DATA

# All targets compile with the same settings, so they share one compilation. Without cgo, the program is static. Only lint vets,
# since vet analyzes every library again for each set of analyzers. gRPC's trace pages execute templates, for which the linker would
# keep every exported method of the program: 9 MB.
#
# Compiling is faster without debug information, which the linker would discard, and with fewer garbage collections in the compiler.
# These flags come first, so that the user's override them.
COMPILE_FASTER = -gcflags=all=-dwarf=false '-toolexec=env GOGC=800 GOMEMLIMIT=1GiB'
export CGO_ENABLED = 0
export GOFLAGS := $(COMPILE_FASTER) $(shell go env GOFLAGS) -trimpath -vet=off -tags=grpcnotrace

# The lists of make race and make stress. A test in internal/testutil/arch fails if one of them lacks a package.
#
# RACED has the packages that start goroutines, and some whose tests call them from several.
# RACED_CORE doesn't import dataset and its large libraries.
RACED_CORE = ./allreduce/rpc ./checkpoint ./checkpoint/mirror ./cluster ./internal/compute/team ./internal/sys/samehost
RACED ?= $(RACED_CORE) ./internal/tests/chaos ./cmd/dlnode ./cmd/dlnode/internal/bench \
	./dataset ./internal/data/archive ./internal/data/pack ./internal/data/table ./internal/interop/transformers ./gonumblas ./infer \
	$(addprefix ./internal/data/,access download feed httprange hub parallel parts source tabular) \
	./internal/compute/device/gpu ./internal/draft ./internal/evaluate ./internal/family ./internal/rundir \
	$(addprefix ./internal/engine/,diagnose inference rowsum step) \
	$(addprefix ./internal/format/,gguf pieces) \
	$(addprefix ./internal/launch/,access builds dispatch fleet host pipe runner supervise tuner ui) \
	./internal/engine/traced $(addprefix ./internal/net/,bucket gate mutualtls) \
	$(addprefix ./internal/node/,agent inbox journal rendezvous startup swarm) \
	$(addprefix ./internal/sys/,card/remote desktop files interrupt notify proc retry spool) \
	$(addprefix ./internal/testutil/,gpubench rig watchdog) \
	./internal/observe/samples ./observe/tensorboard ./internal/observe/web ./train ./train/traintest

# STRESSED also has the packages whose tests have goroutines, processes or sockets.
STRESSED ?= $(RACED) . ./allreduce/exact ./internal/tests/e2e ./examples ./nn ./internal/observe/metrics ./optim ./internal/tests/sim \
	$(addprefix ./internal/,compute/kernel engine/locate format/advice launch/slurm) \
	$(addprefix ./internal/,net/bucket/s3test net/iface net/secret node/inbox node/pull testutil/arch)

# The part of STRESSED in which nodes talk to each other.
CLUSTER = . ./allreduce/rpc ./cluster ./internal/tests/e2e ./internal/launch/runner ./train \
	$(addprefix ./internal/node/,agent pull rendezvous startup swarm)

# The part of RACED in which nodes talk to each other, for make race-cluster.
RACED_CLUSTER := $(sort $(RACED_CORE) ./internal/net/gate ./internal/net/mutualtls \
	$(filter $(CLUSTER) ./internal/node/%,$(RACED)))

# make race skips the tests of single threads, of texts, of file formats, and of numeric results.
UNRACED := ^TestScripts$$|^TestReleased|^TestNumerics2ParsesAsTheFirstRelease$$
UNRACED := $(UNRACED)|^TestEveryTestJobEndsInTheRecordedBits$$|^TestLaterNumericsVersions|^TestBandsDoNotChangeABit$$
UNRACED := $(UNRACED)|^TestAwkwardNames|^TestOrdinaryLinks|^TestMNIST|^TestTheFingerprintOfMNIST
UNRACED := $(UNRACED)|^TestTranscripts$$|^TestRandomLabels|^TestHugeChats|^TestASheetCannot|^TestNumerics3Loads
UNRACED := $(UNRACED)|^TestPackedGradientsAreSmall$$|^TestMetricsEqualScikitLearn$$|^TestARandomLiteral
UNRACED := $(UNRACED)|^TestRandomFunctionsHaveTheBitsOfTheCPU$$|^TestTheSuitePasses$$|^TestPlantedMistakesFail
UNRACED := $(UNRACED)|^TestProductsMayEndWithinEachTile$$
# It also skips the tests whose processes do what those of other tests do.
UNRACED := $(UNRACED)|^TestARunIsFoundByItsIdentity$$|^TestTuneScripts$$/^(names|rules|search)$$
UNRACED := $(UNRACED)|^TestLaunchScripts$$/^(columns|demo_offline|errors|fork|homes|resume)$$

# Number of schedules of make sim.
SEEDS ?= 2000

.PHONY: all
all: build test lint

.PHONY: build
build: ## build the static binary, bin/dlnode
	go run ./cmd/internal/build -o bin/dlnode -- -ldflags="-s -w -X main.version=$$(scripts/version.sh)"

.PHONY: demo
demo: build ## train on four processes, kill one, and compare the model with that of a single process
	bin/dlnode demo

# Platforms of make dist, as GOOS/GOARCH.
PLATFORMS ?= linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64

.PHONY: dist
dist: ## build a release in dist/: archives, wheels, Debian packages, an image, checksums; PLATFORMS=linux/amd64 for some
	cd packaging && go run . -out ../dist -platforms '$(PLATFORMS)'

.PHONY: packages
packages: bin/.torch/installed ## build the packages for this machine twice, compare and test them
	cd packaging && go vet . && go test -count=1 -timeout 30m .

PACKAGES ?= ./...

# Go tests as many packages at once as there are CPUs. Many tests wait for disks or timeouts, so two CPUs get a third.
AT_ONCE = $(if $(filter 2,$(shell getconf _NPROCESSORS_ONLN)),-p 3)

# On a busy machine, the tests of cmd/dlnode can take longer than the ten minutes that go test allows by default.
.PHONY: test
test: ## the tests of all packages, but not the long ones; PACKAGES=./nn for some, TESTFLAGS=-v for flags of go test
	go test $(AT_ONCE) -timeout 30m $(TESTFLAGS) $(PACKAGES)

# Another name of test.
.PHONY: test-all
test-all: test

.PHONY: test-long
test-long: ## all tests, long ones too; takes PACKAGES and TESTFLAGS as test does
	DLNODE_LONG_TESTS=1 go test -timeout 20m $(TESTFLAGS) $(PACKAGES)

# The long tests that compile for other processors.
CROSS = ^Test(OtherProcessorsComputeOneModel|NoCompilerFuses.*|FusedInstructionsAreFound)$$

# The command list prints a pattern of tests, and then their packages.
.PHONY: test-rest
test-rest: ## what test-long runs beyond test and test-cross
	selection=$$(go run ./internal/testutil/longtest/list); \
	DLNODE_LONG_TESTS=only go test -timeout 30m -skip '$(CROSS)' $(TESTFLAGS) -run $$selection

.PHONY: test-cross
test-cross: ## the long tests that compile for other processors (needs qemu-user-static)
	DLNODE_LONG_TESTS=1 go test -count=1 -timeout 20m -run '$(CROSS)' -v ./internal/tests/e2e ./internal/testutil/arch

# The race detector needs a compilation of its own, which is faster if third-party libraries are not inlined.
.PHONY: race
race: ## tests under the race detector
	CGO_ENABLED=1 go test -race '-gcflags=all=-dwarf=false -l' -gcflags={std,work}=-dwarf=false -short -timeout 20m -skip '$(UNRACED)' $(RACED)

.PHONY: race-cluster
race-cluster: RACED = $(RACED_CLUSTER)
race-cluster: race ## the part of race in which nodes talk to each other

.PHONY: race-core
race-core: RACED = $(RACED_CORE)
race-core: race ## the part of race that compiles quickly

.PHONY: race-e2e
race-e2e: ## end-to-end tests, with processes under the race detector
	CGO_ENABLED=1 DLNODE_LONG_TESTS=1 go test -race -count=1 -timeout 30m ./internal/tests/e2e

# make stress runs ROUNDS rounds of COPIES copies of each package's tests, beside LOAD busy programs.
ROUNDS ?= 1
COPIES ?= 5
LOAD ?= $(shell getconf _NPROCESSORS_ONLN)

.PHONY: stress
stress: ## copies of the concurrent tests at once, beside busy programs: ROUNDS=1 COPIES=5 LOAD=2 STRESSED=./cluster
	ROUNDS=$(ROUNDS) COPIES=$(COPIES) LOAD=$(LOAD) LOGS='$(CURDIR)/bin/stress' \
		go test -exec "'$(CURDIR)/scripts/stress.sh'" -p 1 -count=1 -timeout 0 $(TESTFLAGS) $(sort $(STRESSED))

.PHONY: stress-cluster
stress-cluster: STRESSED = $(CLUSTER)
stress-cluster: stress ## the part of stress in which nodes talk to each other

.PHONY: other-systems
other-systems: ## build for ARM, macOS and Windows; takes minutes, and long tests of ./internal/testutil/arch check the types
	for target in linux/arm64 darwin/arm64 windows/amd64; do \
		GOOS=$${target%/*} GOARCH=$${target#*/} go build -o /dev/null ./cmd/dlnode; \
	done

.PHONY: guest
guest: build ## systemd, cgroup v2 and power failures in an emulated Debian; scripts/guest.sh lists what it needs
	scripts/guest.sh

.PHONY: wine
wine: ## tests for Windows under Wine, and a cluster of a Windows and a Linux node (installs wine64 with apt-get)
	scripts/wine.sh

# The packages below the layers that compute the values of a training step.
EXACT = ./internal/compute/program/plain ./internal/compute/program/fast \
	./internal/compute/rng ./internal/compute/fmath ./internal/compute/kernel ./allreduce/exact ./internal/net/packing ./shard ./optim \
	./dataset ./internal/data/pixel ./internal/data/arrays ./internal/data/chat ./internal/data/source

ON_ARM = GOARCH=arm64 go test -short -timeout 30m -exec qemu-aarch64-static

# What is allocated is the same on each processor, and the emulator takes minutes to count it. The tests of the kernels compare NEON with
# the portable code, so they need no second run with that. Each layer has a test job with recorded bits.
.PHONY: arm64
arm64: ## tests of exactness on an emulated ARM processor (needs qemu-user-static)
	$(ON_ARM) -skip 'Allocat|./^generic$$' $(EXACT)
	$(ON_ARM) -run 'Recorded|NamesTheseBits|StepByStep|EveryInstructionSet' ./tune ./nn ./internal/engine/step

# Nehalem has no AVX and no fused multiply-add, so it runs the portable code. Haswell has both but no AVX-512.
ON_AMD64 = go test -short -timeout 30m -exec 'qemu-x86_64-static -cpu $(1)'
RECORDED = -run Recorded ./internal/compute/program/plain ./internal/compute/fmath ./internal/compute/kernel ./optim
RECORDED_JOBS = -run 'RecordedBits/^(cnn|lstm)$$|NamesTheseBits' ./internal/engine/step

.PHONY: arm64-core
arm64-core: ## the part of arm64 that checks the golden results of the kernels and optimizers
	$(ON_ARM) -skip './^generic$$' $(RECORDED)

.PHONY: oldcpus
oldcpus: ## check the golden results on older amd64 processors, emulated (needs qemu-user-static)
	$(call ON_AMD64,Nehalem) $(RECORDED)
	$(call ON_AMD64,Nehalem) $(RECORDED_JOBS)
	$(call ON_AMD64,Haswell) -skip './^generic$$' $(RECORDED)
	$(call ON_AMD64,Haswell) $(RECORDED_JOBS)

# Tests divide what they do by variants; the others run everywhere.
.PHONY: avx512
avx512: ## the kernels for AVX-512 on an emulated Skylake-X; takes five minutes (needs bochs and a Linux kernel image)
	scripts/avx512.sh ./internal/compute/kernel -test.short -test.v -test.run /avx512

.PHONY: goamd64
goamd64: ## check the golden results when compiled for amd64 processors with fused multiply-add
	GOAMD64=v3 go test -short $(RECORDED) ./shard

.PHONY: traps
traps: ## introduce each bug of docs/design/numerics.md, flip each rule, and check that its test fails; takes minutes
	go test ./internal/testutil/arch -count=1 -v -timeout 0 -run 'EachTrap|Flipping' -traps

# go tool ignores the build flags in GOFLAGS, and would compile the standard library again.
STATICCHECK = honnef.co/go/tools/cmd/staticcheck

.PHONY: bin/staticcheck
bin/staticcheck:
	go build -o $@ $(STATICCHECK)

.PHONY: lint
lint: bin/staticcheck ## gofmt, vet, staticcheck
	@bad=$$(git ls-files -z '*.go' | xargs -0 gofmt -l); test -z "$$bad" || { echo "not gofmt'd: $$bad"; exit 1; }
	go vet ./...
	GOGC=300 bin/staticcheck ./...

.PHONY: lint-scripts
lint-scripts: ## ruff, mypy and ESLint on the files that .ci/lint/exempt.txt doesn't list (needs python3 with venv, and npm)
	.ci/lint/run

.PHONY: modules
modules: ## update the list of the modules that the program links
	go test ./internal/testutil/arch -count=1 -run '^TestTheLinkedModulesAreListed$$' -update

.PHONY: arch
arch: ## check import rules, pure packages, and that the compiler fuses no operations
	DLNODE_LONG_TESTS=1 go test -count=1 ./internal/testutil/arch

.PHONY: fuzz
fuzz: ## each fuzz target for five minutes under a memory cap; FUZZTIME=30s, PACKAGES=./job; see scripts/fuzz.sh
	scripts/fuzz.sh $(filter-out ./...,$(PACKAGES))

.PHONY: bench
bench: ## benchmarks
	go test -run '^$$' -bench . -benchmem ./internal/... ./nn ./optim ./shard ./allreduce/... ./checkpoint/... ./train

# In a workspace, the module reuses the compiled packages of this one. It links a staticcheck of its own, since lint
# may be writing or running the other.
.PHONY: bench-tests
bench-tests: ## lint and test the module bench
	cd bench && go list -deps -test ./... >/dev/null # its go.mod is current
	@work=$$(mktemp -d); trap 'rm -rf "$$work"' EXIT; \
	go build -o "$$work/staticcheck" $(STATICCHECK); \
	export GOWORK=$$work/go.work; \
	go work init '$(CURDIR)' '$(CURDIR)/bench'; \
	cd bench; go vet ./...; GOGC=300 "$$work/staticcheck" ./...; go test -count=1 ./...

.PHONY: generate
generate: ## generate code (needs protoc)
	go generate ./...

.PHONY: generated
generated: ## check that the generated code is current (needs protoc)
	scripts/generate.sh --check
	@out=$$(mktemp -d); trap 'rm -rf "$$out"' EXIT; \
	for pair in avx2:vec256.go avx512:avx512_amd64.go; do \
		set=$${pair%:*} table=$${pair#*:}; \
		(cd internal/compute/kernel/gen && go run . -set $$set -out "$$out/$$set.s" -table "$$out/$$table") && \
		diff -q -I '^// Code generated by' internal/compute/kernel/$${set}_amd64.s "$$out/$$set.s" && diff -q internal/compute/kernel/$$table "$$out" || \
		{ echo "internal/compute/kernel/$${set}_amd64.s or $$table is not current: run make generate"; exit 1; }; \
	done; \
	(cd internal/data/pixel/gen && go run . -out "$$out/pixel.s" && go vet .) && \
	diff -q -I '^// Code generated by' internal/data/pixel/avx2_amd64.s "$$out/pixel.s" || \
	{ echo "internal/data/pixel/avx2_amd64.s is not current: run make generate"; exit 1; }; \
	for dir in internal/compute/kernel internal/data/pixel; do \
		(cd internal/compute/kernel/gen && go run ./neon -out "$$out" '$(CURDIR)'/$$dir) && \
		diff -q --to-file "$$out" $$dir/neon_arm64.* && GOARCH=arm64 go vet -asmdecl ./$$dir || \
		{ echo "$$dir/neon_arm64.s or .go is not current: run make generate"; exit 1; }; \
	done
	cd internal/compute/kernel/gen && go vet ./... && go test ./neon

.PHONY: manifests
manifests: ## check deploy/k8s against the types of the Kubernetes API, and the dashboard against Grafana's
	cd deploy/k8s/check && go test -count=1 . # a cached result knows nothing of files outside of the module
	cd deploy/monitoring/dashboard && go test -count=1 .

.PHONY: browser
browser: ## the live page in a real browser, while its node is killed (needs chromium)
	cd internal/observe/web/browser && go vet ./... && go test -count=1 .

.PHONY: generate-k8s
generate-k8s: ## regenerate deploy/k8s/dlnode.yaml from its kustomization
	cd deploy/k8s/check && go run . -update

# K8S is a directory with a control plane for one machine, KUBECTL a command for another cluster: see deploy/k8s/try.sh.
K8S ?=
KUBECTL ?=
.PHONY: k8s
k8s: build ## train on a real Kubernetes cluster while pods are added and removed: K8S=DIR or KUBECTL='kubectl --context NAME'
	K8S='$(if $(K8S),$(abspath $(K8S)),)' KUBECTL='$(KUBECTL)' deploy/k8s/try.sh

.PHONY: e2e
e2e: ## end-to-end tests in full length, with measured times; takes a quarter of an hour
	go test -count=1 -v -timeout 90m ./internal/tests/e2e -full $(E2EFLAGS)

# The runs mostly sleep, so all of them run at once.
.PHONY: slow-joiners
slow-joiners: ## real nodes that join a run over slow links; takes three minutes, and needs root
	go test -count=1 -v -timeout 30m -parallel 8 -run '^TestSlowJoiners$$' ./internal/tests/e2e -slow-joiners

.PHONY: sim
sim: ## simulated clusters under random failures: SEEDS=2000
	go test ./internal/tests/sim -count=1 -v -timeout 0 -run '^TestSeeds(WithAdoption|WithDevices)?$$' -seeds $(SEEDS)

# make chaos injects FAULTS faults, one every EVERY on average. Empty KINDS means all that work on this machine, and
# EPOCHS=0 as many epochs as last longer than the faults. LOCAL_STEPS above 0 gives the job a sync section.
# CHAOS_JOB=log trains a sharded, sparse job with periods from a bucket, which has faults too.
# CHAOS_JOB=synchronized trains a job whose steps have exchanges.
# CHAOS_JOB=pooled trains a job that pools quantized gradients of whole batches, as machines= does.
SEED ?= 1
FAULTS ?= 500
EVERY ?= 2500ms
NODES ?= 5
EPOCHS ?= 0
LOCAL_STEPS ?= 0
KINDS ?=
STANDBY ?= false
CHAOS_JOB ?= images

.PHONY: chaos
chaos: build ## real processes under real faults: SEED=7 FAULTS=500 EVERY=3s NODES=5 KINDS= LOCAL_STEPS=25 STANDBY=true
	go test ./internal/tests/chaos -exec '$(CURDIR)/scripts/as-root.sh' -count=1 -v -timeout 0 -run '^TestChaos$$' -program '$(CURDIR)/bin/dlnode' \
		-job $(CHAOS_JOB) -seed $(SEED) -faults $(FAULTS) -every $(EVERY) -nodes $(NODES) -epochs $(EPOCHS) -local-steps $(LOCAL_STEPS) -kinds '$(KINDS)' -standby=$(STANDBY) $(CHAOSFLAGS)

.PHONY: tensorboard
tensorboard: build ## event files of nodes that are killed, read by TensorBoard (needs python3 with venv)
	@env=$$(mktemp -d); trap 'rm -rf "$$env"' EXIT; \
	python3 -m venv "$$env"; "$$env/bin/pip" install --quiet --disable-pip-version-check --no-compile --no-deps tensorboard==2.22.0 numpy protobuf absl-py packaging; \
	"$$env/bin/python" observe/tensorboard/check/check.py bin/dlnode

.PHONY: onnx
onnx: build ## examples/onnx/predict.py, run by ONNX Runtime and compared with predict (needs python3 with venv)
	@env=$$(mktemp -d); trap 'rm -rf "$$env"' EXIT; \
	python3 -m venv "$$env"; \
	"$$env/bin/pip" install --quiet --disable-pip-version-check --no-compile --no-deps \
		onnxruntime==1.32.0 numpy xxhash tzdata; \
	export GOWORK=$$env/go.work; \
	go work init '$(CURDIR)' '$(CURDIR)/bench'; \
	go test ./bench/onnx -count=1 -run '^TestThePythonProgram' -python "$$env/bin/python" -dlnode '$(CURDIR)/bin/dlnode'

# The environment is kept, since it has more than 1 GB. The dot hides it from the go command.
bin/.keras/installed: python/tests/requirements.txt .ci/lint/requirements.txt
	python3 -m venv --clear $(@D)
	$(@D)/bin/pip install --quiet --disable-pip-version-check --no-compile $(addprefix -r ,$^)
	touch $@

# Without a cache of bytecode, each process that a test starts would compile Keras and its backend again.
PYTEST_IN = PATH='$(CURDIR)/bin':"$$PATH" PYTHONPATH='$(CURDIR)/python' \
	PYTHONDONTWRITEBYTECODE= PYTHONPYCACHEPREFIX='$(CURDIR)/bin/.$(1)/bytecode' \
	bin/.$(1)/bin/python -m pytest -q -p no:cacheprovider --disable-warnings
PYTEST = $(call PYTEST_IN,keras)

# The oldest supported Keras, as in python/dlnode/keras/_versions.py. It hides the newest, which the environment has.
KERAS_ENDS = 3.10.0

bin/.keras/keras-%: bin/.keras/installed
	bin/.keras/bin/pip install --quiet --disable-pip-version-check --no-compile --no-deps --upgrade --target $@ keras==$*
	touch $@

# These leave out the slow tests of single layers and of processes. KERAS_END_TESTS=python/tests/test_table.py selects others.
KERAS_END_TESTS = $(addprefix python/tests/test_,$(addsuffix .py,callbacks data guest layers libraries obstacles random_programs)) \
	python/tests/test_tracing.py::test_own_code_trains_as_in_keras --seeds 0:4

.PHONY: keras
keras: ## the Python package beside Keras and PyTorch; PYTESTFLAGS='--seeds 100:200' (needs python3 with venv)
	$(MAKE) --jobs=2 --output-sync keras-jax torch keras-tensorflow keras-ends keras-hub sklearn

# These reach each way between Keras and the program: both conversions, stored and fed data, callbacks and stored runs.
KERAS_CORE_TESTS = $(addprefix python/tests/test_,$(addsuffix .py,callbacks data device device_option feed files guest \
	layout legend manual options page planning program random_programs runs tracing upgrade waits)) --seeds 0:2
TENSORFLOW_CORE_TESTS = python/tests/test_{tensorflow,ties}.py python/tests/test_tracing.py::test_a_step_in_tensorflow

.PHONY: keras-core
keras-core: ## the part of keras that a merge waits for
	$(MAKE) --jobs=2 --output-sync torch keras-jax keras-tensorflow sklearn PYTESTFLAGS='-m "not long"' \
		JAX_TESTS='$(KERAS_CORE_TESTS)' TENSORFLOW_TESTS='$(TENSORFLOW_CORE_TESTS)'

JAX_TESTS = python/tests --ignore python/tests/test_sklearn.py --ignore python/tests/torch

.PHONY: keras-jax
keras-jax: build bin/.keras/installed ## the part of keras with JAX
	KERAS_BACKEND=jax $(PYTEST) $(JAX_TESTS) $(PYTESTFLAGS)

TENSORFLOW_TESTS = python/tests/test_{capture_tensorflow,losses,tensorflow,ties,traced_programs}.py \
	python/tests/test_pooling{,_tensorflow}.py \
	python/tests/test_check{,_table,_tensorflow}.py python/tests/test_{,upgrade_}batches.py \
	python/tests/test_table.py::test_preprocessing python/tests/test_tracing.py::test_a_step_in_tensorflow

.PHONY: keras-tensorflow
keras-tensorflow: build bin/.keras/installed ## the part of keras with TensorFlow
	KERAS_BACKEND=tensorflow $(PYTEST) $(TENSORFLOW_TESTS)

.PHONY: keras-ends
keras-ends: build $(addprefix bin/.keras/keras-,$(KERAS_ENDS)) ## the part of keras with the oldest Keras
	for keras in $(filter bin/%,$^); do \
		KERAS_BACKEND=jax $(PYTEST) -o "pythonpath='$(CURDIR)/$$keras'" $(KERAS_END_TESTS) $(PYTESTFLAGS); \
	done

bin/.keras/hub: bin/.keras/installed python/tests/requirements-hub.txt
	rm -rf $@
	bin/.keras/bin/pip install --quiet --disable-pip-version-check --no-compile --no-deps --target $@ -r $(lastword $^)

.PHONY: keras-hub
keras-hub: build bin/.keras/hub ## the part of keras with tasks of KerasHub
	KERAS_BACKEND=jax $(PYTEST) -o "pythonpath='$(CURDIR)/bin/.keras/hub'" python/tests/test_keras_hub.py

# On Linux, PyTorch comes with 4 GB of libraries for GPUs, so it has an environment of its own.
bin/.torch/installed: python/tests/torch/requirements.txt
	python3 -m venv --clear $(@D)
	$(@D)/bin/pip install --quiet --disable-pip-version-check --no-compile -r $<
	touch $@

.PHONY: torch
torch: build bin/.torch/installed ## the part of keras with PyTorch: dlnode.torch, and Keras with that backend
	KERAS_BACKEND=torch $(call PYTEST_IN,torch) python/tests/torch $(PYTESTFLAGS)

# The oldest supported PyTorch, as in python/dlnode/torch/_cluster.py. It needs other versions of those libraries.
bin/.torch-oldest/installed: python/tests/torch/requirements.txt
	python3 -m venv --clear $(@D)
	sed 's/^torch==.*/torch==2.11.0/' $< >$(@D)/requirements.txt
	$(@D)/bin/pip install --quiet --disable-pip-version-check --no-compile -r $(@D)/requirements.txt
	touch $@

.PHONY: torch-oldest
torch-oldest: build bin/.torch-oldest/installed ## torch with the oldest supported PyTorch
	KERAS_BACKEND=torch $(call PYTEST_IN,torch-oldest) python/tests/torch $(PYTESTFLAGS)

# The oldest supported frameworks, as in their modules _private.py. They hide the newest, which the environment has.
OLDEST_FRAMEWORKS = lightning==2.4.0 transformers==5.5.0 'huggingface_hub>=1.5,<2' 'tokenizers==0.22.*' 'kernels==0.12.*' \
	httpx httpcore certifi

bin/.torch/frameworks-oldest: bin/.torch/installed
	rm -rf $@
	bin/.torch/bin/pip install --quiet --disable-pip-version-check --no-compile --no-deps --target $@ $(OLDEST_FRAMEWORKS)

# The newest huggingface_hub has a plugin for pytest, which the older one lacks.
.PHONY: frameworks-oldest
frameworks-oldest: build bin/.torch/frameworks-oldest ## the tests of Trainer and Lightning with their oldest supported releases
	PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 $(call PYTEST_IN,torch) -o "pythonpath='$(CURDIR)/bin/.torch/frameworks-oldest'" \
		python/tests/torch/test_{lightning,transformers,transformers_loops}.py $(PYTESTFLAGS)

# These tests fork, so they cannot share a process with JAX. Unlike in lint-scripts, mypy sees the types of NumPy here.
.PHONY: sklearn
sklearn: build bin/.keras/installed ## the estimators for scikit-learn, with ruff and mypy (needs python3 with venv)
	bin/.keras/bin/ruff check --no-cache --config .ci/lint/ruff.toml python/dlnode/sklearn python/tests/test_sklearn.py
	bin/.keras/bin/mypy --config-file .ci/lint/mypy.ini --cache-dir bin/.keras/mypy python/dlnode/sklearn
	$(PYTEST) python/tests/test_sklearn.py

# The folder also runs on another machine: copy it there, and run its on_card.sh.
.PHONY: gpu
gpu: build ## pack the checks and timings for GPUs into bin/gpu, and run them if this machine has one; PARTS='kernels steps'
	internal/testutil/gpubench/pack.sh bin/gpu
	@if nvidia-smi --list-gpus >/dev/null 2>&1; then bin/gpu/on_card.sh $(PARTS); \
	else echo "This machine has no GPU. Copy bin/gpu to one that has, and run on_card.sh there."; fi

# ptxas is NVIDIA's assembler. PyTorch's libraries include it, and it needs no GPU.
.PHONY: ptxas
ptxas: bin/.torch/installed ## assemble the kernels of six networks for Ampere and Hopper (needs python3 with venv)
	go test ./internal/testutil/gpubench -count=1 -v -timeout 30m -run '^TestNVIDIAsAssembler' \
		-ptxas "$$(find '$(CURDIR)'/bin/.torch/ -name ptxas -type f | head -n 1)"

.PHONY: ways
ways: ## check for bit-identical state with every all-reduce algorithm, transport, packing, segment size and zone, and 1 to 8 ranks
	DLNODE_LONG_TESTS=1 go test ./internal/engine/step -count=1 -v -run '^TestEveryAllReduceGivesTheSameState$$' -variants

.PHONY: mutants
mutants: ## inject bugs and check that the simulator finds each; takes minutes; MUTANT=name for one
	go test ./internal/tests/sim -count=1 -v -timeout 0 -run '^TestMutantsAreFound$$' -mutants $(if $(MUTANT),-mutant $(MUTANT),)

.PHONY: s3
s3: ## uploads to a real S3 server that are killed at random moments: KILLS=200 (builds versitygw, which takes minutes)
	GOBIN='$(CURDIR)/bin' go install github.com/versity/versitygw/cmd/versitygw@v1.8.0
	go test ./internal/net/bucket/s3test -count=1 -v -timeout 0 -server '$(CURDIR)/bin/versitygw' -kills $(or $(KILLS),200)

.PHONY: clean
clean: ## delete the built programs
	rm -rf bin dist

.PHONY: help
help:
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14
