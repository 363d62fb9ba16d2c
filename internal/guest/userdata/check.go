package userdata

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	// maxFindings limits the findings of each kind.
	maxFindings = 5
)

// Validate returns an error if every guest would reject the user data, or if one of its parts has a
// YAML syntax error that cloud-init would also report. ParseForCloudInit leaves those to cloud-init.
func Validate(data []byte) error {
	p := &parser{cloudInit: true, unread: map[string]string{}}
	if _, err := p.parse(data); err != nil {
		return err
	}
	for _, part := range p.decoded {
		if problem, unread := p.unread[part.name]; unread && (&parser{cloudInit: true}).merge(withoutCloudInitSyntax(part.text)) != nil {
			return unusable("%s", problem)
		}
	}
	return nil
}

var (
	// jsonEscape matches the escapes of a slash and of a surrogate. It also matches an escaped
	// backslash, so that its second half does not start a match.
	jsonEscape = regexp.MustCompile(`\\(?:[\\/]|u[dD][89a-fA-F][[:xdigit:]]{2})`)
	// tabStartsBlock matches the header of a block scalar whose text begins with a tab.
	tabStartsBlock = regexp.MustCompile(`([|>][+-]? *(?:#.*)?\n[ \n]* )\t`)
)

// withoutCloudInitSyntax replaces the valid YAML that cloud-init reads, but the agent's parser does not.
func withoutCloudInitSyntax(text []byte) []byte {
	return tabStartsBlock.ReplaceAll(jsonEscape.ReplaceAll(text, []byte("x")), []byte("${1}x"))
}

// Check returns warnings about user data that a guest would reject or partly ignore. If
// hasCloudInit is true, it omits the warnings that apply only to guests without cloud-init. The
// warnings quote keys of the user data, but never values.
func (in *Inspector) Check(data []byte, hasCloudInit bool) []string {
	parse := func(cloudInit bool) (*parser, error) {
		p := &parser{cloudInit: cloudInit}
		return p, in.run(p, func() error { _, err := p.parse(data); return err })
	}
	full, err := parse(true)
	if errors.Is(err, errTooLarge) {
		return nil // the guest has a higher limit
	}
	if err != nil {
		return []string{"the guest will reject it: " + reason(err)}
	}
	var warnings []string
	for _, path := range first(full.plan.Unsupported) {
		warning := fmt.Sprintf("unknown cloud-config key %q is ignored", path)
		if _, similar := lookUpKey(path); similar != "" {
			warning += fmt.Sprintf(": did you mean %q?", similar)
		}
		warnings = append(warnings, warning)
	}
	for _, problem := range first(full.plan.Invalid) {
		warnings = append(warnings, "the guest will fail to apply a part of it: "+problem)
	}
	for _, what := range first(full.ignored) {
		warnings = append(warnings, "the guest ignores "+what)
	}
	agent, err := parse(false)
	warnings = append(warnings, first(slices.Concat(full.advice, without(agent.advice, full.advice)))...)
	if hasCloudInit || errors.Is(err, errTooLarge) {
		return warnings
	}
	if err != nil {
		return append(warnings, "a guest without cloud-init will reject it: "+reason(err))
	}
	for _, problem := range first(without(agent.plan.Invalid, full.plan.Invalid)) {
		warnings = append(warnings, "a guest without cloud-init will fail to apply a part of it: "+problem)
	}
	skipped := without(agent.ignored, full.ignored)
	for _, path := range agent.plan.Unsupported {
		if known, _ := lookUpKey(path); known {
			skipped = append(skipped, path)
		}
	}
	if len(skipped) > 0 {
		list := strings.Join(first(skipped), ", ")
		if more := len(skipped) - maxFindings; more > 0 {
			list += fmt.Sprintf(" and %d more", more)
		}
		warnings = append(warnings, "a guest without cloud-init ignores "+list+": use a virtual machine with a cloud image, or runcmd")
	}
	return warnings
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(others, s) })
}

func first(list []string) []string { return list[:min(len(list), maxFindings)] }

func reason(err error) string { return strings.TrimPrefix(err.Error(), ErrUnusable.Error()+": ") }
