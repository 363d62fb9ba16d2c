package testplane

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"time"

	"k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
)

// Authority is a certificate authority for tests.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// PEM is its certificate.
	PEM []byte
}

// Pair is a certificate with its key, as PEM.
type Pair struct{ Cert, Key []byte }

// NewAuthority returns a self-signed certificate authority.
func NewAuthority(name string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: name},
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		IsCA:     true, BasicConstraintsValid: true,
	}
	c, err := sign(template, template, key, key)
	if err != nil {
		return nil, err
	}
	return &Authority{c, key, pem.EncodeToMemory(&pem.Block{Type: cert.CertificateBlockType, Bytes: c.Raw})}, nil
}

// Client issues a certificate that authenticates as a user with groups.
func (a *Authority) Client(user string, groups ...string) (Pair, error) {
	return a.issue(&x509.Certificate{
		Subject:     pkix.Name{CommonName: user, Organization: groups},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// Serving issues a serving certificate for the given DNS names or IP addresses.
func (a *Authority) Serving(names ...string) (Pair, error) {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: names[0]},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, n)
		}
	}
	return a.issue(template)
}

func (a *Authority) issue(template *x509.Certificate) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.BasicConstraintsValid = true
	c, err := sign(template, a.cert, key, a.key)
	if err != nil {
		return Pair{}, err
	}
	keyPEM, err := keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{pem.EncodeToMemory(&pem.Block{Type: cert.CertificateBlockType, Bytes: c.Raw}), keyPEM}, nil
}

func sign(template, parent *x509.Certificate, key, signer *ecdsa.PrivateKey) (*x509.Certificate, error) {
	var err error
	if template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 126)); err != nil {
		return nil, err
	}
	// Nothing renews the certificates, so they do not expire (RFC 5280, section 4.1.2.5).
	template.NotBefore, template.NotAfter = time.Unix(0, 0), time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// PKI contains the control plane's certificate authorities. The authorities are independent, so a
// certificate that one has signed cannot be verified with another.
type PKI struct {
	Cluster, FrontProxy, Serving *Authority
}

// NewPKI returns new authorities.
func NewPKI() (*PKI, error) {
	var p PKI
	for name, a := range map[string]**Authority{"cluster": &p.Cluster, "front-proxy": &p.FrontProxy, "infra-apiserver-serving": &p.Serving} {
		var err error
		if *a, err = NewAuthority(name); err != nil {
			return nil, fmt.Errorf("authority %s: %w", name, err)
		}
	}
	return &p, nil
}

// Files issues the certificates of all programs, and returns them as the files NAME.crt and NAME.key.
func (p *PKI) Files(apiServerIP, controllerManagerIP string) (map[string][]byte, error) {
	files := map[string][]byte{"ca.crt": p.Cluster.PEM, "front-proxy-ca.crt": p.FrontProxy.PEM, "serving-ca.crt": p.Serving.PEM}
	pairs := map[string]func() (Pair, error){
		"apiserver": func() (Pair, error) {
			return p.Cluster.Serving("kubernetes.default.svc", "kubernetes.default", "kubernetes", apiServerIP)
		},
		"kcm-serving": func() (Pair, error) {
			return p.Cluster.Serving("kube-controller-manager", controllerManagerIP)
		},
		"front-proxy": func() (Pair, error) { return p.FrontProxy.Client("front-proxy-client") },
		"admin":       func() (Pair, error) { return p.Cluster.Client("admin", "system:masters") },
		"kcm":         func() (Pair, error) { return p.Cluster.Client("system:kube-controller-manager") },
		"serving":     func() (Pair, error) { return p.Serving.Serving(ServerName) },
	}
	for name, issue := range pairs {
		pair, err := issue()
		if err != nil {
			return nil, fmt.Errorf("certificate %s: %w", name, err)
		}
		files[name+".crt"], files[name+".key"] = pair.Cert, pair.Key
	}
	// Service account tokens can be signed with any key pair.
	accounts, err := p.Cluster.Client("service-accounts")
	if err != nil {
		return nil, err
	}
	files["sa.key"], files["sa.pub"] = accounts.Key, accounts.Cert
	files["ca.key"], err = keyutil.MarshalPrivateKeyToPEM(p.Cluster.key)
	return files, err
}
