package pdsnet_test

import (
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

func TestNormalizeHost(t *testing.T) {
	for raw, want := range map[string]string{
		"https://PDS.Example": "https://pds.example", "https://pds.example/": "https://pds.example",
		"HTTP://localhost:2583": "http://localhost:2583", "": "", "pds.example": "", "ftp://pds.example": "",
		"https://": "", "https://u:p@pds.example": "", "https://pds.example/x": "", "https://pds.example?x=1": "",
	} {
		got, err := pdsnet.NormalizeHost(raw)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("NormalizeHost(%q) = %q, %v; want %q", raw, got, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "u:p@") {
			t.Errorf("the error shows a password: %v", err)
		}
	}
}
