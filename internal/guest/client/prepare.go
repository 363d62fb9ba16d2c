package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Prepare starts the script of data.prepare unless it has run, and returns its status without waiting.
// A script that a restart has interrupted runs again. A configured guest runs nothing, and is Prepared.
func (c *Client) Prepare(ctx context.Context, script string) (guest.Preparation, error) {
	in, err := json.Marshal(script)
	if err != nil {
		return guest.Preparation{}, err
	}
	var p guest.Preparation
	if err := c.query(ctx, "--prepare", in, &p); err != nil {
		return guest.Preparation{}, err
	}
	if !slices.Contains([]guest.PreparationState{guest.Preparing, guest.Prepared, guest.PrepareFailed}, p.State) {
		return guest.Preparation{}, fmt.Errorf("%w: data.prepare has the unknown state %.32q", ErrRefused, p.State)
	}
	p.Message = printable.Truncate(oneLine(p.Message), maxMessage/2)
	return p, nil
}

// SendPreparationSecrets gives the script of data.prepare its Secret. Call it before Prepare on each
// connection, because a restart of the guest removes the Secret.
func (c *Client) SendPreparationSecrets(ctx context.Context, secrets map[string][]byte) error {
	in, err := json.Marshal(secrets)
	if err != nil {
		return err
	}
	program, err := c.dataProgram(ctx)
	if err != nil {
		return err
	}
	return c.call(ctx, program+" data --prepare-secrets", in, io.Discard)
}

// PreparationLogCommand returns a shell command that prints the log of a guest that is being prepared.
// The script may not have started yet.
func PreparationLogCommand(follow bool) string {
	if follow {
		return fmt.Sprintf("until test -x %s; do sleep 1; done; exec %[1]s log --follow", guest.PrepareProgram)
	}
	return fmt.Sprintf("test ! -x %s || exec %[1]s log", guest.PrepareProgram)
}

// Ports returns the guest's listening ports, even if it is fenced. The error can wrap ErrAgentTooOld.
func (c *Client) Ports(ctx context.Context) (guest.Ports, error) {
	var p guest.Ports
	if err := c.query(ctx, "--ports", nil, &p); err != nil {
		return guest.Ports{}, err
	}
	return guest.Ports{Own: lowestPorts(p.Own, guest.MaxOwnPorts), Foreign: lowestPorts(p.Foreign, guest.MaxForeignPorts)}, nil
}

func lowestPorts(ports []int32, limit int) []int32 {
	ports = slices.DeleteFunc(ports, func(port int32) bool { return port < 1 || port > math.MaxUint16 })
	slices.Sort(ports)
	ports = slices.Compact(ports)
	return slices.Clone(ports[:min(len(ports), limit)])
}

// query runs the data command with a flag, and decodes its output.
func (c *Client) query(ctx context.Context, flag string, in []byte, result any) error {
	program, err := c.dataProgram(ctx)
	if err != nil {
		return err
	}
	return c.queryProgram(ctx, program, flag, in, result)
}

func (c *Client) queryProgram(ctx context.Context, path, flag string, in []byte, result any) error {
	out := &limited{limit: maxStatus}
	if err := c.call(ctx, path+" data "+flag, in, out); err != nil {
		return err
	}
	if json.Unmarshal(out.kept.Bytes(), result) != nil {
		return fmt.Errorf("%w: invalid response to `infra-guest data %s`", ErrRefused, flag)
	}
	return nil
}
