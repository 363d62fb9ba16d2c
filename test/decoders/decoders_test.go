package decoders

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car"
	carutil "github.com/ipld/go-car/util"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/carproof"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/compose"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/record"
)

const (
	did = "did:plc:aaaaaaaaaaaaaaaaaaaaaaaa"
	// Each size is just below the limit of some decoders.
	large, small = 1_000_000, 250_000
	// multiple limits all allocations of a decoder, including its garbage. The costliest input is a list
	// of digits where strings are expected, for which encoding/json grows a slice many times.
	multiple = 100
)

type decoder struct {
	inputs inputs
	decode func(t *testing.T, input []byte)
	// unpacks is the stated limit of a decoder that expands its input. It counts instead of the input's size.
	unpacks int
}

// The decoders ignore their results, because refusing an input is as good as decoding it.
func decoders(t *testing.T) map[string]decoder {
	t.Helper()
	json, cbor, key := jsonValues(large), cborValues(large), atproto.Key{Collection: lexicons.Infra, RKey: "a"}
	const infra, listed = "\xa2\x65$type\x78\x18" + lexicons.Infra, `{"uri":"at://` + did + "/" + lexicons.Infra + `/a","value":{"a":`
	deployment := func(_ *testing.T, b []byte) {
		if rec := (atproto.EncodedRecord{Data: b}).Decode(); rec.Value != nil {
			_, _ = record.Infra().Decode(rec.Value, record.Infra().New())
		}
	}
	list := fromPDS(func(ctx context.Context, c *atproto.Client) { _, _, _ = c.ListRecords(ctx, key.Collection, "", 1) })
	frame := func(_ *testing.T, b []byte) {
		for r := wire.NewReader(bytes.NewReader(b)); ; {
			if f, err := r.Read(); err != nil || f.Decode(&wire.Result{}) != nil {
				return
			}
		}
	}
	inspect := func(_ *testing.T, b []byte) { new(userdata.Inspector).Check(b, false) }
	return map[string]decoder{
		"unknown field of a deployment": {inputs: cbor.in(infra+"\x61a", ""), decode: deployment},
		"contracts of a deployment":     {inputs: cbor.in(infra+"\x69contracts", ""), decode: deployment},
		"ports of a deployment":         {inputs: cbor.in(infra+"\x69contracts\x81\xa1\x65ports", ""), decode: deployment},
		"market record": {inputs: cbor.in("\xa1\x61a", ""), decode: func(_ *testing.T, b []byte) {
			_, _ = market.Decode[socialweb.MarketRfp](lexicons.MarketRFP, atproto.EncodedRecord{Data: b}.Decode())
		}},
		"getRecord":             {inputs: json.in(listed, "}}"), decode: fromPDS(func(ctx context.Context, c *atproto.Client) { _, _ = c.GetRecord(ctx, key) })},
		"page of listRecords":   {inputs: json.in(`{"records":`, "}"), decode: list},
		"record of listRecords": {inputs: json.in(`{"records":[`+listed, "}}]}"), decode: list},
		"commit in a CAR file": {inputs: cbor.in("\xa1\x63sig", "").each(carOf(t)), decode: func(_ *testing.T, b []byte) {
			if blocks, err := carproof.Read(bytes.NewReader(b)); err == nil {
				_, _ = blocks.Commit()
			}
		}},
		"tree in a CAR file": {inputs: cbor.in("\xa1\x61e", "").each(carOf(t)), decode: func(t *testing.T, b []byte) {
			blocks, err := carproof.Read(bytes.NewReader(b))
			require.NoError(t, err)
			_, _ = blocks.Select(blocks.Root(), []string{key.Collection})
		}},
		"header of a CAR file": {inputs: cbor.in("\xa1\x65roots", "").each(withLength), decode: func(_ *testing.T, b []byte) { _, _ = carproof.Read(bytes.NewReader(b)) }},
		"DID document": {inputs: jsonValues(small).in(`{"id":"`+did+`","service":`, "}"), decode: func(t *testing.T, b []byte) {
			_, _ = (&atproto.DIDResolver{HTTP: answering(b)}).Resolve(t.Context(), did)
		}},
		"audit log of a DID": {inputs: json, decode: func(t *testing.T, b []byte) {
			_, _ = (&atproto.DIDResolver{HTTP: answering(b)}).FormerKeys(t.Context(), did)
		}},
		"firehose": {inputs: cbor.in("\xa2\x62op\x01\x61t\x67#commit\xa1\x63ops", ""), decode: fromStream(func(s events.Stream) (source, error) {
			return events.NewFirehose(events.FirehoseOptions{Stream: s})
		})},
		"Jetstream": {inputs: json.in(`{"commit":{"record":`, "}}"), decode: fromStream(func(s events.Stream) (source, error) {
			return events.NewJetstream(events.JetstreamOptions{Stream: s})
		})},
		"OAuth metadata":    {inputs: jsonValues(60_000).in(`{"scopes_supported":`, "}"), decode: fromAuthorizationServer},
		"status of a guest": {inputs: json.in(`{"unsupported":`, "}"), decode: fromGuest(func(ctx context.Context, c *guestclient.Client) { _, _ = c.Status(ctx) })},
		"check of a project": {inputs: jsonValues(60_000).in(`{"findings":`, "}"), decode: fromGuest(func(ctx context.Context, c *guestclient.Client) {
			_, _, _ = c.CheckProject(ctx)
		})},
		"settings of a guest":         {inputs: json.in(`{"failures":`, "}"), decode: fromGuest(func(ctx context.Context, c *guestclient.Client) { _, _ = c.Settings(ctx) })},
		"unsaved mounts of a project": {inputs: json, decode: fromGuest(func(ctx context.Context, c *guestclient.Client) { _, _ = c.UnsavedMounts(ctx, nil) })},
		"directory of a backup":       {inputs: json.in(`{"nodes":`, "}"), decode: func(_ *testing.T, b []byte) { _, _ = format.DecodeTree(b) }},
		"message of a backup":         {inputs: jsonValues(small).in(`{"outsideLinks":`, "}").each(frameOf(t)), decode: frame, unpacks: small},
		"user data":                   {inputs: yamlValues(64<<10).in("#cloud-config\nruncmd: ", ""), decode: inspect, unpacks: 1 << 20},
		"compressed user data":        {inputs: bombs(t, 64<<10), decode: inspect, unpacks: 1 << 20},
		"archive of a project":        {inputs: bombs(t, small), decode: func(_ *testing.T, b []byte) { _, _ = compose.Open(b) }, unpacks: 16 << 20},
	}
}

