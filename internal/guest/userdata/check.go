package userdata

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// maxChecked limits how far Check expands user data, because the API server calls it for every write.
	maxChecked = 1 << 20
	// maxFindings limits the findings of each kind.
	maxFindings = 5
)

// Validate returns an error if Check warns that the guest will reject the user data. Unlike
// ParseForCloudInit, it does not leave a YAML syntax error for cloud-init to judge.
func Validate(data []byte) error {
	_, err := (&parser{cloudInit: true}).parse(data)
	return err
}

// Check returns warnings about user data that a guest would reject or partly ignore. If
// hasCloudInit is true, it omits the warnings that apply only to guests without cloud-init. The
// warnings quote keys of the user data, but never values.
func Check(data []byte, hasCloudInit bool) []string {
	parse := func(cloudInit bool) (*parser, error) {
		p := &parser{cloudInit: cloudInit, budget: budget{bytes: maxSize - maxChecked}}
		_, err := p.parse(data)
		return p, err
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
