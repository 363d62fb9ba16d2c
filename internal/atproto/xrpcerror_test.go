package atproto

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestClassify(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for _, tc := range []struct {
		status        int
		name, message string
		read, write   error
	}{
		{400, "InvalidSwap", "Record was at bafy", ErrInvalidSwap, ErrInvalidSwap},
		{400, "RecordNotFound", "", ErrRecordNotFound, ErrRecordNotFound},
		{404, "RecordNotFound", "", ErrRecordNotFound, ErrRecordNotFound},
		// If a 404 response has no known XRPC error name, it did not come from a PDS. The client
		// must not conclude that the record is missing.
		{404, "", "", ErrUnavailable, ErrUnavailable},
		{404, "NotFound", "no such page", ErrUnavailable, ErrUnavailable},
		{400, "RepoNotFound", "", ErrRepoNotFound, ErrRepoNotFound},
		{404, "RepoNotFound", "", ErrRepoNotFound, ErrRepoNotFound},
		{400, "RepoDeactivated", "", ErrRepoInactive, ErrRepoInactive},
		{400, "RepoTakendown", "", ErrRepoInactive, ErrRepoInactive},
		{400, "RepoSuspended", "", ErrRepoInactive, ErrRepoInactive},
		{401, "AccountTakedown", "", ErrRepoInactive, ErrRepoInactive},
		{401, "AccountDeactivated", "", ErrRepoInactive, ErrRepoInactive},
		{400, "InvalidRequest", "Could not locate record: at://x", errNotLocated, errNotLocated},
		{400, "InvalidRequest", "Could not find repo: did:x", errNotLocated, errNotLocated},
		{400, "InvalidRequest", "Invalid record", ErrUnavailable, ErrInvalidRecord},
		{400, "", "", ErrUnavailable, ErrInvalidRecord},
		{400, "ExpiredToken", "", ErrUnauthorized, ErrUnauthorized},
		{400, "InvalidToken", "", ErrUnauthorized, ErrUnauthorized},
		{401, "AuthMissing", "", ErrUnauthorized, ErrUnauthorized},
		{401, "", "", ErrUnauthorized, ErrUnauthorized},
		{403, "", "", ErrUnavailable, ErrUnavailable},
		{403, "Forbidden", "", ErrUnauthorized, ErrUnauthorized},
		{413, "PayloadTooLargeError", "", ErrTooLarge, ErrTooLarge},
		{413, "", "", ErrTooLarge, ErrTooLarge},
		{429, "RateLimitExceeded", "", ErrRateLimited, ErrRateLimited},
		{429, "", "", ErrRateLimited, ErrRateLimited},
		{408, "", "", ErrUnavailable, ErrUnknownOutcome},
		{500, "InternalServerError", "", ErrUnavailable, ErrUnknownOutcome},
		// With a 5xx status, the write may have been applied. The client must therefore ignore the
		// error name in the response.
		{500, "InvalidSwap", "", ErrUnavailable, ErrUnknownOutcome},
		{502, "", "", ErrUnavailable, ErrUnknownOutcome},
		{503, "", "", ErrUnavailable, ErrUnknownOutcome},
		{504, "", "", ErrUnavailable, ErrUnknownOutcome},
		{301, "", "", ErrUnavailable, ErrUnavailable},
		{307, "", "", ErrUnavailable, ErrUnavailable},
		{405, "", "", ErrUnavailable, ErrUnavailable},
	} {
		for write, want := range map[bool]error{false: tc.read, true: tc.write} {
			e := &XRPCError{Method: "m", Host: "h", Status: tc.status, Name: tc.name, Message: tc.message}
			if e.kind = classify(e, write, http.Header{}, now); !errors.Is(e, want) {
				t.Errorf("%d %s %q write=%v: %v, want %v", tc.status, tc.name, tc.message, write, e.kind, want)
			}
			for _, s := range []string{e.Name, e.Message, fmt.Sprint(e.Status), want.Error()} {
				if !errors.Is(want, ErrRateLimited) && !strings.Contains(e.Error(), s) {
					t.Errorf("text %q lacks %q", e, s)
				}
			}
		}
	}
}

func TestRetryAfter(t *testing.T) {
	err := fmt.Errorf("call: %w", &RateLimitError{Host: "h", RetryAfter: 3 * time.Second})
	if RetryAfter(err) != 3*time.Second || RetryAfter(ErrUnavailable) != 0 {
		t.Error("RetryAfter did not return the delay of a wrapped RateLimitError, or zero for another error")
	}
}

func TestClipKeepsLogLinesWhole(t *testing.T) {
	if got := loggable("a\nb\x00c\xff"); strings.ContainsAny(got, "\n\x00") || got != strings.ToValidUTF8(got, "") {
		t.Errorf("loggable = %q, want valid UTF-8 without control characters", got)
	}
	if got := loggable(strings.Repeat("x", 1000)); len(got) > 310 {
		t.Errorf("loggable returned %d bytes, want at most 310", len(got))
	}
}
