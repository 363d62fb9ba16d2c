package storage

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// overloaded returns a bucket that answers with status 503 for the given time. Its client must first ask for the region.
func overloaded(t *testing.T, outage time.Duration) Backend {
	c, began := s3Config("http://127.0.0.1/bucket"), time.Now()
	c.Region = ""
	c.Dial = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer func() { _ = server.Close() }()
			r, err := http.ReadRequest(bufio.NewReader(server))
			if err != nil {
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			w := httptest.NewRecorder()
			w.Header().Set("Last-Modified", began.UTC().Format(http.TimeFormat))
			w.Header().Set("Connection", "close")
			switch {
			case time.Since(began) < outage:
				w.WriteHeader(http.StatusServiceUnavailable)
			case r.Method == http.MethodDelete:
				w.WriteHeader(http.StatusNoContent)
			default:
				fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
			}
			_ = w.Result().Write(server)
		}()
		return client, nil
	}
	return mustS3(t, c)
}

func TestS3OutlastsAMinuteOfRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		data, err := overloaded(t, time.Minute).Load(ctx, "config", 0, 5)
		require.NoError(t, err)
		require.Equal(t, "<List", string(data))
		_, err = overloaded(t, time.Minute).List(ctx, "index")
		require.NoError(t, err)
		require.NoError(t, overloaded(t, time.Minute).Save(ctx, "config", data))
		require.NoError(t, overloaded(t, time.Minute).Remove(ctx, "config"))
	})
}

func TestS3ReportsALastingOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := overloaded(t, time.Hour)
		for _, err := range requireAllFail(t.Context(), t, b, ErrUnavailable) {
			require.ErrorContains(t, err, "status 503")
		}
		brief, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		require.ErrorContains(t, b.Remove(brief, "config"), "status 503", "a deadline must not hide the cause")
	})
}
