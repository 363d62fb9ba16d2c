package client

import (
	"slices"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ObtainsCertificates reports whether the gateway of a workspace obtains its own certificates.
func ObtainsCertificates(repos []v1alpha1.AtprotoRepo) bool {
	return slices.ContainsFunc(repos, func(r v1alpha1.AtprotoRepo) bool { return r.Status.HTTPS != nil })
}

// CertificateFailure returns why a host has no current certificate, or nil.
func CertificateFailure(repos []v1alpha1.AtprotoRepo, host string) *v1alpha1.CertificateFailure {
	applies := func(f v1alpha1.CertificateFailure) bool { return f.Host == host || f.Host == "*" }
	for i := range repos {
		if https := repos[i].Status.HTTPS; https != nil {
			if at := slices.IndexFunc(https.Failures, applies); at >= 0 {
				return &https.Failures[at]
			}
		}
	}
	return nil
}
