package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// ParseToleration parses a toleration in the syntax of kubectl taint: KEY[=VALUE][:EFFECT]. If the
// value or the effect is omitted, the toleration matches any value or any effect.
func ParseToleration(text string) (corev1.Toleration, error) {
	taint, effect, _ := strings.Cut(text, ":")
	key, value, hasValue := strings.Cut(taint, "=")
	t := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Value: value, Effect: corev1.TaintEffect(effect)}
	if hasValue {
		t.Operator = corev1.TolerationOpEqual
	}
	effects := []corev1.TaintEffect{"", corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute}
	if len(validation.IsQualifiedName(key))+len(validation.IsValidLabelValue(value)) > 0 || !slices.Contains(effects, t.Effect) {
		return t, fmt.Errorf("%q: must be KEY[=VALUE][:EFFECT] with the effect NoSchedule, PreferNoSchedule or NoExecute", text)
	}
	return t, nil
}

// nodeSelector returns the configured node selector with additional labels.
func (p *Provider) nodeSelector(more map[string]string) map[string]string {
	if more == nil {
		return maps.Clone(p.config.NodeSelector)
	}
	maps.Copy(more, p.config.NodeSelector)
	return more
}

// storageClass returns the StorageClass of new disks, or nil for the cluster's default.
func (p *Provider) storageClass() *string {
	if p.config.StorageClass == "" {
		return nil
	}
	return new(p.config.StorageClass)
}

// Platform implements provider.PlatformReporter. A cluster can mix architectures, so the provider knows
// the guests' architecture only if the node selector names it.
func (p *Provider) Platform(image string) provider.Platform {
	platform := provider.Platform{Architecture: p.config.NodeSelector[corev1.LabelArchStable], Isolation: provider.IsolationContainer}
	if isMachineImage(cmp.Or(image, p.config.Image)) {
		platform.Isolation = provider.IsolationVM
	}
	return platform
}
