package compose

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// object is a JSON object.
type object = map[string]any

// encode returns a project as a file for Debian 13's Compose, which is older than compose-go.
func encode(project *types.Project) ([]byte, error) {
	text, err := project.MarshalJSON()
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
	for name, s := range project.Services {
		if fields, ok := services[name].(object); ok {
			useOlderSyntax(&s, fields)
		}
	}
	// Secrets and configs that no service uses still refer to the user's machine.
	for _, kind := range []string{"secrets", "configs"} {
		files, _ := model[kind].(object)
		maps.DeleteFunc(files, func(_ string, fields any) bool {
			file, _ := fields.(object)["file"].(string)
			return !within(file, root)
		})
	}
	return json.MarshalIndent(literal(model), "", " ")
}

func useOlderSyntax(s *types.ServiceConfig, fields object) {
	for i, d := range s.Devices {
		fields["devices"].([]any)[i] = strings.TrimRight(d.Source+":"+d.Target+":"+d.Permissions, ":")
	}
	for i, v := range s.Volumes {
		// The default of this attribute has changed. guest.sh creates the uploads.
		if bind, ok := fields["volumes"].([]any)[i].(object)["bind"].(object); ok {
			bind["create_host_path"] = bool(v.Bind.CreateHostPath) && !within(v.Source, root)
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
