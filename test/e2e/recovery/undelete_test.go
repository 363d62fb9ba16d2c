//go:build e2e

package recovery

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/atdata"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const original = `apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata: {name: web}
spec:
  private: false
  contracts:
  - name: vm
    state: Requested
    replace: OnChange
    onPowerOff: Release
    userData: "#!/bin/sh\necho ran >> $HOME/runs\n"
`

// The test makes three mistakes that end a guest: it renames the contract, powers the guest off,
// and deletes the record. After each mistake, the guest's disk must be recoverable. The test also
// simulates an attacker who has only the account's password. The attacker must not be able to log
// in to the guest or to shorten the disk's retention period.
func TestMistakesCanBeUndone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.requester
	applyOriginal := func() {
		t.Helper()
		k.RunIn(t, original, "apply", "-f", "-")
		k.Run(t, "wait", "infra/web", "--for=condition=Ready", "--for=condition=ContractsConfigured", "--timeout=2m")
		k.Await("infra/web", reasonOf(v1alpha1.ConditionContractsCurrent), "AsRequested")
	}
	intact := func() {
		t.Helper()
		require.Equal(t, "precious\nran\n", k.Run(t, "infra", "ssh", "web", "vm", "--", "cat data runs"))
	}

	t.Log("rename the contract")
	applyOriginal()
	k.Run(t, "infra", "ssh", "web", "vm", "--", "echo precious > data")
	renamed := k.Do(t, strings.Replace(original, "name: vm", "name: vn", 1), "apply", "-f", "-")
	undo := regexp.MustCompile(`kubectl (infra undelete web vm --award [\w-]+)`).FindStringSubmatch(renamed.Err)
	require.NotNil(t, undo, "the result is %+v, want a warning with the command that undoes it", renamed)
	k.Run(t, strings.Fields(undo[1])...)
	intact()

	t.Log("power the guest off")
	applyOriginal()
	k.Do(t, "", "infra", "ssh", "web", "vm", "--", "poweroff") // The connection may end first.
	k.Run(t, "infra", "wait", "web", "--for=contract/vm=Released", "--timeout=2m")
	k.Run(t, "infra", "undelete", "web", "vm")
	intact()

	t.Log("delete the record")
	applyOriginal()
	award := k.Run(t, "get", "infra", "web", "-o", "jsonpath={.status.guests[0].award}")
	w.account().Delete(t, lexicons.Infra, "web")
	w.misuseKeptDisk(award)
	k.Run(t, "infra", "undelete", "web", "--award", award) // The disk's last award has no tombstone.
	intact()
	require.Equal(t, "true Stop", k.Run(t, "get", "infra", "web", "-o", "jsonpath={.spec.private} {.spec.contracts[0].onPowerOff}"))
}

// misuseKeptDisk acts as the attacker against the disk that the host keeps after a release. It
// writes records directly to undelete the guest, and then releases the guest again. The attacker's
// rfp asks for a different SSH key and an additional port. It also asks the host not to keep the
// disk.
func (w *world) misuseKeptDisk(award string) {
	t, account := w.t, w.account()
	ended, endedRef := w.awaitReceipt(award, market.ReceiptReleased)
	require.WithinDuration(t, time.Now().Add(24*time.Hour), market.KeptUntil(ended), time.Hour)

	_, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	key, err := ssh.NewSignerFromKey(private)
	require.NoError(t, err)
	const rkey = "intruder"
	put := func(collection string, record market.Typed) *market.Ref {
		value, _, err := market.Encode(record)
		require.NoError(t, err)
		return &market.Ref{Uri: account.URI(collection, rkey), Cid: account.Put(t, collection, rkey, value)}
	}
	now := time.Now().UTC().Format(time.RFC3339)
	rfp := put(lexicons.MarketRFP, &socialweb.MarketRfp{
		AuthorizedKey: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey()))), ReadyWithinSeconds: 600, CreatedAt: now,
		Ports: []*socialweb.MarketRfp_Port{{Name: "db", Port: 15432}}, KeepSeconds: new(int64(0)), Undeletes: endedRef,
	})
	_, bid := w.awaitHostRecord(lexicons.MarketBid, rkey, "$type", lexicons.MarketBid)
	record := &socialweb.MarketAward{Holder: rkey, Rfp: rfp, Bid: bid, CreatedAt: now}
	put(lexicons.MarketAward, record)

	held, _ := w.awaitReceipt(rkey, market.ReceiptHeld)
	require.Equal(t, ended.Disk.SshHostKeys, held.SshHostKeys)
	require.Len(t, held.Endpoints, 1, "the new rfp opened a port")
	endpoint := net.JoinHostPort(held.Endpoints[0].Address, strconv.FormatInt(held.Endpoints[0].Port, 10))
	_, err = client.Dial(t.Context(), client.Config{Endpoint: endpoint, HostKeys: held.SshHostKeys, Signer: key})
	require.ErrorIs(t, err, client.ErrLogin)

	record.Release = &socialweb.MarketAward_Release{At: now}
	put(lexicons.MarketAward, record)
	again, _ := w.awaitReceipt(rkey, market.ReceiptReleased)
	require.False(t, market.KeptUntil(again).Before(market.KeptUntil(ended)), "keptUntil is %s, and was %s", market.KeptUntil(again), market.KeptUntil(ended))
}

func (w *world) awaitReceipt(award, state string) (*socialweb.MarketReceipt, *market.Ref) {
	w.t.Helper()
	record, ref := w.awaitHostRecord(lexicons.MarketReceipt, award, "state", state)
	receipt, err := market.Decode[socialweb.MarketReceipt](lexicons.MarketReceipt, record)
	require.NoError(w.t, err)
	return receipt, ref
}

// awaitHostRecord reads the host's record for an award, which is a bid or a receipt. It waits until
// the given field of that record has the wanted value.
func (w *world) awaitHostRecord(collection, award, field, want string) (record *atproto.Record, ref *market.Ref) {
	w.t.Helper()
	host, rkey := w.hostPDS.Clients()["bob"], market.BidKey(w.account().URI(lexicons.MarketRFP, award))
	testwait.Until(w.t, collection+" with "+field+" "+want, func() error {
		found, err := host.Get(w.t.Context(), collection, rkey)
		if err != nil || found == nil || found.Value[field] != want {
			return fmt.Errorf("the record is %+v: %w", found, err)
		}
		encoded, err := json.Marshal(found.Value)
		require.NoError(w.t, err)
		value, err := atdata.UnmarshalJSON(encoded)
		record, ref = &atproto.Record{CID: found.CID, Value: value}, &market.Ref{Uri: host.URI(collection, rkey), Cid: found.CID}
		return err
	})
	return record, ref
}
