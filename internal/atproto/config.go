package atproto

import (
	"fmt"
	"net/http"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
)

// Default values for Config.
const (
	// DefaultTimeout limits each attempt of an XRPC call.
	DefaultTimeout = 10 * time.Second
	// DefaultExportTimeout bounds one export.
	DefaultExportTimeout = 2 * time.Minute
	// DefaultReadAttempts is the maximum number of attempts for a read.
	DefaultReadAttempts = 3
	// DefaultMaxExportBytes limits the size of an export.
	DefaultMaxExportBytes = 512 << 20
	// DefaultMaxAnonymousExportBytes applies instead to a client without credentials, whose account may belong to anybody.
	DefaultMaxAnonymousExportBytes = 64 << 20
	// maxResponseBytes limits the size of a JSON response. It is enough for one record of 1 MiB in
	// which every character is escaped.
	maxResponseBytes = 8 << 20
)

// Config configures a Client. PDS and DID are required, and the other fields are optional.
type Config struct {
	// PDS is the base URL of the account's PDS, such as "https://pds.example".
	PDS string
	// DID identifies the account.
	DID string
	// Auth authorizes writes. If it is nil, the client is read-only. See NewPasswordAuth.
	Auth Auth
	// HTTP sends the requests. The default is a new client that uses pdsnet.NewTransport, which
	// rejects private addresses.
	HTTP *http.Client
	// Keys resolves the account's signing key. By default, the key is read from the DID document
	// and cached.
	Keys KeyResolver
	// PLCURL is the did:plc directory that the default Keys uses. It defaults to
	// https://plc.directory.
	PLCURL string
	// Budget limits the requests to this host. Get it from a budget.Registry, so that all clients
	// of a host share it. If it is nil, the client gets its own budget, which enforces only the
	// limits that the PDS reports.
	Budget *budget.Budget
	// Tenant is the workspace that uses the account. The Budget queues tenants fairly, and all
	// accounts of a tenant share one queue. If Tenant is empty, the account has its own queue.
	Tenant string
	// Clock is used for backoff, pauses and the key cache. It defaults to the real clock.
	Clock clock.WithTicker
	// Timeout limits one call. It is measured in real time, even if Clock is set. It defaults to
	// DefaultTimeout.
	Timeout time.Duration
	// ExportTimeout limits one export. It defaults to DefaultExportTimeout.
	ExportTimeout time.Duration
	// ReadAttempts is the maximum number of attempts for a read. A read that times out is not
	// retried. ReadAttempts defaults to DefaultReadAttempts.
	ReadAttempts int
	// MaxExportBytes limits the size of an export. The default depends on Auth.
	MaxExportBytes int64
	// UserAgent is sent with each request. It defaults to "infra-apiserver".
	UserAgent string
	// Observe, if set, is called after each request. It receives the method's NSID, the HTTP
	// status, and the time spent waiting for the response headers. The status is 0 if there was no
	// response. Observe must not block.
	Observe func(method string, status int, took time.Duration)
}

// complete checks the configuration and fills in the defaults.
func (c Config) complete() (Config, error) {
	host, err := pdsnet.NormalizeHost(c.PDS)
	if err != nil {
		return c, err
	}
	c.PDS = host
	if _, err := syntax.ParseDID(c.DID); err != nil {
		return c, fmt.Errorf("account: %w", err)
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.HTTP == nil {
		c.HTTP = pdsnet.NewHTTPClient(false)
	}
	if c.Budget == nil {
		c.Budget = budget.New(host, budget.Options{Clock: c.Clock})
	}
	if c.Keys == nil {
		c.Keys = NewKeys(&DIDResolver{PLCURL: c.PLCURL, HTTP: c.HTTP}, c.Clock)
	}
	if c.Timeout <= 0 {
		c.Timeout = DefaultTimeout
	}
	if c.ExportTimeout <= 0 {
		c.ExportTimeout = DefaultExportTimeout
	}
	if c.ReadAttempts <= 0 {
		c.ReadAttempts = DefaultReadAttempts
	}
	if c.MaxExportBytes <= 0 {
		if c.MaxExportBytes = DefaultMaxExportBytes; c.Auth == nil {
			c.MaxExportBytes = DefaultMaxAnonymousExportBytes
		}
	}
	if c.UserAgent == "" {
		c.UserAgent = defaultUserAgent
	}
	return c, nil
}

const defaultUserAgent = "infra-apiserver"
