package lifecycle

import (
	"encoding/json"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/apimachinery/pkg/api/validate/content"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// If the API server rejects a status, the controller applies no actions, and so cannot release any
// guest. These limits therefore keep external input from making the status invalid. Examples of
// such input are unvalidated ComputeContracts on another server, long bidder DIDs, and a record
// whose contracts keep changing.

const (
	// maxRequests is the maximum number of entries in status.requests, including entries whose
	// guests are being released. It equals the maximum number of declared contracts. A contract
	// that was removed from the spec stays in the status while it has an entry. The status
	// therefore lists at most twice this number of contracts.
	maxRequests = 128
	// maxStatusBytes limits the size of status.contracts as JSON.
	maxStatusBytes = 300_000
	// maxDID and maxURI are the size limits of a winner and a receipt, in bytes.
	maxDID = 2048
	maxURI = 8192
)

// admissible removes the values that the API server would reject from a contract's status.
func admissible(s v1alpha1.ContractStatus) v1alpha1.ContractStatus {
	if _, err := syntax.ParseDID(s.Winner); err != nil || len(s.Winner) > maxDID {
		s.Winner = ""
	}
	if !isRecord(s.Receipt) {
		s.Receipt = ""
	}
	s.Message = printable.Prefix(s.Message, maxMessage)
	return s
}

func isRecord(uri string) bool {
	u, err := syntax.ParseATURI(uri)
	if err != nil || len(uri) > maxURI {
		return false
	}
	_, err = u.Authority().AsDID()
	return err == nil && u.Collection() != "" && u.RecordKey() != ""
}

// validName reports whether name is a valid contract name. Names from labels or from a record's status
// may be invalid.
func validName(name string) bool { return len(content.IsDNS1123Label(name)) == 0 }

// fit shrinks the contracts' statuses until they are within maxStatusBytes. It first drops the
// messages, then the receipts, and finally the winning bidders.
func fit(contracts []v1alpha1.ContractStatus) {
	for _, leaveOut := range []func(*v1alpha1.ContractStatus){
		func(s *v1alpha1.ContractStatus) { s.Message = "" },
		func(s *v1alpha1.ContractStatus) { s.Receipt = "" },
		func(s *v1alpha1.ContractStatus) { s.Winner = "" },
	} {
		if b, err := json.Marshal(contracts); err == nil && len(b) <= maxStatusBytes {
			return
		}
		for i := range contracts {
			leaveOut(&contracts[i])
		}
	}
}