// The test is not parallel, because it counts the allocations of the whole process.
func TestDecodersAllocateAMultipleOfTheirInput(t *testing.T) {
	for name, d := range decoders(t) {
		for shape, input := range d.inputs {
			t.Run(name+"/"+shape, func(t *testing.T) {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				d.decode(t, input)
				runtime.ReadMemStats(&after)
				ratio := int(after.TotalAlloc-before.TotalAlloc) / max(len(input), d.unpacks)
				require.LessOrEqual(t, ratio, multiple, "allocated bytes for each byte of input")
			})
		}
	}
}

type answer []byte

func (a answer) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(a))}, nil
}

// answering returns a client that gets the same response to every request, and opens no connection.
func answering(body []byte) *http.Client { return &http.Client{Transport: answer(body)} }

func fromPDS(call func(context.Context, *atproto.Client)) func(*testing.T, []byte) {
	return func(t *testing.T, b []byte) {
		t.Helper()
		c, err := atproto.NewClient(atproto.Config{PDS: "https://pds.invalid", DID: did, HTTP: answering(b)})
		require.NoError(t, err)
		call(t.Context(), c)
	}
}

type source interface {
	Run(ctx context.Context) error
	Subscribe(did string, h events.Handler) (cancel func())
}

// fromStream sends the input as the only message of a WebSocket. The source has handled it when it connects again.
func fromStream(open func(events.Stream) (source, error)) func(*testing.T, []byte) {
	return func(t *testing.T, b []byte) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), testwait.Timeout)
		defer cancel()
		var connections atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if connections.Add(1) > 1 {
				cancel()
			} else if conn, err := new(websocket.Upgrader).Upgrade(w, r, nil); err == nil {
				_ = conn.WriteMessage(websocket.BinaryMessage, b)
				_ = conn.WriteMessage(websocket.CloseMessage, nil)
				_, _ = io.Copy(io.Discard, conn.NetConn())
				_ = conn.Close()
			}
		}))
		defer server.Close()
		s, err := open(events.Stream{URL: server.URL, Dialer: pdsnet.NewDialer(true), MinBackoff: time.Millisecond})
		require.NoError(t, err)
		defer s.Subscribe(did, func(events.Event) {})()

		_ = s.Run(ctx)
		require.Greater(t, connections.Load(), int32(1))
	}
}

func withLength(b []byte) []byte { return append(binary.AppendUvarint(nil, uint64(len(b))), b...) }

// carOf returns a function that makes a block the root of a CAR file.
func carOf(t *testing.T) func([]byte) []byte {
	t.Helper()
	return func(block []byte) []byte {
		id, err := recordcid.OfBytes(block)
		require.NoError(t, err)
		var out bytes.Buffer
		require.NoError(t, car.WriteHeader(&car.CarHeader{Version: 1, Roots: []cid.Cid{cid.MustParse(id)}}, &out))
		require.NoError(t, carutil.LdWrite(&out, cid.MustParse(id).Bytes(), block))
		return out.Bytes()
	}
}

func frameOf(t *testing.T) func([]byte) []byte {
	t.Helper()
	return func(payload []byte) []byte {
		var out bytes.Buffer
		w := wire.NewWriter(&out)
		require.NoError(t, w.Write(wire.KindResult, payload))
		require.NoError(t, w.Flush())
		return out.Bytes()
	}
}
