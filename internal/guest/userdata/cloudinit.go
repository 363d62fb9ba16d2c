package userdata

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
)

// CloudInit is the part of a plan that the image's cloud-init applies.
type CloudInit struct {
	// UserData is a MIME message for cloud-init.
	UserData []byte
	// Opaque is true if the user data contains parts that only cloud-init can read, such as a
	// template. In that case, the rest of the plan is empty. The agent gets its steps from
	// [ParseRendered] after cloud-init's first stage has run.
	Opaque bool
	// Files is set only if cloud-init's sole task would be to write these files. The agent can
	// write them much faster than cloud-init.
	Files []File
	// Users lists the users that cloud-init creates. It is empty if the agent cannot read them.
	Users []User

	unread map[string]string // see parser.unread
	parts  int
}

// agentKeys are the cloud-config keys that the agent applies itself, even if the image has
// cloud-init. If cloud-init applied them, it would report every failure as exit code 1, and would
// power the guest off without waiting for the requester.
var agentKeys = []string{"bootcmd", "runcmd", "final_message", "power_state"}

// ParseForCloudInit is [Parse] for a guest with cloud-init. The plan contains only the commands,
// scripts, final message and power state. Plan.CloudInit contains everything else.
func ParseForCloudInit(data []byte) (*Plan, error) {
	p := &parser{cloudInit: true, unread: map[string]string{}}
	return p.parseForGuest(data)
}

// ParseRendered returns the agent's steps for user data that only cloud-init can read; see
// CloudInit.Opaque. Both arguments come from cloud-init's output. The argument config is the
// cloud-config, and scripts maps each script's file name to its content.
func ParseRendered(config []byte, scripts map[string][]byte) (*Plan, error) {
	plan, err := (&parser{cloudInit: true}).parse(config)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		plan.Scripts = append(plan.Scripts, Script{Name: safeName(name), Content: scripts[name]})
	}
	// Drop the line numbers, because they refer to generated text that the user has never seen.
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

// delegate reads the cloud-config keys in agentKeys, and leaves all other keys to cloud-init.
func (p *parser) delegate() error {
	var own, others []entry
	if p.config != nil {
		for _, e := range p.config.entries {
			if slices.Contains(agentKeys, e.key) {
				own = append(own, e)
			} else {
				others = append(others, e)
				p.reportUnknownKeys(e)
			}
		}
	}
	plan := &p.plan
	if p.opaque {
		plan.Scripts, own = nil, nil
	}
	p.config = &mapping{entries: own}
	if err := p.cloudConfig(); err != nil {
		return err
	}
	configuresCloudInit := slices.ContainsFunc(plan.BootCommands, func(c Command) bool { return cloudInitPath.MatchString(c.Text) })
	if p.opaque || len(others) > 0 || configuresCloudInit {
		plan.CloudInit = &CloudInit{UserData: p.encodeParts(), Opaque: p.opaque, unread: p.unread, parts: len(p.decoded)}
		plan.CloudInit.Users = p.declaredUsers(others)
		if !p.opaque && !configuresCloudInit {
			plan.CloudInit.Files = p.plainFiles(others)
		}
	}
	plan.QueriesCloudInit = slices.ContainsFunc(p.decoded, func(part decodedPart) bool { return statusCommand.Match(part.text) })
	return nil
}

var (
	// cloudInitPath matches the paths of files that cloud-init's modules read.
	cloudInitPath = regexp.MustCompile(`/var/lib/cloud/scripts|/etc/cloud/|/etc/skel/`)
	statusCommand = regexp.MustCompile(`cloud-init[\s,"']+status`)
)

// declaredUsers returns the users under the key users, or nil if the agent cannot parse that key.
func (p *parser) declaredUsers(keys []entry) []User {
	trial := &parser{budget: p.budget}
	for _, e := range keys {
		if e.key == "users" && trial.users(e.value, e.key) != nil {
			return nil
		}
	}
	return trial.plan.Users
}

// plainFiles returns the files under the key write_files if the agent can write them without
// cloud-init. Otherwise it returns nil. There are two conditions. First, cloud-init must have no
// other key to apply. Second, the agent must be certain to produce the same files as cloud-init.
func (p *parser) plainFiles(keys []entry) []File {
	configs := slices.DeleteFunc(slices.Clone(p.decoded), func(part decodedPart) bool { return part.mime == shellScript })
	if len(keys) != 1 || keys[0].key != "write_files" || len(configs) != 1 {
		return nil
	}
	trial := &parser{budget: p.budget}
	if trial.files(keys[0].value, keys[0].key) != nil || len(trial.plan.Unsupported)+len(trial.advice) > 0 {
		return nil
	}
	for i := range trial.plan.Files {
		file := &trial.plan.Files[i]
		if !slices.Contains([]string{"", "root:root"}, file.Owner) || cloudInitPath.MatchString(file.Path) {
			return nil
		}
		file.Owner = "root:root"
	}
	return trial.plan.Files
}

// reportUnknownKeys reports the keys that cloud-init ignores. It does not validate values, because
// cloud-init does that.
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
