package userdata

import (
	"errors"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxDelay is the longest delay of a shutdown, in minutes. It is one week.
const maxDelay = 7 * 24 * 60

// power reads power_state, which shuts the guest down after all other steps.
func (p *parser) power(node *yaml.Node, path string) error {
	if node.Tag == "!!null" {
		return nil
	}
	m, err := toMapping(node, 0)
	if err != nil {
		return err
	}
	power := &Power{}
	wanted, mode, delay := true, "", ""
	if err := p.read(m, path, fields{
		"mode": setText(&mode), "delay": setText(&delay), "message": setText(&power.Message),
		"timeout": ignore, // only limits how long to wait for cloud-init itself to exit
		"condition": func(node *yaml.Node, path string) (err error) {
			switch {
			case node.Kind == yaml.SequenceNode:
				power.Condition, err = texts(node, path)
			case isBoolean(node):
				wanted, err = boolean(node, path)
			default:
				var command string
				command, err = text(node, path)
				power.Condition = []string{"/bin/sh", "-c", command}
			}
			return err
		},
	}); err != nil {
		return err
	}
	switch mode {
	case "poweroff", "halt":
	case "reboot":
		power.Reboot = true
	default:
		return unusable("%s, line %d: mode must be poweroff, halt or reboot", path, node.Line)
	}
	if power.DelayMinutes, err = ParseDelay(delay); err != nil {
		return unusable("%s, line %d: %w", path, node.Line, err)
	}
	if wanted {
		p.plan.Power = power
	}
	return nil
}

var errDelay = errors.New("the delay must be now or a number of minutes, such as +5")

// ParseDelay parses a time in the format of shutdown(8), such as now or +5, and returns the delay
// in minutes.
func ParseDelay(delay string) (minutes int, err error) {
	if delay == "" || delay == "now" {
		return 0, nil
	}
	minutes, err = strconv.Atoi(strings.TrimPrefix(delay, "+"))
	if err != nil || minutes < 0 || minutes > maxDelay {
		return 0, errDelay
	}
	return minutes, nil
}
