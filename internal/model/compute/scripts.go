package compute

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ScriptsPublished reports whether a record has contained the scripts that AsPrevious returns. The argument public is true
// if the guest's deployment has a record now, which decides for an adopted guest.
func ScriptsPublished(c *v1alpha1.ComputeContract, public bool) bool {
	if Adopted(c) {
		return public
	}
	return c.Annotations[v1alpha1.AnnotationRecord] != "" || model.Enabled(c.Annotations[model.AnnotationScriptsPublished])
}

// KeepPrivate makes a deployment private, and tells the server not to publish it again while it has one of the scripts.
func KeepPrivate(deployment *metav1.ObjectMeta, spec *v1alpha1.InfraSpec, scripts []string) {
	MakePrivate(spec)
	digests := strings.Fields(deployment.Annotations[model.AnnotationPrivateScripts])
	for _, script := range scripts {
		digests = append(digests, scriptDigest(script))
	}
	slices.Sort(digests)
	metav1.SetMetaDataAnnotation(deployment, model.AnnotationPrivateScripts, strings.Join(slices.Compact(digests), " "))
}

// KeptPrivate reports whether KeepPrivate has named a script.
func KeptPrivate(deployment metav1.Object, script string) bool {
	return slices.Contains(strings.Fields(deployment.GetAnnotations()[model.AnnotationPrivateScripts]), scriptDigest(script))
}

func scriptDigest(script string) string {
	sum := sha256.Sum256([]byte(script))
	return hex.EncodeToString(sum[:16])
}
