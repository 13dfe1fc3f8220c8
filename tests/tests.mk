# The rules for tests, lint and benchmarks, which the Makefile includes. .github/CONTRIBUTING.md describes the tiers.

RESTS := check-rest check-plain check-commands check-clusters
TIERS := test check $(RESTS) check-pinned check-gpu check-extended check-address check-thread
.PHONY: $(TIERS) check-pytorch units warnings fuzzers fuzz bats lint bench quick-tools check-tools gpu-tools test-tools

# The sources of unit tests mirror the tree; their programs share one directory.
UNIT_SOURCES := $(sort $(shell find tests/unit -name '*_test.c'))
UNIT_OBJECTS := $(UNIT_SOURCES:%.c=$(OUT)/%.o)
UNITS   := $(addprefix $(OUT)/tests/unit/,$(notdir $(UNIT_SOURCES:.c=)))
FUZZERS := $(patsubst %.c,$(OUT)/%,$(wildcard tests/fuzz/*_fuzz.c))
PYTHON_UNITS = $(wildcard tests/unit/python/*_test.py)
SCRIPTS  = $(wildcard tests/cli/*/*.bats tests/cluster/*.bats)
REGULAR  = $(UNIT_SOURCES) $(PYTHON_UNITS) $(SCRIPTS)
SIMULATED = $(wildcard tests/gpu/torch/*.bats)
SLOW     = $(wildcard tests/extended/*.bats)

# Unit tests spend their time in the library, so they need little optimisation.
$(OUT)/tests/unit/%.o: CFLAGS := $(CFLAGS) $(if $(SAN),-Og,$(O1))

# The plain build checks warnings. Instrumentation causes false ones.
ifneq ($(filter-out fuzz,$(SAN)),)
WARNINGS += -w
endif

# With traps, undefined behaviour is reported as "ILL" with a stack trace; SAN=undefined also names its kind. The tables
# for those messages nearly double the compile time, and every process must relocate them.
ifeq ($(SAN),address)
SANITIZE += -fsanitize-undefined-trap-on-error
$(OUT)/dstrain $(UNITS): $(OUT)/tests/support/traps.o
$(OUT)/dstrain $(UNITS): private LDFLAGS += -Wl,--wrap=sigfillset
endif

# A CPU emulation of the CUDA driver, for tests. ThreadSanitizer cannot follow its user-space threads.
$(OUT)/gpu/libcuda.so.1: $(wildcard tests/gpu/*.cc tests/gpu/*.hh runtime/gpu/*.h) tests/gpu/build \
                         tests/gpu/translate runtime/gpu/kernels.ptx
	$(call say,CXX)
	$(Q)tests/gpu/build $(@D) $(filter-out %thread,$(SANITIZE))
$(filter $(OUT)/tests/unit/gpu%_test,$(UNITS)): | $(OUT)/gpu/libcuda.so.1

$(OUT)/tests/gpu/rates $(OUT)/tests/bench/programs/groups $(OUT)/tests/bench/programs/regret: %: %.o $(LIBRARY)
	$(call say,LD)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# Runs gossip strategies with a given order of steps, for tests/reference/virtual_time.py.
$(OUT)/tests/support/arrivals: $(OUT)/tests/support/arrivals.o $(LIBRARY)
	$(call say,LD)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)
-include $(OUT)/tests/support/arrivals.d

# Unit tests link five times faster with shared libraries and gold. libssh2 stays static, because the suppressions
# for its leaks name symbols that the shared library lacks.
swiftly := $(if $(shell $(CC) -fuse-ld=gold -Wl,--version 2>/dev/null),-fuse-ld=gold)
$(foreach object,$(UNIT_OBJECTS),$(eval $(OUT)/tests/unit/$(notdir $(object:.o=)): $(object)))
$(UNITS): $(LIBRARY)
	$(call say,LD)
	$(Q)$(CC) $(LDFLAGS) $(swiftly) -o $@ $(filter %.o,$^) $(LIBRARY) $(call link,ssh2) $(patsubst %,-l%,$(filter-out ssh2,$(LIBS))) $(openblas) -lm -ldl -lcmocka

# Only this benchmark links the shared OpenBLAS, for comparison.
$(OUT)/tests/bench/programs/gemm.o: ALL_CFLAGS += -ffp-contract=fast
$(OUT)/tests/bench/programs/gemm: $(OUT)/tests/bench/programs/gemm.o $(LIBRARY)
	$(call say,LD)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS) -lopenblas

# Fuzzers read files and messages. Code that does not parse input comes from the plain build, which saves minutes.
BLIND   := cmd/% $(addprefix lib/,elastic/% metrics/% orchestrator/% plan/% provision/% queue/% rundir/% schedule/% ssh/% survey/%) $(addprefix runtime/,agent/% checkpoint/% coll/% \
           device/% exchange/% gpu/% infer/% job/% model/gpu% onnx/% optim/% probe/% sync/% train/% worker/%)
READ    := $(patsubst %.c,$(OUT)/%.o,$(filter-out $(BLIND),$(SOURCES)) cmd/recipe/job_load.c cmd/simulate/trace.c)
$(OUT)/libread.a: $(READ)
	$(Q)rm -f $@ && $(AR) crsT $@ $^
ifeq ($(SAN),fuzz)
build/libdstrain.a:
	$(Q)$(MAKE) --no-print-directory SAN= OUT=build CC=gcc $@
.PHONY: build/libdstrain.a
endif
$(OUT)/tests/fuzz/%_fuzz: $(OUT)/tests/fuzz/%_fuzz.o $(OUT)/libread.a build/libdstrain.a
	$(call say,LD)
	$(Q)$(CC) $(LDFLAGS) -fsanitize=fuzzer -o $@ $^ $(LDLIBS)

units: $(UNITS)
fuzzers: $(FUZZERS)
-include $(UNIT_OBJECTS:.o=.d) $(FUZZERS:=.d)

# Checks the syntax of all C files with CC=clang. -Xclang passes many files to one process, because starting
# it takes longer than checking a file.
syntax = $(CC) $(filter-out -MMD -MP,$(ALL_CFLAGS)) -fsyntax-only
warnings: $(PROTOS:%.proto=$(OUT)/%.pb-c.h)
	$(Q)printf -- '-Xclang %s\n' $(SOURCES) $(UNIT_SOURCES) $(wildcard tests/fuzz/*_fuzz.c) | \
		xargs -L 40 -P "$$(nproc)" $(syntax) tests/support/arrivals.c
	$(Q)$(foreach isa,$(ISAS),$(syntax) $($(isa)) -DISA=$(isa) $(KERNELS) &&) true

hash    := \#
# Filters the test sources $(2) down to those with the tag $(1): "/* tags: a, b */" or "# bats file_tags=a,b".
tagged   = $(shell grep -lE '^(/\* tags:|$(hash) bats file_tags).*\<$(1)\>' $(2))
# The sources of the test $(1): NAME_test.c, NAME_test.py and NAME.bats.
named    = $(or $(filter %/$(1)_test.c %/$(1)_test.py %/$(1).bats,$(REGULAR) $(SLOW) \
           $(if $(wildcard build/pytorch/venv-pinned),$(SIMULATED))),\
           $(error no test is named '$(1)'; expected $(1)_test.c, $(1)_test.py or $(1).bats below tests))
# The quick tests need neither root nor PyTorch.
QUICK    = $(call tagged,quick,$(UNIT_SOURCES) $(SCRIPTS))
# `make check` has a budget of 500 CPU seconds, and only the packages of `tests/deps build check`.
CORE     = $(sort $(QUICK) $(PYTHON_UNITS) \
           $(patsubst %,tests/unit/%_test.c,lib/ssh/ssh lib/provision/provision $(addprefix runtime/,coll/coll \
             device/cpu exchange/exchange model/every_model model/stage sync/gossip sync/server transport/tls)) \
           $(patsubst %,tests/cli/%.bats,data/init data/text docs/golden model/layers model/predict plan/auto_record \
             plan/emulate plan/plan queue/queue run/ckpt run/control run/elastic run/fault script/launch \
             script/stop security/ownership sync/compress sync/ds_sync sync/server sync/shard sync/streaming) \
           $(patsubst %,tests/cluster/%.bats,command_plan elastic_hosts launch_hosts readme script_hosts))
# CI runs the other bats files with the tag `address` only under the sanitizer, unless they test numerical code.
PLAIN    = $(filter-out $(CORE) $(filter-out tests/cli/model/% tests/cli/sync/%,$(call tagged,address,$(SCRIPTS))),$(REGULAR))

# Each tier selects test sources.
test:           selected = $(if $(T),$(call named,$(T)),$(QUICK))
check:          selected = $(CORE)
check-rest:     selected = $(filter-out $(CORE),$(REGULAR))
check-plain:    selected = $(PLAIN)
check-commands: selected = $(filter-out tests/cluster/%,$(PLAIN))
check-clusters: selected = $(filter tests/cluster/%,$(PLAIN))
check-pinned:   selected = $(PYTHON_UNITS) $(SIMULATED) tests/extended/pytorch/fsdp.bats
check-pinned:   export PYTHON = $(CURDIR)/build/pytorch/venv-pinned/bin/python
check-gpu:      selected = $(SIMULATED)
check-extended: selected = $(SLOW) $(shell grep -lE 'test_tags=extended|by_tier|EXTENDED' $(SCRIPTS))
check-extended check-gpu: export EXTENDED = 1
check-address:  selected = $(filter-out $(call tagged,unsanitized,$(UNIT_SOURCES)),$(UNIT_SOURCES)) \
                           $(call tagged,address,$(SCRIPTS))
check-thread:   selected = $(call tagged,threads,$(UNIT_SOURCES))
# These tests link nothing from a quarter of the code, so it is not compiled for them.
check-thread:   narrowed = LIBRARY=build-thread/libthreads.a \
                           OMITTED='cmd/% lib/queue/% lib/survey/% runtime/agent/% runtime/script/% runtime/worker/%'
programs = $(notdir $(basename $(filter %.c,$(selected))))
modules  = $(filter %.py,$(selected))
scripts  = $(filter %.bats,$(selected))
tier_san = $(or $(filter address thread,$(@:check-%=%)),$(SAN))
tier_out = $(if $(tier_san),build-$(tier_san),$(OUT))
goals    = $(if $(scripts),all $(tier_out)/tests/support/arrivals) $(addprefix $(tier_out)/tests/unit/,$(programs))
# With RUNNER=true, a tier is only built.
RUNNER  := tests/run

$(TIERS):
	$(if $(strip $(goals)),$(Q)$(MAKE) --no-print-directory $(if $(V),,-s) $(parallel) SAN=$(tier_san) $(narrowed) $(goals))
	$(Q)$(if $(tier_san),DSTRAIN="$$PWD"/$(tier_out)/dstrain) $(RUNNER) \
		$(if $(programs),units $(tier_out) $(programs)) $(if $(modules),python $(modules)) $(if $(scripts),bats $(scripts))

test: $(if $(T),,quick-tools)
check: check-tools
$(RESTS) check-extended check-address check-thread: test-tools
check-pinned check-gpu check-extended check-pytorch: gpu-tools

quick-tools:
	$(Q)tests/deps --check build quick

check-tools:
	$(Q)tests/deps build check

# Tests have no network, so PyTorch is installed first.
gpu-tools:
	$(Q)tests/deps build gpu
	$(Q)tests/gpu/torch/python >/dev/null

# Tests that need a package from PyPI are skipped if it cannot be installed.
test-tools:
	$(Q)tests/deps build tests lint
	$(Q)tests/lint/ruff >/dev/null || true
	$(Q)tests/readers >/dev/null || true
	$(Q)tests/uv >/dev/null || true

# Installs three versions of PyTorch, with their frameworks.
check-pytorch:
	$(Q)tests/deps build tests
	$(Q)$(MAKE) --no-print-directory all
	$(Q)tests/extended/pytorch/check

bats: all $(OUT)/tests/support/arrivals
	$(Q)tests/run bats

lint:
	$(Q)tests/deps lint
	$(Q)tests/lint/run

fuzz:
	$(Q)tests/deps build tests
	$(Q)$(MAKE) --no-print-directory SAN=fuzz CC=clang fuzzers
	$(Q)tests/fuzz/run

bench: all
	$(Q)tests/deps bench
	$(Q)tests/bench/gemm
	$(Q)tests/bench/demo
	$(Q)tests/bench/step
	$(Q)tests/bench/plan
	$(Q)tests/bench/allreduce
	$(Q)tests/bench/shaped
	$(Q)tests/bench/wan --paths 100/0 --sizes 1,8
