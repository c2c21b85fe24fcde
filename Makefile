# SPDX-License-Identifier: BSD-3-Clause
# detour: `make help` tells the targets.  Objects and programs go to $(BUILD).
#
# A new .c file in a folder is picked up by itself; a new tests/unit/test_*.c
# becomes a test program.  Variants (asan, tsan) are this same Makefile with
# another BUILD and SANITIZE.

VERSION  := 0.2.0
PREFIX   ?= /usr/local
BUILD    ?= build
# One name for one folder, or its dependency files would name other objects.
override BUILD := $(patsubst $(CURDIR)/%,%,$(abspath $(BUILD)))
ifeq ($(origin CC),default) # make has one of its own
CC       := gcc
endif
SANITIZE ?=

# Warnings: all of them on, none switched off.  WERROR=1 (CI) makes them errors.
WARNINGS := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes \
            -Wmissing-prototypes -Wpointer-arith -Wvla
ifeq ($(WERROR),1)
WARNINGS += -Werror
endif
OPT      ?= -O2 -g
HARDEN   := $(if $(findstring _FORTIFY_SOURCE,$(CPPFLAGS) $(CFLAGS)),,\
            -D_FORTIFY_SOURCE=2) -fstack-protector-strong
ifneq ($(SANITIZE),)
OPT      := -O1 -g -fno-omit-frame-pointer
HARDEN   := -fsanitize=$(SANITIZE) -fno-sanitize-recover=undefined
endif

# Libraries by what uses them; pkg-config finds them.
DEPS_common  := jansson libnbd
DEPS_lun     := liburing libiscsi blkid libudev
DEPS_health  := libmicrohttpd gnutls jansson libcurl
DEPS_plugin  := nbdkit
DEPS_proxy   := openssl
DEPS_tests   := cmocka
DEPS_all     := $(sort $(DEPS_common) $(DEPS_lun) $(DEPS_health) \
                $(DEPS_plugin) $(DEPS_proxy))

# What tests and demonstrates installs what it lacks; it can do without some of
# it (tests are skipped then), but not without the libraries.
GOALS        := $(or $(MAKECMDGOALS),all)
INSTALLING   := check model model-large demo random soak fault lab asan tsan \
                check-valgrind bench lint
WITHOUT_DEPS := clean help format shellcheck deps deb rpm
# What builds unit tests needs their library too; a host that runs detour should
# not have to install it, since servers come with the other tests' packages.
UNIT_TESTED  := $(filter tests check asan tsan check-valgrind,$(GOALS))
ifneq ($(filter $(INSTALLING),$(GOALS)),)
$(if $(filter 0,$(MAKELEVEL)),$(shell deploy/install-deps >&2))
endif
ifneq ($(filter bench lint,$(GOALS)),)
$(if $(filter 0,$(MAKELEVEL)),\
  $(shell deploy/install-deps $(filter bench lint,$(GOALS)) >&2))
endif
ifneq ($(filter-out $(WITHOUT_DEPS),$(GOALS)),)
ifneq ($(shell pkg-config --exists $(DEPS_all) \
	 $(if $(UNIT_TESTED),$(DEPS_tests)) 2>&1 || echo no),)
$(error libraries are missing: \
  deploy/install-deps $(if $(UNIT_TESTED),,run build )installs them)
endif
PKG_CFLAGS := $(shell pkg-config --cflags $(DEPS_all))
endif

pkg_libs = $(shell pkg-config --libs $(1))

# CPPFLAGS, CFLAGS and LDFLAGS are for whoever builds: they come after our own,
# and take none of them away.  RULES=1: see SEAM, below.
DEFINES  := -I. -D_GNU_SOURCE -DDETOUR_VERSION='"$(VERSION)"' $(PKG_CFLAGS) \
            $(if $(RULES),-DDETOUR_RULES) $(CPPFLAGS)
