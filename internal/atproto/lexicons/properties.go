package lexicons

import (
	"strings"

	"github.com/bluesky-social/indigo/atproto/lexicon"
)

// Property describes a field of an object in one of the project's lexicons.
type Property struct {
	// List is true for an array. The other fields then describe its items.
	List bool
	// Type is "string", "integer", "boolean" or "object". It is empty for any other type.
	Type string
	// Ref is the definition of an object, in the form NSID#name.
	Ref string
}

// Properties returns the fields of the object that ref defines, in the form NSID#name. It returns nil if there is no such object.
func Properties(ref string) map[string]Property {
	cat, err := catalog()
	if err != nil {
		return nil
	}
	schema, err := cat.Resolve(ref)
	if err != nil {
		return nil
	}
	object, _ := schema.Def.(lexicon.SchemaObject)
	nsid, _, _ := strings.Cut(ref, "#")
	properties := map[string]Property{}
	for name, def := range object.Properties {
		properties[name] = propertyOf(nsid, def.Inner)
	}
	return properties
}

func propertyOf(nsid string, def any) Property {
	switch def := def.(type) {
	case lexicon.SchemaString:
		return Property{Type: "string"}
	case lexicon.SchemaInteger:
		return Property{Type: "integer"}
	case lexicon.SchemaBoolean:
		return Property{Type: "boolean"}
	case lexicon.SchemaArray:
		item := propertyOf(nsid, def.Items.Inner)
		item.List = true
		return item
	case lexicon.SchemaRef:
		if strings.HasPrefix(def.Ref, "#") {
			return Property{Type: "object", Ref: nsid + def.Ref}
		}
		return Property{Type: "object", Ref: def.Ref}
	}
	return Property{}
}
