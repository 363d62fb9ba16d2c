package health

import (
	"os"
	"testing"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	lua "github.com/yuin/gopher-lua"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// argoHealth maps each kstatus result to the corresponding health status in Argo CD.
var argoHealth = map[status.Status]string{
	status.CurrentStatus:     "Healthy",
	status.InProgressStatus:  "Progressing",
	status.TerminatingStatus: "Progressing",
	status.FailedStatus:      "Degraded",
}

// runArgoCheck runs this project's Argo CD health check, which is a Lua script, on an object. The
// script cannot use Lua's string and math libraries. Argo CD also omits those libraries, unless
// useOpenLibs is set.
func runArgoCheck(t *testing.T, u *unstructured.Unstructured) (health, message string) {
	t.Helper()
	manifest, err := os.ReadFile("../../artifacts/argocd/argocd-cm.yaml")
	must(t, err)
	var config corev1.ConfigMap
	must(t, yaml.UnmarshalStrict(manifest, &config))
	key := "resource.customizations.health." + u.GroupVersionKind().Group + "_" + u.GetKind()
	if config.Data[key] == "" {
		t.Fatalf("argocd-cm.yaml has no key %s", key)
	}

	vm := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer vm.Close()
	for _, open := range []lua.LGFunction{lua.OpenPackage, lua.OpenBase, lua.OpenTable} {
		must(t, vm.CallByParam(lua.P{Fn: vm.NewFunction(open), Protect: true}))
	}
	vm.SetGlobal("obj", toLua(vm, u.Object))
	must(t, vm.DoString(config.Data[key]))
	result := vm.CheckTable(-1)
	return lua.LVAsString(result.RawGetString("status")), lua.LVAsString(result.RawGetString("message"))
}

func toLua(vm *lua.LState, value any) lua.LValue {
	table := vm.NewTable()
	switch v := value.(type) {
	case nil:
		return lua.LNil
	case string:
		return lua.LString(v)
	case bool:
		return lua.LBool(v)
	case int64:
		return lua.LNumber(v)
	case []any:
		for _, item := range v {
			table.Append(toLua(vm, item))
		}
	case map[string]any:
		for key, item := range v {
			table.RawSetString(key, toLua(vm, item))
		}
	}
	return table
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
