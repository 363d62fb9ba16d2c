package controller

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// If a provider's setting is invalid, the error must name the flag that caused the problem.
func TestFlagsOfProviders(t *testing.T) {
	const whole = "--controllers=hosting --kubernetes-guests-namespace=guests --kubernetes-guests-for=* --kubernetes-guests-agent-image=image"
	for flags, want := range map[string]string{
		whole: "",
		whole + " --kubernetes-guests-restricted --kubernetes-guests-host-users": "remove --kubernetes-guests-host-users",

		whole + " --kubernetes-guests-runtime-class=Kata":    `--kubernetes-guests-runtime-class "Kata": invalid RuntimeClass name`,
		whole + " --kubernetes-guests-for=alice":             `--kubernetes-guests-for "alice": not a handle or a DID`,
		"--controllers=hosting":                              "no provider is enabled: set --qemu-guests-dir",
		"--qemu-guests-address=host":                         `--qemu-guests-address "host": not an IP address`,
		"--qemu-guests-reach=10.1.0.0":                       `--qemu-guests-reach "10.1.0.0": must be a CIDR, such as 10.1.0.0/16`,
		"--kubernetes-guests-namespace=guests":               "requires --kubernetes-guests-for",
		"--qemu-guests-bandwidth=100m":                       `"100m" for "--qemu-guests-bandwidth" flag: the unit m means thousandths`,
		"--qemu-guests-bandwidth=100":                        "--qemu-guests-bandwidth 100B/s: must be from 10kB/s to 1TB/s",
		"--qemu-guests-bandwidth=100Mb":                      "can mean bits or bytes: use a rate such as 10MB/s",
		"--qemu-guests-bandwidth=80Mbit/s --max-price=€5/mo": "",
		"--max-price=$5/mo":                                  `--max-price: price "$5/mo": $ is the sign of several currencies`,
		"--qemu-guests-disk-bandwidth=fast":                  "--qemu-guests-disk-bandwidth",
		"--qemu-guests-disk-iops=-1":                         "--qemu-guests-disk-iops -1: must be from 1",
		"--qemu-guests-max-connections=-1":                   "--qemu-guests-max-connections -1",
		"--qemu-guests-blocked-ports=25,65561":               "--qemu-guests-blocked-ports 65561: must be from 1 to 65535",
		"--qemu-guests-first-uid=1":                          "--qemu-guests-first-uid 1: must be from 1000",
		"--qemu-guests-first-uid=0 --qemu-guests-blocked-ports=0 --qemu-guests-bandwidth=10Mi": "",

		whole + " --kubernetes-guests-storage-class=fast --kubernetes-guests-node-selector=a=b --kubernetes-guests-tolerations=a,b=c:NoExecute": "",

		whole + " --kubernetes-guests-storage-class=Fast":  `--kubernetes-guests-storage-class "Fast": invalid StorageClass name`,
		whole + " --kubernetes-guests-node-selector=a=b/c": `--kubernetes-guests-node-selector "a=b/c": invalid label`,
		whole + " --kubernetes-guests-tolerations=a:Never": `"a:Never": must be KEY[=VALUE][:EFFECT]`,
		"--kubernetes-guests-nameservers=cluster":          "--kubernetes-guests-nameservers",
	} {
		o := NewOptions()
		fs := pflag.NewFlagSet("infra-controller", pflag.ContinueOnError)
		o.AddFlags(fs)
		err := fs.Parse(strings.Fields(flags))
		if err == nil {
			err = o.Validate()
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", flags, err, want)
		}
	}
}
