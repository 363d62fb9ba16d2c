package atproto

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocumentMayHaveEntriesForOtherSoftware(t *testing.T) {
	id, err := parseDocument(testDID, []byte(`{"id": "`+testDID+`", "alsoKnownAs": ["at://alice.example.com"],
		"verificationMethod": [{"id": "#other", "type": "JsonWebKey", "controller": ["did:web:example.com"]}],
		"service": [
			{"id": "#site", "type": "LinkedDomains", "serviceEndpoint": {"origins": ["https://example.com"]}},
			{"id": "#messages", "type": ["DIDCommMessaging"], "serviceEndpoint": ["https://example.com"]},
			{"id": "#atproto_pds", "type": "AtprotoPersonalDataServer", "serviceEndpoint": "https://pds.example.com"}]}`))
	require.NoError(t, err)
	require.Equal(t, "https://pds.example.com", id.PDSEndpoint())
}
