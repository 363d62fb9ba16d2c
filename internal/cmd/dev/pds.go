package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/server/credentials"
	"socialweb.computer/infra-apiserver/internal/server/repomanager"
)

// accounts of the embedded PDS. Their names can't be resolved in the real network.
const (
	embeddedHandle = "alice.test"
	bidderHandle   = "bidder.test"
)

// PDSInfo is what pds.json holds: enough for a script to read and write the
// repository without us.
type PDSInfo struct {
	// URL of the PDS.
	URL string `json:"url"`
	// DID and Handle of the account.
	DID    string `json:"did"`
	Handle string `json:"handle,omitempty"`
	// PasswordFile holds the account's password.
	PasswordFile string `json:"passwordFile"`
}

// pds is the PDS of a running dev.
type pds struct {
	PDSInfo
	creds atproto.Credentials
	// plc is the directory of the account; "": the public one. ids and keys take
	// its place where there is none.
	plc  string
	ids  repomanager.Identities
	keys atproto.KeyResolver
	// bidder is the account that hosts guests; nil: nobody does.
	bidder *account
	// close ends the embedded one.
	close func() error
}

// account that the server can write by.
type account struct {
	url, did, password string
}

// write leaves the credentials of an AtprotoRepo for the server. They are by DID, and with
// the PDS, so that logging in asks no directory: it need not know the account, or may be
// away.
func (a account) write(dataDir, repo string) error {
	dir := filepath.Join(installation.CredentialsDir(dataDir), workspaces.Default, repo)
	return errors.Join(
		installation.WritePrivate(filepath.Join(dir, credentials.IdentifierKey), []byte(a.did+"\n")),
		installation.WritePrivate(filepath.Join(dir, credentials.PasswordKey), []byte(a.password+"\n")),
		installation.WritePrivate(filepath.Join(dir, credentials.PDSKey), []byte(a.url+"\n")),
	)
}

// openPDS starts the embedded PDS, or logs in to the one of the options. The
// caller must close it.
func openPDS(ctx context.Context, o *Options) (*pds, error) {
	if o.PDS != "" {
		return loginPDS(ctx, o)
	}
	accounts := []devpds.AccountConfig{{Handle: embeddedHandle}}
	if o.Guests != "" {
		accounts = append(accounts, devpds.AccountConfig{Handle: bidderHandle})
	}
	s, err := devpds.Open(devpds.Config{
		Dir:        filepath.Join(o.DataDir, "pds"),
		ListenAddr: net.JoinHostPort("127.0.0.1", strconv.Itoa(o.PDSPort)),
		Accounts:   accounts,
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, installation.PortInUse(o.PDSPort, "--pds-port")
	}
	if err != nil {
		return nil, err
	}
	a := s.Accounts()[0]
	p := &pds{
		PDSInfo: PDSInfo{URL: s.URL(), DID: a.DID, Handle: a.Handle, PasswordFile: absolute(a.PasswordFile)},
		creds:   atproto.Credentials{Identifier: a.DID, Password: a.Password},
		plc:     s.URL(),
		close:   s.Close,
	}
	if o.Guests != "" {
		b := s.Accounts()[1]
		p.bidder = &account{s.URL(), b.DID, b.Password}
	}
	return p, nil
}

// loginPDS logs in to somebody's PDS. A PDS that can't be reached is no reason
// not to start, if an earlier start learnt whose account it is.
func loginPDS(ctx context.Context, o *Options) (*pds, error) {
	password, err := readPassword(o.PasswordFile)
	if err != nil {
		return nil, err
	}
	host, err := pdsnet.NormalizeHost(o.PDS)
	if err != nil {
		return nil, fmt.Errorf("--pds: %w", err)
	}
	p := &pds{
		PDSInfo: PDSInfo{URL: host, Handle: handleIn(o.Identifier), PasswordFile: absolute(o.PasswordFile)},
		creds:   atproto.Credentials{Identifier: o.Identifier, Password: password},
		plc:     o.PLC,
		close:   func() error { return nil },
	}
	// An account of a PDS on loopback is in no directory that we know of.
	trust := o.PLC == "" && isLoopback(host)
	if err := p.findAccount(ctx, o, trust); err != nil {
		return nil, err
	}
	if trust {
		if p.ids, p.keys, err = fromPDS(host, p.DID); err != nil {
			return nil, err
		}
	}
	if o.Guests == "" {
		return p, nil
	}
	if err := p.embedBidder(o); err != nil {
		return nil, err
	}
	return p, nil
}

// findAccount sets the DID. It logs in only if the credentials differ from those of the previous start, because a
// PDS allows few logins a day.
func (p *pds) findAccount(ctx context.Context, o *Options, trust bool) error {
	previous := previousPDS(o.DataDir, p.URL)
	saved, err := credentials.NewDirectory(installation.CredentialsDir(o.DataDir)).Get(ctx, workspaces.Default, installation.RepoName)
	if err == nil && saved.Password == p.creds.Password && o.Identifier == cmp.Or(previous.Handle, previous.DID) {
		p.DID = previous.DID
		return nil
	}
	client, err := atproto.Login(ctx, p.URL, p.creds, atproto.LoginOptions{AllowPrivate: true, TrustPDS: trust, PLCURL: o.PLC})
	switch {
	case err == nil:
		p.DID = client.DID()
	case errors.Is(err, atproto.ErrUnavailable) && previous.DID != "":
		p.DID = previous.DID
	case errors.Is(err, atproto.ErrUnauthorized):
		return fmt.Errorf("%w; --password-file must contain the password or an app password of --identifier", err)
	default:
		return err
	}
	return nil
}

// previousPDS returns the account that the previous start found at a PDS, or the zero value.
func previousPDS(dataDir, host string) PDSInfo {
	var info PDSInfo
	if b, err := os.ReadFile(filepath.Join(dataDir, "pds.json")); err != nil || json.Unmarshal(b, &info) != nil || info.URL != host {
		return PDSInfo{}
	}
	return info
}

// write leaves pds.json for scripts, and the credentials for the server.
func (p *pds) write(dataDir string) error {
	b, err := json.MarshalIndent(p.PDSInfo, "", "  ")
	if err != nil {
		return fmt.Errorf("pds.json: %w", err)
	}
	errs := []error{
		installation.WritePrivate(filepath.Join(dataDir, "pds.json"), append(b, '\n')),
		account{p.URL, p.DID, p.creds.Password}.write(dataDir, installation.RepoName),
	}
	if p.bidder != nil {
		errs = append(errs, p.bidder.write(dataDir, bidderName))
	}
	return errors.Join(errs...)
}

// handleIn is the identifier where it is a handle.
func handleIn(identifier string) string {
	if strings.HasPrefix(identifier, "did:") {
		return ""
	}
	return identifier
}

func isLoopback(base string) bool {
	u, err := url.Parse(base)
	if err != nil {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return u.Hostname() == "localhost" || (ip != nil && ip.IsLoopback())
}

// absolute is for files that name each other: a script may run anywhere.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
