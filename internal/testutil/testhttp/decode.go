package testhttp

import (
	"encoding/json"
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// shown is the maximum length of a body in a failure message.
const shown = 1000

// Unmarshal decodes a JSON body. If the body is a Status that reports a failure, Unmarshal returns
// that failure as an *apierrors.StatusError. However, if the target is a *metav1.Status, the body
// is decoded normally.
func Unmarshal(body []byte, into any) error {
	if _, wanted := into.(*metav1.Status); !wanted {
		if s, failed := failure(body); failed {
			return fmt.Errorf("a failure in place of %T: %w", into, &apierrors.StatusError{ErrStatus: s})
		}
	}
	return json.Unmarshal(body, into)
}

// Decode decodes a JSON body with Unmarshal. If that fails, it fails the test and prints the body.
func Decode[T any, B ~string | ~[]byte](t testing.TB, body B) T {
	t.Helper()
	var out T
	if err := Unmarshal([]byte(body), &out); err != nil {
		t.Fatalf("%v in %.*s", err, shown, body)
	}
	return out
}

// Encode returns v as JSON.
func Encode(t testing.TB, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
