package atproto

import (
	"encoding/json"
	"fmt"

	"github.com/bluesky-social/indigo/atproto/identity"
	"github.com/bluesky-social/indigo/atproto/syntax"
)

// maxDocumentEntries is the number of entries that are read from each list in a DID document.
const maxDocumentEntries = 256

// parseDocument decodes the DID document of an account. The DID specification allows forms that
// atproto does not use, such as an object as a service's endpoint. Such entries are for other
// software, and are ignored.
func parseDocument(did string, data []byte) (*identity.Identity, error) {
	var doc struct {
		DID                syntax.DID                          `json:"id"`
		AlsoKnownAs        [maxDocumentEntries]json.RawMessage `json:"alsoKnownAs"`
		VerificationMethod [maxDocumentEntries]json.RawMessage `json:"verificationMethod"`
		Service            [maxDocumentEntries]json.RawMessage `json:"service"`
	}
	if err := json.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("DID document of %s: %w: %w", did, ErrBadData, err)
	}
	if doc.DID.String() != did {
		return nil, fmt.Errorf("DID document of %s: %w: it belongs to %q", did, ErrBadData, doc.DID)
	}
	ident := identity.ParseIdentity(&identity.DIDDocument{
		DID:                doc.DID,
		AlsoKnownAs:        decodable[string](doc.AlsoKnownAs[:]),
		VerificationMethod: decodable[identity.DocVerificationMethod](doc.VerificationMethod[:]),
		Service:            decodable[identity.DocService](doc.Service[:]),
	})
	return &ident, nil
}

// decodable returns the entries that have the form of T.
func decodable[T any](entries []json.RawMessage) (out []T) {
	for _, entry := range entries {
		if entry == nil {
			break
		}
		var value T
		if json.Unmarshal(entry, &value) == nil {
			out = append(out, value)
		}
	}
	return out
}
