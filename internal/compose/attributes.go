package compose

import (
	"maps"
	"slices"
	"strings"
)

const fileAttributes = "content environment external file labels name template_driver"

// known lists the attributes that Debian 13's Compose 2.26 accepts in each object of a project. In a path, * stands
// for a name that the user chooses. An object without an entry, such as environment, has only such names.
var known = map[string]string{
	"":                       "configs name networks secrets services volumes",
	"configs.*":              fileAttributes,
	"secrets.*":              fileAttributes + " driver driver_opts",
	"volumes.*":              "driver driver_opts external labels name",
	"networks.*":             "attachable driver driver_opts enable_ipv6 external internal ipam labels name",
	"networks.*.ipam":        "config driver options",
	"networks.*.ipam.config": "aux_addresses gateway ip_range subnet",
	"services.*": `annotations attach blkio_config cap_add cap_drop cgroup cgroup_parent command configs container_name cpu_count
		cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset credential_spec depends_on deploy
		device_cgroup_rules devices dns dns_opt dns_search domainname entrypoint environment expose external_links extra_hosts
		group_add healthcheck hostname image init ipc isolation labels links logging mac_address mem_limit mem_reservation
		mem_swappiness memswap_limit network_mode networks oom_kill_disable oom_score_adj pid pids_limit platform ports privileged
		profiles read_only restart runtime scale secrets security_opt shm_size stdin_open stop_grace_period stop_signal storage_opt
		sysctls tmpfs tty ulimits user userns_mode uts volumes volumes_from working_dir`,
	"services.*.blkio_config":                  "device_read_bps device_read_iops device_write_bps device_write_iops weight weight_device",
	"services.*.depends_on.*":                  "condition required restart",
	"services.*.deploy":                        "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config",
	"services.*.deploy.resources":              "limits reservations",
	"services.*.deploy.resources.limits":       "cpus memory pids",
	"services.*.deploy.resources.reservations": "cpus devices generic_resources memory",
	"services.*.deploy.restart_policy":         "condition delay max_attempts window",
	"services.*.healthcheck":                   "disable interval retries start_interval start_period test timeout",
	"services.*.logging":                       "driver options",
	"services.*.networks.*":                    "aliases ipv4_address ipv6_address link_local_ips mac_address priority",
	"services.*.ports":                         "app_protocol host_ip mode name protocol published target",
	"services.*.volumes":                       "bind consistency read_only source target tmpfs type volume",
	"services.*.volumes.bind":                  "create_host_path propagation selinux",
	"services.*.volumes.tmpfs":                 "mode size",
	"services.*.volumes.volume":                "nocopy subpath",
}

// unknownAttribute returns the path of an attribute that the guest's Compose rejects, or "". The pattern is the
// value's key in known.
func unknownAttribute(value any, pattern string) string {
	if items, isList := value.([]any); isList {
		for _, item := range items {
			if found := unknownAttribute(item, pattern); found != "" {
				return found
			}
		}
	}
	fields, _ := value.(object)
	attributes, fixed := known[pattern]
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		inner := pattern + ".*"
		if fixed {
			if !slices.Contains(strings.Fields(attributes), key) {
				return key
			}
			inner = strings.TrimPrefix(pattern+"."+key, ".")
		}
		if found := unknownAttribute(fields[key], inner); found != "" {
			return key + "." + found
		}
	}
	return ""
}
