# SPDX-License-Identifier: BSD-3-Clause
# Builds the simulator, $(BUILD)/sim/sim; tests/tests.mk includes it.

.PHONY: score sim sim-mutants sim-same simulator
score: $(if $(COMMIT),,simulator)
	@tests/sim/score/score $(BUILD)/sim/sim $(BUILD)/score \
	  $(if $(ROWS),--rows $(ROWS)) $(if $(SETS),--sets $(SETS)) \
	  $(if $(HOSTS),--hosts $(HOSTS)) $(if $(STORY),'--story=$(STORY)') \
	  $(SEED:%=--seed=%) $(SCALE:%=--scale=%) $(COMMIT:%=--commit=%) $(BASE:%=--base=%) \
	  $(WORST:%=--worst=%) $(JOBS:%=--jobs=%) $(if $(SIM),--settings $(SIM))
sim-mutants: simulator
	@tests/sim/mutants $(BUILD)/sim/sim $(T)
sim-same: simulator
	@tests/sim/same $(BUILD)/sim/sim $(BUILD)/same '$(BASE)' '$(or $(SEEDS),500)' $(SIM)
sim: simulator
	@$(BUILD)/sim/sim seed=$(or $(SEED),$$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')) \
	  seeds=$(or $(SEEDS),$(if $(SEED),1,500)) $(SIM)

# The product is compiled once more: with its invariants, with libc's plain
# function names, and with its variables where os/context.c can switch them.
SIM_FLAGS := -U_FORTIFY_SOURCE -U_FILE_OFFSET_BITS -U_TIME_BITS -fdata-sections -fPIE \
             -fno-lto -include tests/sim/os/thread_local.h
simulator:
	@$(MAKE) BUILD=$(BUILD)/sim RULES=1 ISCSI=0 SIMULATED=1 \
	  CFLAGS='$(CFLAGS) $(SIM_FLAGS)' $(BUILD)/sim/sim

ifdef SIMULATED
SIM_OBJ := $(call obj,$(call src,tests/sim))

$(SIM_OBJ): COMPILE += $(if $(SANITIZE),,-O2)
# These take a hundredth of a run's time, and compile twice as fast without optimisation.
# The ordinary build reports their warnings.
SIM_COLD := ctl health common/config common/control common/helper lun/helper plugin/ublk plugin/vhost
$(foreach d,$(SIM_COLD),$(BUILD)/$(d)/%.o): COMPILE += $(if $(SANITIZE),,-O0 -w)
# net/tls.c has no directory of certificates, and net/libnbd.c needs none.
$(BUILD)/common/link/query.o: COMPILE += -fno-sanitize=nonnull-attribute

# Only the product's calls go to the simulator's __wrap_ functions.
$(BUILD)/product.o: tests/sim/product.ld $(SIM_OBJ) $(BUILD)/ctl/detourctl.o \
	  $(filter-out %/libdevice.a,$(LIBS))
	$(call step,LD) $(LD) -r -T $< -o $@ \
	  $$(nm $(SIM_OBJ) | sed -n 's/.* T __wrap_/--wrap=/p; s/^ * U /-u /p' | sort -u) \
	  $(BUILD)/ctl/detourctl.o --start-group $(filter %.a,$^) --end-group
	@objcopy --redefine-sym main=detourctl_main $@

$(BUILD)/sim: $(SIM_OBJ) $(BUILD)/product.o $(BUILD)/tests/array/reserve.o
	$(call step,LD) $(LINK) -o $@ $^ \
	  $(call pkg_libs,$(filter-out nbdkit libnbd,$(DEPS_all)) libiscsi)
endif

# Only the goals that run one of its tests pay for that build.  For the written
# stories, tests/run builds it while other tests wait.
ifeq ($(findstring thread,$(SANITIZE)),)
SIM_GOALS := $(foreach g,check check-faults check-all fault,\
	       $(if $(filter tests/fault/search/sim%,$(TESTS_$(g))),$(g)))
$(SIM_GOALS): simulator
check check-faults check-all: export MAKE_SIMULATOR := $(MAKE) --silent simulator
endif
