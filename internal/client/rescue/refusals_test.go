package rescue

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
)

func TestGuestsThatStillAnswerSuggestARebuildFirst(t *testing.T) {
	s := newSite(t, "blog")
	s.offer.Name = "pods"
	s.facts.Hosted = []recovery.Receipt{s.facts.History[0].Receipt}
	s.facts.Answering = map[string]bool{"blog": true}
	_, err := s.Plan(t.Context())
	require.ErrorAs(t, err, new(*recoverplan.RunningError))
	require.Regexp(t, `(?s)rebuild --offer pods.*systemctl.*in a cluster`, err.Error())

	s.offer = nil
	_, err = s.Plan(t.Context())
	require.ErrorContains(t, err, "create the ComputeOffer again")
}

func TestANewAccountMustNameItsGuests(t *testing.T) {
	s := newSite(t, "blog", "shop")
	s.facts.History = nil
	for _, r := range s.repositories {
		r.award = strings.Replace(r.award, alice, bob, 1)
	}
	require.ErrorContains(t, s.plan().Refusal(), "kubectl infra recover 'blog' 'shop'")

	s.Names = []string{"blog", "shop"}
	require.NoError(t, s.plan().Refusal())

	s.Names = nil
	s.serve("blog")
	require.NoError(t, s.plan().Refusal(), "two accounts can share a storage")
}
