package userdata

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// kind is a format of user data. It is recognized by the first line of the text or by the MIME
// type.
type kind struct {
	prefix, mime string
	// remedy is the advice to show if the agent does not support the format. It is empty for
	// supported formats.
	remedy string
}

const (
	shellScript = "text/x-shellscript"
	upstartJob  = "text/upstart-job" // cloud-init no longer supports it
)

// kinds lists cloud-init's formats. If one prefix begins with another, the longer prefix comes
// first.
var kinds = []kind{
	{prefix: "#!", mime: shellScript},
	{prefix: "#cloud-config-archive", mime: "text/cloud-config-archive", remedy: "send its parts as a MIME message"},
	{prefix: "#cloud-config-jsonp", mime: "text/cloud-config-jsonp", remedy: "write the result as #cloud-config"},
	{prefix: "#cloud-config", mime: "text/cloud-config"},
	{prefix: "#cloud-boothook", mime: "text/cloud-boothook", remedy: "put its commands into bootcmd"},
	{prefix: "#include-once", mime: "text/x-include-once-url", remedy: "include the content of the URLs directly"},
	{prefix: "#include", mime: "text/x-include-url", remedy: "include the content of the URLs directly"},
	{prefix: "#part-handler", mime: "text/part-handler", remedy: "send the handler's output instead"},
	{prefix: "#upstart-job", mime: upstartJob, remedy: "start the service in runcmd"},
	{prefix: "## template:", mime: "text/jinja2", remedy: "render the template before you send it"},
	{prefix: "#ps1", remedy: "it is for Windows: write a shell script"},
	{mime: "text/x-shellscript-per-boot", remedy: "use text/x-shellscript, which runs once"},
}

// runOnceTypes are additional MIME types of scripts that run once.
var runOnceTypes = []string{"text/x-shellscript-per-instance", "text/x-shellscript-per-once"}

// Parse parses user data. Its errors wrap ErrUnusable, and never quote values from the user data,
// which may be secret.
func Parse(data []byte) (*Plan, error) {
	return new(parser).parseForGuest(data)
}

func sortScripts(scripts []Script) {
	slices.SortStableFunc(scripts, func(a, b Script) int { return strings.Compare(a.Name, b.Name) })
}

// These limits apply to the names of scripts and of unsupported keys, which appear in the guest's
// status.
const (
	maxName        = 240
	maxUnsupported = 100
)

type parser struct {
	budget  budget
	depth   int             // the nesting depth of the current MIME part
	scripts map[string]bool // names in use
	plan    Plan
	parts   int // the number of parts with content, which is used in default part names
	bodies  int // the number of all parts, including multipart containers
	// mergeHow contains the rules for merging the current part into earlier parts. If it is empty,
	// the current part's values win.
	mergeHow string
	config   *mapping // all #cloud-config parts, merged; nil if there are none
	advice   []string // warnings for Check

	cloudInit bool // true if the guest has cloud-init
	opaque    bool // see CloudInit.Opaque
	decoded   []decodedPart
	ignored   []string // what is skipped without an error
	// unread maps the names of parts to their syntax errors. It is nil unless cloud-init will read the user data.
	unread map[string]string
}

func (p *parser) parse(data []byte) (*Plan, error) {
	if len(data) > maxSize {
		return nil, unusable("%w", errTooLarge)
	}
	p.scripts = map[string]bool{}
	if err := p.part(data, "", "user-data"); err != nil {
		return nil, err
	}
	read := p.cloudConfig
	if p.cloudInit {
		read = p.delegate
	}
	if err := read(); err != nil {
		return nil, err
	}
	if err := p.requireWork(); err != nil {
		return nil, err
	}
	sortScripts(p.plan.Scripts)
	return &p.plan, nil
}

// parseForGuest is like parse, but also lists the ignored input in Plan.Unsupported.
func (p *parser) parseForGuest(data []byte) (*Plan, error) {
	plan, err := p.parse(data)
	for _, what := range p.ignored {
		p.unsupported("%s", what)
	}
	return plan, err
}

