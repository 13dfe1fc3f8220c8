# The rules for tests, lint and benchmarks, which the Makefile includes. .github/CONTRIBUTING.md describes the tiers.

.PHONY: test check check-address check-thread check-extended check-pytorch units objects fuzzers fuzz bats lint bench \
        quick-tools test-tools

# The sources of unit tests mirror the tree; their programs share one directory.
UNIT_SOURCES := $(sort $(shell find tests/unit -name '*_test.c'))
UNIT_OBJECTS := $(UNIT_SOURCES:%.c=$(OUT)/%.o)
UNITS   := $(addprefix $(OUT)/tests/unit/,$(notdir $(UNIT_SOURCES:.c=)))
FUZZERS := $(patsubst %.c,$(OUT)/%,$(wildcard tests/fuzz/*_fuzz.c))
PYTHON_UNITS = $(wildcard tests/unit/python/*_test.py)
SCRIPTS  = $(wildcard tests/cli/*/*.bats tests/cluster/*.bats)
SLOW     = $(wildcard tests/extended/*.bats)

# Unit tests spend their time in the library, so they need little optimisation.
$(OUT)/tests/unit/%.o: CFLAGS := $(CFLAGS) $(if $(SAN),,$(O1))

# A CPU emulation of the CUDA driver, for tests. ThreadSanitizer cannot follow its user-space threads.
$(OUT)/gpu/libcuda.so.1: $(wildcard tests/gpu/*.cc tests/gpu/*.hh runtime/gpu/*.h) tests/gpu/build \
                         tests/gpu/translate runtime/gpu/kernels.ptx
	$(call say,CXX)
	$(Q)tests/gpu/build $(@D) $(filter-out %thread,$(SANITIZE))
$(filter $(OUT)/tests/unit/gpu%_test,$(UNITS)): | $(OUT)/gpu/libcuda.so.1

$(OUT)/tests/gpu/rates $(OUT)/tests/bench/programs/groups: %: %.o $(LIBRARY)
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
$(OUT)/tests/bench/programs/gemm.o: CFLAGS := $(CFLAGS) -ffp-contract=fast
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
objects: $(OBJECTS) $(UNIT_OBJECTS) $(FUZZERS:=.o) $(OUT)/tests/support/arrivals.o
fuzzers: $(FUZZERS)
-include $(UNIT_OBJECTS:.o=.d) $(FUZZERS:=.d)

hash    := \#
# Filters the test sources $(2) down to those with the tag $(1): "/* tags: a, b */" or "# bats file_tags=a,b".
tagged   = $(shell grep -lE '^(/\* tags:|$(hash) bats file_tags).*\<$(1)\>' $(2))
# T=NAME selects NAME_test.c, NAME_test.py and NAME.bats.
named    = $(or $(filter %/$(T)_test.c %/$(T)_test.py %/$(T).bats,$(UNIT_SOURCES) $(PYTHON_UNITS) $(wildcard tests/gpu/torch/*.bats) $(SCRIPTS) $(SLOW)),\
           $(error no test is named '$(T)'; expected $(T)_test.c, $(T)_test.py or $(T).bats below tests))

# Each tier selects test sources. The quick tests need neither root nor PyTorch.
test:           selected = $(if $(T),$(named),$(call tagged,quick,$(UNIT_SOURCES) $(SCRIPTS)))
check:          selected = $(UNIT_SOURCES) $(PYTHON_UNITS) $(SCRIPTS)
check-extended: selected = $(SLOW) $(shell grep -lE 'test_tags=extended|by_tier|EXTENDED' $(SCRIPTS))
check-extended: export EXTENDED = 1
check-address:  selected = $(filter-out $(call tagged,unsanitized,$(UNIT_SOURCES)),$(UNIT_SOURCES)) \
                           $(call tagged,address,$(SCRIPTS))
check-thread:   selected = $(call tagged,threads,$(UNIT_SOURCES))
programs = $(notdir $(basename $(filter %.c,$(selected))))
modules  = $(filter %.py,$(selected))
scripts  = $(filter %.bats,$(selected))
tier_san = $(or $(filter address thread,$(@:check-%=%)),$(SAN))
tier_out = $(if $(tier_san),build-$(tier_san),$(OUT))

test check check-extended check-address check-thread:
	$(Q)$(if $(programs)$(scripts),,:) $(MAKE) --no-print-directory $(if $(V),,-s) $(parallel) SAN=$(tier_san) $(if $(scripts),all) \
		$(if $(scripts),$(tier_out)/tests/support/arrivals) $(addprefix $(tier_out)/tests/unit/,$(programs))
	$(Q)$(if $(tier_san),DSTRAIN="$$PWD"/$(tier_out)/dstrain) tests/run \
		$(if $(programs),units $(tier_out) $(programs)) $(if $(modules),python $(modules)) $(if $(scripts),bats $(scripts))

test: $(if $(T),,quick-tools)
check check-extended check-address check-thread: test-tools

quick-tools:
	$(Q)tests/deps --check build quick

# Tests that need a package from PyPI are skipped if it cannot be installed.
test-tools:
	$(Q)tests/deps build tests lint
	$(Q)tests/lint/ruff >/dev/null || true
	$(Q)tests/readers >/dev/null || true
	$(Q)tests/uv >/dev/null || true

# Separate from `check`, because it downloads several gigabytes.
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
