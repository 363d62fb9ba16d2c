package components

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	versioned "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// table requests a resource in the Table format, as kubectl does. It returns the column
// headers and the first row.
func (w world) table(resource string) (heads, cells []string) {
	w.Helper()
	client, err := rest.HTTPClientFor(w.dev.Config)
	if err != nil {
		w.Fatal(err)
	}
	r, err := http.NewRequestWithContext(w.Context(), http.MethodGet, w.dev.Server+"/apis/hosting.socialweb.computer/v1alpha1/"+resource, http.NoBody)
	if err != nil {
		w.Fatal(err)
	}
	r.Header.Set("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io")
	answer, err := client.Do(r)
	if err != nil {
		w.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // the body is only read
	var t metav1.Table
	if err := json.NewDecoder(answer.Body).Decode(&t); err != nil || len(t.Rows) != 1 {
		w.Fatalf("table = %+v, %v, want one row", t, err)
	}
	for i, c := range t.ColumnDefinitions {
		if c.Priority == 0 && c.Name != "Age" {
			heads, cells = append(heads, c.Name), append(cells, fmt.Sprint(t.Rows[0].Cells[i]))
		}
	}
	return heads, cells
}

// The hosting kinds have short names, defaults and table columns. Their validation errors explain
// how to fix the problem.
func TestDiscoveryTablesAndValidation(t *testing.T) {
	w := newWorld(t)
	served, err := w.dev.Client.Discovery().ServerResourcesForGroupVersion(v1alpha1.SchemeGroupVersion.String())
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range served.APIResources {
		r := &served.APIResources[i]
		names = append(names, r.Name)
		if !strings.Contains(r.Name, "/") && (r.Namespaced || len(r.ShortNames) != 1 || !slices.Equal(r.Categories, []string{"socialweb"})) {
			t.Errorf("resource = %+v, want it cluster-scoped, with one short name, in the category socialweb", r)
		}
	}
	slices.Sort(names)
	if want := []string{"computeoffers", "computeoffers/status", "manageddeployments", "manageddeployments/lease", "manageddeployments/status", "tenantquotas"}; !slices.Equal(names, want) {
		t.Errorf("resources %v, want %v", names, want)
	}

	w.startController("here", &fake.Provider{})
	w.create(newDeployment("web"))
	w.phase("web", v1alpha1.DeploymentReady)
	heads, cells := w.table("manageddeployments")
	if got, want := strings.Join(heads, " "), "Name Phase Guests Provider Endpoint"; got != want {
		t.Errorf("columns %s, want %s", got, want)
	}
	if got, want := strings.Join(cells, " "), "web Ready 1/1 local 127.0.0.1:22"; got != want {
		t.Errorf("row %s, want %s", got, want)
	}

	bound := &v1alpha1.TenantQuota{ObjectMeta: metav1.ObjectMeta{Name: tenant}, Spec: v1alpha1.TenantQuotaSpec{Hard: v1alpha1.TenantResources{Guests: ptr.To[int32](5)}}}
	if _, err := w.dev.Hosting.TenantQuotas().Create(t.Context(), bound, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the tenant's usage", func() error {
		heads, cells = w.table("tenantquotas")
		if got, want := fmt.Sprint(heads, cells), "[Name Guests CPU Memory Storage] ["+tenant+" 1/5 0 0 0]"; got != want {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	})

	offers := w.dev.Hosting.ComputeOffers()
	offer := &v1alpha1.ComputeOffer{ObjectMeta: metav1.ObjectMeta{Name: "small"}}
	_, err = offers.Create(t.Context(), offer, metav1.CreateOptions{})
	if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "spec.images: Required value: specify at least one image") {
		t.Errorf("creating an empty offer returned %v, want Invalid for spec.images", err)
	}
	offer.Spec = v1alpha1.ComputeOfferSpec{
		RepoRef: v1alpha1.RepoReference{Name: "default"}, Provider: "local", Images: []v1alpha1.OfferedImage{{Name: "debian"}},
		Price: &v1alpha1.Price{Amount: "0.05", Currency: "EUR", Per: v1alpha1.PerHour},
	}
	made, err := offers.Create(t.Context(), offer, metav1.CreateOptions{})
	if err != nil || *made.Spec.GuestsPerRequester != 10 || !slices.Equal(made.Finalizers, []string{v1alpha1.FinalizerGuests}) {
		t.Fatalf("offer = %+v, %v, want the default limit and the finalizer", made, err)
	}
	if _, cells = w.table("computeoffers"); strings.Join(cells, " ") != "small default debian 0.05 EUR/hour 0 Unknown" {
		t.Errorf("row = %v, want the offer's name, repository, image and price", cells)
	}
}

// Each workspace serves its own ManagedDeployments at its own endpoint. Deployments in different
// workspaces are independent even if they have the same name and identity.
func TestWorkspacesHaveSeparateDeployments(t *testing.T) {
	d := testdev.Start(t, testdev.Options{Workspaces: true})
	p := &fake.Provider{}
	c, err := hosting.New(hosting.Config{Server: d.Config, Workspaces: true, Host: "here", Providers: map[string]provider.Provider{"local": p}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	var worlds []world
	for _, workspace := range []string{"red", "blue"} {
		config := rest.CopyConfig(d.Config)
		config.Host += "/clusters/" + workspace
		client, err := versioned.NewForConfig(config)
		if err != nil {
			t.Fatal(err)
		}
		w := world{T: t, dev: d, api: client.HostingV1alpha1().ManagedDeployments()}
		w.create(newDeployment("web"))
		w.phase("web", v1alpha1.DeploymentReady)
		worlds = append(worlds, w)
	}
	seen := map[string]bool{}
	for _, o := range p.Calls() {
		seen[o.Ref.Workspace] = true
	}
	if len(seen) != 2 {
		t.Errorf("provider calls = %+v, want calls for two workspaces", p.Calls())
	}
	worlds[0].delete("web")
	if left := p.Guests(); len(left) != 1 {
		t.Errorf("remaining guests = %v, want 1", left)
	}
	worlds[1].delete("web")
}
