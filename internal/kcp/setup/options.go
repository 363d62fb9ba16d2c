package setup

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"
)

const (
	// DefaultExport is the default name of the APIExport.
	DefaultExport = "computecontracts"
	// DefaultTimeout is the default time to wait for kcp to reconcile the applied objects.
	DefaultTimeout = time.Minute
	// FieldManager is the field manager with which Init applies objects.
	FieldManager = "infra-apiserver-kcp"
)

// Options configures Init.
type Options struct {
	// Config is the client config of the provider workspace. Its URL ends with
	// /clusters/<workspace>.
	Config *rest.Config
	// URLs are the addresses at which shards reach this server's shard endpoint. Each shard has a
	// virtual workspace URL, and the list needs one address for each distinct value of that URL.
	URLs []string
	// CABundle contains the PEM certificates that verify this server's certificate. If it is empty,
	// the CAs in Config are used.
	CABundle []byte
	// ShardCertificate is the client certificate that a shard presents to the shard endpoint. If it
	// is nil, Init does not check that the endpoint accepts shards.
	ShardCertificate *tls.Certificate
	// Export is the name of the APIExport.
	Export string
	// DryRun prints the planned changes without making them.
	DryRun bool
	// Force makes Init take over fields that other field managers own. It also lets Init change the
	// URLs even if workspaces have objects on the current server.
	Force bool
	// Timeout is how long Init waits for kcp to reconcile the applied objects.
	Timeout time.Duration
	// Out receives one line for each object.
	Out io.Writer
}

// Validate returns an error that lists every invalid option.
func (o *Options) Validate() error {
	var errs []error
	if len(o.URLs) == 0 {
		errs = append(errs, errors.New("--url is required: the URL at which the shards reach this server, such as "+
			"https://kcp.example.com/services/infra"))
	}
	for i, u := range o.URLs {
		if err := validateURL(u); err != nil {
			errs = append(errs, fmt.Errorf("--url %s: %w", u, err))
		}
		if slices.Contains(o.URLs[:i], u) {
			errs = append(errs, fmt.Errorf("--url %s is specified twice", u))
		}
	}
	if msgs := validation.IsDNS1123Subdomain(o.Export); len(msgs) > 0 {
		errs = append(errs, fmt.Errorf("--export %q: %s", o.Export, strings.Join(msgs, ", ")))
	}
	if o.Timeout <= 0 {
		errs = append(errs, errors.New("--timeout must be positive"))
	}
	return errors.Join(errs...)
}

// validateURL checks that a shard can append /clusters/<workspace>/… to the URL.
func validateURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return errors.New("not a valid URL") // The parser's error would repeat the URL.
	case u.Scheme != "https" || u.Host == "":
		return errors.New("it must begin with https:// and a host")
	case u.User != nil || u.RawQuery != "" || u.ForceQuery || strings.Contains(text, "#"):
		return errors.New("it must contain only a host and a path")
	case strings.HasSuffix(u.Path, "/"):
		return errors.New("it must not end with /: shards append /clusters/…")
	case strings.Contains(u.Path+"/", "/clusters/"):
		return errors.New("it must not name a workspace: shards append /clusters/…")
	}
	return nil
}
