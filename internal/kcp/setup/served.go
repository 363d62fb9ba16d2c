package setup

import (
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/version"
)

// minVersion is the oldest supported kcp version. Starting with this version, shards read endpoint
// slices of any kind, and authenticate only with their client certificate.
var minVersion = version.MustParseGeneric("0.32.0")

// flagGate is the flag that every shard requires.
const flagGate = "--feature-gates=CacheAPIs=true"

// kcpVersion matches kcp's version in the /version response, as in v1.36.0+kcp-v0.32.3.
var kcpVersion = regexp.MustCompile(`\+kcp-v(\d+\.\d+\.\d+)`)

// checkServed checks that the config points to a workspace of a supported kcp version.
func (w *workspace) checkServed() ([]Finding, error) {
	for _, gvr := range apiVersions {
		ok, err := w.serves(gvr)
		if err != nil {
			return nil, err
		}
		if !ok {
			return []Finding{{
				fmt.Sprintf("%s does not serve %s of %s: it is not a workspace of kcp v%s or newer", w.config.Host, gvr.Resource, gvr.GroupVersion(), minVersion),
				"use a kubeconfig or a --context whose URL ends with /clusters/<path of the provider workspace>",
			}}, nil
		}
	}
	info, err := w.discovery.ServerVersion()
	if err != nil {
		return nil, fmt.Errorf("version: %w", err)
	}
	var out []Finding
	if f := checkVersion(info.GitVersion); f != nil {
		out = append(out, *f)
	}
	kind, err := w.cachedKind()
	if err != nil {
		return nil, err
	}
	if kind == "" {
		out = append(out, Finding{
			fmt.Sprintf("%s of %s is not served: shards cannot discover this server", cachedResources.Resource, cachedResources.GroupVersion()),
			fmt.Sprintf("kcp v%s or newer is required, with %s on every shard", minVersion, flagGate),
		})
	}
	return out, nil
}

// cachedKind returns this kcp's name for the CachedResource kind, or "" if it serves neither name.
// The newer name is tried first, because an upgraded kcp may still serve the older one.
func (w *workspace) cachedKind() (string, error) {
	for _, kind := range []string{kindClusterCached, kindCached} {
		if ok, err := w.serves(cachedResources.GroupVersion().WithResource(resources[kind])); ok || err != nil {
			return kind, err
		}
	}
	return "", nil
}

// nameKinds changes the kind of each CachedResource to the name that this kcp uses.
func (w *workspace) nameKinds(objects []*unstructured.Unstructured) error {
	for _, obj := range objects {
		if obj.GetKind() != kindCached {
			continue
		}
		kind, err := w.cachedKind()
		if err != nil {
			return err
		}
		if kind != "" {
			obj.SetKind(kind)
		}
	}
	return nil
}

// checkVersion returns a Finding if kcp is too old. It accepts builds that have no version.
func checkVersion(gitVersion string) *Finding {
	m := kcpVersion.FindStringSubmatch(gitVersion)
	if m == nil {
		return nil
	}
	v, err := version.ParseGeneric(m[1])
	if err != nil || v.EqualTo(version.MustParseGeneric("0.0.0")) || v.AtLeast(minVersion) {
		return nil
	}
	return &Finding{
		fmt.Sprintf("kcp is v%s: its shards read only kcp's own endpoint slices", v),
		fmt.Sprintf("update kcp to v%s or newer; until v0.31.6 a shard would send its administrator's token to this server", minVersion),
	}
}
