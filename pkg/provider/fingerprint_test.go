package provider

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// The canonical JSON follows RFC 8785, regardless of the output of Go's encoder. The expected digests were
// computed from the canonical text with sha256sum.
func TestFingerprintsMatchGoldenValues(t *testing.T) {
	for text, want := range map[string]string{
		// {"a":"<&>","b":[1,2.5,1e+30],"é":null}
		`{"b":[1.0,2.50,1E30],"é":null,"a":"\u003c&>"}`: "sha256:63d813509393b84dea4ae9d53ccee92cbb66a01ac134e7968708692a787c086a",
		`{}`: "sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a",
	} {
		got, err := Fingerprint(json.RawMessage(text))
		if err != nil || got != want {
			t.Errorf("Fingerprint(%s) = %q, %v, want %q", text, got, err, want)
		}
	}
}

// Fingerprint rejects integers that JSON cannot represent exactly.
func TestFingerprintRejectsBigIntegers(t *testing.T) {
	for value, ok := range map[int64]bool{1<<53 - 1: true, 1 << 53: false, 1<<53 + 1: false, -(1<<53 - 1): true, -(1 << 53): false} {
		_, err := Fingerprint(map[string]any{"deep": []any{value}})
		if ok != (err == nil) || !ok && !errors.Is(err, ErrInteger) {
			t.Errorf("Fingerprint of %d returned error %v, want accepted = %t (ErrInteger if rejected)", value, err, ok)
		}
	}
}

// shuffled encodes value as JSON, with the fields of each object in random order.
func shuffled(value any) string {
	switch v := value.(type) {
	case map[string]any:
		var fields []string
		for name, value := range v {
			fields = append(fields, fmt.Sprintf("%q: %s", name, shuffled(value)))
		}
		rand.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
		return "{" + strings.Join(fields, ", ") + "}"
	case []any:
		var items []string
		for _, item := range v {
			items = append(items, shuffled(item))
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	raw, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(raw)
}

// genPlan generates a random plan.
func genPlan(t *rapid.T) *Plan {
	p := &Plan{SSHAuthorizedKeys: rapid.SliceOfN(rapid.String(), 0, 2).Draw(t, "keys")}
	for range rapid.IntRange(1, 3).Draw(t, "guests") {
		p.Guests = append(p.Guests, PlannedGuest{
			Name: rapid.String().Draw(t, "name"), Workload: rapid.String().Draw(t, "workload"), Image: rapid.String().Draw(t, "image"),
			Replica: rapid.Int32Range(0, 255).Draw(t, "replica"), CPU: rapid.Int64Range(0, 4096000).Draw(t, "cpu"),
			Memory: rapid.Int64Range(0, 1<<46).Draw(t, "memory"), Storage: rapid.Int64Range(0, 1<<50).Draw(t, "storage"),
			Ports: []v1alpha1.WorkloadPort{{Name: "http", Port: rapid.Int32Range(1, 65535).Draw(t, "port")}},
		})
	}
	return p
}

// The fingerprint of a plan does not depend on the order of its fields, and changes when any field changes.
func TestFingerprintsFollowTheContent(t *testing.T) {
	changes := map[string]func(p *Plan, g *PlannedGuest){
		"key":     func(p *Plan, _ *PlannedGuest) { p.SSHAuthorizedKeys = append(p.SSHAuthorizedKeys, "another") },
		"name":    func(_ *Plan, g *PlannedGuest) { g.Name += "x" },
		"image":   func(_ *Plan, g *PlannedGuest) { g.Image += "x" },
		"replica": func(_ *Plan, g *PlannedGuest) { g.Replica++ },
		"cpu":     func(_ *Plan, g *PlannedGuest) { g.CPU++ },
		"memory":  func(_ *Plan, g *PlannedGuest) { g.Memory++ },
		"storage": func(_ *Plan, g *PlannedGuest) { g.Storage++ },
		"port":    func(_ *Plan, g *PlannedGuest) { g.Ports[0].Port++ },
		"secret":  func(_ *Plan, g *PlannedGuest) { g.Secrets = append(g.Secrets, v1alpha1.SecretReference{Name: "a"}) },
		"guest":   func(p *Plan, g *PlannedGuest) { p.Guests = append(p.Guests, *g) },
	}
	rapid.Check(t, func(t *rapid.T) {
		p := genPlan(t)
		want, err := Fingerprint(p)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		var value any
		if err := json.Unmarshal(raw, &value); err != nil {
			t.Fatal(err)
		}
		if got, err := Fingerprint(json.RawMessage(shuffled(value))); err != nil || got != want {
			t.Fatalf("with reordered fields, Fingerprint returned %q, %v, want %q", got, err, want)
		}
		name := rapid.SampledFrom([]string{"key", "name", "image", "replica", "cpu", "memory", "storage", "port", "secret", "guest"}).Draw(t, "change")
		changes[name](p, &p.Guests[len(p.Guests)-1])
		if got, err := Fingerprint(p); err != nil || got == want {
			t.Fatalf("after changing the %s, Fingerprint returned %q, %v, want a different fingerprint", name, got, err)
		}
	})
}
