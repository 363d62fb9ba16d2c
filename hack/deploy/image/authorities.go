package image

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// authorities returns the CA certificates that browsers trust (Mozilla's list, at the version that
// go.mod pins) in PEM format, each preceded by its name. It omits CAs that are trusted only for
// certificates issued before a certain date, because a PEM file cannot express that constraint.
func authorities() ([]byte, error) {
	var entries [][]byte
	for root := range bundle.Roots() {
		if root.Constraint != nil {
			continue
		}
		c, err := x509.ParseCertificate(root.Certificate)
		if err != nil {
			return nil, fmt.Errorf("CA certificates: %w", err)
		}
		block := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
		entries = append(entries, slices.Concat([]byte("# "+c.Subject.String()+"\n"), block))
	}
	return bytes.Join(entries, []byte("\n")), nil
}
