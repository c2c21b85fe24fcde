/* SPDX-License-Identifier: BSD-3-Clause */
/* Does Proxmox VE's firewall have a rule for detour's ports?
 *
 * Established connections survive when the firewall is turned on, so without a
 * rule failover breaks only later.  Sources and the order of rules are not
 * judged: check_peers on the other hosts finds what they block.
 *
 * source: pve-firewall(8), "Configuration Files" */
#include <ctype.h>

#include "ctl/check/check.h"
#include "ctl/system/text.h"

/* Adds each line to the list of its section, in lower case and without its
 * comment. */
static void
read_sections(json_t *sections, const char *sysroot, const char *path)
{
    TEXT *file = text_read("%s%s", sysroot, path);
    char *text = file, *line;
    json_t *lines = NULL;

    for (char *c = file; c && *c; c++)
        *c = (char)(*c == '\n' || !isspace((unsigned char)*c)
                        ? tolower((unsigned char)*c)
                        : ' ');
    while ((line = strsep(&text, "\n"))) {
        line[strcspn(line, "#")] = '\0';
        line += strspn(line, " ");
        if (*line == '[') {
            line[strcspn(line, "]")] = '\0';
            lines = json_array();
            if (json_object_set_new(sections, line + 1, lines) < 0)
                lines = NULL;
        } else {
            json_array_append_new(lines, json_string(line));
        }
    }
}

static bool
has_option(const json_t *sections, const char *regex)
{
    TEXT_EACH(line, json_object_get(sections, "options"))
        if (text_matches(regex, line))
            return true;
    return false;
}

/* list is ports and ranges, such as "22,10810:10811". */
static bool
has_port(const char *list, unsigned long port)
{
    char *end;

    for (;; list = end + 1) {
        unsigned long first = strtoul(list, &end, 10);
        unsigned long last = *end == ':' ? strtoul(end + 1, &end, 10) : first;

        if (first <= port && port <= last)
            return true;
        end += strcspn(end, ", ");
        if (*end != ',')
            return false;
    }
}

static bool
has_rule(const json_t *rules, unsigned port)
{
    TEXT_EACH(rule, rules) {
        const char *ports = strstr(rule, "-dport ");

        if (text_matches("^in +accept( |$)", rule) &&
            (!text_matches("-(p|proto) ", rule) ||
             text_matches("-(p|proto) (tcp|6)( |$)", rule)) &&
            (!ports || has_port(ports + strlen("-dport "), port)))
            return true;
    }
    return false;
}

/* Groups are defined in the cluster's file, and contain no groups. */
static bool
accepts(const json_t *sections, const json_t *cluster, unsigned port)
{
    const json_t *rules = json_object_get(sections, "rules");

    TEXT_EACH(rule, rules) {
        char name[32] = "";
        TEXT *group = sscanf(rule, "group %31s", name) == 1
                          ? text_format("group %s", name)
                          : NULL;

        if (group && has_rule(json_object_get(cluster, group), port))
            return true;
    }
    return has_rule(rules, port);
}

void
check_firewall(struct check *k)
{
    const struct config *c = k->config;
    const unsigned ports[] = {c->self->port, c->health.at.port};
    json_auto_t *cluster = json_object();
    json_auto_t *host = json_object();

    read_sections(cluster, k->sysroot, "/etc/pve/firewall/cluster.fw");
    read_sections(host, k->sysroot, "/etc/pve/local/host.fw");
    if (!has_option(cluster, "^enable: *[1-9]") ||
        has_option(cluster, "^policy_in: *accept") ||
        has_option(host, "^enable: *0"))
        return;
    for (size_t i = 0; i < sizeof ports / sizeof *ports; i++) {
        TEXT *advice = text_format(
            "Add \"IN ACCEPT -p tcp -dport %u\" under [RULES] in "
            "/etc/pve/firewall/cluster.fw, with a -source for the peers.",
            ports[i]);

        if (ports[i] && !accepts(cluster, cluster, ports[i]) &&
            !accepts(host, cluster, ports[i]))
            check_named(
                k, "firewall", CHECK_PROBLEM, "firewall", advice,
                "Proxmox VE's firewall drops new connections to port %u, "
                "which the peers need.",
                ports[i]);
    }
}
