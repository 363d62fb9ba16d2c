package kubectlinfra

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// completions returns the shell completions for a command line. If the plugin reaches
// completionTimeout, its result may be incomplete, so this helper tries again.
func (p plugin) completions(t *testing.T, args ...string) (out []string) {
	t.Helper()
	testwait.Until(t, "a completion within the timeout", func() error {
		begin := time.Now()
		out = p.complete(t, args...)
		if took := time.Since(begin); took >= completionTimeout {
			return fmt.Errorf("it took %s", took)
		}
		return nil
	})
	return out
}

// complete returns the completions for a command line, without their descriptions.
func (p plugin) complete(t *testing.T, args ...string) []string {
	t.Helper()
	var text strings.Builder
	code := Run(t.Context(), append([]string{"__complete", "--kubeconfig", p.Kubeconfig}, args...), Streams{Out: &text, Err: io.Discard})
	if code != 0 {
		t.Fatalf("complete %v: exit %d\n%s", args, code, &text)
	}
	lines := strings.Split(strings.TrimSpace(text.String()), "\n")
	if last := lines[len(lines)-1]; last != ":4" { // cobra.ShellCompDirectiveNoFileComp
		t.Errorf("complete %v ends with the directive %s, want :4", args, last)
	}
	var out []string
	for _, l := range lines[:len(lines)-1] {
		word, _, _ := strings.Cut(l, "\t")
		out = append(out, word)
	}
	return out
}

func testCompletion(t *testing.T, p plugin) {
	p.create(t, "completed", contracts("front", "back")...)
	for _, c := range []struct {
		args      []string
		want, not string
	}{
		{[]string{""}, "tree", "einf/none"},
		{[]string{"tree", ""}, "completed", "front"},
		{[]string{"tree", "completed", ""}, "", "completed"},
		{[]string{"record", "completed", ""}, "", "completed"},
		{[]string{"request", "completed", ""}, "front", "completed"},
		{[]string{"release", "completed", "front", ""}, "back", "front"},
		{[]string{"wait", "completed", "--for", ""}, "contract/front=Deployed", ""},
		{[]string{"wait", "completed", "--for", "phase="}, "phase=Degraded", ""},
		{[]string{"request", "--ephemeral", "completed", ""}, "", "front"},
		{[]string{"request", "completed", "front", "-o", ""}, "yaml", "front"},
		{[]string{"tree", "--context", ""}, "infra-dev", "completed"},
	} {
		got := p.completions(t, c.args...)
		if c.want != "" && !slices.Contains(got, c.want) || c.not != "" && slices.Contains(got, c.not) {
			t.Errorf("complete %q offers %q, want %q and not %q", c.args, got, c.want, c.not)
		}
	}
}

// The plugin must accept every name that kubectl accepts for a kind.
func TestTargetAcceptsEveryNameOfAKind(t *testing.T) {
	f := &factory{}
	for arg, want := range map[string]client.Target{
		"web": {Kind: client.Infras, Name: "web"}, "inf/web": {Kind: client.Infras, Name: "web"}, "Infra/web": {Kind: client.Infras, Name: "web"},
		"infras.socialweb.computer/web":          {Kind: client.Infras, Name: "web"},
		"infras.v1alpha1.socialweb.computer/web": {Kind: client.Infras, Name: "web"},
		"einf/web":                               {Kind: client.EphemeralInfras, Name: "web"},
		"infcol/theirs":                          {Kind: client.InfraCollections, Name: "theirs"},
		"ephemeralinfracollection/theirs":        {Kind: client.EphemeralInfraCollections, Name: "theirs"},
	} {
		got, err := f.reference(arg, client.Infras, client.EphemeralInfras, client.InfraCollections, client.EphemeralInfraCollections)
		if err != nil || got.Target != want {
			t.Errorf("target(%q) = %v, %v, want %v", arg, got, err, want)
		}
	}
	if got, err := (&factory{ephemeral: true}).reference("web", client.Infras); err != nil || got.Kind.Name != "EphemeralInfra" {
		t.Errorf("--ephemeral web = %v, %v, want an EphemeralInfra", got, err)
	}
	if want := v1alpha1.SchemeGroupVersion.Group; !strings.HasSuffix((client.Target{Kind: client.Infras, Name: "web"}).String(), want+"/web") {
		t.Errorf("%s lacks its group %s", client.Target{Kind: client.Infras, Name: "web"}, want)
	}
}
