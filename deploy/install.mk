# SPDX-License-Identifier: BSD-3-Clause
# Installs and packages what was built; the Makefile includes it.

PLUGINDIR = $(DESTDIR)$(shell pkg-config --variable=plugindir nbdkit)
SBINDIR  ?= $(PREFIX)/sbin
SHARE     = $(DESTDIR)$(PREFIX)/share
SITE_TEST = $(PREFIX)/libexec/detour/site-test
# Scripts that print the version: installed, they report the commit as well.
STAMPED   = $(SBINDIR)/detour-pki $(SBINDIR)/detour-move-vm $(SBINDIR)/detour-fix-pool \
            $(SITE_TEST)/detour-site-test \
            $(PREFIX)/lib/nagios/plugins/check_detour $(PREFIX)/share/detour/vm-hook \
            $(addprefix $(or $(filter /usr/bin,$(SBINDIR)),/usr/sbin)/,\
              detour-vm-hook fence_detour)
# An upgrade does not attach the hook, because an administrator may have removed the link.
INSTALLED = $(wildcard $(SHARE)/detour/vm-hook)
.PHONY: install uninstall
install: all
	[ -n "$(DESTDIR)" ] || deploy/check-upgrade
	install -D -m 755 $(PLUGIN) $(PLUGINDIR)/nbdkit-detour-plugin.so
	install -D -m 755 -t $(DESTDIR)$(SBINDIR) \
	  $(PROXY) $(DEVICE) $(KEEPER) $(HEALTH) $(CTL) deploy/detour-pki
	install -D -m 755 -t $(DESTDIR)$(SITE_TEST) $(BLOCKCHECK) deploy/site-test/detour-site-test
	install -D -m 644 -t $(DESTDIR)$(SITE_TEST)/site_test deploy/site-test/site_test/*.py
	ln -sfr $(DESTDIR)$(SITE_TEST)/detour-site-test $(DESTDIR)$(SBINDIR)
	install -D -m 644 -t $(SHARE)/bash-completion/completions \
	  deploy/completion/detourctl
	install -D -m 644 -t $(SHARE)/zsh/site-functions deploy/completion/_detourctl
	install -D -m 644 -t $(SHARE)/fish/vendor_completions.d \
	  deploy/completion/detourctl.fish
	for page in $(PAGES); do install -D -m 644 $$page \
	  $(SHARE)/man/man$${page##*.}/$${page##*/}; done
	deploy/install-manual $(SHARE)/doc/detour
	install -m 644 -t $(SHARE)/doc/detour LICENSE
	deploy/install-units "$(DESTDIR)" "$(PREFIX)" "$(SBINDIR)"
	sed -i 's/$(subst .,\.,$(VERSION))/$(REPORTED)/' $(addprefix $(DESTDIR),$(STAMPED))
	$(if $(DESTDIR)$(INSTALLED),,deploy/ha/vm-hook --attach)

# What install would put there now; configuration and state stay.
uninstall: all
	DESTDIR=$(DESTDIR) deploy/ha/vm-hook --detach
	rm -rf $(BUILD)/installed
	$(MAKE) --silent install DESTDIR=$(abspath $(BUILD))/installed
	cd $(BUILD)/installed && find . ! -type d -printf '$(DESTDIR)/%P\n' | xargs rm -fv
	cd $(BUILD)/installed && find . -depth -type d -path '*/detour*' \
	  -printf '$(DESTDIR)/%P\n' | while read -r folder; do \
	  [ ! -d "$$folder" ] || rmdir --ignore-fail-on-non-empty "$$folder"; done

.PHONY: dist deb rpm
dist:
	@git diff --quiet HEAD || { echo 'make dist packs HEAD: commit first' >&2; exit 1; }
	@mkdir -p $(BUILD) && echo $(REPORTED) >$(BUILD)/.version && chmod 644 $(BUILD)/.version
	@git -c tar.umask=022 -c tar.tar.gz.command='gzip -9n' archive --prefix=detour-$(REPORTED)/ \
	  --add-file=$(BUILD)/.version -o $(BUILD)/detour-$(REPORTED).tar.gz HEAD
	@sha256sum $(BUILD)/detour-$(REPORTED).tar.gz

deb rpm:
	deploy/make-$@ "$(BUILD)"
