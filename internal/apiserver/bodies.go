package apiserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
	"k8s.io/apiserver/pkg/endpoints/request"

	"socialweb.computer/infra-apiserver/internal/storage/repostore"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

// readBodies inspects the body of a write request before the body is decoded. It checks the
// quantities in the body. It also passes the raw body to the deployment registry, because decoding
// loses details that the registry needs.
func readBodies(next http.Handler, maxBytes int64, codecs runtime.NegotiatedSerializer) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		info, ok := request.RequestInfoFrom(r.Context())
		patch, whole := r.Method == http.MethodPatch, r.Method == http.MethodPost || r.Method == http.MethodPut
		if !ok || !strings.HasSuffix(info.APIGroup, v1alpha1.GroupName) || info.Subresource != "" && info.Subresource != "status" || !patch && !whole {
			next.ServeHTTP(w, r)
			return
		}
		apply := patch && strings.HasPrefix(r.Header.Get("Content-Type"), string(types.ApplyYAMLPatchType))
		body, err := io.ReadAll(io.LimitReader(r.Body, maxBytes+1))
		rest := io.Reader(r.Body) // The unread part of an oversized body, which a later handler rejects.
		if err != nil {
			rest = failedBody{err}
		}
		strategic := strings.HasPrefix(r.Header.Get("Content-Type"), string(types.StrategicMergePatchType))
		refuse := func(err error) {
			responsewriters.ErrorNegotiated(err, codecs, schema.GroupVersion{Group: info.APIGroup, Version: info.APIVersion}, w, r)
		}
		if err = checkAliases(body, maxBytes); err == nil && (info.Subresource == "" || strategic) {
			err = checkWidth(info, body, strategic)
		}
		if err != nil {
			refuse(err)
			return
		}
		if info.Subresource == "" && mapperOf(info.Resource) != nil {
			r = r.WithContext(deployment.WithBody(r.Context(), body))
			if patch {
				r = r.WithContext(repostore.WithApplyIf(r.Context(), func() bool { return appliesDeclaration(body, apply) }))
			}
			if patch && patchesOnlyOwnership(body) {
				r = r.WithContext(repostore.TrustView(r.Context()))
			}
		}
		canonical, err := canonicalQuantities(body)
		if err != nil {
			refuse(apierrors.NewBadRequest(err.Error()))
			return
		}
		if strategic {
			if err := checkPatchStrings(info, body); err != nil {
				refuse(err)
				return
			}
		}
		if apply {
			body = canonical
		}
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(body), rest), r.Body}
		next.ServeHTTP(w, r)
	})
}

// appliesDeclaration reports whether a patch comes from a server-side or client-side apply of a manifest that has contracts.
func appliesDeclaration(patch []byte, serverSide bool) bool {
	if !serverSide {
		var o struct{ Metadata metav1.ObjectMeta }
		if !bytes.Contains(patch, []byte(corev1.LastAppliedConfigAnnotation)) || json.Unmarshal(patch, &o) != nil {
			return false
		}
		patch = []byte(o.Metadata.Annotations[corev1.LastAppliedConfigAnnotation])
	}
	var manifest struct {
		Spec struct{ Contracts json.RawMessage }
	}
	return utilyaml.Unmarshal(patch, &manifest) == nil && manifest.Spec.Contracts != nil
}

// checkPatchStrings rejects a strategic merge patch that puts a string in a field of another type.
// The patch handler rejects such a patch too, but its error does not name the field.
func checkPatchStrings(info *request.RequestInfo, patch []byte) error {
	kind := kindOf(info)
	obj, err := Scheme.New(kind)
	if err != nil {
		return nil //nolint:nilerr // the handler reports an unknown resource
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](utiljson.Unmarshal(patch, obj)); ok && wrong.Value == "string" && wrong.Field != "" {
		return apierrors.NewInvalid(kind.GroupKind(), info.Name, field.ErrorList{
			field.TypeInvalid(field.NewPath(wrong.Field), field.OmitValueType{}, "must be of type "+wrong.Type.Kind().String()+", not a string"),
		})
	}
	return nil
}

// kindOf returns the kind of a request's resource. Its field Kind is empty if the resource is unknown.
func kindOf(info *request.RequestInfo) schema.GroupVersionKind {
	gv := schema.GroupVersion{Group: info.APIGroup, Version: info.APIVersion}
	for kind := range Scheme.KnownTypes(gv) {
		if resource, _ := meta.UnsafeGuessKindToResource(gv.WithKind(kind)); resource.Resource == info.Resource {
			return gv.WithKind(kind)
		}
	}
	return gv.WithKind("")
}

// failedBody is a reader that returns the error from reading the original body.
type failedBody struct{ err error }

func (f failedBody) Read([]byte) (int, error) { return 0, f.err }
