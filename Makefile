# SPDX-License-Identifier: BSD-3-Clause
# detour: `make help` tells the targets.  Objects and programs go to $(BUILD).
#
# This file builds the product, tests/tests.mk builds and runs the tests, and
# deploy/install.mk installs and packages.  A new .c file in a source directory
# is picked up by itself.  Variants (asan, tsan) are this same Makefile with
# another BUILD and SANITIZE.  V=1 prints each command.

ifneq ($(word 2,$(CURDIR))$(word 2,$(BUILD)),)
$(error make cannot build in a path with a space: move the tree, or change BUILD)
endif

VERSION  := 0.7.0
REPORTED := $(shell deploy/version $(VERSION))
PREFIX   ?= /usr/local
BUILD    ?= build
# One name for one folder, or its dependency files would name other objects.
override BUILD := $(patsubst $(CURDIR)/%,%,$(abspath $(BUILD)))
SANITIZE ?=
GOALS    := $(or $(MAKECMDGOALS),all)
MAKEFLAGS += --no-print-directory

ifneq ($(and $(filter soak,$(GOALS)),$(T)),)
ifeq ($(shell echo '$(subst ',?,$(T))' | grep -Ex '[1-9][0-9]{0,5}'),)
$(error T=$(T) is not a number of minutes, as in make soak T=60)
endif
endif

# $(call named,TEST...): those whose file name contains a word of T.  A word with a
# slash is looked for in the whole path.
SCRIPTS  := $(sort $(wildcard $(patsubst %,tests/%/*.sh,cli fault/* lab model sim/stories)))
matching  = $(strip $(foreach t,$(2),\
	      $(if $(findstring $(1),$(if $(findstring /,$(1)),$(t),$(notdir $(t)))),$(t))))
named     = $(if $(T),$(sort $(foreach w,$(T),$(call matching,$(w),$(1)))),$(1))

# These goals install the packages that they need.  The rest of this file asks
# pkg-config for those packages, so a second make runs the goals afterwards.  A
# test whose package cannot be installed is skipped.  Each goal builds in
# parallel, but the goals run one after the other.
IN_LAB     := check-faults ghosts harm harm-mutants soak tour asan tsan check-valgrind \
              check-delays
INSTALLING := $(IN_LAB) check check-deploy check-all model model-large demo play fault lab \
              bench lint fuzz
ifneq ($(and $(filter 0,$(MAKELEVEL)),$(filter $(INSTALLING),$(GOALS))),)

NAMED_TIERS = $(shell grep -s '^. tier: ' $(call named,$(SCRIPTS)) </dev/null | \
	        sed -E 's/.*. tier: |;.*//g')
PURPOSES   := $(filter check demo play model bench lint fuzz,$(GOALS:model-large=model)) \
              $(if $(filter $(IN_LAB) bench,$(GOALS)),check faults) \
              $(if $(filter harm harm-mutants soak tour fault,$(GOALS)),harm) \
              $(if $(filter soak fault,$(GOALS))$(findstring soak,$(T)),soak) \
              $(if $(filter check-deploy check-all fault lab,$(GOALS)),test lint) \
              $(if $(and $(T),$(filter check,$(GOALS))),$(sort \
                $(subst quick,,$(subst deploy,test,$(subst long,test harm,$(NAMED_TIERS))))))

.PHONY: $(GOALS) after-install-deps
$(GOALS): after-install-deps
	@:
after-install-deps:
	@deploy/install-deps run build $(PURPOSES) || :
	@for goal in $(GOALS); do \
	  $(MAKE) $(if $(filter -j%,$(MAKEFLAGS)),,--jobs=$$(nproc)) $$goal || exit; done

else

# The compiler, or why there is none.  make has a CC of its own, which does not count.
COMPILER := $(shell CC='$(if $(filter default,$(origin CC)),,$(CC))' deploy/compiler 2>&1)
ifeq ($(.SHELLSTATUS),0)
CC       := $(COMPILER)
else
NO_COMPILER := $(COMPILER)
endif

# $(call step,WHAT) begins a recipe line: one short line instead of the command.
ifneq ($(V)$(findstring s,$(firstword -$(MAKEFLAGS))),)
step =
else
step = @printf '  %-4s %s\n' $(1) $(patsubst $(BUILD)/%,%,$@);
endif

# Warnings: all of them on, none switched off.  WERROR=1 (CI) makes them errors.
WARNINGS := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes \
            -Wmissing-prototypes -Wpointer-arith -Wvla
ifeq ($(WERROR),1)
WARNINGS += -Werror
endif
OPT      ?= -O2 -g
HARDEN   := $(if $(findstring _FORTIFY_SOURCE,$(CPPFLAGS) $(CFLAGS)),,\
            -D_FORTIFY_SOURCE=3) -fstack-protector-strong -fstack-clash-protection \
            -fstrict-flex-arrays=3 $(if $(findstring clang,$(CC)),,-fzero-init-padding-bits=all) \
            $(if $(filter x86_64,$(shell uname -m)),-fcf-protection)
ifneq ($(SANITIZE),)
OPT      := -O1 -g -fno-omit-frame-pointer
HARDEN   := -fsanitize=$(SANITIZE) -fno-sanitize-recover=undefined \
            $(if $(findstring thread,$(SANITIZE)),-include tests/lib/tsan.h)
endif

# Libraries by what uses them; pkg-config finds them.
# iscsi:// is built if libiscsi is installed; ISCSI=1 or ISCSI=0 overrides that.
ISCSI        ?= $(shell pkg-config --exists libiscsi 2>/dev/null && echo 1 || echo 0)
ISCSI        := $(ISCSI)
DEPS_common  := jansson libnbd gnutls
DEPS_lun     := liburing $(if $(filter 1,$(ISCSI)),libiscsi) blkid libudev
DEPS_health  := libmicrohttpd gnutls jansson libcurl zlib
DEPS_plugin  := nbdkit
DEPS_proxy   := openssl
DEPS_device  := libnl-genl-3.0 liburing blkid
DEPS_tests   := cmocka libiscsi
DEPS_all     := $(sort $(DEPS_common) $(DEPS_lun) $(DEPS_health) \
                $(DEPS_plugin) $(DEPS_proxy) $(DEPS_device))
# The oldest versions that will do, as in deploy/rpm/detour.spec.in.
MINIMUM      := 'libcurl >= 7.66' 'libmicrohttpd >= 0.9.71' 'libnbd >= 1.12' \
                'liburing >= 2.3' 'nbdkit >= 1.30' 'openssl >= 3.0' \
                'jansson >= 2.11' 'gnutls >= 3.6'

WITHOUT_DEPS := clean help scenarios format shellcheck deps deb rpm dist release-check \
                searches
# What builds unit tests needs their library too; a host that runs detour should
# not have to install it, since servers come with the other tests' packages.
UNIT_TESTED  := $(filter tests check check-all asan tsan check-valgrind check-delays,$(GOALS))
ifneq ($(filter-out $(WITHOUT_DEPS),$(GOALS)),)
ifneq ($(shell pkg-config --exists $(DEPS_all) \
	 $(if $(UNIT_TESTED),$(DEPS_tests)) 2>&1 || echo no),)
$(error libraries are missing: \
  deploy/install-deps $(if $(UNIT_TESTED),,run build )installs them)
endif
TOO_OLD    := $(shell pkg-config --print-errors --exists $(MINIMUM) 2>&1)
ifneq ($(TOO_OLD),)
$(error a library is too old: $(TOO_OLD))
endif
PKG_CFLAGS := $(shell pkg-config --cflags $(DEPS_all))
endif

pkg_libs = $(shell pkg-config --libs $(1))

# CPPFLAGS, CFLAGS and LDFLAGS are for whoever builds: they come after our own,
# and take none of them away.  RULES=1: see SEAM, below.
DEFINES  := -I. -D_GNU_SOURCE -DDETOUR_VERSION='"$(VERSION)"' $(PKG_CFLAGS) \
            $(if $(filter 1,$(ISCSI)),,-DDETOUR_ISCSI=0) \
            $(if $(RULES),-DDETOUR_RULES) $(CPPFLAGS)
COMPILE  := $(CC) $(DEFINES) -std=gnu23 $(OPT) $(WARNINGS) $(HARDEN) -fPIC \
            -pthread $(CFLAGS)
LINK     := $(CC) -pthread -Wl,--as-needed $(if $(SANITIZE),\
            -fsanitize=$(SANITIZE),-Wl,-z,relro,-z,now) $(LDFLAGS)

# Whatever is built depends on these words, and so on the version: a file keeps
# them.  What only installs takes what is there, if it is of this version.
# make 4.3 sometimes keeps the final newline of a file that it reads.
WORDS    := $(strip $(filter-out ccache -Werror,$(COMPILE) : $(LINK)))
BUILT    := $(strip $(file <$(BUILD)/flags))
ifeq ($(filter-out install uninstall,$(GOALS)),)
WORDS    := $(if $(findstring '"$(VERSION)"',$(BUILT)),$(BUILT),$(WORDS))
endif
ifneq ($(filter-out $(WITHOUT_DEPS),$(GOALS)),)
ifneq ($(WORDS),$(BUILT))
$(if $(NO_COMPILER),$(error $(NO_COMPILER)))
$(shell mkdir -p $(BUILD))$(file >$(BUILD)/flags,$(WORDS))
endif
ifneq ($(REPORTED),$(strip $(file <$(BUILD)/version)))
$(file >$(BUILD)/version,$(REPORTED))
endif
endif

# $(call below,DIRECTORY,PATTERN): the files in it and in three levels below
below     = $(sort $(wildcard $(1)/$(2) $(1)/*/$(2) $(1)/*/*/$(2) $(1)/*/*/*/$(2)))
src       = $(call below,$(1),*.c)
obj       = $(patsubst %.c,$(BUILD)/%.o,$(1))

# Programs are one file of their folder; the rest of the folder is a library,
# so that unit tests link the very same objects.
MAINS     := plugin/plugin.c proxy/main.c device/main.c \
             ctl/detourctl.c health/daemon/detour-health.c \
             plugin/vhost/detour-keeper.c
# RULES=1: programs for tests only, which leave rules out (common/rules.h) and
# die where they are told to (common/point.h).
SEAM      := $(if $(RULES),,common/rules.c common/point.c)
NO_ISCSI  := $(if $(filter 1,$(ISCSI)),,lun/iscsi/% ctl/nexus/nexus_iscsi.c)
lib_src   = $(filter-out $(MAINS) $(SEAM) $(NO_ISCSI),$(call src,$(1)))

PARTS     := common lun health ctl plugin proxy device
LIBS      := $(PARTS:%=$(BUILD)/lib%.a)
PLUGIN    := $(BUILD)/nbdkit-detour-plugin.so
PROXY     := $(BUILD)/detour-proxy
CTL       := $(BUILD)/detourctl
HEALTH    := $(BUILD)/detour-health
DEVICE    := $(BUILD)/detour-device
KEEPER    := $(BUILD)/detour-keeper
BLOCKCHECK := $(BUILD)/tests/tools/blockcheck
PROGRAMS  := $(PLUGIN) $(PROXY) $(CTL) $(HEALTH) $(DEVICE) $(KEEPER)
PODS      := $(foreach d,$(PARTS) deploy docs,$(call below,$(d),*.[1578].pod))
PAGES     := $(patsubst %.pod,$(BUILD)/man/%,$(notdir $(PODS)))

.PHONY: all
all: $(PROGRAMS) $(PAGES)

define library
$$(BUILD)/lib$(1).a: $$(call obj,$$(call lib_src,$(1)))
	@rm -f $$@
	$$(call step,AR) ar rcs $$@ $$^
endef
$(foreach d,$(PARTS),$(eval $(call library,$(d))))

# A new commit rebuilds only the files that name the version.
VERSIONED := $(call obj,$(shell grep -rls --include='*.c' DETOUR_VERSION $(PARTS) tests))
$(VERSIONED): $(BUILD)/version
$(VERSIONED): COMPILE += -UDETOUR_VERSION -DDETOUR_VERSION='"$(REPORTED)"'

# An installation gets here without a compiler, if a source has changed.
$(BUILD)/%.o: %.c $(BUILD)/flags
	$(if $(NO_COMPILER),$(error $(NO_COMPILER)))
	@mkdir -p $(@D)
	$(call step,CC) $(COMPILE) -MMD -MP -c -o $@ $<

# nodelete: nbdkit unmaps a plugin before it exits, and threads of ours that the
# kernel let go of late, or that only have their last steps to do, run its code.
$(PLUGIN): $(BUILD)/plugin/plugin.o $(BUILD)/libplugin.a \
	   $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -shared -Wl,-Bsymbolic -Wl,-z,nodelete -o $@ $^ \
	  $(call pkg_libs,libmicrohttpd $(DEPS_lun) $(DEPS_common))

$(PROXY): $(BUILD)/proxy/main.o $(BUILD)/libproxy.a \
	  $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -o $@ $^ \
	  $(call pkg_libs,$(DEPS_proxy) gnutls libmicrohttpd $(DEPS_lun) $(DEPS_common))

$(CTL): $(BUILD)/ctl/detourctl.o $(BUILD)/libctl.a \
	$(BUILD)/libhealth.a $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -o $@ $^ \
	  $(call pkg_libs,$(DEPS_health) $(DEPS_lun) $(DEPS_common))

# of lun/ only what needs none of its libraries
$(HEALTH): $(BUILD)/health/daemon/detour-health.o $(BUILD)/libhealth.a \
	   $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -o $@ $^ \
	  $(call pkg_libs,$(DEPS_health) $(DEPS_common))

$(DEVICE): $(BUILD)/device/main.o $(BUILD)/libdevice.a $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -o $@ $^ $(call pkg_libs,$(DEPS_device) $(DEPS_common))

$(KEEPER): $(BUILD)/plugin/vhost/detour-keeper.o $(BUILD)/libplugin.a $(BUILD)/libcommon.a
	$(call step,LD) $(LINK) -o $@ $^

$(BUILD)/man/%: %.pod $(BUILD)/flags
	@mkdir -p $(@D)
	$(call step,POD) pod2man --section=$(subst .,,$(suffix $*)) --name=$(basename $*) \
	  --center="detour" --release="$(VERSION)" $< $@
vpath %.pod $(sort $(dir $(PODS)))

include tests/tests.mk
include deploy/install.mk

.PHONY: deps clean help
deps:
	deploy/install-deps
clean:
	rm -rf $(BUILD)
help:
	@echo 'make            build plugin, proxy, detour-health, detourctl, man pages'
	@echo '                (needs GCC 16; V=1: print each command; ISCSI=0: without libiscsi)'
	@echo 'make demo       a SAN and three hosts in network namespaces: lose'
	@echo '                paths, a peer, a network, under a verifying load'
	@echo 'make play       that cluster with a prompt: cause the faults yourself'
	@echo 'make check      unit and CLI tests, and a failover; needs no root'
	@echo '                (T="WORD...": the tests of any tier with these names)'
	@echo 'make check-faults  fault scenarios, random seeds and guests'
	@echo 'make check-deploy  Ansible, Pacemaker, libvirt, Prometheus, packages'
	@echo 'make check-all  these three, and make model'
	@echo 'make scenarios  list the fault scenarios (T="WORD...": those that mention one)'
	@echo 'make fault      every fault scenario in full, with real VMs; a table'
	@echo 'make lab        a SAN and three hosts with kernel multipath, in guests'
	@echo '                (T="NAME...", LATE=N, LAB_SLOW=N on a busy machine)'
	@echo 'make sim        random faults in virtual time (SEED=N, SEEDS=N, SIM="NAME=VALUE...")'
	@echo 'make sim-mutants  show that it notices each missing safety rule'
	@echo 'make sim-same BASE=COMMIT  show that a change leaves its traces as they were'
	@echo 'make score      its pauses beside plain multipath (BASE=COMMIT, ROWS=, SETS=)'
	@echo 'make harm       search for wrong data and errors (BACKEND=kernel|ublk, SEEDS=N, SEED=N)'
	@echo 'make harm-mutants  show that it needs the rules that the simulator lacks'
	@echo 'make soak       PostgreSQL through random faults (T=MINUTES, SEED=N, TRANSPORT=fc)'
	@echo 'make tour       build what tests/tour/tour needs to test your array'
	@echo 'make fuzz       libFuzzer on our parsers (T=SECONDS, F="NAME...")'
	@echo 'make model      the fencing rules, searched by Spin; model-large: more'
	@echo 'make ghosts     old writes that come out late, 50 rounds of each case'
	@echo 'make asan tsan  check and check-faults under the sanitizers'
	@echo 'make check-valgrind   unit tests under valgrind'
	@echo 'make check-delays  unit tests with random delays at their locks (RUNS=N)'
	@echo 'make release-check  the known checks of a release (LIST=1: only list them)'
	@echo 'make searches   fresh seeds and the long labs, the oldest pass first (LIST=1)'
	@echo 'make bench      speed beside other servers (B=WORD: those whose name'
	@echo '                holds WORD), into build/bench; under 30 minutes'
	@echo 'make install    DESTDIR= PREFIX=/usr/local; make uninstall: the same'
	@echo 'make dist       a reproducible tarball of HEAD, in build'
	@echo 'make deb        Debian packages, in build/deb'
	@echo 'make rpm        Fedora and RHEL packages, in build/rpm'
	@echo 'make deps       install what is missing, with apt or dnf'
	@echo 'make lint       clang-tidy, shellcheck and mypy on newer files'
	@echo 'make format shellcheck clean help'

-include $(shell find $(addprefix $(BUILD)/,$(PARTS) tests) \
	   -name '*.d' -type f -print 2>/dev/null)
.SECONDARY:

endif # no packages to install first
