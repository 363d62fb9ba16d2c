package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/kube-openapi/pkg/validation/spec"

	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialweb "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/openapi"
)

// group is an API group, with the prefixes of its OpenAPI model names and of its anchors.
type group struct{ apiVersion, models, anchors string }

var groups = []group{
	{socialweb.SchemeGroupVersion.String(), strings.TrimSuffix(socialweb.Infra{}.OpenAPIModelName(), "Infra"), "socialweb-"},
	{hosting.SchemeGroupVersion.String(), strings.TrimSuffix(hosting.ComputeOffer{}.OpenAPIModelName(), "ComputeOffer"), "hosting-"},
}

// fieldReference documents the types of both API groups, except for the list kinds.
func fieldReference() string {
	definitions := openapi.GetOpenAPIDefinitions(spec.MustCreateRef)
	var index, body strings.Builder
	for _, g := range groups {
		fmt.Fprintf(&index, "- `%s`\n", g.apiVersion)
		fmt.Fprintf(&body, "\n## %s\n", g.apiVersion)
		for _, model := range slices.Sorted(maps.Keys(definitions)) {
			schema := definitions[model].Schema
			name, inGroup := strings.CutPrefix(model, g.models)
			_, isKind := schema.Properties["apiVersion"]
			if !inGroup || isKind && strings.HasSuffix(name, "List") {
				continue
			}
			if isKind {
				fmt.Fprintf(&index, "  - %s\n", typeLink(model))
			}
			fmt.Fprintf(&body, "\n### <a id=%q></a>%s\n\n%s\n\n", g.anchors+strings.ToLower(name), name, inline(schema.Description))
			writeFields(&body, schema, isKind)
		}
	}
	return "# Field reference\n\nThis page contains the descriptions that `kubectl explain` shows. It omits the standard fields `apiVersion`, `kind` and\n" +
		"`metadata`. Named types without a link are Kubernetes types.\n\n" + index.String() + body.String()
}

func writeFields(out *strings.Builder, schema spec.Schema, isKind bool) {
	out.WriteString("| Field | Type | Description |\n|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(schema.Properties)) {
		if isKind && slices.Contains([]string{"apiVersion", "kind", "metadata"}, name) {
			continue
		}
		field := schema.Properties[name]
		details := typeName(&field)
		if slices.Contains(schema.Required, name) {
			details += ", required"
		}
		// The OpenAPI generator also records zero values as defaults.
		if value := fmt.Sprint(field.Default); !slices.Contains([]string{"<nil>", "", "0", "false", "map[]"}, value) {
			details += ", default `" + value + "`"
		}
		fmt.Fprintf(out, "| `%s` | %s | %s |\n", name, details, inline(field.Description))
	}
}

func typeName(s *spec.Schema) string {
	switch {
	case s.Ref.String() != "":
		return typeLink(s.Ref.String())
	case s.Items != nil:
		return "list of " + typeName(s.Items.Schema)
	case s.AdditionalProperties != nil:
		return "map of " + typeName(s.AdditionalProperties.Schema)
	case s.Format == "byte":
		return "string (base64)"
	}
	return strings.Join(s.Type, " or ")
}

func typeLink(model string) string {
	for _, g := range groups {
		if name, ok := strings.CutPrefix(model, g.models); ok {
			return fmt.Sprintf("[%s](#%s%s)", name, g.anchors, strings.ToLower(name))
		}
	}
	return model[strings.LastIndex(model, ".")+1:]
}
