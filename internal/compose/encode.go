package compose

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// object is a JSON object.
type object = map[string]any

// encode returns a project as a file for Debian 13's Compose, which is older than compose-go.
func encode(p *types.Project) ([]byte, error) {
	text, err := p.MarshalJSON()
	if err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var model object
	if err := decoder.Decode(&model); err != nil {
		return nil, err
	}
	services, _ := model["services"].(object)
	used := map[string]bool{}
	for name, s := range p.Services {
		for _, ref := range s.Secrets {
			used["secrets/"+ref.Source] = true
		}
		for _, ref := range s.Configs {
			used["configs/"+ref.Source] = true
		}
		if fields, ok := services[name].(object); ok {
			useOlderSyntax(&s, fields)
		}
	}
	// Secrets and configs that no service uses still refer to the user's machine.
	for _, kind := range []string{"secrets", "configs"} {
		files, _ := model[kind].(object)
		maps.DeleteFunc(files, func(name string, _ any) bool { return !used[kind+"/"+name] })
	}
	if attribute := unknownAttribute(model, ""); attribute != "" {
		return nil, fmt.Errorf("the guest has Compose 2.26, which does not know %s: remove it", attribute)
	}
	return json.MarshalIndent(literal(model), "", " ")
}

func useOlderSyntax(s *types.ServiceConfig, fields object) {
	for i, d := range s.Devices {
		fields["devices"].([]any)[i] = strings.TrimRight(d.Source+":"+d.Target+":"+d.Permissions, ":")
	}
	for name, limit := range s.Ulimits { // compose-go omits a limit of 0.
		if limit.Single == 0 {
			fields["ulimits"].(object)[name] = object{"soft": limit.Soft, "hard": limit.Hard}
		}
	}
	if s.MemSwapLimit < 0 { // That Compose cannot parse a negative size in a string.
		fields["memswap_limit"] = -1
	}
	if s.MemSwappiness != 0 {
		fields["mem_swappiness"] = int64(s.MemSwappiness)
	}
	for i, v := range s.Volumes {
		// The default of this attribute has changed. The runner creates the uploads.
		if bind, ok := fields["volumes"].([]any)[i].(object)["bind"].(object); ok {
			bind["create_host_path"] = bool(v.Bind.CreateHostPath) && !project.Within(v.Source, root)
		}
	}
	for _, kind := range []string{"secrets", "configs"} {
		references, _ := fields[kind].([]any)
		for _, ref := range references {
			maps.DeleteFunc(ref.(object), func(key string, _ any) bool { return key != "source" && key != "target" }) // A mounted file ignores the others.
		}
	}
}

// literal escapes each string value, so that the guest's Compose does not interpolate it again.
func literal(value any) any {
	switch v := value.(type) {
	case string:
		return strings.ReplaceAll(v, "$", "$$")
	case []any:
		for i := range v {
			v[i] = literal(v[i])
		}
	case object:
		for key := range v {
			v[key] = literal(v[key])
		}
	}
	return value
}