// part reads one part of the user data. If the MIME type is empty or generic, the format is
// detected from the content.
func (p *parser) part(data []byte, mime, name string) error {
	text, err := p.budget.decode(data)
	if err != nil {
		return err
	}
	if len(text) == 0 {
		return nil
	}
	if isMessage(text) {
		return p.message(text)
	}
	before := len(p.decoded)
	if err = p.content(text, mime, name); err != nil {
		p.decoded = p.decoded[:before]
	}
	return p.skipPart(name, err)
}

// content reads a decoded part that contains no other parts.
func (p *parser) content(text []byte, mime, name string) error {
	if slices.Contains(runOnceTypes, mime) {
		mime = shellScript
	}
	if actual, err := kindOf(text, ""); mime == shellScript && err == nil { // cloud-init detects the format of such a part from its content
		mime = actual.mime
	}
	k, err := kindOf(text, mime)
	if err != nil && p.opaque && mime != "" { // a part handler can define more types
		k, err = kind{mime: mime}, nil
	}
	if p.depth > 0 && (err != nil || k.mime == "" || k.mime == upstartJob) {
		p.ignore("the part %s with its unknown type", name)
		return nil //nolint:nilerr // cloud-init only warns about such a part
	}
	if err != nil {
		return err
	}
	if !p.cloudInit && p.depth > 0 && k.remedy != "" {
		p.ignore("the part %s (%s: %s)", name, k.name(), k.remedy)
		return nil
	}
	p.decoded = append(p.decoded, decodedPart{mime: k.mime, name: name, mergeHow: p.mergeHow, text: text})
	switch k.mime {
	case shellScript:
		if !bytes.HasPrefix(text, []byte("#!")) {
			return unusable("the script %s does not begin with #! and its interpreter", name)
		}
		p.script(Script{Name: name, Content: text})
		p.decoded[len(p.decoded)-1].name = p.plan.Scripts[len(p.plan.Scripts)-1].Name // script has made this name unique
		return nil
	case "text/cloud-config":
		return p.merge(text)
	}
	if p.cloudInit && k.mime != "" && k.mime != upstartJob {
		p.opaque = true
		return nil
	}
	return unusable("%s is not supported: %s", k.name(), k.remedy)
}

// script adds a script to the plan. If another script has the same name, it appends a number to the
// name.
func (p *parser) script(s Script) {
	for name, i := s.Name, 2; p.scripts[s.Name]; i++ {
		s.Name = fmt.Sprintf("%s-%d", name, i)
	}
	p.scripts[s.Name] = true
	p.plan.Scripts = append(p.plan.Scripts, s)
}

func (k kind) name() string {
	if k.prefix != "" {
		return strings.TrimRight(k.prefix, ":")
	}
	return k.mime
}

func kindOf(text []byte, mime string) (kind, error) {
	for _, k := range kinds {
		if mime != "" && k.mime == mime {
			return k, nil
		}
	}
	if mime != "" && !slices.Contains(generic, mime) {
		return kind{}, unusable("unknown part type %.*q", maxName, mime)
	}
	head := strings.ToLower(string(text[:min(len(text), 100)]))
	head = strings.TrimSpace(strings.TrimPrefix(head, "---")) // some editors put it before #cloud-config
	for _, k := range kinds {
		if k.prefix != "" && strings.HasPrefix(head, k.prefix) {
			return k, nil
		}
	}
	return kind{}, unusable("it begins with neither #! nor #cloud-config")
}

func (p *parser) unsupported(format string, args ...any) {
	name := "and more"
	if len(p.plan.Unsupported) < maxUnsupported {
		name = fmt.Sprintf("%.*s", maxName, fmt.Sprintf(format, args...))
	}
	if !slices.Contains(p.plan.Unsupported, name) {
		p.plan.Unsupported = append(p.plan.Unsupported, name)
	}
}

// advise adds a warning about a problem that does not prevent the user data from being applied.
func (p *parser) advise(format string, args ...any) {
	if len(p.advice) < maxUnsupported {
		p.advice = append(p.advice, fmt.Sprintf(format, args...))
	}
}
