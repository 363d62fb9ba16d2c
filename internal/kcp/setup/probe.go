package setup

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// groupPath is the path of this API group within a workspace.
var groupPath = "/apis/" + v1alpha1.SchemeGroupVersion.String()

// maxResponse is the number of bytes that are read from a response.
const maxResponse = 1 << 20

// probeResponse summarizes the response to a probe.
type probeResponse struct {
	code    int
	status  string
	failure *metav1.Status // nil unless the body is a Status
	kinds   bool           // true if the body is this API's discovery document
}

// probe sends a GET request to the URL without normalizing its path.
func probe(ctx context.Context, client *http.Client, url string) (*probeResponse, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return nil, err
	}
	out := &probeResponse{code: resp.StatusCode, status: resp.Status}
	var kind metav1.TypeMeta
	if json.Unmarshal(body, &kind) != nil {
		return out, nil
	}
	switch kind.Kind {
	case "Status":
		out.failure = &metav1.Status{}
		if json.Unmarshal(body, out.failure) != nil {
			out.failure = nil
		}
	case "APIResourceList":
		var list metav1.APIResourceList
		out.kinds = json.Unmarshal(body, &list) == nil && list.GroupVersion == v1alpha1.SchemeGroupVersion.String() && len(list.APIResources) > 0
	}
	return out, nil
}
