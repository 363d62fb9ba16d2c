package filters

import (
	"net/http"
	"strings"

	"k8s.io/apimachinery/pkg/types"
)

// isJSONPatch reports whether a request is a JSON Patch. Such a patch can append to a list, so it
// is not safe to retry. This filter makes the check, because the storage layer cannot see the patch
// type.
func isJSONPatch(r *http.Request) bool {
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return r.Method == http.MethodPatch && types.PatchType(strings.TrimSpace(kind)) == types.JSONPatchType
}
