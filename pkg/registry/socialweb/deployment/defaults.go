package deployment

import (
	"bytes"
	"context"
	"encoding/json"

	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// requestFields is what the body of a write says, and a decoded object doesn't show: null is as good as
// no word to a decoder, and a default as good as a value.
type requestFields struct {
	// noRecord: it says `record: null`.
	noRecord bool
	// unsaid are the contracts without a state, and unsaidPolicy that the binding has no
	// deletionPolicy.
	unsaid       map[string]bool
	unsaidPolicy bool
}

type requestFieldsKey struct{}

// WithBody returns the context of a write of a whole deployment, with what is to be known of
// its body.
func WithBody(ctx context.Context, body []byte) context.Context {
	read := yaml.Unmarshal
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) {
		read = func(data []byte, to any, _ ...yaml.JSONOpt) error { return json.Unmarshal(data, to) }
	}
	var o struct {
		Spec struct {
			Contracts []struct{ Name, State string }
			Record    json.RawMessage
		}
	}
	if err := read(body, &o); err != nil {
		return ctx // the decoder says what is wrong with it
	}
	s := requestFields{noRecord: string(o.Spec.Record) == "null", unsaid: map[string]bool{}}
	for _, c := range o.Spec.Contracts {
		s.unsaid[c.Name] = c.State == ""
	}
	var binding struct{ DeletionPolicy string }
	s.unsaidPolicy = json.Unmarshal(o.Spec.Record, &binding) == nil && binding.DeletionPolicy == ""
	return context.WithValue(ctx, requestFieldsKey{}, s)
}

func sentIn(ctx context.Context) requestFields {
	s, _ := ctx.Value(requestFieldsKey{}).(requestFields)
	return s
}

// keepUnsaid takes back the defaults of a manifest that is written over an object: what it
// doesn't mention stays. Else a file without a word of the state would give a machine back.
func keepUnsaid(ctx context.Context, spec, old *socialweb.InfraSpec) {
	s := sentIn(ctx)
	was := map[string]socialweb.ContractState{}
	for _, c := range old.Contracts {
		was[c.Name] = c.State
	}
	for i := range spec.Contracts {
		c := &spec.Contracts[i]
		if state := was[c.Name]; state != "" && s.unsaid[c.Name] {
			c.State = state
		}
	}
	if spec.Record != nil && old.Record != nil && s.unsaidPolicy {
		spec.Record.DeletionPolicy = old.Record.DeletionPolicy
	}
}
