package image

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// authorities returns Mozilla's list of trusted CA certificates in PEM format, at the version that
// go.mod pins. Each certificate is preceded by its name.
//
// Some CAs are trusted only for certificates that were issued before a certain date. A PEM file
// cannot express that constraint, so those CAs are omitted.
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
