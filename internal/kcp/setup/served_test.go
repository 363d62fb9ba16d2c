package setup

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery/fake"
	clienttesting "k8s.io/client-go/testing"
)

// The kind CachedResource was renamed after kcp v0.32. Init must use whichever name kcp serves.
func TestKindOfCachedResources(t *testing.T) {
	for served, want := range map[string]string{"cachedresources": "CachedResource", "clustercachedresources": "ClusterCachedResource"} {
		w := &workspace{discovery: &fake.FakeDiscovery{Fake: &clienttesting.Fake{Resources: []*metav1.APIResourceList{
			{GroupVersion: "cache.kcp.io/v1alpha1", APIResources: []metav1.APIResource{{Name: served}}},
		}}}}
		o, err := (&Options{URLs: []string{"https://kcp.example.com/services/infra"}}).objects()
		if err != nil {
			t.Fatal(err)
		}
		if err := w.nameKinds(o); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, obj := range o {
			if obj.GroupVersionKind().Group == "cache.kcp.io" {
				got = append(got, obj.GetKind())
				if resources[obj.GetKind()] != served {
					t.Errorf("%s: objects are written to %q", served, resources[obj.GetKind()])
				}
			}
		}
		if len(got) != 1 || got[0] != want {
			t.Errorf("%s: kinds %v, want %s", served, got, want)
		}
	}
}

func TestVersion(t *testing.T) {
	for gitVersion, old := range map[string]bool{
		"v1.36.0+kcp-v0.32.3":                    false,
		"v1.36.0+kcp-v0.32.0":                    false,
		"v1.37.1+kcp-v0.33.0-12-gabcdef12345678": false,
		"v1.40.0+kcp-v1.0.0":                     false,
		"v1.35.0+kcp-v0.31.6":                    true,
		"v1.33.0+kcp-v0.9.2":                     true,
		"v1.36.0+kcp-v0.0.0-4d6f1f1a":            false, // a build without tags
		"v1.37.2":                                false, // no kcp version
		"":                                       false,
		"v1.36.0+kcp-v0.32.3-rc.1":               false,
		"v1.31.6+kcp-v0.27.1-4-g0d3b1f3a9c7e11-custom": true,
	} {
		f := checkVersion(gitVersion)
		if (f != nil) != old {
			t.Errorf("%s: finding = %v, want a finding: %t", gitVersion, f, old)
		}
		if f != nil && (!strings.Contains(f.Remedy, "v0.32.0") || !strings.HasPrefix(f.Fault, "kcp is v0.")) {
			t.Errorf("%s: finding = %v, want it to name the current and the minimum version", gitVersion, f)
		}
	}
}
