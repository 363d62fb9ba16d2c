package console

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

const (
	usageInterval = 3 * time.Second
	// maxSample limits the output of usageScript, in bytes.
	maxSample = 32 << 10
	// usageScript prints lines that consist of a name and values. It works with every version of the agent.
	usageScript = `cat /proc/meminfo; head -n 1 /proc/stat; echo uptime $(cat /proc/uptime); echo cores $(nproc)
echo disk $(df -Pk / | tail -n 1); sed -n 's/^PRETTY_NAME=/system /p' /etc/os-release
cd /sys/fs/cgroup && cat cpu.stat memory.stat && echo quota $(cat cpu.max) && echo memory $(cat memory.max memory.current)`
)

// sample is the untrusted output of usageScript, by the first word of each line.
type sample map[string][]string

func parseSample(output string) sample {
	s := sample{}
	for line := range strings.Lines(output) {
		if words := strings.Fields(line); len(words) > 0 {
			s[words[0]] = words[1:]
		}
	}
	return s
}

// sum adds columns of a line. A value that is missing or implausible counts as zero.
func (s sample) sum(name string, columns ...int) (sum float64) {
	for _, i := range columns {
		if i >= len(s[name]) {
			continue
		}
		if n, _ := strconv.ParseFloat(s[name][i], 64); n > 0 && n < 1e15 {
			sum += n
		}
	}
	return sum
}

// cpu returns the seconds of work so far, and the number of cores. A container's limit takes
// precedence, because its /proc describes the host.
func (s sample) cpu() (seconds, cores float64) {
	if quota, period := s.sum("quota", 0), s.sum("quota", 1); quota >= 1 && period >= 1 {
		return s.sum("usage_usec", 0) / 1e6, quota / period
	}
	const user, nice, system, irq, softIRQ = 0, 1, 2, 5, 6
	return s.sum("cpu", user, nice, system, irq, softIRQ) / 100, s.sum("cores", 0)
}

func (s sample) memory() (used, total float64) {
	if limit := s.sum("memory", 0); limit > 0 {
		return s.sum("memory", 1) - s.sum("inactive_file", 0), limit
	}
	total = 1024 * s.sum("MemTotal:", 0)
	return total - 1024*s.sum("MemAvailable:", 0), total
}

func percent(part, whole float64) int { return int(math.Round(100 * min(max(part/whole, 0), 1))) }

func sizeMeter(label string, used, total float64) Meter {
	if total == 0 {
		return Meter{Label: label, Text: "unknown"}
	}
	return Meter{Label: label, Percent: percent(used, total), Text: units.FormatSize(int64(max(used, 0))) + " of " + units.FormatSize(int64(total))}
}

// since returns the usage between an earlier sample and this one, for a guest with the given isolation.
func (s sample) since(earlier sample, isolation string) Usage {
	cpu := Meter{Label: "CPU", Text: "unknown"}
	before, _ := earlier.cpu()
	seconds, cores := s.cpu()
	if capacity := cores * (s.sum("uptime", 0) - earlier.sum("uptime", 0)); capacity > 0 {
		cpu.Percent = percent(seconds-before, capacity)
		cpu.Text = fmt.Sprintf("%d%% of %.4g CPU", cpu.Percent, cores)
	}
	used, total := s.memory()
	memory := sizeMeter("Memory", used, total)
	if sharesKernel := isolation == "container" || isolation == "process"; sharesKernel && s.sum("memory", 0) == 0 {
		cpu.Text, memory.Text = cpu.Text+" on the host", memory.Text+" on the host"
	}
	return Usage{
		System: text(printable.Truncate(strings.Trim(strings.Join(s["system"], " "), `"'`), 80)),
		Meters: []Meter{cpu, memory, sizeMeter("Disk", 1024*s.sum("disk", 2), 1024*s.sum("disk", 1))},
	}
}

func takeSample(ctx context.Context, conn *guestclient.Client) (sample, error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // This interrupts every call that waits for the guest.
	session, err := conn.NewSession()
	if err != nil {
		return nil, err
	}
	defer session.Close() //nolint:errcheck // the output has been read
	out, err := session.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := session.Start("sh -c " + printable.ShellQuote(usageScript)); err != nil {
		return nil, err
	}
	output, err := io.ReadAll(io.LimitReader(out, maxSample))
	return parseSample(string(output)), err
}

// usage sends a guest's use of CPU, memory and disk until the page disconnects.
func (s *Server) usage(ctx context.Context, r *http.Request, page *socket) error {
	page.listen(nil)
	release, err := acquire(s.overviews, "overviews")
	if err != nil {
		return err
	}
	defer release()
	g, err := s.readQuery(ctx, r)
	if err != nil {
		return err
	}
	conn, err := s.login(ctx, g, "")
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the stream has ended
	latest, err := takeSample(ctx, conn)
	for pause := usageInterval / 10; err == nil; pause = usageInterval {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
		earlier := latest
		if latest, err = takeSample(ctx, conn); err == nil {
			err = page.send(latest.since(earlier, g.Platform.Isolation))
		}
	}
	return ended("the guest has stopped answering")
}