COMPILE  := $(CC) $(DEFINES) -std=gnu11 $(OPT) $(WARNINGS) $(HARDEN) -fPIC \
            -pthread $(CFLAGS)
LINK     := $(CC) -pthread -Wl,--as-needed $(if $(SANITIZE),\
            -fsanitize=$(SANITIZE),-Wl,-z,relro,-z,now) $(LDFLAGS)

# Whatever is built depends on these words, and so on the version: a file keeps
# them.  What only installs takes what is there, if it is of this version.
WORDS    := $(strip $(filter-out ccache -Werror,$(COMPILE) : $(LINK)))
BUILT    := $(file <$(BUILD)/flags)
ifeq ($(filter-out install uninstall,$(GOALS)),)
WORDS    := $(if $(findstring '"$(VERSION)"',$(BUILT)),$(BUILT),$(WORDS))
endif
ifneq ($(filter-out $(WITHOUT_DEPS),$(GOALS)),)
ifneq ($(WORDS),$(BUILT))
$(shell mkdir -p $(BUILD))$(file >$(BUILD)/flags,$(WORDS))
endif
endif

src       = $(wildcard $(1)/*.c)
obj       = $(patsubst %.c,$(BUILD)/%.o,$(1))

# Programs are one file of their folder; the rest of the folder is a library,
# so that unit tests link the very same objects.
MAINS     := plugin/plugin.c proxy/main.c device/main.c \
             health/ctl/detourctl.c health/daemon/detour-health.c
# RULES=1: programs for tests only, which leave rules out (common/rules.h) and
# die where they are told to (common/point.h).
SEAM      := $(if $(RULES),,common/rules.c common/point.c)
lib_src   = $(filter-out $(MAINS) $(SEAM),$(call src,$(1)) $(call src,$(1)/*))

LIBS      := $(foreach d,common lun prove health plugin proxy device,\
             $(BUILD)/lib$(d).a)
PLUGIN    := $(BUILD)/nbdkit-detour-plugin.so
PROXY     := $(BUILD)/detour-proxy
CTL       := $(BUILD)/detourctl
HEALTH    := $(BUILD)/detour-health
DEVICE    := $(BUILD)/detour-device
PROGRAMS  := $(PLUGIN) $(PROXY) $(CTL) $(HEALTH) $(DEVICE)
UNIT      := $(patsubst %.c,$(BUILD)/%,$(wildcard tests/unit/test_*.c))
LOADED    := tests/tools/liar.c tests/tools/holdwrites.c \
             tests/tools/slowclock.c tests/tools/steppedclock.c
TOOLS     := $(patsubst %.c,$(BUILD)/%,$(filter-out $(LOADED),\
             $(wildcard tests/tools/*.c))) $(patsubst %.c,$(BUILD)/%.so,$(LOADED))
BENCH     := $(BUILD)/tests/bench/nbdkit-bare-plugin.so \
             $(BUILD)/tests/bench/tls-stream $(BUILD)/tests/bench/requests
PODS      := $(wildcard */*.[158].pod */*/*.[158].pod)
PAGES     := $(patsubst %.pod,$(BUILD)/man/%,$(notdir $(PODS)))

.PHONY: all
all: $(PROGRAMS) $(PAGES)

define library
$$(BUILD)/lib$(1).a: $$(call obj,$$(call lib_src,$(1)))
	@rm -f $$@
	ar rcs $$@ $$^
endef
$(foreach d,common lun prove health plugin proxy device,\
  $(eval $(call library,$(d))))

# The parts of large tools, apart from their options, for unit tests too.
TOOL_LIBS := $(BUILD)/libblockcheck.a $(BUILD)/libarray.a
$(BUILD)/libblockcheck.a: $(call obj,$(call src,tests/blockcheck))
$(BUILD)/libarray.a: $(call obj,$(call src,tests/array))
$(TOOL_LIBS):
	@rm -f $@
	ar rcs $@ $^

$(BUILD)/%.o: %.c $(BUILD)/flags
	@mkdir -p $(@D)
	$(COMPILE) -MMD -MP -c -o $@ $<

# nodelete: nbdkit unmaps a plugin before it exits, and threads of ours that the
# kernel let go of late, or that only have their last steps to do, run its code.
$(PLUGIN): $(BUILD)/plugin/plugin.o $(BUILD)/libplugin.a $(BUILD)/libhealth.a \
	   $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(LINK) -shared -Wl,-Bsymbolic -Wl,-z,nodelete -o $@ $^ \
	  $(call pkg_libs,libmicrohttpd $(DEPS_lun) $(DEPS_common))

$(PROXY): $(BUILD)/proxy/main.o $(BUILD)/libproxy.a $(BUILD)/libhealth.a \
	  $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(LINK) -o $@ $^ \
	  $(call pkg_libs,$(DEPS_proxy) gnutls libmicrohttpd $(DEPS_lun) $(DEPS_common))

$(CTL): $(BUILD)/health/ctl/detourctl.o $(BUILD)/libhealth.a \
	$(BUILD)/libprove.a $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(LINK) -o $@ $^ \
	  $(call pkg_libs,$(DEPS_health) $(DEPS_lun) $(DEPS_common))

# of lun/ only what needs none of its libraries
$(HEALTH): $(BUILD)/health/daemon/detour-health.o $(BUILD)/libhealth.a \
	   $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(LINK) -o $@ $^ \
	  $(call pkg_libs,$(DEPS_health) $(DEPS_common))

$(DEVICE): $(BUILD)/device/main.o $(BUILD)/libdevice.a $(BUILD)/libcommon.a
	$(LINK) -o $@ $^ $(call pkg_libs,libnbd liburing)

# The status page becomes part of it.
$(BUILD)/health/daemon/page.o: health/daemon/page.html

# A test names the functions it replaces as __wrap_NAME, itself or in a header
# that it has of tests/unit; the linker learns them from the source (only for
# calls across object files).
fixtures = $(shell sed -n 's|^\#include "\(tests/unit/.*\.h\)"|\1|p' $(1))
wraps = $(patsubst __wrap_%,-Wl$(comma)--wrap=%,$(sort \
	  $(shell grep -oh '__wrap_[A-Za-z0-9_]*' $(1) $(call fixtures,$(1)))))
comma := ,

$(BUILD)/tests/unit/%: $(BUILD)/tests/unit/%.o $(LIBS) $(TOOL_LIBS)
	$(LINK) $(call wraps,tests/unit/$*.c) -o $@ $< \
	  -Wl,--start-group $(LIBS) $(TOOL_LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)) $(DEPS_tests))

$(BUILD)/tests/tools/%: $(BUILD)/tests/tools/%.o $(LIBS) $(TOOL_LIBS)
	$(LINK) -o $@ $< \
	  -Wl,--start-group $(LIBS) $(TOOL_LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)))

$(BUILD)/tests/tools/%.so: $(BUILD)/tests/tools/%.o
	$(LINK) -shared -o $@ $<

# Into programs that are not ours, or before a sanitizer of theirs: without one.
$(BUILD)/tests/tools/holdwrites.so $(BUILD)/tests/tools/slowclock.so \
$(BUILD)/tests/tools/steppedclock.so: \
	  $(BUILD)/tests/tools/%.so: tests/tools/%.c
	@mkdir -p $(@D)
	$(CC) -D_GNU_SOURCE -std=gnu11 -O2 -g $(WARNINGS) -fPIC -pthread -shared \
	  -o $@ $< -ldl

# Runs in a guest, so without a sanitizer.
$(BUILD)/tests/tools/guestload: tests/tools/guestload.c
	@mkdir -p $(@D)
	$(CC) -D_GNU_SOURCE -std=gnu11 -O2 -g $(WARNINGS) -pthread -o $@ $<

# Is a guest, of a PC.
SMALL_VM  := $(if $(filter x86_64,$(shell uname -m)),$(BUILD)/tests/lab/small-vm)
$(BUILD)/tests/lab/small-vm: tests/lab/machine/small-vm.c
	@mkdir -p $(@D)
	$(CC) -std=gnu11 -O2 $(WARNINGS) -m32 -mgeneral-regs-only -ffreestanding \
	  -fno-pie -fno-stack-protector -nostdlib -static \
	  -Wl,-Ttext-segment=0x100000 -o $@ $<

$(BUILD)/tests/bench/nbdkit-%-plugin.so: $(BUILD)/tests/bench/%-plugin.o \
	  $(BUILD)/liblun.a $(BUILD)/libcommon.a
	$(LINK) -shared -Wl,-Bsymbolic -o $@ $^ \
	  $(call pkg_libs,$(DEPS_lun) $(DEPS_common))

$(BUILD)/tests/bench/requests: $(BUILD)/tests/bench/requests.o $(LIBS)
	$(LINK) -o $@ $< -Wl,--start-group $(LIBS) -Wl,--end-group \
	  $(call pkg_libs,$(filter-out nbdkit,$(DEPS_all)))

$(BUILD)/tests/bench/%: $(BUILD)/tests/bench/%.o $(BUILD)/libcommon.a
	$(LINK) -o $@ $^ $(call pkg_libs,openssl $(DEPS_common))

$(BUILD)/man/%: %.pod $(BUILD)/flags
	@mkdir -p $(@D)
	pod2man --section=$(subst .,,$(suffix $*)) --name=$(basename $*) \
	  --center="detour" --release="$(VERSION)" $< $@
vpath %.pod $(sort $(dir $(PODS)))

.PHONY: tests
tests: all $(UNIT) $(TOOLS)

# TAP everywhere.  T=PATTERN runs the tests whose file name holds it.
# The longest, and some that have a near relative: only in make fault, or by name.
LONG      = $(if $(T),,tests/fault/vm-restart.sh tests/fault/vm-partitions.sh \
	      tests/fault/many.sh tests/fault/cluster-deaths.sh \
	      tests/fault/certificates-in-time.sh tests/fault/slow-paths.sh \
	      tests/fault/random.sh tests/fault/many-luns.sh \
	      tests/fault/suspended.sh tests/fault/one-way.sh \
	      tests/fault/plugin-deaths.sh tests/fault/ublk.sh \
	      tests/fault/ublk-deaths.sh tests/fault/big-packets.sh)
SCRIPTS   = $(sort $(wildcard tests/cli/*.sh tests/fault/*.sh tests/lab/*.sh \
	      tests/model/*.sh))
CHECKED   = $(foreach t,$(UNIT) $(filter-out %/lib.sh $(LONG),$(SCRIPTS)),\
	      $(if $(T),$(if $(findstring $(T),$(t)),$(t)),$(t)))
# The ghost tests show first that they find a ghost: without the rule.
GHOSTS    := $(wildcard tests/fault/ghost-*.sh)
SEAMED    := $(GHOSTS) tests/fault/drain-limit.sh tests/fault/restart-points.sh \
	     tests/fault/plugin-deaths.sh tests/fault/ublk.sh \
	     tests/fault/ublk-deaths.sh $(wildcard tests/lab/*.sh)
.PHONY: rules ghosts
rules:
	$(MAKE) BUILD=$(BUILD)/rules RULES=1 all
ghosts: all rules $(TOOLS)
	BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) TEST_TIMEOUT=7200 \
	  GHOST_ROUNDS=$(or $(GHOST_ROUNDS),50) \
	  prove --exec tests/run-one --timer $(PROVE_FLAGS) \
	  $(foreach t,$(GHOSTS),$(if $(T),$(if $(findstring $(T),$(t)),$(t)),$(t)))

.PHONY: check
check: all $(TOOLS) $(filter $(UNIT),$(CHECKED)) \
       $(if $(filter $(SEAMED),$(CHECKED)),rules)
	BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) \
	  HARNESS_RULESFILE=tests/rules.yml \
	  prove --jobs=3 --exec tests/run-one --timer $(PROVE_FLAGS) $(CHECKED)

# Every fault scenario, in full, and a table, which docs/failures.md keeps; T=
# as for check.
FAULTS    = $(foreach t,$(sort $(wildcard tests/fault/*.sh)),\
	      $(if $(T),$(if $(findstring $(T),$(t)),$(t)),$(t)))
.PHONY: fault
fault: all $(TOOLS) $(if $(filter $(SEAMED),$(FAULTS)),rules)
	BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) FAULT_ALL=1 \
	  TEST_TIMEOUT=3600 \
	  tests/run-faults $(if $(T),,-o docs/failures.md) $(FAULTS)

# A SAN and three hosts with the kernel's multipath, in guests; T="NAME..." runs
# these scenarios, LATE= how many late writes, LAB_SLOW= for a busy machine.
# Those on /dev/detour/NAME run once for each LAB_DRIVER=.
.PHONY: lab
lab: all rules $(TOOLS) $(SMALL_VM)
	status=0; for driver in $(or $(LAB_DRIVER),nbd ublk); do \
	  BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) LAB_DOCS=1 \
	  LAB_DRIVER=$$driver tests/lab/lab $(T) || status=1; done; exit $$status

.PHONY: model model-large
model:
	MODEL_FAULTS=3 bash tests/model/check.sh
model-large:
	bash tests/model/check.sh large

.PHONY: demo
demo: all $(TOOLS)
	BUILD=$(abspath $(BUILD)) tests/demo/demo

# Faults at random; SEED= repeats a choice, RANDOM_SECONDS= is how long.
# soak is the same by another name: T= is how long, in seconds.
.PHONY: random soak
soak: RANDOM_SECONDS = $(or $(T),600)
random soak: all $(TOOLS)
	BUILD=$(abspath $(BUILD)) SANITIZE=$(SANITIZE) \
	  RANDOM_SECONDS=$(or $(RANDOM_SECONDS),600) TEST_TIMEOUT=86400 \
	  prove --exec tests/run-one --timer --verbose tests/fault/random.sh

# B="NAME..." runs those whose name holds one of the words.
.PHONY: bench
bench: all rules $(TOOLS) $(BENCH)
	BUILD=$(abspath $(BUILD)) tests/bench/bench $(B)

.PHONY: asan tsan check-valgrind
asan:
	$(MAKE) BUILD=$(BUILD)/asan SANITIZE=address,undefined check
tsan:
	TSAN_OPTIONS="suppressions=$(CURDIR)/tests/lib/tsan.supp $(TSAN_OPTIONS)" \
	  $(MAKE) BUILD=$(BUILD)/tsan SANITIZE=thread check
check-valgrind: tests
	BUILD=$(abspath $(BUILD)) VALGRIND=1 \
	  prove --exec tests/run-one --timer $(PROVE_FLAGS) $(UNIT)

PLUGINDIR = $(DESTDIR)$(shell pkg-config --variable=plugindir nbdkit)
SHARE     = $(DESTDIR)$(PREFIX)/share
.PHONY: install uninstall
install: all
	install -D -m 755 $(PLUGIN) $(PLUGINDIR)/nbdkit-detour-plugin.so
	install -D -m 755 -t $(DESTDIR)$(PREFIX)/sbin \
	  $(PROXY) $(DEVICE) $(HEALTH) $(CTL) deploy/detour-pki
	install -D -m 644 -t $(SHARE)/bash-completion/completions \
	  deploy/completion/detourctl
	install -D -m 644 -t $(SHARE)/zsh/site-functions deploy/completion/_detourctl
	install -D -m 644 -t $(SHARE)/fish/vendor_completions.d \
	  deploy/completion/detourctl.fish
	for page in $(PAGES); do install -D -m 644 $$page \
	  $(SHARE)/man/man$${page##*.}/$${page##*/}; done
	install -D -m 644 -t $(SHARE)/doc/detour LICENSE NEWS.md README.md
	install -D -m 644 -t $(SHARE)/doc/detour/docs $(wildcard docs/*.md)
	install -D -m 644 -t $(SHARE)/doc/detour/docs/pictures docs/pictures/*
	deploy/install-units "$(DESTDIR)" "$(PREFIX)"

# What install would put there now; configuration and state stay.
uninstall: all
	rm -rf $(BUILD)/installed
	$(MAKE) --silent install DESTDIR=$(abspath $(BUILD))/installed
	cd $(BUILD)/installed && find . -type f -printf '$(DESTDIR)/%P\n' | xargs rm -fv
	cd $(BUILD)/installed && find . -depth -type d -path '*/detour*' \
	  -printf '$(DESTDIR)/%P\n' | while read -r folder; do \
	  [ ! -d "$$folder" ] || rmdir --ignore-fail-on-non-empty "$$folder"; done

.PHONY: deb rpm
deb rpm:
	deploy/make-$@ "$(BUILD)"

.PHONY: deps format lint shellcheck clean help
deps:
	deploy/install-deps
# What came after the first release; clang-tidy wants to see what the compiler does.
lint:
	BUILD=$(BUILD) .ci/lint $(DEFINES) -std=gnu11
format:
	clang-format -i $(wildcard */*.[ch] */*/*.[ch])
shellcheck:
	shellcheck $(wildcard tests/*/*.sh tests/lab/*/*.sh) tests/run-one \
	  tests/lab/lab $(addprefix tests/lab/machine/,init obey start files array paths ocfs2) \
	  tests/run-faults tests/lib/vm-init tests/demo/demo \
	  tests/bench/bench deploy/install-deps deploy/install-units \
	  deploy/detour-pki deploy/check_detour deploy/completion/detourctl \
	  $(wildcard deploy/ha/*) tests/lib/node tests/lib/fence_lab .ci/run
clean:
	rm -rf $(BUILD)
help:
	@echo 'make            build plugin, proxy, detour-health, detourctl, man pages'
	@echo 'make demo       a SAN and three hosts in network namespaces: lose'
	@echo '                paths, a peer, a network, under a verifying load'
	@echo 'make check      all tests but the longest, which make fault has'
	@echo '                (T=WORD: those whose name holds WORD)'
	@echo 'make fault      every fault scenario in full, with real VMs; a table'
	@echo 'make lab        a SAN and three hosts with kernel multipath, in guests'
	@echo '                (T="NAME...", LATE=N, LAB_SLOW=N on a busy machine)'
	@echo 'make random     ten minutes of random faults (SEED=N, RANDOM_SECONDS=N)'
	@echo 'make soak       the same: T=SECONDS, SEED=N'
	@echo 'make model      the fencing rules, searched by Spin; model-large: more'
	@echo 'make ghosts     old writes that come out late, 50 rounds of each case'
	@echo 'make asan tsan  the same under the sanitizers'
	@echo 'make check-valgrind   unit tests under valgrind'
	@echo 'make bench      speed beside other servers (B=WORD: those whose name'
	@echo '                holds WORD), docs/performance.md; under 30 minutes'
	@echo 'make install    DESTDIR= PREFIX=/usr/local; make uninstall: the same'
	@echo 'make deb        Debian packages, in build/deb'
	@echo 'make rpm        Fedora and RHEL packages, in build/rpm'
	@echo 'make deps       install what is missing, with apt or dnf'
	@echo 'make lint       clang-tidy, shellcheck and mypy on newer files'
	@echo 'make format shellcheck clean help'

-include $(shell find $(BUILD) -path $(BUILD)/debian -prune -o \
	   -name '*.d' -type f -print 2>/dev/null)
.SECONDARY:
