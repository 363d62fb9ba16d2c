//go:build linux

package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/cloudinit"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

// step is one unit of work in a plan. Its name identifies it in the journal, and is the same each
// time the plan is parsed.
type step struct {
	name string
	// once is true if the step runs a user program, and therefore must not be retried.
	once bool
	// do runs the step. The argument named again is true if an earlier attempt was interrupted.
	do func(ctx context.Context, again bool) error
}

// steps returns the steps of a plan, in the order that cloud-init uses.
func (s *Setup) steps(plan *userdata.Plan) []step {
	var steps []step
	add := func(wanted bool, name string, once bool, do func(context.Context, bool) error) {
		if wanted {
			steps = append(steps, step{name, once, do})
		}
	}
	simple := func(f func() error) func(context.Context, bool) error {
		return func(context.Context, bool) error { return f() }
	}
	files := func(later bool) {
		for i, file := range plan.Files {
			add(file.Defer == later, "write_files["+strconv.Itoa(i)+"]", false, func(_ context.Context, again bool) error { return writeFile(file, again) })
		}
	}
	for _, problem := range plan.Invalid {
		add(true, problem, false, simple(func() error { return fmt.Errorf("%w: %s", userdata.ErrUnusable, problem) }))
	}
	add(plan.CloudInit != nil, defaultUserStep, false, s.removeDefaultUser)
	add(plan.CloudInit != nil, "per-once scripts", false, simple(cloudinit.RenewPerOnce))
	add(len(plan.BootCommands) > 0, "bootcmd", true, func(ctx context.Context, _ bool) error {
		return s.forBoot().runCommands(ctx, "bootcmd", plan.BootCommands)
	})
	if plan.CloudInit != nil {
		add(len(plan.CloudInit.Users) > 0, "recreated users", false, simple(func() error { return completeRecreatedUsers(plan.CloudInit.Users) }))
		steps = append(steps, s.cloudInitSteps(plan.CloudInit)...)
	}
	files(false)
	add(plan.Hostname != "", "hostname", false, simple(func() error { return SetHostname(plan.Hostname, plan.FQDN) }))
	add(len(plan.Groups) > 0, "groups", false, simple(func() error { return makeGroups(plan.Groups) }))
	add(len(plan.Users) > 0, "users", false, simple(func() error { return s.makeUsers(plan.Users) }))
	add(len(plan.AuthorizedKeys) > 0, "ssh_authorized_keys", false, simple(func() error { return authorizeRoot(plan.AuthorizedKeys) }))
	add(plan.Timezone != "", "timezone", false, simple(func() error { return setTimezone(plan.Timezone) }))
	add(plan.Packages.Update || plan.Packages.Upgrade || len(plan.Packages.Install) > 0, "packages", false, func(ctx context.Context, again bool) error {
		return s.installPackages(ctx, plan.Packages, again)
	})
	files(true)
	for _, script := range plan.Scripts {
		name := "the script " + script.Name
		if script.Commands != nil {
			name = script.Name
		}
		add(true, name, true, func(ctx context.Context, _ bool) error { return s.RunScript(ctx, name, script) })
	}
	add(plan.FinalMessage != "", "final_message", false, simple(func() error { s.finalMessage(plan.FinalMessage); return nil }))
	add(plan.Power != nil, "power_state", false, func(ctx context.Context, _ bool) error { return s.power(ctx, plan.Power) })
	return steps
}

// forBoot returns a Setup with the environment of bootcmd.
func (s *Setup) forBoot() *Setup {
	boot := *s
	boot.Env = slices.Concat(s.Env, []string{"INSTANCE_ID=" + s.InstanceID})
	return &boot
}

func authorizeRoot(keys []string) error {
	root, err := account.Lookup("root")
	if err != nil {
		return err
	}
	return account.Authorize(root, keys)
}

// finalMessage logs final_message, after expanding the variables that cloud-init supports in it.
func (s *Setup) finalMessage(message string) {
	uptime, err := os.ReadFile("/proc/uptime")
	if err != nil {
		uptime = []byte("?")
	}
	seconds, _, _ := strings.Cut(string(uptime), " ")
	values := map[string]string{"uptime": seconds, "timestamp": time.Now().UTC().Format(time.RFC1123Z), "version": "infra-guest", "datasource": "DataSourceNoCloud"}
	s.logf("%s", os.Expand(message, func(name string) string {
		if value, ok := values[strings.ToLower(name)]; ok {
			return value
		}
		return "$" + name
	}))
}

// power requests a shutdown if the condition of power_state is met. The step finishes before the
// guest shuts down.
func (s *Setup) power(ctx context.Context, power *userdata.Power) error {
	if power.Condition != nil {
		var failed *failure
		err := s.Run(ctx, "the condition of power_state", power.Condition...)
		if errors.As(err, &failed) {
			s.logf("the condition of power_state is not met: the guest keeps running")
			return nil
		}
		if err != nil {
			return err
		}
	}
	if power.Message != "" {
		s.logf("%s", power.Message)
	}
	s.End(power)
	return nil
}
