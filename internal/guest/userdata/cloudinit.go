package userdata

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
)

// CloudInit is the part of a plan that the image's cloud-init applies.
type CloudInit struct {
	// UserData is a MIME message for cloud-init.
	UserData []byte
	// Opaque is true if the user data contains parts that only cloud-init can read, such as a template.
	// The rest of the plan is then empty, and comes from [ParseRendered] after cloud-init's first stage.
	Opaque bool
}

// agentKeys are applied by the agent even if the image has cloud-init, which reduces exit codes to 1
// and powers off without waiting for the requester.
var agentKeys = []string{"bootcmd", "runcmd", "final_message", "power_state"}

// ParseForCloudInit is [Parse] for a guest with cloud-init. The plan contains only the commands,
// scripts, final message and power state. Plan.CloudInit contains everything else.
func ParseForCloudInit(data []byte) (*Plan, error) {
	return (&parser{cloudInit: true}).parse(data)
}

// ParseRendered returns the agent's part of opaque user data, from the cloud-config and the scripts
// that cloud-init has produced. The keys of scripts are file names.
func ParseRendered(config []byte, scripts map[string][]byte) (*Plan, error) {
	plan, err := ParseForCloudInit(config)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		plan.Scripts = append(plan.Scripts, Script{Name: safeName(name), Content: scripts[name]})
	}
	// The user has never seen the text to which the line numbers refer.
	for _, script := range append([]Script{{Commands: plan.BootCommands}}, plan.Scripts...) {
		for i := range script.Commands {
			script.Commands[i].Line = 0
		}
	}
	sortScripts(plan.Scripts)
	plan.CloudInit = nil
	return plan, nil
}

// decodedPart is a part of the user data without its encodings.
type decodedPart struct {
	mime, name, mergeHow string
	text                 []byte
}

// delegate reads the agent's keys, and leaves the others to cloud-init.
func (p *parser) delegate() error {
	needed := p.opaque
	if p.config != nil {
		own := &mapping{}
		for _, e := range p.config.entries {
			if slices.Contains(agentKeys, e.key) {
				own.set(e, false)
			} else {
				needed = true
				p.reportUnknownKeys(e)
			}
		}
		p.config = own
	}
	if p.opaque {
		p.plan.Scripts = nil
	} else if err := p.cloudConfig(); err != nil {
		return err
	}
	if needed {
		p.plan.CloudInit = &CloudInit{UserData: p.encodeParts(), Opaque: p.opaque}
	}
	return nil
}

// reportUnknownKeys reports the keys that cloud-init ignores. It leaves the values to cloud-init.
func (p *parser) reportUnknownKeys(e entry) {
	if !slices.Contains(topKeys, e.key) {
		p.unsupported("%s", e.key)
		return
	}
	list, err := items(e.value, e.key, false)
	if err != nil || nestedKeys[e.key] == nil {
		return
	}
	for i, item := range list {
		m, err := toMapping(item, 0)
		if err != nil {
			continue
		}
		if e.key == "users" {
			m.acceptHyphens()
		}
		for _, nested := range m.entries {
			if !slices.Contains(nestedKeys[e.key], nested.key) {
				p.unsupported("%s.%s", indexed(e.key, i), nested.key)
			}
		}
	}
}

// encodeParts returns cloud-init's parts as an ASCII MIME message.
func (p *parser) encodeParts() []byte {
	const boundary = "=-infra-guest-=" // base64 cannot contain it
	var b bytes.Buffer
	fmt.Fprintf(&b, "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=%q\n", boundary)
	for _, part := range p.decoded {
		if part.mime == shellScript && !p.opaque {
			continue
		}
		fmt.Fprintf(&b, "\n--%s\nContent-Type: %s; charset=utf-8\nContent-Disposition: attachment; filename=%q\n", boundary, part.mime, part.name)
		if part.mergeHow != "" {
			fmt.Fprintf(&b, "Merge-Type: %s\n", part.mergeHow)
		}
		fmt.Fprintf(&b, "Content-Transfer-Encoding: base64\n\n%s\n", base64.StdEncoding.EncodeToString(part.text))
	}
	fmt.Fprintf(&b, "--%s--\n", boundary)
	return b.Bytes()
}
