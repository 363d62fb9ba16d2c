package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// requestTimeout limits one request. Listing a page of APIBindings takes far less time.
	requestTimeout = 15 * time.Second
	// maxResponse is the size limit for a response, in bytes. etcd limits an object to 1.5 MiB, and
	// lists are paginated.
	maxResponse = 32 << 20
	// maxStatus is the size limit for an error response, in bytes.
	maxStatus = 64 << 10
)

// Get reads a URL in a virtual workspace and decodes the JSON response. If the server rejects the
// request, Get returns a Kubernetes API error. That error has the cause UnexpectedServerResponse
// unless the response was a valid Status. Errors never contain any part of a successful response.
func (c *Client) Get(ctx context.Context, at string, into any) error {
	return get(ctx, c.views, at, into)
}

func get(ctx context.Context, client *http.Client, at string, into any) error {
	return call(ctx, client, http.MethodGet, at, nil, into)
}

// call sends a request and decodes the JSON response. It sends patch as a JSON merge patch.
func call(ctx context.Context, client *http.Client, method, at string, patch []byte, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, at, bytes.NewReader(patch))
	if err != nil {
		return fmt.Errorf("kcp: %w", err)
	}
	req.Header.Set("Accept", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", string(types.MergePatchType))
	}
	resp, err := client.Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err // The url.Error would repeat the address.
		}
		return fmt.Errorf("%s: %w", req.URL.Host, err)
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	if resp.StatusCode != http.StatusOK {
		return responseError(method, resp)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	if err != nil {
		return fmt.Errorf("%s: reading the response: %w", req.URL.Host, err)
	}
	if len(body) > maxResponse {
		return fmt.Errorf("%s: the response is larger than %d bytes", req.URL.Host, maxResponse)
	}
	if json.Unmarshal(body, into) != nil {
		// The decoder's error can quote secret content, so it is omitted.
		return fmt.Errorf("%s: the response is not the expected JSON", req.URL.Host)
	}
	return nil
}

// responseError converts a response with a status other than 200 into an error.
func responseError(method string, resp *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxStatus))
	var status metav1.Status
	if err == nil && json.Unmarshal(body, &status) == nil && status.Kind == "Status" && int(status.Code) == resp.StatusCode && status.Status == metav1.StatusFailure {
		return &apierrors.StatusError{ErrStatus: status}
	}
	return apierrors.NewGenericServerResponse(resp.StatusCode, strings.ToLower(method), schema.GroupResource{}, "", "", 0, true)
}
