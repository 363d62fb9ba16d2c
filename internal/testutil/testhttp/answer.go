package testhttp

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Answer is an HTTP response whose body has been read completely.
type Answer struct {
	// Status is the HTTP status.
	Status int
	// Header contains the response headers.
	Header http.Header
	// Proto is the protocol version, such as HTTP/2.0.
	Proto string
	// Body is the decompressed body.
	Body []byte
	// Fault is the Status in the body of an error response. It is the zero value if the request
	// succeeded or the body is not a Status.
	Fault metav1.Status
}

// Want returns an error that contains the status code and the body, unless the response has the
// given status code.
func (a Answer) Want(status int) error {
	if a.Status == status {
		return nil
	}
	return fmt.Errorf("%d %s, want %d", a.Status, a.Body, status)
}

// Read reads and closes a response. If reading fails, the Answer contains the part that was read.
func Read(resp *http.Response) (Answer, error) {
	defer resp.Body.Close() //nolint:errcheck // it was read
	out := Answer{Status: resp.StatusCode, Header: resp.Header, Proto: resp.Proto}
	body, err := unpacked(resp)
	if err != nil {
		return out, err
	}
	if out.Body, err = io.ReadAll(body); err != nil {
		return out, err
	}
	if out.Status >= http.StatusBadRequest {
		if s, ok := failure(out.Body); ok {
			out.Fault = s
		}
	}
	return out, nil
}

// unpacked returns the body, and decompresses it if the client has not done so.
func unpacked(resp *http.Response) (io.Reader, error) {
	if resp.Header.Get("Content-Encoding") != "gzip" {
		return resp.Body, nil
	}
	return gzip.NewReader(resp.Body)
}

// failure decodes a Status that reports a failure. It returns false for any other body.
func failure(body []byte) (metav1.Status, bool) {
	var s metav1.Status
	if !bytes.Contains(body, []byte(`"`+metav1.StatusFailure+`"`)) || json.Unmarshal(body, &s) != nil || s.Kind != "Status" || s.Status != metav1.StatusFailure {
		return metav1.Status{}, false
	}
	return s, true
}
