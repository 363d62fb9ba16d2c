//go:build linux

package command

import (
	"encoding/json"
	"errors"
	"io"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/agent"
	"socialweb.computer/infra-apiserver/internal/guest/control"
	"socialweb.computer/infra-apiserver/internal/guest/sandbox"
)

// updateSettings reads an update or null, applies it, and prints the guest's settings.
func updateSettings(s streams) error {
	var update *guest.Update
	if json.NewDecoder(io.LimitReader(s.in, maxConfiguration)).Decode(&update) != nil {
		return errors.New("the update is invalid or truncated JSON") // the decoder's error can quote a secret
	}
	err := control.Call(control.Socket, control.Request{Command: control.Update, Update: update}, s.out)
	if update != nil || !errors.Is(err, control.ErrRefused) {
		return err
	}
	settings, err := agent.StoredSettings(sandbox.StateDir) // the running agent is from an earlier release
	if err != nil {
		return err
	}
	return json.NewEncoder(s.out).Encode(settings)
}
