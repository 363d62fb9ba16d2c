package recoverplan

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const alice, bob = "did:web:alice.example.com", "did:web:bob.example.com"

// lostBlog returns the facts of a private Infra whose guest answers at another host.
func lostBlog() *Facts {
	contract := v1alpha1.Contract{Name: "web", State: v1alpha1.ContractRequested, Data: &v1alpha1.ContractData{}}
	return &Facts{
		DID: alice, Offer: "new", Answering: map[string]bool{"receipt": true},
		History: []recovery.Rental{{
			Award:   recovery.Award{Key: "award", Bidder: bob, Subject: &v1alpha1.AwardSubject{Contract: "digest"}},
			Receipt: recovery.Receipt{Key: "receipt", Claimant: "old", State: market.ReceiptHeld},
		}},
		Backups: []Backup{{
			Ref: Ref{"blog", "web"}, Award: market.URI(alice, recovery.AwardKey("award")),
			Manifest: &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "blog"}, Spec: v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{contract}}},
		}},
	}
}

func actions(p *Plan) string {
	var names []string
	for _, step := range p.Steps {
		names = append(names, string(step.Action))
	}
	return strings.Join(names, " ")
}

func TestStates(t *testing.T) {
	silent := func(f *Facts) { f.Answering = nil }
	own := func(f *Facts) { f.Answering, f.History[0].Bidder = nil, alice }
	deleted := func(f *Facts) { f.History[0].Released = true }
	named := Options{Names: []string{"blog"}}
	for name, c := range map[string]struct {
		change  func(*Facts)
		options Options
		state   State
		steps   string
	}{
		"answers":          {func(*Facts) {}, Options{ReplaceUnreachable: true}, Adopted, "TakeOver CreateInfra Adopt Request"},
		"stopped":          {func(f *Facts) { silent(f); f.History[0].Receipt.Stopped = true }, Options{}, Adopted, "TakeOver CreateInfra Adopt Request"},
		"silent":           {silent, named, Silent, "TakeOver"},
		"receipt unknown":  {func(f *Facts) { f.History[0].Receipt = recovery.Receipt{} }, Options{}, Silent, "TakeOver"},
		"replaced":         {silent, Options{ReplaceUnreachable: true}, Replaced, "TakeOver Release CreateInfra Request"},
		"own machine":      {own, Options{}, MachineLost, "TakeOver Release ReportLost CreateInfra Request"},
		"ended by host":    {func(f *Facts) { f.History[0].Receipt.State = market.ReceiptFailed }, Options{}, HostEnded, "TakeOver Release CreateInfra Request"},
		"powered off":      {func(f *Facts) { f.History[0].Receipt.State = market.ReceiptEnded }, Options{}, Finished, "TakeOver Release"},
		"deleted":          {deleted, Options{}, Deleted, ""},
		"deleted, named":   {deleted, named, Revived, "TakeOver CreateInfra Request"},
		"award is gone":    {func(f *Facts) { f.History = nil }, Options{}, Deleted, ""},
		"another account":  {func(f *Facts) { f.History, f.DID = nil, bob }, Options{}, OtherAccount, ""},
		"lacks its Secret": {func(f *Facts) { own(f); f.LacksSecret = map[Ref]bool{{"blog", "web"}: true} }, Options{}, NoSecret, "TakeOver"},
		"damaged":          {func(f *Facts) { own(f); f.Backups[0].Failure = "a pack is missing" }, Options{}, Unusable, "TakeOver"},
		"locked":           {func(f *Facts) { own(f); f.Backups[0] = Backup{Ref: f.Backups[0].Ref, Locked: true} }, Options{}, Locked, "TakeOver"},
		"in a move": {func(f *Facts) {
			f.History = append(f.History, f.History[0])
			f.History[0].Released, f.History[1].Key = true, "successor"
		}, named, Ambiguous, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := lostBlog()
			c.change(f)
			p, err := New(f, c.options)
			require.NoError(t, err)
			require.Equal(t, c.state, p.Items[0].State)
			require.Equal(t, c.steps, actions(p))
		})
	}
}

func TestTenantsGuestsEndOnlyOnRequest(t *testing.T) {
	f := lostBlog()
	f.History, f.Hosted = nil, []recovery.Receipt{{Key: "tenant", Tenant: bob, Claimant: "old", State: market.ReceiptHeld}}
	for reportLost, want := range map[bool]string{false: "", true: "TakeOver ReportLost"} {
		p, err := New(f, Options{ReportLost: reportLost})
		require.NoError(t, err)
		require.Equal(t, want, actions(p))
	}
	f.Answering["tenant"] = true
	_, err := New(f, Options{})
	require.ErrorAs(t, err, new(*RunningError))
}

func TestEditedRecordIsNotApproved(t *testing.T) {
	manifest := lostBlog().Backups[0].Manifest
	manifest.Spec.Secrets, manifest.Spec.Backups = []v1alpha1.ContractSecret{{Contract: "web"}}, []v1alpha1.ContractBackup{{Contract: "web"}}
	public := &v1alpha1.Infra{Spec: v1alpha1.InfraSpec{Contracts: slices.Clone(manifest.Spec.Contracts)}}
	for _, edited := range []bool{false, true} {
		if edited {
			public.Spec.Contracts[0].BidderDIDs = []string{"did:web:stranger.example.com"}
		}
		spec := completed(public, manifest).Spec
		require.Equal(t, !edited, spec.Secrets[0].Recipient == spec.Contracts[0].Recipient())
		require.Equal(t, !edited, spec.Backups[0].Recipient == spec.Contracts[0].BackupRecipient())
	}
}

// The user can have made the Infra private after its last backup.
func TestInfraWithoutARecordReturnsAsPrivate(t *testing.T) {
	for _, record := range []*v1alpha1.RecordBinding{nil, {RepoRef: v1alpha1.RepoReference{Name: "default"}, DeletionPolicy: v1alpha1.DeletionDelete}} {
		f := lostBlog()
		f.History[0].Released, f.Backups[0].Manifest.Spec.Record = true, record
		p, err := New(f, Options{Names: []string{"blog"}})
		require.NoError(t, err)
		require.Equal(t, "TakeOver CreateInfra Request", actions(p))
		require.Nil(t, p.Steps[1].Infra.Spec.Record)
		require.Equal(t, new(true), p.Steps[1].Infra.Spec.Private)
	}
}
