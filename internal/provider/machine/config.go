package machine

import (
	"encoding/json"
	"flag"
	"io"
	"time"
)

// Config contains the host's settings for a machine. A change to these settings does not restart
// the machine, whereas a change to the [Spec] does.
type Config struct {
	// Dir is the guest's directory.
	Dir string
	// Agent is the path of infra-guest.
	Agent string
	// Limits restrict the machine's network and disk.
	Limits Limits
	// Published is a directory with an entry for each port of the host that leads to a guest. The
	// machine can connect to those ports. If Published is "", the machine cannot reach other
	// guests.
	Published string
	// Denied is the directory that contains [DeniedFile]. If Denied is "", only the default
	// restrictions apply.
	Denied string
	// StopTimeout is how long the machine may take to shut down before it is killed.
	StopTimeout time.Duration
	// Log receives the helper's own messages.
	Log io.Writer `json:"-"`
}

// AddFlags defines the flags that set the fields.
func (c *Config) AddFlags(flags *flag.FlagSet) {
	flags.StringVar(&c.Dir, "dir", "", "`directory` of the guest, which contains "+File)
	flags.StringVar(&c.Agent, "agent", "infra-guest", "`path` of the agent to install in the guest")
	flags.StringVar(&c.Published, "published", "", "`directory` that lists the host's ports that lead to guests")
	flags.StringVar(&c.Denied, "denied", "", "`directory` with "+DeniedFile+", which lists the destinations that the guest must not reach")
	flags.DurationVar(&c.StopTimeout, "stop-timeout", 8*time.Second, "how long the guest may take to shut down after SIGTERM")
	flags.Func("limits", "network and disk limits in `JSON`", func(s string) error { return json.Unmarshal([]byte(s), &c.Limits) })
}
