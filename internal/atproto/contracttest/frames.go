package contracttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/gorilla/websocket"
)

// frameReader reads the undecoded frames of a firehose.
type frameReader struct {
	t    *testing.T
	conn *websocket.Conn
}

// frames connects to the firehose at a cursor. The connection is closed when the test ends.
func (e *env) frames(t *testing.T, cursor int64) frameReader {
	t.Helper()
	url := fmt.Sprintf("ws%s/xrpc/com.atproto.sync.subscribeRepos?cursor=%d", strings.TrimPrefix(e.URL, "http"), cursor)
	conn, _, err := websocket.DefaultDialer.DialContext(t.Context(), url, nil) //nolint:bodyclose // An upgrade has no body.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return frameReader{t, conn}
}

func (r frameReader) next() []byte {
	r.t.Helper()
	if err := r.conn.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
		r.t.Fatal(err)
	}
	_, frame, err := r.conn.ReadMessage()
	if err != nil {
		r.t.Fatal(err)
	}
	return frame
}

// commit skips to the commit with the given rev, and returns its frame and sequence number.
func (r frameReader) commit(rev string) (frame []byte, seq int64) {
	r.t.Helper()
	for {
		frame = r.next()
		var event struct {
			Seq int64  `cbor:"seq"`
			Rev string `cbor:"rev"`
		}
		body, err := cbor.UnmarshalFirst(frame, &struct{}{})
		if err == nil {
			err = cbor.Unmarshal(body, &event)
		}
		if err != nil {
			r.t.Fatal(err)
		}
		if event.Rev == rev {
			return frame, event.Seq
		}
	}
}
