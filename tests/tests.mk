# SPDX-License-Identifier: BSD-3-Clause
# Builds and runs the tests; the Makefile includes it.  Each test_*.c below
# tests/unit becomes a program in $(BUILD)/tests/unit, so their names differ.

# The largest come first, so that no long test runs alone at the end.
UNIT_SRC  := $(shell ls -dS $(call below,tests/unit,test_*.c) | grep /test_)
unit      = $(BUILD)/tests/unit/$(basename $(notdir $(1)))
UNIT      := $(foreach c,$(UNIT_SRC),$(call unit,$(c)))
LOADED    := tests/tools/liar.c tests/tools/holdwrites.c tests/tools/fastclock.c \
             tests/tools/slowclock.c tests/tools/steppedclock.c tests/tools/latethreads.c \
             tests/tools/deadlock.c tests/tools/slowdisk.c tests/tools/lockdelays.c
TOOLS     := $(patsubst %.c,$(BUILD)/%,$(filter-out $(LOADED),\
             $(wildcard tests/tools/*.c))) $(patsubst %.c,$(BUILD)/%.so,$(LOADED))
TOOLS     += $(BUILD)/tests/vhost/nbdkit-vhost-plugin.so
BENCH     := $(addprefix $(BUILD)/tests/bench/,tls-stream requests vhost-load busy-vms nbd-cost \
             locks.so)

# The parts of large tools, apart from their options, for unit tests too.
TOOL_LIBS := $(BUILD)/libblockcheck.a $(BUILD)/libarray.a
$(BUILD)/libblockcheck.a: $(call obj,$(call src,tests/blockcheck))
$(BUILD)/libarray.a: $(call obj,$(call src,tests/array))
$(TOOL_LIBS):
	@rm -f $@
	$(call step,AR) ar rcs $@ $^

# A test names the functions it replaces as __wrap_NAME, itself or in a header
# that it has of tests/unit; the linker learns them from the source (only for
# calls across object files).
fixtures = $(shell sed -n 's|^\#include "\(tests/unit/.*\.h\)"|\1|p' $(1))
wraps = $(patsubst __wrap_%,-Wl$(comma)--wrap=%,$(sort \
	  $(shell grep -oh '__wrap_[A-Za-z0-9_]*' $(1) $(call fixtures,$(1)))))
comma := ,

# Optimising the tests themselves would triple their time to compile.
$(call obj,$(UNIT_SRC)): COMPILE += -O0 -U_FORTIFY_SOURCE
# cmocka 2 deprecates assert_in_range, whose successors cmocka 1 lacks.
$(call obj,$(UNIT_SRC)): COMPILE += -DCMOCKA_DISABLE_DEPRECATION_WARNINGS
$(foreach c,$(UNIT_SRC),$(eval $(call unit,$(c)): $(call obj,$(c))))
$(UNIT): $(LIBS) $(TOOL_LIBS)
	$(call step,LD) $(LINK) $(call wraps,$(filter %/$(@F).c,$(UNIT_SRC))) \
	  -o $@ $(filter %.o,$^) \
	  -Wl,--start-group $(LIBS) $(TOOL_LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)) $(DEPS_tests))

# A fuzz target is linked with libFuzzer, and with a test that replays its seeds.
FUZZED    := $(patsubst tests/fuzz/fuzz_%.c,%,$(wildcard tests/fuzz/fuzz_*.c))
$(FUZZED:%=$(BUILD)/tests/unit/test_fuzz_%): \
	  $(BUILD)/tests/unit/test_fuzz_%: $(BUILD)/tests/fuzz/fuzz_%.o
$(BUILD)/tests/fuzz/fuzz_%: $(BUILD)/tests/fuzz/fuzz_%.o $(LIBS)
	$(call step,LD) $(LINK) -fsanitize=fuzzer -o $@ $< \
	  -Wl,--start-group $(LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)))

$(BUILD)/tests/tools/%: $(BUILD)/tests/tools/%.o $(LIBS) $(TOOL_LIBS)
	$(call step,LD) $(LINK) -o $@ $< \
	  -Wl,--start-group $(LIBS) $(TOOL_LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)))

# Is installed with detour-site-test.
all: $(BLOCKCHECK)
$(BLOCKCHECK): $(BLOCKCHECK).o $(BUILD)/libblockcheck.a
	$(call step,LD) $(LINK) -o $@ $^ $(call pkg_libs,libnbd)

$(BUILD)/tests/tools/%.so: $(BUILD)/tests/tools/%.o
	$(call step,LD) $(LINK) -shared -o $@ $<

# Into programs that are not ours, or before a sanitizer of theirs: without one.
$(BUILD)/tests/tools/holdwrites.so $(BUILD)/tests/tools/slowclock.so $(BUILD)/tests/tools/slowdisk.so \
$(BUILD)/tests/tools/latethreads.so $(BUILD)/tests/tools/fastclock.so \
$(BUILD)/tests/tools/steppedclock.so $(BUILD)/tests/tools/deadlock.so \
$(BUILD)/tests/tools/lockdelays.so: \
	  $(BUILD)/tests/tools/%.so: tests/tools/%.c
	@mkdir -p $(@D)
	$(call step,CC) $(CC) -D_GNU_SOURCE -std=gnu23 -O2 -g $(WARNINGS) -fPIC -pthread -shared \
	  -o $@ $< -ldl

# Runs in a plain nbdkit, so without a sanitizer.
$(BUILD)/tests/vhost/nbdkit-vhost-plugin.so: $(wildcard tests/vhost/*.[ch]) \
	  $(addprefix plugin/vhost/,vuser_message.c vuser_message.h)
	@mkdir -p $(@D)
	$(call step,CC) $(CC) $(DEFINES) -std=gnu23 -O2 -g $(WARNINGS) -fPIC -pthread \
	  -shared -o $@ $(filter %.c,$^)

# Runs in a guest, so without a sanitizer.
$(BUILD)/tests/tools/guestload: tests/tools/guestload.c
	@mkdir -p $(@D)
	$(call step,CC) $(CC) -D_GNU_SOURCE -std=gnu23 -O2 -g $(WARNINGS) -pthread -o $@ $<

# Is a guest, of a PC.
SMALL_VM  := $(if $(filter x86_64,$(shell uname -m)),$(BUILD)/tests/lab/small-vm)
$(BUILD)/tests/lab/small-vm: tests/lab/machine/small-vm.c
	@mkdir -p $(@D)
	$(call step,CC) $(CC) -std=gnu23 -O2 $(WARNINGS) -m32 -mgeneral-regs-only -ffreestanding \
	  -fno-pie -fno-stack-protector -nostdlib -static \
	  -Wl,-Ttext-segment=0x100000 -o $@ $<

$(BUILD)/tests/bench/vhost-load: $(BUILD)/tests/vhost/driver.o
$(BUILD)/tests/bench/requests $(BUILD)/tests/bench/vhost-load: %: %.o $(LIBS)
	$(call step,LD) $(LINK) -o $@ $(filter %.o,$^) -Wl,--start-group $(LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)))

$(BUILD)/tests/bench/locks.so: $(BUILD)/tests/bench/locks.o
	$(call step,LD) $(LINK) -shared -o $@ $< -ldl

$(BUILD)/tests/bench/%: $(BUILD)/tests/bench/%.o $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -o $@ $^ $(call pkg_libs,openssl $(DEPS_common))

.PHONY: tests
tests: all $(UNIT) $(TOOLS) $(SMALL_VM)

# The ghost tests show first that they find a ghost: without the rule.
GHOSTS    := $(wildcard tests/fault/stale/ghost-*.sh)
.PHONY: rules ghosts
rules:
	@$(MAKE) BUILD=$(BUILD)/rules RULES=1 all
ghosts: all rules $(TOOLS)
	@BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) TEST_TIMEOUT=7200 \
	  GHOST_ROUNDS=$(or $(GHOST_ROUNDS),50) \
	  prove --exec tests/run-one --timer $(PROVE_FLAGS) $(TESTS_$@)

# $(call tier,TIER...): the scripts whose "# tier:" line names one of them.
tier      = $(shell grep -lw $(patsubst %,-e '^. tier: %',$(1)) $(SCRIPTS) </dev/null)
QUICK    := $(call tier,quick) $(UNIT)
CHECKED  := $(call named,$(if $(T),$(SCRIPTS) $(UNIT),$(QUICK)))
# What each goal runs.  Every word of T must match one of these tests.
TESTS_check        = $(CHECKED)
TESTS_check-faults = $(call named,$(call tier,faults))
TESTS_check-deploy = $(call named,$(call tier,deploy))
TESTS_check-delays = $(call named,$(UNIT))
TESTS_check-all    = $(call named,$(QUICK) $(call tier,faults deploy model))
TESTS_fault        = $(call named,$(filter tests/fault/%,$(SCRIPTS)))
TESTS_ghosts       = $(call named,$(GHOSTS))
UNMATCHED := $(strip $(foreach g,$(GOALS),$(if $(value TESTS_$(g)),\
	       $(foreach w,$(T),$(if $(call matching,$(w),$(TESTS_$(g))),,$(w))))))
ifneq ($(UNMATCHED),)
$(error no test matches: $(UNMATCHED))
endif
RUN       = BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) tests/run

.PHONY: check check-faults check-deploy check-all
check: all $(TOOLS) $(filter $(UNIT),$(CHECKED)) \
       $(if $(filter-out $(QUICK),$(CHECKED)),rules $(SMALL_VM))
	@$(if $(T),,JOBS=$${JOBS:-$$((3 * $$(nproc)))}) $(RUN) $(CHECKED)
check-faults check-deploy: all rules $(TOOLS) $(SMALL_VM)
	@$(RUN) $(TESTS_$@)
check-all: tests rules
	@MODEL_FAULTS=3 $(RUN) $(TESTS_$@)

# Every fault scenario, in full, and a table; T= as for check.
.PHONY: fault
fault: all rules $(TOOLS) $(SMALL_VM)
	@BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) FAULT_ALL=1 \
	  TEST_TIMEOUT=3600 \
	  tests/run-faults $(TESTS_$@)

# A SAN and three hosts with the kernel's multipath, in guests; T="NAME..." runs
# these scenarios, LATE= how many late writes, LAB_SLOW= for a busy machine.
# Those on /dev/detour/NAME run once for each LAB_DRIVER=.  ADOPTION=0 leaves out the
# slowest four, on adopting a cluster.
.PHONY: lab
lab: all rules $(TOOLS) $(SMALL_VM)
	@status=0; for driver in $(or $(LAB_DRIVER),nbd ublk); do \
	  BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) \
	  LAB_DRIVER=$$driver tests/lab/lab $(T) || status=1; done; \
	$(if $(T)$(filter 0,$(ADOPTION)),,BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) LAB_DRIVER=nbd \
	  tests/lab/lab adoption-by-hand adoption-upgrade adoption-bypass adoption \
	  || status=1;) exit $$status

.PHONY: model model-large
model:
	@MODEL_FAULTS=3 $(RUN) $(call tier,model)
model-large:
	bash tests/model/check.sh large

.PHONY: demo
demo:
	@echo 'Building detour and the tools of the demo'
	@$(MAKE) --silent all $(TOOLS)
	@BUILD=$(abspath $(BUILD)) tests/demo/demo

.PHONY: play scenarios
play:
	@echo 'Building detour and the tools of the lab'
	@$(MAKE) --silent all $(addprefix $(BUILD)/tests/tools/,agent array ask witness)
	@BUILD=$(abspath $(BUILD)) tests/demo/play
scenarios:
	@tests/list-scenarios $(T)

# The search for wrong data: SEEDS= seeds from SEED= on, with BACKEND=iscsi,
# kernel or ublk.  harm-mutants leaves out the rules of T="RULE...", or those that the
# simulator lacks.
HARM = BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) tests/harm/harm \
	  $(addprefix --backend=,$(BACKEND)) $(addprefix --seed=,$(SEED)) \
	  $(addprefix --seeds=,$(SEEDS)) $(addprefix --labs=,$(LABS)) --episodes $(EPISODES)
.PHONY: harm harm-mutants
harm: all rules $(TOOLS)
	@$(HARM)
harm-mutants: all rules $(TOOLS)
	@$(HARM) --mutants $(T)

.PHONY: soak
soak: all $(addprefix $(BUILD)/tests/tools/,agent array ask)
	@BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) tests/soak/soak \
	  $(if $(T),--minutes=$(T)) $(if $(SEED),--seed="$$SEED") \
	  $(if $(TRANSPORT),--transport="$$TRANSPORT") --events="$$EVENTS"

include tests/sim/sim.mk

.PHONY: tour
tour: all $(TOOLS)
	@echo 'Building a kernel for the hosts; the first time takes about 15 minutes'
	@tests/lib/kernel-arrays build/kernel-arrays
	@tests/tour/tour --help

# Each target for T= seconds, all side by side; F="NAME..." runs only those.
.PHONY: fuzz
fuzz:
	@$(MAKE) BUILD=$(BUILD)/fuzz CC=clang-22 SANITIZE=fuzzer-no-link,address,undefined \
	  $(patsubst %,$(BUILD)/fuzz/tests/fuzz/fuzz_%,$(or $(F),$(FUZZED)))
	@tests/fuzz/run $(BUILD)/fuzz $(or $(T),60) $(or $(F),$(FUZZED))

# B="NAME..." runs those whose name holds one of the words.
.PHONY: bench
bench: all rules simulator $(TOOLS) $(BENCH)
	@BUILD=$(abspath $(BUILD)) tests/bench/bench $(B)

SANITIZED = check T="$(or $(T),/unit/ $(call tier,quick faults))"
.PHONY: asan tsan check-valgrind
asan:
	$(MAKE) BUILD=$(BUILD)/asan SANITIZE=address,undefined $(SANITIZED)
tsan:
	TSAN_OPTIONS="suppressions=$(CURDIR)/tests/lib/tsan.supp $(TSAN_OPTIONS)" \
	  $(MAKE) BUILD=$(BUILD)/tsan SANITIZE=thread $(SANITIZED)
check-valgrind: tests
	@BUILD=$(abspath $(BUILD)) VALGRIND=1 \
	  prove --exec tests/run-one --timer $(PROVE_FLAGS) $(UNIT)

# The unit tests that can start a thread, RUNS= times, with random delays at their locks.
.PHONY: check-delays
check-delays: $(TESTS_check-delays) $(TOOLS) all
	@threaded=$$(grep -l pthread_create $(TESTS_$@)); status=0; \
	for run in $$(seq $(or $(RUNS),1)); do \
	  DELAYS=1 JOBS=$${JOBS:-$$((4 * $$(nproc)))} $(RUN) $$threaded || status=1; \
	done; exit $$status

# tests/release has their tables, and tests/release/check the variables.
.PHONY: release-check searches
release-check:
	@BUILD=$(BUILD) tests/release/check
searches:
	@BUILD=$(BUILD) tests/release/check searches

.PHONY: format lint shellcheck
# What came after the first release; clang-tidy wants to see what the compiler does.
lint:
	@BUILD=$(BUILD) .ci/lint $(DEFINES) -std=gnu23
format:
	clang-format-22 -i $(foreach d,$(PARTS) tests,$(call below,$(d),*.[ch]))
shellcheck:
	shellcheck $(wildcard tests/*/*.sh $(patsubst %,tests/%/*/*.sh,fault lab sim)) tests/run-one \
	  tests/lab/lab $(addprefix tests/lab/machine/,init obey start files array paths ocfs2) \
	  tests/run-faults tests/lib/vm-init tests/demo/demo \
	  tests/bench/bench deploy/install-deps deploy/install-units \
	  deploy/detour-pki deploy/check_detour deploy/completion/detourctl \
	  $(wildcard deploy/ha/*) tests/lib/node tests/lib/fence_lab .ci/run
