package console

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUsageFromSamples(t *testing.T) {
	t.Parallel()
	earlier := parseSample("cpu 100 0 100 5000 0 0 0\nuptime 10.0 9\nusage_usec 1000000\nquota max 100000")
	const machine = "MemTotal: 2097152 kB\nMemAvailable: 1572864 kB\ncpu 250 0 150 5200 0 0 0\nuptime 12.0 9\ncores 2\n" +
		"disk /dev/vda 10485760 1048576 9437184 10% /\nsystem \"Debian 13\"\nquota max 100000\nmemory max 5\n"
	require.Equal(t, Usage{"Debian 13", []Meter{{"CPU", "50% of 2 CPU", 50}, {"Memory", "512Mi of 2Gi", 25}, {"Disk", "1Gi of 10Gi", 10}}},
		parseSample(machine).since(earlier, "vm"))

	shared := parseSample(machine).since(earlier, "container")
	require.Equal(t, "512Mi of 2Gi on the host", shared.Meters[1].Text, "under cgroup v1, a container cannot read its limits")

	earlier["quota"] = []string{"50000", "100000"}
	container := parseSample(machine + "usage_usec 1250000\nquota 50000 100000\nmemory 4194304 3145728\ninactive_file 1048576")
	require.Equal(t, []Meter{{"CPU", "25% of 0.5 CPU", 25}, {"Memory", "2Mi of 4Mi", 50}}, container.since(earlier, "container").Meters[:2])

	nonsense := parseSample("MemTotal: NaN\ncpu\nuptime Inf\ncores -1\ndisk x 1e300\nsystem \x1b[2J")
	require.Equal(t, Usage{`\u001b[2J`, []Meter{{"CPU", "unknown", 0}, {"Memory", "unknown", 0}, {"Disk", "unknown", 0}}}, nonsense.since(earlier, ""))
}
