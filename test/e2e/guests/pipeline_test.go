//go:build e2e

package guests

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// manualBlock returns the code block of a page in docs that contains the given text.
func manualBlock(t *testing.T, page, text string) string {
	t.Helper()
	root, err := testkubectl.ModuleRoot()
	require.NoError(t, err)
	content, err := os.ReadFile(filepath.Join(root, "docs", page))
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```[a-z]+\n(.*?)```").FindAllStringSubmatch(string(content), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	require.Failf(t, "missing example", "%s has no block with %q", page, text)
	return ""
}

// runPipeline runs the manual's commands for the object that the manual calls example, and returns the result of the last one.
func runPipeline(t *testing.T, k *testkubectl.Kubectl, example, name, manifest string) (last testkubectl.Result) {
	t.Helper()
	commands := manualBlock(t, "manifests.md", "kubectl apply --server-side -f "+example+".yaml")
	for line := range strings.Lines(strings.NewReplacer(example+".yaml", "-", example, name).Replace(commands)) {
		require.Zero(t, last.Code, last.Err)
		last = k.Do(t, manifest, strings.Fields(line)[1:]...)
	}
	return last
}

func scripted(kind, name, fields, script string) string {
	return fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": %q, "metadata": {"name": %q}, "spec": {"private": true, %s
		"contracts": [{"name": "main", "state": "Requested", "replace": %q, "userData": %q}]}}`,
		kind, name, fields, map[string]string{"Infra": "OnChange", "EphemeralInfra": "Never"}[kind], "#!/bin/sh\n"+script)
}

func conditionOf(t *testing.T, k *testkubectl.Kubectl, object, kind string) string {
	t.Helper()
	return k.Run(t, "get", object, "-o", fmt.Sprintf(`jsonpath={.status.conditions[?(@.type==%q)].status}`, kind))
}

func TestPipelineLearnsTheOutcomeOfAnEdit(t *testing.T) {
	t.Parallel()
	install(t)
	ed, name := editor(t), harness.Name(t)
	deploy := func(script string) testkubectl.Result {
		return runPipeline(t, ed, "web", name, scripted("Infra", name, "", script))
	}
	for _, version := range []string{"1", "2"} {
		got := deploy("sleep 1; echo " + version + " >$HOME/version")
		require.Zero(t, got.Code, got.Err)
		require.Contains(t, got.Out, "Waiting for")
		require.Equal(t, version+"\n", ed.Run(t, "infra", "exec", name, "--", "cat", "version"))
	}
	require.Regexp(t, `Deployed +1/1 +1 `, ed.Run(t, "get", "infra", name))

	got := deploy("echo the migration broke; exit 3")
	require.Equal(t, 1, got.Code)
	require.Contains(t, got.Err, "the old guest is kept")
	require.Contains(t, got.Err, "| the migration broke")
	require.Equal(t, "False", conditionOf(t, ed, "infra/"+name, "Ready"))
	require.Equal(t, "False", conditionOf(t, ed, "infra/"+name, "ContractsConfigured"))
	require.Regexp(t, `Deployed,ReplacementFailed +1/1 +0 `, ed.Run(t, "get", "infra", name))
	require.Equal(t, "2\n", ed.Run(t, "infra", "exec", name, "--", "cat", "version"))

	got = deploy("sleep 1; echo 2 >$HOME/version")
	require.Zero(t, got.Code, got.Err)
	ed.Run(t, "delete", "infra", name)
	require.Contains(t, ed.Fails(t, "", "infra", "wait", "infra/"+name), "not found")
}

func TestPipelineLearnsTheOutcomeOfAJob(t *testing.T) {
	t.Parallel()
	install(t)
	const kept = `"ttlSecondsAfterFinished": 3600,`
	for title, tt := range map[string]struct {
		fields, script   string
		code             int
		errs             []string
		column, listedAs string
	}{
		"success":               {fields: kept, script: "poweroff", column: "Complete", listedAs: "Complete"},
		"success without a TTL": {script: "sleep 20; poweroff"},
		"failure without a TTL": {script: "echo no such table; poweroff; exit 3", code: 1, errs: []string{"| no such table"}, column: "Failed", listedAs: "Failed"},
		"script runs too long": {
			fields: kept + `"ttlSeconds": 100,`, script: "echo still busy; sleep 600", code: 1, errs: []string{"raise ttlSeconds", "| still busy"},
			column: "DeadlineExceeded", listedAs: "Deadline exceeded",
		},
		"script never powers off": {
			fields: kept + `"ttlSeconds": 100,`, script: "echo finished", code: 1, errs: []string{"must power off", "| finished"},
			column: "DeadlineExceeded", listedAs: "Deadline exceeded",
		},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			ed, name := editor(t), harness.Name(t)
			got := runPipeline(t, ed, "batch", name, scripted("EphemeralInfra", name, tt.fields, tt.script))
			require.Equal(t, tt.code, got.Code, got.Err)
			for _, text := range tt.errs {
				require.Contains(t, got.Err, text)
			}
			if tt.column == "" {
				ed.Run(t, "infra", "wait", "einf/"+name, "--for=delete", "--timeout=1m")
				return
			}
			ed.Run(t, "wait", "einf/"+name, "--for=condition="+map[int]string{0: "Complete", 1: "Failed"}[tt.code], "--timeout=1m")
			require.Regexp(t, name+` +\w+,`+tt.column+` `, ed.Run(t, "get", "einf", name))
			require.Regexp(t, name+` +`+tt.listedAs+` `, ed.Run(t, "infra", "list"))

			next := scripted("EphemeralInfra", name, kept, "echo again; poweroff")
			require.Contains(t, ed.Fails(t, next, "apply", "--server-side", "-f", "-"), "kubectl delete")
			got = runPipeline(t, ed, "batch", name, next)
			require.Zero(t, got.Code, got.Err)
			ed.Run(t, "delete", "einf", name)
		})
	}
}

// The manual's role must open the guests of one Infra, also after a replacement, and nothing else.
func TestRoleForOneInfra(t *testing.T) {
	t.Parallel()
	install(t)
	ed, name, other, user := editor(t), harness.Name(t), plane.Infra(t, requested("web")), harness.Name(t)
	admin, guest := plane.Kubectl(t), plugin(t, plane.KubectlAs(t, user))
	admin.RunIn(t, strings.NewReplacer("[web]", "["+name+"]", "web-login", user).Replace(manualBlock(t, "user-guide.md", "infras/ssh")), "create", "-f", "-")
	admin.Run(t, "create", "clusterrole", user+"-get", "--verb=get", "--resource=infras", "--resource-name="+other)
	for _, role := range []string{user, user + "-get"} {
		admin.Run(t, "create", "clusterrolebinding", role, "--clusterrole="+role, "--user="+user)
	}
	for _, version := range []string{"one", "two"} {
		got := runPipeline(t, ed, "web", name, scripted("Infra", name, "", "echo "+version+" | tee $HOME/version"))
		require.Zero(t, got.Code, got.Err)
		require.Equal(t, version+"\n", guest.Run(t, "infra", "ssh", name, "--", "cat version"))
		require.Contains(t, guest.Run(t, "infra", "logs", name), version+"\n")
		guest.Run(t, "infra", "wait", name)
	}

	foreign := held(t, other, "web")
	require.Contains(t, guest.Fails(t, "", "infra", "ssh", other, "--", "true"), "forbidden")
	require.Contains(t, guest.Fails(t, "", "infra", "logs", other), "forbidden")
	base := "/apis/socialweb.computer/v1alpha1/infras/" + name
	require.Contains(t, guest.Fails(t, "", "get", "--raw", base+"/log?contract="+foreign.Name), "is not a contract")
	ed.Run(t, "delete", "infra", name)
}

func TestDescribeShowsAnEditOfTheRecord(t *testing.T) {
	t.Parallel()
	install(t)
	k, name, alice := plugin(t, plane.Kubectl(t)), plane.Infra(t), plane.Account(t, requesterAccount)
	k.Run(t, "infra", "wait", name, "--timeout=1m")
	record, err := alice.Get(t.Context(), harness.InfraCollection, name)
	require.NoError(t, err)
	record.Value["description"] = "edited elsewhere"
	alice.Put(t, harness.InfraCollection, name, record.Value)
	trace := regexp.MustCompile(`(?s)Last External Edit:\s+Cid: +bafy\w+\s+Fields:\s+description\s.*RecordEdited .* of the record: description`)
	harness.Eventually(t, func(context.Context) error {
		if described := k.Run(t, "describe", "infra", name); !trace.MatchString(described) {
			return fmt.Errorf("the description lacks the edit or its Event: %s", described)
		}
		return nil
	})
}

func TestSandboxIsReadyWhileItRuns(t *testing.T) {
	t.Parallel()
	install(t)
	ed, name, script := editor(t), harness.Name(t), filepath.Join(t.TempDir(), "setup.sh")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\ntrue\n"), 0o600))
	ed.Run(t, "infra", "create", name, "--ttl=1h", "--user-data", script)
	require.Contains(t, ed.Run(t, "infra", "wait", "einf/"+name, "--timeout=1m"), "is ready")
	require.Equal(t, "True", conditionOf(t, ed, "einf/"+name, "Ready"))
	ed.Run(t, "delete", "einf", name)
}
